//! What hosts that stay out of service block: themselves, partitions, the quorum, and the clients of those.

use broker::ids::Offset;
use broker::tiered::REMOTE_METADATA_TOPIC;
use broker::time::Duration;
use plan::HostId;
use state::{LogModel, Model, PermanentOutage};

use crate::anomaly::{ReaderClass, Scope, Subject};
use crate::causes::blocked::BlockReason;
use crate::causes::resent_write::{AbandonedWrite, resent_write};
use crate::causes::{Behaviour, Blocking, Cause, Taint};

/// The longest `delivery.timeout.ms` that the settle phase waits out for a partition that cannot recover.
const MAX_AWAITED_DELIVERY: Duration = Duration::from_secs(300);

/// Returns a cause that the selected hosts are responsible for; `None` if none of them is out of service.
fn taint(loss: HostLoss, scope: Scope, selects: impl Fn(HostId) -> bool, model: &Model) -> Option<Taint> {
    let hosts = || model.out_of_service().filter(|(host, _)| selects(*host));
    let opened = hosts().map(|(_, state)| state.since.event).max()?;
    let taint = Taint::new(BlockReason::OutOfService(loss), scope, opened);
    Some(taint.with_responsible(hosts().map(|(_, state)| state.since.clone())))
}

/// Returns the cause for an internal topic that does not exist, if any node is out of service.
pub fn missing_internal_topic(scope: Scope, model: &Model) -> Option<Taint> {
    taint(HostLoss::InternalTopic, scope, |host| model.is_server(host), model)
}

/// Returns the cause for a partition whose brokers have all exited, because too few were left to create the topic of
/// the remote log metadata manager (`TopicBasedRemoteLogMetadataManager`).
fn missing_remote_metadata_topic(index: usize, log: &LogModel, model: &Model) -> Option<Taint> {
    let config = model.config();
    let brokers = model.cluster().nodes().filter(|(node, _)| !model.is_node_out_of_service(*node));
    let remaining = brokers.filter(|(node, _)| model.cluster().broker(*node).is_some()).count() as i32;
    if config.tiered_storage.is_none()
        || model.partition_count(REMOTE_METADATA_TOPIC) > 0
        || remaining >= config.broker().remote_topic_replication_factor
        || log.partition.as_ref()?.replicas.iter().any(|node| model.is_node_running(*node))
    {
        return None;
    }
    taint(HostLoss::RemoteMetadataTopic, Subject::Log(index).whole(), |host| model.is_server(host), model)
}

fn quorum(model: &Model) -> Option<Taint> {
    let quorum = model.lost_quorum()?;
    let is_member = |host| quorum.hosts(model.config().kinds()).any(|member| member == host);
    let mut responsible = Vec::from_iter(model.replaced_voters().values().cloned());
    for (_, state) in model.out_of_service().filter(|(host, _)| is_member(*host)) {
        responsible.push(state.since.clone());
    }
    let opened = responsible.iter().map(|since| since.event).max()?;
    let reason = BlockReason::OutOfService(HostLoss::Outage(PermanentOutage::NoQuorum(quorum)));
    Some(Taint::new(reason, Subject::Quorum.whole(), opened).with_responsible(responsible))
}

/// Returns the cause for a partition that cannot recover. Below `min.insync.replicas`, what is committed must
/// still be read, unless a new leader's high watermark is stuck below the start of its epoch (KIP-207).
fn partition(index: usize, log: &LogModel, model: &Model) -> Option<Taint> {
    let (outage, state) = (model.permanent_outage(log)?, log.partition.as_ref()?);
    if matches!(outage, PermanentOutage::NoQuorum(_)) {
        return Some(quorum(model)?.derive(Subject::Log(index).whole()));
    }
    let (committed, leader) = (log.committed.end(), model.leader_of(log).and_then(|host| log.replica(host)));
    let is_election_blocked = matches!(outage, PermanentOutage::ElectionBlocked(_));
    let has_lost_its_leader =
        is_election_blocked && state.leader.is_some_and(|node| model.is_node_out_of_service(node));
    let is_readable = leader
        .is_some_and(|replica| replica.high_watermark >= committed.max(log.epoch_start.unwrap_or(0)))
        && !model.has_no_broker_left()
        && !has_lost_its_leader
        && !log.is_unannounced();
    let scope = Subject::Log(index).over(if is_readable { committed } else { Offset::MIN }..Offset::MAX);
    if outage == PermanentOutage::ResentWrite {
        return resent_write(log, scope);
    }
    if is_election_blocked {
        let cause = Cause::Blocked(BlockReason::OutOfService(HostLoss::Outage(outage)));
        return Some(Taint::caused_by(cause, scope, model.handover()?.clone()));
    }
    let is_replica = |host| model.node_of(host).is_some_and(|node| state.replicas.contains(&node));
    taint(HostLoss::Outage(outage), scope, is_replica, model)
}

/// Returns the partitions that cannot recover, and the producers and stream applications that need them.
pub fn partition_blocks(model: &Model) -> Vec<Blocking> {
    let (config, mut all) = (model.config(), Vec::new());
    let has_lost_hosts = model.has_lost_hosts();
    let may_be_stuck = |log: &LogModel| log.resent_write.is_some() || model.election_block(log).is_some();
    for (index, log) in model.logs().filter(|(_, log)| has_lost_hosts || may_be_stuck(log)) {
        let cause = missing_remote_metadata_topic(index, log, model).or_else(|| partition(index, log, model));
        let Some(block) = cause.map(Blocking::permanent) else { continue };
        let topic = &*log.id.partition.topic;
        for producer in &config.producers {
            let id = producer.transactional_id.as_ref();
            let never_expires = id.is_some() || producer.limits.delivery_timeout > MAX_AWAITED_DELIVERY;
            if producer.topic == topic && never_expires
                || id.and_then(|id| model.transaction_log(id)) == Some(index)
            {
                all.push(block.derive(Subject::Client(producer.host).whole()));
            }
        }
        for (name, stream) in &config.streams {
            // A running instance does not need the topic of a global table.
            if stream.topology.find(topic).is_some() && !stream.is_global(topic) {
                all.push(block.derive(Subject::Group(name.as_str().into()).whole()));
            }
        }
        if model.election_block(log).is_some() {
            all.push(block.derive(Subject::Isr(index).whole()));
        }
        all.push(block);
    }
    all
}

/// Returns whether a block keeps this client from reading.
fn stops_reader(block: &Blocking, host: HostId, model: &Model) -> bool {
    match &block.taint.scope.subject {
        Subject::Client(client) => *client == host,
        Subject::Group(name) | Subject::Reads(_, ReaderClass::Group(name)) => {
            model.config().group_of(host) == Some(&**name)
        }
        Subject::Reads(log, _) => model.topics_read_by(host).contains(&&*model.log(*log).id.partition.topic),
        _ => false,
    }
}

/// Returns the hosts that are out of service, the groups that have no member or coordinator left, and a lost
/// quorum with the clients that need it. One of the `known` blocks can be why a probe keeps killing a client.
pub fn host_blocks(known: &[Blocking], model: &Model) -> Vec<Blocking> {
    let (config, mut all) = (model.config(), Vec::new());
    if !model.has_lost_hosts() {
        return all;
    }
    let of_host = |host: HostId| {
        let has_reason =
            !model.fails_without_reason(host) || known.iter().any(|block| stops_reader(block, host, model));
        let (_, state) = model.out_of_service().find(|(other, _)| *other == host && has_reason)?;
        let loss = state
            .failure
            .clone()
            .map_or_else(|| HostLoss::Removed(model.name(host).to_string()), HostLoss::Failed);
        taint(loss, Subject::Client(host).whole(), |other| other == host, model)
    };
    all.extend(model.out_of_service().filter_map(|(host, _)| of_host(host)).map(Blocking::permanent));
    if let Some(quorum) = quorum(model) {
        let hosts = config
            .producers
            .iter()
            .map(|producer| producer.host)
            .chain(config.consumers.iter().map(|consumer| consumer.host));
        let groups = config.groups.keys().map(|name| Subject::Group(name.as_str().into()));
        let clients =
            hosts.map(Subject::Client).chain(groups).filter(|client| !client.works_without_controller(model));
        all.extend(clients.map(|client| Blocking::temporary(quorum.derive(client.whole()))));
        all.push(Blocking::permanent(quorum));
    }
    for (name, spec) in &config.groups {
        let group = || Subject::Group(name.as_str().into()).whole();
        let is_empty = spec.members.iter().all(|host| !model.is_running(*host) || of_host(*host).is_some());
        let lost = spec.members.iter().filter_map(|member| of_host(*member));
        let last = if is_empty { lost.max_by_key(|taint| taint.opened) } else { None };
        all.extend(last.map(|taint| Blocking::permanent(taint.derive(group()))));
        let writers = config.producers.iter().filter(|producer| spec.members.contains(&producer.host));
        let mut ids = writers.filter_map(|producer| producer.transactional_id.as_ref());
        let (offsets, transactions) = (
            config.broker().offsets_topic_replication_factor,
            config.broker().transaction_topic_replication_factor,
        );
        let brokers = model
            .cluster()
            .nodes()
            .filter(|(node, _)| model.is_serving(*node) && !model.is_node_out_of_service(*node))
            .count() as i32;
        if brokers < offsets && model.offsets_log(name).is_none()
            || brokers < transactions && ids.any(|id| model.transaction_log(id).is_none())
        {
            all.extend(missing_internal_topic(group(), model).map(Blocking::temporary));
        }
    }
    all
}

/// What follows when hosts stay out of service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HostLoss {
    /// The host itself stays down after this failure.
    Failed(plan::trace::HostFailure),
    /// The scenario removed the host with this name.
    Removed(String),
    /// A partition or the metadata quorum cannot recover.
    Outage(state::PermanentOutage),
    /// The topic of a coordinator cannot be created.
    InternalTopic,
    /// `__remote_log_metadata` cannot be created, so the other brokers exit.
    RemoteMetadataTopic,
}

/// Describes what follows from hosts that stay out of service.
pub fn host_loss(loss: &HostLoss) -> String {
    use state::PermanentOutage::{BelowMinIsr, ElectionBlocked, NoQuorum, Offline, ResentWrite};
    match loss {
        HostLoss::Failed(failure) => failure.to_string(),
        HostLoss::Removed(name) => format!("{name} never returns"),
        HostLoss::Outage(ResentWrite) => AbandonedWrite { is_first_state: false }.text(),
        HostLoss::Outage(ElectionBlocked(block)) => block.outage().label().to_owned(),
        HostLoss::Outage(Offline) => {
            "offline, because every replica that may become leader stays down".to_owned()
        }
        HostLoss::Outage(BelowMinIsr(min_isr)) => {
            format!("no write is committed, because fewer than min.insync.replicas={min_isr} replicas remain")
        }
        HostLoss::Outage(NoQuorum(quorum)) => {
            format!("no majority of the {}s remains, so no leader or ISR can change", quorum.host_name())
        }
        HostLoss::InternalTopic => {
            "too few brokers remain to create the coordinator's internal topic".to_owned()
        }
        HostLoss::RemoteMetadataTopic => {
            format!("the brokers exited, because too few remained to create {REMOTE_METADATA_TOPIC}")
        }
    }
}

//! Checks of cross-references within a file: unique ids, topics, partitions, brokers, faults and bindings.

use std::collections::{BTreeMap, BTreeSet};

use super::Walk;
use crate::diagnostic::Diagnostic;
use crate::model::{
    Fault, FaultAction, Heal, Operation, PartitionIndex, Producer, Scenario, Span, Value, client_id,
};
use crate::syntax::scanner::Reference;
use crate::syntax::tree::{Node, Table};

/// Checks all names and references, after the whole file has been read.
pub(super) fn check(walk: &mut Walk<'_>, scenario: &Scenario, root: &Table) {
    unique(walk, root, "topic", "topic", "name");
    unique(walk, root, "fault", "fault", "id");
    unique(walk, root, "phase", "phase", "name");
    unique(walk, root, "variant", "variant", "name");
    unique_clients(walk, scenario);
    unique_groups(walk, scenario);
    super::deployment::check(walk, scenario);
    super::library::check(walk, scenario);
    super::share::check(walk, scenario);
    unique_transactional_ids(walk, scenario);
    declared_remote_metadata(walk, scenario);
    references(walk, scenario);
    operations_on_groups(walk, scenario);
    for fault in &scenario.faults {
        expiry(walk, scenario, fault);
    }
    phases_of_faults(walk, scenario, root);
    after_cycles(walk, scenario);
    heals_of_permanent_faults(walk, scenario);
    sizes(walk, scenario);
}

/// Reports the tables of the list `key` that have the same value of `id`.
pub(super) fn unique(walk: &mut Walk<'_>, root: &Table, key: &str, what: &str, id: &str) {
    let nodes = root.get(key).and_then(|entry| entry.node.as_array()).unwrap_or_default();
    let mut seen: BTreeMap<&str, Span> = BTreeMap::new();
    for node in nodes.iter().filter_map(|node| node.as_table()?.get(id)).map(|entry| &entry.node) {
        let Some(name) = node.as_str() else { continue };
        match seen.get(name) {
            Some(first) => {
                let finding =
                    Diagnostic::error("scn::duplicate_id", format!("two {what}s are named `{name}`"));
                walk.report(
                    finding.at(*first, "first defined here").at(node.span, "defined again here").help(
                        "names must be unique, because they identify random number streams and timeline rows",
                    ),
                );
            }
            None => drop(seen.insert(name, node.span)),
        }
    }
}

fn unique_clients(walk: &mut Walk<'_>, scenario: &Scenario) {
    let producers = scenario.producers.iter().map(|producer| (producer.name.as_str(), producer.span));
    let consumers = scenario.consumers.iter().map(|consumer| (consumer.name.as_str(), consumer.span));
    let mut seen: BTreeMap<&str, Span> = BTreeMap::new();
    let groups = scenario.groups.iter().map(|group| (group.name(), group.span));
    let groups = groups.chain(scenario.share_groups.iter().map(|group| (group.name(), group.span)));
    let transforms = scenario.transforms.iter().map(|transform| (transform.name.as_str(), transform.span));
    let streams = scenario.streams.iter().flat_map(|stream| {
        let queries = stream.pull_queries.as_ref().map(|queries| queries.name.as_str());
        [stream.name.as_str()].into_iter().chain(queries).map(|name| (name, stream.span))
    });
    let applications =
        scenario.applications.iter().map(|application| (application.name.as_str(), application.span));
    let applications =
        applications.chain(scenario.sites.mirrors.iter().map(|mirror| (mirror.name.as_str(), mirror.span)));
    for (name, span) in
        producers.chain(consumers).chain(groups).chain(transforms).chain(streams).chain(applications)
    {
        let span = walk.first_line(span);
        match seen.get(name) {
            Some(first) => {
                let finding =
                    Diagnostic::error("scn::duplicate_id", format!("two client tables are named `{name}`"));
                walk.report(
                    finding
                        .at(*first, "first defined here")
                        .at(span, "defined again here")
                        .help("give each its own `name`"),
                );
            }
            None => drop(seen.insert(name, span)),
        }
    }
}

/// Checks that each transform has its own group. Other members of that group would consume records that are
/// then never transformed.
fn unique_groups(walk: &mut Walk<'_>, scenario: &Scenario) {
    let mut seen: Vec<&str> = scenario.groups.iter().map(|group| group.id.as_str()).collect();
    seen.extend(scenario.streams.iter().map(|stream| stream.name.as_str()));
    for transform in &scenario.transforms {
        if seen.contains(&transform.group.as_str()) {
            let span = walk.first_line(transform.span);
            let message = format!("group `{}` is already used by other clients", transform.group);
            let finding = Diagnostic::error("scn::duplicate_id", message).at(span, "");
            walk.report(finding.help("give the transform a `group` of its own"));
        }
        seen.push(&transform.group);
    }
}

/// Reports a producer with the `transactional.id` of a transform or a stream application.
fn unique_transactional_ids(walk: &mut Walk<'_>, scenario: &Scenario) {
    for producer in &scenario.producers {
        if let Some(id) = producer_ids(producer).find(|id| is_id_of_member(scenario, id)) {
            let message = format!("transactional.id={id} is already used by a [[transform]] or [[stream]]");
            let finding =
                Diagnostic::error("scn::config_conflict", message).at(walk.first_line(producer.span), "");
            walk.report(finding.help("only [[producer]]s can share an id: give this one another"));
        }
    }
}

/// Reports a `[[topic]]` for the metadata of remote segments. The brokers create that topic as they start, before any client can.
fn declared_remote_metadata(walk: &mut Walk<'_>, scenario: &Scenario) {
    if let Some(topic) = scenario.topic(REMOTE_METADATA_TOPIC).filter(|_| has_remote_storage(scenario)) {
        let message = format!("the brokers create {REMOTE_METADATA_TOPIC} themselves");
        let finding = Diagnostic::error("scn::config_conflict", message).at(walk.first_line(topic.span), "");
        walk.report(
            finding.help(
                "remove this table, and set rlmm.config.remote.log.metadata.topic.* in [broker.config]",
            ),
        );
    }
}

fn has_remote_storage(scenario: &Scenario) -> bool {
    scenario.broker_config.get("remote.log.storage.system.enable").is_some_and(|on| on == "true")
}

/// The internal topic that stores the metadata of remote segments.
const REMOTE_METADATA_TOPIC: &str = "__remote_log_metadata";
/// The internal topic that stores committed offsets.
const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// The internal topic that stores transaction state.
const TRANSACTION_STATE_TOPIC: &str = "__transaction_state";
/// The internal topic that stores the state of share groups.
const SHARE_STATE_TOPIC: &str = "__share_group_state";

pub(super) fn references(walk: &mut Walk<'_>, scenario: &Scenario) {
    let upper_bound = |count: &Value<u32>| count.max().unwrap_or(0);
    let cluster = &scenario.cluster;
    let controllers = cluster.controllers.as_ref().map_or(upper_bound(&cluster.brokers).min(3), upper_bound);
    let zookeepers = cluster.zookeeper_count().map(upper_bound);
    let provisioned = scenario.migration_controller_count().map(upper_bound);
    let controllers = provisioned.or(zookeepers).unwrap_or(controllers + upper_bound(&cluster.observers));
    let broker_count = upper_bound(&cluster.brokers) + upper_bound(&cluster.standby);
    let brokers: BTreeSet<u32> = cluster.all_broker_ids().take(broker_count as usize).collect();
    let created = scenario.stream_topics.keys().filter(|name| scenario.topic(name).is_none());
    let topics: Vec<&str> =
        scenario.topics.iter().map(|topic| &topic.name).chain(created).map(String::as_str).collect();
    let partitions = |name: &str| {
        scenario
            .topic(name)
            .map(|topic| upper_bound(&topic.partitions))
            .or(scenario.stream_topics.get(name).copied())
    };
    let faults: Vec<&str> = scenario.faults.iter().map(|fault| fault.id.as_str()).collect();
    let without_brokers = cluster.controller_racks.keys().filter(|name| !cluster.racks.contains_key(*name));
    let racks: Vec<&str> = cluster.racks.keys().chain(without_brokers).map(String::as_str).collect();
    let bindings: Vec<&str> = scenario.faults.iter().filter_map(|fault| fault.action.binding()).collect();
    let clients = client_names(scenario);
    let has_applications = !scenario.applications.is_empty();
    let share_groups: Vec<&str> = scenario.share_groups.iter().map(|group| group.id.as_str()).collect();
    let declared: BTreeSet<&str> = topics.iter().copied().collect();
    let mut seen = BTreeSet::new();
    for (reference, span) in std::mem::take(&mut walk.references) {
        // A parameter or a random range can record the same reference twice.
        if !seen.insert((span, reference.clone())) {
            continue;
        }
        match &reference {
            Reference::Topic(_) | Reference::Partition(_) if walk.has_invalid_sql => {}
            Reference::Partition(partition)
                if partitions(&partition.topic).is_none() && walk.sites.has_topic(&partition.topic) => {}
            Reference::Topic(topic) if walk.sites.has_topic(topic) => {}
            Reference::Group(id) | Reference::AnyGroup(id) | Reference::ShareGroup(id)
                if walk.sites.groups.contains(id) => {}
            Reference::Client(name)
                if walk.sites.movable_clients.iter().any(|(table, count)| is_client(name, table, *count)) => {
            }
            Reference::Topic(_)
            | Reference::Partition(_)
            | Reference::Client(_)
            | Reference::ClientId(_)
            | Reference::Group(_)
            | Reference::AnyGroup(_)
            | Reference::ShareGroup(_)
            | Reference::TransactionalId(_)
                if walk.language.has_external_clients => {}
            // The code of an application chooses its ids.
            Reference::ClientId(_)
            | Reference::Group(_)
            | Reference::AnyGroup(_)
            | Reference::TransactionalId(_)
                if has_applications => {}
            Reference::Partition(partition)
                if has_applications
                    && [OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC].contains(&&*partition.topic) => {}
            Reference::Topic(topic) if !declared.contains(topic.as_str()) => {
                walk.unknown_word("scn::unknown_topic", "topic", topic, &topics, span);
            }
            // Partitions of the internal topics can be referenced too.
            Reference::Partition(partition)
                if partition.topic == REMOTE_METADATA_TOPIC && has_remote_storage(scenario) => {}
            Reference::Partition(partition)
                if partition.topic == OFFSETS_TOPIC && scenario.group_ids().next().is_some() => {}
            Reference::Partition(partition)
                if [OFFSETS_TOPIC, SHARE_STATE_TOPIC].contains(&&*partition.topic)
                    && !share_groups.is_empty() => {}
            Reference::Partition(partition)
                if partition.topic == TRANSACTION_STATE_TOPIC
                    && (transactional_ids(scenario).next().is_some()
                        || scenario.streams.iter().any(|stream| stream.is_exactly_once())) => {}
            Reference::Partition(partition) => match partitions(&partition.topic) {
                None => walk.unknown_word("scn::unknown_topic", "topic", &partition.topic, &topics, span),
                Some(count) => {
                    let count = count.max(partitions_added(scenario, &partition.topic));
                    if let PartitionIndex::One(index) = partition.partition
                        && index >= count
                    {
                        let last = count.saturating_sub(1);
                        let message = format!(
                            "`{}` has no partition {index}: its last partition is {last}",
                            partition.topic
                        );
                        walk.report(Diagnostic::error("scn::unknown_partition", message).at(span, ""));
                    }
                }
            },
            Reference::Broker(id) if !brokers.contains(id) => {
                let message = match (brokers.first(), brokers.last()) {
                    (Some(first), Some(last)) if last - first < broker_count => {
                        format!("there is no broker {id}: brokers are numbered from {first} to {last}")
                    }
                    _ => format!("there is no broker {id}: the brokers are {:?}", Vec::from_iter(&brokers)),
                };
                walk.report(Diagnostic::error("scn::unknown_node", message).at(span, ""));
            }
            Reference::QuorumMember(id) if Some(*id) < zookeepers => {}
            Reference::Controller(id) | Reference::QuorumMember(id) if *id >= controllers => {
                let last = controllers.saturating_sub(1);
                let message =
                    format!("there is no controller {id}: controllers are numbered from 0 to {last}");
                walk.report(Diagnostic::error("scn::unknown_node", message).at(span, ""));
            }
            Reference::Zookeeper(id) => super::coordination::check_server(walk, *id, zookeepers, span),
            Reference::Client(name)
                if !clients.iter().any(|(table, count)| is_client(name, table, *count)) =>
            {
                let known: Vec<String> = clients.iter().map(|(table, _)| format!("{table}-0")).collect();
                let known: Vec<&str> = known.iter().map(String::as_str).collect();
                walk.unknown_word("scn::unknown_client", "client", name, &known, span);
            }
            Reference::ClientId(id) => check_client_id(walk, scenario, id, span),
            Reference::AnyGroup(group) | Reference::ShareGroup(group) if share_groups.contains(&&**group) => {
            }
            Reference::ShareGroup(group) => {
                walk.unknown_word("scn::unknown_group", "share group", group, &share_groups, span);
            }
            Reference::Group(group) if share_groups.contains(&&**group) => {
                let message = format!("`{group}` is a share group, but this needs a consumer group");
                let help = "a condition can use `lag` of a share group, and a fault its `members`";
                walk.report(Diagnostic::error("scn::unknown_group", message).at(span, "").help(help));
            }
            Reference::Group(group) | Reference::AnyGroup(group)
                if !scenario.group_ids().any(|group_id| group_id == group) =>
            {
                let known: Vec<&str> = scenario.group_ids().chain(share_groups.iter().copied()).collect();
                walk.unknown_word("scn::unknown_group", "group", group, &known, span);
            }
            Reference::TransactionalId(id) if !has_transactional_id(scenario, id) => {
                let known: Vec<String> = transactional_ids(scenario).collect();
                let known: Vec<&str> = known.iter().map(String::as_str).collect();
                walk.unknown_word("scn::unknown_transactional_id", "transactional id", id, &known, span);
            }
            Reference::Rack(rack) if !racks.contains(&rack.as_str()) => {
                walk.unknown_word("scn::unknown_rack", "rack", rack, &racks, span);
            }
            Reference::Fault(fault) if !faults.contains(&fault.as_str()) => {
                walk.unknown_word("scn::unknown_fault", "fault", fault, &faults, span);
            }
            Reference::Binding(name) if !bindings.contains(&name.as_str()) => {
                walk.unknown_word("scn::unknown_binding", "binding", name, &bindings, span);
            }
            _ => {}
        }
    }
}

/// Checks that `expire` does not name a simulated client, whose checks would take the timeout for a bug.
pub(super) fn expiry(walk: &mut Walk<'_>, scenario: &Scenario, fault: &Fault) {
    let FaultAction::Expire(expire) = &fault.action else { return };
    let is_simulated = scenario.group_ids().any(|id| Some(id) == expire.group.as_deref())
        || expire.transaction.as_ref().is_some_and(|id| has_transactional_id(scenario, id));
    if is_simulated || !walk.language.has_external_clients && scenario.applications.is_empty() {
        let message =
            "`expire` applies only to your own application: a client of `serve`, or an [[application]]";
        let finding = Diagnostic::error("scn::bad_value", message).at(fault.action_span, "");
        walk.report(finding.help("to let a timeout of a simulated client pass, `pause` it"));
    }
}

/// Checks that an operator changes only the offsets that a group reads from.
fn operations_on_groups(walk: &mut Walk<'_>, scenario: &Scenario) {
    for fault in &scenario.faults {
        let FaultAction::Operate { operation, .. } = &fault.action else { continue };
        let Some(id) = operation.group() else { continue };
        let Operation::ResetOffsets { partition: Some(partition), .. } = operation else { continue };
        let groups = scenario.groups.iter().filter(|group| group.id == id).flat_map(|group| &group.topics);
        let transforms = scenario
            .transforms
            .iter()
            .filter(|transform| transform.group == id)
            .map(|transform| &transform.from);
        let read: Vec<&str> = groups.chain(transforms).map(String::as_str).collect();
        let topic = partition.topic.as_str();
        if !read.is_empty() && !read.contains(&topic) && scenario.topic(topic).is_some() {
            let message = format!("group `{id}` does not read `{topic}`");
            let finding = Diagnostic::error("scn::bad_admin", message).at(fault.action_span, "");
            walk.report(finding.help(format!("name one of its topics, such as `{}`", read[0])));
        }
    }
}

/// Returns the largest partition count that any fault sets for a topic.
fn partitions_added(scenario: &Scenario, name: &str) -> u32 {
    let counts = scenario.faults.iter().filter_map(|fault| match &fault.action {
        FaultAction::Operate { operation: Operation::AddPartitions { topic, count }, .. }
            if topic == name =>
        {
            Some(*count)
        }
        _ => None,
    });
    counts.max().unwrap_or(0)
}

/// Returns the name of each client table with its maximum number of clients.
pub(super) fn client_names(scenario: &Scenario) -> Vec<(&str, u32)> {
    let upper_bound = |count: &Value<u32>| count.max().unwrap_or(0);
    let producers =
        scenario.producers.iter().map(|producer| (producer.name.as_str(), upper_bound(&producer.count)));
    producers
        .chain(
            scenario.consumers.iter().map(|consumer| (consumer.name.as_str(), upper_bound(&consumer.count))),
        )
        .chain(scenario.groups.iter().map(|group| (group.name(), upper_bound(&group.members))))
        .chain(scenario.share_groups.iter().map(|group| (group.name(), upper_bound(&group.members))))
        .chain(scenario.sites.mirrors.iter().map(|mirror| (mirror.name.as_str(), upper_bound(&mirror.nodes))))
        .chain(
            scenario
                .applications
                .iter()
                .map(|application| (application.name.as_str(), upper_bound(&application.instances))),
        )
        .chain(scenario.streams.iter().map(|stream| (stream.name.as_str(), upper_bound(&stream.instances))))
        .chain(
            scenario
                .streams
                .iter()
                .filter_map(|stream| Some((stream.pull_queries.as_ref()?.name.as_str(), 1))),
        )
        .chain(
            scenario
                .transforms
                .iter()
                .map(|transform| (transform.name.as_str(), upper_bound(&transform.members))),
        )
        .collect()
}

/// Reports a `client.id` that no client has.
fn check_client_id(walk: &mut Walk<'_>, scenario: &Scenario, id: &str, span: Span) {
    let configs = (scenario.producers.iter().map(|producer| (producer.name.as_str(), &producer.config)))
        .chain(scenario.consumers.iter().map(|consumer| (consumer.name.as_str(), &consumer.config)))
        .chain(scenario.groups.iter().map(|group| (group.name(), &group.config)))
        .chain(scenario.share_groups.iter().map(|group| (group.name(), &group.config)))
        .chain(scenario.transforms.iter().map(|transform| (transform.name.as_str(), &transform.config)));
    let given: BTreeMap<_, _> =
        configs.filter_map(|(table, config)| Some((table, config.get("client.id")?))).collect();
    let id_of =
        |table: &str, n: u32| client_id(given.get(table).map(|id| id.as_str()), &format!("{table}-{n}"));
    let clients = client_names(scenario);
    if !clients.iter().any(|(table, count)| (0..*count).any(|n| id_of(table, n) == id)) {
        let known: BTreeSet<_> = clients.iter().map(|(table, _)| id_of(table, 0)).collect();
        let known: Vec<_> = known.iter().map(String::as_str).collect();
        walk.unknown_word("scn::unknown_client", "client.id", id, &known, span);
    }
}

/// Returns the distinct transactional ids of the producers of one table.
fn producer_ids(table: &Producer) -> impl Iterator<Item = String> {
    let count = table.count.max().unwrap_or(0).max(1);
    let mut ids: Vec<_> =
        (0..count).map_while(|n| table.transactional_id(&format!("{}-{n}", table.name))).collect();
    ids.dedup();
    ids.into_iter()
}

/// Returns the transactional id of each producer and of each transform's first member.
fn transactional_ids(scenario: &Scenario) -> impl Iterator<Item = String> {
    let producers = scenario.producers.iter().flat_map(producer_ids);
    producers.chain(
        scenario
            .transforms
            .iter()
            .map(|transform| transform.transactional_id(&format!("{}-0", transform.name))),
    )
}

fn has_transactional_id(scenario: &Scenario, id: &str) -> bool {
    is_id_of_member(scenario, id) || transactional_ids(scenario).any(|declared| declared == id)
}

/// Returns whether a member of a transform or an instance of a stream application has this transactional id.
fn is_id_of_member(scenario: &Scenario, id: &str) -> bool {
    let mut streams = scenario.streams.iter().filter(|stream| stream.is_exactly_once());
    streams.any(|stream| is_client(id, &stream.name, stream.instances.max().unwrap_or(0)))
        || scenario.transforms.iter().any(|transform| match &transform.transactional_id {
            Some(declared) => declared == id,
            None => is_client(id, &transform.name, transform.members.max().unwrap_or(0)),
        })
}

fn is_client(name: &str, table: &str, count: u32) -> bool {
    let number = name.strip_prefix(table).and_then(|rest| rest.strip_prefix('-'));
    number.and_then(|number| number.parse::<u32>().ok()).is_some_and(|number| number < count)
}

fn phases_of_faults(walk: &mut Walk<'_>, scenario: &Scenario, root: &Table) {
    let known: Vec<&str> = scenario.phases.iter().map(|phase| phase.name.as_str()).collect();
    let nodes = root.get("fault").and_then(|entry| entry.node.as_array()).unwrap_or_default();
    for node in nodes.iter().filter_map(|node| node.as_table()?.get("phase")).map(|entry| &entry.node) {
        match node.as_str() {
            Some("start" | "settle") => {
                let message = "faults cannot be injected in the `start` or `settle` phase";
                walk.report(
                    Diagnostic::error("scn::unknown_phase", message)
                        .at(node.span, "")
                        .help("name a run phase"),
                );
            }
            Some(name) if !known.contains(&name) => {
                walk.unknown_word("scn::unknown_phase", "phase", name, &known, node.span);
            }
            _ => {}
        }
    }
}

fn heals_of_permanent_faults(walk: &mut Walk<'_>, scenario: &Scenario) {
    let of_faults = scenario.faults.iter().filter_map(|fault| match &fault.action {
        FaultAction::Heal { heal } => Some((heal, fault.action_span)),
        _ => None,
    });
    let of_phases = scenario.phases.iter().filter_map(|phase| phase.heal.as_ref().zip(phase.span));
    for (heal, span) in of_faults.chain(of_phases) {
        let Heal::Faults(ids) = heal else { continue };
        for id in ids.iter().filter(|id| scenario.fault(id).is_some_and(|fault| fault.is_permanent)) {
            let message = format!("`{id}` cannot be healed: remove its `for = \"forever\"`");
            walk.bad_value(walk.first_line(span), message);
        }
    }
}

fn after_cycles(walk: &mut Walk<'_>, scenario: &Scenario) {
    for fault in &scenario.faults {
        let mut at = fault;
        for _ in 0..scenario.faults.len() {
            let Some(next) = at.trigger.after().and_then(|id| scenario.fault(id)) else { break };
            if next.id == fault.id {
                let finding =
                    Diagnostic::error("scn::after_cycle", format!("`{}` waits for itself", fault.id));
                walk.report(
                    finding
                        .at(fault.trigger_span, "")
                        .help("a chain of `after` triggers must end at a fault with a different trigger"),
                );
                break;
            }
            at = next;
        }
    }
}

/// Reports replica and controller counts that are impossible for every sampled cluster size.
fn sizes(walk: &mut Walk<'_>, scenario: &Scenario) {
    let brokers = scenario.cluster.brokers.max().unwrap_or(0);
    for topic in &scenario.topics {
        if topic.replication_factor.min().is_some_and(|replicas| replicas > brokers) {
            let span = walk.first_line(topic.span);
            let message = format!(
                "the replication factor of topic `{}` exceeds the number of brokers ({brokers})",
                topic.name
            );
            walk.report(Diagnostic::error("scn::too_many_replicas", message).at(span, ""));
        }
    }
    let is_combined = scenario.cluster.mode.literals().contains(&&crate::model::Mode::Combined);
    let controllers = scenario.cluster.controllers.as_ref().and_then(Value::min).unwrap_or(0);
    let is_kraft = scenario.cluster.zookeeper_count().is_none();
    if is_kraft && is_combined && scenario.cluster.mode.fixed().is_some() && controllers > brokers {
        let message = format!(
            "combined mode runs controllers on the {brokers} brokers, so there cannot be {controllers} controllers"
        );
        walk.report(
            Diagnostic::error("scn::too_many_controllers", message)
                .at(cluster_span(walk), "")
                .help("lower `controllers`, or set `mode = \"isolated\"`"),
        );
    }
}

/// Returns the span of the `[cluster]` header, found by text search because the cluster model has no span.
fn cluster_span(walk: &Walk<'_>) -> Span {
    let start = walk.text.find("[cluster]").unwrap_or(0);
    walk.first_line(Span::new(start, walk.text.len()))
}

/// Returns the value of a table's key, for lints that need its location.
pub(super) fn value_of<'t>(root: &'t Table, key: &str) -> Option<&'t Node> {
    root.get(key).map(|entry| &entry.node)
}

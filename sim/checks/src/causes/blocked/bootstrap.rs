//! Clients that cannot connect, because they are limited to brokers that are unavailable: to `bootstrap.servers` at
//! their start and after a rebootstrap, or to the brokers that they know if they never rebootstrap (KIP-899).

use broker::collections::VecMap;
use broker::time::{Duration, Instant};
use plan::HostId;
use reports::model::WaitReason;
use state::{BrokerList, Model};

use crate::anomaly::{ReaderClass, Subject};
use crate::causes::blocked::BlockReason;
use crate::causes::write_wait::WriteWait;
use crate::causes::{Blocking, Cause, Taint};

/// A period in which a client could not connect.
#[derive(Debug)]
struct Wait {
    start: Instant,
    end: Option<Instant>,
    list: BrokerList,
}

/// The periods in which each client could not connect.
#[derive(Debug, Default)]
pub struct BootstrapWaits(VecMap<HostId, Vec<Wait>>);

impl BootstrapWaits {
    /// Starts and ends periods. `is_cut_off` selects the hosts behind a network fault.
    pub fn update(&mut self, is_cut_off: impl Fn(HostId) -> bool, model: &Model) {
        for (client, _) in model.clients() {
            let open =
                self.0.get_mut(&client).and_then(|all| all.last_mut()).filter(|wait| wait.end.is_none());
            match (model.unusable_list(client, &is_cut_off), open) {
                (None, Some(wait)) => wait.end = Some(model.now()),
                (Some(list), None) => {
                    self.0.entry(client).or_default().push(Wait { start: model.now(), end: None, list });
                }
                _ => {}
            }
        }
    }

    /// Returns the periods of a client. One that has not ended lasts until `now`.
    pub fn periods(&self, client: HostId, now: Instant) -> impl Iterator<Item = (Instant, Instant)> {
        self.0.get(&client).into_iter().flatten().map(move |wait| (wait.start, wait.end.unwrap_or(now)))
    }

    /// Returns the list that kept a client from connecting for longer than `limit` during a period.
    pub fn longer_than(
        &self,
        limit: Duration,
        client: HostId,
        (from, to): (Instant, Instant),
    ) -> Option<BrokerList> {
        let overlap = |wait: &Wait| to.min(wait.end.unwrap_or(to)).saturating_since(from.max(wait.start));
        let waits = self.0.get(&client).filter(|all| all.iter().map(overlap).sum::<Duration>() > limit)?;
        waits.iter().max_by_key(|wait| overlap(wait)).map(|wait| wait.list)
    }
}

impl From<BrokerList> for WriteWait {
    fn from(list: BrokerList) -> WriteWait {
        match list {
            BrokerList::Bootstrap => WaitReason::NoBootstrapBroker.into(),
            BrokerList::Known => WaitReason::NoKnownBroker.into(),
        }
    }
}

fn block(client: HostId, model: &Model) -> Option<Blocking> {
    let (list, listed) = model.stopped_list(client)?;
    let lost = Vec::from_iter(model.out_of_service().filter(|(host, _)| listed.contains(host)));
    let is_permanent = listed.iter().all(|broker| lost.iter().any(|(host, _)| host == broker));
    let cause = Cause::Blocked(BlockReason::NoListedBroker(list, list.describe(client, model)));
    let taint = Taint::new(cause, Subject::Client(client).whole(), model.client(client).started);
    let taint = taint.with_responsible(lost.iter().map(|(_, state)| state.since.clone()));
    Some(Blocking { taint, is_permanent })
}

/// Returns the block of one of these members, if none of those that run can connect.
fn block_of_all(members: impl Iterator<Item = HostId>, model: &Model) -> Option<Blocking> {
    let blocks: Option<Vec<_>> =
        members.filter(|host| model.is_running(*host)).map(|host| block(host, model)).collect();
    blocks?.into_iter().min_by_key(|block| block.is_permanent)
}

/// Returns the clients whose listed brokers are all down, and what only they would read for their groups.
pub fn blocks(model: &Model) -> Vec<Blocking> {
    let config = model.config();
    let mut all = Vec::from_iter(model.clients().filter_map(|(client, _)| block(client, model)));
    if all.is_empty() {
        return all;
    }
    for (name, group) in &config.groups {
        let whole = block_of_all(group.members.iter().copied(), model);
        all.extend(whole.map(|block| block.derive(Subject::Group(name.as_str().into()).whole())));
        for topic in &group.partial_topics {
            let subscribers = group.subscriptions.iter().filter(|(_, own)| own.contains(topic));
            let Some(block) = block_of_all(subscribers.map(|(host, _)| *host), model) else { continue };
            let logs = model.logs().filter(|(_, log)| *log.id.partition.topic == **topic);
            let reads = logs.map(|(log, _)| Subject::Reads(log, ReaderClass::Group(name.as_str().into())));
            all.extend(reads.map(|subject| block.derive(subject.whole())));
        }
    }
    all
}

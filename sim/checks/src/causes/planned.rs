//! Causes that follow from the plan alone, and are open for the whole run.

use std::ops::Range;

use plan::HostId;
use plan::history::{Acks, Value};
use state::{CheckerConfig, ProducerSpec};
use streams::reference::DifferenceCause;

use super::cause::{Cause, ClientSetting, QueryRule};
use super::{Taint, Taints};
use crate::anomaly::Subject;

/// Returns the identities of all records of a producer, in every incarnation.
pub(super) fn records_of(producer: &ProducerSpec) -> Range<i64> {
    let first = |load: u32| Value::new(load * Value::INCARNATIONS, 0).0 as i64;
    first(producer.number)..first(producer.number + 1)
}

pub(super) fn record(config: &CheckerConfig, taints: &mut Taints) {
    let mut add = |cause, scope| _ = taints.add(Taint::new(cause, scope, 0));
    for producer in &config.producers {
        let records = || Subject::Records(None).over(records_of(producer));
        // With `acks=0` there is no response, so any request may be overtaken by one on another connection.
        if let Some(reason) = producer.not_idempotent.filter(|_| producer.acks == Acks::None) {
            add(
                Cause::ClientSetting(ClientSetting::NotIdempotent {
                    reason,
                    may_duplicate: false,
                    may_reorder: true,
                }),
                records(),
            );
        }
        for other in config
            .producers
            .iter()
            .filter(|other| other.topic == producer.topic && other.number > producer.number)
        {
            if let Some((hash, other_hash)) =
                producer.key_hash.zip(other.key_hash).filter(|(one, other)| one != other)
            {
                let name =
                    |one: &ProducerSpec| config.names.get(one.host.0 as usize).cloned().unwrap_or_default();
                let setting =
                    ClientSetting::Partitioners([(name(producer), hash), (name(other), other_hash)]);
                add(
                    Cause::ClientSetting(setting),
                    Subject::SharedKeys(producer.number, other.number).whole(),
                );
            }
        }
        if producer.resends {
            add(Cause::ClientSetting(ClientSetting::Resend), records());
        }
    }
    for host in uncommitted_readers(config) {
        add(Cause::ClientSetting(ClientSetting::ReadUncommitted), Subject::Client(host).whole());
    }
    for rule in query_rules(config) {
        add(Cause::QuerySemantics(rule.clone()), Subject::Rows(rule).whole());
    }
}

fn uncommitted_readers(config: &CheckerConfig) -> impl Iterator<Item = HostId> {
    let consumers = config.consumers.iter().filter(|one| !one.is_read_committed).map(|one| one.host);
    let groups = config.groups.values().filter(|group| !group.is_read_committed);
    consumers.chain(groups.flat_map(|group| group.members.iter().copied()))
}

fn query_rules(config: &CheckerConfig) -> impl Iterator<Item = QueryRule> {
    config.streams.values().flat_map(|stream| {
        let relations = stream.topology.script.relations.iter();
        let rows = [
            DifferenceCause::Late,
            DifferenceCause::Reopened,
            DifferenceCause::Overtaken,
            DifferenceCause::Expired,
            DifferenceCause::Scattered,
        ]
        .map(QueryRule::Row);
        relations.map(|relation| QueryRule::Malformed(relation.name.as_str().into())).chain(rows)
    })
}

//! The state of a served cluster, as `GET /state` returns it.

use broker::ids::{NodeId, TopicPartition};
use broker::trace::PartitionSnapshot;
use engine::nemesis::{ClusterView, GroupState};
use run::Session;
use serde_json::{Map, Value, json};

/// Returns the brokers, partitions, groups, open transactions and fired faults.
pub(super) fn of(session: &mut Session, servers: &str) -> Value {
    let faults = json!(session.fired_faults());
    let plan = session.plan();
    let view = session.view();
    let brokers = plan.brokers().into_iter().filter_map(|host| {
        Some((plan.node_id(host)?.0.to_string(), json!({ "state": view.state(host).name() })))
    });
    let partitions =
        view.named_partitions().map(|(name, state)| (name.to_string(), partition(name, state, view)));
    let groups = view.groups().map(|(id, state)| (id.to_string(), group(id, state, view)));
    json!({
        "bootstrap_servers": servers,
        "active_controller": view.active_controller().map(|node| node.0),
        "brokers": brokers.collect::<Map<_, _>>(),
        "partitions": partitions.collect::<Map<_, _>>(),
        "groups": groups.collect::<Map<_, _>>(),
        "open_transactions": view.open_transactions().collect::<Vec<_>>(),
        "faults": faults,
    })
}

fn partition(name: &TopicPartition, state: &PartitionSnapshot, view: &ClusterView) -> Value {
    let ids = |nodes: &[NodeId]| nodes.iter().map(|node| node.0).collect::<Vec<_>>();
    json!({
        "leader": state.leader.map(|node| node.0),
        "leader_epoch": state.leader_epoch,
        "replicas": ids(&state.replicas),
        "isr": ids(&state.isr),
        "high_watermark": view.high_watermark(name, None),
        "last_stable_offset": view.last_stable_offset(name, None),
        "log_end_offset": view.log_end(name, None),
    })
}

fn group(id: &str, state: &GroupState, view: &ClusterView) -> Value {
    let members = state.members.iter().map(|(member, (_, partitions))| {
        (member.to_string(), partitions.iter().map(ToString::to_string).collect::<Value>())
    });
    let partitions = state.partitions().into_iter().map(|name| {
        (
            name.to_string(),
            json!({ "committed": state.offsets.get(name), "lag": view.partition_lag(id, name) }),
        )
    });
    json!({
        "coordinator": view.coordinator(id).map(|node| node.0),
        "epoch": state.epoch,
        "assignment": members.collect::<Map<_, _>>(),
        "partitions": partitions.collect::<Map<_, _>>(),
        "lag": view.group_lag(id),
    })
}

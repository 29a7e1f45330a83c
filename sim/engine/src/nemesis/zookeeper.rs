//! Faults of ZooKeeper mode: the expiry of sessions, edits of znodes, and the backup and restore of servers.

use broker::io::{ConnectionId, Input};
use broker::zookeeper_client::SessionId;
use bytes::Bytes;
use plan::HostId;
use scenarios::model::{DeletedZnode, Target, ZnodeEdit};

use super::injection::{Injection, InjectionOutcome};
use crate::client::ZnodeTask;
use crate::world::HostState;

/// The connection on which a server gets requests from the nemesis. The network never uses its id.
fn request_connection() -> ConnectionId {
    ConnectionId::incoming(1 << 62)
}

/// Returns the session that an input of a ZooKeeper server asks it to expire; `None` for any other input.
pub fn requested_expiry(input: &Input) -> Option<SessionId> {
    let Input::FrameReceived { connection, frame } = input else { return None };
    if *connection != request_connection() {
        return None;
    }
    let session = frame[..].try_into().ok()?;
    Some(SessionId::from_be_bytes(session))
}

fn applied(injection: &Injection<'_>, label: &str, targets: Vec<HostId>) -> InjectionOutcome {
    if targets.is_empty() {
        return InjectionOutcome::NoEffect;
    }
    let what = format!("{label} {}", injection.names(&targets));
    InjectionOutcome::Applied { targets, what, undo: Vec::new(), isolated: Vec::new() }
}

/// Returns the hosts of a target that are in `among`; `None` if there are none.
fn members(injection: &mut Injection<'_>, target: &Target, among: &[HostId]) -> Option<Vec<HostId>> {
    let mut hosts = injection.resolve(target);
    hosts.retain(|host| among.contains(host));
    if hosts.is_empty() {
        return None;
    }
    Some(hosts)
}

/// Makes the leader of the ensemble expire the sessions of these nodes. It has no effect without a leader.
pub(super) fn expire_session(injection: &mut Injection<'_>, target: &Target) -> InjectionOutcome {
    let nodes = [injection.plan.brokers(), injection.plan.controllers()].concat();
    let Some(mut brokers) = members(injection, target, &nodes) else {
        return InjectionOutcome::NoTarget;
    };
    let ensemble = injection.view.ensemble();
    let Some(leader) = ensemble.leader().filter(|host| injection.control.state(*host) == HostState::Up)
    else {
        return InjectionOutcome::NoEffect;
    };
    brokers.retain(|broker| ensemble.session_of(*broker).is_some());
    for session in brokers.iter().filter_map(|broker| ensemble.session_of(*broker)) {
        let frame = Bytes::copy_from_slice(&session.to_be_bytes());
        injection.control.deliver(leader, Input::FrameReceived { connection: request_connection(), frame });
    }
    applied(injection, "ZooKeeper session expiry of", brokers)
}

/// Submits edits of znodes to the operator's machine.
pub(super) fn edit_znodes(injection: &mut Injection<'_>, edit: &ZnodeEdit) -> InjectionOutcome {
    let Some(operator) = injection.plan.operator else { return InjectionOutcome::NoEffect };
    let fault = injection.fault.to_owned();
    let delete: Vec<_> = edit.delete.into_iter().collect();
    let task = ZnodeTask { fault, n: injection.n, controller_epoch: edit.controller_epoch, delete };
    injection.control.deliver(operator, task.to_input());
    let raise = edit.controller_epoch.map(|epoch| format!("raise /controller_epoch to {epoch}"));
    let delete = edit.delete.map(|znode| match znode {
        DeletedZnode::Controller => "delete /controller".to_owned(),
        DeletedZnode::Migration => "delete /migration".to_owned(),
    });
    let what = raise.into_iter().chain(delete).collect::<Vec<_>>().join(" and ");
    InjectionOutcome::Applied { targets: Vec::new(), what, undo: Vec::new(), isolated: Vec::new() }
}

/// Copies the disks of these servers.
pub(super) fn backup(injection: &mut Injection<'_>, target: &Target) -> InjectionOutcome {
    let Some(servers) = members(injection, target, &injection.plan.zookeepers()) else {
        return InjectionOutcome::NoTarget;
    };
    for server in &servers {
        injection.control.back_up_disk(*server);
    }
    applied(injection, "backup of", servers)
}

/// Restarts those of these servers that have a copy from that copy.
pub(super) fn restore(injection: &mut Injection<'_>, target: &Target) -> InjectionOutcome {
    let Some(mut servers) = members(injection, target, &injection.plan.zookeepers()) else {
        return InjectionOutcome::NoTarget;
    };
    servers.retain(|server| injection.control.restore_disk(*server));
    for server in &servers {
        injection.control.start(*server);
        injection.active_faults.started(*server);
    }
    applied(injection, "restore from the backup of", servers)
}

//! The fault that expires the sessions of a group's members, or a transaction, at once.

use broker::io::{Expiry, Input};
use scenarios::model::Expire;

use super::injection::{Injection, InjectionOutcome};
use crate::world::HostState;

/// Makes a coordinator act as if a timeout had passed. It has no effect if there is no such member or open
/// transaction, or the coordinator does not run.
pub(super) fn expire(injection: &mut Injection<'_>, fault: &Expire) -> InjectionOutcome {
    let view = injection.view;
    let (coordinator, exists, expiry, what) = match (&fault.group, &fault.transaction) {
        (Some(id), _) => {
            let client_id = fault.client_id.as_deref();
            let has_member = view.group(id).is_some_and(|group| {
                !group.members.is_empty() && client_id.is_none_or(|id| group.external_clients.contains(id))
            });
            let what = format!("session expiry of {} in group {id}", client_id.unwrap_or("all members"));
            let expiry = Expiry::Sessions { group: id.as_str().into(), client_id: client_id.map(Into::into) };
            (view.coordinator(id), has_member, expiry, what)
        }
        (None, Some(id)) => {
            let is_open = view.open_transactions().any(|open| open == id);
            let what = format!("transaction timeout of {id}");
            (view.transaction_coordinator(id), is_open, Expiry::Transaction(id.as_str().into()), what)
        }
        (None, None) => return InjectionOutcome::NoTarget,
    };
    let Some(host) = coordinator.and_then(|node| view.host_of(node)) else {
        return InjectionOutcome::NoTarget;
    };
    if !exists || injection.control.state(host) != HostState::Up {
        return InjectionOutcome::NoEffect;
    }
    injection.control.deliver(host, Input::Expire(Box::new(expiry)));
    InjectionOutcome::Applied { targets: Vec::new(), what, undo: Vec::new(), isolated: Vec::new() }
}

//! Checks of ZooKeeper's sessions and ephemeral znodes. Source: ZooKeeper Programmer's Guide, "ZooKeeper
//! Sessions".

use broker::collections::{VecMap, VecSet};
use broker::time::{Duration, Instant};
use broker::zookeeper_client::{SessionId, ZooKeeperEvent, Zxid};
use plan::HostId;
use state::Model;
use thiserror::Error;

use super::Comparison::{self, Holds, Violated};
use super::Property;

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum SessionViolation {
    #[error("creates {path} for session {session:#x}, which is not open")]
    EphemeralWithoutSession { path: String, session: SessionId },
    #[error(
        "closes session {session:#x} and deletes [{}], expected [{}]",
        deleted.join(", "),
        owned.join(", ")
    )]
    WrongEphemeralsDeleted { session: SessionId, deleted: Vec<String>, owned: Vec<String> },
    #[error("expires session {session:#x} without a new timeout since its election")]
    ExpiredWithoutTimeout { session: SessionId },
    #[error(
        "expires session {session:#x} {} ms after a contact, expected {} ms or more",
        seen.as_millis(),
        expected.as_millis()
    )]
    ExpiredEarly { session: SessionId, seen: Duration, expected: Duration },
}

/// An ephemeral znode is created only in an open session, and the end of a session deletes exactly the znodes
/// that it still owns.
#[derive(Default)]
pub(crate) struct EphemeralsLegal {
    committed: Zxid,
    /// Whether the events that follow belong to a transaction that is applied for the first time.
    is_new: bool,
    /// The znodes of each open session.
    owned: VecMap<SessionId, VecSet<String>>,
}

impl Property for EphemeralsLegal {
    fn compare(&mut self, _host: HostId, event: &ZooKeeperEvent, _model: &Model) -> Option<Comparison> {
        if let ZooKeeperEvent::Applied { zxid, .. } = event {
            self.is_new = *zxid > self.committed;
            self.committed = self.committed.max(*zxid);
        }
        if !self.is_new {
            return None;
        }
        match event {
            ZooKeeperEvent::SessionOpened { session, .. } => _ = self.owned.insert(*session, VecSet::new()),
            ZooKeeperEvent::EphemeralChanged { path, owner: None } => {
                for paths in self.owned.values_mut() {
                    paths.remove(&**path);
                }
            }
            ZooKeeperEvent::EphemeralChanged { path, owner: Some(session) } => {
                return Some(match self.owned.get_mut(session).map(|paths| paths.insert(path.to_string())) {
                    Some(_) => Holds,
                    None => Violated(
                        SessionViolation::EphemeralWithoutSession {
                            path: path.to_string(),
                            session: *session,
                        }
                        .into(),
                    ),
                });
            }
            ZooKeeperEvent::SessionClosed { session, deleted } => {
                let owned = self.owned.remove(session).unwrap_or_default();
                return Some(if owned == deleted.iter().cloned().collect() {
                    Holds
                } else {
                    Violated(
                        SessionViolation::WrongEphemeralsDeleted {
                            session: *session,
                            deleted: deleted.to_vec(),
                            owned: owned.into_iter().collect(),
                        }
                        .into(),
                    )
                });
            }
            _ => {}
        }
        None
    }
}

/// A leader expires a session no earlier than after a full timeout, by its own clock. The
/// timeout starts when the leader starts to serve, and again whenever it learns of a contact with the client.
#[derive(Default)]
pub(crate) struct ExpiryLegal {
    timeouts: VecMap<SessionId, Duration>,
    /// When each server has last renewed a session in its current role.
    renewed: VecMap<(HostId, SessionId), Instant>,
}

impl ExpiryLegal {
    fn on_expired(&mut self, host: HostId, session: SessionId, clock: Instant) -> Option<Comparison> {
        let timeout = *self.timeouts.get(&session)?;
        let Some(renewed) = self.renewed.remove(&(host, session)) else {
            return Some(Violated(SessionViolation::ExpiredWithoutTimeout { session }.into()));
        };
        let due = renewed + timeout;
        Some(if clock >= due {
            Holds
        } else {
            Violated(
                SessionViolation::ExpiredEarly { session, seen: clock - renewed, expected: due - renewed }
                    .into(),
            )
        })
    }
}

impl Property for ExpiryLegal {
    fn compare(&mut self, host: HostId, event: &ZooKeeperEvent, _model: &Model) -> Option<Comparison> {
        match *event {
            ZooKeeperEvent::SessionOpened { session, timeout } => _ = self.timeouts.insert(session, timeout),
            ZooKeeperEvent::RoleChanged { .. } => self.renewed.retain(|(server, _), _| *server != host),
            ZooKeeperEvent::SessionRenewed { session, clock } => {
                _ = self.renewed.insert((host, session), clock)
            }
            ZooKeeperEvent::SessionExpired { session, clock, is_forced: false } => {
                return self.on_expired(host, session, clock);
            }
            _ => {}
        }
        None
    }
}

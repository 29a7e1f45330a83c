use broker::time::{Duration, Instant};
use broker::trace::Observation;
use broker::zookeeper_client::ZooKeeperEvent::*;
use broker::zookeeper_client::{ServerRole, SyncMode, ZooKeeperEvent, Zxid};
use plan::HostKind;
use plan::trace::{CrashMode, WorldEvent};

use crate::fixture::Outcome::{self, Held, Violated};
use crate::fixture::{TraceBuilder, config, planned_host};

/// The host of server 0. The other two follow it.
fn first_server() -> u32 {
    config().plan.hosts.len() as u32
}

fn trace(events: &[(u32, ZooKeeperEvent)]) -> TraceBuilder {
    let mut config = config();
    config
        .plan
        .hosts
        .extend((0..3).map(|id| planned_host(&format!("zookeeper-{id}"), HostKind::ZooKeeper { id })));
    let mut trace = TraceBuilder::with(config);
    for server in 0..3 {
        trace.world(first_server() + server, WorldEvent::Started { incarnation: 0 });
    }
    add(&mut trace, events);
    trace
}

fn add(trace: &mut TraceBuilder, events: &[(u32, ZooKeeperEvent)]) {
    for (server, event) in events {
        trace.node(first_server() + server, Observation::ZooKeeper(event.clone()));
    }
}

/// Returns the result of a check for the events `start` followed by `end`.
fn outcome(check: &str, start: &[(u32, ZooKeeperEvent)], end: &[(u32, ZooKeeperEvent)]) -> Outcome {
    trace(&[start, end].concat()).outcome(check)
}

fn role(role: ServerRole, epoch: i64) -> ZooKeeperEvent {
    RoleChanged { role, epoch, leader: None, last_zxid: 0 }
}

fn leads(epoch: i64) -> ZooKeeperEvent {
    role(ServerRole::Leading, epoch)
}

fn applied(zxid: Zxid, previous: Zxid) -> ZooKeeperEvent {
    Applied { zxid, previous, digest: zxid as u32 }
}

#[test]
fn an_epoch_has_one_leader_unless_a_server_has_lost_its_disk() {
    const CHECK: &str = "zookeeper-election-safety";
    assert_eq!(outcome(CHECK, &[(0, leads(1))], &[(1, leads(2))]), Held);
    assert_eq!(outcome(CHECK, &[(0, leads(1))], &[(1, leads(1))]), Violated);
    for (has_synchronized, violations) in [(false, 0), (true, 1)] {
        let mut trace = trace(&[(0, leads(1))]);
        trace.crash(first_server() + 2, CrashMode::Wipe);
        if has_synchronized {
            add(&mut trace, &[(2, role(ServerRole::Following, 1))]);
        }
        add(&mut trace, &[(1, leads(1))]);
        assert_eq!(trace.verdict(CHECK).count, violations);
    }
}

#[test]
fn servers_apply_the_same_transactions_in_order() {
    let start =
        [(0, leads(1)), (0, applied(1, 0)), (0, applied(2, 1)), (0, applied(4, 2)), (1, applied(1, 0))];
    let check = |end: &[_]| outcome("zookeeper-histories-agree", &start, end);
    let adopts = |epoch, mode, to| HistoryAdopted { epoch, mode, from: 5, to };
    assert_eq!(check(&[(1, applied(2, 1)), (0, Recovered { last_zxid: 4 }), (0, applied(2, 1))]), Held);
    assert_eq!(check(&[(1, adopts(1, SyncMode::Snap(4), 4)), (1, applied(6, 4))]), Held);
    assert_eq!(check(&[(1, adopts(1, SyncMode::Trunc(4), 4)), (2, adopts(0, SyncMode::Trunc(2), 2))]), Held);
    assert_eq!(check(&[(1, Applied { zxid: 2, previous: 1, digest: 9 })]), Violated);
    assert_eq!(check(&[(1, applied(4, 1))]), Violated);
    assert_eq!(check(&[(1, applied(5, 1))]), Violated);
    assert_eq!(check(&[(1, applied(2, 1)), (1, applied(3, 2))]), Violated);
    assert_eq!(check(&[(1, adopts(1, SyncMode::Trunc(2), 6))]), Violated);
    assert_eq!(check(&[(1, adopts(1, SyncMode::Snap(1), 2))]), Violated);
}

#[test]
fn a_commit_needs_a_majority_of_synced_logs() {
    let check = |zxid| {
        let events = [(1, LogSynced { zxid: 2 }), (2, LogSynced { zxid }), (0, applied(2, 0))];
        outcome("zookeeper-commit-on-quorum", &events, &[])
    };
    assert_eq!([check(2), check(1)], [Held, Violated]);
}

#[test]
fn a_leader_has_every_commit_unless_a_server_has_lost_its_disk() {
    let check = |last_zxid, mode| {
        let mut trace = trace(&[(0, leads(1)), (0, applied(2, 0))]);
        trace.crash(first_server() + 2, mode);
        add(
            &mut trace,
            &[(1, RoleChanged { role: ServerRole::Leading, epoch: 2, leader: Some(1), last_zxid })],
        );
        trace.outcome("zookeeper-commit-durable")
    };
    assert_eq!(check(2, CrashMode::Power), Held);
    assert_eq!(check(1, CrashMode::Power), Violated);
    assert_eq!(check(1, CrashMode::Wipe), Outcome::Harm);
}

#[test]
fn a_lost_disk_explains_a_loss_until_its_server_has_followed_in_the_highest_epoch() {
    for (followed, expected) in [(2, Outcome::Harm), (3, Violated)] {
        let mut trace = trace(&[(1, leads(3))]);
        trace.crash(first_server(), CrashMode::Wipe);
        add(&mut trace, &[(0, role(ServerRole::Following, followed)), (0, applied(2, 0)), (1, leads(4))]);
        assert_eq!(trace.outcome("zookeeper-commit-durable"), expected);
    }
}

#[test]
fn an_empty_epoch_is_lost_only_if_a_client_has_seen_it() {
    let check = |mode, seen| {
        let mut trace = trace(&[(1, leads(3))]);
        trace.crash(first_server(), mode);
        add(&mut trace, &[(2, leads(2)), (2, ClientRefused { session: 7, seen, zxid: 2 << 32 })]);
        trace.outcome("zookeeper-commit-durable")
    };
    assert_eq!(check(CrashMode::Wipe, 3 << 32), Outcome::Harm);
    assert_eq!(check(CrashMode::Wipe, (2 << 32) + 1), Held);
    assert_eq!(check(CrashMode::Power, 3 << 32), Held);
    assert_eq!(check(CrashMode::Power, 4 << 32), Violated);
}

#[test]
fn the_end_of_a_session_deletes_exactly_its_ephemerals() {
    let changed = |path: &str, owner| (0, EphemeralChanged { path: path.into(), owner });
    let closed = |paths: &[&str]| {
        (0, SessionClosed { session: 7, deleted: paths.iter().map(|&p| p.into()).collect() })
    };
    let opened = (0, SessionOpened { session: 7, timeout: Duration::from_secs(18) });
    let start =
        [(0, applied(1, 0)), opened, changed("/a", Some(7)), changed("/b", Some(7)), changed("/b", None)];
    let check = |end: &[_]| outcome("zookeeper-ephemerals-legal", &start, end);
    assert_eq!(check(&[closed(&["/a"]), (1, applied(1, 0)), changed("/a", Some(7))]), Held);
    assert_eq!(check(&[closed(&[])]), Violated);
    assert_eq!(check(&[closed(&["/a", "/b"])]), Violated);
    assert_eq!(check(&[closed(&["/a"]), changed("/c", Some(7))]), Violated);
}

#[test]
fn a_session_expires_only_after_a_full_timeout_under_the_current_leader() {
    let at = |ms: u64| Instant(ms * 1_000);
    let expired = |ms, is_forced| (0, SessionExpired { session: 7, clock: at(ms), is_forced });
    let start = [
        (0, SessionOpened { session: 7, timeout: Duration::from_secs(18) }),
        (0, SessionRenewed { session: 7, clock: at(500) }),
    ];
    let check = |end: &[_]| outcome("zookeeper-expiry-legal", &start, end);
    assert_eq!(check(&[expired(1_000, true), expired(18_500, false)]), Held);
    assert_eq!(check(&[expired(18_499, false)]), Violated);
    assert_eq!(check(&[(0, leads(2)), expired(20_000, false)]), Violated);
}

//! The results and timing that clients see.

use broker::io::DiskError;
use broker::time::Duration;
use broker::zookeeper_client::*;
use bytes::Bytes;

use super::world::{SESSION_TIMEOUT, World};

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Returns a world whose two clients are connected.
fn started(servers: usize) -> World {
    let mut world = World::new(1, servers, 2);
    for host in 0..servers + 2 {
        world.start(host);
    }
    world.run_for(Duration::from_millis(300));
    assert!(world.leader().is_some());
    world.run_for(secs(3));
    for client in [servers, servers + 1] {
        assert!(matches!(events(&mut world, client)[..], [ClientEvent::Connected(_)]));
    }
    world
}

fn events(world: &mut World, client: usize) -> Vec<ClientEvent> {
    world.with_client(client, |client, _, _| std::iter::from_fn(|| client.next_event()).collect())
}

fn call(world: &mut World, client: usize, request: Request) -> Result<Response, KeeperError> {
    world.submit(client, request);
    world.run_for(Duration::from_millis(100));
    match events(world, client).pop() {
        Some(ClientEvent::Completed(_, result)) => result,
        other => panic!("expected a result, got {other:?}"),
    }
}

fn create(path: &str, mode: CreateMode) -> Op {
    Op::Create { path: path.to_owned(), data: Bytes::new(), mode }
}

fn children(path: &str) -> Request {
    Request::GetChildren { path: path.to_owned(), watch: true }
}

#[test]
fn invalid_writes_fail_and_a_failed_multi_changes_nothing() {
    use CreateMode::*;
    let world = &mut started(1);
    let setup = vec![create("/a", Persistent), create("/a/e", Ephemeral)];
    assert!(matches!(call(world, 1, Request::Multi(setup)), Ok(Response::Multi(Ok(_)))));
    let delete = |path: &str, version| Op::Delete { path: path.to_owned(), version };
    for (op, error) in [
        (create("/a", Persistent), KeeperError::NodeExists),
        (create("/b/c", Persistent), KeeperError::NoNode),
        (create("/a/e/c", Persistent), KeeperError::NoChildrenForEphemerals),
        (create("/a/", Persistent), KeeperError::BadArguments),
        (delete("/a", 0), KeeperError::NotEmpty),
        (delete("/a/e", 1), KeeperError::BadVersion),
    ] {
        assert_eq!(call(world, 1, Request::Write(op.clone())), Err(error));
        let multi = vec![create("/a/s", PersistentSequential), op, delete("/a/e", 0)];
        assert_eq!(call(world, 1, Request::Multi(multi)), Ok(Response::Multi(Err((1, error)))));
    }
    call(world, 1, Request::Write(create("/a/", PersistentSequential))).unwrap();
    assert_eq!(call(world, 2, children("/a")), Ok(Response::Children(vec!["0000000001".into(), "e".into()])));
}

#[test]
fn an_isolated_client_loses_its_ephemeral_and_learns_it_only_from_a_server() {
    let world = &mut started(3);
    call(world, 3, Request::Write(create("/e", CreateMode::Ephemeral))).unwrap();
    call(world, 4, children("/")).unwrap();
    world.isolate(3);
    world.run_for(SESSION_TIMEOUT - secs(1));
    assert_eq!((events(world, 3), events(world, 4)), (vec![ClientEvent::Disconnected], vec![]));
    world.run_for(secs(4));
    let deletion = WatchedEvent { path: "/".into(), kind: WatchKind::ChildrenChanged };
    assert_eq!(events(world, 4), [ClientEvent::Watch(deletion)]);
    world.run_for(secs(60));
    assert_eq!(events(world, 3), []);
    world.heal();
    world.run_for(secs(3));
    assert_eq!(events(world, 3), [ClientEvent::Expired]);
}

#[test]
fn a_loss_of_quorum_disconnects_clients_and_expires_no_session() {
    let world = &mut started(3);
    call(world, 3, Request::Write(create("/e", CreateMode::Ephemeral))).unwrap();
    let leader = world.leader();
    for server in (0..3).filter(|server| Some(*server) != leader) {
        world.crash(server, false);
    }
    world.run_for(secs(60));
    assert_eq!((world.leader(), events(world, 3).pop()), (None, Some(ClientEvent::Disconnected)));
    for server in 0..3 {
        world.start(server);
    }
    world.run_for(secs(30));
    assert_eq!(call(world, 3, children("/")), Ok(Response::Children(vec!["e".into()])));
}

#[test]
fn a_wiped_server_refuses_a_client_that_has_seen_more() {
    let world = &mut started(1);
    call(world, 1, children("/")).unwrap();
    world.crash(0, true);
    world.hosts[0].disk.replace_with_empty();
    world.start(0);
    world.run_for(secs(60));
    assert_eq!(events(world, 1), [ClientEvent::Disconnected]);
    assert_eq!(events(world, 2), [ClientEvent::Disconnected, ClientEvent::Expired]);
}

#[test]
fn a_disk_error_halts_the_server() {
    let world = &mut started(1);
    world.hosts[0].disk.fail_writes_with(Some(DiskError::Full));
    world.submit(1, Request::Write(create("/a", CreateMode::Persistent)));
    world.run_for(secs(1));
    assert!(world.hosts[0].server.is_none());
    assert_eq!(events(world, 1)[0], ClientEvent::Completed(1, Err(KeeperError::ConnectionLoss)));
}

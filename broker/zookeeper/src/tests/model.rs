//! Random requests and faults. `ZOOKEEPER_MODEL_SEEDS=5000` runs more seeds.
//!
//! Each client owns an ephemeral znode, appends sequential znodes, increments two counters in one multi, and
//! follows one of them with a watch.

use std::collections::{BTreeMap, BTreeSet};

use broker::time::Duration;
use broker::zookeeper_client::*;
use bytes::Bytes;
use rand::Rng;

use super::world::World;

const CLIENTS: usize = 3;

#[derive(Default)]
struct Session {
    id: SessionId,
    is_closing: bool,
    pending: BTreeMap<Xid, Request>,
    /// The highest version of `/a` that any reply has shown.
    seen: Version,
    /// The version of `/a` at which the watch was set, until it fires.
    watched: Option<Version>,
}

struct Model {
    world: World,
    sessions: BTreeMap<usize, Session>,
    /// The sequential znodes and the versions of `/a` whose writes were acknowledged.
    created: BTreeSet<String>,
    versions: BTreeSet<Version>,
}

fn create(path: &str, mode: CreateMode) -> Op {
    Op::Create { path: path.to_owned(), data: Bytes::from_static(&[7; 200]), mode }
}

impl Model {
    fn submit(&mut self, client: usize, request: Request) {
        let xid = self.world.submit(client, request.clone());
        self.sessions.get_mut(&client).unwrap().pending.insert(xid, request);
    }

    fn watch(&mut self, client: usize) {
        self.submit(client, Request::GetData { path: "/a".to_owned(), watch: true });
    }

    fn new_session(&mut self, client: usize) {
        self.world.crash(client, false);
        self.world.start(client);
        self.sessions.insert(client, Session::default());
    }

    fn run_for(&mut self, duration: Duration) {
        let end = self.world.now + duration;
        while self.world.step(end) {
            for client in self.world.servers..self.world.hosts.len() {
                while let Some(event) = self.world.hosts[client].client.as_mut().unwrap().next_event() {
                    self.on_event(client, event);
                }
            }
        }
    }

    fn on_event(&mut self, client: usize, event: ClientEvent) {
        let session = self.sessions.get_mut(&client).unwrap();
        match event {
            ClientEvent::Connected(id) => {
                assert!([0, id].contains(&std::mem::replace(&mut session.id, id)), "the session id changed");
                let is_watching = session.watched.is_some();
                let counters = ["/a", "/b"].map(|path| create(path, CreateMode::Persistent));
                self.submit(client, Request::Multi(counters.into()));
                self.submit(client, Request::Write(create(&format!("/e{id}"), CreateMode::Ephemeral)));
                if !is_watching {
                    self.watch(client);
                }
            }
            ClientEvent::Disconnected => {}
            ClientEvent::Expired | ClientEvent::Closed => self.new_session(client),
            ClientEvent::Watch(_) => {
                assert!(session.watched.take().is_some(), "a watch fired twice");
                self.watch(client);
            }
            ClientEvent::Completed(xid, result) => {
                let (oldest, request) = session.pending.pop_first().unwrap();
                assert_eq!(xid, oldest, "results out of order");
                assert_ne!(result, Err(KeeperError::SessionMoved), "expected a lost connection instead");
                if let Ok(response) = result {
                    self.on_response(client, &request, response);
                }
            }
        }
    }

    fn on_response(&mut self, client: usize, request: &Request, response: Response) {
        let session = self.sessions.get_mut(&client).unwrap();
        let version = match response {
            Response::Data(_, stat) | Response::Exists(stat) => stat.version,
            Response::Written(OpResult::Created { path }) if path.starts_with("/s") => {
                return assert!(self.created.insert(path), "a sequential name was used twice");
            }
            Response::Multi(Ok(results)) => {
                let [OpResult::DataSet(b), OpResult::DataSet(a)] = results[..] else { return };
                assert_eq!(a.version, b.version, "a multi was applied in part");
                assert!(self.versions.insert(a.version), "two writes got the same version");
                a.version
            }
            _ => return,
        };
        assert!(version >= session.seen, "a session saw version {version} after {}", session.seen);
        assert!(
            session.watched.is_none_or(|watched| watched == version),
            "a change overtook its notification"
        );
        session.seen = version;
        if matches!(request, Request::GetData { .. }) {
            session.watched = Some(version);
        }
    }

    fn random_request(&mut self) {
        let client = self.world.servers + self.world.rng.gen_range(0..CLIENTS);
        let set = |path: &str, version| Op::SetData { path: path.to_owned(), data: Bytes::new(), version };
        let request = match self.world.rng.gen_range(0..3) {
            0 => Request::Write(create("/s", CreateMode::PersistentSequential)),
            1 => Request::Multi(vec![set("/b", ANY_VERSION), set("/a", self.sessions[&client].seen)]),
            _ => Request::Exists { path: "/a".to_owned(), watch: false },
        };
        self.submit(client, request);
    }

    fn random_fault(&mut self) {
        let world = &mut self.world;
        let any = world.rng.gen_range(0..world.hosts.len());
        let other = world.rng.gen_range(0..world.hosts.len());
        let server = match world.leader() {
            Some(leader) if world.rng.r#gen() => leader,
            _ => any % world.servers,
        };
        match world.rng.gen_range(0..20) {
            kind @ 0..4 => world.crash(server, kind > 0),
            4 => {
                for server in 0..world.servers {
                    world.crash(server, true);
                }
            }
            5 => world.hosts[server].is_paused = true,
            6 => world.isolate(server),
            7 => world.isolate(any),
            8 => world.blocked.push((server, other)),
            9 => world.reset_connections(any),
            10 if any >= world.servers && !self.sessions[&any].is_closing => {
                self.sessions.get_mut(&any).unwrap().is_closing = true;
                world.with_client(any, Client::close);
            }
            10..14 => world.start(any % world.servers),
            14..17 => {
                for server in 0..world.servers {
                    world.start(server);
                }
            }
            _ => self.heal(),
        }
    }

    fn heal(&mut self) {
        self.world.heal();
        for server in 0..self.world.servers {
            self.world.hosts[server].is_paused = false;
            self.world.start(server);
        }
    }

    /// Checks that every client is served, and sees every acknowledged write and exactly the live sessions.
    fn check_end(&mut self) {
        let ephemerals: BTreeSet<_> =
            self.sessions.values().map(|session| format!("/e{}", session.id)).collect();
        for client in self.world.servers..self.world.hosts.len() {
            let session = &self.sessions[&client];
            assert_eq!(session.watched, Some(session.seen), "a client has no watch");
            assert!(self.versions.last().is_none_or(|last| *last <= session.seen), "a watch did not fire");
            self.world.submit(client, Request::GetChildren { path: "/".to_owned(), watch: false });
            self.world.run_for(Duration::from_secs(1));
            let event = self.world.with_client(client, |client, _, _| client.next_event());
            let Some(ClientEvent::Completed(_, Ok(Response::Children(names)))) = event else {
                panic!("a client is not served: {event:?}");
            };
            let paths: BTreeSet<_> = names.iter().map(|name| format!("/{name}")).collect();
            assert!(self.created.is_subset(&paths), "an acknowledged znode is lost");
            assert!(paths.iter().filter(|path| path.starts_with("/e")).eq(&ephemerals), "wrong ephemerals");
        }
    }

    fn check_trace(&self) {
        let mut epochs = BTreeSet::new();
        let mut history = BTreeMap::new();
        let mut committed = 0;
        for (_, _, event) in &self.world.trace {
            match *event {
                ZooKeeperEvent::RoleChanged { role: ServerRole::Leading, epoch, .. } => {
                    assert!(epoch == 0 || epochs.insert(epoch), "two leaders in epoch {epoch}");
                }
                ZooKeeperEvent::Applied { zxid, previous, digest } => {
                    assert!(zxid <= committed || previous == committed, "{committed:#x} is lost");
                    assert_eq!(*history.entry(zxid).or_insert(digest), digest, "divergence at {zxid:#x}");
                    committed = committed.max(zxid);
                }
                _ => {}
            }
        }
    }
}

fn run(seed: u64) -> World {
    let servers = [1, 3, 3, 5][seed as usize % 4];
    let mut world = World::new(seed, servers, CLIENTS);
    world.snap_count = [3, 20, 100_000][world.rng.gen_range(0..3)];
    world.latency_us = [1_000, 40_000][world.rng.gen_range(0..2)];
    let mut model =
        Model { world, sessions: BTreeMap::new(), created: BTreeSet::new(), versions: BTreeSet::new() };
    model.heal();
    for client in servers..servers + CLIENTS {
        model.new_session(client);
    }
    for _ in 0..80 {
        for _ in 0..model.world.rng.gen_range(0..6) {
            model.random_request();
        }
        let short = model.world.rng.gen_range(0..model.world.latency_us * 4);
        model.run_for(Duration::from_micros(short));
        model.random_fault();
        let limit_ms = [5, 300, 600, 3_000, 25_000][model.world.rng.gen_range(0..5)];
        let long = model.world.rng.gen_range(0..limit_ms);
        model.run_for(Duration::from_millis(long));
    }
    model.heal();
    model.run_for(Duration::from_secs(90));
    model.check_trace();
    model.check_end();
    model.world
}

#[test]
#[expect(clippy::disallowed_methods, reason = "only the number of seeds comes from the environment")]
fn random_faults_break_no_guarantee() {
    let seeds = std::env::var("ZOOKEEPER_MODEL_SEEDS").map_or(24, |seeds| seeds.parse().unwrap());
    let mut reached = BTreeSet::new();
    for seed in 0..seeds {
        let world = std::panic::catch_unwind(|| run(seed)).unwrap_or_else(|_| panic!("seed {seed} failed"));
        reached.extend(world.trace.iter().filter_map(|(_, _, event)| match event {
            ZooKeeperEvent::HistoryAdopted { mode: SyncMode::Diff, .. } => Some("DIFF"),
            ZooKeeperEvent::HistoryAdopted { mode: SyncMode::Trunc(_), .. } => Some("TRUNC"),
            ZooKeeperEvent::HistoryAdopted { mode: SyncMode::Snap(_), .. } => Some("SNAP"),
            ZooKeeperEvent::ExpiryNoticed { .. } => Some("expiry"),
            _ => None,
        }));
    }
    assert_eq!(reached.into_iter().collect::<Vec<_>>(), ["DIFF", "SNAP", "TRUNC", "expiry"]);
}

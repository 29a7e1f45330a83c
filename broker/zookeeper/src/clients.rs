//! A server's client connections. Source: `ZooKeeperServer`, `CommitProcessor` and `WatchManager`.
//!
//! Writes go to the leader at once. A read is answered from the local tree, after the earlier writes of its
//! connection. A watch notification is sent before any reply that shows the change.

use std::collections::VecDeque;

use broker::collections::{VecMap, VecSet};
use broker::io::ConnectionId;
use broker::zookeeper_client::wire::{ConnectRequest, ConnectResponse, Packet, Reply, SetWatches};
use broker::zookeeper_client::{
    KeeperError, Request, Response, SessionId, WatchKind, WatchedEvent, Xid, ZooKeeperEvent, Zxid,
};
use bytes::Bytes;

use crate::context::Context;
use crate::message::{Action, Epoch, Message, Txn};
use crate::tree::{DataTree, TransactionOutcome, ZnodeChange, split};

struct Connection {
    id: ConnectionId,
    /// The session, or 0 before the client's first frame.
    session: SessionId,
    timeout_ms: i32,
    is_established: bool,
    /// The packets without a reply. The first one is a write.
    queue: VecDeque<(Xid, Packet)>,
    data_watches: VecSet<String>,
    child_watches: VecSet<String>,
}

pub(crate) struct Clients {
    /// The zxid with which the leader's epoch starts, or `None` while the server refuses clients.
    epoch_start: Option<Zxid>,
    connections: VecMap<ConnectionId, Connection>,
    last_session: SessionId,
}

fn is_write(packet: &Packet) -> bool {
    matches!(packet, Packet::CloseSession | Packet::Request(Request::Write(_) | Request::Multi(_)))
}

impl Clients {
    /// Differs from ZooKeeper: the middle of a session id comes from `seed` instead of the time of the start.
    pub fn new(server: u32, seed: u64) -> Clients {
        let incarnation = (seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 24) as i64;
        let last_session = (i64::from(server % 127) + 1) << 56 | incarnation << 16;
        Clients { epoch_start: None, connections: VecMap::new(), last_session }
    }

    pub fn start_serving(&mut self, epoch: Epoch) {
        self.epoch_start = Some(epoch << 32);
    }

    /// Closes all connections, and returns whether the server was serving.
    pub fn stop_serving(&mut self, ctx: &mut Context) -> bool {
        for connection in std::mem::take(&mut self.connections).into_keys() {
            ctx.close(connection);
        }
        self.epoch_start.take().is_some()
    }

    pub fn accept(&mut self, ctx: &mut Context, id: ConnectionId) {
        if self.epoch_start.is_none() {
            return ctx.close(id);
        }
        let connection = Connection {
            id,
            session: 0,
            timeout_ms: 0,
            is_established: false,
            queue: VecDeque::new(),
            data_watches: VecSet::new(),
            child_watches: VecSet::new(),
        };
        self.connections.insert(id, connection);
    }

    pub fn on_closed(&mut self, id: ConnectionId) {
        self.connections.remove(&id);
    }

    fn close(&mut self, ctx: &mut Context, id: ConnectionId) {
        self.on_closed(id);
        ctx.close(id);
    }

    /// Returns the session of an established connection.
    pub fn session_of(&self, id: ConnectionId) -> Option<SessionId> {
        self.connections.get(&id).filter(|c| c.is_established).map(|c| c.session)
    }

    fn connection_of(&mut self, session: SessionId) -> Option<&mut Connection> {
        self.connections.values_mut().find(|connection| connection.session == session)
    }

    /// Returns the zxid that clients see.
    fn zxid(&self, tree: &DataTree) -> Zxid {
        tree.zxid.max(self.epoch_start.unwrap_or(0))
    }

    /// Handles a client's frame, and returns the message for the leader, if it needs one.
    pub fn on_frame(
        &mut self,
        ctx: &mut Context,
        tree: &DataTree,
        id: ConnectionId,
        frame: Bytes,
    ) -> Option<Message> {
        let zxid = self.zxid(tree);
        let connection = self.connections.get_mut(&id)?;
        if connection.session == 0 {
            match ConnectRequest::decode(frame) {
                Ok(request) if request.last_zxid <= zxid => return self.on_handshake(ctx, id, request),
                Ok(ConnectRequest { session, last_zxid: seen, .. }) => {
                    ctx.observe(ZooKeeperEvent::ClientRefused { session, seen, zxid });
                }
                Err(_) => {}
            }
        } else if let (true, Ok((xid, packet))) = (connection.is_established, Packet::decode(frame)) {
            let action =
                if is_write(&packet) { Some(Action::Execute { packet: packet.clone() }) } else { None };
            connection.queue.push_back((xid, packet));
            connection.answer_reads(ctx, tree, zxid);
            return action.map(|action| Message::Request { session: connection.session, xid, action });
        }
        self.close(ctx, id);
        None
    }

    fn on_handshake(
        &mut self,
        ctx: &mut Context,
        id: ConnectionId,
        request: ConnectRequest,
    ) -> Option<Message> {
        let timeout_ms = ctx.config.negotiate_timeout_ms(request.timeout_ms);
        let (session, message) = if request.session == 0 {
            self.last_session += 1;
            let session = self.last_session;
            (session, Message::Request { session, xid: 0, action: Action::OpenSession { timeout_ms } })
        } else {
            (request.session, Message::Revalidate { session: request.session })
        };
        if let Some(old) = self.connection_of(session).map(|old| old.id) {
            self.close(ctx, old);
        }
        let connection = self.connections.get_mut(&id)?;
        connection.session = session;
        connection.timeout_ms = timeout_ms;
        Some(message)
    }

    /// Completes the handshake of a session that the leader has opened, confirmed or reported as expired.
    pub fn finish_handshake(&mut self, ctx: &mut Context, session: SessionId, is_valid: bool) {
        let Some(connection) = self.connection_of(session).filter(|c| !c.is_established) else { return };
        let Connection { id, timeout_ms, .. } = *connection;
        connection.is_established = true;
        if is_valid {
            ctx.send_frame(id, ConnectResponse { timeout_ms, session }.encode());
        } else {
            ctx.send_frame(id, ConnectResponse { timeout_ms: 0, session: 0 }.encode());
            self.close(ctx, id);
        }
    }

    /// Triggers the watches of a transaction, and answers its client if that is connected to this server.
    pub fn on_applied(&mut self, ctx: &mut Context, tree: &DataTree, txn: &Txn, outcome: TransactionOutcome) {
        for change in &outcome.changes {
            for connection in self.connections.values_mut() {
                connection.trigger(ctx, change);
            }
        }
        if let Action::OpenSession { .. } = txn.action {
            return self.finish_handshake(ctx, txn.session, true);
        }
        let Some(connection) = self.connection_of(txn.session).filter(|c| c.is_established) else { return };
        let id = connection.id;
        if let Some((xid, packet)) = connection.queue.pop_front_if(|(xid, _)| *xid == txn.xid) {
            // A late request to resume the session elsewhere has moved it. The client reconnects (ZOOKEEPER-710).
            if let Action::Reject { error: KeeperError::SessionMoved } = txn.action {
                return self.close(ctx, id);
            }
            let reply = match (&packet, &outcome.result) {
                (Packet::Request(request), Some(result)) => Reply::encode(xid, txn.zxid, request, result),
                _ => Reply::encode_empty(xid, txn.zxid),
            };
            ctx.send_frame(id, reply);
            connection.answer_reads(ctx, tree, txn.zxid);
        }
        if !tree.sessions.contains_key(&txn.session) {
            self.close(ctx, id);
        }
    }
}

impl Connection {
    /// Answers the packets before the next write.
    fn answer_reads(&mut self, ctx: &mut Context, tree: &DataTree, zxid: Zxid) {
        while let Some((xid, packet)) = self.queue.pop_front_if(|(_, packet)| !is_write(packet)) {
            let reply = match packet {
                Packet::Request(request) => Reply::encode(xid, zxid, &request, &self.read(tree, &request)),
                Packet::SetWatches(watches) => {
                    self.set_watches(ctx, tree, watches);
                    Reply::encode_empty(xid, zxid)
                }
                Packet::Ping | Packet::CloseSession => Reply::encode_empty(xid, zxid),
            };
            ctx.send_frame(self.id, reply);
        }
    }

    fn read(&mut self, tree: &DataTree, request: &Request) -> Result<Response, KeeperError> {
        let find = |path| tree.get(path).ok_or(KeeperError::NoNode);
        let add =
            |watches: &mut VecSet<String>, path: &String, watch: bool| watch && watches.insert(path.clone());
        match request {
            Request::Exists { path, watch } => {
                add(&mut self.data_watches, path, *watch);
                Ok(Response::Exists(*find(path)?.1))
            }
            Request::GetData { path, watch } => {
                let (data, stat) = find(path)?;
                add(&mut self.data_watches, path, *watch);
                Ok(Response::Data(data.clone(), *stat))
            }
            Request::GetChildren { path, watch } => {
                find(path)?;
                add(&mut self.child_watches, path, *watch);
                Ok(Response::Children(tree.children(path).map(str::to_owned).collect()))
            }
            Request::Write(_) | Request::Multi(_) => Err(KeeperError::BadArguments),
        }
    }

    /// Registers a reconnected client's watches, and triggers those whose change it has missed. It cannot
    /// learn of a znode that was created and deleted in between.
    fn set_watches(&mut self, ctx: &mut Context, tree: &DataTree, watches: SetWatches) {
        let SetWatches { relative_zxid, data, exist, child } = watches;
        for path in data {
            match tree.get(&path) {
                None => self.notify(ctx, &path, WatchKind::Deleted),
                Some((_, stat)) if stat.mzxid > relative_zxid => {
                    self.notify(ctx, &path, WatchKind::DataChanged)
                }
                Some(_) => _ = self.data_watches.insert(path),
            }
        }
        for path in exist {
            match tree.get(&path) {
                Some(_) => self.notify(ctx, &path, WatchKind::Created),
                None => _ = self.data_watches.insert(path),
            }
        }
        for path in child {
            match tree.get(&path) {
                None => self.notify(ctx, &path, WatchKind::Deleted),
                Some((_, stat)) if stat.pzxid > relative_zxid => {
                    self.notify(ctx, &path, WatchKind::ChildrenChanged);
                }
                Some(_) => _ = self.child_watches.insert(path),
            }
        }
    }

    fn trigger(&mut self, ctx: &mut Context, ZnodeChange { path, before, after }: &ZnodeChange) {
        let kind = match (before, after) {
            (None, _) => WatchKind::Created,
            (_, None) => WatchKind::Deleted,
            _ => WatchKind::DataChanged,
        };
        if self.data_watches.remove(path) | (kind == WatchKind::Deleted && self.child_watches.remove(path)) {
            self.notify(ctx, path, kind);
        }
        if let Some((parent, _)) = split(path)
            && kind != WatchKind::DataChanged
            && self.child_watches.remove(parent)
        {
            self.notify(ctx, parent, WatchKind::ChildrenChanged);
        }
    }

    fn notify(&self, ctx: &mut Context, path: &str, kind: WatchKind) {
        ctx.send_frame(self.id, Reply::encode_notification(&WatchedEvent { path: path.to_owned(), kind }));
    }
}

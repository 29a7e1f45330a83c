//! The frames of ZooKeeper's client protocol. Source: `zookeeper.jute` and `ZooDefs` of ZooKeeper 3.8.4.
//!
//! Differs from ZooKeeper: session passwords, and the fields that [`Stat`] lacks, are sent as zeros.

use bytes::Bytes;

use super::ServerRole;
use super::jute::{Jute, Malformed, frame, get, unframe};
use super::protocol::*;

/// The xid of a watch notification.
pub const NOTIFICATION_XID: Xid = -1;
/// The xid of a ping and its reply.
pub const PING_XID: Xid = -2;
/// The xid of a [`SetWatches`] and its reply.
pub const SET_WATCHES_XID: Xid = -8;

const CREATE: i32 = 1;
const DELETE: i32 = 2;
const EXISTS: i32 = 3;
const GET_DATA: i32 = 4;
const SET_DATA: i32 = 5;
const GET_CHILDREN: i32 = 8;
const PING: i32 = 11;
const CHECK: i32 = 13;
const MULTI: i32 = 14;
const SET_WATCHES: i32 = 101;
const CLOSE_SESSION: i32 = -11;
const ERROR: i32 = -1;

/// The header that ends a multi: type, done and error.
const END_OF_MULTI: (i32, bool, i32) = (-1, true, -1);
/// The error of the operations that follow a failed one in a multi.
const RUNTIME_INCONSISTENCY: i32 = -2;
const ALL_PERMISSIONS: i32 = 31;
const SYNC_CONNECTED: i32 = 3;
const PROTOCOL_VERSION: i32 = 0;
const PASSWORD: &[u8] = &[0; 16];

macro_rules! codes {
    ($type:ident { $($variant:ident = $code:literal),+ }) => {
        impl Jute for $type {
            fn put(&self, out: &mut Vec<u8>) {
                let code: i32 = match self { $(Self::$variant => $code),+ };
                code.put(out);
            }

            fn get(input: &mut Bytes) -> Result<Self, Malformed> {
                match i32::get(input)? { $($code => Ok(Self::$variant),)+ _ => Err(Malformed) }
            }
        }
    };
}
codes! { CreateMode { Persistent = 0, Ephemeral = 1, PersistentSequential = 2, EphemeralSequential = 3 } }
codes! { ServerRole { Looking = 0, Following = 1, Leading = 2 } }
codes! { WatchKind { Created = 1, Deleted = 2, DataChanged = 3, ChildrenChanged = 4 } }
codes! { KeeperError {
    ConnectionLoss = -4, BadArguments = -8, NoNode = -101, BadVersion = -103, NoChildrenForEphemerals = -108,
    NodeExists = -110, NotEmpty = -111, SessionExpired = -112, SessionMoved = -118
} }

/// An error code, where 0 means success.
impl Jute for Option<KeeperError> {
    fn put(&self, out: &mut Vec<u8>) {
        match self {
            Some(error) => error.put(out),
            None => 0i32.put(out),
        }
    }

    fn get(input: &mut Bytes) -> Result<Self, Malformed> {
        if input.starts_with(&[0; 4]) { i32::get(input).map(|_| None) } else { get(input).map(Some) }
    }
}

impl Jute for Stat {
    fn put(&self, out: &mut Vec<u8>) {
        (self.czxid, self.mzxid, 0i64, 0i64).put(out);
        (self.version, 0i32, 0i32, self.ephemeral_owner).put(out);
        (0i32, 0i32, self.pzxid).put(out);
    }

    fn get(input: &mut Bytes) -> Result<Self, Malformed> {
        let (czxid, mzxid, _ctime, _mtime): (_, _, i64, i64) = get(input)?;
        let (version, _cversion, _aversion, ephemeral_owner): (_, i32, i32, _) = get(input)?;
        let (_data_length, _num_children, pzxid): (i32, i32, _) = get(input)?;
        Ok(Stat { czxid, mzxid, pzxid, version, ephemeral_owner })
    }
}

/// The first frame that a client sends on a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectRequest {
    /// The highest zxid that the client has seen.
    pub last_zxid: Zxid,
    /// The requested session timeout.
    pub timeout_ms: i32,
    /// The session to resume, or 0 to open one.
    pub session: SessionId,
}

impl ConnectRequest {
    /// Returns the frame.
    pub fn encode(self) -> Bytes {
        frame(|out| {
            (PROTOCOL_VERSION, self.last_zxid, self.timeout_ms, self.session).put(out);
            (Bytes::from_static(PASSWORD), false).put(out);
        })
    }

    /// Parses a frame.
    pub fn decode(frame: Bytes) -> Result<Self, Malformed> {
        let (_version, last_zxid, timeout_ms, session): (i32, _, _, _) = get(&mut unframe(frame)?)?;
        Ok(ConnectRequest { last_zxid, timeout_ms, session })
    }
}

/// The first frame that a server sends on a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectResponse {
    /// The negotiated session timeout, or 0 if the session has expired.
    pub timeout_ms: i32,
    /// The session.
    pub session: SessionId,
}

impl ConnectResponse {
    /// Returns the frame.
    pub fn encode(self) -> Bytes {
        frame(|out| {
            (PROTOCOL_VERSION, self.timeout_ms, self.session).put(out);
            (Bytes::from_static(PASSWORD), false).put(out);
        })
    }

    /// Parses a frame.
    pub fn decode(frame: Bytes) -> Result<Self, Malformed> {
        let (_version, timeout_ms, session): (i32, _, _) = get(&mut unframe(frame)?)?;
        Ok(ConnectResponse { timeout_ms, session })
    }
}

/// The watches that a client registers again after a reconnection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetWatches {
    /// The highest zxid that the client has seen. A later change triggers the watch at once.
    pub relative_zxid: Zxid,
    /// The watches on znodes that existed.
    pub data: Vec<String>,
    /// The watches on znodes that did not exist.
    pub exist: Vec<String>,
    /// The watches on children.
    pub child: Vec<String>,
}

/// A frame that a client sends after the handshake, without its xid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Packet {
    /// A read or write.
    Request(Request),
    /// Keeps the session alive.
    Ping,
    /// Registers watches again.
    SetWatches(SetWatches),
    /// Ends the session.
    CloseSession,
}

impl Packet {
    /// Returns the frame.
    pub fn encode(&self, xid: Xid) -> Bytes {
        frame(|out| {
            xid.put(out);
            self.put(out);
        })
    }

    /// Parses a frame.
    pub fn decode(frame: Bytes) -> Result<(Xid, Packet), Malformed> {
        get(&mut unframe(frame)?)
    }
}

impl Jute for Packet {
    fn put(&self, out: &mut Vec<u8>) {
        match self {
            Packet::Request(request) => put_request(request, out),
            Packet::Ping => PING.put(out),
            Packet::CloseSession => CLOSE_SESSION.put(out),
            Packet::SetWatches(SetWatches { relative_zxid, data, exist, child }) => {
                (SET_WATCHES, *relative_zxid).put(out);
                for paths in &[data, exist, child] {
                    paths.put(out);
                }
            }
        }
    }

    fn get(input: &mut Bytes) -> Result<Self, Malformed> {
        Ok(match get(input)? {
            PING => Packet::Ping,
            CLOSE_SESSION => Packet::CloseSession,
            SET_WATCHES => {
                let (relative_zxid, data, exist, child) = get(input)?;
                Packet::SetWatches(SetWatches { relative_zxid, data, exist, child })
            }
            code => Packet::Request(get_request(code, input)?),
        })
    }
}

fn put_request(request: &Request, out: &mut Vec<u8>) {
    let mut read = |code: i32, path: &String, watch: &bool| {
        code.put(out);
        path.put(out);
        watch.put(out);
    };
    match request {
        Request::Exists { path, watch } => read(EXISTS, path, watch),
        Request::GetData { path, watch } => read(GET_DATA, path, watch),
        Request::GetChildren { path, watch } => read(GET_CHILDREN, path, watch),
        Request::Write(op) => {
            code_of(op).put(out);
            put_op(op, out);
        }
        Request::Multi(ops) => {
            MULTI.put(out);
            for op in ops {
                (code_of(op), false, -1i32).put(out);
                put_op(op, out);
            }
            END_OF_MULTI.put(out);
        }
    }
}

fn get_request(code: i32, input: &mut Bytes) -> Result<Request, Malformed> {
    Ok(match code {
        EXISTS => Request::Exists { path: get(input)?, watch: get(input)? },
        GET_DATA => Request::GetData { path: get(input)?, watch: get(input)? },
        GET_CHILDREN => Request::GetChildren { path: get(input)?, watch: get(input)? },
        MULTI => {
            let mut ops = Vec::new();
            while let (code, false, _) = get::<(i32, bool, i32)>(input)? {
                ops.push(get_op(code, input)?);
            }
            Request::Multi(ops)
        }
        _ => Request::Write(get_op(code, input)?),
    })
}

fn code_of(op: &Op) -> i32 {
    match op {
        Op::Create { .. } => CREATE,
        Op::Delete { .. } => DELETE,
        Op::SetData { .. } => SET_DATA,
        Op::Check { .. } => CHECK,
    }
}

fn put_op(op: &Op, out: &mut Vec<u8>) {
    match op {
        Op::Create { path, data, mode } => {
            path.put(out);
            data.put(out);
            vec![(ALL_PERMISSIONS, "world".to_owned(), "anyone".to_owned())].put(out);
            mode.put(out);
        }
        Op::SetData { path, data, version } => {
            path.put(out);
            data.put(out);
            version.put(out);
        }
        Op::Delete { path, version } | Op::Check { path, version } => {
            path.put(out);
            version.put(out);
        }
    }
}

fn get_op(code: i32, input: &mut Bytes) -> Result<Op, Malformed> {
    let path = get(input)?;
    Ok(match code {
        CREATE => {
            let (data, _acl, mode): (_, Vec<(i32, Bytes, Bytes)>, _) = get(input)?;
            Op::Create { path, data, mode }
        }
        DELETE => Op::Delete { path, version: get(input)? },
        SET_DATA => Op::SetData { path, data: get(input)?, version: get(input)? },
        CHECK => Op::Check { path, version: get(input)? },
        _ => return Err(Malformed),
    })
}

/// A frame that a server sends after the handshake. The format of its body depends on the request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reply {
    /// The xid of the request, or [`NOTIFICATION_XID`].
    pub xid: Xid,
    /// The last transaction that the server has applied.
    pub zxid: Zxid,
    /// The reason why the request failed.
    pub error: Option<KeeperError>,
    body: Bytes,
}

impl Reply {
    /// Returns the frame of a reply without a body: to a ping, to `setWatches` or to `closeSession`.
    pub fn encode_empty(xid: Xid, zxid: Zxid) -> Bytes {
        frame(|out| (xid, zxid, 0i32).put(out))
    }

    /// Returns the frame of a watch notification.
    pub fn encode_notification(event: &WatchedEvent) -> Bytes {
        frame(|out| {
            (NOTIFICATION_XID, -1i64, 0i32).put(out);
            (event.kind, SYNC_CONNECTED).put(out);
            event.path.put(out);
        })
    }

    /// Returns the frame of the reply to a request.
    pub fn encode(xid: Xid, zxid: Zxid, request: &Request, result: &Result<Response, KeeperError>) -> Bytes {
        frame(|out| {
            (xid, zxid, result.as_ref().err().copied()).put(out);
            match result {
                Err(_) => {}
                Ok(Response::Written(result)) => put_result(result, out),
                Ok(Response::Exists(stat)) => stat.put(out),
                Ok(Response::Data(data, stat)) => (data.clone(), *stat).put(out),
                Ok(Response::Children(names)) => names.put(out),
                Ok(Response::Multi(results)) => {
                    let Request::Multi(ops) = request else { return };
                    put_multi_results(ops, results, out);
                }
            }
        })
    }

    /// Parses the header of a frame.
    pub fn decode(frame: Bytes) -> Result<Reply, Malformed> {
        let mut body = unframe(frame)?;
        let (xid, zxid, error) = get(&mut body)?;
        Ok(Reply { xid, zxid, error, body })
    }

    /// Parses the body as a watch notification.
    pub fn notification(mut self) -> Result<WatchedEvent, Malformed> {
        let (kind, _state, path): (_, i32, _) = get(&mut self.body)?;
        Ok(WatchedEvent { path, kind })
    }

    /// Parses the body as the result of `request`.
    pub fn result(mut self, request: &Request) -> Result<Result<Response, KeeperError>, Malformed> {
        if let Some(error) = self.error {
            return Ok(Err(error));
        }
        let input = &mut self.body;
        Ok(Ok(match request {
            Request::Write(op) => Response::Written(get_result(code_of(op), input)?),
            Request::Multi(_) => Response::Multi(get_multi_results(input)?),
            Request::Exists { .. } => Response::Exists(get(input)?),
            Request::GetData { .. } => Response::Data(get(input)?, get(input)?),
            Request::GetChildren { .. } => Response::Children(get(input)?),
        }))
    }
}

fn put_result(result: &OpResult, out: &mut Vec<u8>) {
    match result {
        OpResult::Created { path } => path.put(out),
        OpResult::DataSet(stat) => stat.put(out),
        OpResult::Deleted | OpResult::Checked => {}
    }
}

fn get_result(code: i32, input: &mut Bytes) -> Result<OpResult, Malformed> {
    Ok(match code {
        CREATE => OpResult::Created { path: get(input)? },
        DELETE => OpResult::Deleted,
        SET_DATA => OpResult::DataSet(get(input)?),
        CHECK => OpResult::Checked,
        _ => return Err(Malformed),
    })
}

type MultiResults = Result<Vec<OpResult>, (usize, KeeperError)>;

fn put_multi_results(ops: &[Op], results: &MultiResults, out: &mut Vec<u8>) {
    match results {
        Ok(results) => {
            for (op, result) in ops.iter().zip(results) {
                (code_of(op), false, 0i32).put(out);
                put_result(result, out);
            }
        }
        Err((failed, error)) => {
            for index in 0..ops.len() {
                if index > *failed {
                    (ERROR, false, RUNTIME_INCONSISTENCY, RUNTIME_INCONSISTENCY).put(out);
                } else {
                    let error = (index == *failed).then_some(*error);
                    (ERROR, false, error, error).put(out);
                }
            }
        }
    }
    END_OF_MULTI.put(out);
}

fn get_multi_results(input: &mut Bytes) -> Result<MultiResults, Malformed> {
    let mut results = Vec::new();
    let mut rolled_back = 0;
    while let (code, false, _) = get::<(i32, bool, i32)>(input)? {
        if code != ERROR {
            results.push(get_result(code, input)?);
        } else if let Some(error) = get(input)? {
            return Ok(Err((rolled_back, error)));
        } else {
            rolled_back += 1;
        }
    }
    if rolled_back == 0 { Ok(Ok(results)) } else { Err(Malformed) }
}

//! The replicated state: znodes and sessions. Source: `DataTree` and `PrepRequestProcessor`.

use std::collections::{BTreeMap, BTreeSet};

use broker::collections::VecMap;
use broker::zookeeper_client::jute::{Jute, Malformed, get};
use broker::zookeeper_client::wire::Packet;
use broker::zookeeper_client::{
    ANY_VERSION, CreateMode, KeeperError, Op, OpResult, Request, Response, SessionId, Stat, Version, Zxid,
};
use bytes::Bytes;

use crate::message::{Action, Txn, record};

/// The creation, deletion or update of one znode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ZnodeChange {
    /// The path of the znode.
    pub path: String,
    /// Its data and metadata before, or `None` if it was created.
    pub before: Option<(Bytes, Stat)>,
    /// Its data and metadata afterwards, or `None` if it was deleted.
    pub after: Option<(Bytes, Stat)>,
}

record! {
    #[derive(Debug, Clone, Default)]
    struct Znode {
        data: Bytes,
        stat: Stat,
        /// The number of children ever created, which is the suffix of the next sequential one.
        created_children: i32,
    }
}

/// The result of applying a transaction.
#[derive(Debug, Default)]
pub(crate) struct TransactionOutcome {
    /// The reply to a write.
    pub result: Option<Result<Response, KeeperError>>,
    pub changes: Vec<ZnodeChange>,
    /// The previous value of every znode written, for rolling back a multi.
    undo: Vec<(String, Option<Znode>)>,
}

/// The znodes and sessions after a committed transaction.
#[derive(Debug)]
pub struct DataTree {
    znodes: BTreeMap<String, Znode>,
    /// The names of the children of each znode that has any.
    children: BTreeMap<String, BTreeSet<String>>,
    /// The timeout of each open session, in milliseconds.
    pub(crate) sessions: VecMap<SessionId, i32>,
    /// The last transaction applied.
    pub(crate) zxid: Zxid,
    /// A checksum of all transactions applied, and of their effects.
    pub(crate) digest: u32,
}

impl Default for DataTree {
    fn default() -> DataTree {
        let znodes = BTreeMap::from([("/".to_owned(), Znode::default())]);
        DataTree { znodes, children: BTreeMap::new(), sessions: VecMap::new(), zxid: 0, digest: 0 }
    }
}

/// Returns the path of a znode's parent and the znode's name, or `None` for the root.
pub(crate) fn split(path: &str) -> Option<(&str, &str)> {
    if path == "/" {
        return None;
    }
    let (parent, name) = path.rsplit_once('/')?;
    Some((if parent.is_empty() { "/" } else { parent }, name))
}

fn is_valid(path: &str) -> bool {
    let is_name = |name: &str| !matches!(name, "" | "." | "..") && !name.contains(char::is_control);
    path.strip_prefix('/').is_some_and(|rest| rest.split('/').all(is_name))
}

impl DataTree {
    /// Returns a znode's data and metadata.
    pub fn get(&self, path: &str) -> Option<(&Bytes, &Stat)> {
        self.znodes.get(path).map(|znode| (&znode.data, &znode.stat))
    }

    /// Returns the sorted names of a znode's children; none if it does not exist.
    pub fn children(&self, path: &str) -> impl Iterator<Item = &str> + use<'_> {
        self.children.get(path).into_iter().flatten().map(String::as_str)
    }

    pub(crate) fn apply(&mut self, txn: &Txn) -> TransactionOutcome {
        self.zxid = txn.zxid;
        let mut outcome = TransactionOutcome::default();
        match &txn.action {
            Action::OpenSession { timeout_ms } => _ = self.sessions.insert(txn.session, *timeout_ms),
            Action::Execute { packet: Packet::Request(request) } => {
                outcome.result = Some(self.write(txn.session, request, &mut outcome));
            }
            Action::Execute { packet: Packet::CloseSession } => self.close_session(txn.session, &mut outcome),
            Action::Execute { .. } => {}
            Action::Reject { error } => outcome.result = Some(Err(*error)),
        }
        let mut bytes = Vec::with_capacity(256);
        txn.put(&mut bytes);
        for change in &outcome.changes {
            change.path.put(&mut bytes);
            if let Some((_, stat)) = &change.after {
                stat.put(&mut bytes);
            }
        }
        self.digest = crc32c::crc32c_append(self.digest, &bytes);
        outcome
    }

    fn close_session(&mut self, session: SessionId, outcome: &mut TransactionOutcome) {
        self.sessions.remove(&session);
        let owned = self.znodes.iter().filter(|(_, znode)| znode.stat.ephemeral_owner == session);
        for path in owned.map(|(path, _)| path.clone()).collect::<Vec<_>>() {
            self.change(&path, None, outcome);
        }
    }

    fn write(
        &mut self,
        session: SessionId,
        request: &Request,
        outcome: &mut TransactionOutcome,
    ) -> Result<Response, KeeperError> {
        let ops = match request {
            Request::Write(op) => return self.execute(session, op, outcome).map(Response::Written),
            Request::Multi(ops) => ops,
            _ => return Err(KeeperError::BadArguments),
        };
        let execute = |(index, op)| self.execute(session, op, outcome).map_err(|error| (index, error));
        let results: Result<Vec<_>, _> = ops.iter().enumerate().map(execute).collect();
        if results.is_err() {
            outcome.changes.clear();
            for (path, znode) in outcome.undo.drain(..).rev() {
                self.store(&path, znode);
            }
        }
        Ok(Response::Multi(results))
    }

    fn execute(
        &mut self,
        session: SessionId,
        op: &Op,
        outcome: &mut TransactionOutcome,
    ) -> Result<OpResult, KeeperError> {
        match op {
            Op::Create { path, data, mode } => {
                let (path, znode) = self.new_znode(session, path, data, *mode)?;
                self.change(&path, Some(znode), outcome);
                Ok(OpResult::Created { path })
            }
            Op::Delete { path, .. } if path == "/" => Err(KeeperError::BadArguments),
            Op::Delete { path, version } => {
                self.at_version(path, *version)?;
                if self.children.contains_key(path) {
                    return Err(KeeperError::NotEmpty);
                }
                self.change(path, None, outcome);
                Ok(OpResult::Deleted)
            }
            Op::SetData { path, data, version } => {
                let old = self.at_version(path, *version)?;
                let stat = Stat { mzxid: self.zxid, version: old.stat.version.wrapping_add(1), ..old.stat };
                self.change(path, Some(Znode { data: data.clone(), stat, ..*old }), outcome);
                Ok(OpResult::DataSet(stat))
            }
            Op::Check { path, version } => self.at_version(path, *version).map(|_| OpResult::Checked),
        }
    }

    fn at_version(&self, path: &str, version: Version) -> Result<&Znode, KeeperError> {
        let znode = self.znodes.get(path).ok_or(KeeperError::NoNode)?;
        if [ANY_VERSION, znode.stat.version].contains(&version) {
            Ok(znode)
        } else {
            Err(KeeperError::BadVersion)
        }
    }

    /// Validates a creation, and returns the final path and the znode.
    fn new_znode(
        &self,
        session: SessionId,
        path: &str,
        data: &Bytes,
        mode: CreateMode,
    ) -> Result<(String, Znode), KeeperError> {
        use CreateMode::*;
        let (parent, _) = path.rsplit_once('/').ok_or(KeeperError::BadArguments)?;
        let parent = self.at_version(if parent.is_empty() { "/" } else { parent }, ANY_VERSION)?;
        let path = match mode {
            Persistent | Ephemeral => path.to_owned(),
            PersistentSequential | EphemeralSequential => format!("{path}{:010}", parent.created_children),
        };
        if self.znodes.contains_key(&path) {
            return Err(KeeperError::NodeExists);
        }
        if !is_valid(&path) {
            return Err(KeeperError::BadArguments);
        }
        if parent.stat.ephemeral_owner != 0 {
            return Err(KeeperError::NoChildrenForEphemerals);
        }
        let ephemeral_owner = if matches!(mode, Ephemeral | EphemeralSequential) { session } else { 0 };
        let stat = Stat { czxid: self.zxid, mzxid: self.zxid, pzxid: self.zxid, version: 0, ephemeral_owner };
        Ok((path, Znode { data: data.clone(), stat, created_children: 0 }))
    }

    /// Creates, replaces or deletes a znode, updates its parent, and records both in `outcome`.
    fn change(&mut self, path: &str, new: Option<Znode>, outcome: &mut TransactionOutcome) {
        let content = |znode: &Znode| (znode.data.clone(), znode.stat);
        let after = new.as_ref().map(content);
        let old = self.store(path, new);
        if old.is_some() != after.is_some()
            && let Some((parent_path, _)) = split(path)
            && let Some(parent) = self.znodes.get_mut(parent_path)
        {
            outcome.undo.push((parent_path.to_owned(), Some(parent.clone())));
            parent.stat.pzxid = self.zxid;
            parent.created_children = parent.created_children.wrapping_add(i32::from(old.is_none()));
        }
        outcome.changes.push(ZnodeChange { path: path.to_owned(), before: old.as_ref().map(content), after });
        outcome.undo.push((path.to_owned(), old));
    }

    /// Stores or removes a znode, and returns the previous one.
    fn store(&mut self, path: &str, znode: Option<Znode>) -> Option<Znode> {
        let exists = znode.is_some();
        let old = match znode {
            Some(znode) => self.znodes.insert(path.to_owned(), znode),
            None => self.znodes.remove(path),
        };
        if let Some((parent, name)) = split(path)
            && old.is_some() != exists
        {
            let names = self.children.entry(parent.to_owned()).or_default();
            if exists {
                names.insert(name.to_owned());
            } else if names.remove(name) && names.is_empty() {
                self.children.remove(parent);
            }
        }
        old
    }
}

impl Jute for DataTree {
    fn put(&self, out: &mut Vec<u8>) {
        let sessions: Vec<_> = self.sessions.iter().map(|(id, timeout)| (*id, *timeout)).collect();
        let znodes: Vec<_> = self.znodes.iter().map(|(path, znode)| (path.clone(), znode.clone())).collect();
        (self.zxid, self.digest, sessions, znodes).put(out);
    }

    fn get(input: &mut Bytes) -> Result<Self, Malformed> {
        let (zxid, digest, sessions): (_, _, Vec<(SessionId, i32)>) = get(input)?;
        let znodes: Vec<(String, Znode)> = get(input)?;
        let mut tree =
            DataTree { zxid, digest, sessions: sessions.into_iter().collect(), ..DataTree::default() };
        for (path, znode) in znodes {
            tree.store(&path, Some(znode));
        }
        Ok(tree)
    }
}

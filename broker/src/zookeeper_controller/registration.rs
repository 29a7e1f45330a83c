//! What a broker writes to ZooKeeper when it starts: the top-level znodes, the cluster id and its registration.

use bytes::Bytes;

use super::znodes::{self, BrokerInfo, ClusterId};
use super::{Zk, ZkResult};
use crate::ids::{BrokerEpoch, NodeId};
use crate::zookeeper_client::{CreateMode, KeeperError, Op, Request, SessionId};

/// Creates the top-level znodes, and returns the cluster id. If ZooKeeper has none, `proposed` becomes the id.
///
/// # Errors
///
/// `SessionExpired`.
pub async fn join_cluster(zk: Zk, proposed: String) -> ZkResult<String> {
    if let Some(existing) = cluster_id(&zk).await? {
        return Ok(existing);
    }
    for path in znodes::TOP_LEVEL {
        create_if_missing(&zk, path, Bytes::new()).await?;
    }
    create_if_missing(&zk, znodes::CLUSTER_ID, znodes::encode(&ClusterId { id: proposed.clone() })).await?;
    Ok(cluster_id(&zk).await?.unwrap_or(proposed))
}

async fn cluster_id(zk: &Zk) -> ZkResult<Option<String>> {
    let data = zk.data(znodes::CLUSTER_ID, false).await?;
    Ok(data.and_then(|(data, _)| znodes::decode(&data)).map(|ClusterId { id }| id))
}

/// Creates a persistent znode unless it exists.
pub(super) async fn create_if_missing(zk: &Zk, path: &str, data: Bytes) -> ZkResult<()> {
    match zk.create(path, data, CreateMode::Persistent).await {
        Err(KeeperError::NodeExists) => Ok(()),
        result => result,
    }
}

/// Creates the broker's ephemeral znode, and returns the broker epoch (`checkedEphemeralCreate`). It replaces
/// a znode of `previous`, the session in which this process last registered (KAFKA-7165).
///
/// # Errors
///
/// `NodeExists` if the znode belongs to another session, such as that of an earlier process of this broker.
/// `SessionExpired`.
pub async fn register(zk: Zk, id: NodeId, info: BrokerInfo, previous: SessionId) -> ZkResult<BrokerEpoch> {
    let path = znodes::broker(id);
    loop {
        match zk.create(&path, znodes::encode(&info), CreateMode::Ephemeral).await {
            Ok(()) | Err(KeeperError::NodeExists) => {}
            Err(error) => return Err(error),
        }
        // The owner also identifies a znode that an attempt without a response has created.
        match zk.exists(&path, false).await? {
            Some(stat) if stat.ephemeral_owner == zk.session() => return Ok(stat.czxid),
            Some(stat) if stat.ephemeral_owner == previous => {
                match zk.call(Request::Write(Op::Delete { path: path.clone(), version: stat.version })).await
                {
                    Ok(_) | Err(KeeperError::NoNode) => {}
                    Err(error) => return Err(error),
                }
            }
            Some(_) => return Err(KeeperError::NodeExists),
            None => {}
        }
    }
}

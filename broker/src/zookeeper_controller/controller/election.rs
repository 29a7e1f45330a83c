//! The controller election. The first broker to create `/controller` wins, and raises `/controller_epoch` in
//! the same transaction.

use super::event::{Abort, Event, Handled, Host, Output};
use super::store::Fence;
use super::term::Term;
use crate::ids::NodeId;
use crate::zookeeper_client::{ANY_VERSION, CreateMode, KeeperError, Op, Request, Response};
use crate::zookeeper_controller::znodes::{self, CONTROLLER, CONTROLLER_EPOCH, ControllerInfo};

/// A broker that takes part in controller elections.
pub(super) struct Candidate {
    host: Host,
    /// The state of the controller, while this broker believes that it is the controller.
    term: Option<Term>,
}

impl Candidate {
    pub(super) fn new(host: Host) -> Box<Candidate> {
        Box::new(Candidate { host, term: None })
    }

    /// Handles one event. A broker that is not the controller ignores all but those of the election.
    pub(super) async fn handle(&mut self, event: Event) {
        let mut result = match (event, &mut self.term) {
            (Event::Reelect, _) => self.reelect().await,
            (Event::ControllerChange, _) => self.resign_if_replaced().await,
            (event, Some(term)) => term.handle(event).await,
            (_, None) => Ok(()),
        };
        if result == Err(Abort::Moved) {
            result = self.resign_if_replaced().await;
        }
        if let Err(abort) = result {
            tracing::warn!(?abort, "the controller could not handle an event");
        }
    }

    /// Watches `/controller`, and resigns unless it names this broker.
    async fn resign_if_replaced(&mut self) -> Handled {
        self.host.zk.exists(CONTROLLER, true).await?;
        if self.term.is_some() && self.controller().await? != Some(self.host.node_id) {
            self.resign();
        }
        Ok(())
    }

    fn resign(&mut self) {
        self.term = None;
        self.host.output(Output::Resigned);
    }

    async fn reelect(&mut self) -> Handled {
        self.resign_if_replaced().await?;
        if self.controller().await?.is_some() {
            return Ok(());
        }
        if self.term.is_some() {
            self.resign();
        }
        let fence = self.register().await?;
        self.host.output(Output::Elected(fence.epoch));
        let result = self.term.insert(Term::new(self.host.clone(), fence)).fail_over().await;
        if let Err(Abort::Failed(_)) = result {
            // Lets another broker try (`triggerControllerMove`).
            self.resign();
            let delete = Op::Delete { path: CONTROLLER.to_owned(), version: ANY_VERSION };
            self.host.zk.call(fence.guard(delete)).await?;
        }
        result
    }

    /// Creates `/controller` and raises the controller epoch. Fails with `Moved` if another broker was first.
    async fn register(&self) -> Handled<Fence> {
        let last = self.last_epoch().await?;
        let next = Fence { epoch: last.epoch.saturating_add(1), version: last.version.wrapping_add(1) };
        let info = ControllerInfo { brokerid: self.host.node_id, kraft_controller_epoch: -1 };
        let path = CONTROLLER.to_owned();
        let data = znodes::encode(&info);
        let create = Op::Create { path, data, mode: CreateMode::Ephemeral };
        let path = CONTROLLER_EPOCH.to_owned();
        let data = next.epoch.to_string().into();
        let raise = Op::SetData { path, data, version: last.version };
        if let Response::Multi(Ok(_)) = self.host.zk.call(Request::Multi(vec![create, raise])).await? {
            return Ok(next);
        }
        // The transaction also fails if it was sent again after it had been applied.
        if self.controller().await? != Some(self.host.node_id) {
            return Err(Abort::Moved);
        }
        let current = self.last_epoch().await?;
        if current.epoch == next.epoch { Ok(current) } else { Err(Abort::Moved) }
    }

    /// Reads `/controller_epoch`, after creating it with epoch 0 if it is missing.
    async fn last_epoch(&self) -> Handled<Fence> {
        loop {
            if let Some((data, stat)) = self.host.zk.data(CONTROLLER_EPOCH, false).await? {
                let epoch = znodes::decode(&data).ok_or(KeeperError::BadArguments)?;
                return Ok(Fence { epoch, version: stat.version });
            }
            match self.host.zk.create(CONTROLLER_EPOCH, "0".into(), CreateMode::Persistent).await {
                Ok(()) | Err(KeeperError::NodeExists) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Returns the broker that `/controller` names, and watches it if it exists.
    async fn controller(&self) -> Handled<Option<NodeId>> {
        let data = self.host.zk.data(CONTROLLER, true).await?;
        Ok(data.and_then(|(data, _)| znodes::decode::<ControllerInfo>(&data)).map(|info| info.brokerid))
    }
}

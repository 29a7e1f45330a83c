//! The admin requests that write to ZooKeeper directly, and that the controller learns of through its watches
//! (`ZkAdminManager`): topics, partitions, configs and quotas.
//!
//! Differs from Kafka: in ZooKeeper mode, admin requests are validated as with KRaft, so an explicit assignment
//! can name only registered brokers. They are handled one at a time, and config changes too are forwarded to
//! the controller's broker.

mod writes;

use std::collections::VecDeque;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::{ConfigWatcher, Task, Zk};
use crate::config::NodeConfig;
use crate::controller::not_controller::not_controller;
use crate::controller::{ControllerContext, ControllerResult, Placer, evaluate_admin_request};
use crate::metadata::MetadataImage;
use crate::rpc::{Outbox, ReplyTo};
use crate::time::{Duration, Instant};
use crate::wire::{ErrorCode, NO_ERROR, Request, Response};
use writes::{Existing, Write};

/// A request whose writes are in progress or done, and whose response waits until this broker sees them.
struct Pending {
    to: ReplyTo,
    request: Request,
    response: Response,
    writes: Vec<Write>,
    deadline: Instant,
}

/// The admin requests that a broker is handling.
pub struct AdminManager {
    zk: Zk,
    rng: ChaCha8Rng,
    queued: VecDeque<(ReplyTo, Request)>,
    writing: Option<(Pending, Task<Existing>)>,
    waiting: Vec<Pending>,
}

impl AdminManager {
    /// Creates a manager without requests. `seed` seeds topic ids and replica placement.
    pub fn new(zk: Zk, seed: u64) -> AdminManager {
        let (queued, writing, waiting) = Default::default();
        AdminManager { zk, rng: ChaCha8Rng::seed_from_u64(seed), queued, writing, waiting }
    }

    /// Returns whether a request is one for [`AdminManager::submit`].
    pub fn handles(request: &Request) -> bool {
        use Request::*;
        matches!(
            request,
            CreateTopics(_)
                | DeleteTopics(_)
                | CreatePartitions(_)
                | AlterConfigs(_)
                | IncrementalAlterConfigs(_)
                | AlterClientQuotas(_)
        )
    }

    /// Queues a request.
    pub fn submit(&mut self, to: ReplyTo, request: Request) {
        self.queued.push_back((to, request));
    }

    /// Continues the requests. `image` is this broker's metadata, against which they are validated.
    pub fn poll(
        &mut self,
        config: &NodeConfig,
        image: &MetadataImage,
        configs: &mut ConfigWatcher,
        now: Instant,
        out: &mut Outbox,
    ) {
        loop {
            if let Some(result) = self.writing.as_mut().and_then(|(_, task)| task.poll())
                && let Some((pending, _)) = self.writing.take()
            {
                self.finish_writes(pending, result, configs, out);
            }
            // The next request must see the configs that the last one wrote.
            if self.writing.is_some() || !configs.is_idle() {
                break;
            }
            let Some((to, request)) = self.queued.pop_front() else { break };
            self.start(to, request, config, image, now);
        }
        let is_visible = |write: &Write| configs.is_idle() && write.is_visible(image);
        let is_over =
            |pending: &mut Pending| pending.deadline <= now || pending.writes.iter().all(is_visible);
        for Pending { to, mut response, writes, .. } in self.waiting.extract_if(.., is_over) {
            for topic in writes.iter().filter(|write| !write.is_visible(image)).filter_map(Write::topic) {
                fail_topic(&mut response, topic, ErrorCode::RequestTimedOut);
            }
            out.reply(to, response);
        }
    }

    fn start(
        &mut self,
        to: ReplyTo,
        request: Request,
        config: &NodeConfig,
        image: &MetadataImage,
        now: Instant,
    ) {
        let context = ControllerContext {
            image,
            node_id: Some(config.node_id),
            settings: &config.broker,
            defects: &config.defects,
        };
        let result =
            evaluate_admin_request(context, Placer::ZooKeeper, &mut self.rng, to.api_version, &request);
        let Some(ControllerResult { records, response }) = result else { return };
        let writes = Write::of(&records, context.image);
        let task = Task::new(writes::apply(self.zk.clone(), writes.clone(), config.is_migrating()));
        let deadline = now + timeout(&request).unwrap_or(context.settings.request_timeout);
        self.writing = Some((Pending { to, request, response, writes, deadline }, task));
    }

    fn finish_writes(
        &mut self,
        mut pending: Pending,
        result: Existing,
        configs: &mut ConfigWatcher,
        out: &mut Outbox,
    ) {
        let Ok(existing) = result else {
            // The session has expired or a KRaft controller has taken over, so this broker is no longer the controller.
            let refusal = not_controller(pending.to.api_version, &pending.request);
            if let Some(refusal) = refusal {
                out.reply(pending.to, refusal);
            }
            return;
        };
        for topic in &existing {
            fail_topic(&mut pending.response, topic, ErrorCode::TopicAlreadyExists);
        }
        pending.writes.retain(|write| write.topic().is_none_or(|topic| !existing.contains(topic)));
        for write in &pending.writes {
            if let Write::Config { entity, .. } = write {
                configs.load(entity.clone());
            }
        }
        self.waiting.push(pending);
    }

    /// Returns when the next response is sent although its change is not visible yet.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.waiting.iter().map(|pending| pending.deadline).min()
    }
}

/// Returns how long a request wants to wait for its topics, if it says so.
fn timeout(request: &Request) -> Option<Duration> {
    let ms = match request {
        Request::CreateTopics(request) => request.timeout_ms,
        Request::DeleteTopics(request) => request.timeout_ms,
        Request::CreatePartitions(request) => request.timeout_ms,
        _ => return None,
    };
    Some(Duration::from_millis(ms.max(0).unsigned_abs().into()))
}

/// Replaces a topic's successful result with an error.
fn fail_topic(response: &mut Response, topic: &str, error: ErrorCode) {
    let code = match response {
        Response::CreateTopics(all) => all
            .topics
            .iter_mut()
            .find(|result| result.name.as_str() == topic)
            .map(|result| &mut result.error_code),
        Response::CreatePartitions(all) => all
            .results
            .iter_mut()
            .find(|result| result.name.as_str() == topic)
            .map(|result| &mut result.error_code),
        Response::DeleteTopics(all) => {
            let mut results = all.responses.iter_mut();
            let of_topic =
                results.find(|result| result.name.as_ref().is_some_and(|name| name.as_str() == topic));
            of_topic.map(|result| &mut result.error_code)
        }
        _ => None,
    };
    if let Some(code) = code.filter(|code| **code == NO_ERROR) {
        *code = error.code();
    }
}

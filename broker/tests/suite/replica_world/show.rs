//! Formats effects as script lines. Plain appends and flushes are omitted: `log t/0` shows them where they
//! matter.

use kafkasim_broker::io::Disk;
use kafkasim_broker::log::{PartitionLog, batches};
use kafkasim_broker::metadata::MetadataImage;
use kafkasim_broker::testing::{Outgoing, ReplyTo};
use kafkasim_broker::trace::Observation;
use kafkasim_broker::wire::messages::FetchResponse;
use kafkasim_broker::wire::{ErrorCode, Request, Response};

pub fn effect(effect: &Outgoing, image: &MetadataImage) -> Option<String> {
    match effect {
        Outgoing::Effect(_) => unreachable!("only a control plane does that"),
        Outgoing::CreateRemoteMetadataTopic => unreachable!("only tiered storage does that"),
        Outgoing::CloseChannel { .. } | Outgoing::AwaitFetch { .. } | Outgoing::RemoveFile { .. } => None,
        Outgoing::CreateShareTopic { .. } => unreachable!("only share groups do that"),
        Outgoing::Reply { to, response } => Some(reply(to, response, image)),
        Outgoing::ReplyEncoded { to, body } => {
            Some(format!("reply #{} of {} bytes", to.correlation_id, body.len()))
        }
        Outgoing::NoReply { to } => Some(format!("no reply #{}", to.correlation_id)),
        Outgoing::Disconnect { to } => Some(format!("disconnect #{}", to.correlation_id)),
        Outgoing::Call(call) => Some(format!("request to {}{}", call.to, sent_request(&call.request, image))),
        Outgoing::CallController(call) => {
            Some(format!("request to the controller{}", sent_request(&call.request, image)))
        }
        Outgoing::Event(observation) => observed(observation),
        Outgoing::Halt { reason } | Outgoing::LogDirFailed { reason, .. } => Some(format!("halt: {reason}")),
    }
}

fn topic(id: &kafkasim_broker::ids::TopicId, image: &MetadataImage) -> String {
    image.topic(id).map_or("?".to_string(), |topic| topic.name.to_string())
}

fn code(code: i16) -> String {
    ErrorCode::try_from_code(code).map_or("ok".to_string(), |error| format!("{error:?}"))
}

fn list(ids: impl IntoIterator<Item = impl ToString>) -> String {
    ids.into_iter().map(|id| id.to_string()).collect::<Vec<_>>().join(",")
}

/// Formats the values of the records in some batches.
fn values(records: &bytes::Bytes) -> String {
    let mut args = Vec::new();
    for batch in batches(records.clone()) {
        for record in batch.expect("a whole batch").records() {
            let value = record.expect("a record").value.unwrap_or_default();
            args.push(String::from_utf8_lossy(value).into_owned());
        }
    }
    args.join(" ")
}

/// Formats the current leader hint of an error response (KIP-951).
fn leader(id: i32, epoch: i32, address: Option<String>) -> String {
    match (id, epoch, address) {
        (-1, -1, None) => String::new(),
        (-1, epoch, None) => format!(", no leader in epoch {epoch}"),
        (id, epoch, None) => format!(", {id} leads in epoch {epoch}"),
        (id, epoch, Some(address)) => format!(", {id} leads in epoch {epoch} at {address}"),
    }
}

fn fetched(response: &FetchResponse) -> String {
    let session = if response.session_id == 0 { "" } else { ", in a session" };
    let Some(data) = response.responses.first().and_then(|topic| topic.partitions.first()) else {
        let what =
            if response.error_code == 0 { "nothing new".to_string() } else { code(response.error_code) };
        return format!("{what}{session}");
    };
    let what = match data.error_code {
        0 if data.diverging_epoch.end_offset >= 0 => {
            format!("diverging {}@{}", data.diverging_epoch.epoch, data.diverging_epoch.end_offset)
        }
        0 if data.preferred_read_replica.0 >= 0 => format!("go to {}", data.preferred_read_replica.0),
        0 => format!("[{}] hw {}", values(data.records.as_ref().expect("records")), data.high_watermark),
        error => {
            let id = data.current_leader.leader_id.0;
            let epoch = data.current_leader.leader_epoch;
            let reported = response.node_endpoints.iter().find(|endpoint| endpoint.node_id.0 == id);
            let reported = reported.map(|reported| format!("{}:{}", reported.host, reported.port));
            format!("{}{}", code(error), leader(id, epoch, reported))
        }
    };
    format!("{what}{session}")
}

fn reply(to: &ReplyTo, response: &Response, image: &MetadataImage) -> String {
    let what = match response {
        Response::Produce(body) => {
            let data = &body.responses[0].partition_responses[0];
            match data.error_code {
                0 => format!("produced at {}", data.base_offset),
                error => {
                    let offset = Some(data.base_offset).filter(|offset| *offset >= 0);
                    let offset = offset.map_or(String::new(), |offset| format!(" at {offset}"));
                    let id = data.current_leader.leader_id.0;
                    let epoch = data.current_leader.leader_epoch;
                    let reported = body.node_endpoints.iter().find(|endpoint| endpoint.node_id.0 == id);
                    let reported = reported.map(|reported| format!("{}:{}", reported.host, reported.port));
                    format!("{}{offset}{}", code(error), leader(id, epoch, reported))
                }
            }
        }
        Response::Fetch(body) => fetched(body),
        Response::ListOffsets(body) => {
            let data = &body.topics[0].partitions[0];
            match data.error_code {
                0 => format!("offset {} epoch {}", data.offset, data.leader_epoch),
                error => code(error),
            }
        }
        Response::OffsetForLeaderEpoch(body) => {
            let data = &body.topics[0].partitions[0];
            match data.error_code {
                0 => format!("epoch {} ends at {}", data.leader_epoch, data.end_offset),
                error => code(error),
            }
        }
        other => format!("{other:?} {}", image.applied_offset),
    };
    format!("reply #{}: {what}", to.correlation_id)
}

fn sent_request(request: &Request, image: &MetadataImage) -> String {
    match request {
        Request::Fetch(request) => {
            let mut parts = Vec::new();
            for sent_request in &request.topics {
                for data in &sent_request.partitions {
                    parts.push(format!(
                        "{}/{} from {} after epoch {} in epoch {}",
                        topic(&sent_request.topic_id, image),
                        data.partition,
                        data.fetch_offset,
                        data.last_fetched_epoch,
                        data.current_leader_epoch
                    ));
                }
            }
            for forgotten in &request.forgotten_topics_data {
                let numbers = list(&forgotten.partitions);
                parts.push(format!("not {}/{numbers}", topic(&forgotten.topic_id, image)));
            }
            let session = match (request.session_id, request.session_epoch) {
                (0, 0) => String::new(),
                (id, epoch) => format!(" in session {id}@{epoch}"),
            };
            let what = if parts.is_empty() { "on".to_string() } else { parts.join(", ") };
            let epoch = request.replica_state.replica_epoch;
            format!(" as {epoch}{session}: fetch {what}")
        }
        Request::AlterPartition(request) => {
            let mut parts = Vec::new();
            for sent_request in &request.topics {
                for data in &sent_request.partitions {
                    let isr = data.new_isr_with_epochs.iter();
                    let isr =
                        list(isr.map(|member| format!("{}@{}", member.broker_id.0, member.broker_epoch)));
                    parts.push(format!(
                        "{}/{} isr {isr} epoch {} version {}",
                        topic(&sent_request.topic_id, image),
                        data.partition_index,
                        data.leader_epoch,
                        data.partition_epoch
                    ));
                }
            }
            format!(": {}", parts.join("; "))
        }
        other => format!(": {other:?}"),
    }
}

fn observed(observation: &Observation) -> Option<String> {
    Some(match observation {
        Observation::LogCreated { log } => format!("{log} created"),
        Observation::LogDeleted { log } => format!("{log} deleted"),
        Observation::LogOpened { log, log_end, high_watermark, .. } => {
            format!("{log} opened: end {log_end} hw {high_watermark}")
        }
        Observation::Truncated { log, from, to, reason } => {
            format!("{log} cut from {from} to {to}: {reason:?}")
        }
        Observation::HighWatermark { log, from, to, leader, .. } => match leader {
            Some(view) => {
                format!("{log} hw {from} -> {to} isr {} maximal {}", list(&view.isr), list(&view.maximal_isr))
            }
            None => format!("{log} hw {from} -> {to}"),
        },
        Observation::BecameLeader { log, leader_epoch, epoch_start, .. } => {
            format!("{log} leads in epoch {leader_epoch} from {epoch_start}")
        }
        Observation::BecameFollower { log, leader_epoch, leader } => {
            let leader = leader.map_or("none".to_string(), |id| id.to_string());
            format!("{log} follows {leader} in epoch {leader_epoch}")
        }
        Observation::IsrProposed { log, from, to, .. } => {
            format!("{log} isr {} proposed instead of {}", list(to), list(from))
        }
        Observation::IsrCommitted { log, partition_epoch, isr, .. } => {
            format!("{log} isr {} committed in version {partition_epoch}", list(isr))
        }
        _ => return None,
    })
}

/// Formats a log's offsets, leader epochs and records.
pub fn log(log: &PartitionLog, disk: &dyn Disk) -> String {
    let start = log.log_start_offset();
    let end = log.log_end_offset();
    let epochs = log.epochs().entries().iter().map(|entry| format!("{}@{}", entry.epoch, entry.start_offset));
    let mut all = bytes::BytesMut::new();
    let mut at = start;
    while at < end {
        let some = log.read(at, end, usize::MAX, true, disk).expect("a readable log");
        at = batches(some.clone())
            .map(|batch| batch.expect("whole").header.last_offset() + 1)
            .max()
            .expect("one");
        all.extend_from_slice(&some);
    }
    let epochs = match list(epochs) {
        none if none.is_empty() => "no epochs".to_string(),
        some => format!("epochs {some}"),
    };
    format!("[{}] {start}..{end} hw {} {epochs}", values(&all.freeze()), log.high_watermark())
}

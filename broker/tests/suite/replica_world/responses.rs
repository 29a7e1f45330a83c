//! Script commands for the leader's and the controller's responses to the broker's calls.

use kafkasim_broker::Outbox;
use kafkasim_broker::ids::NodeId;
use kafkasim_broker::testing::{CallResult, Caller};
use kafkasim_broker::wire::Response;
use kafkasim_broker::wire::messages::*;

use super::{CONTROLLER, ME, World, batch};
use crate::harness::Args;

impl World {
    pub(super) fn fetch_response(&self, args: &Args) -> Response {
        let session = args.or("session", 0);
        if args.positional.len() == 1 {
            let response = FetchResponse::default().with_session_id(session);
            return response.with_error_code(args.error()).into();
        }
        let (topic, number) = args.partition(1);
        let mut data = fetch_response::PartitionData::default()
            .with_partition_index(number)
            .with_error_code(args.error())
            .with_high_watermark(args.or("hw", 0))
            .with_log_start_offset(args.or("start", 0));
        if let Some(records) = args.value("records") {
            let at = args.number("at").expect("at: the first record's offset");
            data.records = Some(batch(records, at, args.number("in").expect("in: epoch"), self.now));
        }
        if let Some((epoch, end)) = args.value("diverging").and_then(|d| d.split_once('@')) {
            data.diverging_epoch = fetch_response::EpochEndOffset::default()
                .with_epoch(epoch.parse().expect("epoch"))
                .with_end_offset(end.parse().expect("end"));
        }
        let topic = fetch_response::FetchableTopicResponse::default()
            .with_topic_id(self.topic_id(topic))
            .with_partitions(vec![data]);
        FetchResponse::default().with_session_id(session).with_responses(vec![topic]).into()
    }

    pub(super) fn leader(&mut self, result: CallResult, args: &Args, out: &mut Outbox) {
        let (last, to) = self.last_fetch.expect("a fetch was sent");
        let id = last.wrapping_add_signed(args.or("call", 0));
        let from = args.number("from").map_or(to, NodeId);
        self.with(out, |b, scope| {
            b.handle_result(Caller::Fetcher, id, from, result, scope);
        });
    }

    pub(super) fn alter_partition_response(&self, args: &Args) -> Response {
        let (topic, number) = args.partition(1);
        let isr = args.nodes("isr").unwrap_or_default();
        let data = alter_partition_response::PartitionData::default()
            .with_partition_index(number)
            .with_error_code(args.error())
            .with_leader_id(ME.0.into())
            .with_leader_epoch(args.or("epoch", 1))
            .with_isr(isr.iter().map(|id| id.0.into()).collect())
            .with_partition_epoch(args.or("version", 0));
        let topic = alter_partition_response::TopicData::default()
            .with_topic_id(self.topic_id(topic))
            .with_partitions(vec![data]);
        AlterPartitionResponse::default().with_topics(vec![topic]).into()
    }

    pub(super) fn controller(&mut self, result: CallResult, out: &mut Outbox) {
        let id = self.last_proposal;
        self.with(out, |b, scope| {
            b.handle_result(Caller::AlterPartition, id, CONTROLLER, result, scope);
        });
    }
}

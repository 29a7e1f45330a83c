//! Script commands for the requests that clients and followers send to the broker.

use kafkasim_broker::Outbox;
use kafkasim_broker::ids::{TopicId, Uuid};
use kafkasim_broker::io::Listener;
use kafkasim_broker::testing::{ReplyTo, VerificationResults, text};
use kafkasim_broker::time::START_UNIX_MS;
use kafkasim_broker::wire::ApiKey;
use kafkasim_broker::wire::messages::*;

use super::{World, batch, client};
use crate::harness::Args;

impl World {
    pub(super) fn reply_to(&mut self, api_key: ApiKey, api_version: i64, listener: Listener) -> ReplyTo {
        self.requests += 1;
        let correlation_id = self.requests;
        let api_version = api_version as i16;
        ReplyTo { connection: client(), correlation_id, api_key, api_version, listener }
    }

    pub(super) fn topic_id(&self, name: &str) -> TopicId {
        self.image.topic_id(name).unwrap_or(Uuid::from_u128(77))
    }

    pub(super) fn produce(&mut self, args: &Args, out: &mut Outbox) {
        let (topic, number) = args.partition(1);
        let to = self.reply_to(ApiKey::Produce, args.or("version", 12), Listener::Client);
        let records = batch(args.positional.get(2).unwrap_or(&""), 0, 0, self.now);
        let data =
            produce_request::PartitionProduceData::default().with_index(number).with_records(Some(records));
        let topic = produce_request::TopicProduceData::default()
            .with_name(TopicName(text(topic)))
            .with_partition_data(vec![data]);
        let request = ProduceRequest::default()
            .with_acks(args.or("acks", -1))
            .with_timeout_ms(args.or("timeout", 30_000))
            .with_topic_data(vec![topic]);
        self.with(out, |b, scope| b.produce(to, request, &VerificationResults::new(), scope));
    }

    pub(super) fn fetch_request(&self, args: &Args, at: usize) -> FetchRequest {
        let request = FetchRequest::default()
            .with_max_wait_ms(args.or("wait", 0))
            .with_min_bytes(args.or("min", 1))
            .with_max_bytes(args.or("max", 1 << 20));
        let request = match args.value("session").map(|session| session.split_once('@')) {
            None => request,
            Some(None) => request.with_session_epoch(0),
            Some(Some((id, epoch))) => {
                let id = if id.is_empty() { self.last_session } else { id.parse().expect("a session") };
                request.with_session_id(id).with_session_epoch(epoch.parse().expect("an epoch"))
            }
        };
        let forgotten = args.value("forget").and_then(|name| name.split_once('/'));
        let forgotten = forgotten.map(|(topic, number)| {
            fetch_request::ForgottenTopic::default()
                .with_topic_id(self.topic_id(topic))
                .with_partitions(vec![number.parse().expect("a partition")])
        });
        let request = request.with_forgotten_topics_data(forgotten.into_iter().collect());
        if args.positional.len() <= at {
            return request;
        }
        let (topic, number) = args.partition(at);
        let requested = fetch_request::FetchPartition::default()
            .with_partition(number)
            .with_current_leader_epoch(args.or("epoch", -1))
            .with_fetch_offset(args.number("offset").expect("offset"))
            .with_last_fetched_epoch(args.or("last", -1))
            .with_partition_max_bytes(args.or("partition-max", 1 << 20));
        let topic = fetch_request::FetchTopic::default()
            .with_topic_id(self.topic_id(topic))
            .with_topic(TopicName(text(topic)))
            .with_partitions(vec![requested]);
        request.with_topics(vec![topic])
    }

    pub(super) fn fetch(&mut self, args: &Args, out: &mut Outbox) {
        let follower: i32 = args.positional[1].parse().expect("a broker");
        let state = fetch_request::ReplicaState::default()
            .with_replica_id(follower.into())
            .with_replica_epoch(args.or("broker", i64::from(follower) + 100));
        let request = self.fetch_request(args, 2).with_replica_state(state);
        let to = self.reply_to(ApiKey::Fetch, 17, Listener::Replication);
        self.with(out, |b, scope| b.fetch(to, Default::default(), request, scope));
    }

    pub(super) fn consume(&mut self, args: &Args, out: &mut Outbox) {
        let rack = args.value("rack").unwrap_or_default();
        let request = self.fetch_request(args, 1).with_rack_id(text(rack));
        let to = self.reply_to(ApiKey::Fetch, args.or("version", 17), Listener::Client);
        self.with(out, |b, scope| b.fetch(to, Default::default(), request, scope));
    }

    pub(super) fn offsets(&mut self, args: &Args, out: &mut Outbox) {
        let (topic, number) = args.partition(1);
        let timestamp = match args.positional[2] {
            "latest" => -1,
            "earliest" => -2,
            "max-timestamp" => -3,
            ms => START_UNIX_MS + ms.parse::<i64>().expect("milliseconds"),
        };
        let requested = list_offsets_request::ListOffsetsPartition::default()
            .with_partition_index(number)
            .with_current_leader_epoch(args.or("epoch", -1))
            .with_timestamp(timestamp);
        let topic = list_offsets_request::ListOffsetsTopic::default()
            .with_name(TopicName(text(topic)))
            .with_partitions(vec![requested]);
        let replica = BrokerId(args.or("replica", -1));
        let request = ListOffsetsRequest::default().with_replica_id(replica).with_topics(vec![topic]);
        let to = self.reply_to(ApiKey::ListOffsets, args.or("version", 9), Listener::Client);
        self.with(out, |b, scope| b.list_offsets(to, request, scope));
    }

    pub(super) fn end_of_epoch(&mut self, args: &Args, out: &mut Outbox) {
        let (topic, number) = args.partition(1);
        let requested = offset_for_leader_epoch_request::OffsetForLeaderPartition::default()
            .with_partition(number)
            .with_current_leader_epoch(args.or("epoch", -1))
            .with_leader_epoch(args.positional[2].parse().expect("an epoch"));
        let topic = offset_for_leader_epoch_request::OffsetForLeaderTopic::default()
            .with_topic(TopicName(text(topic)))
            .with_partitions(vec![requested]);
        let request = OffsetForLeaderEpochRequest::default().with_topics(vec![topic]);
        let to = self.reply_to(ApiKey::OffsetForLeaderEpoch, 4, Listener::Client);
        self.with(out, |b, scope| b.offset_for_leader_epoch(to, request, scope.image, scope.out));
    }
}

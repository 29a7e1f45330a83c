//! A served cluster, and a client that speaks to it over TCP.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use broker::log::{BatchBuilder, batches};
use broker::wire::messages::fetch_request::{FetchPartition, FetchTopic};
use broker::wire::messages::fetch_response::PartitionData;
use broker::wire::messages::metadata_request::MetadataRequestTopic;
use broker::wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use broker::wire::messages::{FetchRequest, MetadataRequest, MetadataResponse, ProduceRequest, TopicName};
use broker::wire::{ErrorCode, NO_ERROR, Request, Response, StrBytes, decode_response, encode_request};
use bytes::Bytes;

use crate::support::{Ended, command, root};

/// So many questions are asked before something is taken for absent.
const PATIENCE: u32 = 1_000_000;
/// Brokers that were killed are believed to live until their sessions end, which takes 9 s by default.
pub const SHORT_SESSIONS: [&str; 4] = [
    "--set",
    "broker.config.broker.session.timeout.ms=3000",
    "--set",
    "broker.config.broker.heartbeat.interval.ms=500",
];

/// `kafkasim serve`, until it is dropped: that kills it.
pub struct Served {
    process: Option<Child>,
    /// By broker.
    pub ports: Vec<u16>,
}

impl Served {
    /// With one broker.
    pub fn start(more: &[&str]) -> Served {
        Served::with(&[&["--brokers", "1"], more].concat())
    }

    pub fn with(more: &[&str]) -> Served {
        let arguments = [&["serve", "--port", "0"], more].concat();
        let mut process = command(&root(), &arguments)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the binary starts");
        let mut first = String::new();
        // One byte at a time: what follows is for whoever waits for the end.
        let out = process.stdout.as_mut().expect("it is piped");
        BufReader::with_capacity(1, out).read_line(&mut first).unwrap();
        let servers = first.trim_end().strip_prefix("bootstrap.servers=");
        let servers = servers.unwrap_or_else(|| panic!("the first line is {first:?}")).split(',');
        let port = |server: &str| server.strip_prefix("127.0.0.1:").expect("it is local").parse().unwrap();
        Served { process: Some(process), ports: servers.map(port).collect() }
    }

    pub fn connect(&self) -> TcpStream {
        connect(self.ports[0])
    }

    /// The leader of a topic's only partition, which every broker has, as soon as all are there. Asking about a topic makes it.
    pub fn leader(&self, name: &TopicName) -> TcpStream {
        let mut any = self.connect();
        for _ in 0..PATIENCE {
            let known = topic(&mut any, name);
            let partition = &known.topics[0].partitions[0];
            // After a restart brokers are known by the addresses that they had, until they have registered again.
            let is_there = |port: &u16| known.brokers.iter().any(|broker| broker.port == i32::from(*port));
            if self.ports.iter().all(is_there) && partition.isr_nodes.len() == self.ports.len() {
                let mut leader = connect(self.ports[partition.leader_id.0 as usize]);
                // It may have heard of the topic later than the others; and the beginning may be gone.
                let answer = fetch(&mut leader, name, 0).error_code;
                if answer == NO_ERROR || answer == ErrorCode::OffsetOutOfRange.code() {
                    return leader;
                }
            }
        }
        panic!("not all brokers are in sync")
    }

    /// What Ctrl-C leaves behind.
    pub fn stop(mut self) -> Ended {
        let process = self.process.take().expect("it runs");
        let stopped = Command::new("kill").args(["-TERM", &process.id().to_string()]).status().unwrap();
        assert!(stopped.success());
        process.wait_with_output().unwrap().into()
    }
}

impl Drop for Served {
    /// `kill -9`.
    fn drop(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

fn connect(port: u16) -> TcpStream {
    let stream = TcpStream::connect(("127.0.0.1", port)).expect("it listens");
    stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    stream
}

pub fn name(text: &'static str) -> TopicName {
    TopicName(StrBytes::from_static_str(text))
}

/// Asks, and reads the answer. `None`: the connection ends instead.
pub fn try_ask(stream: &mut TcpStream, request: impl Into<Request>, version: i16) -> Option<Response> {
    let request = request.into();
    let frame = encode_request(&request, version, 7, &StrBytes::from_static_str("test")).unwrap();
    stream.write_all(&frame).ok()?;
    let mut length = [0; 4];
    stream.read_exact(&mut length).ok()?;
    let mut frame = length.to_vec();
    frame.resize(4 + u32::from_be_bytes(length) as usize, 0);
    stream.read_exact(&mut frame[4..]).ok()?;
    let (correlation, response) = decode_response(request.api_key(), version, Bytes::from(frame)).unwrap();
    assert_eq!(correlation, 7);
    Some(response)
}

pub fn ask(stream: &mut TcpStream, request: impl Into<Request>, version: i16) -> Response {
    try_ask(stream, request, version).expect("an answer")
}

/// Asks about a topic, which makes it, until it has a leader.
pub fn topic(stream: &mut TcpStream, name: &TopicName) -> MetadataResponse {
    let asked = MetadataRequestTopic::default().with_name(Some(name.clone()));
    let request =
        MetadataRequest::default().with_topics(Some(vec![asked])).with_allow_auto_topic_creation(true);
    for _ in 0..PATIENCE {
        let Response::Metadata(answer) = ask(stream, request.clone(), 12) else { panic!("no metadata") };
        if answer.topics[0].error_code == NO_ERROR && answer.topics[0].partitions[0].leader_id.0 >= 0 {
            return *answer;
        }
    }
    panic!("the topic does not come")
}

fn produce(topic: &TopicName, value: &[u8], acks: i16) -> ProduceRequest {
    let mut batch = BatchBuilder::new();
    batch.push(0, Some(b"k"), Some(value), &[]);
    let data = PartitionProduceData::default().with_records(Some(batch.build()));
    let data = TopicProduceData::default().with_name(topic.clone()).with_partition_data(vec![data]);
    ProduceRequest::default().with_acks(acks).with_timeout_ms(30_000).with_topic_data(vec![data])
}

/// Sends one record under acks=0 to this port, over a connection of its own that it closes at once.
pub fn write_and_leave(port: u16, topic: &TopicName, value: &[u8]) {
    let frame = encode_request(&produce(topic, value, 0).into(), 9, 7, &StrBytes::from_static_str("test"));
    connect(port).write_all(&frame.unwrap()).unwrap();
}

/// Writes one record under acks=all. `None`: the connection ends without an answer.
pub fn try_write(stream: &mut TcpStream, topic: &TopicName, value: &[u8]) -> Option<()> {
    let Response::Produce(told) = try_ask(stream, produce(topic, value, -1), 9)? else { panic!("no answer") };
    assert_eq!(told.responses[0].partition_responses[0].error_code, NO_ERROR);
    Some(())
}

pub fn write(stream: &mut TcpStream, topic: &TopicName, value: &[u8]) {
    try_write(stream, topic, value).expect("an answer");
}

/// What a leader has from this offset on.
pub fn fetch(stream: &mut TcpStream, topic: &TopicName, offset: i64) -> PartitionData {
    let partition = FetchPartition::default().with_partition_max_bytes(1 << 20).with_fetch_offset(offset);
    let wanted = FetchTopic::default().with_topic(topic.clone()).with_partitions(vec![partition]);
    let fetch = FetchRequest::default().with_max_wait_ms(100).with_min_bytes(1).with_max_bytes(1 << 20);
    let Response::Fetch(mut read) = ask(stream, fetch.with_topics(vec![wanted]), 11) else {
        panic!("no answer")
    };
    read.responses.remove(0).partitions.remove(0)
}

/// The first `count` values, as soon as the leader knows again that it leads and what is committed.
pub fn read(stream: &mut TcpStream, topic: &TopicName, count: usize) -> Vec<Vec<u8>> {
    let mut values = Vec::new();
    for _ in 0..10_000 {
        let records = fetch(stream, topic, values.len() as i64).records.unwrap_or_default();
        for batch in batches(records) {
            let batch = batch.unwrap();
            let records = batch.records().map(|record| record.unwrap().value.expect("a value").to_vec());
            values.extend(records);
        }
        if values.len() >= count {
            return values;
        }
    }
    panic!("of {count} records {} come", values.len())
}

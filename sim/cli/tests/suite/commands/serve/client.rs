//! A served cluster and a minimal TCP client for it.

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

use crate::support::{CommandOutput, command, kafkasim, root};

/// Options that shorten broker sessions. A killed broker stays registered until its session expires,
/// after 9 s by default.
pub const SHORT_SESSIONS: [&str; 4] = [
    "--set",
    "broker.config.broker.session.timeout.ms=3000",
    "--set",
    "broker.config.broker.heartbeat.interval.ms=500",
];

/// A `kafkasim serve` process, which is killed on drop.
pub struct Served {
    process: Option<Child>,
    /// The port of each broker, by broker id.
    pub ports: Vec<u16>,
    /// `control.url`, or nothing without `--control`.
    pub url: String,
    /// `metrics.targets`, or nothing without `--metrics`.
    pub targets: Vec<String>,
}

impl Served {
    /// Starts a cluster with one broker.
    pub fn start(more: &[&str]) -> Served {
        Served::with(&[&["--brokers", "1"], more].concat())
    }

    pub fn with(more: &[&str]) -> Served {
        let free_ports: &[&str] = if more.contains(&"--port") { &[] } else { &["--port", "0"] };
        let arguments = [&["serve"], free_ports, more].concat();
        let mut process = command(&root(), &arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the binary starts");
        // Read byte by byte, so that the rest of the output remains for `stop`.
        let out = process.stdout.as_mut().expect("it is piped");
        let mut lines = BufReader::with_capacity(1, out).lines().map(Result::unwrap);
        let first = lines.next().unwrap_or_default();
        let url = if more.contains(&"--control") { lines.next().unwrap_or_default() } else { String::new() };
        let url = url.trim_start_matches("control.url=").to_owned();
        let targets =
            if more.contains(&"--metrics") { lines.next().unwrap_or_default() } else { String::new() };
        let targets =
            targets.trim_start_matches("metrics.targets=").split_terminator(',').map(str::to_owned).collect();
        let servers = first.trim_end().strip_prefix("bootstrap.servers=");
        let servers = servers.unwrap_or_else(|| panic!("the first line is {first:?}")).split(',');
        let port = |server: &str| server.strip_prefix("127.0.0.1:").expect("it is local").parse().unwrap();
        Served { process: Some(process), ports: servers.map(port).collect(), url, targets }
    }

    /// Starts three brokers with a control port and the topic `orders`, whose one partition broker 0 leads.
    pub fn controlled(more: &[&str]) -> Served {
        let topic = "topic=[{ name = 'orders', replication_factor = 3, assignment = [[0, 1, 2]] }]";
        Served::with(&[&["--control", "0", "--set", topic], more].concat())
    }

    /// Runs `kafkasim ctl`.
    pub fn try_ctl(&self, arguments: &[&str]) -> CommandOutput {
        kafkasim(&root(), &[&["ctl", "--url", &self.url], arguments].concat())
    }

    /// Runs `kafkasim ctl`, which must succeed, and returns its output.
    pub fn ctl(&self, arguments: &[&str]) -> String {
        let ended = self.try_ctl(arguments);
        assert_eq!(ended.code, Some(0), "{arguments:?}: {}{}", ended.out, ended.err);
        ended.out
    }

    pub fn state(&self) -> serde_json::Value {
        serde_json::from_str(&self.ctl(&["state"])).unwrap()
    }

    /// Returns the verdict so far, on one line.
    pub fn verdict(&self) -> String {
        self.try_ctl(&["verdict"]).out.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// Closes the standard input of the process, and waits for it to exit.
    pub fn close_stdin(mut self) -> CommandOutput {
        self.process.take().expect("it runs").wait_with_output().unwrap().into()
    }

    pub fn connect(&self) -> TcpStream {
        connect(self.ports[0])
    }

    /// Connects to the leader of a topic's only partition, once all brokers are in its ISR. Auto-creates
    /// the topic.
    pub fn leader(&self, name: &TopicName) -> TcpStream {
        let mut any = self.connect();
        for _ in attempts() {
            let metadata = topic(&mut any, name);
            let partition = &metadata.topics[0].partitions[0];
            // After a restart, metadata has the brokers' old addresses until they register again.
            let is_there = |port: &u16| metadata.brokers.iter().any(|broker| broker.port == i32::from(*port));
            if self.ports.iter().all(is_there) && partition.isr_nodes.len() == self.ports.len() {
                let mut leader = connect(self.ports[partition.leader_id.0 as usize]);
                // The leader may learn of the topic later than other brokers, and retention may have
                // deleted offset 0.
                let response = fetch(&mut leader, name, 0).error_code;
                if response == NO_ERROR || response == ErrorCode::OffsetOutOfRange.code() {
                    return leader;
                }
            }
        }
        panic!("not all brokers are in sync")
    }

    /// Stops the cluster cleanly and returns its output.
    pub fn stop(mut self) -> CommandOutput {
        let process = self.process.take().expect("it runs");
        let stopped = Command::new("kill").args(["-TERM", &process.id().to_string()]).status().unwrap();
        assert!(stopped.success());
        process.wait_with_output().unwrap().into()
    }
}

impl Drop for Served {
    /// Kills the process with SIGKILL.
    fn drop(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

/// Returns the attempts of a request that is retried until its response shows a condition. As a client does, it backs
/// off between them, so that waiting for a session to expire does not occupy two cores.
#[expect(clippy::disallowed_methods, reason = "outside of any simulation")]
pub fn attempts() -> impl Iterator<Item = u64> {
    (0..10_000).inspect(|attempt| std::thread::sleep(Duration::from_millis(20.min(*attempt))))
}

pub fn connect(port: u16) -> TcpStream {
    let stream = TcpStream::connect(("127.0.0.1", port)).expect("it listens");
    stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    stream
}

pub fn name(text: &'static str) -> TopicName {
    TopicName(StrBytes::from_static_str(text))
}

/// Sends a request and returns the response, or `None` if the connection closes.
pub fn try_send_request(
    stream: &mut (impl Read + Write),
    request: impl Into<Request>,
    version: i16,
) -> Option<Response> {
    try_send_as("test", stream, request.into(), version)
}

/// Like [`try_send_request`], with this `client.id`.
pub fn try_send_as(
    client_id: &'static str,
    stream: &mut (impl Read + Write),
    request: Request,
    version: i16,
) -> Option<Response> {
    let frame = encode_request(&request, version, 7, &StrBytes::from_static_str(client_id)).unwrap();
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

pub fn send_request(stream: &mut TcpStream, request: impl Into<Request>, version: i16) -> Response {
    try_send_request(stream, request, version).expect("a response")
}

/// Requests a topic's metadata, which auto-creates it, until it has a leader.
pub fn topic(stream: &mut TcpStream, name: &TopicName) -> MetadataResponse {
    let requested = MetadataRequestTopic::default().with_name(Some(name.clone()));
    let request =
        MetadataRequest::default().with_topics(Some(vec![requested])).with_allow_auto_topic_creation(true);
    for _ in attempts() {
        let Response::Metadata(response) = send_request(stream, request.clone(), 12) else {
            panic!("no metadata")
        };
        if response.topics[0].error_code == NO_ERROR && response.topics[0].partitions[0].leader_id.0 >= 0 {
            return *response;
        }
    }
    panic!("the topic has no leader")
}

pub fn produce(topic: &TopicName, value: &[u8], acks: i16) -> ProduceRequest {
    let mut batch = BatchBuilder::new();
    // Without a timestamp, because retention would delete a record of 1970 at any moment.
    batch.push(-1, Some(b"k"), Some(value), &[]);
    let data = PartitionProduceData::default().with_records(Some(batch.build()));
    let data = TopicProduceData::default().with_name(topic.clone()).with_partition_data(vec![data]);
    ProduceRequest::default().with_acks(acks).with_timeout_ms(30_000).with_topic_data(vec![data])
}

/// Produces one record with acks=0 on a new connection, and closes it immediately.
pub fn write_and_disconnect(port: u16, topic: &TopicName, value: &[u8]) {
    let frame = encode_request(&produce(topic, value, 0).into(), 9, 7, &StrBytes::from_static_str("test"));
    connect(port).write_all(&frame.unwrap()).unwrap();
}

/// Produces one record with acks=all. Returns `None` if the connection closes without a response.
pub fn try_write(stream: &mut TcpStream, topic: &TopicName, value: &[u8]) -> Option<()> {
    let Response::Produce(response) = try_send_request(stream, produce(topic, value, -1), 9)? else {
        panic!("unexpected response type")
    };
    assert_eq!(response.responses[0].partition_responses[0].error_code, NO_ERROR);
    Some(())
}

pub fn write(stream: &mut TcpStream, topic: &TopicName, value: &[u8]) {
    try_write(stream, topic, value).expect("a response");
}

/// Fetches from this offset.
pub fn fetch(stream: &mut TcpStream, topic: &TopicName, offset: i64) -> PartitionData {
    let partition = FetchPartition::default().with_partition_max_bytes(1 << 20).with_fetch_offset(offset);
    let wanted = FetchTopic::default().with_topic(topic.clone()).with_partitions(vec![partition]);
    let fetch = FetchRequest::default().with_max_wait_ms(100).with_min_bytes(1).with_max_bytes(1 << 20);
    let Response::Fetch(mut read) = send_request(stream, fetch.with_topics(vec![wanted]), 11) else {
        panic!("unexpected response type")
    };
    read.responses.remove(0).partitions.remove(0)
}

/// Fetches until at least `count` values are readable, and returns them.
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
    panic!("expected {count} records, read {}", values.len())
}

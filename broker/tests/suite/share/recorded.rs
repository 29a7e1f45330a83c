//! Each file in `tests/share/` records what Kafka 4.4.0 responded to a sequence of requests, and what it stored. The same
//! sequence runs against whole nodes, and must match the file. The files number the brokers from 1.

use kafkasim_broker::ids::{NodeId, Offset};
use kafkasim_broker::log::{BatchBuilder, batches};
use kafkasim_broker::share::ShareStateRecord;
use kafkasim_broker::testing::text;
use kafkasim_broker::wire::messages::elect_leaders_request::TopicPartitions;
use kafkasim_broker::wire::messages::{ElectLeadersRequest, EndTxnRequest, InitProducerIdRequest, TopicName};
use kafkasim_broker::wire::share::{FetchedPartition, StateBatch};

use super::queue::{FIRST, Queue, SECOND, call, error_name, range, ranges};
use crate::conformance::samples::delete_records;
use crate::harness::net;

struct Script {
    queue: Queue,
    /// The id and epoch of the transactional producer.
    producer: (i64, i16),
}

fn numbers(text: &str) -> Vec<i64> {
    text.split(|c: char| !c.is_ascii_digit()).filter_map(|digits| digits.parse().ok()).collect()
}

fn number_after(label: &str, text: &str) -> Option<i64> {
    numbers(text.split_once(label)?.1).first().copied()
}

/// Returns the backticked `name=value` pairs of a text.
fn configs(text: &str) -> Vec<(&str, &str)> {
    text.split('`').skip(1).step_by(2).filter_map(|config| config.split_once('=')).collect()
}

impl Script {
    /// Sets up the cluster of a file. `section` may have further group configs.
    fn new(file: &str, section: &str) -> Script {
        let line = |start: &str| file.lines().find(|line| line.starts_with(start)).unwrap();
        let (topics, group) = line("Topic").split_once("Group `g`").unwrap();
        let own = section.lines().find(|line| line.starts_with("A new topic")).unwrap_or_default();
        let replicas: &[i32] = if topics.contains("replicas [2,3]") { &[1, 2] } else { &[0] };
        let mut queue = Queue::new(&configs(line("Broker:")), &configs(group), [replicas, &[0]]);
        queue.configure(&configs(own));
        if topics.contains("`dlq.t`") {
            queue.create("dlq.t", &[0], &configs(topics));
        }
        Script { queue, producer: (-1, -1) }
    }

    /// Executes a step and describes its result. `expected` tells only how many records to write, and what to describe.
    fn execute(&mut self, step: &str, expected: &str) -> String {
        let queue = &mut self.queue;
        queue.cluster.run_for(SECOND / 100);
        match step.split([' ', ':', ',']).next().unwrap() {
            "write" | "X" => self.write(step, expected),
            "wait" => {
                queue.cluster.run_for(SECOND.mul_f64(step.split(' ').nth(1).unwrap().parse().unwrap()));
                String::new()
            }
            "describe" => queue.offsets(),
            "set" => queue.configure(&configs(step)).replace("NONE", "ok"),
            "read" => {
                let letters = queue.dead_letters();
                format!("{} records; {}", letters.len(), letters.join("; "))
            }
            "DeleteRecords" => {
                let deleted = call!(queue, FIRST, DeleteRecords, delete_records("t", numbers(step)[0]));
                format!("log start {}", deleted.topics[0].partitions[0].low_watermark)
            }
            "reassign" => {
                self.move_leader(&numbers(step).iter().map(|id| *id as i32 - 1).collect::<Vec<_>>())
            }
            member => self.act(member, step, expected),
        }
    }

    fn end_offset(&mut self) -> Offset {
        self.queue
            .cluster
            .call(self.queue.leader, net::list_end_offset("t"))
            .and_then(net::listed_offset)
            .unwrap()
    }

    fn write(&mut self, step: &str, expected: &str) -> String {
        let first = self.end_offset();
        let mut batch = BatchBuilder::new();
        if step.starts_with("X begins") {
            let request = InitProducerIdRequest::default()
                .with_transactional_id(Some(text("X").into()))
                .with_transaction_timeout_ms(60_000);
            // The first attempt finds the coordinator without producer ids.
            let mut attempts = (0..3).map(|_| {
                self.queue.cluster.run_for(SECOND / 10);
                call!(self.queue, FIRST, InitProducerId, request.clone())
            });
            self.producer = attempts
                .find(|response| response.error_code == 0)
                .map(|response| (response.producer_id.0, response.producer_epoch))
                .unwrap();
            batch = batch.producer(self.producer.0, self.producer.1, 0).transactional();
        } else if step.starts_with('X') {
            let request = EndTxnRequest::default()
                .with_transactional_id(text("X").into())
                .with_committed(step == "X commits");
            call!(
                self.queue,
                FIRST,
                EndTxn,
                request.with_producer_id(self.producer.0.into()).with_producer_epoch(self.producer.1)
            );
            self.queue.cluster.run_for(SECOND / 10);
            return format!("marker at {}", self.end_offset() - 1);
        }
        let sizes = if step.contains("batches of") { Some(numbers(step)) } else { None };
        match (sizes, numbers(expected)) {
            (Some(sizes), _) => {
                for _ in 0..sizes[0] {
                    self.queue.write(sizes[1], BatchBuilder::new());
                }
            }
            (None, offsets) => _ = self.queue.write(offsets[offsets.len() - 1] - offsets[0] + 1, batch),
        }
        let last = self.end_offset() - 1;
        format!("offset{} {}", if first == last { "" } else { "s" }, range(first, last))
    }

    fn move_leader(&mut self, replicas: &[i32]) -> String {
        let queue = &mut self.queue;
        queue.cluster.call(FIRST, net::reassign("t", replicas));
        let partition = TopicPartitions::default().with_topic(TopicName(text("t"))).with_partitions(vec![0]);
        call!(
            queue,
            FIRST,
            ElectLeaders,
            ElectLeadersRequest::default().with_topic_partitions(Some(vec![partition]))
        );
        queue.cluster.run_for(SECOND);
        let state = &call!(queue, FIRST, Metadata, net::metadata("t")).topics[0].partitions[0];
        queue.leader = NodeId(state.leader_id.0);
        format!("leader {}, epoch {}", state.leader_id.0 + 1, state.leader_epoch)
    }

    /// Executes a step of a member.
    fn act(&mut self, member: &str, step: &str, expected: &str) -> String {
        let queue = &mut self.queue;
        let epoch = number_after("epoch ", step).map(|epoch| epoch as i32);
        if let Some((_, rest)) = step.split_once("closes its session (epoch -1)") {
            return queue.acknowledge_in(member, Some(-1), rest.trim_start_matches(" with "));
        } else if let Some((_, acknowledgements)) = step.split_once(": ") {
            return queue.acknowledge_in(member, epoch, acknowledgements);
        } else if step.contains("leaves the group") {
            return format!("member epoch {}", queue.heartbeat(member, -1).member_epoch);
        }
        let mut result = String::new();
        if step.contains("fetches") {
            queue.session(member).epoch = epoch.unwrap_or(queue.session(member).epoch);
            let max_records = number_after("MaxRecords", step).unwrap_or(500) as i32;
            let fetched = queue.fetch_up_to(member, max_records, step.contains("record-limit"));
            if step.ends_with("then accepts") {
                for acquired in &fetched.acquired_records {
                    assert_eq!(
                        queue.acknowledge(
                            member,
                            &format!("ACCEPT {}", range(acquired.first_offset, acquired.last_offset))
                        ),
                        "NONE"
                    );
                }
            }
            result = describe_fetch(&fetched, expected.contains("sent"));
        }
        if step.ends_with("closes its connection") {
            queue.disconnect(member);
        }
        result
    }
}

fn describe_fetch(fetched: &FetchedPartition, with_batches: bool) -> String {
    let sent = batches(fetched.records.clone()).map(|batch| {
        let header = batch.unwrap().header;
        range(header.base_offset, header.last_offset()) + if header.is_control() { " (marker)" } else { "" }
    });
    let acquired = ranges(&fetched.acquired_records);
    let (leader, epoch) = fetched.current_leader;
    match fetched.error_code {
        0 if acquired.is_empty() => "nothing".to_owned(),
        0 if with_batches => format!("{acquired}; sent: {}", sent.into_iter().collect::<Vec<_>>().join(", ")),
        0 => acquired,
        code => format!("{}, current leader {}, epoch {epoch}", error_name(code), leader + 1),
    }
}

fn describe_record(record: &ShareStateRecord) -> String {
    let (kind, leader_epoch, start, count, batches) = match record {
        ShareStateRecord::Snapshot { value: Some(snapshot), .. } => (
            format!("snapshot, state epoch {}", snapshot.state_epoch),
            snapshot.leader_epoch,
            snapshot.start_offset,
            snapshot.complete_count.0,
            &snapshot.batches,
        ),
        ShareStateRecord::Update { value: Some(update), .. } => (
            "update".to_owned(),
            update.leader_epoch,
            update.start_offset,
            update.complete_count.0,
            &update.batches,
        ),
        tombstone => panic!("{tombstone:?}"),
    };
    let each = |batch: &StateBatch| {
        format!(
            "{} {} x{}",
            range(batch.first_offset, batch.last_offset),
            format!("{:?}", batch.state).to_uppercase(),
            batch.delivery_count
        )
    };
    let batches = if batches.is_empty() {
        "-".to_owned()
    } else {
        batches.iter().map(each).collect::<Vec<_>>().join(", ")
    };
    format!("| {kind} | {leader_epoch} | {start} | {count} | {batches} |")
}

fn compare(name: &str, file: &str) {
    for section in file.split("\n## ").filter(|section| section.contains("| step |")) {
        let mut script = Script::new(file, section);
        for paragraph in section.split("\n\n") {
            let rows = paragraph.lines().skip(2);
            if paragraph.starts_with("| step") {
                for row in rows {
                    let cells: Vec<_> = row.split('|').map(str::trim).collect();
                    let expected = cells[3].split("; accepted in all").next().unwrap();
                    assert_eq!(script.execute(cells[2], expected), expected, "{name}: {row}");
                }
            } else if paragraph.starts_with("| kind") {
                let stored: Vec<_> = script.queue.stored().iter().map(describe_record).collect();
                assert_eq!(stored, rows.into_iter().collect::<Vec<_>>(), "{name}");
            }
        }
    }
}

#[test]
fn responses_and_stored_records_match_kafkas() {
    let files: Vec<_> =
        std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/share")).unwrap().collect();
    assert!(files.len() >= 10);
    for file in files {
        let path = file.unwrap().path();
        compare(&path.to_string_lossy(), &std::fs::read_to_string(&path).unwrap());
    }
}

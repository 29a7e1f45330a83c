//! The clients of `kafkasim-rdkafka`.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_core::Stream;
use kafkasim_application::Application;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer, ConsumerContext, Rebalance, StreamConsumer};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::ext::{ConsumerExt, ProducerExt};
use rdkafka::message::{Header, Headers, OwnedHeaders};
use rdkafka::producer::{FutureProducer, FutureRecord, Producer};
use rdkafka::{ClientConfig, ClientContext, Message, Timestamp, TopicPartitionList};
use tokio::time::{sleep, timeout};

use crate::host::job;
use crate::support::config;

const TIMEOUT: Duration = Duration::from_secs(20);

fn member(app: &Application) -> ClientConfig {
    let mut config = config(app);
    config.set("group.id", "g").set("auto.offset.reset", "earliest").set("enable.auto.commit", "false");
    config
}

fn subscribe(config: &ClientConfig) -> StreamConsumer {
    let consumer: StreamConsumer = config.create().unwrap();
    consumer.subscribe(&["own"]).unwrap();
    consumer
}

/// Writes a value to a partition of `own`, and returns its offset.
async fn write(producer: &FutureProducer, partition: i32, value: &str) -> KafkaResult<i64> {
    let record = FutureRecord::<(), _>::to("own").partition(partition).payload(value);
    producer.send(record, TIMEOUT).await.map(|delivery| delivery.offset).map_err(|(error, _)| error)
}

/// Returns the values that arrive until none has for a while.
async fn read<C: ConsumerContext>(consumer: &StreamConsumer<C>) -> String {
    let mut values = String::new();
    while let Ok(message) = timeout(Duration::from_secs(8), consumer.recv()).await {
        values += message.unwrap().payload_view::<str>().unwrap().unwrap();
    }
    values
}

#[test]
fn a_forwarded_value_is_no_duplicate_of_its_input() {
    let test = job(|app| async move {
        let consumer: StreamConsumer = member(&app).create().unwrap();
        consumer.subscribe(&["t"]).unwrap();
        let input = consumer.recv().await.unwrap();
        let producer: FutureProducer = config(&app).create().unwrap();
        let output = FutureRecord::<(), _>::to("own").payload(input.payload().unwrap());
        producer.send(output, TIMEOUT).await.unwrap();
        consumer.commit_message_and_wait(&input).await.unwrap();
    });
    test.set("application.job.reads", "['t']")
        .set("application.job.group", "'g'")
        .set("consumer", "[{ topic = 'own' }]")
        .run();
}

#[test]
fn a_record_arrives_as_it_was_sent_in_a_created_topic() {
    job(|app| async move {
        let admin: AdminClient<_> = config(&app).create().unwrap();
        let topics = ["new", "t"].map(|name| NewTopic::new(name, 3, TopicReplication::Fixed(1)));
        let results = admin.create_topics(&topics, &AdminOptions::new()).await.unwrap();
        assert_eq!(results, [Ok("new".to_owned()), Err(("t".to_owned(), Code::TopicAlreadyExists))]);

        let producer: FutureProducer = config(&app).create().unwrap();
        let headers = OwnedHeaders::new().insert(Header { key: "trace", value: Some("7") });
        let record = FutureRecord::<_, ()>::to("new").key("k").timestamp(1_767_225_600_123).headers(headers);
        let delivery = producer.send(record, TIMEOUT).await.unwrap();

        let consumer: StreamConsumer = member(&app).create().unwrap();
        consumer.subscribe(&["new"]).unwrap();
        let mut stream = pin!(consumer.stream());
        let message = poll_fn(|context| stream.as_mut().poll_next(context)).await.unwrap().unwrap();
        assert_eq!((message.partition(), message.offset()), (delivery.partition, 0));
        assert_eq!((message.key(), message.payload()), (Some(&b"k"[..]), None));
        assert_eq!(message.timestamp(), Timestamp::CreateTime(1_767_225_600_123));
        let headers: Vec<_> = message.headers().unwrap().iter().collect();
        assert_eq!(headers, [Header { key: "trace", value: Some(&b"7"[..]) }]);
    })
    .run();
}

#[test]
fn bad_configs_and_records_are_refused() {
    job(|app| async move {
        for (name, value, expected) in [
            ("linger", "5", "no such config"),
            ("security.protocol", "ssl", "not simulated"),
            ("acks", "some", "expected all"),
            ("reconnect.backoff.ms", "20000", "must not exceed"),
        ] {
            let error = config(&app).set(name, value).create::<FutureProducer>().err().unwrap();
            assert!(error.to_string().contains(expected), "{error}");
        }
        let producer: FutureProducer =
            config(&app).set("queue.buffering.max.messages", "1").create().unwrap();
        let refused = |code| Err(KafkaError::MessageProduction(code));
        assert_eq!(write(&producer, 2, "a").await, refused(Code::UnknownPartition));
        assert_eq!(write(&producer, 0, &"a".repeat(1_000_001)).await, refused(Code::MessageSizeTooLarge));
        let record = || FutureRecord::<(), _>::to("own").payload("a");
        let _queued = producer.send_result(record()).unwrap();
        assert_eq!(
            producer.send_result(record()).map(|_| 0).map_err(|(error, _)| error),
            refused(Code::QueueFull)
        );
        producer.flush_and_wait(TIMEOUT).await.unwrap();
        assert_eq!(producer.in_flight_count(), 0);
    })
    .set("checks.writes-succeed", "'off'")
    .run();
}

#[test]
fn a_consumer_can_pause_seek_and_commit() {
    job(|app| async move {
        let producer: FutureProducer = config(&app).create().unwrap();
        for value in ["a", "b", "c"] {
            write(&producer, 0, value).await.unwrap();
        }
        let consumer = subscribe(&member(&app));
        let first = consumer.recv().await.unwrap();
        consumer.commit_message_and_wait(&first).await.unwrap();
        consumer.pause(&consumer.assignment().unwrap()).unwrap();
        assert_eq!(read(&consumer).await, "");
        consumer.resume(&consumer.assignment().unwrap()).unwrap();
        assert_eq!(read(&consumer).await, "bc");
        consumer.seek_and_wait("own", 0, 0, TIMEOUT).await.unwrap();
        assert_eq!(read(&consumer).await, "abc");
        drop(consumer);
        assert_eq!(read(&subscribe(&member(&app))).await, "bc");
    })
    .run();
}

/// Records the callbacks, and commits before a revocation.
#[derive(Clone, Default)]
struct Listener(Arc<Mutex<Vec<String>>>);

impl ClientContext for Listener {}

impl ConsumerContext for Listener {
    fn pre_rebalance(&self, consumer: &BaseConsumer<Self>, rebalance: &Rebalance<'_>) {
        if matches!(rebalance, Rebalance::Revoke(_)) {
            consumer.commit_consumer_state(CommitMode::Async).unwrap();
        }
    }

    fn post_rebalance(&self, consumer: &BaseConsumer<Self>, rebalance: &Rebalance<'_>) {
        let (sign, list) = match rebalance {
            Rebalance::Assign(list) => ('+', list),
            Rebalance::Revoke(list) => ('-', list),
            Rebalance::Error(error) => panic!("{error}"),
        };
        let entry = format!("{sign}{}={}", list.count(), consumer.assignment().unwrap().count());
        if list.count() > 0 {
            self.0.lock().unwrap().push(entry);
        }
    }

    fn commit_callback(&self, result: KafkaResult<()>, _: &TopicPartitionList) {
        self.0.lock().unwrap().push(format!("{result:?}"));
    }
}

#[test]
fn a_commit_in_the_rebalance_callback_reaches_the_next_owner() {
    for (name, value, expected) in [
        ("partition.assignment.strategy", "range", "+2=2 -2=0 Ok(()) +1=1"),
        ("partition.assignment.strategy", "cooperative-sticky", "+2=2 -1=1 Ok(())"),
        ("group.protocol", "consumer", "+2=2 -1=1 Ok(())"),
    ] {
        job(move |app| async move {
            let producer: FutureProducer = config(&app).create().unwrap();
            write(&producer, 0, "a").await.unwrap();
            write(&producer, 1, "a").await.unwrap();
            let listener = Listener::default();
            let config = member(&app).set(name, value).clone();
            let first: StreamConsumer<Listener> = config.create_with_context(listener.clone()).unwrap();
            first.subscribe(&["own"]).unwrap();
            assert_eq!(read(&first).await, "aa");
            let second = subscribe(&config);
            for _ in 0..3 {
                assert_eq!(tokio::join!(read(&first), read(&second)), Default::default());
            }
            assert_eq!(second.assignment().unwrap().count(), 1);
            assert_eq!(listener.0.lock().unwrap().join(" "), expected, "with {name}={value}");
        })
        .run();
    }
}

#[test]
fn a_slow_consumer_loses_its_partitions() {
    job(|app| async move {
        write(&config(&app).create().unwrap(), 0, "a").await.unwrap();
        let consumer =
            subscribe(member(&app).set("max.poll.interval.ms", "10000").set("session.timeout.ms", "10000"));
        let message = consumer.recv().await.unwrap();
        sleep(Duration::from_secs(11)).await;
        let refused = consumer.commit_message_and_wait(&message).await;
        assert_eq!(refused, Err(KafkaError::ConsumerCommit(Code::UnknownMemberId)));
        assert_eq!(consumer.recv().await.err(), Some(KafkaError::MessageConsumption(Code::PollExceeded)));
        assert_eq!(read(&consumer).await, "a");
    })
    .run();
}

#[test]
fn only_committed_transactions_are_read_and_an_old_producer_is_fenced() {
    job(|app| async move {
        let create = || config(&app).set("transactional.id", "x").create::<FutureProducer>().unwrap();
        let old = create();
        assert!(old.begin_transaction().is_err());
        old.init_transactions_and_wait(TIMEOUT).await.unwrap();
        for (value, is_committed) in [("a", true), ("b", false), ("c", true)] {
            old.begin_transaction().unwrap();
            write(&old, 0, value).await.unwrap();
            if is_committed {
                old.commit_transaction_and_wait(TIMEOUT).await.unwrap()
            } else {
                old.abort_transaction_and_wait(TIMEOUT).await.unwrap()
            }
        }
        old.begin_transaction().unwrap();
        write(&old, 0, "d").await.unwrap();
        create().init_transactions_and_wait(TIMEOUT).await.unwrap();
        let result = old.commit_transaction_and_wait(TIMEOUT).await;
        assert!(matches!(&result, Err(KafkaError::Transaction(error)) if error.is_fatal()), "{result:?}");
        assert_eq!(read(&subscribe(&member(&app))).await, "ac");
    })
    .run();
}

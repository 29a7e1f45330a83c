//! The clients that load the cluster. Client `i` of a table called `p` is named `p-i`, counted from 0.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::library::LIBRARIES;
use super::{ClientLibrary, ConfigMap, Distribution, Field, Micros, Milli, Ppm, Value};
use crate::catalogue::Section;
use crate::table::table;

/// Most clients of one table.
const CLIENTS_MAX: u32 = 10_000;

table! {
    /// Producers. Number i of a table called p is the client p-i.
    PRODUCER "[[producer]]" => struct Producer {
        /// Name of the clients.
        name: String = name() else None as Text, "p (p2, p3, ... for further ones)", String::new();
        /// How many.
        count: Value<u32> = int_draw(0, CLIENTS_MAX) as IntDraw, "1", Value::Fixed(1);
        /// Topic to write to.
        topic: String = topic_name() as Text;
        /// Records per second of each.
        rate: Value<Rate> = rate_draw() as RateDraw, "50/s", Value::Fixed(Rate(50_000));
        /// Keys of records.
        keys: Keys = keys() as Keys, "none", Keys::None;
        /// Size of values in bytes.
        value_bytes: SizeRange = size() as Size, "100", SizeRange { min: 100, max: 100 };
        /// Values are JSON objects with these fields, drawn for each record; `value_bytes` does not count then.
        values: Option<BTreeMap<String, Field>> = fields() as Map, "none";
        /// Share of records without a value: in a compacted topic they delete their key.
        tombstones: Option<Ppm> = probability() as Probability, "none";
        /// Timestamps of records, from the producer's clock.
        timestamps: Option<Timestamps> = table(&TIMESTAMPS) as Table(&TIMESTAMPS.spec), "now";
        /// Records after which each producer stops.
        /// Without it, a producer runs until the settle phase.
        records: Option<u64> = int(1, 1 << 53) as Int, "no limit";
        /// The application sends again, as a new record, what the producer has given up.
        resends: bool = boolean() as Bool, "false", false;
        /// Whose habits and defaults they have.
        client: ClientLibrary = one_of(LIBRARIES) as Word(LIBRARIES), "java", ClientLibrary::Java;
        /// Kafka configs of the producer.
        config: ConfigMap = producer_config(&client) as Config(Section::Producer), "{}", ConfigMap::new();
        ..span
    }
}

table! {
    /// How the timestamps of records differ from the producer's clock.
    TIMESTAMPS "timestamps" => struct Timestamps {
        /// So much earlier: a backfill.
        behind: Micros = duration() as Duration, "0s", Micros(0);
        /// So much later.
        ahead: Micros = duration() as Duration, "0s", Micros(0);
        /// Each up to so much earlier still: out of order.
        jitter: Micros = duration() as Duration, "0s", Micros(0);
    }
}

table! {
    /// Consumers with manually assigned partitions.
    /// They `assign` and do not `subscribe`.
    CONSUMER "[[consumer]]" => struct Consumer {
        /// Name of the clients.
        name: String = name() else None as Text, "c (c2, c3, ... for further ones)", String::new();
        /// How many; each reads every assigned partition.
        count: Value<u32> = int_draw(0, CLIENTS_MAX) as IntDraw, "1", Value::Fixed(1);
        /// Topic to read.
        topic: String = topic_name() as Text;
        /// Assigned partitions.
        partitions: Option<Vec<u32>> = partitions_of(&topic) as Ints, "all";
        /// Kafka configs of the consumer.
        config: ConfigMap = consumer_config() as Config(Section::Consumer), "{}", ConfigMap::new();
        ..span
    }
}

table! {
    /// Consumer groups. Member number i of a group called g is the client g-i.
    GROUP "[[group]]" => struct Group {
        /// `group.id`, and the name of the members.
        id: String = name() as Text;
        /// How many.
        members: Value<u32> = int_draw(0, CLIENTS_MAX) as IntDraw, "1", Value::Fixed(1);
        /// With `group.protocol = "consumer"`: the first so many members speak the classic protocol all the same.
        classic_members: u32 = small_int(0, CLIENTS_MAX) as Int, "0", 0;
        /// Topics that the members subscribe to.
        topics: Vec<String> = topic_names() as Texts;
        /// With `group.protocol = "consumer"`: one list for each of the first members, which subscribe only to these of `topics`.
        subscriptions: Vec<Vec<String>> = subscriptions(&topics) as TextLists, "[]", Vec::new();
        /// Members subscribe by this regular expression, and `topics` are those that it matches; with `group.protocol = "consumer"`.
        pattern: Option<String> = text() as Text, "none";
        /// Members are static: `group.instance.id` is their name.
        /// They keep their place over a restart (KIP-345).
        is_static "static": bool = boolean() as Bool, "false", false;
        /// How long a member works on what one poll returned, before it polls again.
        processing: Option<Distribution> = distribution() as Distribution, "no time";
        /// Members poll on while they work.
        in_background: bool = boolean() as Bool, "false", false;
        /// With `in_background`: a member pauses a partition while so many of its records are being worked on.
        backlog: Option<u32> = small_int(1, 1_000_000) as Int, "no limit";
        /// How often work on a record fails; the member seeks back to it and tries again.
        failures: Ppm = probability() as Probability, "0", Ppm(0);
        /// Whose habits and defaults they have.
        client: ClientLibrary = one_of(LIBRARIES) as Word(LIBRARIES), "java", ClientLibrary::Java;
        /// Kafka configs of the members.
        config: ConfigMap = config(Section::Consumer) as Config(Section::Consumer), "{}", ConfigMap::new();
        rule group_rules(&config, &classic_members, &in_background);
        ..span
    }
}

impl Group {
    /// How its members work on records, if that takes them time.
    pub fn processing(&self) -> Option<Processing> {
        let Group { in_background, backlog, failures, .. } = *self;
        self.processing.clone().map(|time| Processing { time, in_background, backlog, failures })
    }
}

table! {
    /// Applications that read one topic and write to another exactly once. Member number i of one called t is the client t-i.
    /// They are members of a group (KIP-98, KIP-447).
    TRANSFORM "[[transform]]" => struct Transform {
        /// Name of the members.
        name: String = name() else None as Text, "t (t2, t3, ... for further ones)", String::new();
        /// How many.
        members: Value<u32> = int_draw(0, CLIENTS_MAX) as IntDraw, "1", Value::Fixed(1);
        /// Topic to read. Each of its records becomes one record of `to`.
        from: String = topic_name() as Text;
        /// Topic to write to, in transactions.
        to: String = another_topic(&from) as Text;
        /// Keys of the records that it writes.
        keys: Option<Keys> = keys() as Keys, "none";
        /// `group.id` of the members.
        group: String = name() as Text, "the name", String::new();
        /// Members are static: `group.instance.id` is their name.
        /// They keep their place over a restart (KIP-345).
        is_static "static": bool = boolean() as Bool, "false", false;
        /// `transactional.id`, if there is one member.
        transactional_id: Option<String> = transactional_id(&members) as Text, "the member's name";
        /// How long a member works on what one poll returned. Its transaction is open meanwhile.
        /// Drawn each time.
        processing: Option<Distribution> = distribution() as Distribution, "no time";
        /// Whose habits and defaults they have.
        client: ClientLibrary = one_of(LIBRARIES) as Word(LIBRARIES), "java", ClientLibrary::Java;
        /// Kafka configs of the members: of their consumers and of their producers.
        config: ConfigMap = transform_config() as Config(Section::Transform), "{}", ConfigMap::new();
        not_yet batch;
        not_yet abort_ratio;
        not_yet zombie_ratio;
        ..span
    }
}

impl Transform {
    /// `transactional.id` of the member with this name.
    pub fn transactional_id(&self, member: &str) -> String {
        self.transactional_id.clone().unwrap_or_else(|| member.to_owned())
    }
}

/// How long an application works on records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Processing {
    /// `processing`: on what one poll returned; drawn each time.
    pub time: Distribution,
    /// `in_background`: it hands records over to somebody else and polls on at once. Default false.
    pub in_background: bool,
    /// `backlog`: and pauses a partition while at least so many of its records are being worked on.
    pub backlog: Option<u32>,
    /// `failures`: how often work on a record fails. The application then goes back to that record. Default 0.
    pub failures: Ppm,
}

/// A rate in thousandths of a record per second (`50/s` is 50,000).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Rate(pub u64);

/// How record keys are drawn.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Keys {
    /// Records have no key.
    None,
    /// `{ dist = "uniform", n = N }`: keys `k-0` to `k-(n-1)`, equally likely.
    Uniform { n: u32 },
    /// `{ dist = "zipf", n = N, s = S }`: key `k-i` with weight `1/(i+1)^s`; `s` in thousandths.
    Zipf { n: u32, s: Milli },
}

/// Sizes in bytes, both ends included, equally likely.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SizeRange {
    /// Smallest size in bytes.
    pub min: u32,
    /// Largest size in bytes.
    pub max: u32,
}

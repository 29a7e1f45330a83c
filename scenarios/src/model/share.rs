//! Share groups (KIP-932).

use serde::{Deserialize, Serialize};

use super::client::{CLIENTS_MAX, SLOW_RECORD, SlowRecord};
use super::mirror::ON_CLUSTER;
use super::{ConfigMap, Distribution, Micros, Ppm, Value};
use crate::catalogue::Section;
use crate::table::table;

const REACTIONS: &[&str] = &["release", "release_all", "reject", "crash"];

table! {
    /// Share groups, whose members acknowledge each record (KIP-932). Member i of a group named g is the client g-i.
    SHARE_GROUP "[[share_group]]" => struct ShareGroup {
        /// The `group.id`. Tables with the same `id` describe different members of one group.
        id: String = name() as Text;
        /// Name prefix of the members.
        name: Option<String> = name() as Text, "the id";
        /// Whether the members stay down until a `restart` fault starts them. `replace_with` implies it.
        standby: bool = boolean() as Bool, "false", false;
        /// Number of members.
        members: Value<u32> = int_draw(0, CLIENTS_MAX) as IntDraw, "1", Value::Fixed(1);
        /// Topics that the members subscribe to.
        topics: Vec<String> = subscription() as Texts;
        /// How long a member processes the records of one poll before it polls again.
        processing: Option<Distribution> = distribution() as Distribution, "no time";
        /// How long a member processes each record, in addition to `processing`.
        processing_per_record: Option<Micros> = duration() as Duration, "no time";
        /// With explicit acknowledgement: the probability that a delivery fails and the member releases the record.
        releases: Ppm = probability() as Probability, "0", Ppm(0);
        /// With explicit acknowledgement: the probability that the member rejects a record.
        rejects: Ppm = probability() as Probability, "0", Ppm(0);
        /// One record whose processing always fails.
        poison: Option<SharePoison> = table(&SHARE_POISON) as Table(&SHARE_POISON.spec), "none";
        /// One record whose processing takes long.
        slow_record: Option<SlowRecord> = table(&SLOW_RECORD) as Table(&SLOW_RECORD.spec), "none";
        /// With explicit acknowledgement: how often a member renews the locks of its unfinished records (KIP-1222).
        renew_every: Option<Micros> = positive_duration() as Duration, "never";
        /// Whether a member calls `commitSync()` before it polls. Otherwise the poll sends its acknowledgements.
        commit_sync: bool = boolean() as Bool, "false", false;
        /// Kafka configs of the members, and group configs, which are set before the topics are created.
        config: ConfigMap = share_config() as Config(Section::ShareGroup), "{}", ConfigMap::new();
        also ON_CLUSTER;
        rule share_group_rules(&config, &poison);
        ..span
    }
}

table! {
    /// A record that no member of a share group can process. The first producer of the group's topics writes it.
    SHARE_POISON "share_group.poison" => struct SharePoison {
        /// When the producer sends the poison record, if nothing delays it.
        at: Micros = duration() as Duration, "10s", Micros::from_secs(10);
        /// What a member does each time: release the record or its whole poll, reject it, or exit without closing.
        on_failure: OnPoison = one_of(REACTIONS) as Word(REACTIONS), "release", OnPoison::Release;
    }
}

/// What a member of a share group does with a poison record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OnPoison {
    /// It releases the record, and processes the others.
    Release,
    /// It releases all records of the poll, as an application does that processes them in one transaction.
    ReleaseAll,
    /// It rejects the record, and processes the others.
    Reject,
    /// It exits without acknowledging anything.
    Crash,
}

impl ShareGroup {
    /// Returns the name prefix of the members.
    pub fn name(&self) -> &str {
        self.name.as_deref().unwrap_or(&self.id)
    }

    /// Returns `errors.deadletterqueue.topic.name`, if this table sets it.
    pub fn dead_letter_topic(&self) -> Option<&str> {
        self.config.get("errors.deadletterqueue.topic.name").map(String::as_str)
    }

    /// Returns whether a name in `config` is a group config, which brokers store, and no consumer config.
    pub fn is_group_config(name: &str) -> bool {
        let is_of_consumer = ["share.acknowledgement.mode", "share.acquire.mode"].contains(&name);
        name.starts_with("share.") && !is_of_consumer || name.starts_with("errors.deadletterqueue.")
    }
}

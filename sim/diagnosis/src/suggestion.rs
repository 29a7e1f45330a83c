//! Advice that reduces an effect, but is not known to prevent it. Both the printed text and the change to a
//! scenario that tests it are derived from a [`Suggestion`].

use std::fmt;

use broker::time::Duration;
use plan::{ClientRole, Fix};
use state::Model;

use crate::Change;
use crate::remedy::describe;

/// What to try against a stall, an outage or another effect.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Suggestion {
    /// The settings that together reduce the effect. Empty for a change to the application, the hardware or
    /// the procedure, which is not tested.
    pub changes: Vec<Change>,
    /// The text after the settings; without any, the whole text.
    pub text: String,
}

/// A measured effect that a suggestion can reduce.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Symptom {
    /// What was measured, with its subject and its reason. A rerun gives the same effect the same name.
    pub name: String,
    /// Its size, in `unit`.
    pub size: u64,
    /// What `size` counts, such as `ms` or `records`.
    pub unit: &'static str,
    /// What the report suggests against it.
    pub suggestion: Option<Suggestion>,
}

impl Suggestion {
    /// Creates a suggestion of these settings.
    pub fn of(changes: impl IntoIterator<Item = Change>) -> Suggestion {
        Suggestion { changes: changes.into_iter().collect(), text: String::new() }
    }

    /// Appends a reason or an alternative, which begins with its punctuation.
    pub(crate) fn and(mut self, text: &str) -> Suggestion {
        self.text += text;
        self
    }
}

impl Symptom {
    /// Creates a symptom that is a length of time.
    pub(crate) fn lasting(name: String, time: Duration, suggestion: Option<Suggestion>) -> Symptom {
        Symptom { name, size: u64::try_from(time.as_millis()).unwrap_or(u64::MAX), unit: "ms", suggestion }
    }

    /// Creates a symptom that is a number of records.
    pub fn of_records(name: String, size: u64, suggestion: Option<Suggestion>) -> Symptom {
        Symptom { name, size, unit: "records", suggestion }
    }
}

/// A config that decides the length of a wait, with the value that is suggested to shorten it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Timer {
    pub name: &'static str,
    change: fn(&'static str, String) -> Change,
    pub suggested: Duration,
}

impl Timer {
    /// Its default before KIP-735.
    pub const SESSION: Timer = Timer::new("session.timeout.ms", Change::Clients, 10_000);
    /// The default of Kafka Streams with exactly-once.
    pub const TRANSACTION: Timer = Timer::new("transaction.timeout.ms", Change::Clients, 10_000);
    /// Its default before Kafka 2.5.
    pub const REPLICA_LAG: Timer = Timer::new("replica.lag.time.max.ms", Change::Brokers, 10_000);
    /// Its default.
    pub const BROKER_SESSION: Timer = Timer::new("broker.session.timeout.ms", Change::Brokers, 9_000);
    /// Its default before Kafka 2.5 (KIP-537).
    pub const ZOOKEEPER_SESSION: Timer = Timer::new("zookeeper.session.timeout.ms", Change::Brokers, 6_000);
    /// Its default.
    pub const FETCH_WAIT: Timer = Timer::new("fetch.max.wait.ms", Change::Clients, 500);
    /// Source: ours.
    pub const METADATA_AGE: Timer = Timer::new("metadata.max.age.ms", Change::Clients, 5_000);
    /// The lowest value that Kafka Streams accepts.
    pub const PROBING: Timer = Timer::new("probing.rebalance.interval.ms", Change::Clients, 60_000);

    const fn new(name: &'static str, change: fn(&'static str, String) -> Change, ms: u64) -> Timer {
        Timer { name, change, suggested: Duration::from_millis(ms) }
    }

    /// Returns a `request.timeout.ms` just above the default time to fence a broker, within which every fetch
    /// of the plan returns. Source: ours.
    pub fn request(role: ClientRole, model: &Model) -> Timer {
        let fetch = model.config().outline.fetch_waits.values().max().copied().unwrap_or_default();
        Timer::new(model.config().outline.names.response_timeout(role), Change::Clients, 10_000)
            .at_least(fetch * 2)
    }

    /// Returns the same config under the name that the plan's clients have for it.
    pub fn of_clients(self, model: &Model) -> Timer {
        Timer { name: model.config().outline.names.name(self.name), ..self }
    }

    /// Returns the same config with a value of at least `min`.
    pub fn at_least(self, min: Duration) -> Timer {
        Timer { suggested: self.suggested.max(min), ..self }
    }

    /// Returns whether the suggested value is at most half of the current one, and of a wait that it has
    /// caused. A wait is sampled and may begin late, so a tenth is added to it.
    pub fn shortens(self, current: Duration, wait: Duration) -> bool {
        self.suggested.saturating_mul(2) <= current.min(wait.saturating_add(wait / 10))
    }

    /// Returns the suggestion of the lower value, if it [shortens](Self::shortens) a wait.
    pub fn lower(self, current: Duration, wait: Duration) -> Option<Suggestion> {
        let change = (self.change)(self.name, self.suggested.as_millis().to_string());
        self.shortens(current, wait).then(|| change.into())
    }
}

impl fmt::Display for Suggestion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", describe(&self.changes).unwrap_or_default(), self.text)
    }
}

impl From<Change> for Suggestion {
    fn from(change: Change) -> Self {
        Suggestion::of([change])
    }
}

impl From<String> for Suggestion {
    fn from(text: String) -> Self {
        Suggestion { changes: Vec::new(), text }
    }
}

impl From<&str> for Suggestion {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl From<&Fix> for Suggestion {
    fn from(fix: &Fix) -> Self {
        match fix {
            Fix::Client(name, value) => Change::Clients(name, value.clone()).into(),
            Fix::Broker(name, value) => Change::Brokers(name, value.clone()).into(),
            Fix::Other(text) => text.as_str().into(),
        }
    }
}

/// Returns the change that lets `__transaction_state` accept writes while a broker is down, if it needs one.
pub fn transaction_log_advice(model: &Model) -> Option<Suggestion> {
    let (node, topic) = (model.config().nodes().next()?, broker::transaction::TRANSACTION_STATE_TOPIC);
    match node.transaction_topic_replication_factor {
        count @ ..3 => {
            Some(Suggestion::from(Change::three_replicas(topic)).and(&format!(" instead of {count}")))
        }
        count => (node.transaction_topic_min_isr >= count).then(|| {
            Suggestion::from(Change::MinIsr { topic: topic.to_owned(), count: count as usize - 1 })
                .and(&format!(" with {count} replicas"))
        }),
    }
}

//! A run as time series that store only changes, for the HTML page and `replay --at`.

use serde::{Serialize, Serializer};

/// The time series of a run. A *moment* is an index into [`Recording::moments`], and is the time axis of each
/// [`Track`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Recording {
    /// The events at which any series changed.
    pub moments: Moments,
    /// All machines in plan order: brokers, dedicated controllers, then clients.
    pub machines: Vec<Machine>,
    /// The index of the active controller in `machines`, or -1 if there is none.
    pub controller: Track,
    /// Every partition that has a log, by name.
    pub partitions: Vec<Partition>,
    /// The trace lines, in chronological order.
    pub lines: Vec<Line>,
}

/// The ids and times of the events at which a series changed. An event's index in this list is its moment.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Moments {
    #[serde(serialize_with = "differences")]
    event: Vec<i64>,
    #[serde(serialize_with = "differences")]
    t_us: Vec<i64>,
}

/// A time series: the moments at which a value changed, and its new values.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Track {
    #[serde(serialize_with = "differences")]
    at: Vec<i64>,
    #[serde(serialize_with = "differences")]
    value: Vec<i64>,
}

/// The state of a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// The process is not running.
    Down = 0,
    /// The process is paused.
    Paused = 1,
    /// The process is running, but the controller has fenced the broker.
    Fenced = 2,
    /// The process is running.
    Running = 3,
}

impl State {
    /// Returns the name of the state that a [`Track`] stores as `number`.
    pub fn word(number: i64) -> &'static str {
        ["down", "paused", "fenced", "running"].get(number as usize).copied().unwrap_or("unknown")
    }
}

/// The time series of one node or client.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Machine {
    /// The host name in the scenario.
    pub name: String,
    /// The node id; null for a client.
    pub node: Option<i32>,
    /// Whether the node has the broker role.
    pub is_broker: bool,
    /// Whether the node has the controller role.
    pub is_controller: bool,
    /// The [`State`] of the machine, as a number.
    pub state: Track,
    /// The cumulative number of records acknowledged to this client.
    pub acked: Track,
    /// The number of records in flight: sent, but neither acknowledged nor failed.
    pub waiting: Track,
    /// The cumulative number of records that this client consumed.
    pub read: Track,
}

/// The time series of one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Partition {
    /// The name, as `topic/index`.
    pub name: String,
    /// The partition states committed in the metadata log, in chronological order.
    pub committed: Vec<Committed>,
    /// The replica logs, in order of creation.
    pub replicas: Vec<Replica>,
    /// The offset after the last record that was ever acknowledged.
    pub acked: Track,
    /// The positions of the partition's consumers.
    pub readers: Vec<Reader>,
}

/// A partition state that was committed in the metadata log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Committed {
    /// The moment of the commit.
    pub at: u32,
    /// The node id of the leader; null if there is none.
    pub leader: Option<i32>,
    /// The leader epoch.
    pub leader_epoch: i32,
    /// The partition epoch.
    pub partition_epoch: i32,
    /// The assigned replicas, preferred leader first; empty if the topic was deleted.
    pub replicas: Vec<i32>,
    /// In-sync replicas.
    pub isr: Vec<i32>,
    /// Eligible leader replicas (KIP-966).
    pub elr: Vec<i32>,
    /// Whether the leader was elected uncleanly.
    pub is_unclean: bool,
}

/// The log of one replica.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Replica {
    /// The index of the broker in [`Recording::machines`].
    pub machine: u32,
    /// The log end offset, or -1 while the broker has no log.
    pub end: Track,
    /// The replica's high watermark, or -1 while the broker has no log.
    pub high_watermark: Track,
}

/// The position of one consumer in a partition.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Reader {
    /// The index of the client in [`Recording::machines`].
    pub machine: u32,
    /// The next offset that the client will consume.
    pub position: Track,
}

/// One trace line.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Line {
    /// The moment of the event.
    pub at: u32,
    /// The index of the machine in [`Recording::machines`]; null if the event belongs to no machine.
    pub machine: Option<u32>,
    /// A description of the event.
    pub what: String,
}

impl Moments {
    /// Returns the moment of `event`, appending a new one unless it is the latest event.
    pub fn of(&mut self, event: u64, t_us: u64) -> u32 {
        let event = event as i64;
        if self.event.last() != Some(&event) {
            self.event.push(event);
            self.t_us.push(t_us as i64);
        }
        self.event.len() as u32 - 1
    }

    /// Returns the number of moments.
    pub fn count(&self) -> u32 {
        self.event.len() as u32
    }

    /// Returns the event id and the time of a moment.
    pub fn get(&self, moment: u32) -> Option<(u64, u64)> {
        let place = moment as usize;
        Some((*self.event.get(place)? as u64, *self.t_us.get(place)? as u64))
    }

    /// Returns the last moment at or before the given time.
    pub fn at_time(&self, t_us: u64) -> u32 {
        last_before(&self.t_us, t_us as i64)
    }

    /// Returns the last moment at or before the given event.
    pub fn at_event(&self, event: u64) -> u32 {
        last_before(&self.event, event as i64)
    }
}

/// Returns the index of the last value that is at most `limit`, or 0 if there is none.
fn last_before(values: &[i64], limit: i64) -> u32 {
    values.partition_point(|value| *value <= limit).saturating_sub(1) as u32
}

impl Recording {
    /// Returns the moment of the first trace line after `moment`, or `moment` if there is none.
    pub fn next_line(&self, moment: u32) -> u32 {
        let next = self.lines.partition_point(|line| line.at <= moment);
        self.lines.get(next).map_or(moment, |line| line.at)
    }

    /// Returns the moment of the last trace line before `moment`, or `moment` if there is none.
    pub fn line_before(&self, moment: u32) -> u32 {
        let after = self.lines.partition_point(|line| line.at < moment);
        after.checked_sub(1).map_or(moment, |place| self.lines[place].at)
    }
}

impl Track {
    /// Records a new value. `moment` is called only if the value changes.
    pub fn set(&mut self, value: i64, moment: impl FnOnce() -> u32) {
        if self.value.last() == Some(&value) {
            return;
        }
        let at = i64::from(moment());
        if self.at.last() == Some(&at) {
            self.value.pop();
            self.at.pop();
        }
        self.at.push(at);
        self.value.push(value);
    }

    /// Adds `more` to the current value.
    pub fn add(&mut self, more: i64, moment: impl FnOnce() -> u32) {
        self.set(self.last() + more, moment);
    }

    /// Returns the latest value, or 0 if it was never set.
    pub fn last(&self) -> i64 {
        self.value.last().copied().unwrap_or(0)
    }

    /// Returns each change as its moment and the new value.
    pub fn changes(&self) -> impl Iterator<Item = (u32, i64)> {
        self.at.iter().map(|at| *at as u32).zip(self.value.iter().copied())
    }

    /// Returns the value at `moment`, or `None` if it was not yet set.
    pub fn get(&self, moment: u32) -> Option<i64> {
        let after = self.at.partition_point(|at| *at <= i64::from(moment));
        after.checked_sub(1).map(|place| self.value[place])
    }
}

impl Partition {
    /// Returns the partition state that was committed at `moment`.
    pub fn committed_at(&self, moment: u32) -> Option<&Committed> {
        let after = self.committed.partition_point(|committed| committed.at <= moment);
        after.checked_sub(1).map(|place| &self.committed[place])
    }
}

/// Serializes values with delta encoding, which takes about a fifth of the space.
fn differences<S: Serializer>(values: &[i64], serializer: S) -> Result<S::Ok, S::Error> {
    let before = std::iter::once(&0).chain(values);
    serializer.collect_seq(values.iter().zip(before).map(|(value, before)| value - before))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changes_are_kept() {
        let mut moments = Moments::default();
        let mut track = Track::default();
        for (event, value) in [(7, 3), (9, 3), (9, 5), (12, 4), (12, 6)] {
            track.set(value, || moments.of(event, event * 10));
        }
        assert_eq!(moments.count(), 3);
        assert_eq!([0, 1, 2, 9].map(|moment| track.get(moment)), [Some(3), Some(5), Some(6), Some(6)]);
        assert_eq!((moments.get(1), moments.get(3)), (Some((9, 90)), None));
        assert_eq!((moments.at_time(119), moments.at_event(12), moments.at_time(5)), (1, 2, 0));
        assert_eq!(serde_json::to_string(&track).unwrap(), r#"{"at":[0,1,1],"value":[3,2,1]}"#);
    }
}

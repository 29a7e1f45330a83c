//! Generates fault actions on machines, links and messages.

use super::Kind;
use super::script::{FaultAction, Script};

/// The kinds of messages that are worth delaying or dropping.
pub const MESSAGES: [&str; 18] = [
    "AlterPartition request",
    "AlterPartition response",
    "Fetch request",
    "Fetch response",
    "Produce request",
    "Produce response",
    "BrokerRegistration request",
    "BrokerRegistration response",
    "BrokerHeartbeat request",
    "Vote response",
    "InitProducerId response",
    "OffsetCommit response",
    "JoinGroup response",
    "SyncGroup response",
    "ConsumerGroupHeartbeat response",
    "WriteTxnMarkers request",
    "EndTxn response",
    "TxnOffsetCommit request",
];

impl Script<'_> {
    /// Generates a process crash. Crashes that lose data come from [`Script::hazard`].
    pub fn crash(&mut self) -> FaultAction {
        let target = self.any_host();
        let bind = self.bind();
        FaultAction::lasting(format!("crash = {{ target = \"{target}\"{bind} }}"))
    }

    /// Generates a crash that loses unsynced data or the whole disk.
    pub fn hazard(&mut self) -> FaultAction {
        if self.base.kind == Kind::Safe {
            return self.careful_hazard();
        }
        // The metadata quorum gives no guarantees if a voter forgets its vote.
        let (mode, target) = match self.rng.one_in(3) {
            true => ("wipe", "random(brokers - controllers)".to_owned()),
            false => ("power", self.nodes()),
        };
        FaultAction::lasting(format!("crash = {{ target = \"{target}\", mode = \"{mode}\" }}"))
    }

    /// Generates a data-losing crash that a safe plan must survive: of one broker, while every ISR is full,
    /// at most once per plan. It needs eligible leader replicas (KIP-966); without them the last ISR member
    /// may be the one that lost data.
    fn careful_hazard(&mut self) -> FaultAction {
        if self.had_hazard || !self.base.has_elr {
            return self.crash();
        }
        self.had_hazard = true;
        let is_alone = self.base.is_isolated && self.rng.one_in(3);
        let mode = if is_alone { "wipe" } else { "power" };
        let broker = self.rng.between(0, self.base.brokers - 1);
        let action =
            FaultAction::lasting(format!("crash = {{ target = \"broker({broker})\", mode = \"{mode}\" }}"));
        FaultAction { trigger: Some("when = \"all_isr_full\"".to_owned()), ..action }
    }

    pub fn restart(&mut self) -> FaultAction {
        FaultAction::done(format!("restart = \"{}\"", self.nodes()))
    }

    pub fn shutdown(&mut self) -> FaultAction {
        let target = self.any_host();
        let bind = self.bind();
        FaultAction::lasting(format!("shutdown = {{ target = \"{target}\"{bind} }}"))
    }

    pub fn rolling_restart(&mut self) -> FaultAction {
        let target = self.rng.pick(&["brokers", "controllers", "brokers + controllers"]);
        let is_safe = self.base.kind == Kind::Safe;
        let mode =
            self.rng.pick(if is_safe { &["shutdown", "process"] } else { &["shutdown", "process", "power"] });
        let gap = self.rng.pick(&["100ms", "1s", "3s"]);
        FaultAction::done(format!(
            "rolling_restart = {{ target = \"{target}\", mode = \"{mode}\", gap = \"{gap}\", down = \"1s\" }}"
        ))
    }

    pub fn pause(&mut self) -> FaultAction {
        let target = self.any_host();
        let bind = self.bind();
        FaultAction::lasting(format!("pause = {{ target = \"{target}\"{bind} }}"))
    }

    pub fn partition_network(&mut self) -> FaultAction {
        let one_way = self.rng.pick(&["", "", ", one_way = \"inbound\"", ", one_way = \"outbound\""]);
        let links = self.rng.pick(&[
            "",
            ", links = \"replication\"",
            ", links = \"controller\"",
            ", links = \"client\"",
        ]);
        let shape = match self.rng.between(0, 9) {
            0 => "halves = \"brokers + controllers\"".to_owned(),
            1 => format!("halves = [\"{}\", \"brokers\"]{one_way}", self.broker()),
            2 => "groups = [\"random(brokers)\", \"controllers\"]".to_owned(),
            3 => "bridge = \"random(brokers)\"".to_owned(),
            4 => "ring = \"brokers\"".to_owned(),
            5 | 6 => format!("isolate = \"{}\"{one_way}", self.any_host()),
            _ => format!("isolate = \"{}\", from = \"brokers + controllers\"{one_way}", self.nodes()),
        };
        FaultAction::lasting(format!("partition = {{ {shape}{links} }}"))
    }

    pub fn link(&mut self) -> FaultAction {
        let effect = self.rng.pick(&[
            "delay = \"100ms\"",
            "delay = { dist = \"exp\", mean = \"300ms\" }",
            "loss = 0.1",
            "bandwidth = \"1Mbit\"",
        ]);
        let scope = match self.rng.one_in(2) {
            true => format!("target = \"{}\"", self.any_host()),
            false => format!("between = [\"{}\", \"{}\"]", self.nodes(), self.any_host()),
        };
        FaultAction::lasting(format!("link = {{ {scope}, {effect} }}"))
    }

    pub fn connections(&mut self) -> FaultAction {
        let verb = self.rng.pick(&["reset", "half_open"]);
        FaultAction::done(match self.rng.one_in(2) {
            true => format!("{verb} = \"{}\"", self.any_host()),
            false => format!("{verb} = {{ between = [\"{}\", \"{}\"] }}", self.any_host(), self.nodes()),
        })
    }

    /// Generates a fault that holds messages, or drops them along with their connection.
    pub fn net(&mut self) -> FaultAction {
        let verb = self.rng.pick(&["hold", "hold", "drop"]);
        let message = self.rng.pick(&MESSAGES);
        let from = if self.rng.one_in(4) { format!(", from = \"{}\"", self.nodes()) } else { String::new() };
        let to = if self.rng.one_in(4) { format!(", to = \"{}\"", self.nodes()) } else { String::new() };
        let nth = self.rng.pick(&["", ", nth = 1", ", nth = 3"]);
        FaultAction::net(format!("{verb} = {{ message = \"{message}\"{from}{to}{nth} }}"))
    }

    /// Generates a fault that degrades brokers: metadata lag, fencing, a slow or failed disk, or a skewed
    /// clock.
    pub fn degrade_brokers(&mut self) -> FaultAction {
        let verb = self.rng.pick(&["metadata_lag", "fence", "disk", "clock"]);
        let how = match verb {
            "disk" if self.base.has_log_dirs => ", dir = \"/b\", mode = \"error\"",
            "disk" => ", mode = \"slow\", delay = \"20ms\"",
            "clock" => ", drift = 1.01, back = \"2s\"",
            _ => "",
        };
        FaultAction::net(format!("{verb} = {{ target = \"{}\"{how} }}", self.brokers()))
    }

    pub fn heal(&mut self) -> FaultAction {
        FaultAction::done(match self.ids.is_empty() || self.rng.one_in(3) {
            true => "heal = \"all\"".to_owned(),
            false => format!("heal = [\"{}\"]", self.earlier()),
        })
    }

    /// Occasionally binds the fault's target to a name with `as`.
    fn bind(&mut self) -> String {
        if !self.rng.one_in(4) {
            return String::new();
        }
        let name = format!("victim{}", self.bound.len());
        let text = format!(", as = \"{name}\"");
        self.bound.push(name);
        text
    }
}

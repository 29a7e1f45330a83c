//! Generates fault actions on machines, links and messages.

use super::Kind;
use super::script::{Deed, Script};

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
    pub fn crash(&mut self) -> Deed {
        let target = self.anybody();
        let bind = self.bind();
        Deed::lasting(format!("crash = {{ target = \"{target}\"{bind} }}"))
    }

    /// Generates a crash that loses unsynced data or the whole disk.
    pub fn hazard(&mut self) -> Deed {
        if self.ground.kind == Kind::Safe {
            return self.careful_hazard();
        }
        // The metadata quorum gives no guarantees if a voter forgets its vote.
        let (mode, target) = match self.dice.one_in(3) {
            true => ("wipe", "random(brokers - controllers)".to_owned()),
            false => ("power", self.nodes()),
        };
        Deed::lasting(format!("crash = {{ target = \"{target}\", mode = \"{mode}\" }}"))
    }

    /// Generates a data-losing crash that a safe plan must survive: of one broker, while every ISR is full,
    /// at most once per plan. It needs eligible leader replicas (KIP-966); without them the last ISR member
    /// may be the one that lost data.
    fn careful_hazard(&mut self) -> Deed {
        if self.had_hazard || !self.ground.has_elr {
            return self.crash();
        }
        self.had_hazard = true;
        let is_alone = self.ground.is_isolated && self.dice.one_in(3);
        let mode = if is_alone { "wipe" } else { "power" };
        let broker = self.dice.between(0, self.ground.brokers - 1);
        let deed = Deed::lasting(format!("crash = {{ target = \"broker({broker})\", mode = \"{mode}\" }}"));
        Deed { trigger: Some("when = \"all_isr_full\"".to_owned()), ..deed }
    }

    pub fn restart(&mut self) -> Deed {
        Deed::done(format!("restart = \"{}\"", self.nodes()))
    }

    pub fn shutdown(&mut self) -> Deed {
        let target = self.anybody();
        let bind = self.bind();
        Deed::lasting(format!("shutdown = {{ target = \"{target}\"{bind} }}"))
    }

    pub fn rolling_restart(&mut self) -> Deed {
        let target = self.dice.pick(&["brokers", "controllers", "brokers + controllers"]);
        let is_safe = self.ground.kind == Kind::Safe;
        let mode = self.dice.pick(if is_safe {
            &["shutdown", "process"]
        } else {
            &["shutdown", "process", "power"]
        });
        let gap = self.dice.pick(&["100ms", "1s", "3s"]);
        Deed::done(format!(
            "rolling_restart = {{ target = \"{target}\", mode = \"{mode}\", gap = \"{gap}\", down = \"1s\" }}"
        ))
    }

    pub fn pause(&mut self) -> Deed {
        let target = self.anybody();
        let bind = self.bind();
        Deed::lasting(format!("pause = {{ target = \"{target}\"{bind} }}"))
    }

    pub fn partition_network(&mut self) -> Deed {
        let one_way = self.dice.pick(&["", "", ", one_way = \"inbound\"", ", one_way = \"outbound\""]);
        let links = self.dice.pick(&[
            "",
            ", links = \"replication\"",
            ", links = \"controller\"",
            ", links = \"client\"",
        ]);
        let shape = match self.dice.between(0, 9) {
            0 => "halves = \"brokers + controllers\"".to_owned(),
            1 => format!("halves = [\"{}\", \"brokers\"]{one_way}", self.broker()),
            2 => "groups = [\"random(brokers)\", \"controllers\"]".to_owned(),
            3 => "bridge = \"random(brokers)\"".to_owned(),
            4 => "ring = \"brokers\"".to_owned(),
            5 | 6 => format!("isolate = \"{}\"{one_way}", self.anybody()),
            _ => format!("isolate = \"{}\", from = \"brokers + controllers\"{one_way}", self.nodes()),
        };
        Deed::lasting(format!("partition = {{ {shape}{links} }}"))
    }

    pub fn link(&mut self) -> Deed {
        let effect = self.dice.pick(&[
            "delay = \"100ms\"",
            "delay = { dist = \"exp\", mean = \"300ms\" }",
            "loss = 0.1",
            "bandwidth = \"1Mbit\"",
        ]);
        let scope = match self.dice.one_in(2) {
            true => format!("target = \"{}\"", self.anybody()),
            false => format!("between = [\"{}\", \"{}\"]", self.nodes(), self.anybody()),
        };
        Deed::lasting(format!("link = {{ {scope}, {effect} }}"))
    }

    pub fn connections(&mut self) -> Deed {
        let verb = self.dice.pick(&["reset", "half_open"]);
        Deed::done(match self.dice.one_in(2) {
            true => format!("{verb} = \"{}\"", self.anybody()),
            false => format!("{verb} = {{ between = [\"{}\", \"{}\"] }}", self.anybody(), self.nodes()),
        })
    }

    /// Generates a fault that holds messages, or drops them along with their connection.
    pub fn net(&mut self) -> Deed {
        let verb = self.dice.pick(&["hold", "hold", "drop"]);
        let message = self.dice.pick(&MESSAGES);
        let from = if self.dice.one_in(4) { format!(", from = \"{}\"", self.nodes()) } else { String::new() };
        let to = if self.dice.one_in(4) { format!(", to = \"{}\"", self.nodes()) } else { String::new() };
        let nth = self.dice.pick(&["", ", nth = 1", ", nth = 3"]);
        Deed::net(format!("{verb} = {{ message = \"{message}\"{from}{to}{nth} }}"))
    }

    /// Generates a fault that degrades brokers: metadata lag, fencing, a slow or failed disk, or a skewed
    /// clock.
    pub fn estrangement(&mut self) -> Deed {
        let verb = self.dice.pick(&["metadata_lag", "fence", "disk", "clock"]);
        let how = match verb {
            "disk" if self.ground.has_log_dirs => ", dir = \"/b\", mode = \"error\"",
            "disk" => ", mode = \"slow\", delay = \"20ms\"",
            "clock" => ", drift = 1.01, back = \"2s\"",
            _ => "",
        };
        Deed::net(format!("{verb} = {{ target = \"{}\"{how} }}", self.brokers()))
    }

    pub fn heal(&mut self) -> Deed {
        Deed::done(match self.ids.is_empty() || self.dice.one_in(3) {
            true => "heal = \"all\"".to_owned(),
            false => format!("heal = [\"{}\"]", self.earlier()),
        })
    }

    /// Occasionally binds the fault's target to a name with `as`.
    fn bind(&mut self) -> String {
        if !self.dice.one_in(4) {
            return String::new();
        }
        let name = format!("victim{}", self.bound.len());
        let text = format!(", as = \"{name}\"");
        self.bound.push(name);
        text
    }
}

//! Prints a typed fault in scenario file syntax. Parsing the result gives the same fault.

use std::fmt::{self, Display};

use serde::Serialize;

use crate::model::{
    AlterTarget, ClockFault, CrashMode, DiskFault, Distribution, Failover, Fault, FaultAction, Halves, Heal,
    LinkScope, Links, MessageFilter, Micros, Migrate, MovedClients, Operation, PartitionShape, Replicas,
    ResetTo, SiteAction, Target, Trigger, Value,
};
use crate::syntax::print;

impl Display for Fault {
    /// Formats the fault as a `[[fault]]` table, with one line for each key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "[[fault]]\n{}", self.keys().0.join("\n"))
    }
}

impl Fault {
    /// Formats the fault as an inline TOML table: `{ at = "2s", crash = "broker(0)" }`.
    pub fn to_inline_table(&self) -> String {
        self.keys().to_string()
    }

    fn keys(&self) -> Table {
        Table::default()
            .optional("id", (!self.id.is_empty()).then(|| quoted(&self.id)))
            .text("phase", &self.phase)
            .extend(trigger(&self.trigger))
            .with(self.action.key(), action(&self.action))
            .optional("for", self.duration.as_ref().map(sampled_duration))
            .text("for", &self.is_permanent.then_some("forever"))
    }
}

/// The `key = value` pairs of a TOML table, which displays as an inline table.
#[derive(Default)]
struct Table(Vec<String>);

impl Table {
    fn with(mut self, key: &str, value: impl Display) -> Table {
        self.0.push(format!("{} = {value}", print::key(key)));
        self
    }

    fn optional(self, key: &str, value: Option<impl Display>) -> Table {
        match value {
            Some(value) => self.with(key, value),
            None => self,
        }
    }

    /// Adds an optional value as a string.
    fn text(self, key: &str, value: &Option<impl Display>) -> Table {
        self.optional(key, value.as_ref().map(quoted))
    }

    fn extend(mut self, other: Table) -> Table {
        self.0.extend(other.0);
        self
    }
}

impl Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{{ {} }}", self.0.join(", "))
    }
}

fn table(key: &str, value: impl Display) -> Table {
    Table::default().with(key, value)
}

fn trigger(trigger: &Trigger) -> Table {
    match trigger {
        Trigger::At { at } => table("at", sampled_duration(at)),
        Trigger::Every { every, jitter, count } => table("every", sampled_duration(every))
            .optional("jitter", (jitter.0 > 0).then(|| duration(*jitter)))
            .optional("count", *count),
        Trigger::When { condition, once, within } => table("when", quoted(condition))
            .optional("once", (!once).then_some(false))
            .optional("within", within.map(duration)),
        Trigger::After { fault, condition, once, within } => table("after", quoted(fault))
            .text("when", condition)
            .optional("once", (!once).then_some(false))
            .optional("within", within.map(duration)),
        Trigger::On { point, after, within } => {
            table("on", point).text("after", after).optional("within", within.map(duration))
        }
    }
}

/// Returns the value of the action's key, in the short form if there is one.
fn action(action: &FaultAction) -> String {
    let on = |target: &Target| table("target", quoted(target));
    let keys = match action {
        FaultAction::Crash { target, mode: CrashMode::Process, .. }
        | FaultAction::Restart { target }
        | FaultAction::Shutdown { target, .. }
        | FaultAction::Pause { target, .. }
        | FaultAction::MetadataLag { target, .. }
        | FaultAction::ExpireSession { target }
        | FaultAction::BackupZookeeper { target }
        | FaultAction::RestoreZookeeper { target }
        | FaultAction::Fence { target, .. }
        | FaultAction::Reset { scope: LinkScope::Node { target } }
        | FaultAction::HalfOpen { scope: LinkScope::Node { target } } => match action.binding() {
            None => return quoted(target),
            Some(_) => on(target),
        },
        FaultAction::Crash { target, mode, .. } => on(target).with("mode", keyword(mode)),
        FaultAction::RollingRestart { release: Some(release), target, gap, down, .. } => {
            table("to", quoted(release))
                .extend(on(target))
                .with("gap", duration(*gap))
                .with("down", duration(*down))
        }
        FaultAction::RollingRestart {
            target,
            mode,
            gap,
            down,
            replace_with,
            surge,
            await_ready,
            await_min_isr,
            ..
        } => on(target)
            .with("mode", keyword(mode))
            .with("gap", duration(*gap))
            .with("down", duration(*down))
            .text("replace_with", replace_with)
            .optional("surge", surge.then(|| "true".to_owned()))
            .optional("await_ready", await_ready.then(|| "true".to_owned()))
            .optional("await_min_isr", await_min_isr.then(|| "true".to_owned())),
        FaultAction::Partition { shape, one_way, links, bind: _ } => partition_shape(shape)
            .optional("one_way", one_way.map(keyword))
            .optional("links", (*links != Links::All).then(|| keyword(links))),
        FaultAction::Link { scope, delay, loss, bandwidth } => {
            // The parser requires at least one effect, even if it is zero.
            let has_loss = loss.0 > 0 || (delay.is_none() && bandwidth.is_none());
            link_scope(scope)
                .optional("delay", delay.as_ref().map(distribution))
                .optional("loss", has_loss.then(|| decimal(loss.0.into(), 6)))
                .text("bandwidth", &bandwidth.map(|bits| format!("{bits}bit")))
        }
        FaultAction::Reset { scope } | FaultAction::HalfOpen { scope } => link_scope(scope),
        FaultAction::Hold { what, .. } | FaultAction::Drop { what, .. } => {
            let MessageFilter { message, from, to, nth } = what;
            table("message", quoted(message)).text("from", from).text("to", to).optional("nth", *nth)
        }
        FaultAction::Error(error) => table("request", quoted(&error.request.api))
            .with("code", quoted(&error.code.name))
            .text("from", &error.from)
            .text("to", &error.to)
            .text("client_id", &error.client_id)
            .optional("nth", error.nth)
            .optional("applied", error.applied.then_some(true)),
        FaultAction::Disk(DiskFault { target, mode, dir, delay, bytes, bind: _ }) => on(target)
            .with("mode", keyword(mode))
            .text("dir", dir)
            .optional("delay", delay.map(duration))
            .optional("bytes", *bytes),
        FaultAction::Clock(ClockFault { target, jump, back, drift, freeze, bind: _ }) => on(target)
            .optional("jump", jump.map(duration))
            .optional("back", back.map(duration))
            .optional("drift", drift.map(|speed| decimal(speed.0, 3)))
            .optional("freeze", freeze.then_some(true)),
        FaultAction::ObjectStore(fault) => on(&fault.target)
            .with("calls", list(fault.calls.iter().map(keyword)))
            .optional("delay", fault.delay.map(duration))
            .optional("errors", fault.errors.map(|rate| decimal(rate.0.into(), 6))),
        FaultAction::Migrate(migrate) if *migrate == Migrate::to(migrate.to) => return keyword(migrate.to),
        FaultAction::Migrate(Migrate { to, gap, keep_migration_znode }) => table("to", keyword(to))
            .with("gap", duration(*gap))
            .optional("keep_migration_znode", keep_migration_znode.then_some(true)),
        FaultAction::Expire(expire) => Table::default()
            .text("group", &expire.group)
            .text("client_id", &expire.client_id)
            .text("transaction", &expire.transaction),
        FaultAction::Site(SiteAction::Lose(name)) => return quoted(name),
        FaultAction::Site(SiteAction::Partition(names)) => return list(names.iter().map(quoted)),
        FaultAction::Site(SiteAction::Failover(Failover { to, planned, clients, timeout })) => {
            table("to", quoted(to))
                .optional("planned", planned.then_some(true))
                .optional("clients", (*clients != MovedClients::All).then(|| keyword(clients)))
                .optional("timeout", (*timeout != Failover::DEFAULT_TIMEOUT).then(|| duration(*timeout)))
        }
        FaultAction::Znode(edit) => Table::default()
            .optional("controller_epoch", edit.controller_epoch)
            .optional("delete", edit.delete.map(keyword)),
        FaultAction::Heal { heal: Heal::All } => return quoted("all"),
        FaultAction::Heal { heal: Heal::Faults(ids) } => return list(ids.iter().map(quoted)),
        FaultAction::Operate { operation, refused } => admin_operation(operation).text("refused", refused),
    };
    keys.text("as", &action.binding()).to_string()
}

fn partition_shape(shape: &PartitionShape) -> Table {
    match shape {
        PartitionShape::Isolate { isolate, from } => table("isolate", quoted(isolate)).text("from", from),
        PartitionShape::Halves(Halves::Drawn { of }) => table("halves", quoted(of)),
        PartitionShape::Halves(Halves::Given { one: left, other: right }) => {
            table("halves", list([left, right].map(quoted)))
        }
        PartitionShape::Groups(groups) => table("groups", list(groups.iter().map(quoted))),
        PartitionShape::Bridge { bridge } => table("bridge", quoted(bridge)),
        PartitionShape::Ring { ring } => table("ring", quoted(ring)),
    }
}

fn link_scope(scope: &LinkScope) -> Table {
    match scope {
        LinkScope::Between { one: left, other: right } => table("between", list([left, right].map(quoted))),
        LinkScope::Node { target } => table("target", quoted(target)),
    }
}

fn admin_operation(operation: &Operation) -> Table {
    let of = |partition| table("partition", quoted(partition));
    match operation {
        Operation::Elect { partition, kind } => of(partition).with("kind", keyword(kind)),
        Operation::MoveLeader { partition, to } => of(partition).with("to", quoted(to)),
        Operation::Reassign { partition, replicas, throttle } => match replicas {
            Replicas::Listed(ids) => of(partition).with("replicas", list(ids.iter().map(u32::to_string))),
            Replicas::Target(target) => of(partition).with("replicas", quoted(target)),
        }
        .text("throttle", &throttle.map(|rate| format!("{rate}B/s"))),
        Operation::Alter { whose, config } => {
            let resource = match whose {
                AlterTarget::Topic(topic) => table("topic", quoted(topic)),
                AlterTarget::Broker(id) => table("broker", id),
                AlterTarget::Brokers => table("brokers", true),
            };
            let config = config.iter().map(|(name, value)| table(name, quoted(value)));
            resource.with("config", config.fold(Table::default(), Table::extend))
        }
        Operation::DeleteTopic { topic } => table("delete_topic", quoted(topic)),
        Operation::RecreateTopic { topic } => table("recreate_topic", quoted(topic)),
        Operation::AddPartitions { topic, count } => {
            table("add_partitions", table("topic", quoted(topic)).with("count", count))
        }
        Operation::DeleteRecords { partition, before } => {
            table("delete_records", of(partition).optional("before", (*before >= 0).then_some(before)))
        }
        Operation::ResetOffsets { group, partition, to } => {
            let keys = table("group", quoted(group)).text("partition", partition);
            table("reset_offsets", keys.extend(reset_to(*to)))
        }
        Operation::DeleteGroup { group } => table("delete_group", quoted(group)),
        Operation::Unregister { target } => table("unregister", quoted(target)),
        Operation::UpdateFeature { name, level } => {
            table("update_feature", table("name", quoted(name)).with("level", level))
        }
        Operation::Finalize { features, to } => table("features", keyword(features)).text("to", to),
        Operation::Quota { client, rates } => {
            let client = Table::default().text("client", client);
            table("quota", rates.iter().fold(client, |keys, (name, rate)| keys.with(name, rate)))
        }
        Operation::AddVoter { target } => table("add_voter", quoted(target)),
        Operation::RemoveVoter { target } => table("remove_voter", quoted(target)),
        Operation::MoveLog { partition, target, dir } => {
            table("move_log", of(partition).with("target", quoted(target)).with("dir", quoted(dir)))
        }
    }
}

fn reset_to(to: ResetTo) -> Table {
    match to {
        ResetTo::Earliest | ResetTo::Latest => table("to", keyword(to)),
        ResetTo::Offset(offset) => table("to_offset", offset),
        ResetTo::ShiftBy(count) => table("shift_by", count),
        ResetTo::ByDuration(age) => table("by_duration", duration(age)),
    }
}

fn distribution(distribution: &Distribution) -> String {
    let dist = |name: &str, times: &[(&str, Micros)]| {
        times.iter().fold(table("dist", quoted(name)), |keys, (key, time)| keys.with(key, duration(*time)))
    };
    let keys = match *distribution {
        Distribution::Constant { value } => return duration(value),
        Distribution::Uniform { min, max } => dist("uniform", &[("min", min), ("max", max)]),
        Distribution::Exponential { mean } => dist("exp", &[("mean", mean)]),
        Distribution::Normal { mean, stddev } => dist("normal", &[("mean", mean), ("stddev", stddev)]),
        Distribution::LogNormal { median, p99 } => dist("lognormal", &[("median", median), ("p99", p99)]),
        Distribution::Pareto { min, alpha } => {
            dist("pareto", &[("min", min)]).with("alpha", decimal(alpha.0, 3))
        }
    };
    keys.to_string()
}

fn sampled_duration(value: &Value<Micros>) -> String {
    let (key, times) = match value {
        Value::Fixed(time) => return duration(*time),
        Value::Uniform { min, max } => ("uniform", vec![*min, *max]),
        Value::LogUniform { min, max } => ("log_uniform", vec![*min, *max]),
        Value::Choice(times) => ("choice", times.clone()),
        // Durations have no syntax for weights. A choice with repeated values has the same distribution.
        Value::Weights(pairs) => {
            ("choice", pairs.iter().flat_map(|(time, weight)| vec![*time; *weight as usize]).collect())
        }
    };
    table(key, list(times.into_iter().map(duration))).to_string()
}

/// Formats a duration as a TOML string, with its quotes: `"250ms"`, `"12.4s"`.
pub fn duration(time: Micros) -> String {
    match (time.0 / 1_000_000, time.0 % 1_000_000) {
        (0, _) | (_, 0) => quoted(time),
        _ => quoted(decimal(time.0, 6) + "s"),
    }
}

/// Formats a fixed-point number that has `places` decimal places, without trailing zeros.
fn decimal(value: u64, places: usize) -> String {
    let unit = 10_u64.pow(places as u32);
    let fraction = format!("{:0places$}", value % unit);
    format!("{}.{:0<1}", value / unit, fraction.trim_end_matches('0'))
}

fn list(items: impl IntoIterator<Item = String>) -> String {
    format!("[{}]", items.into_iter().collect::<Vec<_>>().join(", "))
}

fn quoted(value: impl Display) -> String {
    print::string(&value.to_string())
}

/// Formats an enum value, which a scenario file spells as its serialised form.
fn keyword(value: impl Serialize) -> String {
    serde_json::json!(value).to_string()
}

//! Finds the parts of a plan that cannot run against a real cluster. They are reported before anything is
//! created.

use scenarios::model::{Condition, Measure, Operation, PhaseEnd, PhaseKind, Target, Verb};

use crate::plan::{Plan, PlannedFault, PlannedTrigger};

/// Returns a message, with a remedy, for each part of the plan that needs a simulated cluster.
pub fn refusals(plan: &Plan) -> Vec<String> {
    let mut all = Vec::new();
    if plan.members.iter().any(|member| member.stream.is_some()) {
        all.push("a [[stream]] needs a simulated cluster: leave it out".into());
    }
    if plan.faults.iter().any(|fault| fault.is_chaos) {
        all.push("random faults ([chaos]) need a simulated cluster: use `every` and `random(brokers)`, or pass --no-faults".into());
    }
    for fault in plan.faults.iter().filter(|fault| !fault.is_chaos) {
        all.extend(of_fault(fault).map(|why| format!("fault {}: {why}, or pass --no-faults", fault.id)));
    }
    for phase in plan.phases.iter().filter(|phase| phase.kind == PhaseKind::Run) {
        if matches!(&phase.end, PhaseEnd::Until { condition, .. } if !is_visible(condition)) {
            all.push(format!("phase {}: clients cannot observe its end condition: pass --time", phase.name));
        }
    }
    all
}

/// Returns whether the fault needs the user's `--on-fault` command. kafkasim stops and starts its own clients
/// itself.
pub fn needs_hook(verb: &Verb) -> bool {
    match verb {
        Verb::Crash { target, .. }
        | Verb::Shutdown { target, .. }
        | Verb::Pause { target, .. }
        | Verb::Restart { target } => !is_of_clients(target),
        Verb::Heal { .. } => false,
        _ => true,
    }
}

fn is_of_clients(target: &Target) -> bool {
    match target {
        Target::Client(_) | Target::Clients | Target::Members(_) => true,
        Target::Random { of, .. } | Target::Minus(of, _) | Target::Intersection(of, _) => is_of_clients(of),
        Target::Union(a, b) => is_of_clients(a) && is_of_clients(b),
        _ => false,
    }
}

fn of_fault(fault: &PlannedFault) -> Option<&'static str> {
    use Operation::{AddPartitions, DeleteRecords, DeleteTopic, RecreateTopic};
    match (&fault.trigger, &fault.verb) {
        (PlannedTrigger::On { .. }, _) => {
            Some("clients cannot observe events inside a node: use `at` or `when` instead of `on`")
        }
        (
            PlannedTrigger::When { condition, .. } | PlannedTrigger::After { condition: Some(condition), .. },
            _,
        ) if !is_visible(condition) => Some(
            "clients see only acked, acked_since, leader, epoch, isr, isr_size, all_isr_full and time: use these",
        ),
        (
            _,
            Verb::Operate {
                operation:
                    AddPartitions { .. } | DeleteRecords { .. } | DeleteTopic { .. } | RecreateTopic { .. },
                ..
            },
        ) => Some(
            "a history cannot represent partitions or records that an operator adds or deletes: remove the fault",
        ),
        _ => None,
    }
}

fn is_visible(condition: &Condition) -> bool {
    use Measure::{Acked, AckedSince, Isr, IsrSize, Leader, LeaderEpoch, Time};
    match condition {
        Condition::And(parts) | Condition::Or(parts) => parts.iter().all(is_visible),
        Condition::Not(inner) => is_visible(inner),
        Condition::Event(_) | Condition::Drained => false,
        Condition::AllIsrFull | Condition::Compare { .. } => {
            let mut is_so = true;
            condition.measures(&mut |one| {
                is_so &= matches!(
                    one,
                    Acked(_) | AckedSince(_) | Isr(_) | IsrSize(_) | Leader(_) | LeaderEpoch(_) | Time
                )
            });
            is_so
        }
    }
}

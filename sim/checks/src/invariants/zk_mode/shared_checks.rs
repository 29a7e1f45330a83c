//! What the checks of both modes accept only in ZooKeeper mode. Each test has a trace that needs the
//! exemption, and one next to it that is a violation.

use broker::ids::{LogId, NodeId, TopicId, TopicPartition};
use broker::trace::{AppendRole, Election, MetadataEvent, Observation, PartitionSnapshot};
use plan::trace::{CrashMode, WorldEvent};
use scenarios::model::AlterTarget;

use super::tests::{started, started_with};
use crate::fixture::Outcome::{Harm, Held, Violated};
use crate::fixture::*;

impl TraceBuilder {
    fn expire_session(&mut self, broker: i32) -> &mut TraceBuilder {
        self.commit_metadata(MetadataEvent::BrokerFenced { broker: NodeId(broker) })
    }
}

/// Returns a trace in which all replicas have the committed offsets 0..2.
fn committed() -> TraceBuilder {
    let mut trace = started();
    trace.write(0, &[1, 2], batch(0, 2, 0, 1)).commit(0, 0, 0, 2);
    trace
}

#[test]
fn an_expired_broker_may_join_the_isr_until_the_controller_must_know() {
    for (wait_ms, expected) in [(1_000, Held), (30_000, Violated)] {
        let mut trace = started();
        trace.elect(Some(0), 0, &[0, 1]).expire_session(2).wait(wait_ms).elect(Some(0), 0, &[0, 1, 2]);
        assert_eq!(trace.outcome("isr-legal"), expected, "{wait_ms} ms");
    }
}

#[test]
fn a_broker_that_the_controller_knows_to_be_dead_may_stay_in_the_isr_but_not_join_it() {
    for (isr_before, expected) in [(&[0, 1, 2][..], Held), (&[0, 1], Violated)] {
        let mut trace = started();
        trace.elect(Some(0), 0, isr_before).expire_session(2).active(0, 1, false).active(1, 2, true);
        trace.elect(Some(0), 1, &[0, 2]);
        assert_eq!(trace.outcome("isr-legal"), expected, "{isr_before:?}");
    }
}

#[test]
fn a_former_replica_may_stay_in_the_isr_but_not_join_it() {
    for (isr_before, expected) in [(&[0, 1, 2][..], Held), (&[0, 1], Violated)] {
        let mut trace = started();
        trace.elect(Some(0), 0, isr_before);
        trace.register_partition(|state| {
            state.replicas = nodes(&[0, 1]);
            state.isr = nodes(&[0, 1, 2]);
        });
        assert_eq!(trace.outcome("isr-legal"), expected, "{isr_before:?}");
    }
}

#[test]
fn only_the_assignment_changes_without_a_new_partition_epoch() {
    for (isr, expected) in [(&[0, 1, 2][..], Held), (&[0, 1], Violated)] {
        let mut trace = started();
        trace.register_partition(|state| {
            state.partition_epoch -= 1;
            state.removing = nodes(&[2]);
            state.isr = nodes(isr);
        });
        assert_eq!(trace.outcome("isr-legal"), expected, "{isr:?}");
    }
}

#[test]
fn a_lossy_restart_is_unnoticed_only_if_it_ends_before_a_new_controller_reads_the_brokers() {
    for (takeover, is_explained) in [("after", true), ("before", false), ("never", false)] {
        let trace = || {
            let mut trace = committed();
            trace.crash(2, CrashMode::Power).expire_session(2);
            if takeover == "before" {
                trace.active(0, 1, false).active(1, 2, true).control_request(1, 2);
            }
            trace.open(2, 1, &[]).register(2);
            if takeover == "after" {
                trace.active(0, 1, false).active(1, 2, true);
            }
            trace.control_request(2, if takeover == "never" { 1 } else { 2 });
            trace
        };
        for check in ["unclean-exclusion", "candidates-complete"] {
            assert_eq!(trace().outcome(check) != Violated, is_explained, "{check}, takeover {takeover}");
        }
    }
}

#[test]
fn a_follower_that_truncated_for_a_lossy_leader_may_lack_the_records_that_the_next_leader_brings_back() {
    let cases = [
        ("nothing", Harm),
        ("fetches and loses them", Violated),
        ("joins the ISR", Violated),
        ("rejoins the ISR", Violated),
    ];
    for (next_step, expected) in cases {
        let mut trace = committed();
        trace
            .high_watermark(1, 0, 2, 2, None)
            .crash(0, CrashMode::Power)
            .expire_session(0)
            .open(0, 1, &[])
            .register(0);
        trace.active(1, 2, true).control_request(0, 2).lead(0, 0, 0).truncate(2, 2, 0);
        let isr = if next_step == "joins the ISR" { &[0, 1][..] } else { &[0, 1, 2] };
        trace.elect(Some(1), 1, isr).lead(1, 1, 2).isr_committed(1, 1, isr);
        match next_step {
            "nothing" => &mut trace,
            "joins the ISR" => trace.elect(Some(1), 1, &[0, 1, 2]),
            "rejoins the ISR" => trace.elect(Some(1), 1, &[1]).elect(Some(1), 1, &[1, 2]),
            _ => trace
                .append(2, AppendRole::Follower, batch(0, 2, 0, 1))
                .isr_committed(1, 1, &[0, 1, 2])
                .truncate(2, 2, 0),
        };
        assert_eq!(trace.outcome("candidates-complete"), expected, "{next_step}");
    }
}

#[test]
fn a_lossy_replica_may_join_the_isr_only_by_a_proposal_from_before_its_restart() {
    for is_stale in [true, false] {
        let trace = || {
            let mut trace = committed();
            trace.elect(Some(0), 0, &[0, 1]).propose_isr(&[0, 1], &[0, 1, 2]);
            trace.crash(2, CrashMode::Power).open(2, 1, &[]).register(2).control_request(2, 1);
            if !is_stale {
                trace.propose_isr(&[0, 1], &[0, 1, 2]);
            }
            trace.register_partition(|state| state.isr = nodes(&[0, 1, 2]));
            trace
        };
        for check in ["unclean-exclusion", "candidates-complete"] {
            assert_eq!(trace().outcome(check) != Violated, is_stale, "{check}, {is_stale}");
        }
    }
}

/// Returns a trace in which a reassignment removes broker 2, and the leader commits a batch with only one
/// follower.
fn committed_during_reassignment(epoch: i32, follower: u32) -> TraceBuilder {
    let mut trace = committed();
    trace.register_partition(|state| state.removing = nodes(&[2]));
    trace.register_partition(|state| state.leader_epoch = epoch).lead(0, epoch, 2);
    trace.write(0, &[follower], batch(2, 2, epoch, 2)).commit(0, epoch, 2, 4).register_partition(|_| ());
    trace
}

/// Found by the random plan zookeeper-2026123000663.
#[test]
fn only_a_released_replica_may_lack_committed_records_and_only_from_the_next_leader_epoch() {
    for (epoch, follower, is_explained) in [(1, 1, true), (0, 1, false), (1, 2, false)] {
        for check in ["high-watermark-on-quorum", "candidates-complete"] {
            let outcome = committed_during_reassignment(epoch, follower).outcome(check);
            assert_eq!(outcome != Violated, is_explained, "{check}, epoch {epoch}, follower {follower}");
        }
    }
    let mut trace = committed_during_reassignment(1, 1);
    trace
        .register_partition(|state| {
            state.leader = Some(NodeId(2));
            state.leader_epoch = 2;
        })
        .lead(2, 2, 2);
    assert_eq!(trace.outcome("leader-complete"), Harm);
}

/// Found by the random plan zookeeper-2026123002195.
#[test]
fn a_stale_leader_also_commits_without_a_released_replica() {
    for (epoch, expected) in [(1, Harm), (0, Violated)] {
        let mut trace = committed();
        trace.register_partition(|state| state.removing = nodes(&[2]));
        trace.register_partition(|state| state.leader_epoch = epoch).lead(0, epoch, 2);
        trace.register_partition(|state| {
            state.leader = Some(NodeId(2));
            state.leader_epoch = 2;
        });
        trace.register_partition(|state| {
            state.leader_epoch = 3;
            state.isr = nodes(&[2]);
        });
        trace.write(0, &[1], batch(2, 2, epoch, 2)).commit(0, epoch, 2, 4).lead(2, 3, 2);
        assert_eq!(trace.outcome("leader-complete"), expected, "epoch {epoch}");
    }
}

#[test]
fn a_follower_may_differ_from_its_epoch_only_where_a_restarted_leader_has_rewritten_it() {
    for has_restarted in [true, false] {
        let mut trace = started();
        trace.write(0, &[1], batch(0, 2, 0, 1)).commit(0, 0, 0, 0).elect(Some(0), 0, &[0]).commit(0, 0, 0, 2);
        if has_restarted {
            trace.crash(0, CrashMode::Power).open(0, 1, &[]).register(0).control_request(0, 1);
            trace.lead(0, 0, 0).write(0, &[], batch(0, 2, 0, 7));
        }
        trace.write(0, &[], batch(2, 2, 0, 2));
        trace.append(
            1,
            broker::trace::AppendRole::Follower,
            batch(2, 2, 0, if has_restarted { 2 } else { 9 }),
        );
        assert_eq!(trace.outcome("log-matching") != Violated, has_restarted);
    }
}

/// Found by seed 1062 of chaos/zookeeper.
#[test]
fn the_checks_stop_only_where_a_follower_differs_in_rewritten_offsets() {
    for is_rewritten in [true, false] {
        let mut trace = started();
        trace
            .write(0, if is_rewritten { &[1] } else { &[] }, batch(0, 2, 0, 1))
            .elect(Some(0), 0, &[0])
            .commit(0, 0, 0, 2);
        trace.crash(0, CrashMode::Power).open(0, 1, &[]).register(0).control_request(0, 1).lead(0, 0, 0);
        trace.write(0, &[2], batch(0, 2, 0, 7)).commit(0, 0, 0, 2).elect(Some(0), 1, &[0]).lead(0, 1, 2);
        trace.write(0, &[], batch(2, 2, 1, 2));
        if is_rewritten {
            trace.append(1, broker::trace::AppendRole::Follower, batch(2, 2, 1, 2));
        } else {
            trace.append(2, broker::trace::AppendRole::Follower, batch(2, 2, 1, 9));
        };
        let results = trace.finish();
        let violated = results
            .findings
            .iter()
            .any(|finding| finding.check == "log-matching" && finding.outcome() == Violated);
        assert_eq!((results.stopped_at.is_some(), violated), (is_rewritten, !is_rewritten));
    }
}

/// Found by the random plan migration-2026123100379.
#[test]
fn the_checks_stop_if_a_new_leader_has_a_rewritten_epoch_at_other_offsets() {
    for leader_has_epoch in [true, false] {
        let mut trace = committed();
        trace.elect(Some(0), 1, &[0, 1, 2]).lead(0, 1, 2);
        trace.write(0, if leader_has_epoch { &[1] } else { &[] }, batch(2, 2, 1, 2));
        trace.crash(0, CrashMode::Power).open(0, 1, &[]).register(0).control_request(0, 1).lead(0, 1, 0);
        trace.write(0, &[], batch(0, 2, 1, 7)).elect(Some(1), 2, &[1, 2]).lead(1, 2, 4);
        assert_eq!(trace.finish().stopped_at.is_some(), leader_has_epoch);
    }
}

#[test]
fn a_high_watermark_falls_within_an_epoch_only_after_a_restart_and_only_below_the_leaders_start() {
    for (has_restarted, start, expected) in [(true, 4, Held), (false, 4, Violated), (true, 2, Violated)] {
        let mut trace = committed();
        let batches = [batch(0, 2, 0, 1), batch(2, 2, 0, 2)];
        trace.write(0, &[1, 2], batches[1]).commit(0, 0, 2, 4);
        if has_restarted {
            trace.crash(0, CrashMode::Process).open(0, 1, &batches).lead(0, 0, start);
        }
        trace.commit(0, 0, 0, 2);
        assert_eq!(trace.outcome("true-high-watermark-monotone"), expected, "{has_restarted} {start}");
    }
}

#[test]
fn a_dead_leader_is_replaced_within_a_session() {
    for is_replaced in [true, false] {
        let mut trace = started();
        trace
            .active(0, 1, false)
            .active(1, 2, true)
            .crash(0, CrashMode::Process)
            .wait(5_000)
            .expire_session(0);
        if is_replaced {
            trace.elect(Some(1), 1, &[1, 2]);
        }
        assert_eq!(trace.outcome_after_idling(40, "leader-elected") != Violated, is_replaced);
    }
}

#[test]
fn a_partition_needs_no_election_only_while_its_first_state_is_unannounced() {
    for is_resent in [true, false] {
        let mut trace = started();
        trace.active(0, 1, false).active(1, 2, true).abandon_write(is_resent);
        trace.crash(0, CrashMode::Process).wait(5_000).expire_session(0);
        assert_eq!(trace.outcome_after_idling(40, "leader-elected") != Violated, is_resent);
    }
}

/// Found by the random plan migration-7011.
#[test]
fn a_replica_is_offline_if_a_failed_directory_kept_the_broker_from_opening_it() {
    for is_opened in [false, true] {
        let mut trace = started();
        trace.active(0, 1, false).active(1, 2, true).elect(None, 1, &[2]).crash(2, CrashMode::Process);
        if is_opened {
            trace.open(2, 1, &[]);
        } else {
            trace.world(2, WorldEvent::Started { incarnation: 1 });
        };
        let path = "/b".to_owned();
        let reason = "failed to open its logs".to_owned();
        trace.node(2, Observation::LogDirFailed { path, reason, logs: Vec::new() });
        trace.register(2).control_request(2, 2);
        assert_eq!(trace.outcome_after_idling(40, "leader-elected") == Violated, is_opened);
    }
}

/// Found by the random plan migration-8425.
#[test]
fn a_new_partition_may_be_missing_from_metadata_only_if_none_of_its_brokers_was_live() {
    for (replica, is_partial) in [(2, true), (1, false)] {
        let mut trace = started();
        trace
            .expire_session(2)
            .create("new", TopicId::from_u128(78), 1)
            .update_metadata(0, 1, true)
            .register(2);
        let log = LogId { partition: TopicPartition::new("new", 1), topic_id: TopicId::from_u128(78) };
        let state = PartitionSnapshot { replicas: nodes(&[replica]), ..trace.registration() };
        trace.commit_metadata(MetadataEvent::PartitionChanged { log, election: Election::Clean, state });
        assert_eq!(trace.model().partial_topics().contains_key("new"), is_partial);
    }
}

#[test]
fn a_resent_write_explains_only_the_previous_state_in_the_caches_of_its_controller() {
    for (case, expected) in [("resent", Held), ("no lost connection", Violated), ("new controller", Violated)]
    {
        let mut trace = started();
        for host in 0..3 {
            trace.update_metadata(host, 1, true);
        }
        trace.follow(1, 0, 0).follow(2, 0, 0);
        trace.elect(Some(0), 0, &[0, 1]).abandon_write(case != "no lost connection");
        if case == "new controller" {
            trace.active(0, 1, false).active(1, 2, true);
        }
        assert_eq!(trace.outcome_after_idling(90, "broker-views-converge"), expected, "{case}");
    }
}

#[test]
fn enabling_unclean_elections_elects_a_leader_at_once() {
    for (enabled, is_violated) in [("true", true), ("false", false)] {
        let topic = AlterTarget::Topic("orders".to_owned());
        let mut trace = started_with(config().with_change(topic, "unclean.leader.election.enable", enabled));
        trace
            .elect(Some(1), 1, &[1])
            .crash(1, CrashMode::Process)
            .elect(None, 2, &[1])
            .fire_admin_fault(CONFIGURE);
        trace.commit_setting("unclean.leader.election.enable", Some(enabled));
        assert_eq!(trace.outcome_after_idling(90, "leader-elected") == Violated, is_violated);
    }
}

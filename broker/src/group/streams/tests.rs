//! Tests of a streams group, driven by its members' requests to the coordinator.

use proptest::prelude::*;

use super::assignor::{MemberSpec, assign};
use crate::collections::VecSet;
use crate::group::tests::{Harness, topic};
use crate::metadata::{FeatureLevelRecord, STREAMS_VERSION};
use crate::time::Duration;
use crate::timing::ProcessTiming;
use crate::wire::streams::*;
use crate::wire::{ApiKey, ErrorCode, Response};

fn tasks(numbers: &[i32]) -> Tasks {
    numbers.iter().map(|number| ("0".into(), *number)).collect()
}

fn assignment(active: &[i32], standby: &[i32]) -> TaskAssignment {
    TaskAssignment { active: tasks(active), standby: tasks(standby) }
}

fn internal(name: &str) -> Vec<TopicInfo> {
    vec![TopicInfo { name: name.into(), ..TopicInfo::default() }]
}

/// Returns a subtopology that counts the records in the two partitions of `orders`.
fn counting() -> Subtopology {
    let id = "0".into();
    let source_topics = vec!["orders".into()];
    Subtopology { id, source_topics, state_changelog_topics: internal("counts"), ..Subtopology::default() }
}

struct App {
    harness: Harness,
    subtopologies: Vec<Subtopology>,
    /// The internal topics that the last heartbeat asked to create.
    missing: Vec<(String, i32)>,
}

impl App {
    fn new(subtopologies: Vec<Subtopology>, standbys: i32) -> App {
        let mut app = App { harness: Harness::new(), subtopologies, missing: Vec::new() };
        let config = &mut app.harness.coordinator.groups.config;
        config.group_streams_standby_replicas = standbys;
        config.group_streams_assignment_interval = Duration::ZERO;
        config.group_streams_initial_rebalance_delay = Duration::ZERO;
        app.harness.apply(&[FeatureLevelRecord { name: STREAMS_VERSION.into(), level: 1 }.into()]);
        app
    }

    fn counting(standbys: i32) -> App {
        let mut app = App::new(vec![counting()], standbys);
        app.harness.apply(&topic("counts", 3, 2));
        app
    }

    /// Sends a heartbeat. Each member runs in its own process.
    fn heartbeat(
        &mut self,
        member: &str,
        epoch: i32,
        owned: Option<TaskAssignment>,
    ) -> StreamsGroupHeartbeatResponse {
        let owned = owned.or((epoch == 0).then(TaskAssignment::default));
        let request = StreamsGroupHeartbeatRequest {
            group_id: "app".into(),
            member_id: member.into(),
            member_epoch: epoch,
            rebalance_timeout_ms: 10_000,
            topology: (epoch == 0).then(|| Topology { epoch: 0, subtopologies: self.subtopologies.clone() }),
            process_id: Some(member.into()),
            warmup_tasks: owned.as_ref().map(|_| Tasks::new()),
            active_tasks: owned.clone().map(|owned| owned.active),
            standby_tasks: owned.map(|owned| owned.standby),
            ..Default::default()
        };
        let to = self.harness.to(ApiKey::StreamsGroupHeartbeat, 0);
        let mut missing = Vec::new();
        self.harness.call(|groups, context| missing = groups.handle(to, request.into(), "c", context));
        self.missing = missing.iter().map(|topic| (topic.name.to_string(), topic.partitions)).collect();
        self.harness.set_leadership(Some(1));
        match self.harness.responses.pop() {
            Some(Response::StreamsGroupHeartbeat(response)) => *response,
            other => panic!("{other:?}"),
        }
    }

    /// Sends a heartbeat and returns the member's epoch, and its assignment if the response has one.
    fn epoch_and_tasks(
        &mut self,
        member: &str,
        epoch: i32,
        owned: Option<TaskAssignment>,
    ) -> (i32, Option<TaskAssignment>) {
        let response = self.heartbeat(member, epoch, owned);
        assert_eq!(response.error_code, 0);
        let assignment = response.active_tasks.zip(response.standby_tasks);
        (response.member_epoch, assignment.map(|(active, standby)| TaskAssignment { active, standby }))
    }

    fn status(&mut self, member: &str, epoch: i32) -> Vec<i8> {
        self.heartbeat(member, epoch, None).status.into_iter().flatten().map(|status| status.code).collect()
    }

    fn wait(&mut self, seconds: u64) {
        self.harness.now += Duration::from_secs(seconds);
        self.harness.call(|groups, context| groups.handle_timer(context));
    }
}

#[test]
fn tasks_are_assigned_once_source_and_internal_topics_exist() {
    let first = Subtopology {
        source_topics: vec!["clicks".into()],
        repartition_sink_topics: vec!["by-shop".into()],
        ..counting()
    };
    let second = Subtopology {
        id: "1".into(),
        repartition_source_topics: internal("by-shop"),
        ..Subtopology::default()
    };
    let mut app = App::new(vec![second, first], 0);
    assert_eq!((app.status("a", 0), app.missing.len()), (vec![Status::MISSING_SOURCE_TOPICS], 0));
    app.harness.apply(&topic("clicks", 3, 3));
    assert_eq!(app.status("a", 2), [Status::MISSING_INTERNAL_TOPICS]);
    assert_eq!(app.missing, [("by-shop".to_owned(), 3), ("counts".to_owned(), 3)]);
    app.harness.apply(&[topic("by-shop", 4, 3), topic("counts", 5, 3)].concat());
    assert_eq!(app.epoch_and_tasks("a", 3, None).1.map(|assignment| assignment.active.len()), Some(6));
}

#[test]
fn mismatched_topics_are_reported_and_an_invalid_topology_is_rejected() {
    let mut app = App::new(vec![counting()], 0);
    app.harness.apply(&topic("counts", 3, 5));
    assert_eq!(app.status("a", 0), [Status::INCORRECTLY_PARTITIONED_TOPICS]);
    let joined = vec![CopartitionGroup { source_topics: vec![0, 1], ..Default::default() }];
    let join = Subtopology {
        source_topics: vec!["orders".into(), "shops".into()],
        copartition_groups: joined,
        ..counting()
    };
    let mut app = App::new(vec![join], 0);
    app.harness.apply(&topic("shops", 3, 1));
    assert_eq!(app.status("a", 0), [Status::INCORRECTLY_PARTITIONED_TOPICS]);
    let transient = Subtopology { repartition_source_topics: internal("by-shop"), ..counting() };
    let rejected = App::new(vec![transient], 0).heartbeat("a", 0, None);
    assert_eq!(rejected.error_code, ErrorCode::StreamsInvalidTopology.code());
}

#[test]
fn a_task_is_revoked_before_it_is_reassigned_and_keeps_its_stores() {
    let mut app = App::counting(1);
    assert_eq!(app.epoch_and_tasks("a", 0, None), (2, Some(assignment(&[0, 1], &[]))));
    assert_eq!(app.epoch_and_tasks("b", 0, None), (3, Some(assignment(&[], &[0]))));
    assert_eq!(app.epoch_and_tasks("a", 2, None), (2, Some(assignment(&[0], &[1]))));
    assert_eq!(app.epoch_and_tasks("b", 3, None), (3, None), "a has not acknowledged the revocation");
    assert_eq!(app.epoch_and_tasks("a", 2, Some(assignment(&[0], &[1]))), (3, None));
    assert_eq!(app.epoch_and_tasks("b", 3, None), (3, Some(assignment(&[1], &[0]))));
}

#[test]
fn a_member_that_reports_other_tasks_is_not_sent_its_assignment_again() {
    let mut app = App::counting(0);
    let both_tasks = assignment(&[0, 1], &[]);
    assert_eq!(app.epoch_and_tasks("a", 0, None), (2, Some(both_tasks.clone())));
    assert_eq!(app.epoch_and_tasks("a", 2, Some(TaskAssignment::default())), (2, None));
    assert_eq!(app.epoch_and_tasks("a", 2, Some(both_tasks)), (2, None));
}

#[test]
fn the_next_coordinator_loads_the_group_and_expires_silent_members() {
    let mut app = App::counting(0);
    app.epoch_and_tasks("a", 0, None);
    app.epoch_and_tasks("b", 0, None);
    app.harness.set_leadership(None);
    app.harness.set_leadership(Some(1));
    app.wait(30);
    assert_eq!(app.epoch_and_tasks("b", 3, None), (3, None));
    app.wait(20);
    assert_eq!(app.epoch_and_tasks("b", 3, None), (4, Some(assignment(&[0, 1], &[]))));
    assert_eq!(app.heartbeat("a", 2, None).error_code, ErrorCode::UnknownMemberId.code());
}

#[test]
fn a_member_that_does_not_revoke_in_time_is_removed() {
    let mut app = App::counting(0);
    app.epoch_and_tasks("a", 0, None);
    app.epoch_and_tasks("b", 0, None);
    app.epoch_and_tasks("a", 2, None);
    app.wait(11);
    assert_eq!(app.heartbeat("a", 2, None).error_code, ErrorCode::UnknownMemberId.code());
}

#[test]
fn the_first_assignment_waits_for_the_initial_rebalance_delay() {
    let mut app = App::counting(0);
    app.harness.coordinator.groups.config.group_streams_initial_rebalance_delay = Duration::from_secs(3);
    assert_eq!([app.status("a", 0), app.status("b", 0)], [[Status::ASSIGNMENT_DELAYED]; 2]);
    app.wait(3);
    assert_eq!(app.epoch_and_tasks("a", 1, None), (3, Some(assignment(&[0], &[]))));
}

#[test]
fn an_older_epoch_may_commit_only_tasks_owned_since_then() {
    let mut app = App::counting(0);
    app.epoch_and_tasks("a", 0, None);
    app.epoch_and_tasks("b", 0, None);
    app.epoch_and_tasks("a", 2, Some(assignment(&[0], &[])));
    let coordinator_partition =
        app.harness.coordinator.groups.coordinator_partition("app", &app.harness.image).unwrap();
    let group = app.harness.coordinator.groups.streams_group(coordinator_partition, "app").unwrap();
    let may = |epoch, number| group.check_commit("a", epoch, 9, [("orders", number)].into_iter()).is_ok();
    assert_eq!([may(3, 0), may(2, 0), may(1, 0), may(2, 1), may(4, 0)], [true, true, false, false, false]);
}

#[test]
fn a_lost_task_is_assigned_to_a_member_that_has_its_state() {
    let all: Vec<_> = tasks(&[0, 1, 2]).into_iter().map(|task| (task, true)).collect();
    let assigned = [assignment(&[0], &[]), assignment(&[1], &[2])];
    let members = [("a", &assigned[0]), ("b", &assigned[1])].map(|(process, assigned)| MemberSpec {
        process,
        assigned,
        offsets: &[],
    });
    assert_eq!(
        assign(&all, &members, 0, ProcessTiming::REGULAR),
        [assignment(&[0], &[]), assignment(&[1, 2], &[])]
    );
}

#[test]
fn the_seed_decides_which_process_gets_a_new_task() {
    let all: Vec<_> = tasks(&[0]).into_iter().map(|task| (task, true)).collect();
    let assigned = &TaskAssignment::default();
    let members = ["a", "b", "c"].map(|process| MemberSpec { process, assigned, offsets: &[] });
    let owner = |timing| assign(&all, &members, 0, timing).iter().position(|tasks| !tasks.active.is_empty());
    assert_eq!(owner(ProcessTiming::REGULAR), Some(0));
    let seen: VecSet<_> = (0..20).filter_map(|seed| owner(ProcessTiming::started(seed))).collect();
    assert_eq!(seen.len(), 3);
}

proptest! {
    #[test]
    fn every_task_runs_once_evenly_and_no_process_has_one_twice(
        processes in prop::collection::vec("[abc]", 1..6),
        owners in prop::collection::vec((0..8_usize, 0..8_usize), 0..12),
        standbys in 0..3_usize,
        seed: u64,
    ) {
        let all: Vec<(Task, bool)> = (0..owners.len() as i32).map(|n| (("0".into(), n), true)).collect();
        let mut assigned = vec![TaskAssignment::default(); 8];
        for ((task, _), (runner, keeper)) in all.iter().zip(&owners) {
            assigned[*runner].active.insert(task.clone());
            assigned[*keeper].standby.insert(task.clone());
        }
        let members: Vec<_> = processes.iter().zip(&assigned).map(|(process, assigned)| MemberSpec { process, assigned, offsets: &[] }).collect();
        let assignments = assign(&all, &members, standbys, ProcessTiming::started(seed));
        let distinct = |names: Vec<&String>| names.into_iter().collect::<std::collections::BTreeSet<_>>().len();
        let wanted = (1 + standbys).min(distinct(processes.iter().collect()));
        for (task, _) in &all {
            prop_assert_eq!(assignments.iter().filter(|assignment| assignment.active.contains(task)).count(), 1);
            let holders = processes.iter().zip(&assignments).filter(|(_, assignment)| (&assignment.active | &assignment.standby).contains(task));
            let holders: Vec<_> = holders.map(|(process, _)| process).collect();
            prop_assert_eq!((holders.len(), distinct(holders)), (wanted, wanted));
        }
        let counts = || assignments.iter().map(|assignment| assignment.active.len());
        if distinct(processes.iter().collect()) == processes.len() {
            prop_assert!(counts().max().unwrap() - counts().min().unwrap() <= 1, "{assignments:?}");
        }
    }
}

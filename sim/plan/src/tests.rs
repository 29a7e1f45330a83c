//! Tests of planning: what a seed determines, and what an edit of the scenario leaves unchanged.

use scenarios::model::*;

use super::*;
use crate::fixture::{fault, scenario};
use crate::seed::Seed;

fn plan(scenario: &Scenario, seed: u64) -> Plan {
    Plan::from_scenario(scenario, "blake3:0", Seed(seed)).unwrap()
}

#[test]
fn the_same_seed_gives_the_same_plan_and_another_seed_another() {
    assert_eq!(plan(&scenario(), 1), plan(&scenario(), 1));
    assert_eq!(plan(&scenario(), 1).digest(), plan(&scenario(), 1).digest());
    assert_ne!(plan(&scenario(), 1).faults, plan(&scenario(), 2).faults);
}

#[test]
fn an_added_fault_changes_no_other_sample() {
    let mut more = scenario();
    more.faults.insert(0, fault("another", Value::Uniform { min: Micros(1), max: Micros(1 << 40) }));
    more.chaos.pause = Some(ChaosPause {
        targets: vec![(Target::Brokers, 1)],
        mean_every: Micros::from_secs(9),
        hold: Distribution::constant(Micros::from_secs(1)),
        span: Span::default(),
    });
    let before = plan(&scenario(), 5);
    let after = plan(&more, 5);
    for fault in &before.faults {
        assert_eq!(after.faults.iter().find(|f| f.id == fault.id), Some(fault));
    }
    assert_eq!((before.hosts, before.producers), (after.hosts, after.producers));
}

#[test]
fn a_changed_random_fault_keeps_its_time() {
    let mut power = scenario();
    power.chaos.crash.as_mut().unwrap().mode = vec![(CrashMode::Power, 1), (CrashMode::Process, 1)];
    let times = |plan: &Plan| plan.faults.iter().map(|f| f.trigger.clone()).collect::<Vec<_>>();
    assert_eq!(times(&plan(&scenario(), 3)), times(&plan(&power, 3)));
}

#[test]
fn random_faults_fall_within_the_run_at_the_requested_rate() {
    let fault_count: usize = (0..50).map(|seed| plan(&scenario(), seed).faults.len() - 1).sum();
    assert!((500..700).contains(&fault_count), "{fault_count} faults in 50 x 120 s at one in 10 s");
    for fault in plan(&scenario(), 1).faults.iter().filter(|fault| fault.is_chaos) {
        assert!(matches!(fault.trigger, PlannedTrigger::At { at_us } if at_us < 120_000_000), "{fault:?}");
    }
}

#[test]
fn a_swarm_that_enables_nothing_has_no_random_faults() {
    let mut fault_free = scenario();
    fault_free.swarm.enable_each = Ppm(0);
    assert!(plan(&fault_free, 1).faults.iter().all(|fault| !fault.is_chaos));
}

#[test]
fn random_faults_at_injection_points_keep_their_time_and_details() {
    let mut waiting = scenario();
    waiting.swarm.at_points = Ppm(500_000);
    let timed = plan(&scenario(), 3);
    let mixed = plan(&waiting, 3);
    let mut waits = 0;
    for (timed_fault, mixed_fault) in
        timed.faults.iter().zip(&mixed.faults).filter(|(timed_fault, _)| timed_fault.is_chaos)
    {
        assert_eq!(
            (&timed_fault.id, &timed_fault.action, timed_fault.hold_us),
            (&mixed_fault.id, &mixed_fault.action, mixed_fault.hold_us)
        );
        let PlannedTrigger::At { at_us } = timed_fault.trigger else { panic!("{timed_fault:?}") };
        match &mixed_fault.trigger {
            PlannedTrigger::On { from_us, .. } => {
                waits += 1;
                assert_eq!(*from_us, Some(at_us));
            }
            trigger => assert_eq!(*trigger, timed_fault.trigger),
        }
    }
    assert!(waits > 0 && waits < timed.faults.len() - 1, "{waits} of {}", timed.faults.len() - 1);
}

#[test]
fn a_plan_survives_json() {
    let plan = plan(&scenario(), 9);
    let back: Plan = serde_json::from_str(&plan.to_json()).unwrap();
    assert_eq!(back, plan);
    assert_eq!(back.digest(), plan.digest());
}

#[test]
fn hosts_have_names_and_places() {
    let mut isolated = scenario();
    isolated.cluster.mode = Value::Fixed(Mode::Isolated);
    let plan = plan(&isolated, 1);
    let names: Vec<&str> = plan.hosts.iter().map(|host| host.name.as_str()).collect();
    let nodes = ["broker-0", "broker-1", "broker-2", "controller-0", "controller-1", "controller-2"];
    assert_eq!(names[..6], nodes);
    assert_eq!(names[6..], ["setup", "p-0", "p-1", "verifier-orders"]);
    assert_eq!(plan.node(broker::ids::NodeId(3001)), Some(HostId(4)));
    assert_eq!(plan.racks["a"], [HostId(0), HostId(1)]);
    assert_eq!(plan.hosts[1].rack.as_deref(), Some("a"));
    assert_eq!(*plan.hosts[4].config, ConfigMap::new());
}

#[test]
fn kip_966_the_first_controller_sets_the_cluster_wide_min_insync_replicas() {
    let entry = |value: &str| ("min.insync.replicas".to_string(), value.to_string());
    let of_broker = |mode, level, of_controllers: Option<&str>| {
        let mut scenario = scenario();
        scenario.cluster.mode = Value::Fixed(mode);
        scenario.cluster.features.insert("eligible.leader.replicas.version".into(), level);
        scenario.broker_config.extend([entry("2")]);
        scenario.controller_config.extend(of_controllers.map(entry));
        plan(&scenario, 1).hosts[1].config.get("min.insync.replicas").cloned()
    };
    assert_eq!(of_broker(Mode::Isolated, 1, None), None);
    assert_eq!(of_broker(Mode::Isolated, 1, Some("3")).as_deref(), Some("3"));
    assert_eq!(of_broker(Mode::Combined, 1, None).as_deref(), Some("2"));
    assert_eq!(of_broker(Mode::Isolated, 0, None).as_deref(), Some("2"), "without eligible leader replicas");
}

#[test]
fn an_impossible_plan_is_rejected_with_a_specific_error() {
    let refuse = |change: fn(&mut Scenario)| {
        let mut scenario = scenario();
        change(&mut scenario);
        Plan::from_scenario(&scenario, "", Seed(1)).unwrap_err().to_string()
    };
    let error = refuse(|s| s.topics[0].replication_factor = Value::Fixed(4));
    assert_eq!(error, "topic orders has replication factor 4, but there are 3 brokers");
    let error = refuse(|s| s.topics[0].assignment = Some(vec![vec![0, 7]]));
    assert_eq!(error, "topic orders is assigned to broker 7, which this seed's cluster does not have");
    let error = refuse(|s| s.defects = vec!["nonsense".into()]);
    assert_eq!(error, "unknown defect nonsense");
    let error = refuse(|s| s.cluster.controllers = Some(Value::Fixed(4)));
    assert!(error.contains("isolated"), "{error}");
}

#[test]
fn observers_are_controllers_after_the_others_and_do_not_vote() {
    for (mode, own_nodes) in [(Mode::Combined, 1), (Mode::Isolated, 4)] {
        let mut scenario = scenario();
        scenario.cluster.mode = Value::Fixed(mode);
        scenario.cluster.observers = Value::Fixed(1);
        let plan = Plan::from_scenario(&scenario, "", Seed(1)).unwrap();
        let controllers = plan.controllers();
        let voters = plan.voters();
        assert_eq!(
            (controllers.len(), &controllers[..3], &controllers[3..]),
            (4, &voters[..], &plan.observers[..])
        );
        assert_eq!(plan.host_name(controllers[3]), "controller-3");
        let is_alone = |host: &&HostId| !plan.brokers().contains(host);
        assert_eq!(controllers.iter().filter(is_alone).count(), own_nodes, "{mode:?}");
    }
}

#[test]
fn members_that_transform_are_numbered_after_the_producers() {
    let mut scenario = scenario();
    let copies = Topic { name: "copies".into(), ..scenario.topics[0].clone() };
    scenario.topics.push(copies);
    scenario.transforms.push(Transform {
        processing_per_record: None,
        standby: false,
        poison: None,
        slow_record: None,
        client: Default::default(),
        keys: None,
        name: "copy".into(),
        members: Value::Fixed(2),
        from: "orders".into(),
        to: "copies".into(),
        group: "copiers".into(),
        is_static: false,
        transactional_id: None,
        processing: None,
        config: ConfigMap::new(),
        span: Span::default(),
    });
    let plan = Plan::from_scenario(&scenario, "", Seed(1)).unwrap();
    let transforms: Vec<_> = plan.members.iter().filter_map(|member| member.transform.as_ref()).collect();
    let ids: Vec<(u32, &str)> =
        transforms.iter().map(|transform| (transform.number, &*transform.transactional_id)).collect();
    assert_eq!(ids, [(3, "copy-0"), (4, "copy-1")], "after two producers");
    let isolation = |topic: &str| {
        let reader = plan.consumers.iter().find(|consumer| consumer.topic == topic);
        reader.and_then(|reader| reader.config.get("isolation.level")).map(String::as_str)
    };
    assert_eq!((isolation("orders"), isolation("copies")), (None, Some("read_committed")));
}

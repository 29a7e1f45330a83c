//! Tests of both placers.

use crate::collections::{VecMap, VecSet};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::*;
use crate::ids::Uuid;
use crate::metadata::{MetadataDelta, RegisterBrokerRecord, TopicRecord};

/// Returns an image with the given brokers, each as (id, rack, fenced).
fn cluster(brokers: &[(i32, &str, bool)]) -> MetadataImage {
    let mut image = MetadataImage::default();
    for (id, rack, fenced) in brokers {
        let record = RegisterBrokerRecord {
            is_migrating_zk_broker: false,
            broker_id: NodeId(*id),
            incarnation_id: Uuid::from_u128(1),
            broker_epoch: 1,
            endpoints: vec![],
            features: VecMap::new(),
            rack: Some(rack.to_string()).filter(|rack| !rack.is_empty()),
            fenced: *fenced,
            in_controlled_shutdown: false,
            log_dirs: vec![],
            cordoned_log_dirs: Vec::new(),
        };
        image.apply(i64::from(*id), &record.into(), &mut MetadataDelta::default());
    }
    image
}

fn placed(image: &MetadataImage, partitions: i32, factor: i16, seed: u64) -> Vec<Vec<i32>> {
    let all =
        Placer::KRaft.place(image, None, partitions, factor, &mut ChaCha8Rng::seed_from_u64(seed)).unwrap();
    all.into_iter().map(|replicas| replicas.into_iter().map(|n| n.0).collect()).collect()
}

#[test]
fn kip_36_no_two_replicas_share_a_rack_while_racks_suffice() {
    let image =
        cluster(&[(1, "a", false), (2, "a", false), (3, "b", false), (4, "b", false), (5, "c", true)]);
    let rack = |id: &i32| image.broker(NodeId(*id)).and_then(|b| b.rack.clone());
    for seed in 0..20 {
        let all = placed(&image, 12, 3, seed);
        for replicas in &all {
            let racks: VecSet<_> = replicas.iter().map(rack).collect();
            assert_eq!(racks.len(), 3, "{replicas:?}");
            assert_ne!(replicas[0], 5, "a fenced broker does not lead");
        }
        let leaders: VecSet<i32> = all.iter().map(|replicas| replicas[0]).collect();
        assert_eq!(leaders, [1, 2, 3, 4].into_iter().collect(), "every live broker leads a partition");
    }
}

#[test]
fn more_replicas_than_racks_are_spread_evenly() {
    let image = cluster(&[(1, "a", false), (2, "a", false), (3, "b", false), (4, "b", false)]);
    for replicas in placed(&image, 8, 4, 3) {
        assert_eq!(replicas.iter().collect::<VecSet<_>>().len(), 4);
        assert_ne!(replicas[0] <= 2, replicas[1] <= 2, "{replicas:?}: the first two are in two racks");
    }
}

#[test]
fn without_racks_the_first_round_is_round_robin() {
    let image = cluster(&[(1, "", false), (2, "", false), (3, "", false), (4, "", true)]);
    let all = placed(&image, 3, 4, 0);
    for (before, after) in all.iter().zip(&all[1..]) {
        assert_eq!(after[0], before[1], "each partition starts one broker further");
    }
    assert!(all.iter().all(|replicas| replicas[3] == 4), "the fenced broker is placed last");
}

/// Returns a cluster with a broker for each letter of `racks`, in the notation of `kafka.tsv`.
fn layout(racks: &str) -> MetadataImage {
    let names: Vec<_> = racks.chars().map(|rack| rack.to_lowercase().to_string().replace('-', "")).collect();
    let brokers = (0..).zip(&names).zip(racks.chars());
    cluster(&brokers.map(|((id, name), rack)| (id, name.as_str(), rack.is_uppercase())).collect::<Vec<_>>())
}

/// Returns the figures of `kafka.tsv` for some partitions.
fn figures(partitions: &[Vec<NodeId>]) -> [usize; 5] {
    let mut sets = VecSet::new();
    let mut pairs = VecSet::new();
    let mut successors = VecSet::new();
    let mut led = [0; 16];
    let mut held = [0; 16];
    for replicas in partitions {
        sets.insert(replicas.iter().map(|id| 1 << id.0).sum::<u32>());
        if let [NodeId(0), next, ..] = replicas[..] {
            successors.insert(next);
        }
        led[replicas[0].0 as usize] += 1;
        for replica in replicas {
            held[replica.0 as usize] += 1;
            for other in replicas.iter().filter(|other| *other < replica) {
                pairs.insert((replica, other));
            }
        }
    }
    let most = |counts: [usize; 16]| counts.into_iter().max().unwrap();
    [sets.len(), pairs.len(), successors.len(), most(led), most(held)]
}

#[test]
fn both_placers_have_the_distributions_of_kafka() {
    const SAMPLES: u32 = 200;
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    for row in include_str!("kafka.tsv").lines().filter(|line| !line.starts_with('#')) {
        let cells: Vec<_> = row.split('\t').collect();
        let placer = if cells[0] == "kraft" { Placer::KRaft } else { Placer::ZooKeeper };
        let image = layout(cells[1]);
        let partitions = cells[2].parse().unwrap();
        let factor = cells[3].parse().unwrap();
        let mut topic = |()| placer.place(&image, None, partitions, factor, &mut rng).unwrap();
        let samples: Vec<_> = (0..SAMPLES).map(|_| figures(&[(); 4].map(&mut topic).concat())).collect();
        for (column, expected) in cells[4..].iter().enumerate() {
            let values = || samples.iter().map(|sample| sample[column] as f64);
            let mean = values().sum::<f64>() / f64::from(SAMPLES);
            let standard_error =
                values().map(|value| (value - mean).powi(2)).sum::<f64>().sqrt() / f64::from(SAMPLES);
            let distance = (mean - expected.parse::<f64>().unwrap()).abs();
            assert!(distance <= 4.0 * standard_error + 0.03, "{row}: expected {expected}, got {mean}");
        }
    }
}

#[test]
fn zookeeper_mode_adds_partitions_from_the_leader_of_the_first() {
    let mut image = layout("-----");
    let topic_id = Uuid::from_u128(7);
    image.apply(10, &TopicRecord { name: "t".into(), topic_id }.into(), &mut MetadataDelta::default());
    let first = crate::controller::topics::initial_partition_record(&image, topic_id, 0, &[2, 3].map(NodeId));
    image.apply(11, &first.into(), &mut MetadataDelta::default());
    let added =
        Placer::ZooKeeper.place(&image, image.topic_by_name("t"), 5, 2, &mut ChaCha8Rng::seed_from_u64(1));
    assert_eq!(added.unwrap(), [[3, 1], [4, 2], [0, 3], [1, 4], [2, 1]].map(|replicas| replicas.map(NodeId)));
}

#[test]
fn only_kraft_places_replicas_if_some_brokers_have_no_rack() {
    let place = |placer: Placer| placer.place(&layout("ab-"), None, 1, 2, &mut ChaCha8Rng::seed_from_u64(1));
    assert!(place(Placer::KRaft).is_ok());
    assert_eq!(place(Placer::ZooKeeper).unwrap_err().code, ErrorCode::UnknownServerError);
}

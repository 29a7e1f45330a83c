//! Periodic unclean leader election for leaderless partitions (`unclean.leader.election.enable`).

use super::ControllerContext;
use super::elections::{PartitionChangeBuilder, effective_topic_config};
use crate::metadata::MetadataRecord;

/// Returns the records that elect an unclean leader for each leaderless partition whose topic allows it. This
/// covers topics on which unclean election was enabled after the leader was lost. Source:
/// `ReplicationControlManager.maybeElectUncleanLeaders`, KIP-966.
pub(super) fn elect_unclean_leaders(context: ControllerContext<'_>) -> Vec<MetadataRecord> {
    let is_allowed = |topic: &str| effective_topic_config(context, topic).unclean_leader_election;
    let leaderless = context.image.partitions().filter(|(_, _, p)| p.leader.is_none());
    leaderless
        .filter(|(topic, _, _)| is_allowed(&topic.name))
        .filter_map(|(topic, number, partition)| {
            PartitionChangeBuilder::new(context, topic, number, partition)
                .build(|n| context.image.is_active(n))
        })
        .map(MetadataRecord::from)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::BrokerConfig;
    use crate::controller::elections::registration;
    use crate::defects::DefectSet;
    use crate::ids::{NodeId, Uuid};
    use crate::metadata::{
        Endpoint, MetadataDelta, MetadataImage, PartitionChangeRecord, RegisterBrokerRecord, TopicImage,
    };

    fn broker(id: i32) -> MetadataRecord {
        RegisterBrokerRecord {
            is_migrating_zk_broker: false,
            broker_id: NodeId(id),
            incarnation_id: Uuid::from_u128(1),
            broker_epoch: 1,
            endpoints: Vec::<Endpoint>::new(),
            features: Default::default(),
            rack: None,
            fenced: false,
            in_controlled_shutdown: false,
            log_dirs: vec![],
            cordoned_log_dirs: Vec::new(),
        }
        .into()
    }

    #[test]
    fn only_leaderless_partitions_with_unclean_election_enabled_get_a_leader() {
        let mut image = MetadataImage::default();
        image.apply(0, &broker(2), &mut MetadataDelta::default());
        let id = Uuid::from_u128(5);
        let partitions = [(0, registration(&[1, 2], &[1], None)), (1, registration(&[1, 2], &[2], Some(2)))];
        image
            .topics
            .insert(id, TopicImage { name: "t".into(), id, partitions: partitions.into_iter().collect() });
        let elected = |unclean_leader_election| {
            let settings = BrokerConfig { unclean_leader_election, ..BrokerConfig::default() };
            elect_unclean_leaders(ControllerContext {
                image: &image,
                node_id: None,
                settings: &settings,
                defects: &DefectSet::none(),
            })
        };
        assert_eq!(elected(false), []);
        let [MetadataRecord::PartitionChange(PartitionChangeRecord { partition: 0, leader, .. })] =
            &elected(true)[..]
        else {
            panic!("{:?}", elected(true))
        };
        assert_eq!(*leader, Some(Some(NodeId(2))));
    }
}

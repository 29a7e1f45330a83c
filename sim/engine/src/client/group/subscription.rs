//! Encoding of the subscriptions and assignments that members exchange through the coordinator
//! (`ConsumerProtocol`).

use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::TopicPartition;
use broker::wire::messages::consumer_protocol_assignment::TopicPartition as AssignedTopic;
use broker::wire::messages::consumer_protocol_subscription::TopicPartition as OwnedTopic;
use broker::wire::messages::join_group_response::JoinGroupResponseMember;
use broker::wire::messages::{ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicName};
use broker::wire::{StrBytes, decode_versioned, encode_versioned};
use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::Assignor;

/// The subscription version, which includes owned partitions, their generation (KIP-792) and the rack.
pub(super) const SUBSCRIPTION_VERSION: i16 = 3;
/// The version of an assignment: partitions by topic.
pub(super) const ASSIGNMENT_VERSION: i16 = 0;

pub(super) fn text(value: &str) -> StrBytes {
    StrBytes::from_string(value.to_owned())
}

/// A member's assigned partitions and the generation of that assignment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberAssignment {
    /// The generation in which the partitions were assigned; -1 if there is none.
    pub generation: i32,
    /// The assigned partitions.
    pub partitions: VecSet<TopicPartition>,
}

impl MemberAssignment {
    /// Returns the empty assignment of a consumer that has never joined a group.
    pub fn empty() -> MemberAssignment {
        MemberAssignment { generation: -1, partitions: VecSet::new() }
    }
}

/// A member as assignors see it. Members are ordered by instance id if static, else by member id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subscriber {
    /// `group.instance.id`, or else `member.id`.
    pub order: Arc<str>,
    /// `member.id`.
    pub id: Arc<str>,
    /// The subscribed topics.
    pub topics: VecSet<Arc<str>>,
    /// The partitions that the member claims to own, or, for [`Assignor::Sticky`], owned last.
    pub claim: MemberAssignment,
}

/// Encodes a member's subscription to `topics` for this assignor. `owned` is what it reads now; `last` is its
/// last assignment.
pub(super) fn subscription(
    assignor: Assignor,
    topics: &[Arc<str>],
    owned: &VecSet<TopicPartition>,
    last: &MemberAssignment,
) -> Bytes {
    let user_data = match assignor {
        Assignor::Range | Assignor::RoundRobin => None,
        Assignor::Sticky => Some(sticky_data(last)),
        Assignor::CooperativeSticky => Some(Bytes::copy_from_slice(&last.generation.to_be_bytes())),
    };
    let owned = by_topic(owned).into_iter().map(|(topic, numbers)| {
        OwnedTopic::default().with_topic(TopicName(text(&topic))).with_partitions(numbers)
    });
    let message = ConsumerProtocolSubscription::default()
        .with_topics(topics.iter().map(|topic| text(topic)).collect())
        .with_user_data(user_data)
        .with_owned_partitions(owned.collect())
        .with_generation_id(last.generation);
    encode_versioned(SUBSCRIPTION_VERSION, &message).unwrap_or_default()
}

/// Decodes a member of a JoinGroup response. A malformed subscription counts as empty.
pub(super) fn subscriber(assignor: Assignor, member: &JoinGroupResponseMember) -> Subscriber {
    let message: ConsumerProtocolSubscription = decode_versioned(member.metadata.clone()).unwrap_or_default();
    let id: Arc<str> = Arc::from(member.member_id.as_str());
    let owned = message.owned_partitions.iter().flat_map(|topic| named(&topic.topic, &topic.partitions));
    let claim = match (assignor, message.user_data) {
        (Assignor::Sticky, Some(data)) => read_sticky_data(data).unwrap_or_else(MemberAssignment::empty),
        (Assignor::Sticky, None) => MemberAssignment::empty(),
        _ => MemberAssignment { generation: message.generation_id, partitions: owned.collect() },
    };
    Subscriber {
        order: member.group_instance_id.as_ref().map_or(id.clone(), |order| Arc::from(order.as_str())),
        id,
        topics: message.topics.iter().map(|topic| Arc::from(topic.as_str())).collect(),
        claim,
    }
}

/// Encodes a member's assignment.
pub(super) fn assignment(assigned_partitions: &VecSet<TopicPartition>) -> Bytes {
    let topics = by_topic(assigned_partitions).into_iter().map(|(topic, numbers)| {
        AssignedTopic::default().with_topic(TopicName(text(&topic))).with_partitions(numbers)
    });
    let message = ConsumerProtocolAssignment::default().with_assigned_partitions(topics.collect());
    encode_versioned(ASSIGNMENT_VERSION, &message).unwrap_or_default()
}

/// Decodes an assignment. A malformed one counts as empty.
pub(super) fn assigned(bytes: &Bytes) -> VecSet<TopicPartition> {
    let message: ConsumerProtocolAssignment = decode_versioned(bytes.clone()).unwrap_or_default();
    message.assigned_partitions.iter().flat_map(|topic| named(&topic.topic, &topic.partitions)).collect()
}

fn named<'a>(topic: &str, numbers: &'a [i32]) -> impl Iterator<Item = TopicPartition> + use<'a> {
    let topic: Arc<str> = Arc::from(topic);
    numbers.iter().map(move |number| TopicPartition::new(topic.clone(), *number))
}

fn by_topic(partitions: &VecSet<TopicPartition>) -> VecMap<Arc<str>, Vec<i32>> {
    let mut topics: VecMap<Arc<str>, Vec<i32>> = VecMap::new();
    for partition in partitions.iter() {
        topics.entry(partition.topic.clone()).or_default().push(partition.partition);
    }
    topics
}

/// Encodes the sticky assignor's user data: the last assignment and its generation (`StickyAssignorUserData`
/// version 1).
fn sticky_data(last: &MemberAssignment) -> Bytes {
    let mut data = BytesMut::new();
    let topics = by_topic(&last.partitions);
    data.put_i32(topics.len() as i32);
    for (topic, numbers) in topics {
        data.put_i16(topic.len() as i16);
        data.put_slice(topic.as_bytes());
        data.put_i32(numbers.len() as i32);
        for number in numbers {
            data.put_i32(number);
        }
    }
    data.put_i32(last.generation);
    data.freeze()
}

fn read_sticky_data(mut data: Bytes) -> Option<MemberAssignment> {
    let mut partitions = VecSet::new();
    for _ in 0..data.try_get_i32().ok()? {
        let length = usize::try_from(data.try_get_i16().ok()?).ok()?;
        if length > data.remaining() {
            return None;
        }
        let name = data.split_to(length);
        let topic: Arc<str> = Arc::from(std::str::from_utf8(&name).ok()?);
        for _ in 0..data.try_get_i32().ok()? {
            partitions.insert(TopicPartition::new(topic.clone(), data.try_get_i32().ok()?));
        }
    }
    Some(MemberAssignment { generation: data.try_get_i32().unwrap_or(-1), partitions })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assigned_partitions() -> MemberAssignment {
        let partitions = [("t", 3), ("t", 1), ("u", 0)];
        MemberAssignment {
            generation: 7,
            partitions: partitions.iter().map(|(topic, n)| TopicPartition::new(*topic, *n)).collect(),
        }
    }

    #[test]
    fn assignments_are_encoded_as_in_kafka() {
        let assigned_partitions = VecSet::from([TopicPartition::new("t", 3)]);
        let wanted =
            [&[0, 0][..], &[0, 0, 0, 1], &[0, 1, b't'], &[0, 0, 0, 1], &[0, 0, 0, 3], &[255; 4]].concat();
        assert_eq!(&assignment(&assigned_partitions)[..], wanted);
        assert_eq!(assigned(&assignment(&assigned_partitions)), assigned_partitions);
    }

    #[test]
    fn kip_792_a_claim_comes_with_its_generation() {
        let topics: Vec<Arc<str>> = vec!["t".into(), "u".into()];
        let empty = VecSet::new();
        // An eager member has revoked everything when it joins; only the sticky assignor remembers its
        // partitions.
        for (assignor, owned, claim) in [
            (Assignor::CooperativeSticky, &assigned_partitions().partitions, assigned_partitions()),
            (Assignor::Sticky, &empty, assigned_partitions()),
            (
                Assignor::Range,
                &empty,
                MemberAssignment { partitions: VecSet::new(), ..assigned_partitions() },
            ),
        ] {
            let member = JoinGroupResponseMember::default()
                .with_member_id(text("m"))
                .with_metadata(subscription(assignor, &topics, owned, &assigned_partitions()));
            let read = subscriber(assignor, &member);
            assert_eq!((read.claim, read.topics.len()), (claim, 2), "{assignor:?}");
        }
    }

    #[test]
    fn malformed_sticky_user_data_is_ignored() {
        for data in [&[][..], &[0, 0, 0, 1, 127, 255, 1], &[255; 4], &[0, 0, 0, 1, 0, 1, b't', 127, 0, 0, 0]]
        {
            let read = read_sticky_data(Bytes::copy_from_slice(data));
            assert!(
                read.is_none_or(|assigned_partitions| assigned_partitions == MemberAssignment::empty()),
                "{data:?}"
            );
        }
    }
}

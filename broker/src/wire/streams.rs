//! The messages of streams groups (KIP-1071), in versions 0 and 1. The group coordinator also writes these
//! structs to its log.

use std::sync::Arc;

use super::body::api_of_tables;
use crate::collections::VecSet;
use crate::records::{InVersion, record};

api_of_tables!(88 versions 0 to 1: StreamsGroupHeartbeatRequest => StreamsGroupHeartbeatResponse);
api_of_tables!(89 versions 0 to 1: StreamsGroupDescribeRequest => StreamsGroupDescribeResponse);

/// The default of Kafka's `acceptable.recovery.lag`, in records, which the coordinator reports to members.
const ACCEPTABLE_RECOVERY_LAG: i64 = 10_000;
/// The marker of a struct that is null. No topology descriptions are stored, as in Kafka without a plugin for
/// them (KIP-1331).
const NULL_STRUCT: i8 = -1;

/// A task id: a subtopology id and a partition index.
pub type Task = (Arc<str>, i32);

/// A set of task ids.
pub type Tasks = VecSet<Task>;

/// A list of key-value pairs.
pub type Pairs = Vec<(Arc<str>, Arc<str>)>;

record! {
    /// The request with which a streams group member joins, renews its session and reports changes, or
    /// leaves. A field that is `None` is unchanged.
    #[derive(Default)]
    pub struct StreamsGroupHeartbeatRequest {
        /// The group id, which is the `application.id`.
        group_id: Arc<str>,
        /// The member id, which the member generates and keeps for its lifetime.
        member_id: Arc<str>,
        /// The member epoch: 0 to join, -1 to leave, -2 for a static member to leave temporarily.
        member_epoch: i32,
        /// The latest endpoint information epoch that the member knows.
        endpoint_information_epoch: i32,
        /// The `group.instance.id` of a static member.
        instance_id: Option<Arc<str>>,
        /// The member's `client.rack`.
        rack_id: Option<Arc<str>>,
        /// The time that the member may take to revoke tasks, or -1 if unchanged.
        rebalance_timeout_ms: i32,
        /// The application's topology, sent only when joining.
        topology: Option<Topology>,
        /// The member's active tasks. Active, standby and warm-up tasks are sent together or not at all.
        active_tasks: Option<Tasks>,
        /// The member's standby tasks, whose state stores it replicates.
        standby_tasks: Option<Tasks>,
        /// The member's warm-up tasks, whose state it restores in order to run them later.
        warmup_tasks: Option<Tasks>,
        /// The id of the process (application instance) that this thread belongs to.
        process_id: Option<Arc<str>>,
        /// The endpoint for interactive queries (`application.server`).
        user_endpoint: Option<Endpoint>,
        /// The `client.tag.*` configs.
        client_tags: Option<Pairs>,
        /// The changelog offsets that the member's state stores have reached, by task.
        task_offsets: Option<Vec<TaskOffset>>,
        /// The end offsets of the tasks' changelogs.
        task_end_offsets: Option<Vec<TaskOffset>>,
        /// Whether the member requests a shutdown of the whole application.
        shutdown_application: bool,
    }
}

record! {
    /// The response to a streams group heartbeat, with the member's assignment. A field that is `None` is
    /// unchanged.
    #[derive(Default)]
    pub struct StreamsGroupHeartbeatResponse {
        /// The time for which the request was throttled by a quota, in milliseconds (KIP-219).
        throttle_time_ms: i32,
        /// The error code, or 0 if there was no error.
        error_code: i16,
        /// The error message, if any.
        error_message: Option<Arc<str>>,
        /// The member id from the request.
        member_id: Arc<str>,
        /// The member epoch to use from now on.
        member_epoch: i32,
        /// The interval at which the member should send heartbeats.
        heartbeat_interval_ms: i32,
        [acceptable_recovery_lag_legacy: InVersion<0, i32> = |_| InVersion(0)],
        /// The interval at which the member should report its task offsets.
        task_offset_interval_ms: i32,
        [acceptable_recovery_lag: InVersion<1, i64> =
            |response| InVersion(if response.error_code == 0 { ACCEPTABLE_RECOVERY_LAG } else { -1 })],
        /// The conditions that keep the group from running.
        status: Option<Vec<Status>>,
        /// The active tasks assigned to the member.
        active_tasks: Option<Tasks>,
        /// The standby tasks assigned to the member.
        standby_tasks: Option<Tasks>,
        /// The warm-up tasks assigned to the member.
        warmup_tasks: Option<Tasks>,
        [topology_description_required: InVersion<1, bool> = |_| InVersion(false)],
        /// The epoch of `partitions_by_user_endpoint`, bumped when that changes.
        endpoint_information_epoch: i32,
        /// The partitions served by each interactive query endpoint.
        partitions_by_user_endpoint: Option<Vec<EndpointPartitions>>,
    }
}

record! {
    /// The topics that a streams application reads and writes, without its processors.
    #[derive(Default)]
    pub struct Topology {
        /// The topology epoch: the application's version number for this topology.
        epoch: i32,
        /// The subtopologies.
        subtopologies: Vec<Subtopology>,
    }
}

record! {
    /// A connected part of a topology. It has one task per input partition index.
    #[derive(Default)]
    pub struct Subtopology {
        /// The subtopology id, unique within the topology.
        id: Arc<str>,
        /// The external topics that the subtopology reads.
        source_topics: Vec<Arc<str>>,
        /// Regular expressions for source topics, which Kafka does not accept yet.
        source_topic_regex: Vec<Arc<str>>,
        /// The changelog topics of the subtopology's state stores.
        state_changelog_topics: Vec<TopicInfo>,
        /// The repartition topics that the subtopology writes.
        repartition_sink_topics: Vec<Arc<str>>,
        /// The repartition topics that the subtopology reads.
        repartition_source_topics: Vec<TopicInfo>,
        /// The groups of topics that are joined and must be co-partitioned.
        copartition_groups: Vec<CopartitionGroup>,
    }
}

impl Subtopology {
    /// Returns all topics that the subtopology reads: its source and repartition source topics.
    pub fn sources(&self) -> impl Iterator<Item = &Arc<str>> {
        self.source_topics.iter().chain(self.repartition_source_topics.iter().map(|topic| &topic.name))
    }

    /// Returns the internal topics to create for the subtopology: its repartition source and changelog
    /// topics.
    pub fn internal_topics(&self) -> impl Iterator<Item = &TopicInfo> {
        self.repartition_source_topics.iter().chain(&self.state_changelog_topics)
    }
}

record! {
    /// The specification of an internal (repartition or changelog) topic.
    #[derive(Default)]
    pub struct TopicInfo {
        /// The topic name.
        name: Arc<str>,
        /// The partition count, or 0 to derive it from the topology.
        partitions: i32,
        /// The replication factor, or 0 for the cluster's default.
        replication_factor: i16,
        /// The topic configs.
        topic_configs: Pairs,
    }
}

record! {
    /// A set of topics that must have the same partition count, given as indices into the lists of a
    /// [`Subtopology`].
    #[derive(Default)]
    pub struct CopartitionGroup {
        /// Indices into the subtopology's source topics.
        source_topics: Vec<i16>,
        /// Indices into the subtopology's source topic regular expressions.
        source_topic_regex: Vec<i16>,
        /// Indices into the subtopology's repartition source topics.
        repartition_source_topics: Vec<i16>,
    }
}

record! {
    /// The address at which an application instance serves interactive queries.
    pub struct Endpoint {
        /// The host name.
        host: Arc<str>,
        /// The port number.
        port: u16,
    }
}

record! {
    /// A member's interactive query endpoint, with the input partitions of its tasks.
    pub struct EndpointPartitions {
        /// The member's endpoint.
        user_endpoint: Endpoint,
        /// The input partitions of the member's active tasks.
        active_partitions: VecSet<(Arc<str>, i32)>,
        /// The input partitions of the member's standby tasks.
        standby_partitions: VecSet<(Arc<str>, i32)>,
    }
}

record! {
    /// A task's position in its changelogs.
    pub struct TaskOffset {
        /// The task's subtopology id.
        subtopology_id: Arc<str>,
        /// The task's partition index.
        partition: i32,
        /// The sum of the offsets in all of the task's changelogs.
        offset: i64,
    }
}

record! {
    /// A condition that keeps a streams group from running.
    pub struct Status {
        /// The status code: one of this type's constants.
        code: i8,
        /// A human-readable description of the condition.
        detail: Arc<str>,
    }
}

impl Status {
    /// The member has an older topology than its group.
    pub const STALE_TOPOLOGY: i8 = 0;
    /// A source topic does not exist.
    pub const MISSING_SOURCE_TOPICS: i8 = 1;
    /// Co-partitioned topics differ in partition count, or an internal topic has the wrong partition count.
    pub const INCORRECTLY_PARTITIONED_TOPICS: i8 = 2;
    /// Internal topics are being created.
    pub const MISSING_INTERNAL_TOPICS: i8 = 3;
    /// A member has requested a shutdown of the whole application.
    pub const SHUTDOWN_APPLICATION: i8 = 4;
    /// The task assignment is delayed.
    pub const ASSIGNMENT_DELAYED: i8 = 5;

    /// Creates a status from its code and description.
    pub fn new(code: i8, detail: impl Into<Arc<str>>) -> Status {
        Status { code, detail: detail.into() }
    }
}

record! {
    /// The task assignment of a member. Kafka 4.4 never assigns warm-up tasks.
    #[derive(Default)]
    pub struct TaskAssignment {
        /// The active tasks, which the member runs.
        active: Tasks,
        /// The standby tasks, whose state stores the member replicates.
        standby: Tasks,
        [warmup: Tasks = |_| Tasks::new()],
    }
}

record! {
    /// The admin request that describes streams groups.
    #[derive(Default)]
    pub struct StreamsGroupDescribeRequest {
        /// The ids of the groups to describe.
        group_ids: Vec<Arc<str>>,
        /// Whether to include the client's authorized operations on each group.
        include_authorized_operations: bool,
        /// Whether to include the description of the topology's processors (KIP-1331).
        include_topology_description: InVersion<1, bool>,
    }
}

record! {
    /// The response to StreamsGroupDescribe.
    #[derive(Default)]
    pub struct StreamsGroupDescribeResponse {
        /// The time for which the request was throttled by a quota, in milliseconds (KIP-219).
        throttle_time_ms: i32,
        /// One entry for each requested group.
        groups: Vec<DescribedGroup>,
    }
}

record! {
    /// The description of one streams group.
    #[derive(Default)]
    pub struct DescribedGroup {
        /// The error code, or 0 if there was no error.
        error_code: i16,
        /// The error message, if any.
        error_message: Option<Arc<str>>,
        /// The group id, which is the `application.id`.
        group_id: Arc<str>,
        /// The group's state: `Empty`, `NotReady`, `Assigning`, `Reconciling` or `Stable`.
        group_state: Arc<str>,
        /// The group epoch, which is bumped when members or topics change.
        group_epoch: i32,
        /// The group epoch for which the target assignment was computed.
        assignment_epoch: i32,
        /// The group's topology, with the partition counts of internal topics once they are known.
        topology: Option<DescribedTopology>,
        /// The group's members.
        members: Vec<DescribedMember>,
        /// The bit field of authorized operations. See [`super::Operations`].
        authorized_operations: i32,
        [topology_description: InVersion<1, i8> = |_| InVersion(NULL_STRUCT)],
        /// Why the topology's processors are not described: 0 if that was not requested, 1 if none are
        /// stored.
        topology_description_status: InVersion<1, i8>,
        [assignor_name: InVersion<1, Option<Arc<str>>> =
            |group| InVersion((group.error_code == 0).then(|| "sticky".into()))],
    }
}

record! {
    /// A [`Topology`] as StreamsGroupDescribe returns it.
    pub struct DescribedTopology {
        /// The topology epoch: the application's version number for this topology.
        epoch: i32,
        /// The subtopologies.
        subtopologies: Option<Vec<DescribedSubtopology>>,
    }
}

record! {
    /// A [`Subtopology`] as StreamsGroupDescribe returns it.
    pub struct DescribedSubtopology {
        /// The subtopology id, unique within the topology.
        id: Arc<str>,
        /// The external topics that the subtopology reads.
        source_topics: Vec<Arc<str>>,
        /// The repartition topics that the subtopology writes.
        repartition_sink_topics: Vec<Arc<str>>,
        /// The changelog topics of the subtopology's state stores.
        state_changelog_topics: Vec<TopicInfo>,
        /// The repartition topics that the subtopology reads.
        repartition_source_topics: Vec<TopicInfo>,
    }
}

record! {
    /// The description of one streams group member: the metadata from its heartbeats, and its tasks.
    pub struct DescribedMember {
        /// The member id, which the member generates and keeps for its lifetime.
        member_id: Arc<str>,
        /// The member epoch: the group epoch whose assignment the member has.
        member_epoch: i32,
        /// The `group.instance.id` of a static member.
        instance_id: Option<Arc<str>>,
        /// The member's `client.rack`.
        rack_id: Option<Arc<str>>,
        /// The member's `client.id`.
        client_id: Arc<str>,
        // Client hosts are not modelled, so the client id is returned instead.
        [client_host: Arc<str> = |member| member.client_id.clone()],
        /// The epoch of the topology with which the member joined.
        topology_epoch: i32,
        /// The id of the process (application instance) that this thread belongs to.
        process_id: Arc<str>,
        /// The endpoint for interactive queries (`application.server`).
        user_endpoint: Option<Endpoint>,
        /// The `client.tag.*` configs.
        client_tags: Pairs,
        /// The changelog offsets that the member's state stores have reached, by task.
        task_offsets: Vec<TaskOffset>,
        /// The end offsets of the tasks' changelogs.
        task_end_offsets: Vec<TaskOffset>,
        /// The member's current assignment.
        assignment: TaskAssignment,
        /// The member's target assignment.
        target_assignment: TaskAssignment,
        [is_classic: bool = |_| false],
    }
}

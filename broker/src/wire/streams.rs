//! The messages of streams groups (KIP-1071), in version 0. Their coordinator writes the same structs into its log.

use std::sync::Arc;

use super::body::api_of_tables;
use crate::collections::VecSet;
use crate::records::record;

api_of_tables!(88: StreamsGroupHeartbeatRequest => StreamsGroupHeartbeatResponse);
api_of_tables!(89: StreamsGroupDescribeRequest => StreamsGroupDescribeResponse);

/// The id of a sub-topology, and a partition of what it reads.
pub type Task = (Arc<str>, i32);

/// Some tasks.
pub type Tasks = VecSet<Task>;

/// Names with their values.
pub type Pairs = Vec<(Arc<str>, Arc<str>)>;

record! {
    /// A member joins, says that it lives and what has changed, or leaves. What is `None` is as it was.
    #[derive(Default)]
    pub struct StreamsGroupHeartbeatRequest {
        /// `application.id`.
        group_id: Arc<str>,
        /// Its own for life.
        member_id: Arc<str>,
        /// 0 to join, -1 to leave, -2 to leave for a while.
        member_epoch: i32,
        /// Up to which it knows who is reached where.
        endpoint_information_epoch: i32,
        /// `group.instance.id`.
        instance_id: Option<Arc<str>>,
        /// `client.rack`.
        rack_id: Option<Arc<str>>,
        /// How long it may take to give tasks up; -1: as before.
        rebalance_timeout_ms: i32,
        /// Only when it joins.
        topology: Option<Topology>,
        /// What it runs. The three kinds of tasks are told together, or not at all.
        active_tasks: Option<Tasks>,
        /// Whose stores it copies.
        standby_tasks: Option<Tasks>,
        /// Whose stores it copies, to run them later.
        warmup_tasks: Option<Tasks>,
        /// The instance of which it is a thread.
        process_id: Option<Arc<str>>,
        /// `application.server`.
        user_endpoint: Option<Endpoint>,
        /// `client.tag.*`.
        client_tags: Option<Pairs>,
        /// How far it has the stores of tasks.
        task_offsets: Option<Vec<TaskOffset>>,
        /// How far their changelogs go.
        task_end_offsets: Option<Vec<TaskOffset>>,
        /// All members are to end.
        shutdown_application: bool,
    }
}

record! {
    /// What the member is to do. What is `None` is as it was.
    #[derive(Default)]
    pub struct StreamsGroupHeartbeatResponse {
        /// KIP-219.
        throttle_time_ms: i32,
        /// Kafka's number.
        error_code: i16,
        /// The same in words.
        error_message: Option<Arc<str>>,
        /// As it said.
        member_id: Arc<str>,
        /// From now on.
        member_epoch: i32,
        /// When it is to be heard of again.
        heartbeat_interval_ms: i32,
        [acceptable_recovery_lag_legacy: i32 = |_| 0],
        /// How often it is to tell how far it has its stores.
        task_offset_interval_ms: i32,
        /// What keeps the group from working.
        status: Option<Vec<Status>>,
        /// What it is to run.
        active_tasks: Option<Tasks>,
        /// Whose stores it is to copy.
        standby_tasks: Option<Tasks>,
        /// Whose stores it is to copy, to run them later.
        warmup_tasks: Option<Tasks>,
        /// Rises when the next field changes.
        endpoint_information_epoch: i32,
        /// Who answers interactive queries about what.
        partitions_by_user_endpoint: Option<Vec<EndpointPartitions>>,
    }
}

record! {
    /// What an application reads and writes, without its processors.
    #[derive(Default)]
    pub struct Topology {
        /// The application's version of it.
        epoch: i32,
        /// Its parts.
        subtopologies: Vec<Subtopology>,
    }
}

record! {
    /// A part of a topology: it has a task for each partition that it reads.
    #[derive(Default)]
    pub struct Subtopology {
        /// Unique in its topology.
        id: Arc<str>,
        /// What it reads that others have made.
        source_topics: Vec<Arc<str>>,
        /// The same by patterns, which Kafka does not take yet.
        source_topic_regex: Vec<Arc<str>>,
        /// Of its stores.
        state_changelog_topics: Vec<TopicInfo>,
        /// What it writes for other parts.
        repartition_sink_topics: Vec<Arc<str>>,
        /// What it reads of other parts.
        repartition_source_topics: Vec<TopicInfo>,
        /// What it joins.
        copartition_groups: Vec<CopartitionGroup>,
    }
}

impl Subtopology {
    /// All that it reads.
    pub fn sources(&self) -> impl Iterator<Item = &Arc<str>> {
        self.source_topics.iter().chain(self.repartition_source_topics.iter().map(|topic| &topic.name))
    }

    /// The topics that are made for it.
    pub fn internal_topics(&self) -> impl Iterator<Item = &TopicInfo> {
        self.repartition_source_topics.iter().chain(&self.state_changelog_topics)
    }
}

record! {
    /// An internal topic.
    #[derive(Default)]
    pub struct TopicInfo {
        /// Its name.
        name: Arc<str>,
        /// 0: as many as follow from the topology.
        partitions: i32,
        /// 0: the cluster's default.
        replication_factor: i16,
        /// Its configs.
        topic_configs: Pairs,
    }
}

record! {
    /// Topics that must have equally many partitions, by their places in the lists of a [`Subtopology`].
    #[derive(Default)]
    pub struct CopartitionGroup {
        /// Among its source topics.
        source_topics: Vec<i16>,
        /// Among its patterns.
        source_topic_regex: Vec<i16>,
        /// Among its repartition topics.
        repartition_source_topics: Vec<i16>,
    }
}

record! {
    /// Where an instance answers interactive queries.
    pub struct Endpoint {
        /// Its name.
        host: Arc<str>,
        /// Its port.
        port: u16,
    }
}

record! {
    /// What one member has, by the partitions that its tasks read.
    pub struct EndpointPartitions {
        /// Where it is reached.
        user_endpoint: Endpoint,
        /// Of tasks that it runs.
        active_partitions: VecSet<(Arc<str>, i32)>,
        /// Of those that it copies.
        standby_partitions: VecSet<(Arc<str>, i32)>,
    }
}

record! {
    /// A place in the changelogs of a task.
    pub struct TaskOffset {
        /// With the next field, the task.
        subtopology_id: Arc<str>,
        /// Its partition.
        partition: i32,
        /// The sum over its changelogs.
        offset: i64,
    }
}

record! {
    /// Something that keeps a group from working.
    pub struct Status {
        /// One of the constants here.
        code: i8,
        /// The same in words.
        detail: Arc<str>,
    }
}

impl Status {
    /// The member has an older topology than its group.
    pub const STALE_TOPOLOGY: i8 = 0;
    /// A topic that is to be read does not exist.
    pub const MISSING_SOURCE_TOPICS: i8 = 1;
    /// Joined topics differ in partitions, or an internal one has not as many as it needs.
    pub const INCORRECTLY_PARTITIONED_TOPICS: i8 = 2;
    /// Internal topics are being created.
    pub const MISSING_INTERNAL_TOPICS: i8 = 3;
    /// Some member has asked all to end.
    pub const SHUTDOWN_APPLICATION: i8 = 4;
    /// Tasks are shared out a little later.
    pub const ASSIGNMENT_DELAYED: i8 = 5;

    /// A code with its words.
    pub fn new(code: i8, detail: impl Into<Arc<str>>) -> Status {
        Status { code, detail: detail.into() }
    }
}

record! {
    /// The tasks of a member. Kafka 4.4 gives nobody one to warm up.
    #[derive(Default)]
    pub struct Share {
        /// It runs these.
        active: Tasks,
        /// It copies the stores of these.
        standby: Tasks,
        [warmup: Tasks = |_| Tasks::new()],
    }
}

record! {
    /// An operator asks about groups.
    #[derive(Default)]
    pub struct StreamsGroupDescribeRequest {
        /// These.
        group_ids: Vec<Arc<str>>,
        /// And what it may do with them.
        include_authorized_operations: bool,
    }
}

record! {
    /// What the operator is told.
    #[derive(Default)]
    pub struct StreamsGroupDescribeResponse {
        /// KIP-219.
        throttle_time_ms: i32,
        /// One for each that was asked about.
        groups: Vec<DescribedGroup>,
    }
}

record! {
    /// A group as an operator sees it.
    #[derive(Default)]
    pub struct DescribedGroup {
        /// Kafka's number.
        error_code: i16,
        /// The same in words.
        error_message: Option<Arc<str>>,
        /// `application.id`.
        group_id: Arc<str>,
        /// `Empty`, `NotReady`, `Assigning`, `Reconciling` or `Stable`.
        group_state: Arc<str>,
        /// Rises when members or topics change.
        group_epoch: i32,
        /// The group epoch for which tasks were shared out.
        assignment_epoch: i32,
        /// With the partitions of internal topics, once they are known.
        topology: Option<DescribedTopology>,
        /// All of them.
        members: Vec<DescribedMember>,
        /// See [`super::Operations`].
        authorized_operations: i32,
    }
}

record! {
    /// A [`Topology`] as an operator sees it.
    pub struct DescribedTopology {
        /// The application's version of it.
        epoch: i32,
        /// Its parts.
        subtopologies: Option<Vec<DescribedSubtopology>>,
    }
}

record! {
    /// The fields of a [`Subtopology`] that an operator sees.
    pub struct DescribedSubtopology {
        /// Unique in its topology.
        id: Arc<str>,
        /// What it reads that others have made.
        source_topics: Vec<Arc<str>>,
        /// What it writes for other parts.
        repartition_sink_topics: Vec<Arc<str>>,
        /// Of its stores.
        state_changelog_topics: Vec<TopicInfo>,
        /// What it reads of other parts.
        repartition_source_topics: Vec<TopicInfo>,
    }
}

record! {
    /// A member as an operator sees it: what its heartbeats have said, and its tasks.
    pub struct DescribedMember {
        /// Its own for life.
        member_id: Arc<str>,
        /// The group epoch whose tasks it has.
        member_epoch: i32,
        /// `group.instance.id`.
        instance_id: Option<Arc<str>>,
        /// `client.rack`.
        rack_id: Option<Arc<str>>,
        /// `client.id`.
        client_id: Arc<str>,
        // Not told apart from the client here.
        [client_host: Arc<str> = |member| member.client_id.clone()],
        /// Of the topology with which it joined.
        topology_epoch: i32,
        /// The instance of which it is a thread.
        process_id: Arc<str>,
        /// `application.server`.
        user_endpoint: Option<Endpoint>,
        /// `client.tag.*`.
        client_tags: Pairs,
        /// How far it has the stores of tasks.
        task_offsets: Vec<TaskOffset>,
        /// How far their changelogs go.
        task_end_offsets: Vec<TaskOffset>,
        /// What it has.
        assignment: Share,
        /// What it is to have.
        target_assignment: Share,
        [is_classic: bool = |_| false],
    }
}

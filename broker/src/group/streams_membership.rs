//! Handles StreamsGroupHeartbeat and StreamsGroupDescribe requests.
//!
//! Differs from Kafka: after a streams group's initial rebalance delay, tasks are assigned at the next
//! heartbeat, not by a timer.
//!
//! Differs from Kafka: if an internal topic of a streams group cannot be created, members are told that it is
//! missing but not why.
//!
//! Differs from Kafka: a member with `application.server` is told about missing or mismatched topics like any
//! other. Kafka returns UNKNOWN_SERVER_ERROR.
//!
//! Differs from Kafka: an endpoint or shutdown request in the heartbeat that creates a streams group takes
//! effect, as in later heartbeats. Kafka discards it.

use std::sync::Arc;

use super::classic::GroupState;
use super::consumer::{JOIN_EPOCH, LEAVE_EPOCH, LEAVE_STATIC_EPOCH, accepted_heartbeat};
use super::context::{CoordinatorContext, client_error, group_config, group_duration_config};
use super::groups::{Groups, PendingOperation};
use super::members::Members;
use super::streams::{
    ConfiguredTopology, MemberHeartbeat, StreamsGroup, StreamsMember, StreamsRecord, TransientState,
    check_request,
};
use crate::defects::Hang;
use crate::metadata::{MetadataImage, STREAMS_VERSION};
use crate::records::InVersion;
use crate::rpc::ReplyTo;
use crate::trace::Observation;
use crate::wire::streams::{
    DescribedGroup, DescribedMember, DescribedSubtopology, DescribedTopology, EndpointPartitions, Status,
    StreamsGroupDescribeRequest, StreamsGroupDescribeResponse, StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse, Subtopology, Tasks, TopicInfo,
};
use crate::wire::{ErrorCode, Operations, Response};

/// The interval at which members report the offsets of their state stores
/// (`group.streams.task.offset.interval.ms`).
const TASK_OFFSET_INTERVAL_MS: i32 = 60_000;

fn heartbeat_failed(_: Response, error: ErrorCode) -> Response {
    error_response(error).into()
}

fn error_response(error: ErrorCode) -> StreamsGroupHeartbeatResponse {
    StreamsGroupHeartbeatResponse { error_code: error.code(), status: Some(Vec::new()), ..Default::default() }
}

/// Fails with UNSUPPORTED_VERSION unless the `streams.version` feature is enabled.
fn check_feature(image: &MetadataImage) -> Result<(), ErrorCode> {
    let is_enabled = image.features.get(STREAMS_VERSION).is_some_and(|level| *level > 0);
    if is_enabled { Ok(()) } else { Err(ErrorCode::UnsupportedVersion) }
}

/// Handles StreamsGroupHeartbeat, with which a member joins, renews its session and reports its tasks, or
/// leaves. `client` is the member's `client.id`. Returns the internal topics that must be created for the
/// group.
pub(super) fn streams_group_heartbeat(
    groups: &mut Groups,
    members: &mut Members,
    to: ReplyTo,
    request: &StreamsGroupHeartbeatRequest,
    client: &str,
    context: &mut CoordinatorContext<'_>,
) -> Vec<TopicInfo> {
    let checked = check_feature(context.image).and_then(|()| check_request(request));
    let result = checked
        .and_then(|()| groups.coordinator_partition(&request.group_id, context.image))
        .and_then(|coordinator_partition| {
            let response = match request.member_epoch {
                LEAVE_EPOCH | LEAVE_STATIC_EPOCH => (
                    process_streams_leave(groups, members, coordinator_partition, request, context)?,
                    Vec::new(),
                ),
                _ => process_streams_heartbeat(
                    groups,
                    members,
                    coordinator_partition,
                    &MemberHeartbeat { request, client_id: client },
                    context,
                )?,
            };
            Ok((coordinator_partition, response))
        });
    match result {
        Ok((coordinator_partition, (response, missing))) => {
            let operation =
                PendingOperation::Client { to, response: response.into(), on_error: heartbeat_failed };
            groups.write(coordinator_partition, Vec::new(), operation, context);
            missing
        }
        Err(error) => {
            context.out.reply(to, error_response(client_error(error)));
            Vec::new()
        }
    }
}

fn process_streams_heartbeat(
    groups: &mut Groups,
    members: &mut Members,
    coordinator_partition: i32,
    heartbeat: &MemberHeartbeat<'_>,
    context: &mut CoordinatorContext<'_>,
) -> Result<(StreamsGroupHeartbeatResponse, Vec<TopicInfo>), ErrorCode> {
    let request = heartbeat.request;
    let image = context.image;
    let id = &request.group_id;
    let member = &request.member_id;
    let (before, layout) = admit_member(groups, coordinator_partition, heartbeat, context)?;
    groups.emit_on_commit(
        coordinator_partition,
        accepted_heartbeat(id, member, request.member_epoch, before.current.epoch),
        context,
    );
    let delay = update_target_assignment(groups, coordinator_partition, id, &layout, context)?;
    let next = groups
        .streams_group(coordinator_partition, id)
        .and_then(|group| group.reconcile(member, heartbeat.owned().as_ref()));
    let state_changed = next.is_some();
    let record = next.map(|next| StreamsRecord::Current { member: member.clone(), value: Some(next) });
    groups.write_streams(coordinator_partition, id, record.into_iter().collect(), context)?;
    members.schedule_streams_timeouts(groups, coordinator_partition, id, member, state_changed, context);

    let now =
        groups.streams_member(coordinator_partition, id, member).ok_or(ErrorCode::UnknownMemberId)?.clone();
    let endpoint = &now.metadata.user_endpoint;
    let has_other_tasks = now.current.assigned != before.current.assigned;
    let transient = groups.transient(coordinator_partition, id);
    let endpoint_changed =
        *endpoint != before.metadata.user_endpoint || has_other_tasks && endpoint.is_some();
    transient.endpoint_epoch += i32::from(endpoint_changed);
    let endpoint_epoch = transient.endpoint_epoch;
    let shutdown_by = transient.shutdown_by.clone();
    let group = groups.streams_group(coordinator_partition, id).ok_or(ErrorCode::GroupIdNotFound)?;
    let stale = group.topology.as_ref().filter(|topology| topology.epoch > now.metadata.topology_epoch);
    let status = [
        stale.map(|topology| {
            Status::new(
                Status::STALE_TOPOLOGY,
                format!(
                    "The member's topology epoch is behind the group's topology epoch {}.",
                    topology.epoch
                ),
            )
        }),
        delay,
        layout.not_ready,
        shutdown_by.map(|by| {
            Status::new(
                Status::SHUTDOWN_APPLICATION,
                format!("Member {by} requested a shutdown of the application."),
            )
        }),
    ];
    let is_behind = heartbeat.owned().is_some_and(|owned| owned != now.current.assigned);
    // Unlike that of a consumer group (KAFKA-16367), the assignment is not repeated for a member that has missed it.
    let repeats_assignment = is_behind && groups.defects.corrects(Hang::TasksSentOnce);
    let sends_assignment = request.member_epoch == JOIN_EPOCH || has_other_tasks || repeats_assignment;
    let assignment = sends_assignment.then_some(&now.current.assigned);
    let interval = group_duration_config(id, "streams.heartbeat.interval.ms", image);
    let response = StreamsGroupHeartbeatResponse {
        member_id: member.clone(),
        member_epoch: now.current.epoch,
        heartbeat_interval_ms: interval.unwrap_or(groups.config.group_streams_heartbeat_interval).as_millis()
            as i32,
        task_offset_interval_ms: TASK_OFFSET_INTERVAL_MS,
        status: Some(status.into_iter().flatten().collect()),
        active_tasks: assignment.map(|assignment| assignment.active.clone()),
        standby_tasks: assignment.map(|assignment| assignment.standby.clone()),
        warmup_tasks: assignment.map(|_| Tasks::new()),
        endpoint_information_epoch: endpoint_epoch,
        partitions_by_user_endpoint: if endpoint_epoch != request.endpoint_information_epoch {
            Some(endpoints(group, image))
        } else {
            None
        },
        ..Default::default()
    };
    if sends_assignment || heartbeat.owned().is_some() {
        let is_unaware = is_behind && !sends_assignment;
        let exchange = Observation::TasksExchanged { group: id.clone(), member: member.clone(), is_unaware };
        groups.emit_on_commit(coordinator_partition, vec![exchange], context);
    }
    Ok((response, layout.missing))
}

/// Applies a heartbeat to the group, replacing an empty classic group of the same name (its offsets are
/// kept). Returns the member's previous state and the resolved topology. Fails with GROUP_ID_NOT_FOUND,
/// GROUP_MAX_SIZE_REACHED, an error from [`StreamsGroup::admit`], or the error of a failed append.
fn admit_member(
    groups: &mut Groups,
    coordinator_partition: i32,
    heartbeat: &MemberHeartbeat<'_>,
    context: &mut CoordinatorContext<'_>,
) -> Result<(StreamsMember, ConfiguredTopology), ErrorCode> {
    let request = heartbeat.request;
    let id = &heartbeat.request.group_id;
    let initial = StreamsGroup::initial();
    let is_taken = groups.consumer_group(coordinator_partition, id).is_some()
        || groups.share_group(coordinator_partition, id).is_some()
        || groups.classic.get(id).is_some_and(|loaded| loaded.group.state() != GroupState::Empty);
    let may_begin = request.member_epoch == JOIN_EPOCH && !is_taken;
    let new_group = if may_begin { Some(&initial) } else { None };
    let group =
        groups.streams_group(coordinator_partition, id).or(new_group).ok_or(ErrorCode::GroupIdNotFound)?;
    let static_member = request.instance_id.as_ref().and_then(|instance| group.static_member(instance));
    let before =
        static_member.map(|(_, existing)| existing).or(group.members.get(&request.member_id)).cloned();
    let is_full = group.members.len() >= groups.config.group_streams_max_size as usize;
    if request.member_epoch == JOIN_EPOCH && before.is_none() && is_full {
        return Err(ErrorCode::GroupMaxSizeReached);
    }
    let (records, layout) = group.admit(heartbeat, standbys(groups, id, context.image), context.image)?;
    let was_empty = group.members.is_empty();
    if groups.classic.contains_key(id) {
        groups.delete_empty_group(coordinator_partition, id, context);
    }
    groups.write_streams(coordinator_partition, id, records, context)?;
    let wait = group_duration_config(id, "streams.initial.rebalance.delay.ms", context.image);
    let until = context.now + wait.unwrap_or(groups.config.group_streams_initial_rebalance_delay);
    let transient = groups.transient(coordinator_partition, id);
    if was_empty {
        transient.initial_delay_until = until;
        transient.shutdown_by = None;
    }
    transient.record_heartbeat(request);
    Ok((before.unwrap_or_default(), layout))
}

fn standbys(groups: &Groups, id: &str, image: &MetadataImage) -> usize {
    let configured =
        group_config(id, "streams.num.standby.replicas", image).and_then(|text| text.trim().parse().ok());
    configured.unwrap_or(groups.config.group_streams_standby_replicas as usize)
}

/// Computes a new target assignment if the group epoch has advanced, or returns the status that explains why
/// it is delayed. Fails if the append fails.
fn update_target_assignment(
    groups: &mut Groups,
    coordinator_partition: i32,
    id: &Arc<str>,
    layout: &ConfiguredTopology,
    context: &mut CoordinatorContext<'_>,
) -> Result<Option<Status>, ErrorCode> {
    let (Some(group), Some(transient)) =
        (groups.streams_group(coordinator_partition, id), groups.streams.get(id))
    else {
        return Ok(None);
    };
    if context.now < transient.initial_delay_until {
        return Ok(Some(Status::new(
            Status::ASSIGNMENT_DELAYED,
            "Assignment delayed by the initial rebalance delay.",
        )));
    }
    if group.target.epoch >= group.epoch.epoch {
        return Ok(None);
    }
    let interval = group_duration_config(id, "streams.assignment.interval.ms", context.image);
    if group
        .target
        .is_within(interval.unwrap_or(groups.config.group_streams_assignment_interval), context.now)
    {
        return Ok(Some(Status::new(
            Status::ASSIGNMENT_DELAYED,
            "Assignment delayed by the assignment interval.",
        )));
    }
    let offsets = |member: &str| transient.offsets.get(member).map_or(&[][..], |reported| &reported[0]);
    let records =
        group.assign(layout, standbys(groups, id, context.image), offsets, groups.timing, context.now);
    groups.write_streams(coordinator_partition, id, records, context).map(|()| None)
}

/// Handles a heartbeat with which a member leaves the group, or a static member leaves temporarily. Fails
/// with GROUP_ID_NOT_FOUND, UNKNOWN_MEMBER_ID or FENCED_INSTANCE_ID.
fn process_streams_leave(
    groups: &mut Groups,
    members: &mut Members,
    coordinator_partition: i32,
    request: &StreamsGroupHeartbeatRequest,
    context: &mut CoordinatorContext<'_>,
) -> Result<StreamsGroupHeartbeatResponse, ErrorCode> {
    let id = &request.group_id;
    let member = &request.member_id;
    let group = groups.streams_group(coordinator_partition, id).ok_or(ErrorCode::GroupIdNotFound)?;
    let current = group
        .validate_member(member, request.instance_id.as_deref())
        .map(StreamsMember::after_temporary_leave);
    // Even a member that was already removed may request an application shutdown.
    groups.transient(coordinator_partition, id).record_shutdown_request(request);
    let current = current?;
    if request.member_epoch == LEAVE_STATIC_EPOCH {
        let record = StreamsRecord::Current { member: member.clone(), value: Some(current) };
        groups.write_streams(coordinator_partition, id, vec![record], context)?;
        members.cancel_rebalance_timeout(id, member);
    } else {
        remove_member(groups, members, coordinator_partition, id, member, context)?;
    }
    let member_id = member.clone();
    let member_epoch = request.member_epoch;
    Ok(StreamsGroupHeartbeatResponse {
        member_id,
        member_epoch,
        status: Some(Vec::new()),
        ..Default::default()
    })
}

/// Removes a member from a streams group.
///
/// # Errors
///
/// The error of a failed append.
pub(super) fn remove_member(
    groups: &mut Groups,
    members: &mut Members,
    coordinator_partition: i32,
    id: &Arc<str>,
    member: &Arc<str>,
    context: &mut CoordinatorContext<'_>,
) -> Result<(), ErrorCode> {
    let records = groups.streams_group(coordinator_partition, id).map(|group| group.remove(member));
    groups.write_streams(coordinator_partition, id, records.unwrap_or_default(), context)?;
    groups.transient(coordinator_partition, id).offsets.remove(member);
    members.cancel_timeouts(id, member);
    Ok(())
}

/// Handles StreamsGroupDescribe: returns each group's members with their current and target tasks, from
/// committed state only. Per-group errors: UNSUPPORTED_VERSION, NOT_COORDINATOR, GROUP_ID_NOT_FOUND.
pub(super) fn describe_streams_groups(
    groups: &Groups,
    request: &StreamsGroupDescribeRequest,
    context: &CoordinatorContext<'_>,
) -> StreamsGroupDescribeResponse {
    let groups = request.group_ids.iter().map(|id| {
        let found = check_feature(context.image)
            .and_then(|()| groups.coordinator_partition(id, context.image))
            .and_then(|coordinator_partition| {
                groups
                    .runtime
                    .shard(coordinator_partition)?
                    .committed
                    .streams
                    .get(id)
                    .ok_or(ErrorCode::GroupIdNotFound)
            });
        let includes_operations = request.include_authorized_operations && found.is_ok();
        let topology_description_status =
            InVersion(i8::from(request.include_topology_description.0 && found.is_ok()));
        let described = match found {
            Ok(group) => describe(group, groups.streams.get(id), context.image),
            Err(error) => DescribedGroup { error_code: error.code(), ..DescribedGroup::default() },
        };
        let authorized_operations = Operations::Group.authorized(includes_operations);
        DescribedGroup {
            group_id: id.clone(),
            authorized_operations,
            topology_description_status,
            ..described
        }
    });
    StreamsGroupDescribeResponse { throttle_time_ms: 0, groups: groups.collect() }
}

/// Returns each member's interactive query endpoint with the partitions that it serves.
fn endpoints(group: &StreamsGroup, image: &MetadataImage) -> Vec<EndpointPartitions> {
    let partitions = |tasks: &Tasks| {
        group.partitions(tasks, image).into_iter().map(|input| (input.topic, input.partition)).collect()
    };
    let reachable = group.members.values().filter_map(|member| {
        Some(EndpointPartitions {
            user_endpoint: member.metadata.user_endpoint.clone()?,
            active_partitions: partitions(&member.current.assigned.active),
            standby_partitions: partitions(&member.current.assigned.standby),
        })
    });
    reachable.collect()
}

fn describe(
    group: &StreamsGroup,
    transient: Option<&TransientState>,
    image: &MetadataImage,
) -> DescribedGroup {
    let members = group.members.iter().map(|(id, StreamsMember { metadata, current })| {
        let reported = transient.and_then(|transient| transient.offsets.get(id));
        let [task_offsets, task_end_offsets] = reported.cloned().unwrap_or_default();
        DescribedMember {
            member_id: id.clone(),
            member_epoch: current.epoch,
            instance_id: metadata.instance_id.clone(),
            rack_id: metadata.rack_id.clone(),
            client_id: metadata.client_id.clone(),
            topology_epoch: metadata.topology_epoch,
            process_id: metadata.process_id.clone(),
            user_endpoint: metadata.user_endpoint.clone(),
            client_tags: metadata.client_tags.clone(),
            task_offsets,
            task_end_offsets,
            assignment: current.assigned.clone(),
            target_assignment: group.targets.get(id).cloned().unwrap_or_default(),
        }
    });
    let counted = |topic: &TopicInfo| {
        let created = if group.epoch.validated.0.is_some() { image.topic_by_name(&topic.name) } else { None };
        TopicInfo {
            partitions: created.map_or(topic.partitions, |created| created.partitions.len() as i32),
            ..topic.clone()
        }
    };
    let part = |part: &Subtopology| DescribedSubtopology {
        id: part.id.clone(),
        source_topics: part.source_topics.clone(),
        repartition_sink_topics: part.repartition_sink_topics.clone(),
        state_changelog_topics: part.state_changelog_topics.iter().map(counted).collect(),
        repartition_source_topics: part.repartition_source_topics.iter().map(counted).collect(),
    };
    DescribedGroup {
        group_state: group.state().into(),
        group_epoch: group.epoch.epoch,
        assignment_epoch: group.target.epoch,
        topology: group.topology.as_ref().map(|topology| DescribedTopology {
            epoch: topology.epoch,
            subtopologies: Some(topology.subtopologies.iter().map(part).collect()),
        }),
        members: members.collect(),
        ..DescribedGroup::default()
    }
}

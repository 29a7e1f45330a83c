//! What goes with the coordinator of a streams group.

use std::sync::Arc;

use crate::collections::VecMap;
use crate::time::Instant;
use crate::wire::streams::{StreamsGroupHeartbeatRequest, TaskOffset};

/// What a coordinator knows of a streams group and does not write down: the next one begins without it.
#[derive(Debug, Default)]
pub(in crate::group) struct Unwritten {
    /// The partition on which the group falls.
    pub home: i32,
    /// Its first members wait for more until then.
    pub first_wait_until: Instant,
    /// Who has asked all to end.
    pub shutdown_by: Option<Arc<str>>,
    /// Rises when who answers interactive queries about what changes.
    pub endpoint_epoch: i32,
    /// By member: how far it has its stores, and how far their changelogs go.
    pub offsets: VecMap<Arc<str>, [Vec<TaskOffset>; 2]>,
}

impl Unwritten {
    /// Notes who has asked all to end, if this heartbeat does.
    pub fn hear_of_shutdown(&mut self, request: &StreamsGroupHeartbeatRequest) {
        if request.shutdown_application {
            self.shutdown_by.get_or_insert_with(|| request.member_id.clone());
        }
    }

    /// Notes that, and how far the member has its stores.
    pub fn hear(&mut self, request: &StreamsGroupHeartbeatRequest) {
        self.hear_of_shutdown(request);
        for (n, told) in [&request.task_offsets, &request.task_end_offsets].into_iter().enumerate() {
            if let Some(told) = told {
                self.offsets.entry(request.member_id.clone()).or_default()[n].clone_from(told);
            }
        }
    }
}

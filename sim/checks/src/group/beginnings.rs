//! When a group begins anew, with epochs and generations that it has had before.

use std::collections::BTreeSet;
use std::sync::Arc;

use broker::collections::VecMap;
use broker::trace::Observation;
use engine::plan::HostId;
use engine::trace::{Fact, TraceEvent};

use crate::Model;

/// An empty group gives way to one of another protocol, which counts from 0. Its coordinator says so when that is committed; one
/// that is deposed before never does, and the next one finds the new group in the log. That is told from an old state, which must not
/// come back, by a member of whom no coordinator has spoken yet.
#[derive(Debug, Default)]
pub struct Beginnings(VecMap<Arc<str>, Spoken>);

/// What coordinators have said of a group.
#[derive(Debug, Default)]
struct Spoken {
    last_by: Option<HostId>,
    last_epoch: i32,
    members: BTreeSet<Arc<str>>,
}

impl Beginnings {
    /// Takes one event in. Returns a group that has begun anew.
    pub fn observe<'a>(&mut self, event: &'a TraceEvent, model: &Model) -> Option<&'a Arc<str>> {
        let (group, epoch, is_all, members): (_, _, _, Vec<&Arc<str>>) = match &event.fact {
            Fact::Node(Observation::GroupMembers { group, group_epoch, is_all, members }) => {
                (group, *group_epoch, *is_all, members.iter().map(|one| &one.member).collect())
            }
            Fact::Node(Observation::GroupAssigned { group, generation, assignment }) => {
                (group, *generation, false, assignment.iter().map(|(member, _)| member).collect())
            }
            _ => return None,
        };
        let (host, spoken) = (event.host?, self.0.entry(group.clone()).or_default());
        if !model.is_coordinator(host, group) {
            // It may be the next one itself.
            spoken.last_by.take_if(|last| *last == host);
            return None;
        }
        let known = spoken.members.len();
        spoken.members.extend(members.into_iter().cloned());
        let is_found = is_all && spoken.last_by != Some(host) && spoken.members.len() > known;
        let is_anew = epoch == 0 || (is_found && epoch <= spoken.last_epoch);
        (spoken.last_by, spoken.last_epoch) = (Some(host), epoch);
        is_anew.then_some(group)
    }
}

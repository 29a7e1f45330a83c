//! Hashes of the cluster state, used to recognise equivalent states.

use std::hash::{Hash, Hasher};

use broker::collections::VecSet;
use plan::HostId;

use super::ClusterState;

/// The cap on record counts and lags in the state hash; larger values hash the same.
const MAX_COUNT: i64 = 3;

impl ClusterState {
    /// Hashes the state that determines what can happen next: machine states, leaders, ISRs and the lag of
    /// each replica, consumer and share group, but no absolute offset, epoch or time. Messages in flight
    /// (`Control::in_flight_messages`) and unsynced data are excluded, so states with equal hashes may still
    /// diverge.
    pub fn hash_abstract_state<H: Hasher>(&self, hasher: &mut H) {
        let clamp = |records: i64| records.clamp(-MAX_COUNT, MAX_COUNT);
        for host in (0..self.names.len()).map(|index| HostId(index as u32)) {
            self.cluster.state(host).hash(hasher);
        }
        for (node, _) in self.cluster.nodes() {
            (self.cluster.is_fenced(node), self.cluster.has_stale_registration(node)).hash(hasher);
        }
        let hosts = self.cluster.nodes().map(|(_, host)| host);
        hosts.filter(|host| self.cluster.is_shutting_down(*host)).collect::<VecSet<_>>().hash(hasher);
        self.absences.recovering.hash(hasher);
        self.cluster.controller().hash(hasher);
        self.quorum.voters().hash(hasher);
        for (name, partition) in &self.partitions {
            let state = &partition.state;
            (&state.replicas, &state.isr, &state.elr, state.leader).hash(hasher);
            let replicas = self.replicas.get(name).map(Vec::as_slice).unwrap_or_default();
            let committed = replicas.iter().map(|replica| replica.committed).max().unwrap_or(0);
            for replica in replicas {
                let leads = replica.leads == Some(state.leader_epoch);
                let lacks = clamp(replica.log_end - committed);
                (leads, lacks, clamp(replica.high_watermark - committed)).hash(hasher);
            }
            for (reader, offset) in self.positions.caught_up.get(name).into_iter().flatten() {
                (reader, clamp(offset - committed)).hash(hasher);
            }
            for starts in self.share_groups.values().filter_map(|group| group.starts.get(&partition.log)) {
                for (broker, start) in starts.iter() {
                    (broker, clamp(start - committed)).hash(hasher);
                }
            }
        }
        for (client, records) in &self.records.in_flight {
            (client, clamp(*records as i64)).hash(hasher);
        }
        self.open_transactions.len().hash(hasher);
        self.members.assignments.hash(hasher);
    }

    /// Hashes the exact progress that `hash_abstract_state` omits: the written, flushed and committed offsets
    /// of each log, including internal ones, and what each client has sent, had acknowledged and read.
    pub fn hash_progress<H: Hasher>(&self, hasher: &mut H) {
        (&self.replicas, self.quorum.epoch).hash(hasher);
        let transactions: Vec<_> = self.open_transactions.iter().collect();
        (
            &self.records.in_flight,
            &self.records.acked,
            &self.positions.polled,
            transactions,
            self.progress_count,
        )
            .hash(hasher);
    }
}

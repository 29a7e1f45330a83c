//! Reconstructs the partition logs from a history (Jepsen's *version order*), and each record's writer and
//! reader.
//!
//! Every poll reveals the offsets of records, whatever its outcome. A send does so only if it must have taken
//! effect. Offsets that were never observed (markers, aborted records) are left out. A record's *index* is
//! its position among the remaining offsets.

use broker::ids::Offset;

use super::model::{History, Observation, Op, OperationOutcome};

/// A send or read of a record by one operation.
#[derive(Debug, Clone, Copy)]
pub struct Access {
    pub op: usize,
    pub seen: Observation,
    pub is_read: bool,
}

impl Access {
    pub fn read(op: usize, seen: Observation) -> Access {
        Access { op, seen, is_read: true }
    }

    pub fn sent(op: usize, seen: Observation) -> Access {
        Access { op, seen, is_read: false }
    }
}

/// An offset at which a record was observed.
#[derive(Debug)]
pub struct Slot {
    pub offset: Offset,
    /// Each record observed at this offset, with its first observation. Several entries mean that clients
    /// disagree, and ordering checks then use the first.
    pub claims: Vec<Access>,
    /// The number of lower observed offsets in this partition whose record every consumer must receive.
    pub required_before: usize,
}

/// What the history shows about one record.
#[derive(Debug, Clone, Default)]
pub struct RecordInfo {
    /// The send of the record. Of several, the one with the best outcome (`ok`, then `info`, then `fail`).
    pub writer: Option<Access>,
    /// The first read of the record, preferring one that ended `ok`.
    pub reader: Option<Access>,
    /// Each position in the reconstructed log at which the record was observed, ascending, with the record's
    /// index among those observed at that offset.
    pub positions: Vec<(usize, usize)>,
}

/// The partition logs reconstructed from a history.
pub struct VersionOrder<'a> {
    pub history: &'a History,
    /// The observed offsets of each partition, in ascending order.
    pub logs: Vec<Vec<Slot>>,
    /// The writer, reader and positions of each record.
    pub record_infos: Vec<RecordInfo>,
    /// For each record, whether an operation that ended `ok` read it.
    pub is_read: Vec<bool>,
    /// For each record, its position in its partition's reconstructed log: the last observed offset at which
    /// it is listed first.
    pub index: Vec<Option<usize>>,
    /// For each operation, whether it took effect: it ended `ok`, or its outcome is unknown and one of its
    /// records was read.
    pub is_committed: Vec<bool>,
}

impl<'a> VersionOrder<'a> {
    pub fn of(history: &'a History) -> Self {
        let records = history.records.len();
        let mut order = VersionOrder {
            history,
            logs: history.keys.iter().map(|_| Vec::new()).collect(),
            record_infos: vec![RecordInfo::default(); records],
            is_read: vec![false; records],
            index: vec![None; records],
            is_committed: Vec::new(),
        };
        order.find_writers_and_readers();
        order.is_committed = history.ops.iter().map(|op| order.must_have_committed(op)).collect();
        order.build_logs();
        order
    }

    /// Returns the send of a record, if that send must have taken effect.
    pub fn committed_writer(&self, record: usize) -> Option<Access> {
        self.record_infos[record].writer.filter(|writer| self.is_committed[writer.op])
    }

    /// Returns the offset that was reported with this send or read, or else the offset at which other
    /// operations saw the record.
    pub fn offset(&self, seen: Observation) -> Option<Offset> {
        seen.offset.or_else(|| Some(self.logs[seen.key][self.index[seen.record]?].offset))
    }

    fn find_writers_and_readers(&mut self) {
        let history = self.history;
        let rank = |op: &Op| (op.is_ok(), op.outcome == OperationOutcome::Info);
        for (number, op) in history.ops.iter().enumerate() {
            for seen in history.seen(&op.sends) {
                let writer = &mut self.record_infos[seen.record].writer;
                if writer.is_none_or(|current| rank(&history.ops[current.op]) < rank(op)) {
                    *writer = Some(Access::sent(number, seen));
                }
            }
            for seen in history.seen(&op.reads) {
                if !self.is_read[seen.record]
                    && (op.is_ok() || self.record_infos[seen.record].reader.is_none())
                {
                    self.record_infos[seen.record].reader = Some(Access::read(number, seen));
                    self.is_read[seen.record] = op.is_ok();
                }
            }
        }
    }

    fn must_have_committed(&self, op: &Op) -> bool {
        let is_proved = || self.history.seen(&op.sends).any(|seen| self.is_read[seen.record]);
        op.is_ok()
            || (op.outcome == OperationOutcome::Info
                && !self.history.is_visible_uncommitted(op)
                && is_proved())
    }

    /// Returns each distinct pair of record and offset from a read or a committed send, ordered by partition
    /// and offset.
    fn claims(&self) -> Vec<Access> {
        let history = self.history;
        let mut claims = Vec::new();
        let mut is_claimed = vec![false; history.observations.len()];
        for (op, operation) in history.ops.iter().enumerate() {
            let sends = if self.is_committed[op] { &operation.sends[..] } else { &[] };
            for (list, is_read) in [(sends, false), (&operation.reads[..], true)] {
                for number in list.iter().map(|number| *number as usize) {
                    if !std::mem::replace(&mut is_claimed[number], true) {
                        claims.push(Access { op, seen: history.observations[number], is_read });
                    }
                }
            }
        }
        claims.sort_by_key(|claim| (claim.seen.key, claim.seen.offset));
        claims
    }

    fn build_logs(&mut self) {
        let mut required = vec![0; self.logs.len()];
        for claims in
            self.claims().chunk_by(|a, b| (a.seen.key, a.seen.offset) == (b.seen.key, b.seen.offset))
        {
            let Observation { key, record, offset: Some(offset) } = claims[0].seen else { continue };
            let index = self.logs[key].len();
            self.index[record] = Some(index);
            for (position, claim) in claims.iter().enumerate() {
                self.record_infos[claim.seen.record].positions.push((index, position));
            }
            self.logs[key].push(Slot { offset, claims: claims.to_vec(), required_before: required[key] });
            required[key] += usize::from(self.is_required(claims[0].seen));
        }
    }

    /// Returns whether every consumer that passes this offset must receive the record. That is not so if it
    /// may have been deleted, or is only visible under `read_uncommitted`.
    pub fn is_required(&self, seen: Observation) -> bool {
        let history = self.history;
        let is_open = |writer: Access| {
            !self.is_committed[writer.op] && history.is_visible_uncommitted(&history.ops[writer.op])
        };
        !history.keys[seen.key].may_be_deleted(seen.offset)
            && !self.record_infos[seen.record].writer.is_some_and(is_open)
    }
}

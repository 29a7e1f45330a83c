//! The logs that follow from a history (Jepsen's *version order*), and who wrote and read each record.
//!
//! Every poll tells where records are, however it ended; a send only if it must have happened. Offsets of which nobody tells (markers,
//! aborted records) are left out, and the others are counted: that is a record's *index*.

use broker::ids::Offset;

use super::model::{History, Op, Outcome, Sighting};

/// An operation, and a record as that has seen it.
#[derive(Debug, Clone, Copy)]
pub struct Told {
    pub op: usize,
    pub seen: Sighting,
    pub is_read: bool,
}

impl Told {
    pub fn read(op: usize, seen: Sighting) -> Told {
        Told { op, seen, is_read: true }
    }

    pub fn sent(op: usize, seen: Sighting) -> Told {
        Told { op, seen, is_read: false }
    }
}

/// An offset of which somebody tells.
#[derive(Debug)]
pub struct Slot {
    pub offset: Offset,
    /// Each record that is said to be there, with who said it first. The first of them stands for the offset.
    pub claims: Vec<Told>,
    /// How many slots before it have a record that every reader must get.
    pub owed_before: usize,
}

/// What is known of one record.
#[derive(Debug, Clone, Default)]
pub struct Fate {
    /// Of several sends the one that went best.
    pub writer: Option<Told>,
    /// The first who read it; one that ended `ok` if there is any.
    pub reader: Option<Told>,
    /// Every index at which it is, rising, and its place among the claims there.
    pub places: Vec<(usize, usize)>,
}

/// The logs of a history.
pub struct Order<'a> {
    pub history: &'a History,
    /// By key.
    pub logs: Vec<Vec<Slot>>,
    /// By record.
    pub fates: Vec<Fate>,
    /// By record: an operation that ended `ok` has read it.
    pub is_read: Vec<bool>,
    /// By record: the last index for which it stands.
    pub index: Vec<Option<usize>>,
    /// By operation: it ended `ok`, or nobody was told and one of its records was read.
    pub is_committed: Vec<bool>,
}

impl<'a> Order<'a> {
    pub fn of(history: &'a History) -> Self {
        let records = history.records.len();
        let mut order = Order {
            history,
            logs: history.keys.iter().map(|_| Vec::new()).collect(),
            fates: vec![Fate::default(); records],
            is_read: vec![false; records],
            index: vec![None; records],
            is_committed: Vec::new(),
        };
        order.find_writers_and_readers();
        order.is_committed = history.ops.iter().map(|op| order.must_have_committed(op)).collect();
        order.build_logs();
        order
    }

    /// Who wrote a record, if that must have happened.
    pub fn committed_writer(&self, record: usize) -> Option<Told> {
        self.fates[record].writer.filter(|writer| self.is_committed[writer.op])
    }

    /// Where a record is: as was seen, or else as anybody says.
    pub fn offset(&self, seen: Sighting) -> Option<Offset> {
        seen.offset.or_else(|| Some(self.logs[seen.key][self.index[seen.record]?].offset))
    }

    fn find_writers_and_readers(&mut self) {
        let history = self.history;
        let rank = |op: &Op| (op.is_ok(), op.outcome == Outcome::Info);
        for (number, op) in history.ops.iter().enumerate() {
            for seen in history.seen(&op.sends) {
                let writer = &mut self.fates[seen.record].writer;
                if writer.is_none_or(|known| rank(&history.ops[known.op]) < rank(op)) {
                    *writer = Some(Told::sent(number, seen));
                }
            }
            for seen in history.seen(&op.reads) {
                if !self.is_read[seen.record] && (op.is_ok() || self.fates[seen.record].reader.is_none()) {
                    self.fates[seen.record].reader = Some(Told::read(number, seen));
                    self.is_read[seen.record] = op.is_ok();
                }
            }
        }
    }

    fn must_have_committed(&self, op: &Op) -> bool {
        let is_proved = || self.history.seen(&op.sends).any(|seen| self.is_read[seen.record]);
        op.is_ok() || (op.outcome == Outcome::Info && !self.history.is_read_early(op) && is_proved())
    }

    /// Each sighting that counts, once, in the order of the logs.
    fn claims(&self) -> Vec<Told> {
        let history = self.history;
        let (mut claims, mut is_claimed) = (Vec::new(), vec![false; history.sightings.len()]);
        for (op, one) in history.ops.iter().enumerate() {
            let sends = if self.is_committed[op] { &one.sends[..] } else { &[] };
            for (list, is_read) in [(sends, false), (&one.reads[..], true)] {
                for number in list.iter().map(|number| *number as usize) {
                    if !std::mem::replace(&mut is_claimed[number], true) {
                        claims.push(Told { op, seen: history.sightings[number], is_read });
                    }
                }
            }
        }
        claims.sort_by_key(|claim| (claim.seen.key, claim.seen.offset));
        claims
    }

    fn build_logs(&mut self) {
        let mut owed = vec![0; self.logs.len()];
        for claims in
            self.claims().chunk_by(|a, b| (a.seen.key, a.seen.offset) == (b.seen.key, b.seen.offset))
        {
            let Sighting { key, record, offset: Some(offset) } = claims[0].seen else { continue };
            let index = self.logs[key].len();
            self.index[record] = Some(index);
            for (place, claim) in claims.iter().enumerate() {
                self.fates[claim.seen.record].places.push((index, place));
            }
            self.logs[key].push(Slot { offset, claims: claims.to_vec(), owed_before: owed[key] });
            owed[key] += usize::from(self.is_owed(claims[0].seen));
        }
    }

    /// Must whoever comes by get this record? Not if it may be deleted, or was only seen by who reads what is not committed.
    pub fn is_owed(&self, seen: Sighting) -> bool {
        let history = self.history;
        let is_open =
            |writer: Told| !self.is_committed[writer.op] && history.is_read_early(&history.ops[writer.op]);
        !history.keys[seen.key].may_lack(seen.offset) && !self.fates[seen.record].writer.is_some_and(is_open)
    }
}

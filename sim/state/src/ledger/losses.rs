//! The records that are lost at the end of a run, for the harms that account for them.

use std::collections::BTreeMap;
use std::ops::Range;

use broker::ids::Offset;

use crate::ranges::RangeSet;

/// Consecutive records that a log has lacked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Placed {
    /// The offset of the first record.
    pub offset: Offset,
    /// The identities of the records.
    pub ids: Range<i64>,
}

/// The records of one cluster whose outcome is `lost`. Each can be claimed once.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Losses {
    /// The identities of the lost records that are not claimed yet, by topic.
    pub(super) unclaimed: BTreeMap<String, RangeSet>,
    /// The records that each log has lacked at some time, by the index of the log.
    pub(super) placed: BTreeMap<usize, Vec<Placed>>,
}

impl Losses {
    /// Returns the identities of the acknowledged records that a log has lacked at these offsets.
    pub fn ids_at(&self, log: usize, offsets: &Range<Offset>) -> Vec<Range<i64>> {
        let mut found = Vec::new();
        for Placed { offset, ids } in self.placed.get(&log).into_iter().flatten() {
            let id_at = |at: Offset| (ids.start + (at - offset)).clamp(ids.start, ids.end);
            found.push(id_at(offsets.start)..id_at(offsets.end));
        }
        found.retain(|ids| !ids.is_empty());
        found
    }

    /// Returns how many of these records of a topic are lost and not claimed yet.
    pub fn count(&self, topic: &str, records: &[Range<i64>]) -> u64 {
        let Some(unclaimed) = self.unclaimed.get(topic) else { return 0 };
        let lost = records.iter().flat_map(|ids| unclaimed.overlaps(ids.start, ids.end));
        lost.map(|(from, to)| (to - from) as u64).sum()
    }

    /// Claims those of these records of a topic that are lost, but at most `limit`. Returns their number.
    pub fn claim(&mut self, topic: &str, records: &[Range<i64>], limit: u64) -> u64 {
        let Some(unclaimed) = self.unclaimed.get_mut(topic) else { return 0 };
        let mut claimed = 0;
        for ids in records {
            for (from, to) in unclaimed.overlaps(ids.start, ids.end) {
                let count = (limit - claimed).min((to - from) as u64);
                if count == 0 {
                    return claimed;
                }
                unclaimed.remove_range(from, from + count as i64);
                claimed += count;
            }
        }
        claimed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Log 0 has lacked the records 100..110 at offset 5, and later 200..204 at the same offset. 100..103 came back.
    fn losses() -> Losses {
        let placed = vec![Placed { offset: 5, ids: 100..110 }, Placed { offset: 5, ids: 200..204 }];
        Losses {
            unclaimed: [("orders".to_owned(), [103..110, 200..204].into_iter().collect())].into(),
            placed: [(0, placed)].into(),
        }
    }

    #[test]
    fn a_lost_record_is_claimed_once_and_only_for_its_topic() {
        let mut losses = losses();
        let records = [100..105, 200..201];
        assert_eq!(losses.claim("other", &records, 6), 0);
        assert_eq!(losses.claim("orders", &records, 6), 3);
        assert_eq!(losses.claim("orders", &records, 6), 0);
    }

    #[test]
    fn reused_offsets_give_a_harm_no_more_records_than_it_has() {
        let mut losses = losses();
        let records = losses.ids_at(0, &(7..11));
        assert_eq!(records, [102..106, 202..204]);
        assert_eq!(losses.claim("orders", &records, 4), 4);
        assert_eq!(losses.claim("orders", &records, 4), 1);
    }
}

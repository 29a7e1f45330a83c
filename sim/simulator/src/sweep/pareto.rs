//! Finds the cells that another cell dominates (Pareto) by more than chance.

use reports::model::{Cell, CellState, Distribution, Measure, Unit};

/// Measurements that differ by at most one part in this many count as equal, as do periods of unavailability
/// that differ by at most a client's `retry.backoff.ms`. Counts of affected records are compared exactly.
/// Source: ours.
const TOLERANCE_DIVISOR: u64 = 20;
const UNAVAILABILITY_TOLERANCE_US: u64 = 100_000;

/// Marks each Pareto-dominated configuration of a sweep with an undominated one that beats it. The latter
/// must be undominated because comparison within a margin can form cycles.
///
/// `durability` has the [`Durability`](plan::Durability) settings of each cell. Only cells with the same ones are
/// compared, because the faults may have been too mild to show what weaker settings cost.
pub(super) fn mark_dominated<T: PartialEq>(cells: &mut [Cell], durability: &[T], measures: &[Measure]) {
    let measured: Vec<usize> =
        (0..cells.len()).filter(|index| cells[*index].state == CellState::Measured).collect();
    let beats = |left: usize, right: usize| {
        durability[left] == durability[right] && dominates(&cells[left], &cells[right], measures)
    };
    let mut front = measured.clone();
    front.retain(|cell| !measured.iter().any(|other| beats(*other, *cell)));
    let mut winners = vec![None; cells.len()];
    for &cell in &measured {
        winners[cell] = front.iter().find(|other| beats(**other, cell)).map(|other| cells[*other].number);
    }
    for (cell, winner) in cells.iter_mut().zip(winners) {
        cell.dominated_by = winner;
    }
}

/// Returns whether `left` is worse in no measure and significantly better in one.
fn dominates(left: &Cell, right: &Cell, measures: &[Measure]) -> bool {
    let mut is_better = false;
    for Measure { name, unit, .. } in measures {
        match (left.measurements.get(name), right.measurements.get(name)) {
            (None, Some(_)) => return false,
            (Some(own), Some(other)) if is_ahead(other, own, *unit) => return false,
            (Some(own), Some(other)) => {
                is_better |= is_ahead(own, other, *unit) && is_significant(own, other, *unit)
            }
            (_, None) => {}
        }
    }
    is_better
}

fn is_ahead(left: &Distribution, right: &Distribution, unit: Unit) -> bool {
    unit.statistics().iter().any(|statistic| is_better(left.get(*statistic), right.get(*statistic), unit))
}

/// Returns whether `one` wins on more seeds than it loses, by two standard deviations of a fair coin (the
/// sign test). This needs at least four seeds.
fn is_significant(left: &Distribution, right: &Distribution, unit: Unit) -> bool {
    let wins = |left: &Distribution, right: &Distribution| {
        let pairs = left.by_seed.iter().zip(&right.by_seed).filter_map(|(own, other)| own.zip(*other));
        pairs.filter(|(own, other)| is_better(*own, *other, unit)).count() as u64
    };
    let won = wins(left, right);
    let lost = wins(right, left);
    won > lost && (won - lost).pow(2) >= 4 * (won + lost)
}

fn is_better(left: u64, right: u64, unit: Unit) -> bool {
    let margin = left.max(right) / TOLERANCE_DIVISOR;
    match unit {
        Unit::Records => left < right,
        Unit::UnavailableUs => left + margin.max(UNAVAILABILITY_TOLERANCE_US) < right,
        Unit::LatencyUs | Unit::Count => left + margin < right,
        Unit::PerMinute => right + margin < left,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sweep::sample::MEASURES;

    fn cell(lost: [u64; 4], acked: u64) -> Cell {
        let spread = |name: &str, by_seed: [u64; 4]| {
            (name.to_owned(), Distribution::of(by_seed.map(Some).into()).unwrap())
        };
        let figures = [spread("lost", lost), spread("acked_per_min", [acked; 4])].into();
        Cell { state: CellState::Measured, measurements: figures, ..Cell::default() }
    }

    fn beaten<const N: usize>(mut cells: [Cell; N]) -> [Option<u64>; N] {
        for (cell, number) in cells.iter_mut().zip(1..) {
            cell.number = number;
        }
        mark_dominated(&mut cells, &[(); N], &MEASURES.iter().map(|row| row.measure()).collect::<Vec<_>>());
        cells.map(|cell| cell.dominated_by)
    }

    #[test]
    fn a_dominated_cell_names_an_undominated_one() {
        assert_eq!(
            beaten([cell([9; 4], 100), cell([5; 4], 100), cell([0; 4], 98)]),
            [Some(3), Some(3), None]
        );
        assert_eq!(beaten([cell([0; 4], 100), cell([0; 4], 50)]), [None, Some(1)]);
    }

    #[test]
    fn trade_offs_noise_and_chance_do_not_dominate() {
        assert_eq!(beaten([cell([0; 4], 50), cell([0, 0, 0, 1], 100)]), [None; 2]);
        assert_eq!(beaten([cell([0; 4], 100), cell([0; 4], 97)]), [None; 2]);
        assert_eq!(beaten([cell([1, 1, 1, 9], 100), cell([9, 9, 9, 1], 100)]), [None; 2]);
    }

    #[test]
    fn a_cell_with_no_verdict_or_a_missing_measure_does_not_dominate() {
        let good = || cell([0; 4], 100);
        let bad = || cell([9; 4], 50);
        assert_eq!(beaten([Cell { state: CellState::Inconclusive, ..good() }, bad()]), [None; 2]);
        let mut silent = good();
        silent.measurements.remove("lost");
        assert_eq!(beaten([silent, bad()]), [None; 2]);
    }
}

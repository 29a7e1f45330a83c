//! Formats the costs as a table.

use super::measure::Cost;

/// Returns the line with the titles of the columns.
pub fn header(has_other: bool) -> String {
    let other = if has_other { format!("{:>10}{:>8}", "beside", "ratio") } else { String::new() };
    format!("{:<20}{:>10}{other}{:>10}{other}\n", "row", "CPU s", "peak MB")
}

/// Returns the line of a row. Each round has the cost of the current binary, and then that of the other, if any.
pub fn line(name: &str, rounds: &[Vec<Cost>]) -> String {
    let cpu = columns(rounds, |cost| cost.cpu_seconds, 2);
    let memory = columns(rounds, |cost| cost.peak_mb, 0);
    format!("{name:<20}{cpu}{memory}\n")
}

/// Returns the median of a quantity. With another binary, adds its median and the median of the rounds' ratios.
fn columns(rounds: &[Vec<Cost>], quantity: fn(Cost) -> f64, decimals: usize) -> String {
    let current = median(rounds.iter().map(|costs| quantity(costs[0])).collect());
    if rounds[0].len() == 1 {
        return format!("{current:>10.decimals$}");
    }
    let other = median(rounds.iter().map(|costs| quantity(costs[1])).collect());
    let ratio = median(rounds.iter().map(|costs| quantity(costs[0]) / quantity(costs[1])).collect());
    format!("{current:>10.decimals$}{other:>10.decimals$}{ratio:>8.3}")
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    f64::midpoint(values[(values.len() - 1) / 2], values[values.len() / 2])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cost(cpu_seconds: f64, peak_mb: f64) -> Cost {
        Cost { cpu_seconds, peak_mb }
    }

    #[test]
    fn a_line_has_the_medians_of_the_rounds() {
        let rounds = [vec![cost(2.0, 40.0)], vec![cost(1.0, 30.0)]];
        assert_eq!(header(false), "row                      CPU s   peak MB\n");
        assert_eq!(line("a", &rounds), "a                         1.50        35\n");
    }

    #[test]
    fn a_ratio_divides_the_current_cost_by_the_other_of_the_same_round() {
        let rounds = [
            vec![cost(9.0, 30.0), cost(3.0, 60.0)],
            vec![cost(1.0, 30.0), cost(0.5, 60.0)],
            vec![cost(2.0, 30.0), cost(4.0, 60.0)],
        ];
        let expected = "\
row                      CPU s    beside   ratio   peak MB    beside   ratio
a                         2.00      3.00   2.000        30        60   0.500
";
        assert_eq!(header(true) + &line("a", &rounds), expected);
    }
}

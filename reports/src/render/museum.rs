//! Renders the result of `cargo dev museum`: one row for each known defect.

use super::style::{Style, Tone, columns, left, printable, right};
use crate::model::{DefectResult, MuseumReport};

/// Renders a museum report for the terminal.
pub fn museum(report: &MuseumReport, style: &Style) -> String {
    let caught = report.caught();
    let all = report.defects.len();
    let (word, tone) = if caught == all { ("PASS", Tone::Good) } else { ("FAIL", Tone::Bad) };
    let mut text = format!("{}  {caught} of {all} known defects caught\n\n", style.paint(tone, word));
    let width = report.defects.iter().map(|row| columns(&row.name)).max().unwrap_or(0).max(6);
    let has_campaigns = report.campaigns > 0;
    let random = if has_campaigns { "    reached  seeds   CPU s    explore   runs   CPU s" } else { "" };
    let titles = format!("  id    {}  directed  control{random}  first check", left("defect", width));
    text.push_str(&format!("{}\n", style.paint(Tone::Faint, &titles)));
    for row in &report.defects {
        text.push_str(&line(row, width, has_campaigns, style));
    }
    if has_campaigns {
        let note = format!(
            "seeds, runs and CPU s: cost until random faults or `explore` find the defect, as the median of {} \
             campaigns of at most {} seeds",
            report.campaigns, report.seed_limit
        );
        text.push_str(&format!("\n{}", style.wrapped("  ", Tone::Faint, &note)));
    }
    text
}

fn line(row: &DefectResult, width: usize, has_campaigns: bool, style: &Style) -> String {
    let word = |is_ok: bool, yes: &str, no: &str, width: usize| {
        let tone = if is_ok { Tone::Good } else { Tone::Bad };
        style.paint(tone, &left(if is_ok { yes } else { no }, width))
    };
    let directed = match row.scenario {
        Some(_) => word(row.directed_fails, "caught", "MISSED", 8),
        None => word(false, "", "MISSING", 8),
    };
    let control = word(row.control_passes, "passes", "FAILS", 7);
    let random = if has_campaigns {
        let number = |value: Option<String>| value.unwrap_or_else(|| "-".to_owned());
        let cells = |(found, run), tries: Option<u64>, cpu: Option<f64>| {
            format!(
                "  {}  {}  {}",
                right(&format!("{found}/{run}"), 9),
                right(&number(tries.map(|tries| tries.to_string())), 5),
                right(&number(cpu.map(|cpu| format!("{cpu:.3}"))), 6),
            )
        };
        let explored = row.explore.clone().unwrap_or_default();
        let random = (row.campaigns_detected, row.campaigns_run);
        [
            cells(random, row.seeds_to_detect_median, row.cpu_s_to_detect_median),
            cells(
                (explored.campaigns_detected, explored.campaigns_run),
                explored.runs_to_detect_median,
                explored.cpu_s_to_detect_median,
            ),
        ]
        .concat()
    } else {
        String::new()
    };
    let id = left(&row.defect, 4);
    let name = left(&printable(&row.name), width);
    let check = row.first_check.as_deref().unwrap_or("-");
    format!("  {id}  {name}  {directed}  {control}{random}  {check}\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ExploreResult;

    fn row(defect: &str) -> DefectResult {
        DefectResult {
            defect: defect.to_owned(),
            name: "no-maximal-isr".to_owned(),
            scenario: Some("museum/R06-no-maximal-isr".to_owned()),
            directed_fails: true,
            control_passes: true,
            first_check: Some("candidates-complete".to_owned()),
            seeds_to_detect_median: Some(7),
            cpu_s_to_detect_median: Some(0.25),
            campaigns_detected: 19,
            campaigns_run: 20,
            explore: Some(ExploreResult {
                campaigns_detected: 20,
                campaigns_run: 20,
                runs_to_detect_median: Some(31),
                cpu_s_to_detect_median: Some(0.5),
            }),
        }
    }

    #[test]
    fn a_line_per_defect() {
        let missing =
            DefectResult { defect: "K03".to_owned(), name: "other".to_owned(), ..DefectResult::default() };
        let report = MuseumReport::new(20, 100, vec![row("R06"), missing]);
        let text = museum(&report, &Style::default());
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines[0], "FAIL  1 of 2 known defects caught");
        assert_eq!(
            lines[2],
            "  id    defect          directed  control    reached  seeds   CPU s    explore   runs   CPU s  first check"
        );
        assert_eq!(
            lines[3],
            "  R06   no-maximal-isr  caught    passes       19/20      7   0.250      20/20     31   0.500  candidates-complete"
        );
        assert_eq!(
            lines[4],
            "  K03   other           MISSING   FAILS          0/0      -       -        0/0      -       -  -"
        );
    }

    #[test]
    fn campaign_columns_are_omitted_without_campaigns() {
        let text = museum(&MuseumReport::new(0, 100, vec![row("R06")]), &Style::default());
        assert!(text.starts_with("PASS  1 of 1 known defects caught\n"), "{text}");
        assert!(!text.contains("seeds"), "{text}");
    }
}

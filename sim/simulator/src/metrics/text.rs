//! Metrics as text. Source: the OpenMetrics 1.0 specification, and Prometheus's text format 0.0.4.

use std::collections::BTreeMap;
use std::fmt::Write;

use broker::metrics::{Kind, Metric, Scrape};
use broker::time::Instant;

use super::{Metrics, NameStyle, Naming, as_float};

/// Returns the OpenMetrics file of a run, with a sample of each series at every multiple of `interval_us`.
pub fn open_metrics(metrics: &Metrics, naming: &Naming, interval_us: u64) -> String {
    let mut text = String::new();
    for metric in Metric::ALL {
        let name = naming.name(*metric);
        let mut same_name = metrics.series.iter().filter(|series| series.name == name).peekable();
        if same_name.peek().is_some() {
            // The family of a counter is named without the suffix of its samples.
            text += &header(name.trim_end_matches("_total"), *metric, naming);
        }
        for series in same_name {
            let labels = label_set(&series.labels);
            for t_us in (0..=metrics.end_us).step_by(interval_us.max(1) as usize) {
                if let Some(value) = series.value_at(t_us) {
                    let ms = Instant(t_us).as_unix_ms();
                    _ = writeln!(text, "{name}{labels} {value} {}.{:03}", ms / 1_000, ms % 1_000);
                }
            }
        }
    }
    text + "# EOF\n"
}

/// Returns the response of a node's JMX exporter to a scrape.
pub fn exposition(mut scrape: Scrape, naming: &Naming) -> String {
    scrape.0.sort();
    let mut text = String::new();
    for family in scrape.0.chunk_by(|left, right| left.0 == right.0) {
        let name = naming.name(family[0].0);
        text += &header(&name, family[0].0, naming);
        for (metric, subject, value) in family {
            _ = writeln!(
                text,
                "{name}{} {}",
                label_set(&naming.labels_of(*metric, subject)),
                as_float(*value)
            );
        }
    }
    text
}

/// Returns the table of all metrics in Markdown.
pub fn reference() -> String {
    let mut text = "| metric | meaning |\n|---|---|\n".to_owned();
    for metric in Metric::ALL {
        _ = writeln!(text, "| `{}` | {} |", Naming::default().name(*metric), metric.help());
    }
    text
}

fn header(family: &str, metric: Metric, naming: &Naming) -> String {
    let is_counter = metric.kind() == Kind::Meter && naming.style == NameStyle::Total;
    format!(
        "# HELP {family} {}\n# TYPE {family} {}\n",
        metric.help(),
        if is_counter { "counter" } else { "gauge" }
    )
}

fn label_set(labels: &BTreeMap<String, String>) -> String {
    let escaped = |value: &str| value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
    let pairs: Vec<_> = labels.iter().map(|(name, value)| format!("{name}=\"{}\"", escaped(value))).collect();
    if pairs.is_empty() { String::new() } else { format!("{{{}}}", pairs.join(",")) }
}

#[cfg(test)]
mod tests {
    use broker::metrics::Subject;

    use super::*;
    use crate::metrics::Series;

    #[test]
    fn a_file_has_a_sample_at_each_interval_while_its_series_exists() {
        let labels = BTreeMap::from([("pod".to_owned(), "a\"b".to_owned())]);
        let changes = vec![(1_000_000, Some(2.0)), (3_000_000, None), (6_000_000, Some(f64::NAN))];
        let series = vec![Series::new(Naming::default().name(Metric::IsrShrinks), labels, changes)];
        let metrics = Metrics { series, step_us: 1_000_000, end_us: 7_000_000 };
        let text = open_metrics(&metrics, &Naming::default(), 2_000_000);
        let name = Metric::IsrShrinks.name();
        let start = Instant::ZERO.as_unix_ms() / 1_000;
        let expected = [
            format!("# TYPE {name} counter"),
            format!("{name}_total{{pod=\"a\\\"b\"}} 2 {}.000", start + 2),
            format!("{name}_total{{pod=\"a\\\"b\"}} NaN {}.000", start + 6),
            "# EOF".to_owned(),
        ];
        assert_eq!(text.lines().skip(1).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn a_scrape_has_the_names_of_its_style_and_the_labels_of_the_user() {
        let naming = Naming { style: NameStyle::PerSec, labels: [("env".into(), "test".into())].into() };
        let text = exposition(Scrape(vec![(Metric::RequestErrors, Subject::ProduceError(7), 3)]), &naming);
        let expected = r#"kafka_network_requestmetrics_errorspersec{env="test",error="REQUEST_TIMED_OUT",request="Produce"} 3"#;
        assert_eq!(text.lines().last(), Some(expected));
    }
}

//! A certificate on the terminal: what a configuration survives, a line per kind of trouble.

use super::style::{Style, Tone, columns, counted, left, right};
use super::verdict::in_words;
use crate::model::{Anomaly, Certificate, CertificateLine};
use crate::time::seconds;

const INTERNAL: &str = "committed offsets or internal records";

/// The certificate as text, each line ended by a newline. `weaker`: in what it falls short of one that was expected.
pub fn certificate(certificate: &Certificate, weaker: &[String], style: &Style) -> String {
    let (word, tone, sentence) = match weaker {
        [] => headline(certificate),
        _ => ("FAIL", Tone::Bad, "it is weaker than expected".to_owned()),
    };
    let mut text = format!("{}: {sentence}\n", style.paint(tone, word));
    text.extend(weaker.iter().map(|how| format!("  x {how}\n")));
    let span_us = certificate.lines.iter().map(|line| line.span_us).max().unwrap_or(0);
    let place = format!(
        "  {}   seed {}   each trouble at every distinct moment\n  of the first {}, for {} or as the file says: a later or longer one may harm more",
        certificate.scenario,
        certificate.seed,
        seconds(span_us),
        seconds(certificate.outage_us)
    );
    text.push_str(&format!("{}\n\n", style.paint(Tone::Faint, &place)));
    let names = certificate.lines.iter().map(|line| columns(&line.trouble));
    let width = names.max().unwrap_or(0);
    for line in &certificate.lines {
        let more = if line.is_complete { "" } else { "+" };
        let tried = right(&format!("{}{more}", line.tried), 7);
        let mut outcomes = outcomes(line, style).into_iter();
        let first = outcomes.next().unwrap_or_default();
        text.push_str(&format!("  {}{tried}  {}\n", left(&line.trouble, width), first));
        for outcome in outcomes {
            text.push_str(&format!("  {}{}\n", " ".repeat(width + 9), outcome));
        }
        for file in &line.files {
            text.push_str(&format!("  {}kafkasim run {file}\n", " ".repeat(4)));
        }
    }
    text.push_str(&format!("\n{}\n", style.paint(Tone::Faint, &shortcuts(certificate))));
    let slowest = certificate.lines.iter().max_by_key(|line| line.standstill_us);
    if let Some((line, file)) = slowest.and_then(|line| Some((line, line.slowest.as_ref()?))) {
        text.push_str(&format!("  no writes for {}: kafkasim run {file}\n", seconds(line.standstill_us)));
    }
    text
}

/// What was not run to its end.
fn shortcuts(certificate: &Certificate) -> String {
    let sum = |of: fn(&CertificateLine) -> u64| certificate.lines.iter().map(of).sum::<u64>();
    let (merged, joined) =
        (counted(sum(|line| line.merged), "moment"), counted(sum(|line| line.joined), "run"));
    let gaps = if certificate.is_complete() { "" } else { "; +: not all were tried" };
    format!("  like an earlier one: {merged}, not tried; {joined}, ended early{gaps}")
}

/// The worst of all lines.
fn headline(certificate: &Certificate) -> (&'static str, Tone, String) {
    let lines = &certificate.lines;
    if lines.iter().any(|line| line.violation.is_some()) {
        return ("FAIL", Tone::Bad, "a check is violated".to_owned());
    }
    let happens = |anomaly: &Anomaly| lines.iter().any(|line| line.harm.contains_key(anomaly));
    if let Some(worst) = Anomaly::ALL.into_iter().find(happens) {
        let fate = if worst == Anomaly::Unread { "left unread" } else { in_words(worst, true) };
        return ("PERMITTED", Tone::Doubt, format!("records can be {fate}, and the configuration allows it"));
    }
    if lines.iter().any(|line| line.internal > 0) {
        return (
            "PERMITTED",
            Tone::Doubt,
            format!("{INTERNAL} can be lost, and the configuration allows it"),
        );
    }
    match certificate.is_complete() {
        true => ("PASS", Tone::Good, "nothing is lost, doubled or reordered by any of this".to_owned()),
        false => ("INCONCLUSIVE", Tone::Doubt, "nothing was found, but not everything was tried".to_owned()),
    }
}

/// What came of a trouble, a line each.
fn outcomes(line: &CertificateLine, style: &Style) -> Vec<String> {
    let violation = line.violation.iter().map(|what| style.paint(Tone::Bad, what));
    let harm = line.harm.iter().map(|(anomaly, records)| {
        style.paint(
            Tone::Doubt,
            &format!("up to {} {}", counted(*records, "record"), in_words(*anomaly, true)),
        )
    });
    let mut all: Vec<String> = violation.chain(harm).collect();
    if line.internal > 0 {
        all.push(style.paint(Tone::Doubt, &format!("{INTERNAL} lost: up to {}", line.internal)));
    }
    if line.tried == 0 {
        all.push("not tried".to_owned());
    } else if all.is_empty() {
        all.push("nothing lost".to_owned());
    }
    all.extend(line.gap.iter().map(|gap| style.paint(Tone::Doubt, gap)));
    if line.standstill_us > 0 {
        all.push(format!("no writes for up to {}", seconds(line.standstill_us)));
    }
    all
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::model::Seed;

    #[test]
    fn the_worst_line_decides_the_first_word() {
        let safe = CertificateLine {
            trouble: "any 1 crash".to_owned(),
            tried: 111,
            merged: 500,
            span_us: 2_000_000,
            joined: 20,
            is_complete: true,
            standstill_us: 8_460_938,
            slowest: Some("out/slow.toml".to_owned()),
            ..CertificateLine::default()
        };
        let lossy = CertificateLine {
            trouble: "power loss of all machines".to_owned(),
            tried: 37,
            harm: BTreeMap::from([(Anomaly::Lost, 2)]),
            files: vec!["out/lost.toml".to_owned()],
            ..safe.clone()
        };
        let text =
            |lines| certificate(&Certificate::new("a", Seed(1), 11_250_000, lines), &[], &Style::default());
        assert!(text(vec![safe.clone()]).starts_with("PASS: "));
        let one = Certificate::new("a", Seed(1), 1, vec![safe.clone()]);
        let weaker = certificate(&one, &["slower".to_owned()], &Style::default());
        assert!(weaker.starts_with("FAIL: it is weaker than expected\n  x slower\n"), "{weaker}");
        let wanted = "\
PERMITTED: records can be lost, and the configuration allows it
  a   seed 1   each trouble at every distinct moment
  of the first 2.000s, for 11.250s or as the file says: a later or longer one may harm more

  any 1 crash                   111  nothing lost
                                     no writes for up to 8.460s
  power loss of all machines     37  up to 2 records lost
                                     no writes for up to 8.460s
      kafkasim run out/lost.toml

  like an earlier one: 1000 moments, not tried; 40 runs, ended early
  no writes for 8.460s: kafkasim run out/slow.toml
";
        assert_eq!(text(vec![safe.clone(), lossy.clone()]), wanted);
        assert!(
            text(vec![CertificateLine { internal: 1, ..safe.clone() }]).starts_with("PERMITTED: committed")
        );
        let wrong = CertificateLine { violation: Some("two leaders".to_owned()), ..safe.clone() };
        assert!(text(vec![lossy, wrong]).starts_with("FAIL: "));
        assert!(text(vec![CertificateLine { is_complete: false, ..safe }]).starts_with("INCONCLUSIVE: "));
    }
}

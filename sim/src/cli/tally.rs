//! What the runs of one trouble come to: a line of a certificate.

use std::path::{Path, PathBuf};

use broker::collections::VecMap;
use reports::model::{Anomaly, CertificateLine};

use super::{Failure, finds};
use crate::explore::{Inquiry, Leaf, Moments, Region};
use crate::seed::Seed;

/// What came of one inquiry.
pub type Tried = (Vec<Leaf>, Moments);

/// A line as far as it has got, and the runs that show the worst of each.
#[derive(Default)]
pub struct Tally {
    line: CertificateLine,
    /// It is about a fault of the file.
    is_own: bool,
    /// In some run the trouble did something.
    has_struck: bool,
    violated: Option<Leaf>,
    slowest: Option<Leaf>,
    internal: Option<Leaf>,
    harmed: VecMap<Anomaly, Leaf>,
}

impl Tally {
    /// That of a trouble of which there are so many.
    pub fn new(name: &str, count: usize, is_own: bool) -> Tally {
        let line =
            CertificateLine { trouble: name.to_owned(), is_complete: true, ..CertificateLine::default() };
        let mut tally = Tally { line, is_own, ..Tally::default() };
        if count == 0 {
            tally.lacks("it names whom another fault has struck");
        }
        tally
    }

    /// Something is missing, for this reason.
    pub fn lacks(&mut self, why: &str) {
        self.line.is_complete = false;
        self.line.gap.get_or_insert_with(|| why.to_owned());
    }

    /// Counts what came of an inquiry; without one, of the file as it is.
    pub fn add(&mut self, inquiry: Option<&Inquiry>, (leaves, moments): Tried) {
        // Where less was done the trouble did not come: in the last run, and where brokers were only late.
        let tried =
            leaves.iter().filter(|leaf| inquiry.is_none_or(|one| leaf.moves.count == one.with.moves()));
        self.has_struck |= tried.clone().any(|leaf| !leaf.is_idle);
        self.line.tried += tried.clone().count() as u64;
        self.line.joined += tried.filter(|leaf| leaf.moves.is_cut).count() as u64;
        self.line.merged += moments.merged;
        self.line.span_us = self.line.span_us.max(moments.span_us);
        match inquiry.filter(|_| moments.is_cut) {
            Some(one) if u128::from(moments.span_us) >= one.window.as_micros() => {
                self.lacks("--window is too short")
            }
            Some(_) => self.lacks("--budget is spent"),
            None => {}
        }
        // What was cut has no file that ends as it would have; it counts if something was violated by then.
        leaves
            .into_iter()
            .filter(|leaf| !leaf.moves.is_cut || leaf.find.is_some())
            .for_each(|leaf| self.weigh(leaf));
    }

    fn weigh(&mut self, leaf: Leaf) {
        if leaf.find.as_ref().is_some_and(|find| find.check == "inconclusive") {
            self.lacks("a run proves nothing");
        }
        let line = &mut self.line;
        if leaf.standstill_us > line.standstill_us {
            line.standstill_us = leaf.standstill_us;
            self.slowest = Some(leaf.clone());
        }
        if leaf.internal > line.internal {
            line.internal = leaf.internal;
            self.internal = Some(leaf.clone());
        }
        for (anomaly, records) in &leaf.harm {
            let most = line.harm.entry(*anomaly).or_default();
            if records > most {
                *most = *records;
                self.harmed.insert(*anomaly, leaf.clone());
            }
        }
        let find = leaf.find.as_ref().filter(|find| find.is_violation());
        if let (Some(find), None) = (find, &line.violation) {
            line.violation = Some(format!("{}: {}", find.check, find.summary));
            self.violated = Some(leaf);
        }
    }

    /// The line, with its files written.
    pub fn close(mut self, out: &Path, region: &Region, seed: Seed) -> Result<CertificateLine, Failure> {
        if self.line.tried > 0 && !self.has_struck {
            self.line.gap.get_or_insert_with(|| "it never took effect".to_owned());
            // That a producer without answers loses none is an answer; the file's own fault was meant to do something.
            self.line.is_complete &= !self.is_own;
        }
        let violated = self.violated.map(|leaf| ("violated".to_owned(), leaf));
        let harmed = self.harmed.into_iter().map(|(anomaly, leaf)| (anomaly.to_string(), leaf));
        let internal = self.internal.map(|leaf| ("internal".to_owned(), leaf));
        let write = |(word, leaf): (String, Leaf)| {
            let name = slug(&format!("{} {word}", self.line.trouble));
            let about = leaf.find.as_ref().map(|find| find.summary.as_str()).unwrap_or_default();
            let path: PathBuf = finds::write(out, &name, about, &region.file(&name, seed, &leaf.moves))?;
            Ok(path.display().to_string())
        };
        let files =
            violated.into_iter().chain(harmed).chain(internal).map(write).collect::<Result<_, Failure>>()?;
        let slowest = self.slowest.map(|leaf| write(("standstill".to_owned(), leaf))).transpose()?;
        Ok(CertificateLine { files, slowest, ..self.line })
    }
}

/// The words of a text, as the name of a scenario.
fn slug(text: &str) -> String {
    let text = text.replace('\'', "").to_ascii_lowercase();
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("-")
}

//! Branches a run into a tree of choices, whose leaves are the ends of runs.
//!
//! On Unix, every branch but the last runs in a forked process, which shares unchanged memory with its
//! parent. On other systems, and in tests that show that the results are the same, the run is replayed from
//! the start for each branch.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use cpu_time::ProcessTime;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The mechanism by which a run branches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BranchMode {
    /// Fork the process for each branch.
    Copies,
    /// Replay the run from the start for each branch.
    Replays,
}

impl BranchMode {
    /// The fastest mechanism available on this system.
    pub const BEST: BranchMode = if cfg!(unix) { BranchMode::Copies } else { BranchMode::Replays };
}

/// A failure of the branching mechanism, not of the simulated run.
#[derive(Debug, thiserror::Error)]
pub enum TreeError {
    /// Forking failed, or the forked process's result was lost.
    #[error("failed to continue a run in a forked process: {0}")]
    Copy(String),
}

/// The results of all branches of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Branches<T> {
    /// The result of each branch, in the order of the choices that led to it.
    pub leaves: Vec<T>,
    /// The CPU time of all branches, in microseconds.
    pub cpu_us: u64,
}

/// A recorded decision that a replay must repeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Decision {
    /// The index of the chosen branch, and the number of branches.
    Way(u32, u32),
    /// Whether a state was new.
    News(bool),
}

/// The CPU time that a forked process used and the states that it saw.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Effort {
    cpu_us: u64,
    known: BTreeSet<u64>,
}

/// The handle through which a run branches.
#[derive(Debug, Clone)]
pub(super) struct Chooser(Arc<Mutex<Choices>>);

#[derive(Debug)]
struct Choices {
    means: BranchMode,
    /// The decisions made in this run so far.
    path: Vec<Decision>,
    /// With replays: how many of the decisions in `path` this run has repeated.
    made: usize,
    /// The states that any branch has reached.
    known: BTreeSet<u64>,
    /// With forks: the serialised leaves of each child process.
    said: Vec<Vec<u8>>,
    /// The CPU time of the forked processes, in microseconds.
    cpu_us: u64,
    #[cfg(unix)]
    answers: Option<std::io::PipeWriter>,
    error: Option<String>,
}

impl Chooser {
    fn new(means: BranchMode) -> Chooser {
        Chooser(Arc::new(Mutex::new(Choices {
            means,
            path: Vec::new(),
            made: 0,
            known: BTreeSet::new(),
            said: Vec::new(),
            cpu_us: 0,
            #[cfg(unix)]
            answers: None,
            error: None,
        })))
    }

    fn with<T>(&self, work: impl FnOnce(&mut Choices) -> T) -> T {
        work(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Branches the run `ways` times, one branch after the other. Returns the index of the branch that the
    /// caller is in.
    pub fn choose(&self, ways: u32) -> u32 {
        self.with(|choices| match choices.means {
            _ if ways <= 1 => 0,
            BranchMode::Copies => choices.copy(ways),
            BranchMode::Replays => choices.replay(ways),
        })
    }

    /// Returns whether no branch has reached this state before, and marks it as seen for all later branches.
    pub fn is_new(&self, state: u64) -> bool {
        self.with(|choices| {
            if let Some(Decision::News(is_new)) = choices.again() {
                return is_new;
            }
            let is_new = choices.known.insert(state);
            if choices.means == BranchMode::Replays {
                choices.decide(Decision::News(is_new));
            }
            is_new
        })
    }

    /// Returns the CPU time of all forked processes so far, in microseconds. This process's own time is
    /// unknown while its clocks are simulated.
    pub fn cpu_us(&self) -> u64 {
        self.with(|choices| choices.cpu_us)
    }

    /// Returns the branch indexes that led to the current branch.
    pub fn path(&self) -> Vec<u32> {
        let way = |decision: &Decision| match decision {
            Decision::Way(way, _) => Some(*way),
            Decision::News(_) => None,
        };
        self.with(|choices| choices.path.iter().take(choices.made).filter_map(way).collect())
    }
}

impl Choices {
    /// Returns the decision that the previous replay made at this point.
    fn again(&mut self) -> Option<Decision> {
        let decision = self.path.get(self.made).copied();
        self.made += usize::from(decision.is_some());
        decision
    }

    fn decide(&mut self, decision: Decision) {
        self.path.push(decision);
        self.made += 1;
    }

    fn replay(&mut self, ways: u32) -> u32 {
        if let Some(Decision::Way(way, _)) = self.again() {
            return way;
        }
        self.decide(Decision::Way(0, ways));
        0
    }

    /// With replays: backtracks to the last choice that has untried branches. Returns `false` if there is
    /// none.
    fn back(&mut self) -> bool {
        self.made = 0;
        while let Some(last) = self.path.pop() {
            if let Decision::Way(way, ways) = last
                && way + 1 < ways
            {
                self.path.push(Decision::Way(way + 1, ways));
                return true;
            }
        }
        false
    }

    #[cfg(not(unix))]
    fn copy(&mut self, ways: u32) -> u32 {
        self.replay(ways)
    }

    #[cfg(unix)]
    fn copy(&mut self, ways: u32) -> u32 {
        use std::io::Read;

        for way in 0..ways - 1 {
            let said = std::io::pipe().and_then(|(mut reader, writer)| match fork::fork()? {
                fork::Fork::Child => {
                    self.answers = Some(writer);
                    self.said.clear();
                    self.cpu_us = 0;
                    Ok(None)
                }
                fork::Fork::Parent(copy) => {
                    drop(writer);
                    let mut said = Vec::new();
                    reader.read_to_end(&mut said)?;
                    fork::waitpid(copy)?;
                    Ok(Some(said))
                }
            });
            match said {
                Ok(None) => {
                    self.decide(Decision::Way(way, ways));
                    return way;
                }
                Ok(Some(said)) => self.receive(&said),
                Err(error) => self.error = Some(error.to_string()),
            }
        }
        self.decide(Decision::Way(ways - 1, ways));
        ways - 1
    }

    /// Reads the output of a forked process: one line with its `Effort`, followed by its leaves.
    #[cfg(unix)]
    fn receive(&mut self, said: &[u8]) {
        let end = said.iter().position(|byte| *byte == b'\n').unwrap_or(said.len());
        match serde_json::from_slice::<Effort>(&said[..end]) {
            Ok(effort) => {
                self.cpu_us += effort.cpu_us;
                self.known.extend(effort.known);
                self.said.push(said[end..].to_vec());
            }
            Err(_) => self.error = Some("forked worker exited without a result".to_owned()),
        }
    }

    /// With forks: sends the leaves of this process and its children to the parent and exits. The root
    /// process returns them instead.
    #[cfg(unix)]
    fn answer<T: Serialize + DeserializeOwned>(&mut self, own: T) -> Result<Branches<T>, TreeError> {
        use std::io::Write;

        let mut leaves = Vec::new();
        for said in &self.said {
            let said: Result<Vec<T>, _> = serde_json::from_slice(said);
            match said {
                Ok(said) => leaves.extend(said),
                Err(error) => self.error = Some(error.to_string()),
            }
        }
        leaves.push(own);
        if let Some(mut answers) = self.answers.take() {
            // A process's CPU clock starts at zero when it is forked.
            let cpu_us = self.cpu_us + cpu_us();
            let effort = Effort { cpu_us, known: std::mem::take(&mut self.known) };
            // On an error nothing is written, which the parent detects.
            let is_said = self.error.is_none()
                && serde_json::to_writer(&mut answers, &effort).is_ok()
                && answers.write_all(b"\n").is_ok()
                && serde_json::to_writer(&mut answers, &leaves).is_ok();
            drop(answers);
            std::process::exit(i32::from(!is_said));
        }
        match self.error.take() {
            Some(error) => Err(TreeError::Copy(error)),
            None => Ok(Branches { leaves, cpu_us: self.cpu_us }),
        }
    }
}

/// Returns the CPU time of this process, in microseconds.
fn cpu_us() -> u64 {
    ProcessTime::now().as_duration().as_micros() as u64
}

/// Runs all branches of a run. `run` is given the handle through which it branches, and returns a leaf.
/// Leaves are ordered by their paths with either mechanism.
pub(super) fn grow<T>(
    means: BranchMode,
    run: impl Fn(Chooser) -> T + Send + Sync,
) -> Result<Branches<T>, TreeError>
where
    T: Serialize + DeserializeOwned + Send,
{
    let (chooser, before) = (Chooser::new(means), cpu_us());
    let own_us = || cpu_us() - before;
    // A simulation needs a fresh thread, and a forked process contains only the thread that forked.
    let on_its_own = |work: &(dyn Fn() -> Result<Branches<T>, TreeError> + Sync)| {
        std::thread::scope(|scope| {
            scope.spawn(work).join().unwrap_or_else(|_| Err(TreeError::Copy("a run panicked".to_owned())))
        })
    };
    #[cfg(unix)]
    if means == BranchMode::Copies {
        let grown = on_its_own(&|| {
            let leaf = run(chooser.clone());
            chooser.with(|choices| choices.answer(leaf))
        })?;
        return Ok(Branches { cpu_us: grown.cpu_us + own_us(), ..grown });
    }
    let mut leaves = Vec::new();
    loop {
        let one = || Ok(Branches { leaves: vec![run(chooser.clone())], cpu_us: 0 });
        leaves.extend(on_its_own(&one)?.leaves);
        if !chooser.with(Choices::back) {
            return Ok(Branches { leaves, cpu_us: own_us() });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Generates every word of at most three letters, in dictionary order.
    fn words(chooser: &Chooser) -> String {
        let mut word = String::new();
        while word.len() < 3 {
            match chooser.choose(3) {
                0 => return word,
                letter => word.push(if letter == 1 { 'a' } else { 'b' }),
            }
        }
        word
    }

    #[test]
    fn forks_and_replays_take_every_branch_once_and_in_order() {
        let replayed = grow(BranchMode::Replays, |chooser| words(&chooser)).unwrap().leaves;
        assert_eq!(replayed.len(), 15);
        assert!(replayed.is_sorted(), "{replayed:?}");
        assert_eq!(grow(BranchMode::Copies, |chooser| words(&chooser)).unwrap().leaves, replayed);
    }

    #[test]
    fn states_seen_in_one_branch_are_known_to_later_branches() {
        for means in [BranchMode::Copies, BranchMode::Replays] {
            let news = grow(means, |chooser| {
                let way = chooser.choose(3);
                chooser.is_new(u64::from(way) / 2)
            });
            assert_eq!(news.unwrap().leaves, [true, false, true], "{means:?}");
        }
    }

    #[test]
    fn a_run_knows_its_path() {
        let paths = grow(BranchMode::BEST, |chooser| {
            chooser.choose(2);
            chooser.choose(1);
            chooser.choose(2);
            chooser.path()
        });
        assert_eq!(paths.unwrap().leaves, [vec![0, 0], vec![0, 1], vec![1, 0], vec![1, 1]]);
    }
}

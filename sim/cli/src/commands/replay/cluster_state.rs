//! `replay --at` and `--step`: prints the state of the cluster at a point in a run.

use std::io::BufRead;

use broker::time::Duration;
use plan::Plan;
use reports::page::Recording;
use run::{RunOptions, RunSetup, Until, simulate};

use crate::commands::Failure;
use crate::commands::support::screen::Screen;
use crate::commands::support::{page, until};

/// Runs a plan only as far as `at`, and prints the state of each cluster there.
pub fn simulate_and_print(plan: &Plan, at: Until, screen: &Screen) -> Result<(), Failure> {
    let until = match at {
        // The state includes every step of that instant.
        Until::Time(time) => Until::Time(time + Duration::from_micros(1)),
        event => event,
    };
    let options = RunOptions { until: Some(until), trace_until: Some(u64::MAX), ..RunOptions::default() };
    let outcome = simulate(plan, &RunSetup::kafka(), options);
    let recordings: Vec<_> = outcome.clusters().filter_map(page::recording).collect();
    print_state(&recordings, plan, at, false, screen)?;
    if outcome.stats.holds_records_at(outcome.at) {
        screen.print(
            "\n  - records of steady load are being held for a batch: --set skip_steady_state=false\n",
        )?;
    }
    Ok(())
}

/// Prints the state of each cluster at `at`. With `steps`, reads further positions from standard input.
pub fn print_state(
    recordings: &[Recording],
    plan: &Plan,
    mut at: Until,
    steps: bool,
    screen: &Screen,
) -> Result<(), Failure> {
    screen.print(&render(recordings, plan, at, screen))?;
    if !steps {
        return Ok(());
    }
    let mut lines = std::io::stdin().lock().lines().map_while(Result::ok);
    loop {
        eprint!("Enter: next, b: back, a time (18.4s) or an event (53212): jump, q: quit > ");
        let Some(line) = lines.next() else { return Ok(()) };
        let events = recordings.iter().flat_map(line_events);
        let current =
            recordings.iter().filter_map(|recording| event_at(recording, find(recording, at))).max();
        at = match line.trim() {
            "q" => return Ok(()),
            "" => events.filter(|event| Some(*event) > current).min().map_or(at, Until::Event),
            "b" => events.filter(|event| Some(*event) < current).max().map_or(at, Until::Event),
            other => match until::parse("", other) {
                Ok(at) => at,
                Err(failure) => {
                    failure.print(screen);
                    continue;
                }
            },
        };
        screen.print(&format!("\n{}", render(recordings, plan, at, screen)))?;
    }
}

fn render(recordings: &[Recording], plan: &Plan, at: Until, screen: &Screen) -> String {
    let states = recordings.iter().enumerate().map(|(index, recording)| {
        let name = plan.sites.as_ref().map(|sites| format!("cluster {} ", sites.all[index].name));
        name.unwrap_or_default()
            + &reports::render::cluster_state(recording, find(recording, at), &screen.style)
    });
    states.into_iter().collect::<Vec<_>>().join("\n")
}

/// Returns the numbers of the events that have a trace line.
fn line_events(recording: &Recording) -> impl Iterator<Item = u64> {
    recording.lines.iter().filter_map(|line| event_at(recording, line.at))
}

fn event_at(recording: &Recording, point: u32) -> Option<u64> {
    recording.time_axis.get(point).map(|(event, _)| event)
}

fn find(recording: &Recording, at: Until) -> u32 {
    match at {
        Until::Event(event) => recording.time_axis.at_event(event),
        Until::Time(at) => recording.time_axis.at_time(at.0),
    }
}

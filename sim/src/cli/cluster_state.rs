//! `replay --at` and `--step`: prints the state of the cluster at a point in a run.

use std::io::BufRead;

use reports::page::Recording;

use super::screen::Screen;
use super::{Failure, until};
use crate::run::Until;

/// Prints the state of the cluster at `at`. With `steps`, reads further positions from standard input.
pub fn print_state(recording: &Recording, at: Until, steps: bool, screen: &Screen) -> Result<(), Failure> {
    let mut position = find(recording, at);
    screen.print(&reports::render::cluster_state(recording, position, &screen.style))?;
    let lines = std::io::stdin().lock().lines().map_while(Result::ok);
    let mut lines = steps.then_some(lines).into_iter().flatten();
    loop {
        if steps {
            eprint!("Enter: next, b: back, a time (18.4s) or an event (53212): jump, q: quit > ");
        }
        let Some(line) = lines.next() else { return Ok(()) };
        position = match line.trim() {
            "q" => return Ok(()),
            "" => recording.next_line(position),
            "b" => recording.line_before(position),
            other => match until::parse("", other) {
                Ok(at) => find(recording, at),
                Err(failure) => {
                    failure.print(screen);
                    continue;
                }
            },
        };
        screen.print(&format!("\n{}", reports::render::cluster_state(recording, position, &screen.style)))?;
    }
}

fn find(recording: &Recording, at: Until) -> u32 {
    match at {
        Until::Event(event) => recording.time_axis.at_event(event),
        Until::Time(at) => recording.time_axis.at_time(at.0),
    }
}

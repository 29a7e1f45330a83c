//! Reads the events that only the log output of a real broker shows.

use std::fs::File;
use std::io::{BufRead, BufReader};

/// An event in a broker's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LogEvent {
    /// The broker has started, and waits for the session of its previous process to end.
    AwaitsOldSession,
    /// The controller no longer knows the broker's registration.
    RegistrationLost,
}

/// A part of the line of each event. Source: `BrokerLifecycleManager`.
const LINES: [(&str, LogEvent); 2] = [
    ("because the controller returned error DUPLICATE_BROKER_REGISTRATION", LogEvent::AwaitsOldSession),
    ("sent a heartbeat request but received error STALE_BROKER_EPOCH.", LogEvent::RegistrationLost),
];

/// A reader that follows a log file.
pub(super) struct ServerLog {
    reader: BufReader<File>,
    /// The part of the last line that has been written so far.
    line: Vec<u8>,
}

impl ServerLog {
    pub fn new(file: File) -> ServerLog {
        ServerLog { reader: BufReader::new(file), line: Vec::new() }
    }

    /// Returns the events in the lines that were completed since the last call.
    pub fn take_events(&mut self) -> Vec<LogEvent> {
        let mut events = Vec::new();
        while self.reader.read_until(b'\n', &mut self.line).is_ok() && self.line.ends_with(b"\n") {
            for (part, event) in LINES {
                if String::from_utf8_lossy(&self.line).contains(part) {
                    events.push(event);
                }
            }
            self.line.clear();
        }
        events
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn a_line_counts_once_when_it_is_complete() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        let mut log = ServerLog::new(file.reopen().unwrap());
        write!(file, "Starting\nUnable to register broker 1 because the controller returned error DUPL")
            .unwrap();
        assert_eq!(log.take_events(), []);
        writeln!(file, "ICATE_BROKER_REGISTRATION").unwrap();
        assert_eq!(log.take_events(), [LogEvent::AwaitsOldSession]);
        assert_eq!(log.take_events(), []);
    }
}

//! The file with the output of one instance.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::Path;
use std::thread::JoinHandle;

use broker::time::Instant;
use reports::time::seconds;

/// The start of the lines that kafkasim adds.
const MARK: &str = "[kafkasim] ";
/// The most lines and bytes of the output before an exit that a report has.
const LAST_LINES: usize = 100;
const LAST_BYTES: u64 = 16_384;

/// A stream of kafkasim on which the output of the command is shown too.
#[derive(Debug, Clone, Copy)]
pub enum Echo {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
}

/// The output of all processes of one instance, with marks for faults and restarts.
pub(super) struct OutputFile {
    file: File,
    /// The size of the file when the present process was started.
    process_start: u64,
    /// The thread that copies the output of the present process, if it is shown.
    copier: Option<JoinHandle<()>>,
}

impl OutputFile {
    pub fn create(path: &Path) -> io::Result<OutputFile> {
        let file = File::options().read(true).append(true).create(true).open(path)?;
        Ok(OutputFile { file, process_start: 0, copier: None })
    }

    /// Returns the file or the pipe to which a new process writes.
    pub fn for_process(&mut self, echo: Option<Echo>) -> io::Result<File> {
        self.process_start = self.file.metadata()?.len();
        let mut file = self.file.try_clone()?;
        let Some(echo) = echo else { return Ok(file) };
        let (mut reader, writer) = io::pipe()?;
        self.copier = Some(std::thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(count @ 1..) = reader.read(&mut bytes) {
                // The command must not fail because its output cannot be shown.
                let _ = file.write_all(&bytes[..count]);
                let _ = match echo {
                    Echo::Stdout => {
                        io::stdout().write_all(&bytes[..count]).and_then(|()| io::stdout().flush())
                    }
                    Echo::Stderr => io::stderr().write_all(&bytes[..count]),
                };
            }
        }));
        Ok(File::from(std::os::fd::OwnedFd::from(writer)))
    }

    /// Waits until the output of a process that has ended is complete.
    pub fn finish_process(&mut self) {
        if let Some(copier) = self.copier.take() {
            copier.join().expect("copying does not panic");
        }
    }

    /// Adds a line about an event. A full disk loses it, as it does the command's own output.
    pub fn mark(&mut self, at: Instant, text: &str) {
        let _ = self.file.write_all(format!("{MARK}{} {text}\n", seconds(at.0)).as_bytes());
    }

    /// Returns the last lines that the latest process has written.
    pub fn last_lines(&mut self) -> io::Result<Vec<String>> {
        let start = self.file.metadata()?.len().saturating_sub(LAST_BYTES).max(self.process_start);
        let mut bytes = Vec::new();
        self.file.seek(SeekFrom::Start(start))?;
        self.file.read_to_end(&mut bytes)?;
        let text = String::from_utf8_lossy(&bytes);
        let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
        lines.retain(|line| !line.starts_with(MARK) && !line.trim().is_empty());
        Ok(lines.split_off(lines.len().saturating_sub(LAST_LINES)))
    }
}

//! The process group of one instance.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Stdio};

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

/// A script that kills its process group when its standard input is closed, so also after `kill -9` of kafkasim.
/// It finds the processes that have left the group by a variable of their environment.
const WATCHDOG: &str = "trap '' HUP TERM; read line
    for file in $(grep -ls \"KAFKASIM_WATCHDOG=$$;\" /proc/[0-9]*/environ); do file=${file#/proc/}; kill -s KILL ${file%/*}; done
    kill -s KILL 0";

/// A running command. It is killed, with all its children, when it is dropped.
pub(super) struct Process {
    /// The leader of the process group.
    watchdog: Child,
    child: Child,
}

impl Process {
    /// Starts a command, whose standard output and error go to a file.
    pub fn start(
        words: &[OsString],
        environment: Vec<(&str, OsString)>,
        output: File,
    ) -> io::Result<Process> {
        let mut command = Command::new(&words[0]);
        command
            .args(&words[1..])
            .envs(environment)
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output);
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", WATCHDOG]).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let mut watchdog = shell.process_group(0).spawn()?;
        command.env("KAFKASIM_WATCHDOG", format!("{};", watchdog.id()));
        match command.process_group(watchdog.id() as i32).spawn() {
            Ok(child) => Ok(Process { watchdog, child }),
            Err(error) => watchdog.wait().and(Err(error)),
        }
    }

    /// Returns the process id of the command.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    pub fn terminate(&self) {
        self.signal(Signal::SIGTERM);
    }

    pub fn set_paused(&self, is_paused: bool) {
        self.signal(if is_paused { Signal::SIGSTOP } else { Signal::SIGCONT });
    }

    /// Returns the status of the command, if it has exited.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok()?
    }

    fn signal(&self, signal: Signal) {
        // The group exists until the watchdog has been waited for.
        let _ = killpg(Pid::from_raw(self.watchdog.id() as i32), signal);
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.signal(Signal::SIGKILL);
        // The command may have left the group. Waiting fails only for a process that has been waited for.
        let _ = (self.child.kill(), self.child.wait(), self.watchdog.wait());
    }
}

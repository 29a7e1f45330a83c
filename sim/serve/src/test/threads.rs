//! The processes and threads of the instances, as `/proc` shows them (proc(5)).

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use plan::HostId;

use super::clock::CLOCK_FILE;

/// The number of looks in a row at which a process must wait without the shared clock to count as a program that
/// cannot use it. A process that is still being loaded lacks it too.
const LOOKS_WITHOUT_CLOCK: u32 = 200;

/// A process of an instance.
struct Member {
    host: HostId,
    /// The name of its program when it was last found to have the shared clock. It changes with `exec`.
    program_with_clock: Option<Vec<u8>>,
}

struct Thread {
    id: u32,
    stat: File,
}

/// The start of a `stat` file: the id, the name in parentheses, the state, the parent and the process group.
struct Stat {
    bytes: [u8; 64],
    name_end: usize,
}

/// The threads whose work must not take simulated time at a higher speed.
pub(super) struct Threads {
    socket_thread: Thread,
    /// `/proc/loadavg`, which ends with the number of runnable threads and the id of the newest thread.
    load: File,
    /// The id of the newest thread when the threads were last listed.
    newest_id: u32,
    members: BTreeMap<u32, Member>,
    /// The host of each process group.
    groups: BTreeMap<u32, HostId>,
    /// The processes that belong to no instance.
    others: BTreeSet<u32>,
    /// The threads of the members. The one that was last found busy is first.
    threads: Vec<Thread>,
    /// The threads that were stopped at the last look.
    stopped: BTreeSet<u32>,
    looks_without_clock: u32,
    /// The name of a program that cannot use the shared clock.
    pub real_time_program: Option<String>,
}

/// Returns the id of the calling thread.
pub fn current_thread() -> Option<u32> {
    fs::read_link("/proc/thread-self").ok()?.file_name()?.to_str()?.parse().ok()
}

/// Returns the numbered entries of a directory.
fn ids_in(directory: &str) -> Vec<u32> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
}

impl Stat {
    fn read(file: &File) -> Option<Stat> {
        let mut bytes = [0; 64];
        file.read_at(&mut bytes, 0).ok()?;
        Stat::parse(bytes)
    }

    fn parse(bytes: [u8; 64]) -> Option<Stat> {
        // An id has at most 7 digits, and a name at most 15 bytes.
        Some(Stat { name_end: bytes[..32].iter().rposition(|byte| *byte == b')')?, bytes })
    }

    fn of_process(id: u32) -> Option<Stat> {
        Stat::read(&File::open(format!("/proc/{id}/stat")).ok()?)
    }

    fn name(&self) -> &[u8] {
        let start = self.bytes.iter().position(|byte| *byte == b'(').unwrap_or(0);
        &self.bytes[start + 1..self.name_end]
    }

    fn state(&self) -> u8 {
        self.bytes[self.name_end + 2]
    }

    /// Returns whether the thread runs, waits for a CPU, or waits for a disk.
    fn is_busy(&self) -> bool {
        matches!(self.state(), b'R' | b'D')
    }

    fn parent_and_group(&self) -> Option<(u32, u32)> {
        let mut ids = str::from_utf8(&self.bytes[self.name_end + 4..]).ok()?.split(' ');
        Some((ids.next()?.parse().ok()?, ids.next()?.parse().ok()?))
    }
}

impl Thread {
    fn open(process: u32, id: u32) -> io::Result<Thread> {
        Ok(Thread { id, stat: File::open(format!("/proc/{process}/task/{id}/stat"))? })
    }
}

impl Threads {
    pub fn new(socket_thread: u32) -> io::Result<Threads> {
        Ok(Threads {
            socket_thread: Thread::open(std::process::id(), socket_thread)?,
            load: File::open("/proc/loadavg")?,
            newest_id: 0,
            members: BTreeMap::new(),
            groups: BTreeMap::new(),
            others: BTreeSet::new(),
            threads: Vec::new(),
            stopped: BTreeSet::new(),
            looks_without_clock: 0,
            real_time_program: None,
        })
    }

    /// Adds the first process of an instance.
    pub fn add(&mut self, host: HostId, id: u32) {
        self.members.insert(id, Member { host, program_with_clock: None });
        self.groups.extend(Stat::of_process(id).and_then(|stat| Some((stat.parent_and_group()?.1, host))));
    }

    /// Kills the processes of an instance, also those that have left its process group.
    pub fn kill(&mut self, host: HostId) {
        self.find_members();
        self.groups.retain(|_, owner| *owner != host);
        for (id, _) in self.members.extract_if(.., |_, member| member.host == host) {
            // It may have exited.
            let _ = kill(Pid::from_raw(id as i32), Signal::SIGKILL);
        }
    }

    /// Returns whether this thread exists and was not stopped at the last look.
    pub fn can_run(&self, id: u32) -> bool {
        self.threads.iter().any(|thread| thread.id == id) && !self.stopped.contains(&id)
    }

    /// Returns whether the caller is the only runnable thread of the machine, and none was started since the last look.
    /// That is much cheaper than a look, but misses a thread that waits for a disk.
    pub fn is_machine_idle(&self) -> bool {
        self.read_load() == Some((1, self.newest_id))
    }

    /// Returns the number of runnable threads and the id of the newest one, unless a sandbox hides them.
    fn read_load(&self) -> Option<(u32, u32)> {
        let mut bytes = [0; 64];
        let length = self.load.read_at(&mut bytes, 0).ok()?;
        let (start, rest) = str::from_utf8(&bytes[..length]).ok()?.trim_end().split_once('/')?;
        let runnable = start.rsplit_once(' ')?.1.parse().ok()?;
        let newest = rest.split_once(' ')?.1.parse().ok()?;
        if newest == 0 {
            return None;
        }
        Some((runnable, newest))
    }

    /// Returns whether all threads wait, and have the shared clock.
    pub fn are_waiting(&mut self) -> bool {
        if self.is_socket_thread_busy() || !self.refresh() {
            return false;
        }
        let mut without_clock = None;
        for index in 0..self.threads.len() {
            let id = self.threads[index].id;
            let Some(stat) = Stat::read(&self.threads[index].stat) else {
                self.threads.remove(index);
                return false;
            };
            if stat.is_busy() {
                self.threads[..=index].rotate_right(1);
                return false;
            }
            match stat.state() {
                b'T' => self.stopped.insert(id),
                _ => self.stopped.remove(&id),
            };
            if stat.state() == b'S' && !self.has_clock(id, &stat) {
                without_clock = Some(String::from_utf8_lossy(stat.name()).into_owned());
            }
        }
        self.looks_without_clock = if without_clock.is_some() { self.looks_without_clock + 1 } else { 0 };
        self.real_time_program =
            if self.looks_without_clock >= LOOKS_WITHOUT_CLOCK { without_clock } else { None };
        self.looks_without_clock == 0 && !self.is_socket_thread_busy()
    }

    fn is_socket_thread_busy(&self) -> bool {
        Stat::read(&self.socket_thread.stat).is_some_and(|stat| stat.is_busy())
    }

    /// Returns whether the process with this id has mapped the shared clock. True for the further threads of a process.
    fn has_clock(&mut self, id: u32, stat: &Stat) -> bool {
        let Some(member) = self.members.get_mut(&id) else { return true };
        let program = stat.name();
        if member.program_with_clock.as_deref() != Some(program) {
            let maps = fs::read_to_string(format!("/proc/{id}/maps")).unwrap_or_default();
            member.program_with_clock = maps.contains(CLOCK_FILE).then(|| program.to_owned());
        }
        member.program_with_clock.is_some()
    }

    /// Finds the new threads, if any was started on this machine. Returns whether all can be looked at.
    fn refresh(&mut self) -> bool {
        let newest_id = self.read_load().map(|(_, id)| id);
        if newest_id == Some(self.newest_id) {
            return true;
        }
        self.find_members();
        let thread_ids: BTreeSet<_> = self.threads.iter().map(|thread| thread.id).collect();
        for process in self.members.keys() {
            for id in
                ids_in(&format!("/proc/{process}/task")).into_iter().filter(|id| !thread_ids.contains(id))
            {
                let Ok(thread) = Thread::open(*process, id) else { return false };
                self.threads.push(thread);
            }
        }
        self.newest_id = newest_id.unwrap_or(0);
        true
    }

    /// Adds the new processes whose parent or process group belongs to an instance.
    fn find_members(&mut self) {
        let all: BTreeSet<_> = ids_in("/proc").into_iter().collect();
        self.members.retain(|id, _| all.contains(id));
        self.others.retain(|id| all.contains(id));
        for id in all {
            if self.members.contains_key(&id) || self.others.contains(&id) {
                continue;
            }
            // The leader of a group is its watchdog.
            let ids = match Stat::of_process(id) {
                Some(stat) if !self.groups.contains_key(&id) => stat.parent_and_group(),
                _ => None,
            };
            let host_of = |(parent, group)| {
                self.members.get(&parent).map(|parent| parent.host).or(self.groups.get(&group).copied())
            };
            match ids.and_then(host_of) {
                Some(host) => _ = self.members.insert(id, Member { host, program_with_clock: None }),
                None => _ = self.others.insert(id),
            }
        }
    }

    /// Returns the instance that has the TCP connection between two ports. Connections to different ports can come from
    /// the same one.
    pub fn owner_of(&mut self, from: u16, to: u16) -> Option<HostId> {
        self.refresh();
        let socket = find_socket(from, to)?;
        for (id, member) in &self.members {
            let files = fs::read_dir(format!("/proc/{id}/fd")).into_iter().flatten().flatten();
            let mut links = files.filter_map(|file| fs::read_link(file.path()).ok());
            if links.any(|link| link.as_os_str() == socket.as_str()) {
                return Some(member.host);
            }
        }
        None
    }
}

/// Returns the open socket that is connected from one port to another, as a file descriptor links to it.
fn find_socket(from: u16, to: u16) -> Option<String> {
    // A table is read in parts, and can lack a socket if others are closed meanwhile.
    const ATTEMPTS: usize = 3;
    for _ in 0..ATTEMPTS {
        for path in ["/proc/net/tcp", "/proc/net/tcp6"] {
            let table = fs::read_to_string(path).unwrap_or_default();
            if let Some(socket) = socket_in(&table, from, to) {
                return Some(socket);
            }
        }
    }
    None
}

/// Like [`find_socket`], in one table of `/proc/net`. A closed socket stays there for a while, with the inode 0.
fn socket_in(table: &str, from: u16, to: u16) -> Option<String> {
    let from = format!(":{from:04X}");
    let to = format!(":{to:04X}");
    for line in table.lines().filter(|line| line.contains(&from)) {
        let fields: Vec<_> = line.split_whitespace().collect();
        if let [_, local, remote, _, _, _, _, _, _, inode, ..] = fields[..]
            && local.ends_with(&from)
            && remote.ends_with(&to)
            && inode != "0"
        {
            return Some(format!("socket:[{inode}]"));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_thread_may_contain_spaces_and_parentheses() {
        let line = format!("{:64}", "71 (C2 (a) Compiler) R 70 69 69 0 -1");
        let stat = Stat::parse(line.as_bytes().try_into().unwrap()).unwrap();
        assert_eq!(
            (stat.name(), stat.is_busy(), stat.parent_and_group()),
            (&b"C2 (a) Compiler"[..], true, Some((70, 69)))
        );
    }

    #[test]
    fn both_ports_select_an_open_socket() {
        let table = "0: 0100007F:9C40 0100007F:2385 01 0:0 0:0 0 1000 0 776 1
                     1: 0100007F:2384 0100007F:9C40 01 0:0 0:0 0 1000 0 778 1
                     2: 0100007F:9C40 0100007F:2384 01 0:0 0:0 0 1000 0 777 1
                     3: 0100007F:9C40 0100007F:2386 06 0:0 0:0 0 0 0 0 3";
        assert_eq!(socket_in(table, 40_000, 9092).as_deref(), Some("socket:[777]"));
        assert_eq!(socket_in(table, 40_000, 9093).as_deref(), Some("socket:[776]"));
        assert_eq!(socket_in(table, 40_000, 9094), None);
    }
}

//! Faults of a machine's disk and of its clock.

use serde::{Deserialize, Serialize};

use super::{Micros, Milli, Target};
use crate::table::table;

pub(crate) const DISK_MODES: &[&str] =
    &["slow", "stall", "full", "error", "lost", "torn", "misdirected", "bit_rot", "wipe"];

/// What is wrong with a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiskMode {
    /// Each sync takes longer.
    Slow,
    /// No sync ends before the fault does.
    Stall,
    /// Writes beyond its size fail (ENOSPC).
    Full,
    /// Every write fails (EIO).
    Error,
    /// Syncs of partitions' segments succeed and do nothing: a power loss takes what they covered.
    Lost,
    /// The power fails, and the end of one batch is zeros.
    Torn,
    /// The power fails, and one batch has bytes that belong elsewhere.
    Misdirected,
    /// The power fails, and one bit of a batch is another.
    BitRot,
    /// The power fails, and an empty one is put in.
    Wipe,
}

impl DiskMode {
    /// Does it spoil what is stored, at once?
    pub fn is_damage(self) -> bool {
        matches!(self, DiskMode::Torn | DiskMode::Misdirected | DiskMode::BitRot | DiskMode::Wipe)
    }
}

table! {
    /// Something is wrong with disks. A node that ends over it boots again when the fault is over.
    DISK_FAULT "disk" => struct DiskFault {
        /// Whose.
        target: Target = target() as Target;
        /// Syncs are slow, stall or are lost; writes fail (full, error); or the power fails and a batch is damaged, or all is gone (wipe).
        mode: DiskMode = one_of(DISK_MODES) as Word(DISK_MODES);
        /// Only the disk of this one of `log.dirs`.
        dir: Option<String> = text() as Text, "all";
        /// With slow: added to each sync.
        delay: Option<Micros> = duration() as Duration, "500ms";
        /// With full: the size of the disk, for all its files together.
        bytes: Option<u64> = int(0, 1 << 53) as Int, "what it holds";
        /// Name under which later faults find the struck nodes: $name.
        bind "as": Option<String> = name() as Text, "none";
        rule disk_keys_fit(&mode);
    }
}

table! {
    /// Clocks go wrong, for timers and timestamps alike. They keep what they have gained or lost.
    CLOCK_FAULT "clock" => struct ClockFault {
        /// Whose: nodes or clients.
        target: Target = target() as Target;
        /// It is set forward by so much.
        jump: Option<Micros> = duration() as Duration, "none";
        /// Its date is set back by so much: the timestamps of producers and logs follow, timers do not.
        back: Option<Micros> = duration() as Duration, "none";
        /// It runs so many times as fast as it should.
        drift: Option<Milli> = factor() as Decimal, "1.0";
        /// It stands still.
        freeze: bool = boolean() as Bool, "false", false;
        /// Name under which later faults find the struck machines: $name.
        bind "as": Option<String> = name() as Text, "none";
        rule clock_keys_fit(&drift, &freeze);
    }
}

impl ClockFault {
    /// How fast the clock runs while the fault lasts; `None`: as before.
    pub fn speed(&self) -> Option<Milli> {
        if self.freeze { Some(Milli(0)) } else { self.drift }
    }
}

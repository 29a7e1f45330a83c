//! The types of fault, without their parameters.

use std::fmt;

macro_rules! fault_types {
    ($($variant:ident = $key:literal, is_instant: $is_instant:literal;)+) => {
        /// The type of a fault.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum FaultType { $(#[doc = concat!("`", $key, "`.")] $variant,)+ }

        impl FaultType {
            /// Every fault type.
            pub const ALL: &[FaultType] = &[$(FaultType::$variant),+];

            /// Returns the key that names the type in a file.
            pub fn key(self) -> &'static str {
                match self { $(FaultType::$variant => $key),+ }
            }

            /// Returns whether a fault of this type leaves nothing behind in its cluster's network, disks or clocks.
            /// Machines that it stops report that themselves.
            pub fn is_instant(self) -> bool {
                match self { $(FaultType::$variant => $is_instant),+ }
            }
        }
    };
}

fault_types! {
    Crash = "crash", is_instant: true;
    Restart = "restart", is_instant: true;
    Shutdown = "shutdown", is_instant: true;
    RollingRestart = "rolling_restart", is_instant: true;
    Pause = "pause", is_instant: true;
    Partition = "partition", is_instant: false;
    Link = "link", is_instant: false;
    Reset = "reset", is_instant: true;
    HalfOpen = "half_open", is_instant: true;
    Hold = "hold", is_instant: false;
    Drop = "drop", is_instant: false;
    Error = "error", is_instant: false;
    MetadataLag = "metadata_lag", is_instant: false;
    Fence = "fence", is_instant: false;
    Expire = "expire", is_instant: false;
    ExpireSession = "expire_session", is_instant: true;
    BackupZookeeper = "backup_zookeeper", is_instant: true;
    RestoreZookeeper = "restore_zookeeper", is_instant: true;
    Migrate = "migrate", is_instant: true;
    Znode = "znode", is_instant: true;
    Disk = "disk", is_instant: false;
    Clock = "clock", is_instant: false;
    ObjectStore = "object_store", is_instant: false;
    Heal = "heal", is_instant: true;
    Elect = "elect", is_instant: true;
    MoveLeader = "move_leader", is_instant: true;
    Reassign = "reassign", is_instant: true;
    Alter = "alter", is_instant: true;
    Admin = "admin", is_instant: true;
    LoseSite = "lose_site", is_instant: true;
    PartitionSites = "partition_sites", is_instant: true;
    Failover = "failover", is_instant: true;
}

impl fmt::Display for FaultType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.key())
    }
}

//! Effects that are neither anomalies nor outages.
//!
//! | file | contents |
//! |---|---|
//! | `applications.rs` | effects on producers, groups and stream applications |
//! | `compacted_records.rs` | records that were compacted before a group read them |
//! | `deleted_records.rs` | readers that need records which are deleted |
//! | `undone_deletions.rs` | deleted records that come back after a crash |
//! | `retention.rs` | retention and compaction that do not take effect |
//! | `brokers.rs` | offline log directories, compressed topics and a lost quorum |
//! | `migration.rs` | a failed migration driver, and elections that a rollback blocks |
//! | `metadata_loss.rs` | what is unknown after the metadata was lost |

pub mod applications;
pub mod brokers;
mod compacted_records;
mod deleted_records;
pub mod metadata_loss;
pub mod migration;
mod retention;
mod undone_deletions;

use reports::model::{Notice, NoticeKind};

/// Returns a notice without a duration.
pub fn notice(kind: NoticeKind, description: impl Into<String>, detail: impl Into<String>) -> Notice {
    Notice { kind, duration_us: None, description: description.into(), detail: detail.into() }
}

/// Adds a notice, unless one of its kind has been found.
fn add_once(found: &mut Vec<Notice>, notice: Notice) {
    if found.iter().all(|other| other.kind != notice.kind) {
        found.push(notice);
    }
}

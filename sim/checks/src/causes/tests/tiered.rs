//! The traces for the scopes of the defects of tiered storage.

use std::sync::Arc;

use broker::ids::{Offset, Uuid};
use broker::tiered::TieredChange::*;
use broker::tiered::{RemoteSegment, SegmentState, TieredChange, TieredEvent};
use broker::trace::Observation;
use plan::trace::CrashMode;
use scenarios::model::{Correction, TieredStorage};

use super::scopes::Case::{self, After, Outside};
use crate::Finding;
use crate::fixture::{ConfigEdits, TraceBuilder, batch, config, log};

fn segment(end: Offset) -> Arc<RemoteSegment> {
    Arc::new(RemoteSegment {
        log: log(),
        id: Uuid::nil(),
        offsets: 0..end,
        max_timestamp: 0,
        bytes: 0,
        epochs: vec![(0, 0)],
    })
}

impl TraceBuilder {
    pub(crate) fn tiered(&mut self, host: u32, change: TieredChange) -> &mut TraceBuilder {
        self.node(host, Observation::Tiered(Box::new(TieredEvent { log: log(), change })))
    }
}

/// Returns a trace in which broker 0 has uploaded offsets 0..4, and the others have only 0..2.
fn uploaded(corrected: Option<Correction>, is_tiered: bool) -> TraceBuilder {
    let mut config = config().with_unclean_elections();
    config.tiered_storage =
        Some(TieredStorage { corrected: corrected.into_iter().collect(), ..TieredStorage::default() });
    let overrides = &mut config.plan.topics[0].config;
    overrides.insert("remote.log.delete.on.disable".into(), "true".into());
    if is_tiered {
        overrides.extend([
            ("remote.storage.enable".into(), "true".into()),
            ("local.retention.ms".into(), "0".into()),
        ]);
    }
    let mut trace = TraceBuilder::started(config);
    trace.write(0, &[1, 2], batch(0, 2, 0, 1)).elect(Some(0), 0, &[0]).write(0, &[], batch(2, 2, 0, 2));
    trace.commit(0, 0, 0, 4).tiered(0, UploadBegan(segment(4))).tiered(0, Stored(segment(4)));
    trace
        .tiered(0, Recorded(segment(4), SegmentState::CopyFinished))
        .tiered(0, HighestUploaded { offset: 3 });
    trace
}

/// `Outside`: offsets that were never uploaded are deleted too. `After`: the defect is corrected.
pub(super) fn tiering_reenabled(case: Case) -> Finding {
    let mut trace = uploaded((case == After).then_some(Correction::TieringReenabled), false);
    trace.tiered(0, Disabled).tiered(0, Recorded(segment(4), SegmentState::DeleteStarted));
    trace.write(0, &[], batch(4, 2, 0, 3)).commit(0, 0, 4, 6);
    trace.tiered(0, LocalDeleted { offsets: 0..if case == Outside { 6 } else { 4 } });
    trace.verdict("tiered-log-complete")
}

/// `Outside`: the read begins on the discarded branch. `After`: the defect is corrected.
pub(super) fn divergent_remote_read(case: Case) -> Finding {
    let mut trace = uploaded((case == After).then_some(Correction::DivergentRemoteRead), true);
    trace.elect_unclean(2).write(1, &[], batch(2, 4, 1, 3)).commit(1, 1, 2, 6);
    trace.tiered(1, Read { segment: segment(4), offsets: if case == Outside { 2..4 } else { 0..4 } });
    trace.verdict("remote-reads-match")
}

/// `Outside`: offsets above the highest uploaded one are deleted too. `After`: the replica has restarted.
pub(super) fn stale_upload_offset(case: Case) -> Finding {
    let mut trace = uploaded(None, true);
    trace.elect(Some(1), 1, &[1]).lead(1, 1, 2).truncate(0, 4, 2);
    if case == After {
        trace.crash(0, CrashMode::Process).open(0, 1, &[batch(0, 2, 0, 1)]);
    }
    trace.write(1, &[0], batch(2, 2, 1, 3)).write(1, &[0], batch(4, 2, 1, 4)).commit(1, 1, 2, 6);
    trace.tiered(0, LocalDeleted { offsets: 0..if case == Outside { 6 } else { 4 } });
    trace.verdict("local-deletion-safe")
}

//! Remedies for the behaviours of MirrorMaker 2 and of failovers.

use checks::causes::mirror::{FlowWait, MirrorCause};
use state::sites::MissingOffset;

use crate::{Change, Remedy};

pub(super) fn remedy(cause: &MirrorCause) -> Option<Remedy> {
    let (change, trade_off) = match cause {
        MirrorCause::SiteLost { wait: None | Some(FlowWait::LostTarget), .. }
        | MirrorCause::GroupReset { is_rewind: false, .. } => {
            return Some(Remedy::Unavoidable);
        }
        MirrorCause::Restarted { .. } | MirrorCause::Retried { is_overtaken: false } => (
            Change::Mirrors("exactly.once.source.support", "enabled"),
            Some("only for consumers with isolation.level=read_committed"),
        ),
        MirrorCause::ReadUncommitted => (Change::Mirrors("consumer.isolation.level", "read_committed"), None),
        MirrorCause::NoOffset { why: MissingOffset::ShareGroup, .. } => (
            Change::Clients("share.auto.offset.reset", "earliest".to_owned()),
            Some("the group gets every record again"),
        ),
        MirrorCause::NoOffset { .. } => (
            Change::Clients("auto.offset.reset", "earliest".to_owned()),
            Some("a group without an offset reads every record again"),
        ),
        _ => return None,
    };
    Some(Remedy::Changes { changes: vec![change], trade_off: trade_off.map(str::to_owned) })
}

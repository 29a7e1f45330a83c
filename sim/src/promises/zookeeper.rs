//! The rules for the ZooKeeper ensemble, which replace those for the controller quorum in ZooKeeper mode.

use reports::model::CauseKind::MetadataLost;
use reports::model::FailureMode::{DiskLoss, NodeOutage, RackLoss, RackOutage};

use super::racks::voters_in_one_rack;
use super::removal::too_few_voters;
use super::rules::{Rule, fewer_voters_than};
use super::settings::Quorum;

const SERVER_DOWN: &str = "cannot change while a ZooKeeper server is down, so no leader can be elected";
const SOURCE: &str = "ZooKeeper Administrator's Guide";

/// The rules for the number and the placement of ZooKeeper servers.
pub(super) const ENSEMBLE: &[Rule<Quorum>] = &[
    Rule {
        modes: &[DiskLoss],
        effect: "is lost with the ZooKeeper server's disk, and all topics with it",
        setting: |quorum| fewer_voters_than(2, quorum),
        causes: &[MetadataLost],
        source: SOURCE,
    },
    Rule {
        modes: &[NodeOutage],
        effect: SERVER_DOWN,
        setting: |quorum| fewer_voters_than(3, quorum),
        causes: &[],
        source: SOURCE,
    },
    Rule {
        modes: &[RackOutage],
        effect: "cannot change while half of the ZooKeeper servers are down, so no leader can be elected",
        setting: voters_in_one_rack,
        causes: &[],
        source: SOURCE,
    },
    Rule {
        modes: &[RackLoss],
        effect: "may be lost with half of the ZooKeeper servers, and the others cannot form a quorum",
        setting: voters_in_one_rack,
        causes: &[MetadataLost],
        source: SOURCE,
    },
    Rule {
        modes: &[NodeOutage, RackOutage],
        effect: SERVER_DOWN,
        setting: |quorum| too_few_voters(quorum, "replacing a ZooKeeper server before it is removed"),
        causes: &[],
        source: SOURCE,
    },
];

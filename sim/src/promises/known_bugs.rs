//! The bugs of the museum that a simulated release still has.

use broker::defects::Defect;
use broker::release::Release;
use reports::model::KnownBug;

/// A bug, its issue, the first and the last release that have it, and its effect.
///
/// Source: the history and the sources of Apache Kafka. The first release is the oldest that was checked.
const BUGS: [(Defect, &str, [&str; 2], &str); 8] = [
    (
        Defect::NoPreVote,
        "KAFKA-16164",
        ["3.7", "3.9"],
        "a controller that was cut off or paused forces an election",
    ),
    (
        Defect::FixedElectionTimeout,
        "KAFKA-18345",
        ["3.9", "3.9"],
        "in 3.9.0, controller elections can tie repeatedly",
    ),
    (
        Defect::FencedLastKnownLeader,
        "KAFKA-19522",
        ["4.0", "4.0"],
        "with ELR, a fenced broker can be elected",
    ),
    (
        Defect::RejectEpochZero,
        "KAFKA-19233",
        ["4.0", "4.1"],
        "with group.protocol=consumer, a member may be unable to rejoin",
    ),
    (
        Defect::RemoveEpochsAfterAdd,
        "KAFKA-16147",
        ["3.7", "3.7"],
        "with the early consumer protocol, a partition can get two owners",
    ),
    (
        Defect::EpochCheckpointLost,
        "KAFKA-16541",
        ["3.7", "3.7"],
        "a power loss can damage the leader epoch checkpoint",
    ),
    (
        Defect::UnfinishedUploadsCounted,
        "KAFKA-17062",
        ["3.7", "3.8"],
        "before 3.8.1, failed uploads count towards remote retention.bytes",
    ),
    (
        Defect::LocalLogCountedTwice,
        "KAFKA-20732",
        ["3.7", "4.3"],
        "before 4.3.2, local segments can count twice towards retention.bytes",
    ),
];

/// Returns the known bugs of a release.
pub fn known_bugs(release: Release) -> Vec<KnownBug> {
    let mut found = Vec::new();
    for (defect, issue, range, effect) in BUGS {
        let [first, last] =
            range.map(|name| name.parse::<Release>().expect("the table names simulated releases"));
        if (first..=last).contains(&release) {
            found.push(KnownBug {
                release: release.name().to_owned(),
                id: defect.id().to_owned(),
                issue: issue.to_owned(),
                effect: effect.to_owned(),
                is_simulated: defect == Defect::NoPreVote,
            });
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_has_the_bugs_that_were_fixed_later() {
        let ids =
            |name: &str| Vec::from_iter(known_bugs(name.parse().unwrap()).into_iter().map(|bug| bug.id));
        assert_eq!(ids("3.9"), ["K06", "K07", "T04"]);
        assert_eq!(ids("4.0"), ["R12b", "G12", "T04"]);
        assert_eq!(ids("4.4"), [""; 0]);
    }
}

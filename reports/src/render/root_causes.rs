//! Describes the root causes of write outages, with their remedies.

use std::collections::BTreeSet;

use super::outage::{LONG_US, MIN_REPORTED_US};
use crate::model::{OutageCause, PermittedAnomaly, Report, Window};
use crate::time::seconds;

/// The write outages that have the same root cause and advice.
pub(crate) struct OutageTotal<'a> {
    pub longest: &'a Window,
    pub partitions: BTreeSet<&'a str>,
    count: usize,
}

impl OutageTotal<'_> {
    /// Describes the outages: `writes to orders/0 stopped for 41.200s: disk full; ...`.
    pub fn text(&self) -> String {
        let location = match self.partitions.len() {
            1 => self.partitions.iter().copied().collect(),
            many => format!("{many} partitions"),
        };
        let up_to = if self.count > 1 { "up to " } else { "" };
        let Window { reason, advice, .. } = self.longest;
        let time = seconds(length_us(self.longest));
        format!(
            "{} to {location} stopped for {up_to}{time}: {reason}{}",
            self.longest.subject(),
            advice.clause()
        )
    }
}

fn length_us(window: &Window) -> u64 {
    window.to_us - window.from_us
}

/// Returns whether an anomaly already gives the cause of an outage and the advice against it.
fn is_given_for(window: &Window, loss: &PermittedAnomaly) -> bool {
    let advice = window.advice.prevented_by.as_ref().or(window.advice.suggestion.as_ref());
    let has_one_cause = window.cause.is_some_and(|cause| window.reason.starts_with(cause.label()));
    loss.outage == window.cause
        && has_one_cause
        && advice.is_none_or(|advice| loss.advice.clause().contains(advice))
}

/// Returns the outages by root cause, longest first. It omits ordinary failovers, and the causes that are
/// already given for failed sends.
pub(crate) fn totals(report: &Report) -> Vec<OutageTotal<'_>> {
    let is_listed = |window: &&Window| {
        use OutageCause::{
            FollowerUnreachable, FormerLeader, LeaderUnreachable, NoQuorum, NoZookeeperQuorum,
        };
        let is_failover = matches!(
            window.cause,
            Some(LeaderUnreachable | FollowerUnreachable | FormerLeader | NoQuorum | NoZookeeperQuorum)
        );
        window.cause.is_some()
            && length_us(window) >= if is_failover { LONG_US } else { MIN_REPORTED_US }
            && !report.permitted_anomalies.iter().any(|loss| is_given_for(window, loss))
    };
    let mut windows: Vec<(&str, &Window)> = Vec::new();
    for (partition, availability) in &report.availability {
        windows.extend(availability.windows.iter().filter(is_listed).map(|one| (partition.as_str(), one)));
    }
    windows.sort_by_key(|(_, window)| std::cmp::Reverse(length_us(window)));
    let mut totals: Vec<OutageTotal<'_>> = Vec::new();
    for (partition, window) in windows {
        let key = (window.cause, &window.advice);
        match totals.iter_mut().find(|total| (total.longest.cause, &total.longest.advice) == key) {
            Some(total) => {
                total.partitions.insert(partition);
                total.count += 1;
            }
            None => totals.push(OutageTotal { longest: window, partitions: [partition].into(), count: 1 }),
        }
    }
    totals
}

//! Determines which shard this process is, and distributes runs among shards.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use reports::model::Shard;

/// The environment variables in which Slurm, Kubernetes and GitLab give a job its index, each with the offset
/// that makes it 1-based. The innermost scheduler comes first, because a CI job may submit a job array that
/// inherits its variables.
const SCHEDULERS: [(&str, u32); 3] =
    [("SLURM_ARRAY_TASK_ID", 0), ("JOB_COMPLETION_INDEX", 1), ("CI_NODE_INDEX", 0)];

/// The maximum number of shards; more is taken to be a typo. Source: Kubernetes' limit for the parallelism of
/// an indexed job.
pub(super) const COUNT_MAX: u32 = 100_000;

/// The reason why the value of `--shard` is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ShardError {
    /// The text is not an index and a count within range.
    #[error("expected M/N with 1 <= M <= N <= {COUNT_MAX}, such as 3/16, or auto/16")]
    Syntax,
    /// The index is `auto`, and no job scheduler has set its environment variable.
    #[error("none of {names} is set: specify the shard, such as 1/{count}")]
    NoScheduler { names: String, count: u32 },
    /// The job scheduler's index is not that of a shard.
    #[error("{name} is {value}: number the jobs from {first} to {last}")]
    JobIndex { name: &'static str, value: String, first: u32, last: u32 },
}

/// Parses `3/16`, or `auto/16` with the index taken from a scheduler's environment `variable`. The count is
/// never inferred, because a job array that is resubmitted for one shard has a different size.
///
/// # Errors
///
/// Fails if the index is missing or out of range.
pub fn parse(text: &str, variable: impl Fn(&str) -> Option<String>) -> Result<Shard, ShardError> {
    let (index, count) = text.split_once('/').ok_or(ShardError::Syntax)?;
    let count =
        count.parse().ok().filter(|count| (1..=COUNT_MAX).contains(count)).ok_or(ShardError::Syntax)?;
    let shard = |index: &str, offset: u32| {
        let index = index.parse::<u32>().ok()?.checked_add(offset)?;
        if !(1..=count).contains(&index) {
            return None;
        }
        Some(Shard { index, count })
    };
    if index != "auto" {
        return shard(index, 0).ok_or(ShardError::Syntax);
    }
    let from_scheduler = SCHEDULERS.iter().find_map(|(name, offset)| Some((name, variable(name)?, *offset)));
    let Some((name, value, offset)) = from_scheduler else {
        let names = SCHEDULERS.map(|(name, _)| name).join(", ");
        return Err(ShardError::NoScheduler { names, count });
    };
    shard(&value, offset).ok_or_else(|| ShardError::JobIndex {
        name,
        value: value.clone(),
        first: 1 - offset,
        last: count - offset,
    })
}

/// Assigns each item of `work`, given longest first, to the least loaded shard (1-based). The slowest shard
/// then takes at most 4/3 of the optimum. Source: Graham 1969, longest processing time first.
pub(super) fn assign(work: impl Iterator<Item = u64>, count: u32) -> Vec<u32> {
    let mut loads: BinaryHeap<_> = (1..=count).map(|index| Reverse((0u128, index))).collect();
    let place = |cost: u64| {
        let mut least = loads.peek_mut().expect("there is at least one shard");
        least.0.0 += u128::from(cost);
        least.0.1
    };
    work.map(place).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_are_balanced_by_work_not_by_run_count() {
        assert_eq!(assign([9, 3, 3, 2, 1].into_iter(), 2), [1, 2, 2, 2, 2]);
        assert_eq!(assign([1; 5].into_iter(), 3), [1, 2, 3, 1, 2]);
    }

    #[test]
    fn each_scheduler_has_its_own_first_index() {
        let under = |name: &str, value: &str| parse("auto/4", |key| (key == name).then(|| value.to_owned()));
        for (name, value) in
            [("SLURM_ARRAY_TASK_ID", "4"), ("JOB_COMPLETION_INDEX", "3"), ("CI_NODE_INDEX", "4")]
        {
            assert_eq!(under(name, value), Ok(Shard { index: 4, count: 4 }));
        }
        assert!(under("SLURM_ARRAY_TASK_ID", "0").unwrap_err().to_string().ends_with("from 1 to 4"));
        assert!(under("JOB_COMPLETION_INDEX", "4").unwrap_err().to_string().ends_with("from 0 to 3"));
        assert!(under("OTHER", "1").unwrap_err().to_string().starts_with("none of"));
    }

    #[test]
    fn an_invalid_shard_is_rejected() {
        for bad in ["", "3", "auto", "0/4", "5/4", "1/0", "-1/4", "1/4/2", "1/4000000000"] {
            assert!(parse(bad, |_| None).unwrap_err().to_string().contains("3/16"), "{bad}");
        }
    }
}

//! Neighbours of each topic stay together.

use super::{Assignment, Candidate, Topic, of_topic, topics};

/// Topic by topic, the members that want it get equal shares, larger by one for some. Each keeps the lowest numbers that it
/// had and is filled up with the next free ones. Topics with as many partitions and the same readers are shared out alike,
/// as long as they came together: who joins them by key finds both sides with one member.
pub fn assign(members: &[Candidate<'_>]) -> Vec<Assignment> {
    let mut shares = vec![Assignment::new(); members.len()];
    for topic in topics(members) {
        share(&topic, members, &mut shares);
    }
    shares
}

fn share(topic: &Topic, members: &[Candidate<'_>], shares: &mut [Assignment]) {
    let count = topic.subscribers.len() as i32;
    let (smaller, mut larger) = (topic.partitions / count, topic.partitions % count);
    let had: Vec<Vec<i32>> = topic
        .subscribers
        .iter()
        .map(|member| of_topic(members[*member].target, topic.id).filter(|n| *n < topic.partitions).collect())
        .collect();
    // The larger shares stay with those that have them, then the first get one.
    let mut sizes = vec![smaller; had.len()];
    for had_larger in [true, false] {
        for (size, had) in sizes.iter_mut().zip(&had) {
            let is_due = *size == smaller && (had.len() as i32 > smaller) == had_larger;
            if larger > 0 && is_due {
                (*size, larger) = (smaller + 1, larger - 1);
            }
        }
    }
    let mut is_taken = vec![false; topic.partitions as usize];
    for ((member, size), had) in topic.subscribers.iter().zip(&mut sizes).zip(&had) {
        for partition in had.iter().take(*size as usize) {
            is_taken[*partition as usize] = true;
            shares[*member].insert((topic.id, *partition));
        }
        *size -= (had.len() as i32).min(*size);
    }
    let mut free = (0..topic.partitions).filter(|partition| !is_taken[*partition as usize]);
    for (member, size) in topic.subscribers.iter().zip(sizes) {
        shares[*member].extend(free.by_ref().take(size as usize).map(|partition| (topic.id, partition)));
    }
}

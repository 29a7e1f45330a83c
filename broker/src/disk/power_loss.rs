//! What survives a power loss.

use rand::{Rng, RngCore};

use super::content::Content;
use super::memory_disk::Inode;
use super::namespace::{Change, Namespace};

/// The disk's atomic write unit in bytes: the classic sector size.
const SECTOR: u64 = 512;

/// How much unsynced data survives a power loss.
pub enum UnsyncedData<'a> {
    /// No unsynced data survives: the worst case for a disk that honors syncs.
    Dropped,
    /// All unsynced data survives: the kernel had just written everything back.
    Kept,
    /// A random part of the unsynced data survives, chosen with this generator.
    Random(&'a mut dyn RngCore),
}

/// The data lost in a power loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LostData {
    /// The number of unsynced bytes that were lost or corrupted.
    pub bytes: u64,
    /// The number of directory changes that were undone.
    pub entries: u64,
}

/// Applies a power loss: decides what survives, and makes the cached and durable state equal.
pub(super) fn apply_power_loss(
    inodes: &mut [Option<Inode>],
    names: &mut Namespace,
    mut unsynced: UnsyncedData<'_>,
) -> LostData {
    let mut lost = LostData::default();
    for inode in inodes.iter_mut().flatten() {
        let (content, bytes) = match &mut unsynced {
            UnsyncedData::Dropped => (inode.durable(), inode.cache.len() - inode.clean),
            UnsyncedData::Kept => (inode.cache.clone(), 0),
            UnsyncedData::Random(random) => surviving_content(inode, *random),
        };
        lost.bytes += bytes;
        inode.clean = content.len();
        inode.diverged = None;
        inode.cache = content;
    }
    // Directories whose removal was lost. Later changes were made in a new directory of that name, which is
    // lost with it.
    let mut restored: Vec<String> = Vec::new();
    for change in names.take_journal() {
        let survives = if restored.iter().any(|directory| directory == change.directory()) {
            false
        } else {
            match &mut unsynced {
                UnsyncedData::Dropped => false,
                UnsyncedData::Kept => true,
                UnsyncedData::Random(random) => random.gen_range(0..2u32) == 0,
            }
        };
        if survives {
            change.apply(&mut names.durable);
        } else {
            lost.entries += 1;
            if let Change::RemoveDirectory { path } = change {
                restored.push(path);
            }
        }
    }
    names.cached = names.durable.clone();
    lost
}

/// Returns a file's content after a power loss, and the number of cached bytes lost.
fn surviving_content(inode: &Inode, rng: &mut dyn RngCore) -> (Content, u64) {
    let clean = inode.clean;
    let end = inode.cache.len();
    let was_truncated = inode.diverged.as_ref().is_some_and(|durable| durable.len() > clean);
    if clean == end && !was_truncated {
        return (inode.durable(), 0);
    }
    if was_truncated && rng.gen_range(0..2u32) == 0 {
        // The truncation was not written back, so the old content remains and none of the new tail.
        return (inode.durable(), end - clean);
    }
    let kept = surviving_len(inode, rng);
    let mut content = inode.cache.prefix(kept);
    let holes = if kept > clean && rng.gen_range(0..4u32) == 0 { tear(&mut content, clean, rng) } else { 0 };
    (content, end - kept + holes)
}

/// Picks the file's length after a power loss: any byte, a sector boundary, or a boundary between two
/// appends.
fn surviving_len(inode: &Inode, rng: &mut dyn RngCore) -> u64 {
    let clean = inode.clean;
    let end = inode.cache.len();
    let at = rng.gen_range(clean..=end);
    match rng.gen_range(0..4u32) {
        0 => at,
        1 => (at / SECTOR * SECTOR).max(clean),
        2 => {
            let mut boundaries = inode.cache.boundaries(clean + 1, end);
            boundaries.extend([clean, end]);
            boundaries[rng.gen_range(0..boundaries.len())]
        }
        _ => {
            if rng.gen_range(0..2u32) == 0 {
                clean
            } else {
                end
            }
        }
    }
}

/// Simulates a torn write by zeroing random sectors after the first `clean` bytes, which are durable. Returns
/// the number of bytes zeroed.
fn tear(content: &mut Content, clean: u64, rng: &mut dyn RngCore) -> u64 {
    let end = content.len();
    let mut tail = content.read(clean, usize::MAX).to_vec();
    let mut lost = 0;
    let mut at = clean;
    while at < end {
        let next = ((at / SECTOR + 1) * SECTOR).min(end);
        if rng.gen_range(0..3u32) == 0 {
            tail[(at - clean) as usize..(next - clean) as usize].fill(0);
            lost += next - at;
        }
        at = next;
    }
    content.truncate(clean);
    content.append(tail.into());
    lost
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;

    fn dirty(seed: u64) -> (Content, u64) {
        let mut cache = Content::from_bytes(Bytes::from(vec![1; 1_000]));
        for _ in 0..20 {
            cache.append(Bytes::from(vec![2; 300]));
        }
        let inode = Inode { cache, clean: 1_000, ..Inode::default() };
        surviving_content(&inode, &mut ChaCha8Rng::seed_from_u64(seed))
    }

    #[test]
    fn durable_data_survives_and_dirty_data_survives_in_part() {
        let mut partial = 0;
        let mut torn = 0;
        let mut whole = 0;
        let mut nothing = 0;
        for seed in 0..300 {
            let (content, lost) = dirty(seed);
            assert_eq!(content.read(0, 1_000), Bytes::from(vec![1; 1_000]));
            let tail = content.read(1_000, usize::MAX);
            let zeros = tail.iter().filter(|&&byte| byte == 0).count() as u64;
            assert_eq!(lost, 7_000 - content.len() + zeros);
            torn += u32::from(zeros > 0);
            whole += u32::from(lost == 0);
            nothing += u32::from(tail.is_empty());
            partial += u32::from(zeros == 0 && !tail.is_empty() && lost > 0);
        }
        assert!([partial, torn, whole, nothing].iter().all(|&n| n > 5), "{partial} {torn} {whole} {nothing}");
    }
}

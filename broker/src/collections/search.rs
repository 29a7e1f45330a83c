//! Search in sorted slices.

/// Returns the same as `slice::partition_point`, and is faster if that is near the end, as for most lookups in a log.
#[inline]
pub fn partition_point_from_end<T>(items: &[T], is_before: impl Fn(&T) -> bool) -> usize {
    let older = items.len().saturating_sub(6);
    match items[older..].iter().rposition(&is_before) {
        Some(last) => older + last + 1,
        None => items[..older].partition_point(is_before),
    }
}

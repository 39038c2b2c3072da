//! Compares the entity tags of conditional requests.

/// Whether an `If-None-Match` list matches `tag`, using weak comparison.
#[must_use]
pub fn matches_tag(list: &str, tag: &str) -> bool {
    list.split(',').any(|candidate| {
        let candidate = candidate.trim();
        candidate == "*" || candidate.trim_prefix("W/") == tag
    })
}

//! Compares the entity tags of conditional requests.

/// Whether a list of tags that a browser has holds this one.
#[must_use]
pub fn names_tag(seen: &str, tag: &str) -> bool {
    seen.split(',').any(|one| {
        let one = one.trim();
        one == "*" || one.strip_prefix("W/").unwrap_or(one) == tag
    })
}

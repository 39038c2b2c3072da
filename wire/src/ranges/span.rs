//! The keys that a range rejects because they belong to the other side of a split.
//!
//! A selected range acts as a separate store, and accepts keys outside its bounds. Within the interval
//! that it was split from, its *span*, such a key would be a hidden duplicate of a sibling's key.
//!
//! A range gets its span when it is created, and extends it in a merge. Keys that
//! it gives away later are rejected by its store instead ([`KeyRange::fenced_keys`]).

use super::{KeyRange, RangeMap, range_keys, subtract};
use raftwerk_kv::Keys;

impl RangeMap {
    /// The interval that a range was split from (its span), extended by every key that it owns or
    /// has given away.
    #[must_use]
    pub fn span_of(&self, range: &KeyRange) -> [String; 2] {
        if let Some(span) = &range.span {
            return hull(span.clone(), extent(range));
        }

        // Older versions (feature level 6) stored no span, and recorded a split only in the range
        // that was split. Look for that range among the lower neighbors that adjoin this range
        // without a gap: it is older, and has given away this range's start key. A range behind a
        // gap did not come from the split.
        let mut span = extent(range);
        let mut border = &range.from;
        let has_start = |keys: &Keys| keys.contains(range.from.as_bytes());
        for other in self.ranges.iter().rev() {
            if other.from < *border && other.to == *border {
                border = &other.from;
                if other.group < range.group && other.fenced_keys().iter().any(has_start) {
                    span = hull(span, extent(other));
                }
            }
        }
        span
    }

    /// Prepares a merge: extends the target's span (the interval that it was split from) by the
    /// source's span, because the source's clients will use the target.
    pub(super) fn merge_spans(&mut self, source: u32, target: u32) {
        let source = self.group(source).filter(|range| range.span.is_some());
        let at = self.ranges.iter().position(|range| range.group == target);
        if let Some((source, at)) = source.zip(at) {
            let span = hull(self.span_of(source), self.span_of(&self.ranges[at]));
            self.ranges[at].span = Some(span);
        }
    }

    /// The keys that belong to a range's siblings, the other ranges that were split from the same
    /// interval. Keys that the range once owned are omitted, because its store already rejects
    /// them.
    #[must_use]
    pub fn sibling_keys(&self, range: &KeyRange) -> Vec<Keys> {
        let [start, end] = self.span_of(range);
        let [from, to] = extent(range);
        subtract(&range_keys(&start, &end), &range_keys(&from, &to))
    }
}

/// The bounds of a range, including what it has given away.
fn extent(range: &KeyRange) -> [String; 2] {
    let up_to = |end: &String| [range.from.clone(), end.clone()];
    let former = range.former_to.as_ref().unwrap_or(&range.to);
    hull(up_to(&range.to), up_to(former))
}

/// The smallest interval that contains both. An empty end is unbounded.
fn hull([from, to]: [String; 2], [start, end]: [String; 2]) -> [String; 2] {
    let is_bounded = !to.is_empty() && !end.is_empty();
    let to = if is_bounded {
        to.max(end)
    } else {
        String::new()
    };
    [from.min(start), to]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_split_without_a_recorded_span_is_inferred_from_its_source() {
        let range = |group, from: &str, to: &str| KeyRange {
            group,
            from: from.into(),
            to: to.into(),
            ..KeyRange::default()
        };
        let mut map = RangeMap {
            ranges: vec![range(1, "a", "g"), range(2, "g", "m"), range(3, "p", "")],
            ..RangeMap::default()
        };
        // Range 1 once reached up to "t". Range 2 adjoins it and so came from a split; range 3 does
        // not.
        map.ranges[0].former_to = Some("t".into());
        let siblings = |map: &RangeMap, at: usize| map.sibling_keys(&map.ranges[at]);
        assert_eq!(map.span_of(&map.ranges[0]), ["a", "t"]);
        assert_eq!(
            siblings(&map, 1),
            [range_keys("a", "g"), range_keys("m", "t")].concat()
        );
        assert!(siblings(&map, 0).is_empty() && siblings(&map, 2).is_empty());

        // A recorded span takes precedence over the inferred one.
        map.ranges[1].span = Some(["g".into(), String::new()]);
        assert_eq!(siblings(&map, 1), range_keys("m", ""));
    }
}

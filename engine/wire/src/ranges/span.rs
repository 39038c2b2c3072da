//! The keys that a range rejects because they belong to the other side of a split.
//!
//! A client that selects a range by name may use it as a separate store, even for keys outside its
//! bounds. The exception is the range's *span*, the interval that it was split from. There, such a
//! key would be a hidden duplicate of a key in another range from the same split (a *sibling*).
//!
//! A range gets its span when it is created, and extends it in a merge. Keys that
//! it gives away later are rejected by its store instead ([`KeyRange::fenced_keys`]).

use super::{KeyRange, RangeMap, range_keys, subtract};
use crate::ids::GroupId;
use raftwerk_kv::Keys;

impl RangeMap {
    /// The interval that a range was split from (its span), extended by every key that it owns or
    /// has given away.
    #[must_use]
    pub fn span_of(&self, range: &KeyRange) -> [String; 2] {
        if let Some(span) = &range.span {
            return enclosing_interval(span.clone(), bounds_before_splits(range));
        }

        // Older versions (feature level 6) did not store the interval that a range was split from
        // (its span), so infer it. For example, splitting `a..t` at "g" left the old range as
        // `a..g`, with a record that it gave away `g..t`. The span of the new range `g..t` is then
        // `a..t`.
        //
        // Later splits may have put more ranges between the two, but never a gap. So walk down
        // through the adjoining ranges, and look for an older one that gave away this range's
        // start.
        let mut span = bounds_before_splits(range);
        let mut lower_border = &range.from;
        let has_start = |keys: &Keys| keys.contains(range.from.as_bytes());
        for other in self.ranges.iter().rev() {
            if other.from < *lower_border && other.to == *lower_border {
                lower_border = &other.from;
                let is_older = other.group < range.group;
                if is_older && other.fenced_keys().iter().any(has_start) {
                    span = enclosing_interval(span, bounds_before_splits(other));
                }
            }
        }
        span
    }

    /// Before a merge, extends the target's *span*, the interval that it was split from, by the
    /// source's stored span. A range rejects the keys in its span that other ranges own. The
    /// source's clients will use the target, so the target must reject the same keys.
    pub(super) fn merge_spans(&mut self, source: GroupId, target: GroupId) {
        let source = self.group(source).filter(|range| range.span.is_some());
        let at = self.ranges.iter().position(|range| range.group == target);
        if let Some((source, at)) = source.zip(at) {
            let span = enclosing_interval(self.span_of(source), self.span_of(&self.ranges[at]));
            self.ranges[at].span = Some(span);
        }
    }

    /// The keys that belong to a range's siblings, the other ranges that were split from the same
    /// interval. Keys that the range once owned are omitted, because its store already rejects
    /// them.
    #[must_use]
    pub fn sibling_keys(&self, range: &KeyRange) -> Vec<Keys> {
        let [start, end] = self.span_of(range);
        let [from, to] = bounds_before_splits(range);
        subtract(&range_keys(&start, &end), &range_keys(&from, &to))
    }
}

/// The bounds of a range, extended by the keys that it has given away in splits.
fn bounds_before_splits(range: &KeyRange) -> [String; 2] {
    let up_to = |end: &String| [range.from.clone(), end.clone()];
    let end_before_splits = range.former_to.as_ref().unwrap_or(&range.to);
    // A later merge may have moved `to` beyond that former end.
    enclosing_interval(up_to(&range.to), up_to(end_before_splits))
}

/// The smallest interval that contains both. An empty end is unbounded.
fn enclosing_interval([from, to]: [String; 2], [start, end]: [String; 2]) -> [String; 2] {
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
            ranges: vec![
                range(GroupId(1), "a", "g"),
                range(GroupId(2), "g", "m"),
                range(GroupId(3), "p", ""),
            ],
            ..RangeMap::default()
        };
        // The first range covered `a..t` before it was split. That interval is its *span*.
        map.ranges[0].former_to = Some("t".into());
        assert_eq!(map.span_of(&map.ranges[0]), ["a", "t"]);

        // `g..m` adjoins the first range, so it counts as split from it. It must reject the rest of
        // `a..t`, which belongs to its siblings from that split.
        assert_eq!(
            map.sibling_keys(&map.ranges[1]),
            [range_keys("a", "g"), range_keys("m", "t")].concat()
        );
        // The store of the first range already rejects the keys that it gave away.
        assert!(map.sibling_keys(&map.ranges[0]).is_empty());
        // `p..` lies behind a gap, so it did not come from the split.
        assert!(map.sibling_keys(&map.ranges[2]).is_empty());

        // A recorded span, here `g..` without an upper bound, takes precedence over the inferred
        // one.
        map.ranges[1].span = Some(["g".into(), String::new()]);
        assert_eq!(map.sibling_keys(&map.ranges[1]), range_keys("m", ""));
    }
}

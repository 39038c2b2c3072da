//! A page of keys, and what has changed between two readings of it.

use super::ask::key;
use crate::live::requests::Reply;
use raftwerk_wire::client::{Item, ListPage};
use std::rc::Rc;

/// Which keys are wanted, and how fresh.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Wanted {
    pub prefix: String,
    /// Where the page begins.
    pub cursor: Option<String>,
    pub stale: bool,
}

/// A page of keys.
pub struct Page {
    wanted: Wanted,
    /// As it came, without its items.
    pub list: ListPage,
    /// The keys.
    pub items: Vec<Rc<Item>>,
    /// The headers of the answer.
    reply: Reply,
}

impl Page {
    #[must_use]
    pub fn new(wanted: Wanted, mut reply: Reply, mut list: ListPage) -> Page {
        reply.body = String::new();
        let items = std::mem::take(&mut list.items);
        Page {
            wanted,
            list,
            items: items.into_iter().map(Rc::new).collect(),
            reply,
        }
    }

    /// Whether it comes from ranges, whose revisions the nodes on the stage do not report.
    #[must_use]
    pub fn is_partitioned(&self) -> bool {
        self.reply.range.is_some() || !self.list.revisions.is_empty()
    }

    /// Who answered, and how new that is.
    #[must_use]
    pub fn source(&self) -> String {
        if !self.list.revisions.is_empty() {
            let parts = self.revisions().into_iter();
            let parts = parts.map(|(range, revision)| format!("{range} at revision {revision}"));
            return format!("From {}.", parts.collect::<Vec<_>>().join(", "));
        }
        let node = self.reply.node.as_deref().unwrap_or("?");
        let age = match (&self.reply.age, self.wanted.stale) {
            (_, false) => String::new(),
            (Some(age), true) => format!(", at most {age} ms old"),
            (None, true) => ", of unknown age".to_string(),
        };
        format!("From S{node}, revision {}{age}.", self.list.revision)
    }

    /// What has happened to its keys since an earlier reading, in words. `None`: no write lies between the
    /// two, or they cannot be compared.
    #[must_use]
    pub fn news_since(&self, before: &Page) -> Option<String> {
        if !self.follows(before) {
            return None;
        }
        let is_changed = |item: &&Rc<Item>| {
            let old = before.find(item);
            old.is_some_and(|old| old.mod_revision != item.mod_revision)
        };
        let counts = [
            (before.lacks(self), "new"),
            (self.items.iter().filter(is_changed).count(), "changed"),
            (self.lacks(before), "gone"),
        ];
        let counts = counts.iter().filter(|(count, _)| *count > 0);
        let parts = Vec::from_iter(counts.map(|(count, what)| format!("{count} {what}")));
        let stop = if parts.is_empty() { "" } else { "." };
        Some(parts.join(", ") + stop)
    }

    /// Whether it shows the same keys as another page, at a later moment. Stale pages of two nodes differ
    /// by what one of them has not heard yet, and even one node may answer from another replica.
    fn follows(&self, before: &Page) -> bool {
        let (now, then) = (self.revisions(), before.revisions());
        let is_older = |(range, revision): &(&str, u64)| {
            then.iter().any(|old| old.0 == *range && old.1 > *revision)
        };
        self.wanted == before.wanted
            && (!self.wanted.stale || self.reply.node == before.reply.node)
            && now != then
            && !now.iter().any(is_older)
    }

    /// The revision of each range that was read.
    fn revisions(&self) -> Vec<(&str, u64)> {
        let parts = &self.list.revisions;
        if parts.is_empty() {
            let range = self.reply.range.as_deref().unwrap_or("main");
            return vec![(range, self.list.revision)];
        }
        Vec::from_iter(parts.iter().map(|part| (&*part.range, part.revision)))
    }

    fn find(&self, item: &Item) -> Option<&Rc<Item>> {
        self.items.iter().find(|own| own.key == item.key)
    }

    /// How many keys of another page did not exist when this one was read. Of keys after the last one of
    /// a full page, nothing is known.
    fn lacks(&self, other: &Page) -> usize {
        let last = self.items.last().map(|last| key(last));
        let is_covered = |item: &Item| !self.list.more || Some(key(item)) <= last;
        let is_absent = |item: &&Rc<Item>| self.find(item).is_none() && is_covered(item);
        other.items.iter().filter(is_absent).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_wire::client::RangeRevision;
    use serde_json::json;

    /// Keys are written as `a3`: the key `a` at revision 3. A `+` means that more follow.
    fn page(revision: u64, keys: &str) -> Page {
        let item = |word: &str| {
            let (key, revision) = word.split_at(1);
            json!({"key": key, "value": "", "create_revision": 1, "version": 1,
                "mod_revision": revision.parse::<u64>().expect("a revision")})
        };
        let items = Vec::from_iter(keys.trim_end_matches('+').split_whitespace().map(item));
        let list = json!({"items": items, "more": keys.ends_with('+'), "revision": revision});
        let list = serde_json::from_value(list).expect("a page");
        Page::new(Wanted::default(), Reply::default(), list)
    }

    fn news(before: &str, after: &str) -> String {
        let news = page(9, after).news_since(&page(5, before));
        news.expect("it is later")
    }

    #[test]
    fn writes_are_counted() {
        assert_eq!(news("a1 b2 c3", "a1 b7 d8"), "1 new, 1 changed, 1 gone.");
        assert_eq!(news("a1 b2", ""), "2 gone.");
        assert_eq!(news("a1 b2", "a1 b2"), "");
        assert_eq!(page(5, "a1").news_since(&page(5, "a1")), None);
    }

    #[test]
    fn keys_that_only_leave_or_enter_a_full_page_are_not_counted() {
        assert_eq!(news("b1 c2 d3", "a6 b1 c2 +"), "1 new.");
        assert_eq!(news("a1 b2 c3 +", "b2 c3 d4 +"), "1 gone.");
        assert_eq!(news("a1 b2 c3 +", "a1 b2"), "1 gone.");
        // A page also ends early when a value has grown.
        assert_eq!(news("a1 b2 c3", "a7 +"), "1 changed.");
    }

    #[test]
    fn pages_that_were_asked_for_differently_are_not_compared() {
        let changes: [fn(&mut Wanted); 3] = [
            |wanted| wanted.prefix.push('x'),
            |wanted| wanted.cursor = Some("61".into()),
            |wanted| wanted.stale = true,
        ];
        for change in changes {
            let mut after = page(9, "x1");
            change(&mut after.wanted);
            assert_eq!(after.news_since(&page(5, "a1")), None);
        }
    }

    #[test]
    fn a_node_that_lags_has_deleted_nothing() {
        assert_eq!(page(4, "a1").news_since(&page(5, "a1 b5")), None);
        let (mut before, mut after) = (page(4, "a1"), page(5, "a1 b5"));
        after.reply.node = Some("2".into());
        assert_eq!(after.news_since(&before).as_deref(), Some("1 new."));
        (before.wanted.stale, after.wanted.stale) = (true, true);
        assert_eq!(after.news_since(&before), None);
    }

    #[test]
    fn each_range_counts_its_own_revisions() {
        let ranges = |main, users, keys| {
            let mut page = page(0, keys);
            let part = |(range, revision): (&str, u64)| RangeRevision {
                range: range.into(),
                revision,
            };
            page.list.revisions = [("main", main), ("users", users)].map(part).into();
            page
        };
        let before = ranges(90, 3, "a90 u2 v3");
        let news = |after: Page| after.news_since(&before);
        assert_eq!(
            news(ranges(90, 4, "a90 u4 v3")).as_deref(),
            Some("1 changed.")
        );
        assert_eq!(news(ranges(91, 3, "a90 u2 v3")).as_deref(), Some(""));
        assert_eq!(news(ranges(91, 2, "a90 u2")), None);
    }
}

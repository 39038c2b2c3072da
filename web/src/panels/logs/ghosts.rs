//! Ghosts: entries that a conflict or a crash has just removed, which stay visible for a short
//! animation. They are found by comparing each view with the previous one.

use raftwerk_wire::view::{ClusterView, EntryView};
use std::rc::Rc;

const MAX_GHOSTS: usize = 60;
/// How long a ghost takes to fall out of its row (milliseconds).
const LIFETIME_MS: f64 = 1_400.0;
/// Views that are further apart than this show a seek, not a change (microseconds).
const SEEK_THRESHOLD: u64 = 2_000_000;

#[derive(Clone, Debug, PartialEq)]
pub struct Ghost {
    pub node: u64,
    pub entry: EntryView,
    removed_at: f64,
}

#[derive(Default)]
pub struct Ghosts {
    previous: Option<Rc<ClusterView>>,
    list: Vec<Ghost>,
}

impl Ghosts {
    /// Returns the ghosts to draw with `view`: the log entries that were just truncated, and stay
    /// visible for a short animation. `now` is the real time in milliseconds.
    pub fn update(&mut self, view: &Rc<ClusterView>, now: f64) -> Vec<Ghost> {
        self.list
            .retain(|ghost| now - ghost.removed_at < LIFETIME_MS);
        match self.previous.replace(view.clone()) {
            // Three cases: the same view again, the next view during playback, or a seek.
            Some(previous) if Rc::ptr_eq(&previous, view) => {}
            Some(previous) if (previous.now..previous.now + SEEK_THRESHOLD).contains(&view.now) => {
                for ghost in removed(&previous, view, now) {
                    self.list.retain(|old| {
                        (old.node, old.entry.index) != (ghost.node, ghost.entry.index)
                    });
                    self.list.push(ghost);
                }
                self.list.truncate(MAX_GHOSTS);
            }
            _ => self.list.clear(),
        }
        self.list.clone()
    }
}

/// The entries of `before` that `after` no longer has, newest first for each node.
fn removed(before: &ClusterView, after: &ClusterView, removed_at: f64) -> Vec<Ghost> {
    let mut found = Vec::new();
    for new in after.nodes.iter().filter_map(|card| card.view.as_ref()) {
        let old = before
            .nodes
            .iter()
            .filter_map(|card| card.view.as_ref())
            .find(|old| old.id == new.id);
        for entry in old.iter().flat_map(|old| old.log.entries.iter().rev()) {
            // Entries before the reported window were not removed.
            let Some(offset) = entry.index.checked_sub(new.log.first_shown) else {
                break;
            };
            // By log matching, all entries before the first match are unchanged too.
            if new
                .log
                .entries
                .get(offset as usize)
                .is_some_and(|current| current.term == entry.term)
            {
                break;
            }
            found.push(Ghost {
                node: new.id,
                entry: entry.clone(),
                removed_at,
            });
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::entry::tests::node;

    /// A cluster at the simulated time `now`, with one node whose log entries have these terms.
    fn view(now: u64, terms: &[u64]) -> Rc<ClusterView> {
        Rc::new(ClusterView {
            now,
            nodes: vec![node(1, 0, terms)],
            ..ClusterView::default()
        })
    }

    #[test]
    fn overwritten_entries_leave_ghosts_for_a_while() {
        let mut ghosts = Ghosts::default();
        // Entries 3 and 4 of term 2 are replaced by one entry of term 3.
        let before = view(1, &[1, 1, 2, 2]);
        let after = view(2, &[1, 1, 3]);
        let removed_at_ms = 10.0;
        ghosts.update(&before, 0.0);
        let entries = ghosts.update(&after, removed_at_ms).into_iter();
        assert_eq!(
            Vec::from_iter(entries.map(|ghost| (ghost.entry.index, ghost.entry.term))),
            [(4, 2), (3, 2)]
        );
        assert!(
            ghosts
                .update(&after, removed_at_ms + LIFETIME_MS)
                .is_empty()
        );
    }

    #[test]
    fn seeking_backward_leaves_no_ghosts() {
        let mut ghosts = Ghosts::default();
        ghosts.update(&view(9, &[1, 1, 2]), 0.0);
        assert!(ghosts.update(&view(5, &[1]), 1.0).is_empty());
    }
}

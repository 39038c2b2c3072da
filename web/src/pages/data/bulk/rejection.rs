//! What other clients wrote between a preview and its rejected transaction.

use crate::pages::data::conflict::{self, Unseen};
use raftwerk_bulk::{Bytes, Change, Plan};
use std::collections::BTreeMap;
use yew::prelude::*;

/// With more changed keys than this, the user must start from a new preview.
const MAX_UNSEEN: usize = 20;

pub struct Rejection {
    message: String,
    /// The changes that now discard another value, each with the value in the preview, if any.
    unseen: Vec<(Change, Option<Bytes>)>,
}

impl Rejection {
    /// Compares the preview with a new plan. Returns `None` unless the user can proceed with that plan.
    pub fn new(message: &str, preview: &Plan, current: &Plan) -> Option<Rejection> {
        let previewed = preview.changes.iter().map(|change| (&change.key, change));
        let previewed = BTreeMap::from_iter(previewed);
        let mut unseen = Vec::new();
        for change in &current.changes {
            let earlier = previewed.get(&change.key);
            let seen = earlier.and_then(|earlier| earlier.old_value());
            if change.old_value().is_some_and(|old| Some(old) != seen) {
                unseen.push((change.clone(), seen.cloned()));
            } else if earlier.is_none_or(|earlier| earlier.after != change.after) {
                // Only a preview would show this write, such as the copy of a changed source.
                return None;
            }
        }
        (!current.changes.is_empty() && unseen.len() <= MAX_UNSEEN).then(|| Rejection {
            message: message.to_string(),
            unseen,
        })
    }

    pub fn view(&self, buttons: Html) -> Html {
        let versions = self.unseen.iter().filter_map(|(change, seen)| {
            let stored = change.before.as_ref()?;
            Some(Unseen {
                key: Some(&change.key),
                revision: stored.revision,
                lease: None,
                value: &stored.value,
                seen: seen.as_deref(),
                new: change.after.as_deref(),
            })
        });
        conflict::view(&self.message, &Vec::from_iter(versions), buttons)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_bulk::Stored;

    /// A plan that deletes one key for each character, which is its value.
    fn deletion(values: &str) -> Plan {
        let mut plan = Plan::default();
        for (key, value) in (0_u8..).zip(values.bytes()) {
            let stored = Stored {
                value: [value].into(),
                revision: 1,
                is_leased: false,
            };
            plan.changes.push(Change::deletion([key].into(), stored));
        }
        plan
    }

    #[test]
    fn user_can_proceed_only_if_every_changed_or_new_value_is_listed() {
        let listed = |current: &str| {
            let rejection = Rejection::new("", &deletion("ab"), &deletion(current))?;
            let unseen = rejection.unseen.into_iter();
            Some(Vec::from_iter(unseen.map(|(change, _)| change.key[0])))
        };
        assert_eq!(listed("axc"), Some(vec![1, 2]));
        assert_eq!(listed("a"), Some(vec![]));
        assert_eq!(listed(""), None);
        assert!(listed(&"x".repeat(MAX_UNSEEN)).is_some());
        assert_eq!(listed(&"x".repeat(MAX_UNSEEN + 1)), None);
    }

    #[test]
    fn user_cannot_proceed_with_a_write_that_was_not_shown() {
        // Replaces each old value with a new one. A dash is a key that does not exist.
        let copy = |old: &str, new: &str| {
            let mut plan = deletion(old);
            for (change, value) in plan.changes.iter_mut().zip(new.bytes()) {
                change.before.take_if(|stored| *stored.value == *b"-");
                change.after = Some([value].into());
            }
            plan
        };
        let can_proceed =
            |old, new| Rejection::new("", &copy("ab-", "123"), &copy(old, new)).is_some();
        assert!(can_proceed("xb-", "123"));
        assert!(can_proceed("x--", "923"));
        assert!(!can_proceed("xb-", "193"));
        assert!(!can_proceed("xb-", "129"));
        assert!(!can_proceed("xb--", "1234"));
    }
}

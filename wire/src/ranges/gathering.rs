//! Which keys a recovered range gets from which saved store.
//!
//! A survivor or a backup may be older than a split or a merge. It then has keys that belong to another group
//! now, which must not come back, and it lacks keys that another store had then. While a hand-over waits for
//! the range, the source still has them.

use super::{HandOver, KeyRange, Phase, RangeMap, range_keys};
use raftwerk_kv::Keys;

/// A saved store of another group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Donor {
    /// The intervals that belonged to it.
    pub keys: Vec<Keys>,
    /// It is known to have all their keys.
    pub is_complete: bool,
}

/// Where the keys of a recovered range come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gathering {
    /// Intervals in ascending order, each with the donor that gives its keys; `None`: the range's own store.
    /// Where both are listed, the donor adds only keys above those of the own store.
    pub parts: Vec<(Keys, Option<usize>)>,
    /// The intervals in which keys may be missing.
    pub missing: Vec<Keys>,
}

impl RangeMap {
    /// The hand-over whose keys belong to this group already, although its store may lack them.
    #[must_use]
    pub fn arriving_at(&self, group: u32) -> Option<&HandOver> {
        let state = self.hand_over.as_deref()?;
        (state.phase == Phase::Switched && state.target == group).then_some(state)
    }

    /// The bounds within which a store of this range lacks no key that was handed over, if the hand-overs up
    /// to `ended` have ended in it.
    #[must_use]
    pub fn complete_in(&self, range: &KeyRange, ended: u64) -> Option<(String, String)> {
        let (from, to) = match self.arriving_at(range.group).filter(|it| it.id > ended) {
            _ if ended < range.received => return None,
            None => (&range.from, &range.to),
            Some(state) if state.from != range.from => (&range.from, &state.from),
            Some(state) if state.to != range.to => (&state.to, &range.to),
            Some(_) => return None,
        };
        Some((from.clone(), to.clone()))
    }
}

impl KeyRange {
    /// Its own store has all keys of the intervals `own`. The first complete donor that has one of the others
    /// gives it.
    #[must_use]
    pub fn gather(&self, own: &[Keys], donors: &[Donor]) -> Gathering {
        let bounds = range_keys(&self.from, &self.to);
        let mut open = without(&bounds, own);
        // Keys that never were within its bounds stay: a client has put them there by naming it.
        let given_away = [self.fence(), without(own, &bounds)].concat();
        let mut rest = without(&[Keys::all()], &given_away);
        let (mut parts, mut missing) = (Vec::new(), Vec::new());
        let mut donors = Vec::from_iter(donors.iter().enumerate());
        donors.sort_by_key(|(_, donor)| !donor.is_complete);
        for (number, donor) in donors {
            let left = without(&open, &donor.keys);
            let given = without(&open, &left);
            (open, rest) = (left, without(&rest, &given));
            for part in given {
                if !donor.is_complete {
                    parts.push((part.clone(), None));
                    missing.push(part.clone());
                }
                parts.push((part, Some(number)));
            }
        }
        parts.extend(rest.into_iter().map(|part| (part, None)));
        parts.sort_by_key(|(part, _)| part.first().clone());
        missing.append(&mut open);
        Gathering { parts, missing }
    }
}

/// What is left of some intervals without others.
#[must_use]
pub fn without(parts: &[Keys], others: &[Keys]) -> Vec<Keys> {
    others.iter().fold(parts.to_vec(), |parts, other| {
        parts.iter().flat_map(|part| part.without(other)).collect()
    })
}

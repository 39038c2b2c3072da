//! Which keys a saved store is known to hold, given that it may have missed a key migration.

use super::{HandOver, KeyRange, Phase, RangeMap};
use raftwerk_kv::Keys;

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

/// What is left of some intervals without others.
#[must_use]
pub fn without(parts: &[Keys], others: &[Keys]) -> Vec<Keys> {
    others.iter().fold(parts.to_vec(), |parts, other| {
        parts.iter().flat_map(|part| part.without(other)).collect()
    })
}

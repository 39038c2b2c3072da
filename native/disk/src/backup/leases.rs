//! The leases of a store that is put together from several saved ones.

use raftwerk_kv::Lease;
use std::collections::BTreeMap;

/// All different leases that those stores have with each id.
#[derive(Debug, Default)]
pub struct SavedLeases(BTreeMap<i64, Vec<Lease>>);

impl SavedLeases {
    /// Notes a lease that the new store needs.
    pub fn add(&mut self, lease: &Lease) {
        let same_id = self.0.entry(lease.id).or_default();
        if !same_id.contains(lease) {
            same_id.push(lease.clone());
        }
    }

    /// One lease for each id, in ascending order, linked with its `copies` in other groups.
    #[must_use]
    pub fn unite(self, copies: &[Lease]) -> Vec<Lease> {
        let mut leases = BTreeMap::from_iter(self.0.iter().map(|(id, all)| (*id, united(all))));
        for copy in copies {
            leases.entry(copy.id).and_modify(|lease| lease.link(copy));
        }
        leases.into_values().collect()
    }
}

/// One lease for all that the stores have with one id. Copies share what they know. Of unrelated leases, a
/// hand-over has let at most one live, and it is not known which: so the longest time counts, and no anchor.
fn united(all: &[Lease]) -> Lease {
    let seconds = all.iter().map(|lease| lease.seconds).fold(0, u64::max);
    let mut lease = Lease::new(all[0].id, seconds);
    if all.iter().all(|it| it.mark() == all[0].mark()) {
        all.iter().for_each(|copy| lease.link(copy));
    }
    lease
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_kv::Copies;

    #[test]
    fn copies_keep_all_anchors_and_unrelated_leases_none() {
        let copy = |mark, anchors: &[&str]| {
            let anchors = anchors.iter().map(|key| key.as_bytes().into()).collect();
            Lease {
                copies: Some(Copies { mark, anchors }.into()),
                ..Lease::new(7, 9)
            }
        };
        let (one, other) = (copy(5, &["a", "b"]), copy(5, &["b", "c"]));
        assert_eq!(united(&[one.clone(), other]), copy(5, &["a", "b", "c"]));
        assert_eq!(united(&[one.clone(), copy(6, &["c"])]), Lease::new(7, 9));
        assert_eq!(united(&[one, Lease::new(7, 60)]), Lease::new(7, 60));
    }
}

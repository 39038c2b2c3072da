//! User overrides of the link quality between nodes.

use super::Place;
use crate::setup::NetworkModel;
use raftwerk_wire::view::LinkQuality;
use std::collections::BTreeMap;

/// The overrides; empty at the start of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Qualities {
    /// Applies to every link without its own override.
    all: Option<LinkQuality>,
    /// Per-link overrides, keyed by (lower ID, higher ID).
    own: BTreeMap<(u64, u64), LinkQuality>,
}

impl Qualities {
    /// Overrides one link, or the default if `link` is `None`. A `quality` of `None` removes the
    /// link's override or, without a link, all overrides.
    pub fn set(&mut self, link: Option<(u64, u64)>, quality: Option<LinkQuality>) {
        match (link.map(ends), quality) {
            (None, None) => *self = Qualities::default(),
            (None, all) => self.all = all,
            (Some(link), None) => {
                self.own.remove(&link);
            }
            (Some(link), Some(quality)) => {
                self.own.insert(link, quality);
            }
        }
    }

    /// Whether nothing is set.
    pub fn is_default(&self) -> bool {
        self.all.is_none() && self.own.is_empty()
    }

    /// Applies the overrides for a link to `model`. Client links are unaffected.
    pub fn apply(&self, model: NetworkModel, from: Place, to: Place) -> NetworkModel {
        let (Place::Node(from), Place::Node(to)) = (from, to) else {
            return model;
        };
        let own = self.own.get(&ends((from, to)));
        let Some(quality) = own.or(self.all.as_ref()) else {
            return model;
        };
        NetworkModel {
            delay_min: quality.delay_min,
            delay_max: quality.delay_max,
            loss_per_million: quality.loss_per_million,
            duplicate_per_million: quality.duplicate_per_million,
            ..model
        }
    }

    /// The default override, if any.
    pub fn all(&self) -> Option<LinkQuality> {
        self.all
    }

    /// The per-link overrides.
    pub fn own(&self) -> Vec<((u64, u64), LinkQuality)> {
        let own = self.own.iter();
        own.map(|(link, quality)| (*link, *quality)).collect()
    }
}

fn ends((one, other): (u64, u64)) -> (u64, u64) {
    (one.min(other), one.max(other))
}

//! User overrides of the link quality between nodes.

use super::Endpoint;
use crate::base::setup::NetworkModel;
use raftwerk_wire::view::LinkQuality;
use std::collections::BTreeMap;

/// The overrides; empty at the start of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct LinkOverrides {
    /// Applies to every link without its own override.
    all: Option<LinkQuality>,
    /// Per-link overrides, keyed by (lower ID, higher ID).
    per_link: BTreeMap<(u64, u64), LinkQuality>,
}

impl LinkOverrides {
    /// Overrides one link, or the default if `link` is `None`. A `quality` of `None` removes the
    /// link's override or, without a link, all overrides.
    pub fn set(&mut self, link: Option<(u64, u64)>, quality: Option<LinkQuality>) {
        match (link.map(link_key), quality) {
            (None, None) => *self = LinkOverrides::default(),
            (None, all) => self.all = all,
            (Some(link), None) => {
                self.per_link.remove(&link);
            }
            (Some(link), Some(quality)) => {
                self.per_link.insert(link, quality);
            }
        }
    }

    /// Whether nothing is set.
    pub fn is_default(&self) -> bool {
        self.all.is_none() && self.per_link.is_empty()
    }

    /// Applies the overrides for a link to `model`. Client links are unaffected.
    pub fn apply(&self, model: NetworkModel, from: Endpoint, to: Endpoint) -> NetworkModel {
        let (Endpoint::Node(from), Endpoint::Node(to)) = (from, to) else {
            return model;
        };
        let per_link = self.per_link.get(&link_key((from, to)));
        let Some(quality) = per_link.or(self.all.as_ref()) else {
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
    pub fn per_link(&self) -> Vec<((u64, u64), LinkQuality)> {
        let per_link = self.per_link.iter();
        per_link.map(|(link, quality)| (*link, *quality)).collect()
    }
}

fn link_key((a, b): (u64, u64)) -> (u64, u64) {
    (a.min(b), a.max(b))
}

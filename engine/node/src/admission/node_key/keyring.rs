//! What a node stores about its keys.

use super::exchange::{Exchange, Role, is_signed};
use crate::access::Secret;
use crate::admission::is_same_address;
use crate::used_ids::UsedIds;
use raftwerk_wire::ids::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// One key for each member that a cluster can have when it is created or upgraded.
const MAX_KEYS: usize = 64;

/// A node's keys. It only grows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keyring {
    /// In hexadecimal. Another cluster's file is ignored.
    pub(super) cluster: String,
    pub(super) keys: Vec<Secret>,
    /// The nodes that are known to have one of these keys.
    pub(super) holders: UsedIds,
    /// If this node has created a key: its peers at that time, which may have created their own.
    pub(super) partners: BTreeSet<NodeId>,
}

impl Keyring {
    pub(super) fn new(cluster: String) -> Keyring {
        Keyring {
            cluster,
            keys: Vec::new(),
            holders: UsedIds::default(),
            partners: BTreeSet::new(),
        }
    }

    /// False for a node that has joined, and still waits for its key.
    #[must_use]
    pub fn has_key(&self) -> bool {
        !self.keys.is_empty()
    }

    /// Whether the challenge that came from `url` proves that `peer` runs there. A relay at another
    /// address cannot change the URL in it.
    #[must_use]
    pub fn recognizes(&self, exchange: &Exchange, peer: NodeId, url: &str) -> bool {
        let challenge = &exchange.challenge;
        let text = exchange.text(&self.cluster, Role::Acceptor);
        let is_shared = |key| is_signed(key, &text, &challenge.proofs);
        challenge.node == peer
            && is_same_address(&challenge.url, url)
            && self.keys.iter().any(is_shared)
    }

    /// Adds another node's keys and holders. Returns whether anything was new.
    pub(super) fn merge(&mut self, keys: &[Secret], holders: &UsedIds) -> bool {
        let count = self.keys.len();
        for key in keys {
            if self.keys.len() < MAX_KEYS && !self.keys.contains(key) {
                self.keys.push(key.clone());
            }
        }
        let has_new_holders = self.holders.add(holders.0.iter().copied());
        has_new_holders || self.keys.len() > count
    }
}

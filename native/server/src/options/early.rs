//! Side-effect-free checks that need neither the node's ID nor its address.

use super::{DEFAULT_LISTEN, NodeOptions};
use raftwerk_channels::error::NodeError;
use std::collections::BTreeMap;

impl NodeOptions {
    /// Reports invalid flags before the node starts waiting for its ID or address.
    pub(crate) fn check_early(&self) -> Result<(), NodeError> {
        let mut complete = self.clone();
        if self.names.cluster_assigns_id {
            complete.id = self.id.max(1);
        }
        if !self.join.is_empty() {
            let placeholder_url = format!("http://{DEFAULT_LISTEN}");
            complete.advertise.get_or_insert(placeholder_url);
        }
        complete.check().map(drop).map_err(NodeError::Options)
    }

    /// Checks the given flags and their certificates. Membership flags may be absent, as on a
    /// restart.
    ///
    /// # Errors
    /// A node would reject these flags.
    pub fn check_explicit_flags(mut self) -> Result<(), NodeError> {
        let mut errors = Vec::new();
        if !self.join.is_empty() || !self.initial_cluster.is_empty() {
            // Without --id, check the flags as if this were the first node in --initial-cluster.
            // --advertise may belong to a different member, so ignore it.
            let is_id_missing = self.id == 0;
            if is_id_missing && let Some((first, _)) = self.initial_cluster.first() {
                self.id = *first;
                self.advertise = None;
            }
            self.check_early()?;
        } else {
            // The ID is 0 without --id, so substitute a valid one for the remaining checks.
            self.id = self.id.max(1);
            errors = self.value_errors();
            self.check_tls(&mut BTreeMap::new(), &mut errors);
        }
        errors.extend(
            self.tls
                .check_files(self.accepts_peer_tls())
                .err()
                .map(|err| err.to_string()),
        );
        match errors.is_empty() {
            true => Ok(()),
            false => Err(NodeError::Options(errors)),
        }
    }
}

//! Side-effect-free checks that need neither the node's ID nor its address.

use super::{DEFAULT_LISTEN, NodeOptions};
use raftwerk_channels::error::NodeError;
use raftwerk_wire::ids::NodeId;
use std::collections::BTreeMap;

impl NodeOptions {
    /// Reports invalid flags before the node starts waiting for its ID or address.
    pub(crate) fn check_early(&self) -> Result<(), NodeError> {
        // `check` needs an ID and an address, so run it on a copy with placeholders for those.
        let mut complete = self.clone();
        if self.names.cluster_assigns_id {
            complete.id = self.id.max(NodeId(1));
        }
        if self.bootstrap || !self.join.is_empty() {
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
        if self.bootstrap || !self.join.is_empty() || !self.initial_cluster.is_empty() {
            // Without --id, it is not known which initial member this node is, so pretend that it
            // is the first. Drop --advertise, which may be the URL of one of the other members.
            let is_id_missing = self.id == NodeId(0);
            if is_id_missing && let Some((first, _)) = self.initial_cluster.first() {
                self.id = *first;
                self.advertise = None;
            }
            self.check_early()?;
        } else {
            // There are no membership flags, so check only the others. Those checks need a valid
            // ID, but without --id it is 0.
            self.id = self.id.max(NodeId(1));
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

//! The checks that need neither the node's id nor its address, and change nothing.

use super::{DEFAULT_LISTEN, NodeOptions};
use raftwerk_channels::error::NodeError;
use std::collections::BTreeMap;

impl NodeOptions {
    /// Finds mistakes in the flags before the node waits for its id or its address.
    pub(crate) fn check_early(&self) -> Result<(), NodeError> {
        let mut complete = self.clone();
        if self.names.assigned_id {
            complete.id = self.id.max(1);
        }
        if !self.join.is_empty() {
            let any = format!("http://{DEFAULT_LISTEN}");
            complete.advertise.get_or_insert(any);
        }
        complete.check().map(drop).map_err(NodeError::Options)
    }

    /// Checks the flags that are given, and their certificates. Those about the node's place in its
    /// cluster may be missing, as for a restart.
    ///
    /// # Errors
    /// Why a node would refuse them.
    pub fn check_given(mut self) -> Result<(), NodeError> {
        let mut wrong = Vec::new();
        if !self.join.is_empty() || !self.initial_cluster.is_empty() {
            if let (0, Some((first, _))) = (self.id, self.initial_cluster.first()) {
                (self.id, self.advertise) = (*first, None);
            }
            self.check_early()?;
        } else {
            self.id = self.id.max(1);
            wrong = self.wrong_values();
            self.check_tls(&mut BTreeMap::new(), &mut wrong);
        }
        wrong.extend(
            self.tls
                .check_files(self.listen_tls)
                .err()
                .map(|err| err.to_string()),
        );
        match wrong.is_empty() {
            true => Ok(()),
            false => Err(NodeError::Options(wrong)),
        }
    }
}

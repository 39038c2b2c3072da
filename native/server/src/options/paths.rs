//! The files that flags refer to.

use super::NodeOptions;
use raftwerk_channels::error::NodeError;
use raftwerk_disk::location::{self, Owner};
use std::path::PathBuf;

impl NodeOptions {
    /// The files and directories given as flags, except the data directory.
    #[must_use]
    pub fn named_files(&self) -> Vec<&PathBuf> {
        let tls = &self.tls;
        let named = [
            &self.config,
            &tls.tls_dir,
            &tls.tls_cert,
            &tls.tls_key,
            &tls.client_ca,
            &tls.client_crl,
            &tls.peer_cert,
            &tls.peer_key,
            &tls.peer_ca,
        ];
        named.into_iter().flatten().collect()
    }

    /// Checks `--data`, before anything is written to it.
    ///
    /// # Errors
    /// It is neither a node's data directory nor a suitable location for a new one.
    pub fn check_data(&self) -> Result<(), NodeError> {
        location::check(&self.data, Owner::Node, &self.named_files())
            .map_err(|err| NodeError::Data(err.to_string()))
    }
}

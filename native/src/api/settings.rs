//! How routes read and change the settings of the cluster.

use super::Server;
use crate::settings::Settings;
use std::sync::Arc;

impl Server {
    /// The settings as they are applied on this node.
    #[must_use]
    pub fn settings(&self) -> Arc<Settings> {
        self.peers.settings.get()
    }
}

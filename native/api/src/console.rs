//! What the routes share with which a page watches a cluster and breaks it: `observe`, `past` and `chaos`.

use super::ApiOptions;
use raftwerk_net::open_files::Shares;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// See the module.
pub struct Console {
    /// `--enable-chaos`.
    pub chaos: bool,
    /// Permits for streams of other nodes that are relayed.
    pub relays: Arc<Semaphore>,
}

impl Console {
    pub fn new(options: &ApiOptions) -> Console {
        Console {
            chaos: options.enable_chaos,
            relays: Arc::new(Semaphore::new(Shares::now().relays)),
        }
    }
}

//! Receives a backup from a node.

use super::endpoints::Endpoints;
use crate::base::output::Failure;
use hyper::body::Bytes;
use raftwerk_disk::backup::FORMAT_1_START;
use raftwerk_net::client::stream::ResponseStream;

/// A backup that is still arriving.
pub struct BackupDownload {
    pub response: ResponseStream,
    /// The first bytes, which name the format.
    start: Vec<u8>,
}

impl BackupDownload {
    /// Requests the backup at the API `path`.
    pub async fn open(endpoints: &Endpoints, path: &str) -> Result<Self, Failure> {
        Ok(Self {
            response: endpoints.open(path).await?,
            start: Vec::new(),
        })
    }

    /// Receives the next chunk, or `None` at the end. Refuses format 1, which would pass for the
    /// backup of a cluster without users and leases.
    pub async fn next(&mut self) -> Result<Option<Bytes>, String> {
        let chunk = self.response.next().await.map_err(|err| err.to_string())?;
        let missing = FORMAT_1_START.len() - self.start.len();
        self.start.extend(chunk.iter().flatten().take(missing));
        if self.start == FORMAT_1_START {
            let message = "the node omits users and leases from the backup, because it is older \
                           than 0.11.0: use the CLI of the node's release";
            return Err(message.to_string());
        }
        Ok(chunk)
    }
}

//! Receives a backup from a node.

use super::endpoints::Endpoints;
use crate::base::output::Failure;
use hyper::body::Bytes;
use raftwerk_disk::backup::FORMAT_1_START;
use raftwerk_net::client::stream::ResponseStream;

/// The kind of the failure for a node that is too old to send a complete backup.
pub const OLD_NODE: &str = "old_node";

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
    pub async fn next(&mut self) -> Result<Option<Bytes>, Failure> {
        let chunk = self.response.next().await;
        let chunk = chunk.map_err(|err| Failure::new("backup", err.to_string()))?;
        let missing = FORMAT_1_START.len() - self.start.len();
        self.start.extend(chunk.iter().flatten().take(missing));
        if self.start == FORMAT_1_START {
            let message = "the node omits users and leases from the backup, because it is older \
                           than 0.11.0: use the CLI of the node's release";
            return Err(Failure::new(OLD_NODE, message));
        }
        Ok(chunk)
    }
}

#[cfg(test)]
pub mod mock {
    use super::Endpoints;
    use tokio::net::TcpListener;

    pub const FORMAT_1: &[u8] = include_bytes!("../../../tests/released/e3c4c09/unsharded.backup");
    pub const FORMAT_2: &[u8] = include_bytes!("../../../tests/released/0.11.0/unsharded.backup");

    /// Starts a node that sends `file`, one byte at a time. Returns its URL and its endpoints.
    pub async fn node_with(file: &'static [u8]) -> (String, Endpoints) {
        let send = async move || {
            let chunks = file.chunks(1).map(Ok::<_, std::io::Error>);
            axum::body::Body::from_stream(futures_util::stream::iter(chunks))
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let node = axum::Router::new().fallback(send);
        tokio::spawn(axum::serve(listener, node).into_future());
        let endpoints = Endpoints::new(std::slice::from_ref(&url), /* seconds */ 60).unwrap();
        (url, endpoints)
    }
}

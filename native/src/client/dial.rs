//! A connection to a node, ready for HTTP.

use super::Client;
use super::connect::{Patience, connect};
use crate::peer_url::PeerUrl;

/// An outgoing connection.
pub type Stream = tokio::net::TcpStream;

impl Client {
    /// Connects to a node.
    ///
    /// # Errors
    /// Why there is no connection.
    pub async fn dial(&self, url: &PeerUrl, patience: Patience) -> Result<Stream, String> {
        let stream = connect(&url.authority, patience).await?;
        stream.set_nodelay(true).map_err(|why| why.to_string())?;
        Ok(stream)
    }
}

//! A degraded connection to a node. Client libraries read responses eagerly, so a proxy has to slow
//! them down.

use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

/// A slow link forwards this many response bytes per `PAUSE`.
const CHUNK_BYTES: usize = 16_000;
const PAUSE: Duration = Duration::from_millis(100);

/// How the link treats responses. Requests are always forwarded immediately.
#[derive(Clone, Copy)]
pub enum Link {
    Slow,
    /// Responses are never read, but the connection stays open.
    Dead,
}

impl Link {
    /// Starts a proxy for the node and returns its address.
    pub async fn to(self, node: SocketAddr) -> io::Result<SocketAddr> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(self.relay(client, node));
            }
        });
        Ok(address)
    }

    async fn relay(self, client: TcpStream, node: SocketAddr) -> io::Result<()> {
        let (mut from_client, mut to_client) = client.into_split();
        let (mut from_node, mut to_node) = TcpStream::connect(node).await?.into_split();
        let responses = async {
            if let Link::Dead = self {
                return pending().await;
            }
            let mut chunk = vec![0; CHUNK_BYTES];
            while let length @ 1.. = from_node.read(&mut chunk).await? {
                to_client.write_all(&chunk[..length]).await?;
                sleep(PAUSE).await;
            }
            Ok(())
        };
        tokio::select! {
            result = copy(&mut from_client, &mut to_node) => result.map(drop),
            result = responses => result,
        }
    }
}

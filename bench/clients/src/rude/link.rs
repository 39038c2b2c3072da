//! A bad connection to a node. Libraries read an answer as fast as it comes, so a relay has to be slow for them.

use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

/// A slow link passes this much of the answers at a time.
const PIECE_BYTES: usize = 16_000;
const PAUSE: Duration = Duration::from_millis(100);

/// What happens to answers. Requests always pass at once.
#[derive(Clone, Copy)]
pub enum Link {
    Slow,
    /// They are never read, and the connection stays open.
    Dead,
}

impl Link {
    /// Returns an address that leads to the node over this link.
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
        let answers = async {
            if let Link::Dead = self {
                return pending().await;
            }
            let mut piece = vec![0; PIECE_BYTES];
            while let length @ 1.. = from_node.read(&mut piece).await? {
                to_client.write_all(&piece[..length]).await?;
                sleep(PAUSE).await;
            }
            Ok(())
        };
        tokio::select! {
            ended = copy(&mut from_client, &mut to_node) => ended.map(drop),
            ended = answers => ended,
        }
    }
}

//! Decides who may come in through a listening socket.

use super::places::Place;
use super::socket::Socket;
use crate::tls::Remote;
use std::sync::Arc;
use tokio::net::TcpStream;

/// The rules of one listening socket.
#[derive(Clone)]
pub struct Door {
    /// Other nodes connect here.
    pub nodes: bool,
}

impl Door {
    /// Lets a new connection in; `None`: it has ended.
    pub(super) async fn enter(
        &self,
        stream: TcpStream,
        place: Place,
    ) -> Option<(Socket, Arc<Remote>)> {
        // Frames and answers are flushed whole; waiting for more would only add delay.
        stream.set_nodelay(true).ok()?;
        let remote = Remote {
            address: stream.peer_addr().ok()?,
            common_name: None,
            is_node: false,
            node_routes: self.nodes,
        };
        Some((Socket::new(stream, place), Arc::new(remote)))
    }
}

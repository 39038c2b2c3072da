//! The sending half of an outgoing connection.
//!
//! On a slow link, a ping can wait behind a large AppendEntries for so long that both nodes consider
//! the connection dead. WebSocket allows pings between the fragments of a message (RFC 6455, section
//! 5.4), which shows both that bytes still arrive.

use crate::limits::PEER_FRAGMENT_BYTES;
use futures_util::SinkExt;
use futures_util::stream::SplitSink;
use raftwerk_net::client::Stream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::frame::Frame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};
use tokio_tungstenite::tungstenite::{Bytes, Message as Ws, Result};

type Sink = SplitSink<WebSocketStream<Stream>, Ws>;

/// How messages are written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Framing {
    Whole,
    /// With a ping after every [`PEER_FRAGMENT_BYTES`]. This costs the peer a copy and many pongs,
    /// so it is used only after a connection has fallen silent.
    Fragmented,
}

pub(crate) struct Writer {
    sink: Sink,
    framing: Framing,
    bytes_until_ping: usize,
}

impl Writer {
    pub fn new(sink: Sink, framing: Framing) -> Writer {
        Writer {
            sink,
            framing,
            bytes_until_ping: PEER_FRAGMENT_BYTES,
        }
    }

    /// Writes a message without flushing. If this is canceled, the connection must be closed.
    pub async fn feed(&mut self, message: Vec<u8>) -> Result<()> {
        if self.framing == Framing::Whole {
            return self.sink.feed(Ws::binary(message)).await;
        }
        let mut rest = Bytes::from(message);
        let mut kind = Data::Binary;
        while !rest.is_empty() {
            let fragment = rest.split_to(rest.len().min(self.bytes_until_ping));
            self.bytes_until_ping -= fragment.len();
            let frame = Frame::message(fragment, OpCode::Data(kind), rest.is_empty());
            self.sink.feed(Ws::Frame(frame)).await?;
            kind = Data::Continue;
            if self.bytes_until_ping == 0 {
                self.bytes_until_ping = PEER_FRAGMENT_BYTES;
                self.sink.feed(Ws::Ping(Bytes::new())).await?;
            }
        }
        Ok(())
    }

    pub async fn flush(&mut self) -> Result<()> {
        self.sink.flush().await
    }

    pub async fn ping(&mut self, payload: &[u8]) -> Result<()> {
        self.sink
            .send(Ws::Ping(Bytes::copy_from_slice(payload)))
            .await
    }
}

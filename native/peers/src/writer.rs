//! The sending half of an outgoing connection.
//!
//! On a slow link, pings and heartbeats can wait behind a large AppendEntries for so long that both
//! nodes consider the other dead. WebSocket allows pings between the fragments of a message (RFC 6455,
//! section 5.4), which shows both that bytes still arrive (see `transit`).

use crate::limits::PEER_FRAGMENT_BYTES;
use crate::link::Link;
use futures_util::SinkExt;
use futures_util::stream::SplitSink;
use raftwerk_core::Timing;
use raftwerk_net::client::Stream;
use std::time::Instant;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::frame::Frame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};
use tokio_tungstenite::tungstenite::{Bytes, Message as Ws, Result};

type Sink = SplitSink<WebSocketStream<Stream>, Ws>;

pub(crate) struct Writer<'a> {
    sink: Sink,
    link: &'a Link,
    timing: &'a Timing,
    bytes_until_ping: usize,
}

impl<'a> Writer<'a> {
    pub fn new(sink: Sink, link: &'a Link, timing: &'a Timing) -> Writer<'a> {
        Writer {
            sink,
            link,
            timing,
            bytes_until_ping: PEER_FRAGMENT_BYTES,
        }
    }

    /// Writes a message without flushing, with a ping after every [`PEER_FRAGMENT_BYTES`] on the
    /// connection. If this is canceled, the connection must be closed.
    pub async fn feed(&mut self, message: Vec<u8>) -> Result<()> {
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
                let pings = self.link.queue().active.pings(self.timing, Instant::now());
                for payload in pings {
                    self.sink.feed(Ws::Ping(payload.into())).await?;
                }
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

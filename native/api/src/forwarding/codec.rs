//! Length-prefixed protobuf messages on a forwarding connection.

use crate::limits::REQUEST_TIMEOUT;
use bytes::{Buf, BytesMut};
use futures_util::stream::{Stream, unfold};
use prost::Message;
use raftwerk_net::background;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

/// Decodes incoming messages. The stream ends at one that is malformed or larger than `limit`.
pub fn messages<M: Message + Default>(
    reader: impl AsyncRead + Unpin,
    limit: usize,
) -> impl Stream<Item = M> {
    unfold(
        (reader, BytesMut::new()),
        move |(mut reader, mut input)| async move {
            loop {
                if let Some((length, rest)) = input.split_first_chunk() {
                    let length = u32::from_be_bytes(*length) as usize;
                    if length > limit {
                        return None;
                    }
                    // A large message moves this connection's task to a background thread.
                    background::report_message_size(length);
                    if length <= rest.len() {
                        // Skip the length prefix.
                        input.advance(4);
                        let message = M::decode(input.split_to(length).freeze()).ok()?;
                        return Some((message, (reader, input)));
                    }
                }
                // The message is incomplete, so read more. The stream ends on an error or at EOF.
                input.reserve(16 << 10);
                reader
                    .read_buf(&mut input)
                    .await
                    .ok()
                    .filter(|read| *read > 0)?;
            }
        },
    )
}

/// Encodes messages, each with a length prefix.
pub fn encode(messages: impl IntoIterator<Item = impl Message>) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(1_024);
    for message in messages {
        let length = message.encoded_len();
        background::report_message_size(length);
        bytes.extend((length as u32).to_be_bytes());
        message
            .encode(&mut bytes)
            .expect("a Vec has unlimited capacity");
    }
    bytes
}

/// Writes and flushes. Returns `None` if the connection is broken or the peer is not reading.
pub async fn write(writer: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> Option<()> {
    let sent = async { writer.write_all(bytes).await.and(writer.flush().await) };
    timeout(REQUEST_TIMEOUT, sent).await.ok()?.ok()
}

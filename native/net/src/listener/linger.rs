//! Closes a connection without losing the response that the kernel is still sending.
//!
//! A closed socket responds to any input with a TCP reset, and discards its unsent data. An HTTP/2
//! client keeps sending while it reads, for example window updates (RFC 9112, section 9.6).

use crate::limits::LINGER_PAUSE;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

/// Ends the output, and discards input until the client closes or falls silent.
pub(super) async fn close(mut socket: impl AsyncRead + AsyncWrite + Unpin, time_limit: Duration) {
    let discard_input = async {
        socket.shutdown().await.ok()?;
        let mut input = vec![0; 8 << 10];
        while let Ok(Ok(1..)) = timeout(LINGER_PAUSE, socket.read(&mut input)).await {}
        Some(())
    };
    let _ = timeout(time_limit, discard_input).await;
}

#[cfg(test)]
mod tests {
    use crate::http2::frames::PREFACE;
    use crate::listener::{ListenerPolicy, serve};
    use crate::shutdown::ShutdownPhase;
    use axum::Router;
    use std::sync::Arc;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpSocket};
    use tokio::sync::watch;

    const EMPTY_SETTINGS: &[u8] = b"\0\0\0\x04\0\0\0\0\0";
    /// A HEADERS frame for `GET http://n/`.
    const REQUEST: &[u8] = b"\0\0\x06\x01\x05\0\0\0\x01\x82\x86\x84\x01\x01n";
    const WINDOW_UPDATE: &[u8] = b"\0\0\x04\x08\0\0\0\0\0\0\0\x10\0";

    /// The client's small receive buffer leaves most of the response in the server's kernel.
    #[tokio::test]
    async fn stop_delivers_a_response_to_a_client_that_sends_window_updates() {
        const RESPONSE_BYTES: usize = 60_000;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let routes = Router::new().fallback(async || "x".repeat(RESPONSE_BYTES));
        let (phase, phases) = watch::channel(ShutdownPhase::default());
        let listeners = vec![(listener, ListenerPolicy::OPEN)];
        let server = tokio::spawn(serve(
            futures_util::stream::iter(listeners),
            routes,
            None,
            Arc::default(),
            phases,
        ));

        let client = TcpSocket::new_v4().unwrap();
        client.set_recv_buffer_size(2_048).unwrap();
        let mut client = client.connect(address).await.unwrap();
        client.set_nodelay(true).unwrap();
        let request = [PREFACE, EMPTY_SETTINGS, REQUEST].concat();
        client.write_all(&request).await.unwrap();
        let mut chunk = [0; 2_048];
        client.read_exact(&mut chunk).await.unwrap();
        phase.send_replace(ShutdownPhase::Closing);
        let mut received = chunk.len();
        while let bytes @ 1.. = client.read(&mut chunk).await.unwrap() {
            received += bytes;
            client.write_all(WINDOW_UPDATE).await.unwrap();
            tokio::task::yield_now().await;
        }
        assert!(received > RESPONSE_BYTES, "{received} bytes");
        drop(client);
        server.await.unwrap();
    }
}

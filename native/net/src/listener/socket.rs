//! A connection's socket, which owns its permit and disconnects slow readers.

use super::permits::{ConnectionPermit, ConnectionState};
use crate::budget::delivery::stalled;
use crate::hangup::{Hangup, Input};
use crate::limits::{SLOW_BYTES, TCP_KEEPALIVE_TIME};
use socket2::{SockRef, TcpKeepalive};
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedWriteHalf;

/// An accepted socket. It keeps its permit after an upgrade to WebSocket.
pub struct Socket {
    input: Input,
    output: OwnedWriteHalf,
    permit: ConnectionPermit,
    /// Set while a write is blocked on the client.
    stall: Option<StallTimer>,
}

/// The slow-reader timer, and the bytes that the client has read since it started.
struct StallTimer {
    timeout: Pin<Box<dyn Future<Output = ()> + Send>>,
    bytes_sent: usize,
}

impl Socket {
    /// Wraps an accepted connection.
    pub fn new(stream: TcpStream, permit: ConnectionPermit) -> Socket {
        // Limit the unsent data that the kernel buffers for a client that does not read.
        #[cfg(target_os = "linux")]
        let _ = SockRef::from(&stream).set_tcp_notsent_lowat(crate::limits::UNSENT_BYTES);
        // Nothing else reveals that the host of an idle HTTP/1 client, or of a quiet watch, is gone.
        let keepalive = TcpKeepalive::new().with_time(TCP_KEEPALIVE_TIME);
        let _ = SockRef::from(&stream).set_tcp_keepalive(&keepalive);
        let (input, output) = stream.into_split();
        Socket {
            input: Input::new(input),
            output,
            permit,
            stall: None,
        }
    }

    /// A handle that detects when the client disconnects.
    pub fn hangup(&self) -> Hangup {
        self.input.hangup()
    }

    fn state(&self) -> &Arc<ConnectionState> {
        self.permit.state()
    }

    /// Applies the slow-reader timeout to a write's result. A blocked write starts the timer, and
    /// [`SLOW_BYTES`] of progress reset it.
    fn track_write(
        &mut self,
        cx: &mut Context<'_>,
        result: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        if let Poll::Ready(Ok(bytes)) = result {
            self.state().touch();
            if let Some(stall) = &mut self.stall {
                stall.bytes_sent += bytes;
                if stall.bytes_sent >= SLOW_BYTES {
                    self.stall = None;
                }
            }
        }
        if result.is_ready() {
            return result;
        }
        self.state().set_writing(true);
        let carries_watch = self.state().carries_watch();
        // A WebSocket is served outside its connection's task.
        let capacity = &self.permit.permits().capacity;
        let stall = self.stall.get_or_insert_with(|| StallTimer {
            timeout: Box::pin(stalled(Arc::clone(capacity), carries_watch)),
            bytes_sent: 0,
        });
        ready!(stall.timeout.as_mut().poll(cx));
        // A WebSocket still writes its close frame, and a finished future must not be polled again.
        stall.timeout = Box::pin(std::future::ready(()));
        let message = "the client is not reading the response";
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, message)))
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = self.input.poll_read(cx, buffer);
        if read.is_ready() {
            self.state().touch();
        }
        read
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.output).poll_write(cx, bytes);
        self.track_write(cx, result)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.output).poll_write_vectored(cx, slices);
        self.track_write(cx, result)
    }

    fn is_write_vectored(&self) -> bool {
        self.output.is_write_vectored()
    }

    /// Called when nothing is left to write.
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stall = None;
        self.state().set_writing(false);
        Pin::new(&mut self.output).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.output).poll_shutdown(cx)
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use crate::listener::permits::Permits;
    use crate::open_files::SocketLimits;
    use futures_util::FutureExt;
    use tokio::io::AsyncWriteExt;
    use tokio::net::{TcpListener, TcpSocket};

    #[tokio::test]
    async fn kernel_buffers_little_for_stalled_client() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpSocket::new_v4().unwrap();
        client.set_recv_buffer_size(4_096).unwrap();
        let _client = client
            .connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        let permit = Arc::new(Permits::new(
            SocketLimits::for_file_limit(1_024),
            Arc::default(),
        ))
        .acquire()
        .await;
        let mut socket = Socket::new(listener.accept().await.unwrap().0, permit);
        // The client never reads, so write until the kernel accepts no more. That must happen near
        // `UNSENT_BYTES` (128 KiB), far below Linux's default send buffer limit of 4 MiB.
        let chunk = vec![0; 1 << 16];
        let mut bytes_sent = socket.write(&chunk).await.unwrap();
        while let Some(result) = socket.write(&chunk).now_or_never() {
            bytes_sent += result.unwrap();
        }
        assert!(bytes_sent < 512 << 10, "{bytes_sent} bytes");
    }
}

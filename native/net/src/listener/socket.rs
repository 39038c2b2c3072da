//! The socket of one connection. It owns the connection's permit, and closes the connection of a
//! client that does not read its answer.

use super::hangup::{Hangup, Input};
use super::permits::{ConnectionPermit, ConnectionState};
use crate::budget::delivery::stalled;
use crate::limits::SLOW_BYTES;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedWriteHalf;

/// See the module. A connection that becomes a WebSocket keeps its socket, and with it its permit.
pub struct Socket {
    input: Input,
    output: OwnedWriteHalf,
    permit: ConnectionPermit,
    /// Runs while the other side has something to read.
    slow: Option<Slow>,
}

/// How long the other side may still take, and how much it has read meanwhile.
struct Slow {
    end: Pin<Box<dyn Future<Output = ()> + Send>>,
    taken: usize,
}

impl Socket {
    /// An accepted connection in its permit.
    pub fn new(stream: TcpStream, permit: ConnectionPermit) -> Socket {
        #[cfg(target_os = "linux")]
        let _ = socket2::SockRef::from(&stream).set_tcp_notsent_lowat(crate::limits::UNSENT_BYTES);
        let (input, output) = stream.into_split();
        Socket {
            input: Input::new(input),
            output,
            permit,
            slow: None,
        }
    }

    /// The end of what the other side sends.
    pub fn hangup(&self) -> Hangup {
        self.input.hangup()
    }

    fn activity(&self) -> &Arc<ConnectionState> {
        self.permit.activity()
    }

    /// Handles the result of a write: if no bytes were accepted, the other side has to read some in
    /// time.
    fn wrote(
        &mut self,
        cx: &mut Context<'_>,
        wrote: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        if let Poll::Ready(Ok(bytes)) = wrote {
            self.activity().touch();
            if let Some(slow) = &mut self.slow {
                slow.taken += bytes;
                if slow.taken >= SLOW_BYTES {
                    self.slow = None;
                }
            }
        }
        if wrote.is_ready() {
            return wrote;
        }
        self.activity().set_writing(true);
        let slow = self.slow.get_or_insert_with(|| Slow {
            end: Box::pin(stalled()),
            taken: 0,
        });
        ready!(slow.end.as_mut().poll(cx));
        let why = "the client is not reading the response";
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, why)))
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
            self.activity().touch();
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
        let wrote = Pin::new(&mut self.output).poll_write(cx, bytes);
        self.wrote(cx, wrote)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let wrote = Pin::new(&mut self.output).poll_write_vectored(cx, slices);
        self.wrote(cx, wrote)
    }

    fn is_write_vectored(&self) -> bool {
        self.output.is_write_vectored()
    }

    /// Called when nothing is left to write.
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.slow = None;
        self.activity().set_writing(false);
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
    use crate::open_files::Shares;
    use futures_util::FutureExt;
    use tokio::io::AsyncWriteExt;
    use tokio::net::{TcpListener, TcpSocket};

    #[tokio::test]
    async fn the_kernel_keeps_little_for_a_client_that_does_not_read() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpSocket::new_v4().unwrap();
        client.set_recv_buffer_size(4_096).unwrap();
        let _client = client
            .connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        let permit = Arc::new(Permits::new(Shares::of(1_024))).enter().await;
        let mut socket = Socket::new(listener.accept().await.unwrap().0, permit);
        let piece = vec![0; 1 << 16];
        let mut taken = socket.write(&piece).await.unwrap();
        while let Some(wrote) = socket.write(&piece).now_or_never() {
            taken += wrote.unwrap();
        }
        assert!(taken < 512 << 10, "{taken} bytes");
    }
}

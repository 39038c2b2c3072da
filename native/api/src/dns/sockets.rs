//! The UDP and TCP sockets of `--dns`.

use super::DnsSource;
use super::reply::{Responder, Transport};
use quinn_udp::{RecvMeta, Transmit, UdpSocketState};
use raftwerk_channels::error::NodeError;
use raftwerk_net::dns::{UDP_BYTES, read_frame, write_frame};
use raftwerk_net::pace::{Shortage, unless_stalled};
use raftwerk_net::rejections::Limit;
use std::io::{self, IoSliceMut};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::Interest;
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::JoinSet;
use tokio::time::sleep;
use tracing::info;

/// The maximum number of concurrent UDP queries. More wait in the socket's buffer.
const MAX_UDP_QUERIES: usize = 128;

/// The maximum number of open TCP connections. More wait in the socket's backlog.
const MAX_CONNECTIONS: usize = 32;

/// At that limit, the time for one TCP query, measured from the previous response.
const TCP_QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// At that limit, the queries per connection, so that one client cannot hold a slot forever.
const MAX_QUERIES_PER_CONNECTION: usize = 128;

/// Pause after an error such as "too many open files".
const ERROR_BACKOFF: Duration = Duration::from_millis(100);

/// The receive buffer size. The kernel may coalesce datagrams from one sender (GRO).
const RECEIVED_BYTES: usize = 64 << 10;

/// A socket that replies from the address that the query was sent to (RFC 2181, section 4.1). On a
/// multihomed host the kernel may choose another, and resolvers drop such replies.
struct Udp {
    socket: UdpSocket,
    state: UdpSocketState,
}

impl Udp {
    async fn receive(&self, buffer: &mut [u8]) -> io::Result<RecvMeta> {
        let mut buffers = [IoSliceMut::new(buffer)];
        let mut meta = [RecvMeta::default()];
        let receive = || {
            self.state
                .recv((&self.socket).into(), &mut buffers, &mut meta)
        };
        self.socket.async_io(Interest::READABLE, receive).await?;
        Ok(meta[0])
    }

    async fn send_reply(&self, question: &RecvMeta, contents: &[u8]) -> io::Result<()> {
        let reply = Transmit {
            destination: question.addr,
            src_ip: question.dst_ip,
            contents,
            ecn: None,
            segment_size: None,
        };
        let send = || self.state.try_send((&self.socket).into(), &reply);
        self.socket.async_io(Interest::WRITABLE, send).await
    }
}

/// Both sockets, on the same port.
pub struct Sockets {
    udp: Arc<Udp>,
    tcp: TcpListener,
    address: SocketAddr,
}

impl Sockets {
    /// Binds both sockets. Must be called inside a Tokio runtime.
    ///
    /// # Errors
    /// The address is in use, or not allowed.
    pub fn bind(address: SocketAddr) -> Result<Sockets, NodeError> {
        let bind = || {
            let tcp = std::net::TcpListener::bind(address)?;
            let address = tcp.local_addr()?;
            let udp = std::net::UdpSocket::bind(address)?;
            tcp.set_nonblocking(true)?;
            udp.set_nonblocking(true)?;
            let state = UdpSocketState::new((&udp).into())?;
            let socket = UdpSocket::from_std(udp)?;
            let tcp = TcpListener::from_std(tcp)?;
            let udp = Arc::new(Udp { socket, state });
            Ok(Sockets { udp, tcp, address })
        };
        bind().map_err(|err: io::Error| {
            NodeError::Listen(format!(
                "cannot listen on {address}: {err}. Choose another address with --dns"
            ))
        })
    }

    /// Serves queries until the future is dropped.
    pub(crate) async fn serve(self, source: Arc<impl DnsSource>) {
        info!("serving DNS on {} without authentication", self.address);
        let responder = Arc::new(Responder::new(source));
        tokio::join!(self.serve_udp(&responder), self.serve_tcp(&responder));
    }

    async fn serve_udp(&self, responder: &Arc<Responder<impl DnsSource>>) {
        let mut tasks = JoinSet::new();
        let mut buffer = vec![0; RECEIVED_BYTES];
        loop {
            let Ok(meta) = self.udp.receive(&mut buffer).await else {
                sleep(ERROR_BACKOFF).await;
                continue;
            };
            // The kernel may have coalesced several datagrams, each of `stride` bytes.
            for question in buffer[..meta.len].chunks(meta.stride.max(1)) {
                responder.source.count_query(meta.addr.ip());
                if tasks.len() >= MAX_UDP_QUERIES {
                    tasks.join_next().await;
                }
                let responder = Arc::clone(responder);
                let udp = Arc::clone(&self.udp);
                let question = question[..question.len().min(UDP_BYTES.into())].to_vec();
                tasks.spawn(async move {
                    let reply = responder.reply(&question, Transport::Udp).await?;
                    udp.send_reply(&meta, &reply).await.ok()
                });
            }
        }
    }

    async fn serve_tcp(&self, responder: &Arc<Responder<impl DnsSource>>) {
        let mut tasks = JoinSet::new();
        let shortage = Arc::new(Shortage::new());
        loop {
            match self.tcp.accept().await {
                Ok((stream, _)) => {
                    while tasks.try_join_next().is_some() {}
                    // Connections are short only once another client is waiting.
                    if tasks.len() >= MAX_CONNECTIONS {
                        Limit::DnsConnections.record();
                        shortage.wait_for(tasks.join_next()).await;
                    }
                    let responder = Arc::clone(responder);
                    tasks.spawn(serve_connection(stream, responder, Arc::clone(&shortage)));
                }
                Err(_) => sleep(ERROR_BACKOFF).await,
            }
        }
    }
}

async fn serve_connection(
    mut stream: TcpStream,
    responder: Arc<Responder<impl DnsSource>>,
    shortage: Arc<Shortage>,
) -> Option<()> {
    stream.set_nodelay(true).ok()?;
    let client = stream.peer_addr().ok()?.ip();
    let mut queries = 0;
    while queries < MAX_QUERIES_PER_CONNECTION || !shortage.is_active() {
        queries += 1;
        let exchange = async {
            let question = read_frame(&mut stream).await.ok()?;
            responder.source.count_query(client);
            let reply = responder.reply(&question, Transport::Tcp).await?;
            write_frame(&mut stream, &reply).await.ok()
        };
        let must_yield = |pause| pause >= TCP_QUERY_TIMEOUT && shortage.is_active();
        unless_stalled(exchange, must_yield).await??;
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dns::NodeUrls;
    use tokio::time::timeout;

    struct NoData;

    impl DnsSource for NoData {
        async fn local_store(&self) -> Option<raftwerk_kv::Store> {
            None
        }

        fn may_be_outdated(&self) -> bool {
            true
        }

        async fn node_urls(&self) -> Option<Vec<NodeUrls>> {
            None
        }

        async fn seconds_left(&self, _lease: i64) -> Option<u64> {
            None
        }
    }

    /// Sends a header without a question, and waits for the error response.
    async fn query(stream: &mut TcpStream) {
        write_frame(stream, &[0; 12]).await.unwrap();
        let response = timeout(Duration::from_secs(60), read_frame(stream));
        response.await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn idle_connections_yield_only_to_a_waiting_client() {
        let sockets = Sockets::bind(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
        let address = sockets.address;
        let clients = async {
            let mut idle = Vec::new();
            for _ in 0..MAX_CONNECTIONS {
                idle.push(TcpStream::connect(address).await.unwrap());
            }
            let closed = timeout(TCP_QUERY_TIMEOUT * 3 / 2, read_frame(&mut idle[0]));
            assert!(closed.await.is_err());
            for _ in 0..=MAX_QUERIES_PER_CONNECTION {
                query(&mut idle[0]).await;
            }
            query(&mut TcpStream::connect(address).await.unwrap()).await;
        };
        tokio::select! {
            () = sockets.serve(Arc::new(NoData)) => panic!("the server has stopped"),
            () = clients => {}
        }
    }
}

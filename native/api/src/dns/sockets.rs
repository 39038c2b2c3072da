//! The UDP and TCP sockets of `--dns`.

use super::Source;
use super::reply::{Responder, Transport};
use quinn_udp::{RecvMeta, Transmit, UdpSocketState};
use raftwerk_channels::error::NodeError;
use raftwerk_net::dns::{UDP_BYTES, read_frame, write_frame};
use std::io::{self, IoSliceMut};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::Interest;
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::info;

/// Questions over UDP in progress. More wait in the socket's buffer.
const QUESTIONS: usize = 128;

/// Open TCP connections. More wait in the socket's backlog.
const CONNECTIONS: usize = 32;

/// Time limit for one question over TCP, from the last answer to this one.
const EXCHANGE: Duration = Duration::from_secs(5);

/// Questions on one connection, so that others get their turn.
const EXCHANGES: usize = 128;

/// Pause after an error such as "too many open files".
const PAUSE: Duration = Duration::from_millis(100);

/// What the system may hand over at once: it joins datagrams of the same sender.
const RECEIVED_BYTES: usize = 64 << 10;

/// A socket that answers from the address that was asked (RFC 2181, section 4.1). On a machine with
/// several, the system may choose another, and resolvers drop such a reply.
struct Udp {
    socket: UdpSocket,
    state: UdpSocketState,
}

impl Udp {
    async fn receive(&self, buffer: &mut [u8]) -> io::Result<RecvMeta> {
        let (mut buffers, mut about) = ([IoSliceMut::new(buffer)], [RecvMeta::default()]);
        let receive = || {
            self.state
                .recv((&self.socket).into(), &mut buffers, &mut about)
        };
        self.socket.async_io(Interest::READABLE, receive).await?;
        Ok(about[0])
    }

    async fn answer(&self, question: &RecvMeta, contents: &[u8]) -> io::Result<()> {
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
    /// Opens them; must be called inside a tokio runtime.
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
            let (socket, tcp) = (UdpSocket::from_std(udp)?, TcpListener::from_std(tcp)?);
            let udp = Arc::new(Udp { socket, state });
            Ok(Sockets { udp, tcp, address })
        };
        bind().map_err(|why: io::Error| {
            NodeError::Listen(format!(
                "cannot listen on {address}: {why}. Choose another address with --dns"
            ))
        })
    }

    /// Answers until it is dropped.
    pub(crate) async fn serve(self, source: Arc<impl Source>) {
        info!("serving DNS on {} without authentication", self.address);
        let responder = Arc::new(Responder::new(source));
        tokio::join!(self.serve_udp(&responder), self.serve_tcp(&responder));
    }

    async fn serve_udp(&self, responder: &Arc<Responder<impl Source>>) {
        let (mut tasks, mut buffer) = (JoinSet::new(), vec![0; RECEIVED_BYTES]);
        loop {
            let Ok(about) = self.udp.receive(&mut buffer).await else {
                sleep(PAUSE).await;
                continue;
            };
            for question in buffer[..about.len].chunks(about.stride.max(1)) {
                if tasks.len() >= QUESTIONS {
                    tasks.join_next().await;
                }
                let (responder, udp) = (Arc::clone(responder), Arc::clone(&self.udp));
                let question = question[..question.len().min(UDP_BYTES.into())].to_vec();
                tasks.spawn(async move {
                    let reply = responder.reply(&question, Transport::Udp).await?;
                    udp.answer(&about, &reply).await.ok()
                });
            }
        }
    }

    async fn serve_tcp(&self, responder: &Arc<Responder<impl Source>>) {
        let mut tasks = JoinSet::new();
        loop {
            if tasks.len() >= CONNECTIONS {
                tasks.join_next().await;
            }
            match self.tcp.accept().await {
                Ok((stream, _)) => drop(tasks.spawn(converse(stream, Arc::clone(responder)))),
                Err(_) => sleep(PAUSE).await,
            }
        }
    }
}

async fn converse(mut stream: TcpStream, responder: Arc<Responder<impl Source>>) -> Option<()> {
    stream.set_nodelay(true).ok()?;
    for _ in 0..EXCHANGES {
        let exchange = async {
            let question = read_frame(&mut stream).await.ok()?;
            let reply = responder.reply(&question, Transport::Tcp).await?;
            write_frame(&mut stream, &reply).await.ok()
        };
        timeout(EXCHANGE, exchange).await.ok()??;
    }
    Some(())
}

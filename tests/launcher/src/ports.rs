//! Reserves ports that no other test uses, so that a server can restart on the same port. All are
//! below the ephemeral range.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

/// The range of ports for cluster nodes: its start and its length.
const FIRST_NODE_PORT: u16 = 21_000;
const NODE_PORTS: u16 = 9_000;

/// A reserved TCP port. The server has to bind it, so the UDP port with the same number is held
/// instead, as a lock that other test processes also see.
pub struct Port {
    /// The port number.
    pub number: u16,
    _claim: UdpSocket,
}

impl Port {
    /// Takes the lock on this port number, and checks that the TCP port is free.
    fn claim(number: u16) -> Option<Port> {
        let _claim = UdpSocket::bind((Ipv4Addr::LOCALHOST, number)).ok()?;
        stop_listening(TcpListener::bind((Ipv4Addr::LOCALHOST, number)).ok()?);
        Some(Port { number, _claim })
    }

    /// Reserves a port above those of [`Port::for_node`], and waits while another test run has it.
    pub(crate) fn fixed(number: u16) -> Port {
        assert!(number >= FIRST_NODE_PORT + NODE_PORTS);
        let deadline = Instant::now() + Duration::from_mins(2);
        loop {
            if let Some(port) = Port::claim(number) {
                return port;
            }
            assert!(Instant::now() < deadline, "port {number} is in use");
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    /// Reserves a port for a node. Ports rotate, so that a late request from one test does not
    /// reach the next.
    pub fn for_node() -> Port {
        static NEXT: AtomicU16 = AtomicU16::new(0);
        // Processes with consecutive IDs start their search far apart, so that they rarely collide.
        let start = std::process::id().wrapping_mul(997) as u16;
        let next = |_| {
            FIRST_NODE_PORT + start.wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed)) % NODE_PORTS
        };
        let found = (0..NODE_PORTS).map(next).find_map(Port::claim);
        found.expect("a free port")
    }
}

/// Frees the TCP port at once, by shutting the socket down. Closing it is not enough: if another
/// thread is spawning a process, that process holds a copy of the socket until it calls `exec`, and
/// the server could not bind the port until then.
fn stop_listening(listener: TcpListener) {
    cfg_select! {
        target_os = "linux" => {
            let socket = std::net::TcpStream::from(std::os::fd::OwnedFd::from(listener));
            let _ = socket.shutdown(std::net::Shutdown::Both);
        }
        // Other systems cannot shut down a listening socket, so it is only closed.
        _ => drop(listener),
    }
}

/// Reserves a port until this process exits. The candidates are 40 apart, because `raftwerk play`
/// runs its nodes on ports just above the one that it is given.
pub fn free_port() -> Result<u16> {
    // Start above port 10080, which browsers block.
    let found = (10_120..FIRST_NODE_PORT).step_by(40).find_map(Port::claim);
    Ok(Box::leak(Box::new(found.context("no free port")?)).number)
}

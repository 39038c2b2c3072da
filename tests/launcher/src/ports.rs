//! Ports that no other test gets, so a server can leave its port and come back. All are below those
//! that the system gives to outgoing connections.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::sync::atomic::{AtomicU16, Ordering};

use anyhow::{Context, Result};

/// The ports of clusters are the `COUNT` from this one on.
const FIRST: u16 = 21_000;
const COUNT: u16 = 9_000;

/// A free TCP port. It cannot be held, since the server has to bind it. The UDP port of the same number
/// is held instead, which tests in other processes notice as well.
pub struct Port {
    /// Its number.
    pub number: u16,
    _claim: UdpSocket,
}

impl Port {
    fn claim(number: u16) -> Option<Port> {
        let _claim = UdpSocket::bind((Ipv4Addr::LOCALHOST, number)).ok()?;
        TcpListener::bind((Ipv4Addr::LOCALHOST, number)).ok()?;
        Some(Port { number, _claim })
    }

    /// They are given out in turn, so that a late request of one test does not reach the next.
    pub fn of_node() -> Port {
        static NEXT: AtomicU16 = AtomicU16::new(0);
        // Those of two processes begin far from each other.
        let start = std::process::id().wrapping_mul(997) as u16;
        let next = |_| FIRST + start.wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed)) % COUNT;
        let found = (0..COUNT).map(next).find_map(Port::claim);
        found.expect("a free port")
    }
}

/// A port for as long as this program runs. The 39 above it are not given out, because `raftwerk play`
/// takes some of them for its nodes.
pub fn free_port() -> Result<u16> {
    // Browsers refuse 10080.
    let found = (10_120..FIRST).step_by(40).find_map(Port::claim);
    Ok(Box::leak(Box::new(found.context("no free port")?)).number)
}

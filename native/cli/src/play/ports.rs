//! Chooses ports for the nodes, reusing the previous ones where possible.
//!
//! Each port stays bound until all are chosen, so that none is chosen twice. Another process can
//! take a port between its release and the node's start; `play` then retries with other ports.

use anyhow::{Result, anyhow};
use std::io;
use std::net::{Ipv4Addr, TcpListener};

/// How many consecutive ports to try, starting at the base port.
const SCAN_LENGTH: u16 = 200;

/// Returns a port per node: its previous port if free, else the next free one from `base`, else an
/// ephemeral port.
///
/// # Errors
/// The OS cannot assign a port.
pub fn choose(count: u64, previous: &[u16], base: u16) -> Result<Vec<u16>> {
    // Each chosen port stays bound until the end, so that it cannot be chosen twice.
    let mut held = Vec::new();
    search(count, previous, base, |port| {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
        let address = listener.local_addr()?;
        held.push(listener);
        Ok(address.port())
    })
}

/// The search of [`choose`]. `reserve` takes a port, or any port if given 0, and returns its number.
fn search(
    count: u64,
    previous: &[u16],
    base: u16,
    mut reserve: impl FnMut(u16) -> io::Result<u16>,
) -> Result<Vec<u16>> {
    let mut candidates = (base..=u16::MAX).take(usize::from(SCAN_LENGTH));
    let mut chosen = Vec::new();
    for index in 0..usize::try_from(count).unwrap_or(0) {
        let remembered = previous.get(index).copied();
        let preferred = remembered.into_iter().chain(&mut candidates);
        let found = preferred
            .filter(|port| *port != 0)
            .find_map(|port| reserve(port).ok());
        chosen.push(match found {
            Some(port) => port,
            None => reserve(0).map_err(|err| anyhow!("no free port on this machine: {err}"))?,
        });
    }
    Ok(chosen)
}

/// Whether a port is free.
#[must_use]
pub fn is_free(port: u16) -> bool {
    // Binding port 0 would succeed with an ephemeral port instead.
    port != 0 && TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    const NO_PREVIOUS_PORTS: &[u16] = &[];

    /// Uses fake ports, because a released one may go to another process, and stays bound while a
    /// child that another test is starting has a copy of its socket.
    #[test]
    fn ports_are_distinct_and_reused() {
        let chosen = |previous: &[u16]| {
            let mut taken = BTreeSet::from([7902]);
            let reserve = |port| match taken.insert(port) {
                true => Ok(port),
                false => Err(io::ErrorKind::AddrInUse.into()),
            };
            search(3, previous, /* base */ 7901, reserve).unwrap()
        };
        assert_eq!(chosen(NO_PREVIOUS_PORTS), [7901, 7903, 7904]);
        // Each node gets its previous port back, whatever the order.
        assert_eq!(chosen(&[7904, 7903, 7901]), [7904, 7903, 7901]);
        assert_eq!(chosen(&[7904, 7902, 7904]), [7904, 7901, 7903]);
        assert_eq!(chosen(&[0]), chosen(NO_PREVIOUS_PORTS));
    }

    /// On macOS, `--port 0` can give a port that is this high.
    #[test]
    fn the_search_ends_at_the_highest_port() {
        assert_eq!(choose(3, NO_PREVIOUS_PORTS, u16::MAX).unwrap().len(), 3);
    }

    #[test]
    fn a_taken_port_is_replaced() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = taken.local_addr().unwrap().port();
        assert!(!is_free(port));
        let previous = [port, port];
        let chosen = choose(2, &previous, /* base */ port).unwrap();
        assert!(!chosen.contains(&port));
        assert_ne!(chosen[0], chosen[1]);
    }
}

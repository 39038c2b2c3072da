//! Chooses ports for the nodes, reusing the previous ones where possible.
//!
//! Each port stays bound until all are chosen, so that none is chosen twice. Another process can
//! take a port between its release and the node's start; `play` then retries with other ports.

use anyhow::{Result, anyhow};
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
    let mut held: Vec<TcpListener> = Vec::new();
    let mut candidates = (base..=u16::MAX).take(usize::from(SCAN_LENGTH));
    let mut chosen = Vec::new();
    for index in 0..usize::try_from(count).unwrap_or(0) {
        let remembered = previous.get(index).copied().and_then(try_bind);
        let found = remembered.or_else(|| candidates.find_map(try_bind));
        let listener = match found {
            Some(listener) => listener,
            None => TcpListener::bind((Ipv4Addr::LOCALHOST, 0))
                .map_err(|err| anyhow!("no free port on this machine: {err}"))?,
        };
        let address = listener
            .local_addr()
            .map_err(|err| anyhow!("cannot determine the port number: {err}"))?;
        chosen.push(address.port());
        held.push(listener);
    }
    Ok(chosen)
}

/// Whether a port is free.
#[must_use]
pub fn is_free(port: u16) -> bool {
    try_bind(port).is_some()
}

fn try_bind(port: u16) -> Option<TcpListener> {
    // Binding port 0 would succeed with an ephemeral port instead.
    if port == 0 {
        return None;
    }
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NO_PREVIOUS_PORTS: &[u16] = &[];

    #[test]
    fn ports_are_distinct_and_reused() {
        // Start the search at any port that is free.
        let base = choose(1, NO_PREVIOUS_PORTS, /* base */ 0).unwrap()[0];
        let first = choose(5, NO_PREVIOUS_PORTS, base).unwrap();
        let mut sorted = first.clone();
        sorted.sort_unstable();
        sorted.dedup();
        assert_eq!(sorted.len(), 5);
        // Each node gets its previous port back, whatever the order.
        let reversed: Vec<u16> = first.iter().rev().copied().collect();
        assert_eq!(choose(5, &reversed, base).unwrap(), reversed);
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

//! Chooses ports for the nodes: the same as last time if they are free, otherwise others.
//!
//! Every chosen port is held until all are chosen, so that none is chosen twice. Between its
//! release and the start of the node another program may take it. The node reports that, and `play`
//! starts again with other ports.

use std::net::{Ipv4Addr, TcpListener};

/// How many ports are tried in order, beginning with the first one.
const TRIED: u16 = 200;

/// A port for each node: the last ones if they are free, then the first free ones from `base` on,
/// then any that the system assigns.
///
/// # Errors
/// The system assigns no port.
pub fn choose(count: u64, last: &[u16], base: u16) -> Result<Vec<u16>, String> {
    let mut held: Vec<TcpListener> = Vec::new();
    let mut candidates = (base..=u16::MAX).take(usize::from(TRIED));
    let mut chosen = Vec::new();
    for place in 0..usize::try_from(count).unwrap_or(0) {
        let remembered = last.get(place).copied().and_then(hold);
        let found = remembered.or_else(|| candidates.find_map(hold));
        let listener = match found {
            Some(listener) => listener,
            None => TcpListener::bind((Ipv4Addr::LOCALHOST, 0))
                .map_err(|why| format!("no free port on this machine: {why}"))?,
        };
        let address = listener
            .local_addr()
            .map_err(|why| format!("cannot determine the port number: {why}"))?;
        chosen.push(address.port());
        held.push(listener);
    }
    Ok(chosen)
}

/// Whether a port is free.
#[must_use]
pub fn is_free(port: u16) -> bool {
    hold(port).is_some()
}

fn hold(port: u16) -> Option<TcpListener> {
    if port == 0 {
        return None;
    }
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_free_and_different_and_remembered() {
        let base = choose(1, &[], 0).unwrap()[0];
        let first = choose(5, &[], base).unwrap();
        let mut sorted = first.clone();
        sorted.sort_unstable();
        sorted.dedup();
        assert_eq!(sorted.len(), 5);
        let reversed: Vec<u16> = first.iter().rev().copied().collect();
        assert_eq!(choose(5, &reversed, base).unwrap(), reversed);
    }

    /// On macOS, `--port 0` can give a port that is this high.
    #[test]
    fn the_search_ends_at_the_highest_port() {
        assert_eq!(choose(3, &[], u16::MAX).unwrap().len(), 3);
    }

    #[test]
    fn a_taken_port_is_replaced() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = taken.local_addr().unwrap().port();
        assert!(!is_free(port));
        let chosen = choose(2, &[port, port], port).unwrap();
        assert!(!chosen.contains(&port));
        assert_ne!(chosen[0], chosen[1]);
    }
}

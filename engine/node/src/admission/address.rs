//! Tracks a peer's address, which can change.
//!
//! The *known* address is initially the configured one. While the peer is disconnected, attempts
//! alternate between it and *candidates*: the address in the peer's handshake, those that other
//! members report, and the one that worked in the previous run. The address that
//! works becomes the known one.
//!
//! A node can therefore restart at another address, and an unreachable candidate does no harm. The
//! disk ID in the handshake, and `locations`, prove that it is the same node.
//! Learned addresses are persisted, but
//! the flags are tried first at the next start.
//!
//! Discovery may find a peer's IP address before its advertised name resolves again. That address is
//! used to connect, but only the name is shown and persisted, because the address may be reassigned.

use raftwerk_wire::client::Status;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use std::collections::{BTreeSet, VecDeque};

/// The maximum number of candidates per peer. A new one replaces the last in line.
const MAX_CANDIDATES: usize = 4;

/// Whether two URLs name the same host and port. A cluster may change its scheme to enable TLS.
#[must_use]
pub fn is_same_address(left: &str, right: &str) -> bool {
    let (Ok(left), Ok(right)) = (PeerUrl::parse(left), PeerUrl::parse(right)) else {
        return false;
    };
    left.host().eq_ignore_ascii_case(right.host()) && left.port() == right.port()
}

/// Everywhere that a running node may find its cluster. No address is special: any of them may be
/// down, or belong to another member or cluster by now.
#[derive(Clone, Debug, Default)]
pub struct KnownAddresses {
    /// `--join`, and [`JoinState::addresses`](super::joining::JoinState::addresses).
    pub seeds: Vec<String>,
    /// Its peers, whether connected or not. A removed node keeps its last ones.
    pub peers: Vec<String>,
    /// [`Locations::former_urls`](super::Locations::former_urls).
    pub former: Vec<String>,
    /// The last node of this cluster that has probed this address.
    pub prober: Option<String>,
}

impl KnownAddresses {
    /// The distinct addresses other than `own_url`.
    #[must_use]
    pub fn all(self, own_url: &str) -> Vec<String> {
        let mut urls = [
            self.peers,
            Vec::from_iter(self.prober),
            self.seeds,
            self.former,
        ]
        .concat();
        let mut seen = BTreeSet::new();
        urls.retain(|url| !is_same_address(url, own_url) && seen.insert(url.clone()));
        urls
    }
}

/// The candidates for `unreachable` members, from the status of a node of this cluster: the
/// addresses that it lists, and `url`, at which it has just responded.
#[must_use]
pub fn candidate_addresses(
    url: &str,
    status: &Status,
    unreachable: &BTreeSet<NodeId>,
) -> Vec<(NodeId, PeerUrl)> {
    let members = status.members.iter();
    members
        .map(|member| (member.id, member.url.as_str()))
        .chain([(status.node, url)])
        .filter(|(id, _)| unreachable.contains(id))
        .filter_map(|(id, url)| Some((id, PeerUrl::parse(url).ok()?)))
        .collect()
}

/// The addresses of a peer.
#[derive(Clone, Debug)]
pub struct PeerAddress {
    /// The address that worked last, or the configured one.
    pub known: PeerUrl,
    /// Other addresses that may work; the next one to try comes first.
    candidates: VecDeque<PeerUrl>,
    /// The URL in the peer's last handshake.
    advertised: Option<PeerUrl>,
    /// The address that worked in the previous run, until the peer is reached in this one.
    previous: Option<PeerUrl>,
    /// `known` is an IP address that was learned in this run, and not configured.
    is_learned_ip: bool,
}

impl PeerAddress {
    /// Starts from the configured address, and one that a previous run learned.
    #[must_use]
    pub fn new(known: PeerUrl, learned: Option<PeerUrl>) -> PeerAddress {
        let previous = learned.filter(|url| *url != known);
        PeerAddress {
            known,
            candidates: previous.iter().cloned().collect(),
            advertised: None,
            previous,
            is_learned_ip: false,
        }
    }

    /// Whether `url` comes from the operator or from a connection with the peer. Any other candidate
    /// comes from a status, which an impostor may have written.
    #[must_use]
    pub fn is_trusted(&self, url: &PeerUrl) -> bool {
        let mut learned = self.advertised.iter().chain(&self.previous);
        *url == self.known || learned.any(|learned| learned == url)
    }

    fn advertised_name(&self) -> Option<&PeerUrl> {
        self.advertised.as_ref().filter(|url| url.has_host_name())
    }

    /// The address to show and to store.
    #[must_use]
    pub fn published(&self) -> &PeerUrl {
        let name = self.advertised_name();
        name.filter(|_| self.is_learned_ip).unwrap_or(&self.known)
    }

    /// Records the address that the peer advertises. Returns whether it is a new candidate.
    pub fn set_advertised(&mut self, url: &PeerUrl) -> bool {
        self.advertised = Some(url.clone());
        if *url == self.known {
            // The peer confirms the known address, so the candidates are outdated.
            self.candidates.clear();
            return false;
        }
        self.add_candidate(url)
    }

    /// Adds a candidate address. Returns whether it is new.
    pub fn add_candidate(&mut self, url: &PeerUrl) -> bool {
        let is_new = *url != self.known && !self.candidates.contains(url);
        if is_new {
            self.candidates.truncate(MAX_CANDIDATES - 1);
            self.candidates.push_front(url.clone());
        }
        is_new
    }

    /// The address to try after `tried`. Every second attempt uses the known address.
    pub fn next_to_try_after(&mut self, tried: &PeerUrl) -> PeerUrl {
        if *tried != self.known {
            return self.known.clone();
        }
        let Some(candidate) = self.candidates.pop_front() else {
            return self.known.clone();
        };
        self.candidates.push_back(candidate.clone());
        candidate
    }

    /// Records the address that worked. Returns whether the peer has moved.
    pub fn mark_reached(&mut self, url: &PeerUrl) -> bool {
        self.previous = None;
        let moved = *url != self.known;
        if moved {
            let before = std::mem::replace(&mut self.known, url.clone());
            // Keep the old address, in case the peer moves back.
            self.candidates = VecDeque::from([before]);
            self.is_learned_ip = !url.has_host_name();
            if let Some(name) = self.advertised_name().cloned() {
                self.add_candidate(&name);
            }
        }
        moved
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(port: u16) -> PeerUrl {
        PeerUrl::parse(&format!("http://h:{port}")).unwrap()
    }

    /// Both addresses are tried in turn, and the one that works becomes the known one.
    #[test]
    fn last_working_address_becomes_known() {
        let mut address = PeerAddress::new(url(1), None);
        // The peer is known at port 1, and advertises the same address.
        let is_new_candidate = address.set_advertised(&url(1));
        assert!(!is_new_candidate);
        assert_eq!(address.next_to_try_after(&url(1)), url(1));

        // The peer advertises port 2, which becomes a candidate. Attempts alternate between the
        // two.
        assert!(
            address.set_advertised(&url(2)) && !address.set_advertised(&url(2)),
            "an address is new only once"
        );
        assert_eq!(
            address.known,
            url(1),
            "a candidate must work before it becomes known"
        );
        assert_eq!(address.next_to_try_after(&url(1)), url(2));
        assert_eq!(address.next_to_try_after(&url(2)), url(1));

        // Port 2 works, so the peer has moved there. Port 1 stays as a candidate.
        let has_moved = address.mark_reached(&url(2));
        let has_moved_again = address.mark_reached(&url(2));
        assert!(has_moved && !has_moved_again);
        assert_eq!(address.known, url(2));
        assert_eq!(address.next_to_try_after(&url(2)), url(1));

        // The peer confirms port 2 in its handshake, which drops the candidate.
        assert!(
            !address.set_advertised(&url(2)),
            "the known address is not new"
        );
        assert_eq!(
            address.next_to_try_after(&url(2)),
            url(2),
            "the old address should be dropped"
        );

        // The peer moves back to port 1.
        let is_new_candidate = address.set_advertised(&url(1));
        let has_moved = address.mark_reached(&url(1));
        assert!(is_new_candidate && has_moved);

        // An address that a previous run learned starts as a candidate.
        let mut learned = PeerAddress::new(url(1), Some(url(7)));
        assert_eq!(learned.next_to_try_after(&url(1)), url(7));
    }

    #[test]
    fn advertised_name_outlives_discovered_ip_addresses() {
        let name = url(1);
        let ips = ["http://127.0.0.2:1", "http://[::1]:1"].map(|ip| PeerUrl::parse(ip).unwrap());
        let mut address = PeerAddress::new(name.clone(), None);
        for ip in &ips {
            address.set_advertised(&name);
            address.mark_reached(ip);
            assert_eq!((&address.known, address.published()), (ip, &name));
            assert_eq!(address.next_to_try_after(ip), name);
        }
        // A configured IP address stays, because this node may be unable to resolve the name.
        let mut configured = PeerAddress::new(ips[0].clone(), None);
        configured.set_advertised(&name);
        configured.mark_reached(&ips[0]);
        assert_eq!(configured.published(), &ips[0]);
    }

    #[test]
    fn reported_candidates_are_not_trusted() {
        let mut address = PeerAddress::new(url(1), Some(url(2)));
        let trusted = |address: &PeerAddress| {
            Vec::from_iter((1..=4).filter(|port| address.is_trusted(&url(*port))))
        };
        address.add_candidate(&url(3));
        address.set_advertised(&url(4));
        assert_eq!(trusted(&address), [1, 2, 4]);
        address.mark_reached(&url(4));
        assert_eq!(trusted(&address), [4]);
    }

    /// However many candidates there are, every second attempt uses the known address.
    #[test]
    fn candidates_alternate_with_known_address() {
        let mut address = PeerAddress::new(url(1), None);
        for port in 2..20 {
            assert!(address.add_candidate(&url(port)) && !address.add_candidate(&url(port)));
        }
        let mut tried = url(1);
        let mut attempts = Vec::new();
        for _ in 0..2 * MAX_CANDIDATES {
            tried = address.next_to_try_after(&tried);
            attempts.push(tried.clone());
        }
        // Only the `MAX_CANDIDATES` newest candidates remain, and the newest is tried first.
        let tried_candidates: Vec<_> = attempts.iter().step_by(2).cloned().collect();
        assert_eq!(tried_candidates, [url(19), url(18), url(17), url(16)]);
        assert!(
            attempts
                .iter()
                .skip(1)
                .step_by(2)
                .all(|attempt| *attempt == url(1))
        );
    }
}

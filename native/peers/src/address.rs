//! The address of a peer, and how it may change.
//!
//! At first this is the address that this node was given. While there is no connection, other
//! addresses are tried in turn with it: the one that the peer sends in its greeting, those that
//! other members know (`seek`), and the one that worked in an earlier life. The address that works
//! becomes the known one. So a node may be started again at another address, and an address that is
//! useless from here does no harm. The disk of the peer proves that it is the same node (`greet`).
//! Learned addresses are kept; at the next start the ones from the flags are tried first.

use raftwerk_wire::peer_url::PeerUrl;
use std::collections::VecDeque;

/// How many other addresses are tried for one peer. A new one replaces the oldest.
const MAX_OTHERS: usize = 4;

/// The addresses of a peer.
#[derive(Clone, Debug)]
pub(super) struct PeerAddress {
    /// The address that worked last, or should.
    pub known: PeerUrl,
    /// Other addresses that may work; the next one to try comes first.
    others: VecDeque<PeerUrl>,
}

impl PeerAddress {
    /// The address that this node was given, and one that it has learned in an earlier life.
    pub fn new(known: PeerUrl, learned: Option<PeerUrl>) -> PeerAddress {
        let others = learned.into_iter().filter(|url| *url != known).collect();
        PeerAddress { known, others }
    }

    /// Notes the address that the peer claims. Returns whether it is new.
    pub fn claims(&mut self, url: &PeerUrl) -> bool {
        if *url == self.known {
            // The peer knows best, so other addresses are outdated.
            self.others.clear();
            return false;
        }
        self.may_be(url)
    }

    /// Notes an address that may work. Returns whether it is new.
    pub fn may_be(&mut self, url: &PeerUrl) -> bool {
        let news = *url != self.known && !self.others.contains(url);
        if news {
            self.others.truncate(MAX_OTHERS - 1);
            self.others.push_front(url.clone());
        }
        news
    }

    /// The address to try after this one. Every second try is for the known one.
    pub fn after(&mut self, tried: &PeerUrl) -> PeerUrl {
        if *tried != self.known {
            return self.known.clone();
        }
        let Some(other) = self.others.pop_front() else {
            return self.known.clone();
        };
        self.others.push_back(other.clone());
        other
    }

    /// Notes the address that worked. Returns whether the peer has moved.
    pub fn reached(&mut self, url: &PeerUrl) -> bool {
        let moved = *url != self.known;
        if moved {
            let before = std::mem::replace(&mut self.known, url.clone());
            // It may move back.
            self.others = VecDeque::from([before]);
        }
        moved
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(port: u16) -> PeerUrl {
        PeerUrl::parse(&format!("http://h:{port}")).expect("good")
    }

    /// Both addresses are tried in turn. The one that works becomes the known one, and the peer may
    /// move back.
    #[test]
    fn a_peer_is_where_it_was_reached_last() {
        let mut place = PeerAddress::new(url(1), None);
        assert!(!place.claims(&url(1)) && place.after(&url(1)) == url(1));
        assert!(place.claims(&url(2)) && !place.claims(&url(2)), "once");
        assert_eq!(place.known, url(1), "not before it is reached there");
        assert_eq!(
            (place.after(&url(1)), place.after(&url(2))),
            (url(2), url(1))
        );
        assert!(place.reached(&url(2)) && !place.reached(&url(2)));
        assert_eq!(
            (place.known.clone(), place.after(&url(2))),
            (url(2), url(1))
        );
        assert!(!place.claims(&url(2)), "it is known there");
        assert_eq!(place.after(&url(2)), url(2), "and the old place is dropped");
        assert!(place.claims(&url(1)) && place.reached(&url(1)));
        let mut learned = PeerAddress::new(url(1), Some(url(7)));
        assert_eq!(learned.after(&url(1)), url(7));
    }

    /// The file is written in the background, so a removed node may have greeted again by then.
    #[tokio::test]
    async fn the_address_of_a_removed_node_is_not_recorded_while_it_is_answered() {
        let peers = &crate::snapshot_transfer::tests::rig().peers;
        peers.serve_only([1, 2].into());
        peers.learn(4, &url(1)).expect("there is room");
        assert_eq!(peers.links.url(4), Some(url(1)));
        assert_eq!(peers.addresses().into_keys().collect::<Vec<_>>(), [2]);
    }

    /// However many addresses others name, every second try is for the known one.
    #[test]
    fn all_places_that_others_know_are_tried_in_turn() {
        let mut place = PeerAddress::new(url(1), None);
        for port in 2..20 {
            assert!(place.may_be(&url(port)) && !place.may_be(&url(port)));
        }
        let (mut tried, mut places) = (url(1), Vec::new());
        for _ in 0..2 * MAX_OTHERS {
            tried = place.after(&tried);
            places.push(tried.clone());
        }
        let elsewhere: Vec<_> = places.iter().step_by(2).cloned().collect();
        assert_eq!(elsewhere, [url(19), url(18), url(17), url(16)]);
        assert!(places.iter().skip(1).step_by(2).all(|at| *at == url(1)));
    }
}

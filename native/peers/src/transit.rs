//! Tells Raft groups that their messages are only delayed behind data that is still in transit.
//!
//! All groups share one connection, so on a narrow link a large entry of one group holds up the
//! heartbeats of all. The [`Writer`](crate::writer::Writer) therefore inserts pings into large
//! transmissions, and the peer echoes them. Both nodes pass them to Raft as contact.
//!
//! A ping names the groups that have just queued a message for the peer. A group whose leader hangs
//! or has stepped down is thus left out, and elects a new one while other data still flows.
//!
//! ```text
//! 0xFF | page u8 | up to 120 bytes, with one bit for each group from `page * 960` on
//! ```

use crate::groups::Groups;
use raftwerk_channels::inbox::PriorityEvent;
use raftwerk_core::{Body, Timing};
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::ranges::MAX_GROUPS;
use std::time::{Duration, Instant};

/// The periodic pings carry a timestamp, whose first byte is 0.
const TAG: u8 = 0xFF;

/// A ping holds at most 125 bytes (RFC 6455, section 5.5).
const GROUPS_PER_PAGE: usize = 120 * 8;
const PAGES: usize = MAX_GROUPS / GROUPS_PER_PAGE + 1;

/// When each group last queued a replication message for one peer, indexed by group ID.
#[derive(Debug, Default)]
pub(crate) struct ActiveGroups(Vec<Option<Instant>>);

impl ActiveGroups {
    pub fn record(&mut self, group: GroupId, body: &Body, now: Instant) {
        // The votes and pre-votes of a former leader must not pass for its heartbeats.
        let is_replication = matches!(
            body,
            Body::Append { .. }
                | Body::AppendReply { .. }
                | Body::SnapshotOffer { .. }
                | Body::SnapshotReply { .. }
        );
        if is_replication {
            self.0.resize(self.0.len().max(group.index() + 1), None);
            self.0[group.index()] = Some(now);
        }
    }

    /// The ping payloads that name the active groups. There is at least one.
    pub fn pings(&self, timing: &Timing, now: Instant) -> Vec<Vec<u8>> {
        // This allows for a late heartbeat. It also delays the election after a leader has hung.
        let window = (timing.election_min.0 / 2).max(2 * timing.heartbeat.0);
        let window = Duration::from_micros(window);
        let is_active = |at: &Option<Instant>| at.is_some_and(|at| now - at < window);
        let byte = |groups: &[Option<Instant>]| {
            let highest_first = groups.iter().rev();
            highest_first.fold(0, |byte, at| byte << 1 | u8::from(is_active(at)))
        };
        let mut pings = Vec::new();
        for (page, groups) in (0..).zip(self.0.chunks(GROUPS_PER_PAGE)) {
            if groups.iter().any(is_active) {
                let bits = groups.chunks(8).map(byte);
                pings.push([TAG, page].into_iter().chain(bits).collect());
            }
        }
        if pings.is_empty() {
            pings.push(Vec::new());
        }
        pings
    }
}

/// Whether this is the payload of a ping inside a transmission, or of its echo.
pub(crate) fn names_groups(payload: &[u8]) -> bool {
    payload.first() == Some(&TAG)
}

/// The groups in one page of a ping.
fn decode(page: usize, bits: &[u8]) -> impl Iterator<Item = GroupId> {
    let offsets = (0..bits.len() * 8).filter(|offset| bits[offset / 8] >> (offset % 8) & 1 == 1);
    let ids = offsets.map(move |offset| page * GROUPS_PER_PAGE + offset);
    let ids = ids.filter(|id| *id <= MAX_GROUPS);
    ids.map(|id| GroupId(id as u32))
}

/// Passes the pings or pongs of one connection to the groups, at most once per heartbeat interval.
pub(crate) struct TransitReporter<'a> {
    groups: &'a Groups,
    peer: NodeId,
    interval: Duration,
    reported_at: [Option<Instant>; PAGES],
}

impl<'a> TransitReporter<'a> {
    pub fn new(groups: &'a Groups, peer: NodeId, timing: &Timing) -> TransitReporter<'a> {
        TransitReporter {
            groups,
            peer,
            interval: Duration::from_micros(timing.heartbeat.0),
            reported_at: [None; PAGES],
        }
    }

    /// Ignores any payload that names no groups.
    pub fn report(&mut self, payload: &[u8]) {
        let [TAG, page, bits @ ..] = payload else {
            return;
        };
        let page = usize::from(*page);
        let Some(reported_at) = self.reported_at.get_mut(page) else {
            return;
        };
        if reported_at.is_some_and(|at| at.elapsed() < self.interval) {
            return;
        }
        *reported_at = Some(Instant::now());
        for group in decode(page, bits) {
            self.groups
                .report_peer_in(group, self.peer, PriorityEvent::PeerTransmitting);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::{ClusterId, Config, Index, Lane, Round};
    use raftwerk_wire::ids::ReplicaId;

    fn timing() -> Timing {
        Config::server(ReplicaId(1), ClusterId(1), 1).timing
    }

    fn reply() -> Body {
        Body::SnapshotReply {
            lane: Lane::default(),
            round: Round(1),
            matched: Index(0),
        }
    }

    fn named(active: &ActiveGroups, now: Instant) -> Vec<u32> {
        let pings = active.pings(&timing(), now);
        assert!(!pings.is_empty() && pings.iter().all(|ping| ping.len() <= 125));
        let pages = pings.iter().filter(|ping| names_groups(ping));
        let groups = pages.flat_map(|ping| decode(ping[1].into(), &ping[2..]));
        groups.map(|group| group.0).collect()
    }

    #[test]
    fn pings_name_exactly_the_groups_that_still_replicate() {
        let start = Instant::now();
        let mut active = ActiveGroups::default();
        let groups = [0, 7, 8, 959, 960, MAX_GROUPS as u32];
        for group in groups {
            active.record(GroupId(group), &reply(), start);
        }
        assert_eq!(named(&active, start), groups);

        // Group 7 continues, the leader of group 8 has stepped down, and the others hang.
        let later = start + Duration::from_millis(300);
        active.record(GroupId(7), &reply(), later);
        active.record(GroupId(8), &Body::VoteReply { granted: true }, later);
        assert_eq!(named(&active, later), [7]);
        assert!(named(&active, later + Duration::from_millis(300)).is_empty());
    }

    #[tokio::test]
    async fn only_well_formed_pings_are_reported() {
        let harness = crate::snapshot_transfer::tests::harness();
        let events_after = |payload: &[u8]| {
            TransitReporter::new(&harness.peers.groups, NodeId(2), &timing()).report(payload);
            harness.inbox.take().events.len()
        };
        let timestamp = 1_u64.to_be_bytes();
        for payload in [&[][..], &timestamp, &[TAG], &[TAG, 200, 1], &[TAG, 0, 2]] {
            assert_eq!(events_after(payload), 0, "{payload:?}");
        }
        let beyond_the_last_group = [&[TAG, PAGES as u8 - 1][..], &[0xFF; 123]].concat();
        assert_eq!(events_after(&beyond_the_last_group), 0);
        assert_eq!(events_after(&[TAG, 0, 1]), 1);
    }
}

//! Weighs the evidence of each outage. Silence shows only that a node is unreachable, and later
//! reports often show more: that it restarted, or that the witness was the one that was cut off.

use super::history::LiveHistory;
use super::outages::{MAX_SILENCE, Sighting};
use super::overview::notes::{LeaderLoss, TOLERANCE, before_election, leader_losses};
use crate::model::replicas::Replicas;
use raftwerk_core::trace::Kind;
use raftwerk_wire::metrics::Outage;
use raftwerk_wire::view::{NodeCondition, NodeView};
use std::ops::Range;

/// How far apart a node and the page may date one moment. All times are in microseconds.
const CLOCK_ERROR: u64 = 500_000;
/// This long after its start, a node begins an outage for each peer that it has never reached.
const STARTUP_GRACE: Range<u64> = 19_000_000..26_000_000;
/// An isolated node may lose its streams this long before its links time out.
const MAX_LINK_TIMEOUT: u64 = 10_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Its process had ended.
    Down,
    Unreachable,
    /// It was running, and had lost all of its links.
    Isolated,
    /// Only an isolated node had lost it, so nothing is known of it.
    Unobserved,
}

/// An outage of a node, by replica ID.
pub struct Absence {
    pub outage: Outage,
    pub verdict: Verdict,
    /// It may have begun at any earlier time.
    pub is_undated: bool,
}

/// The outages up to `now`. Those of one node may overlap.
pub fn find(history: &LiveHistory, replicas: &Replicas, now: u64) -> Vec<Absence> {
    let restarts = restarts(history, replicas);
    let boots = Vec::from_iter(boots(history));
    let sightings = &history.witnessed.sightings;
    let seen = sightings.iter().map(|seen| (seen.outage, seen.is_undated));
    let reported = reported(history, replicas, now)
        .map(|outage| (outage, is_undated(history, &outage, &boots)));
    let all = Vec::from_iter(
        restarts
            .iter()
            .map(|outage| (*outage, false))
            .chain(seen)
            .chain(reported),
    );
    if all.is_empty() {
        return Vec::new();
    }
    let losses = leader_losses(history);
    let weigh = |(outage, is_undated): (Outage, bool)| {
        let is_down = restarts
            .iter()
            .any(|restart| restart.node == outage.node && overlap(restart, &outage))
            || has_stopped(history, &outage, &boots, &losses);
        let verdict = if is_down {
            Verdict::Down
        } else if sightings
            .iter()
            .any(|seen| is_by_isolated_node(seen, &outage))
        {
            Verdict::Isolated
        } else {
            Verdict::Unreachable
        };
        let outage = before_election(history, outage, &losses);
        Absence {
            outage,
            verdict,
            is_undated,
        }
    };
    let mut absences = Vec::from_iter(all.into_iter().map(weigh));
    let isolated = absences
        .iter()
        .filter(|absence| absence.verdict == Verdict::Isolated);
    let isolations = Vec::from_iter(isolated.map(|absence| absence.outage));
    for Absence {
        outage, verdict, ..
    } in &mut absences
    {
        let explains = |isolation: &Outage| {
            overlap(isolation, outage) && outage.start + MAX_LINK_TIMEOUT > isolation.start
        };
        if *verdict == Verdict::Unreachable
            && outage.end.is_some()
            && isolations.iter().any(explains)
        {
            *verdict = Verdict::Unobserved;
        }
    }
    absences
}

fn overlap(a: &Outage, b: &Outage) -> bool {
    a.start < b.end.unwrap_or(u64::MAX) && b.start < a.end.unwrap_or(u64::MAX)
}

/// Whether the witness was serving the page during its own `outage`, which its peers have since reported.
fn is_by_isolated_node(sighting: &Sighting, outage: &Outage) -> bool {
    // A node that wakes from a pause has no connections either, but only at the end of its outage.
    let period = outage.start.saturating_sub(CLOCK_ERROR)
        ..outage.end.unwrap_or(0).saturating_sub(MAX_SILENCE);
    sighting.witness == outage.node && period.contains(&sighting.noticed_at)
}

/// A new boot ID proves a restart, however short, and even if no peer saw it.
fn restarts(history: &LiveHistory, replicas: &Replicas) -> Vec<Outage> {
    let mut all = Vec::new();
    for (node, node_history) in history.nodes() {
        let states = node_history
            .states()
            .iter()
            .filter(|state| state.node.connected);
        for (old, new) in states.clone().zip(states.skip(1)) {
            if let Some(seen) = old.node.last_seen
                && old.node.boot != new.node.boot
                && new.node.process.is_none()
            {
                // If the page was asleep, the node may have run long after its last report.
                let mut reported = history.health.outages.iter().flatten();
                let dated = reported.find(|outage| {
                    (outage.node, outage.peer) == (replicas.node(node), None)
                        && (seen..new.at).contains(&outage.start)
                });
                all.push(Outage {
                    node,
                    peer: None,
                    start: dated.map_or(seen + 1, |outage| outage.start),
                    end: Some(new.at),
                });
            }
        }
    }
    all
}

/// The outages that the nodes remember, including those that the page did not see.
fn reported(history: &LiveHistory, replicas: &Replicas, now: u64) -> impl Iterator<Item = Outage> {
    let outages = history.health.outages.iter().flatten();
    outages
        .filter(|outage| outage.peer.is_none())
        .filter_map(move |outage| {
            let node = replicas.replica_on(outage.node);
            let state = history.state_at(node, now);
            let reported_at = state.and_then(|node| node.reported_at.or(node.last_seen));
            // Metrics are older than reports, so they may list a node that has come back.
            let is_current = outage.end.is_some()
                || reported_at.is_none_or(|at| {
                    at + MAX_SILENCE < now && at < outage.start.saturating_add(MAX_SILENCE)
                });
            let outage = Outage { node, ..*outage };
            (is_current && !is_injected(history, &outage, now)).then_some(outage)
        })
}

/// Each start of a process that the nodes' events show, as a node and a time.
fn boots(history: &LiveHistory) -> impl Iterator<Item = (u64, u64)> {
    history.nodes().flat_map(|(id, node)| {
        let records = node.events().notable();
        records
            .filter(|record| matches!(record.event.event.kind, Kind::Booted { .. }))
            .map(move |record| (id, record.at.min(record.event.event.at.0)))
    })
}

/// Whether anything but a new boot ID shows that the node's process had ended.
fn has_stopped(
    history: &LiveHistory,
    outage: &Outage,
    boots: &[(u64, u64)],
    losses: &[LeaderLoss],
) -> bool {
    let id = outage.node;
    let end = outage.end.unwrap_or(u64::MAX).saturating_add(CLOCK_ERROR);
    let has_booted = boots.iter().any(|&(node, at)| {
        node == id && (outage.start.saturating_sub(CLOCK_ERROR)..end).contains(&at)
    });
    let mut crashes = history.crashes.iter();
    let was_crashed =
        crashes.any(|crash| crash.node == id && crash.at.abs_diff(outage.start) <= TOLERANCE);
    // A firewall can refuse connections too. Then the same process reports again. `last_seen` cannot
    // show that, because a busy page may read the last report of a dead node much later.
    let has_survived = (history
        .state_at(id, outage.start)
        .zip(history.state_at(id, u64::MAX)))
    .is_some_and(|(old, new)| {
        old.boot == new.boot && new.reported_at > Some(outage.start + TOLERANCE)
    });
    let term = history
        .most_current_state(u64::MAX)
        .map_or(0, |view| view.term);
    let was_replaced =
        |loss: &LeaderLoss| loss.is_refusal && loss.term < term && loss.concerns(history, outage);
    has_booted || was_crashed || !has_survived && losses.iter().any(was_replaced)
}

/// Whether the start of a reported outage says only when a restarted peer stopped waiting for the node.
fn is_undated(history: &LiveHistory, outage: &Outage, boots: &[(u64, u64)]) -> bool {
    let id = outage.node;
    let has_heard = |view: &NodeView| {
        let mut peers = view.peers.iter();
        view.id == id
            || view.leader == Some(id)
            || peers.any(|peer| peer.id == id && peer.last_contact.is_some())
    };
    let mut views = history.nodes().filter_map(|(other, _)| {
        history
            .state_at(other, outage.start.saturating_sub(TOLERANCE))?
            .reported_state()
    });
    !views.any(has_heard)
        && boots
            .iter()
            .any(|&(_, at)| STARTUP_GRACE.contains(&outage.start.saturating_sub(at)))
}

/// Whether a cut link or a supervisor accounts for an outage that the nodes report.
pub fn is_injected(history: &LiveHistory, outage: &Outage, now: u64) -> bool {
    let end = outage.end.unwrap_or(now);
    let moments = [
        outage.start,
        outage.start.saturating_add(CLOCK_ERROR),
        outage.start.midpoint(end),
        end.saturating_sub(CLOCK_ERROR),
    ];
    moments.into_iter().any(|moment| {
        let process = history
            .state_at(outage.node, moment)
            .and_then(|node| node.process);
        history.has_cut(outage.node, moment)
            || process.is_some_and(|process| process != NodeCondition::Up)
    })
}

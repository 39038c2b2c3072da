//! What a node does when it meets another cluster at a member's address. It stops only on proof.
//!
//! | the other cluster                            | this node                                |
//! |----------------------------------------------|------------------------------------------|
//! | shows that ours is accidental (`seniority`)  | stops, and tells its peers to stop       |
//! | was recovered from ours, which has no leader | stops                                    |
//! | was recovered from ours, which has a leader  | never stops for it, and both report      |
//! | anything else                                | keeps serving, and both warn             |

use super::{Introduction, Origin};
use raftwerk_core::{Span, Time};
use raftwerk_wire::client::health::{HealthProblem, Severity};
use raftwerk_wire::peer_url::PeerUrl;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The kind of problem if one cluster runs where another expects a member.
pub const OTHER_CLUSTER: &str = "other_cluster";

/// The kind of problem if a cluster runs beside one that was recovered from it.
pub const SPLIT_CLUSTER: &str = "split_cluster";

/// How long a meeting is reported. Two running clusters meet more often than this.
const REPORT_PERIOD: Span = Span::millis(8_000);

/// How long a node that has just started may take to learn that its peer has moved.
const CONFIRMATION_PERIOD: Span = Span::millis(1_500);

/// The limit on reported addresses, and on tolerated clusters.
const MAX_RIVALS: usize = 16;

/// A node's part in a [`Meeting`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// It has sent the connection request.
    Dialer,
    /// It has responded.
    Acceptor,
}

/// A connection request and its response. Both nodes evaluate the same pair.
#[derive(Clone, Debug)]
pub struct Meeting {
    /// This node's part.
    pub side: Side,
    /// What this node has sent.
    pub ours: Introduction,
    /// What it has received.
    pub theirs: Introduction,
}

/// The cluster in whose favor a node has stopped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rival {
    /// Its ID, in hexadecimal.
    pub cluster: String,
    /// The URL of one of its nodes.
    pub url: String,
    /// It was recovered from the node's cluster.
    pub is_successor: bool,
    /// It was seen with a leader.
    pub has_leader: bool,
}

/// What a node has decided about other clusters. The driver persists it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Verdicts {
    pub(super) yielded_to: Option<Rival>,
    /// The clusters that never stop this one. The one that was added or met last comes first.
    pub(super) tolerated: Vec<String>,
}

impl Verdicts {
    pub(super) fn tolerate(&mut self, cluster: &String) {
        self.insert(0, cluster);
    }

    /// Adds a peer's verdicts. They may be about clusters that are long gone, so they do not
    /// displace the first half of the table.
    fn adopt(&mut self, peer: &Verdicts) {
        let position = self.tolerated.len().min(MAX_RIVALS / 2);
        for cluster in peer.tolerated.iter().take(MAX_RIVALS).rev() {
            self.insert(position, cluster);
        }
    }

    fn insert(&mut self, position: usize, cluster: &String) {
        if is_cluster_id(cluster) && !self.tolerated.contains(cluster) {
            self.tolerated.insert(position, cluster.clone());
            self.tolerated.truncate(MAX_RIVALS);
        }
    }

    /// Whether the driver must persist these verdicts. Meetings reorder the clusters several times
    /// a second, so a new order is saved only with the next verdict.
    pub(crate) fn differ_from(&self, saved: &Verdicts) -> bool {
        let is_new = |cluster| !saved.tolerated.contains(cluster);
        self.yielded_to != saved.yielded_to || self.tolerated.iter().any(is_new)
    }
}

/// What a node knows about its own cluster at a meeting.
pub(crate) struct Tenure<'a> {
    /// The node's uptime, if it started this run with an empty log.
    pub age: Option<Span>,
    pub voters: usize,
    pub is_voter: bool,
    pub has_leader: bool,
    pub has_keys: bool,
    /// Whether a backup was restored into the cluster. This may read the log.
    pub is_restored: &'a dyn Fn() -> bool,
}

/// The latest meeting with the node at one address.
#[derive(Clone, Debug)]
struct Sighting {
    at: Time,
    /// Since when its claims have shown that this cluster is accidental.
    claims_since: Option<Time>,
    problem: HealthProblem,
}

/// The other clusters that a node has met.
#[derive(Clone, Debug, Default)]
pub(super) struct Rivals {
    pub verdicts: Verdicts,
    sightings: BTreeMap<String, Sighting>,
}

pub(super) fn is_cluster_id(text: &str) -> bool {
    text.len() <= 32 && u128::from_str_radix(text, 16).is_ok()
}

/// Both values come from the network, and end up in files and advice.
pub(super) fn is_well_formed(cluster: &str, url: &str) -> bool {
    is_cluster_id(cluster) && PeerUrl::parse(url).is_ok()
}

impl Rivals {
    /// Updates the verdicts, and what to report.
    pub fn on_meeting(&mut self, now: Time, meeting: &Meeting, origin: &Origin, tenure: &Tenure) {
        let Meeting { ours, theirs, .. } = meeting;
        if !is_well_formed(&theirs.cluster, &theirs.url) {
            return;
        }
        // A cluster that still runs must outlast those that are gone.
        let tolerated = &mut self.verdicts.tolerated;
        if let Some(position) = tolerated.iter().position(|id| *id == theirs.cluster) {
            tolerated[..=position].rotate_right(1);
        }
        if let Some(rival) = &mut self.verdicts.yielded_to {
            if rival.cluster == theirs.cluster && theirs.leads && !rival.has_leader {
                *rival = meeting.rival();
            }
            return;
        }
        let proven = if theirs.cluster == ours.cluster {
            self.verdicts.adopt(&theirs.verdicts);
            // Whether to yield to a successor is each member's own decision.
            match &theirs.verdicts.yielded_to {
                Some(rival) if rival.is_successor => None,
                Some(rival) if is_well_formed(&rival.cluster, &rival.url) => Some(rival.clone()),
                _ => None,
            }
        } else {
            self.on_other_cluster(now, meeting, origin, tenure)
        };
        let Some(rival) = proven else {
            return;
        };
        if self.verdicts.tolerated.contains(&rival.cluster) {
            return;
        }
        let is_deliberate = || !origin.flags.rejoins() || ours.has_moved || (tenure.is_restored)();
        if rival.is_successor || !is_deliberate() {
            self.verdicts.yielded_to = Some(rival);
            self.sightings.clear();
        }
    }

    /// Returns the other cluster, if the meeting is a reason to stop.
    fn on_other_cluster(
        &mut self,
        now: Time,
        meeting: &Meeting,
        origin: &Origin,
        tenure: &Tenure,
    ) -> Option<Rival> {
        let Meeting { side, ours, theirs } = meeting;
        self.sightings
            .retain(|_, seen| now.since(seen.at) < REPORT_PERIOD);
        if theirs.verdicts.yielded_to.is_some() {
            self.sightings.remove(&theirs.url);
            return None;
        }
        let problem = meeting.problem()?;
        let earlier = self.sightings.remove(&theirs.url);
        let mut claims_since = earlier.and_then(|seen| seen.claims_since);
        let must_stop = if meeting.is_split() {
            // The successor remembers this too, for the old members that are down.
            let old_cluster_has_leader = match theirs.succeeds(ours) {
                // A learner holds no election, so the leader that it remembers may be long gone.
                true => tenure.has_leader && tenure.is_voter,
                false => theirs.leads,
            };
            if old_cluster_has_leader || theirs.verdicts.tolerated.contains(&ours.cluster) {
                self.verdicts.tolerate(&theirs.cluster);
            }
            *side == Side::Dialer && !ours.is_probe && !tenure.has_leader
        } else if *side == Side::Acceptor && origin.is_accidental(theirs, ours, tenure) {
            // A cluster that has only just been created must stop before its first write.
            let is_unused =
                !tenure.has_keys && tenure.age.is_some_and(|age| age < CONFIRMATION_PERIOD);
            theirs.leads
                || is_unused
                || (!theirs.may_have_missed_move()
                    && now.since(*claims_since.get_or_insert(now)) >= CONFIRMATION_PERIOD)
        } else {
            false
        };
        if self.sightings.len() < MAX_RIVALS {
            let sighting = Sighting {
                at: now,
                claims_since,
                problem,
            };
            self.sightings.insert(theirs.url.clone(), sighting);
        }
        must_stop.then(|| meeting.rival())
    }

    /// The most severe recent meeting.
    pub fn problem(&self, now: Time) -> Option<HealthProblem> {
        let recent = self
            .sightings
            .values()
            .filter(|seen| now < seen.at + REPORT_PERIOD);
        recent.map(|seen| &seen.problem).min().cloned()
    }
}

impl Meeting {
    /// The dialer's introduction, and the acceptor's.
    fn in_order(&self) -> (&Introduction, &Introduction) {
        match self.side {
            Side::Dialer => (&self.ours, &self.theirs),
            Side::Acceptor => (&self.theirs, &self.ours),
        }
    }

    /// Whether an old member has found its successor. Nobody dials a test copy at another address.
    fn is_split(&self) -> bool {
        let (request, response) = self.in_order();
        // A removed member's host may run a test copy.
        let is_at_member = !request.is_probe
            || response.was_recovered_here()
            || request.verdicts.tolerated.contains(&response.cluster);
        is_at_member && response.succeeds(request)
    }

    fn rival(&self) -> Rival {
        Rival {
            cluster: self.theirs.cluster.clone(),
            url: self.theirs.url.clone(),
            is_successor: self.is_split(),
            has_leader: self.theirs.leads,
        }
    }

    /// What to report while both clusters serve, or `None` if the address is not contested.
    fn problem(&self) -> Option<HealthProblem> {
        let (request, response) = self.in_order();
        if !request.contests(response) {
            return None;
        }
        let other = format!("cluster {} at {}", self.theirs.cluster, self.theirs.url);
        let remedy = "Stop all nodes of the one that you do not need, after a backup. To reuse \
                      them, move their data directories aside, keep any `tls` subdirectory, and start \
                      them with --join.";
        let problem = if self.is_split() {
            let relation = match self.side {
                Side::Dialer => format!("{other} was recovered from its cluster"),
                Side::Acceptor => format!("its cluster was recovered from {other}"),
            };
            let message = format!("{relation}, and both are running. They do not share writes");
            Severity::Degraded.problem(SPLIT_CLUSTER, &message, remedy)
        } else {
            // The same text on both sides, because two nodes may dial each other in turn.
            let message = format!(
                "it has met {other}: one of the two clusters runs where the other had a member. \
                 They do not share writes"
            );
            let remedy = "If both are intended, check that clients use the right addresses. \
                          Otherwise stop the one that you do not need.";
            Severity::Warning.problem(OTHER_CLUSTER, &message, remedy)
        };
        Some(problem.on(self.ours.node))
    }
}

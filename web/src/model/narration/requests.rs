//! Why a client's request waits, is retried or fails.

use super::{Claim, Narrator};
use crate::base::text::t;
use raftwerk_core::Refusal;
use raftwerk_sim::{Observation, Observed, Obstacle};
use raftwerk_wire::explain::refusal;
use raftwerk_wire::view::{ClientView, OperationView};

/// A node that does not serve a request, and the reason.
pub type Setback = (u64, Obstacle);

/// The observations of one operation, oldest first.
type Steps<'a> = [&'a Observation];

/// A claim with its position and time.
type Dated = (u64, u64, Claim);

impl Narrator<'_> {
    /// The setbacks and results of a client's operations, newest operation first.
    pub(super) fn operations(&self, client: &ClientView) -> Vec<Dated> {
        let own = Vec::from_iter(
            self.observations
                .iter()
                .filter(|seen| client_of(seen) == Some(client.id)),
        );
        let is_end = |seen: &&Observation| matches!(seen.kind, Observed::Finished { .. });
        let (finished, pending) = own.split_at(own.iter().rposition(is_end).map_or(0, |at| at + 1));
        let mut claims = Vec::from_iter(client.current.iter().flat_map(|op| setbacks(op, pending)));
        let mut finished = finished.split_inclusive(is_end).rev();
        for op in client.done.iter().rev() {
            let Some(ended) = op.ended else { continue };
            let steps = finished.next().unwrap_or_default();
            // Several events can share a time, so only an observation gives an exact position.
            let position = steps
                .last()
                .map_or_else(|| (self.sources.position_at)(ended), |seen| seen.position);
            claims.extend(setbacks(op, steps));
            let result = Claim::Result {
                client: client.id,
                op: Box::new(op.clone()),
                cause: self.cause_of_failure(op, steps),
            };
            claims.push((position, ended, result));
        }
        claims
    }

    /// The setback that best explains why a client has given up.
    fn cause_of_failure(&self, op: &OperationView, steps: &Steps) -> Option<Setback> {
        let setup = self.sources.simulation.as_ref()?.setup;
        let causes =
            Vec::from_iter((1..=steps.len()).filter_map(|end| last_setback(&steps[..end])));
        let stops_later = |at: usize| {
            causes[at + 1..].iter().any(|(node, obstacle)| {
                *node == causes[at].0 && matches!(obstacle, Obstacle::Down | Obstacle::Frozen)
            })
        };
        match op.outcome.as_deref()? {
            "ok" => None,
            // Without a session, the first attempt that may have been executed is the last.
            "unknown" if setup.paper_log => causes.last().copied(),
            "failed" if op.ended? - op.started < setup.client_timeouts.operation => None,
            _ => (0..causes.len())
                .filter(|at| !stops_later(*at))
                .map(|at| causes[at])
                .max_by_key(relevance),
        }
    }
}

/// A client tries every node in turn, and most of them say little about why it is not served.
fn relevance((_, obstacle): &Setback) -> u8 {
    match obstacle {
        Obstacle::Rejected(Refusal::NotLeader { hint: Some(_), .. }) => 0,
        Obstacle::Down | Obstacle::Frozen => 1,
        Obstacle::NoMajority { .. } | Obstacle::StalledDisk | Obstacle::NoLeader => 3,
        _ => 2,
    }
}

fn client_of(seen: &Observation) -> Option<u64> {
    match seen.kind {
        Observed::Finished { client }
        | Observed::Redirected { client, .. }
        | Observed::Waiting { client, .. }
        | Observed::AttemptFailed { client, .. } => Some(client),
        _ => None,
    }
}

/// The setback of the last step. A timeout is blamed on what the request was waiting for.
fn last_setback(steps: &Steps) -> Option<Setback> {
    let (last, earlier) = steps.split_last()?;
    match (&last.kind, earlier.last().map(|seen| &seen.kind)) {
        (
            Observed::AttemptFailed {
                obstacle: Obstacle::NoResponse,
                ..
            },
            Some(Observed::Waiting { obstacle, .. }),
        )
        | (Observed::AttemptFailed { obstacle, .. } | Observed::Waiting { obstacle, .. }, _) => {
            Some((last.node, *obstacle))
        }
        _ => None,
    }
}

/// An operation's most relevant setback, and those from its latest retry on. The others would fill
/// the feed.
fn setbacks(op: &OperationView, steps: &Steps) -> Vec<Dated> {
    let is_retry =
        |seen: &&Observation| matches!(seen.kind, Observed::AttemptFailed { next: Some(_), .. });
    let latest_retry = steps.iter().rposition(is_retry).unwrap_or(0);
    let most_relevant = (0..steps.len())
        .rev()
        .max_by_key(|at| last_setback(&steps[..=*at]).as_ref().map(relevance));
    let claim = |at: usize| {
        let Observation {
            position,
            time,
            node,
            ..
        } = *steps[at];
        let request = Request::of(op);
        let claim = match steps[at].kind {
            Observed::Redirected { client, to } => Claim::Redirected { client, node, to },
            Observed::Waiting { client, obstacle } => Claim::Waiting {
                client,
                request,
                cause: (node, obstacle),
            },
            Observed::AttemptFailed { client, next, .. } => Claim::Retry {
                client,
                request,
                cause: last_setback(&steps[..=at])?,
                next: next?,
            },
            _ => return None,
        };
        Some((position, time, claim))
    };
    (0..steps.len())
        .filter(|at| Some(*at) == most_relevant || *at >= latest_retry)
        .filter_map(claim)
        .collect()
}

/// A client's operation, as a sentence names it.
#[derive(Clone, Debug, PartialEq)]
pub struct Request {
    pub label: String,
    pub is_read: bool,
}

impl Request {
    pub fn of(op: &OperationView) -> Request {
        Request {
            label: op.label.clone(),
            is_read: op.mode.is_some(),
        }
    }

    #[must_use]
    pub fn text(&self) -> String {
        let label = &self.label;
        if self.is_read {
            t!("narration.its_read", label)
        } else {
            t!("narration.its_write", label)
        }
    }
}

/// Why a request waits, as a clause such as "S5 is down".
#[must_use]
pub fn obstacle_text(node: u64, obstacle: Obstacle, is_read: bool) -> String {
    match obstacle {
        Obstacle::Down => t!("obstacle.down", node),
        Obstacle::Frozen => t!("obstacle.frozen", node),
        Obstacle::NoMajority { reached, all } if is_read => {
            t!("obstacle.read_minority", node, reached, all)
        }
        Obstacle::NoMajority { reached, all } => t!("obstacle.write_minority", node, reached, all),
        Obstacle::StalledDisk => t!("obstacle.stalled", node),
        Obstacle::NewLeader => t!("obstacle.new_leader", node),
        Obstacle::NoLeader => t!("obstacle.no_leader", node),
        Obstacle::Behind => t!("obstacle.behind", node),
        _ => failure_text((node, obstacle), is_read),
    }
}

/// Why an attempt failed. This uses the past tense, because the obstacle may be gone.
pub fn failure_text((node, obstacle): Setback, is_read: bool) -> String {
    match obstacle {
        Obstacle::Down => t!("setback.down", node),
        Obstacle::Frozen => t!("setback.frozen", node),
        Obstacle::NoMajority { reached, all } if is_read => {
            t!("setback.read_minority", node, reached, all)
        }
        Obstacle::NoMajority { reached, all } => t!("setback.write_minority", node, reached, all),
        Obstacle::StalledDisk => t!("setback.stalled", node),
        Obstacle::NewLeader => t!("setback.new_leader", node),
        Obstacle::NoLeader => t!("setback.no_leader", node),
        Obstacle::Behind => t!("setback.behind", node),
        Obstacle::NoResponse => t!("setback.no_response", node),
        Obstacle::Rejected(Refusal::NotLeader { hint: None, .. }) => {
            t!("setback.knows_no_leader", node)
        }
        Obstacle::Rejected(Refusal::NotLeader { .. }) => t!("setback.not_leader", node),
        Obstacle::Rejected(reason) => t!("setback.rejected", node, reason = refusal(reason)),
        Obstacle::Deposed => t!("setback.deposed", node),
        Obstacle::Discarded => t!("setback.discarded", node),
        Obstacle::KeyMoving => t!("setback.key_moving", node),
    }
}

//! Gets the recording for a replay, from the cluster or from an open file.

use super::{Replay, ReplayError};
use crate::source::live::backfill::end_bounds;
use crate::source::live::{Live, browser_now, http};
use raftwerk_core::trace::Kind;
use raftwerk_sim::{Action as SimAction, Op};
use raftwerk_wire::observe::{ReportKind, SupervisorEvent};
use raftwerk_wire::recording::{
    ClusterRecording, MAX_STATE_INTERVAL, ReplaySubject, ReplayTarget, Window,
};
use raftwerk_wire::view::{CommandView, EventView, NodeCondition};
use std::rc::Rc;
use std::time::Duration;
use yew::platform::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The time that followers get to catch up before the recording is fetched.
pub(super) const SETTLE_TIME: Duration = Duration::from_millis(250);
/// How long to wait for a winner after a fault, and again after each new term. This and the following
/// are in microseconds.
const ELECTION_WAIT: u64 = 2_500_000;
/// The limit on the total wait, since votes can be split any number of times.
const MAX_ELECTION_WAIT: u64 = 20_000_000;
/// How much of the recording before and after an election is fetched.
const BEFORE_ELECTION: u64 = 4_000_000;
pub(super) const AFTER_ELECTION: u64 = 1_500_000;
/// A write precedes the first state that shows it as committed by at most this much.
const BEFORE_COMMIT: u64 = MAX_STATE_INTERVAL + 5_000_000;
const AFTER_COMMIT: u64 = 1_500_000;
/// Ages count from when the server gets the request. The first attempt allows for this delay, and each
/// further one adds the time that the earlier ones took.
const REQUEST_DELAY: u64 = 2_000_000;
const FETCH_ATTEMPTS: usize = 3;
/// How many of the user's requests keep their replay.
const KEPT_REQUESTS: usize = 10;

/// A part of a recording, and the age at which the requested period starts.
struct Excerpt {
    recording: ClusterRecording,
    age: u64,
}

impl Excerpt {
    fn replay(mut self, subject: ReplaySubject) -> Result<Rc<Replay>, ReplayError> {
        self.recording.replay = Some(ReplayTarget {
            subject,
            age: self.age,
        });
        Replay::new(self.recording).map(Rc::new)
    }
}

/// Whether an action is followed by an automatic replay.
pub fn is_replayed(action: &SimAction) -> bool {
    use SimAction::{Crash, CutOff, Heal, Isolate, Partition, Request};
    match action {
        Request { op, .. } => matches!(op, Op::Put { .. } | Op::Get { .. }),
        _ => matches!(
            action,
            Crash(_) | Partition(_) | CutOff(_) | Isolate(_) | Heal
        ),
    }
}

impl Live {
    /// Replays the election that was won at a position of the timeline.
    pub async fn replay_election(&self, position: u64) -> Result<Rc<Replay>, ReplayError> {
        // Depending on where the user clicked, `position` is the time at which the event was
        // reported (`step`) or the time at which it happened.
        let win = self
            .notable_events(is_win)
            .into_iter()
            .find(|win| [win.step, win.event.at.0].contains(&position));
        let win = win.ok_or(ReplayError::NotRecorded)?.event;
        let subject = ReplaySubject::Election { term: win.term.0 };
        let kept = self.0.failover_replay.borrow().clone();
        if let Some(replay) = kept.filter(|replay| replay.scope.subject == subject) {
            return Ok(replay);
        }
        let excerpt = self
            .excerpt(
                win.at.0.saturating_sub(BEFORE_ELECTION),
                win.at.0.saturating_add(AFTER_ELECTION),
            )
            .await?;
        excerpt.replay(subject)
    }

    /// The positions of the elections that have no replay, because their winner has stopped or restarted
    /// since. Only a supervisor or a file keeps the recording of a dead process.
    #[must_use]
    pub fn lost_elections(&self) -> Vec<u64> {
        let aggregator = self.0.aggregator.borrow();
        if aggregator.has_supervisor() || self.0.recorded.is_some() {
            return Vec::new();
        }
        let now = browser_now();
        let members = aggregator.members_at(now);
        let is_lost = |win: &EventView| {
            let winner = win.event.node.0;
            let [then, current] =
                [win.step, now].map(|at| aggregator.history().state_at(winner, at));
            !members.contains(&winner)
                || current.is_none_or(|node| {
                    node.condition(now) != NodeCondition::Up
                        || then.is_some_and(|then| then.boot != node.boot)
                })
        };
        let lost = self.notable_events(is_win).into_iter().filter(is_lost);
        lost.flat_map(|win| [win.step, win.event.at.0]).collect()
    }

    /// Replays the committed write at a log index, whichever client sent it.
    pub async fn replay_write(&self, index: u64) -> Result<Rc<Replay>, ReplayError> {
        let subject = ReplaySubject::Write { index };
        let mut kept = self.request_replays().into_iter();
        if let Some((_, replay)) = kept.find(|(_, replay)| replay.scope.subject == subject) {
            return Ok(replay);
        }
        let seen_at = self
            .first_seen_committed(index)
            .ok_or(ReplayError::NotRecorded)?;
        let excerpt = self
            .excerpt(
                seen_at.saturating_sub(BEFORE_COMMIT),
                seen_at + AFTER_COMMIT,
            )
            .await?;
        excerpt.replay(subject).map_err(|err| match err {
            ReplayError::NotRecorded => ReplayError::WriteNotRecorded,
            err => err,
        })
    }

    fn first_seen_committed(&self, index: u64) -> Option<u64> {
        let aggregator = self.0.aggregator.borrow();
        let states = aggregator
            .history()
            .nodes()
            .flat_map(|(_, history)| history.states());
        states
            .filter(|state| {
                state
                    .node
                    .reported_state()
                    .is_some_and(|view| view.commit >= index)
            })
            .map(|state| state.at)
            .min()
    }

    /// The replays of the user's last requests, each with the time of its response.
    pub fn request_replays(&self) -> Vec<(u64, Rc<Replay>)> {
        self.0.request_replays.borrow().iter().cloned().collect()
    }

    /// Waits for the outcome of a fault or client request that was `started` just now, and prepares
    /// its replay. Returns `None` for a request that failed.
    pub async fn replay_action(
        &self,
        action: &SimAction,
        started: u64,
    ) -> Option<Result<Rc<Replay>, ReplayError>> {
        let SimAction::Request { client, node, op } = action else {
            self.wait_for_election(started).await;
            sleep(SETTLE_TIME).await;
            // Only a supervisor records the crash itself.
            if matches!(action, SimAction::Crash(_)) && !self.status().supervisor {
                let win = self
                    .notable_events(is_win)
                    .into_iter()
                    .find(|win| win.event.at.0 >= started)?;
                return Some(self.replay_election(win.step).await);
            }
            let excerpt = self.excerpt(started, browser_now()).await;
            return Some(excerpt.and_then(|excerpt| excerpt.replay(ReplaySubject::Fault)));
        };
        let ended = self.wait_for_success(*client).await?;
        sleep(SETTLE_TIME).await;
        let replay = self
            .excerpt(started, browser_now())
            .await
            .and_then(|excerpt| {
                let subject = match op {
                    Op::Get { .. } => ReplaySubject::Read {
                        node: self.recipient(*node),
                    },
                    _ => ReplaySubject::Write {
                        index: find_write(&excerpt.recording, &op.label())
                            .ok_or(ReplayError::NotRecorded)?,
                    },
                };
                excerpt.replay(subject)
            });
        if let Ok(replay) = &replay {
            let mut kept = self.0.request_replays.borrow_mut();
            kept.push_front((ended, Rc::clone(replay)));
            kept.truncate(KEPT_REQUESTS);
        }
        Some(replay)
    }

    /// What was recorded between two times on the timeline clock.
    async fn excerpt(&self, from: u64, to: u64) -> Result<Excerpt, ReplayError> {
        let window = |delay: u64| {
            let now = self.latest_time();
            Window {
                max_age: now.saturating_sub(from) + delay,
                min_age: now.saturating_sub(to),
            }
        };
        if let Some(recorded) = &self.0.recorded {
            let window = window(0);
            return Ok(Excerpt {
                recording: recorded.excerpt(window),
                age: window.max_age,
            });
        }
        let first_attempt = browser_now();
        for _ in 0..FETCH_ATTEMPTS {
            let window = window(REQUEST_DELAY + browser_now() - first_attempt);
            if let Some(recording) = http::fetch_history(Some(window)).await {
                let aggregator = self.0.aggregator.borrow();
                let taken = end_bounds(
                    &recording.items,
                    aggregator.history(),
                    first_attempt..=browser_now(),
                );
                let age = taken.end().saturating_sub(from);
                if age <= window.max_age {
                    return Ok(Excerpt { recording, age });
                }
            }
        }
        Err(ReplayError::Unavailable)
    }

    /// Waits for the client's pending request, which has a timeout. Returns the time of its
    /// response, if it succeeded.
    async fn wait_for_success(&self, client: u64) -> Option<u64> {
        loop {
            sleep(POLL_INTERVAL).await;
            let client = self
                .clients()
                .into_iter()
                .find(|other| other.id == client)?;
            if client.current.is_none() {
                let op = client.done.last()?;
                return op.ended.filter(|_| op.outcome.as_deref() == Some("ok"));
            }
        }
    }

    /// Waits until a node wins an election, or until terms stop rising. Pre-votes do not extend the wait,
    /// because a node without a quorum repeats them forever.
    async fn wait_for_election(&self, since: u64) {
        // The request that injects the fault may itself be slow. It has a timeout.
        while !self.0.pending_faults.borrow().is_empty() {
            sleep(POLL_INTERVAL).await;
        }
        let injected = browser_now();
        let latest = |is_kind: fn(&Kind) -> bool| {
            let events = self.notable_events(is_kind);
            let times = events.iter().map(|event| event.step);
            times.filter(|time| *time >= since).max()
        };
        while latest(is_win).is_none() {
            let campaign = latest(|kind| matches!(kind, Kind::StartedElection { .. }));
            let deadline = campaign.unwrap_or(injected) + ELECTION_WAIT;
            if browser_now() >= deadline.min(injected + MAX_ELECTION_WAIT) {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// The matching events of all nodes. Routine events are not searched.
    pub(super) fn notable_events(&self, is_kind: fn(&Kind) -> bool) -> Vec<EventView> {
        let aggregator = self.0.aggregator.borrow();
        let records = aggregator
            .history()
            .nodes()
            .flat_map(|(_, history)| history.events().notable());
        records
            .filter(|record| is_kind(&record.event.event.kind))
            .map(|record| EventView::clone(&record.event))
            .collect()
    }
}

pub(super) fn is_win(kind: &Kind) -> bool {
    matches!(kind, Kind::BecameLeader { .. })
}

/// The index of the last entry with this label, in any recorded log. Nodes and the UI derive labels
/// with the same function, so they match even if they are truncated.
fn find_write(recording: &ClusterRecording, label: &str) -> Option<u64> {
    let logs = recording.items.iter().filter_map(|item| match &item.item {
        SupervisorEvent::Node(report) => match &report.kind {
            ReportKind::View(view) => Some(&view.log.entries),
            _ => None,
        },
        _ => None,
    });
    let command = Some(CommandView::Write(label.to_string()));
    let writes = logs.flatten().filter(|entry| entry.command == command);
    writes.map(|entry| entry.index).max()
}

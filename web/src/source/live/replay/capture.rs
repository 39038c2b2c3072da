//! Gets the recording for a replay, from the cluster or from an open file.

use super::{Replay, ReplayError};
use crate::source::live::{Live, browser_now, http};
use raftwerk_core::trace::Kind;
use raftwerk_sim::{Action as SimAction, Op};
use raftwerk_wire::observe::{ReportKind, SupervisorEvent};
use raftwerk_wire::recording::{ClusterRecording, ReplaySubject, ReplayTarget, Window};
use raftwerk_wire::view::{CommandView, EventView};
use std::time::Duration;
use yew::platform::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The time that followers get to catch up before the recording is fetched.
const SETTLE_TIME: Duration = Duration::from_millis(250);
/// How long to wait for a winner after a fault, and again after each new term. This and the following
/// are in microseconds.
const ELECTION_WAIT: u64 = 2_500_000;
/// The limit on the total wait, since votes can be split any number of times.
const MAX_ELECTION_WAIT: u64 = 20_000_000;
/// How much of the recording before and after an election is fetched.
const BEFORE_ELECTION: u64 = 4_000_000;
const AFTER_ELECTION: u64 = 1_500_000;
/// Ages count from when the server gets the request, which the UI knows only roughly.
const REQUEST_DELAY: u64 = 400_000;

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
    pub async fn replay_election(&self, position: u64) -> Result<Replay, ReplayError> {
        // Depending on where the user clicked, `position` is the time at which the event was
        // reported (`step`) or the time at which it happened.
        let win = self
            .notable_events(is_win)
            .into_iter()
            .find(|win| [win.step, win.event.at.0].contains(&position));
        let win = win.ok_or(ReplayError::NotRecorded)?.event;
        let age = self.latest_time().saturating_sub(win.at.0);
        let window = Window {
            max_age: age + BEFORE_ELECTION,
            min_age: age.saturating_sub(AFTER_ELECTION),
        };
        let recording = match &self.0.recorded {
            Some(recorded) => recorded.excerpt(window),
            None => fetch(window).await?,
        };
        prepare(
            recording,
            ReplaySubject::Election { term: win.term.0 },
            window,
        )
    }

    /// Waits for the outcome of a fault or client request that has just been started, and prepares
    /// its replay. Returns `None` for a request that failed.
    pub async fn replay_action(&self, action: &SimAction) -> Option<Result<Replay, ReplayError>> {
        let started = browser_now();
        match action {
            SimAction::Request { client, .. } => self.wait_for_success(*client).await?,
            _ => self.wait_for_election(started).await,
        }
        sleep(SETTLE_TIME).await;
        let window = Window {
            max_age: browser_now() - started + REQUEST_DELAY,
            min_age: 0,
        };
        Some(fetch(window).await.and_then(|recording| {
            let subject = match action {
                SimAction::Request {
                    node,
                    op: Op::Get { .. },
                    ..
                } => ReplaySubject::Read { node: *node },
                SimAction::Request { op, .. } => ReplaySubject::Write {
                    index: find_write(&recording, &op.label()).ok_or(ReplayError::NotRecorded)?,
                },
                _ => ReplaySubject::Fault,
            };
            prepare(recording, subject, window)
        }))
    }

    /// Waits for the client's pending request, which has a timeout. Returns `None` unless it
    /// succeeded.
    async fn wait_for_success(&self, client: u64) -> Option<()> {
        loop {
            sleep(POLL_INTERVAL).await;
            let client = self
                .clients()
                .into_iter()
                .find(|other| other.id == client)?;
            if client.current.is_none() {
                return (client.done.last()?.outcome.as_deref() == Some("ok")).then_some(());
            }
        }
    }

    /// Waits until a node wins an election, or until terms stop rising. Pre-votes do not extend the wait,
    /// because a node without a quorum repeats them forever.
    async fn wait_for_election(&self, since: u64) {
        let latest = |is_kind: fn(&Kind) -> bool| {
            let events = self.notable_events(is_kind);
            let times = events.iter().map(|event| event.step);
            times.filter(|time| *time >= since).max()
        };
        while latest(is_win).is_none() {
            let campaign = latest(|kind| matches!(kind, Kind::StartedElection { .. }));
            let deadline = campaign.unwrap_or(since) + ELECTION_WAIT;
            if browser_now() >= deadline.min(since + MAX_ELECTION_WAIT) {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// The matching events of all nodes. Routine events are not searched.
    fn notable_events(&self, is_kind: fn(&Kind) -> bool) -> Vec<EventView> {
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

fn is_win(kind: &Kind) -> bool {
    matches!(kind, Kind::BecameLeader { .. })
}

async fn fetch(window: Window) -> Result<ClusterRecording, ReplayError> {
    http::fetch_history(Some(window))
        .await
        .ok_or(ReplayError::Unavailable)
}

fn prepare(
    mut recording: ClusterRecording,
    subject: ReplaySubject,
    window: Window,
) -> Result<Replay, ReplayError> {
    let age = window.max_age;
    recording.replay = Some(ReplayTarget { subject, age });
    Replay::new(recording)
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

//! Polls and changes a live cluster's ranges. The last ten minutes of responses are kept, so that
//! the Ranges view can follow the timeline into the past.

use super::facts::{Fact, MAX_FACTS};
use super::group::Group;
use super::{EntryCopy, Focus, Scene, Write};
use crate::base::browser::real_now;
use crate::base::text::{UserError, t};
use crate::model::action::Action;
use crate::model::narration::Line;
use crate::model::replicas::Replicas;
use crate::source::live::Live;
use crate::source::live::http::{RANGES, send};
use crate::source::live::requests::{Request, describe_problem};
use crate::source::live::stats::CachedStats;
use raftwerk_core::trace::{Kind, Role};
use raftwerk_sim::Op;
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::ranges::{KeyRange, MAIN, RangeChange, RangesView};
use raftwerk_wire::view::{ClusterView, NodeCondition, OperationView};
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use wasm_bindgen_futures::spawn_local;
use yew::Callback;

/// The minimum delay between a response and the next request, which is sent with the next update
/// of the live connection. Updates are 200 to 400 ms apart.
const POLL_DELAY_MS: f64 = 300.0;
/// One second in microseconds. The history keeps one response per second.
const SECOND: u64 = 1_000_000;
/// How long a response remains valid for times after it (microseconds).
const MAX_RESPONSE_AGE: u64 = 3 * SECOND;
const MAX_HISTORY_LEN: usize = 600;
/// How long a write stays on the stage (microseconds).
const OTHER_WRITE_SHOWN: u64 = SECOND;
const USER_WRITE_SHOWN: u64 = 5 * SECOND;

#[derive(Default)]
struct Responses {
    /// Responses and their times on the timeline clock, oldest first.
    history: VecDeque<(u64, Rc<RangesView>)>,
    /// The error of the last poll. Empty if it succeeded.
    poll_error: String,
    /// When to poll next, in milliseconds since page load. Infinite while a request is in flight.
    next_poll: f64,
    /// Other clients' recent writes. Each ID is the time at which the write was noticed.
    writes: Vec<Write>,
    /// The facts that the responses have revealed, with their times, oldest first.
    facts: Vec<(u64, Fact)>,
    /// The last term that each range has reported.
    terms: BTreeMap<GroupId, u64>,
    /// The replicas of the range whose logs are shown.
    replicas: Replicas,
}

/// The ranges of a live cluster, polled from its server.
#[derive(Default)]
pub struct Remote {
    responses: Rc<RefCell<Responses>>,
    pub focus: Focus,
    /// The user's latest request.
    pub request: Option<Op>,
    /// The connection to the range in focus. The app's own connection stays with `main`, which alone
    /// accepts faults.
    observed: Option<Live>,
}

impl Remote {
    /// The response that applies to the time being viewed.
    fn view(&self, live: &Live) -> Option<Rc<RangesView>> {
        // In the past, use a response from shortly before that time. At the present, use the latest
        // response, however old.
        let covers_now = |(at, _): &&(u64, _)| {
            live.is_following() || (*at..at + MAX_RESPONSE_AGE).contains(&live.now())
        };
        let responses = self.responses.borrow();
        let (_, view) = responses.history.iter().rfind(covers_now)?;
        Some(view.clone())
    }

    /// Whether the cluster has just reported that it has no range of this name.
    #[must_use]
    pub fn lacks(&self, live: &Live, name: &str) -> bool {
        let responses = self.responses.borrow();
        responses.history.back().is_some_and(|(at, view)| {
            // A node without a leader may not have caught up with the range map.
            live.latest_time() < at + MAX_RESPONSE_AGE
                && view.leader.is_some()
                && view.map.named(name).is_none()
        })
    }

    /// The scene at the time being viewed. `main` is the main group's view, and `logs` is that of the
    /// group in focus.
    #[must_use]
    pub fn scene(
        &self,
        live: &Live,
        main: &ClusterView,
        logs: &ClusterView,
        cached: &CachedStats,
    ) -> Scene {
        let responses = self.responses.borrow();
        let shows_present = live.is_following();
        let view = self.view(live);
        let status = match view {
            _ if shows_present => &responses.poll_error,
            Some(_) => "",
            None => t!("ranges.no-history"),
        };
        let view = view.unwrap_or_default();
        // Metrics have no history, so they are shown only for the present.
        let current_stats = cached
            .stats
            .as_ref()
            .filter(|_| shows_present && cached.age_if_stale().is_none());
        let nodes =
            view.nodes.iter().map(
                |node| match crate::model::nodes::condition(main, node.id.0) {
                    // The browser may lack the stream of a node that its peers hear from.
                    NodeCondition::Unknown if node.health.is_alive() => {
                        (node.id, NodeCondition::Up)
                    }
                    condition => (node.id, condition),
                },
            );
        let mut groups = Vec::from_iter(
            view.map
                .groups()
                .map(|range| range_group(&view, range, &main.cuts)),
        );
        groups.extend((!view.nodes.is_empty()).then(|| main_group(&view, main)));
        let selected = self.focus.resolve(&view.map);
        let request = self.latest_request(main);
        let is_recent =
            |write: &&Write| (write.id..write.id + OTHER_WRITE_SHOWN).contains(&live.now());
        let mut writes = Vec::from_iter(responses.writes.iter().filter(is_recent).cloned());
        if let Some((key, operation)) = &request
            && operation.mode.is_none()
            && operation
                .ended
                .is_none_or(|at| live.now() < at + USER_WRITE_SHOWN)
            && view.map.group_of(key.as_bytes()) == selected
        {
            writes.retain(|write| write.group != selected);
            writes.push(Write {
                id: operation.started,
                group: selected,
                key: Some(key.clone()),
                label: Some(operation.label.clone()),
                copies: EntryCopy::find(logs, &operation.label, 0),
            });
        }
        Scene {
            nodes: nodes.collect(),
            cuts: main.cuts.clone(),
            sides: main.groups.iter().map(|side| side.nodes.clone()).collect(),
            groups,
            selected,
            request,
            writes,
            view,
            status: status.to_string(),
            is_live: true,
            stats: current_stats.map_or_else(Vec::new, |metrics| metrics.ranges.clone()),
        }
    }

    fn latest_request(&self, main: &ClusterView) -> Option<(String, OperationView)> {
        let op = self.request.as_ref()?;
        let clients = main.clients.iter();
        let operations = clients.flat_map(|client| client.done.iter().chain(&client.current));
        let latest = operations.max_by_key(|operation| operation.started)?;
        (latest.label == op.label()).then(|| (op.key().to_string(), latest.clone()))
    }

    /// The logs of the range in focus at the time being viewed, or `None` if `main` is in focus.
    /// Connects to that range if necessary.
    pub fn logs(&mut self, live: &Live) -> Option<Rc<ClusterView>> {
        let view = self.view(live).unwrap_or_default();
        let range = Some(self.focus.name(&view.map).to_string()).filter(|name| name != MAIN);
        if self.observed.as_ref().and_then(Live::range) != range {
            // The polls redraw the view often enough.
            let connect = |name| Live::connect_with(Some(name), Callback::noop(), Callback::noop());
            self.observed = range.clone().map(connect);
        }
        let observed = self.observed.as_ref()?;
        let follow = if live.is_following() {
            Action::End
        } else {
            Action::SeekTime(live.now())
        };
        _ = observed.seek(&follow);
        // The connection knows nothing about the time before it was opened.
        if !live.is_following() && observed.now() != live.now() {
            return Some(Rc::default());
        }
        Some(self.replicas(range).view(Rc::new(observed.complete_view())))
    }

    /// Closes the connection that [`Remote::logs`] has opened.
    pub fn disconnect(&mut self) {
        self.observed = None;
    }

    /// The feed, newest first. Of the main group's own feed, it keeps the faults, the requests and the
    /// elections.
    #[must_use]
    pub fn lines(&self, live: &Live, mut lines: Vec<Line>) -> Vec<Line> {
        lines.retain_mut(|line| match line.event.as_ref().map(|view| &view.event) {
            Some(event) if matches!(event.kind, Kind::BecameLeader { .. }) => {
                let elected = Fact::Elected {
                    node: NodeId(event.node.0),
                    group: MAIN.to_string(),
                    term: event.term.0,
                };
                line.text = elected.text();
                true
            }
            event => event.is_none(),
        });
        let responses = self.responses.borrow();
        let facts = responses
            .facts
            .iter()
            .rev()
            .filter(|(at, _)| *at <= live.now());
        lines.extend(facts.map(|(at, fact)| fact.line(*at, *at)));
        lines.sort_by_key(|line| std::cmp::Reverse(line.time));
        lines.truncate(MAX_FACTS);
        lines
    }

    /// The replica-to-node mapping of a range, from the responses so far.
    #[must_use]
    pub fn replicas(&self, range: Option<String>) -> Replicas {
        let Responses {
            history, replicas, ..
        } = &mut *self.responses.borrow_mut();
        // When another range is shown, rebuild its mapping from all stored responses.
        if replicas.range() != range.as_deref() {
            *replicas = range.as_deref().map_or_default(Replicas::of);
            history
                .iter()
                .for_each(|(_, view)| replicas.record_map(&view.map));
        }
        let nodes = history.back().map_or(&[][..], |(_, view)| &view.nodes);
        let alive = nodes.iter().filter(|node| node.health.is_alive());
        replicas.reachable = alive.map(|node| node.id.0).collect();
        if let Some(range) = history
            .back()
            .and_then(|(_, view)| view.map.named(range.as_deref()?))
        {
            replicas.live_bounds = Some((range.from.clone(), range.to.clone()));
        }
        replicas.clone()
    }

    /// Polls when it is due. The response is announced as an update of `live`.
    pub fn poll(&self, live: &Live) {
        let mut responses = self.responses.borrow_mut();
        let shared = self.responses.clone();
        let live = live.clone();
        let now = real_now();
        if responses.next_poll <= now {
            // Do not poll again until this request has finished.
            responses.next_poll = f64::INFINITY;
            spawn_local(async move {
                // A response that does not parse suggests that the server is newer than this page.
                let view = request_ranges("GET", None).await.and_then(|body| {
                    serde_json::from_str(&body).map_err(|_| UserError::new("reload the page"))
                });
                let mut responses = shared.borrow_mut();
                responses.next_poll = real_now() + POLL_DELAY_MS;
                match view {
                    Ok(view) => responses.record(live.latest_time(), view),
                    Err(err) => responses.poll_error = t!("ranges.not-loaded", why = err),
                }
                drop(responses);
                live.request_render();
            });
        }
    }
}

/// A range's group, as its leader has reported it.
fn range_group(view: &RangesView, range: &KeyRange, cuts: &[(u64, u64)]) -> Group {
    let report = view.report(range.group);
    let voters = report.map(|report| report.voters.iter().map(|id| id.0).collect());
    let is_cut = |from, to| {
        let link = range.node_of(from).zip(range.node_of(ReplicaId(to)));
        link.is_some_and(|(from, to)| cuts.contains(&(from.0, to.0)))
    };
    let status = |replica| match report {
        Some(report) if report.replica.0 == replica => (Role::Leader, report.term),
        // A replica that the leader cannot reach may be in any term.
        Some(report) if !is_cut(report.replica, replica) => (Role::Follower, report.term),
        _ => (Role::Follower, 0),
    };
    Group::of_range(range, Vec::from_iter(voters), status)
}

fn main_group(view: &RangesView, main: &ClusterView) -> Group {
    let voters = view.nodes.iter().filter(|node| node.voter);
    let status = |node| {
        let card = main.nodes.iter().find(|card| card.id == node);
        match card.and_then(|card| {
            card.view
                .as_ref()
                .filter(|_| card.condition == NodeCondition::Up)
        }) {
            Some(state) => (state.role, state.term),
            None if view.leader == Some(NodeId(node)) => (Role::Leader, 0),
            None => (Role::Follower, 0),
        }
    };
    let nodes = view.nodes.iter().map(|node| node.id);
    Group::main(nodes, vec![voters.map(|node| node.id.0).collect()], status)
}

impl Responses {
    /// Adds a response to the history, with the facts and the writes that it reveals.
    fn record(&mut self, now: u64, view: RangesView) {
        self.poll_error.clear();
        self.replicas.record_map(&view.map);
        // The previous response, unless it is too old to compare with.
        let last = self
            .history
            .back()
            .filter(|(at, _)| now < at + MAX_RESPONSE_AGE)
            .cloned();
        let previous = last.as_ref().map(|(_, last)| last);
        let mut facts = previous.map_or_else(Vec::new, |last| {
            Fact::decisions(&view.map, last.map.generation)
        });
        self.writes
            .retain(|write| now < write.id + OTHER_WRITE_SHOWN);
        for range in view.map.groups() {
            let group = range.group;
            let Some(report) = view.report(group) else {
                continue;
            };
            let Some(node) = range.node_of(report.replica) else {
                continue;
            };
            let term = report.term;
            let known_term = self.terms.entry(group).or_default();
            if term > *known_term && previous.is_some() {
                facts.push(Fact::Elected {
                    node,
                    group: range.name.clone(),
                    term,
                });
            }
            *known_term = term.max(*known_term);
            // A revision that has grown means a committed write. The report does not say which key
            // was written, or which followers have it.
            let before = previous.and_then(|last| last.report(group));
            let is_drawn = self.writes.iter().any(|write| write.group == group);
            if !is_drawn
                && view.map.migration.is_none()
                && before.is_some_and(|before| report.revision > before.revision)
            {
                self.writes.push(Write {
                    id: now,
                    group,
                    key: None,
                    label: None,
                    copies: vec![EntryCopy {
                        node,
                        term,
                        is_committed: true,
                    }],
                });
            }
        }
        self.facts.extend(facts.into_iter().map(|fact| (now, fact)));
        self.facts
            .drain(..self.facts.len().saturating_sub(MAX_FACTS));
        // Keep only the newest response of each second.
        if last.is_some_and(|(at, _)| at / SECOND == now / SECOND) {
            self.history.pop_back();
        } else if self.history.len() == MAX_HISTORY_LEN {
            self.history.pop_front();
        }
        self.history.push_back((now, Rc::new(view)));
    }
}

/// Requests a change to the ranges. An error is shown as a toast.
pub fn change(change: &RangeChange, dispatch: Callback<Action>) {
    let body = serde_json::to_string(change).ok();
    spawn_local(async move {
        if let Err(err) = request_ranges("POST", body).await {
            dispatch.emit(Action::Toast(err.to_string()));
        }
    });
}

/// Sends a request to the server's ranges endpoint, and returns the response body.
async fn request_ranges(method: &'static str, body: Option<String>) -> Result<String, UserError> {
    let path = RANGES.to_string();
    let reply = send(&Request { method, path, body })
        .await
        .map_err(UserError::new)?;
    match reply.status {
        200..=299 => Ok(reply.body),
        _ => Err(UserError::new(describe_problem(&reply))),
    }
}

//! Polls and changes a live cluster's ranges. The last ten minutes of responses are kept, so that
//! the Ranges view can follow the timeline into the past.

use super::state::{AnimatedWrite, REPLICATION_TICKS, TICKS_TO_REACH_LEADER, animate_migration};
use crate::base::browser::real_now;
use crate::base::text::UserError;
use crate::model::action::Action;
use crate::model::replicas::Replicas;
use crate::source::live::Live;
use crate::source::live::http::{RANGES, send};
use crate::source::live::requests::{Request, describe_problem};
use crate::source::live::stats::CachedStats;
use crate::source::ranges::Scene;
use raftwerk_wire::ranges::{RangeChange, RangesView};
use raftwerk_wire::view::NodeCondition;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use wasm_bindgen_futures::spawn_local;
use yew::Callback;

/// The delay between a response and the next request.
const POLL_DELAY_MS: f64 = 400.0;
/// One second in microseconds. The history keeps one response per second.
const SECOND: u64 = 1_000_000;
/// How long a response remains valid for times after it (microseconds).
const MAX_RESPONSE_AGE: u64 = 3 * SECOND;
const MAX_HISTORY_LEN: usize = 600;
/// The interval at which write animations advance.
const ANIMATION_TICK_MS: u32 = 125;
const MAX_ANIMATED_WRITES: usize = 6;
const NO_DATA_MESSAGE: &str =
    "No data for this moment: range history is recorded only while this view is open.";

#[derive(Default)]
struct Responses {
    /// Responses and their times on the timeline clock, oldest first.
    history: VecDeque<(u64, Rc<RangesView>)>,
    /// The error of the last poll. Empty if it succeeded.
    poll_error: String,
    needs_redraw: bool,
    /// When to poll next, in milliseconds since page load. Infinite while a request is in flight.
    next_poll: f64,
    next_animation: f64,
    writes: Vec<AnimatedWrite>,
    /// The replicas of the range that the stage shows.
    replicas: Replicas,
}

/// The ranges of a live cluster, polled from its server.
#[derive(Default)]
pub struct Remote(Rc<RefCell<Responses>>);

impl Remote {
    /// The scene at the time being viewed.
    #[must_use]
    pub fn scene(&self, live: &Live, cached: &CachedStats) -> Scene {
        let responses = self.0.borrow();
        let now = live.now();
        let shows_present = live.is_following();
        // `now` is the time being viewed. In the past, use a response from shortly before that
        // time. At the present, use the latest response, however old.
        let covers_now =
            |(at, _): &&(u64, _)| shows_present || (*at..at + MAX_RESPONSE_AGE).contains(&now);
        let view = responses
            .history
            .iter()
            .rfind(covers_now)
            .map(|(_, view)| view.clone());
        let status = match view {
            _ if shows_present => &responses.poll_error,
            Some(_) => "",
            None => NO_DATA_MESSAGE,
        };
        let view = view.unwrap_or_default();
        // Metrics have no history, so they are shown only for the present.
        let current_stats = cached
            .stats
            .as_ref()
            .filter(|_| shows_present && cached.age_if_stale().is_none());
        // A live cluster does not report whether a node is running, crashed or frozen.
        let nodes = view
            .nodes
            .iter()
            .map(|node| (node.id, NodeCondition::Unknown));
        Scene {
            nodes: nodes.collect(),
            view,
            writes: if shows_present {
                responses.writes.clone()
            } else {
                Vec::new()
            },
            tick_ms: ANIMATION_TICK_MS,
            status: status.to_string(),
            is_live: true,
            stats: current_stats.map_or_else(Vec::new, |metrics| metrics.ranges.clone()),
            ..Scene::default()
        }
    }

    /// The replica-to-node mapping of a range, from the responses so far.
    #[must_use]
    pub fn replicas(&self, range: Option<String>) -> Replicas {
        let Responses {
            history, replicas, ..
        } = &mut *self.0.borrow_mut();
        // When another range is shown, rebuild its mapping from all stored responses.
        if replicas.range() != range.as_deref() {
            *replicas = range.as_deref().map(Replicas::of).unwrap_or_default();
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

    /// Polls and advances the animations when they are due. Returns whether a redraw is needed.
    pub fn frame(&self, live: &Live) -> bool {
        let mut responses = self.0.borrow_mut();
        let shared = self.0.clone();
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
                let responses = &mut *shared.borrow_mut();
                responses.needs_redraw = true;
                responses.next_poll = real_now() + POLL_DELAY_MS;
                match view {
                    Ok(view) => responses.record(live.latest_time(), view),
                    Err(err) => responses.poll_error = format!("Could not load the ranges: {err}"),
                }
            });
        }
        if responses.next_animation <= now && !responses.writes.is_empty() {
            responses.needs_redraw = true;
            responses.next_animation = now + f64::from(ANIMATION_TICK_MS);
            // Age the animated writes, and drop the finished ones. The server does not report when
            // a write is acknowledged, so use the moment when its animation reaches the leader.
            responses.writes.retain_mut(|write| {
                write.age += 1;
                write.acked_at =
                    (write.age >= TICKS_TO_REACH_LEADER).then_some(TICKS_TO_REACH_LEADER);
                write.age < TICKS_TO_REACH_LEADER + REPLICATION_TICKS
            });
        }
        std::mem::take(&mut responses.needs_redraw)
    }
}

impl Responses {
    /// Adds a response to the history, and starts animations for the writes that it reveals.
    fn record(&mut self, now: u64, view: RangesView) {
        self.poll_error.clear();
        self.replicas.record_map(&view.map);
        // The previous response, unless it is too old to compare with.
        let last = self
            .history
            .back()
            .filter(|(at, _)| now < at + MAX_RESPONSE_AGE)
            .cloned();
        // A range whose revision has grown was written to. The server does not say which key, so
        // the animation uses the range's first key.
        for range in &view.map.ranges {
            let revision = |view: &RangesView| Some(view.report(range.group)?.revision);
            let before = last.as_ref().and_then(|(_, last)| revision(last));
            let is_drawn = self.writes.iter().any(|write| write.key == range.from);
            let can_animate = !is_drawn && self.writes.len() < MAX_ANIMATED_WRITES;
            if can_animate && before.is_some() && revision(&view) > before {
                let key = range.from.clone();
                self.writes.push(AnimatedWrite {
                    key,
                    ..AnimatedWrite::default()
                });
            }
        }
        // Likewise, the first key of a migrating interval stands for all of its keys.
        if let Some(migration) = &view.map.migration {
            animate_migration(&mut self.writes, &view.map, &migration.from);
        }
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
        404 if method == "GET" => Err(UserError::new("this server does not support ranges")),
        _ => Err(UserError::new(describe_problem(&reply))),
    }
}

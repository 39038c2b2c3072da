//! The ranges of a live cluster: asks for them again and again, and for changes. The answers of the last
//! ten minutes are kept, so that the timeline of Live also moves this screen.

use super::Scene;
use super::state::{REACHES_LEADER_AGE, REPLICATION_TICKS, Write, animate_migration};
use crate::app::action::Action;
use crate::live::Live;
use crate::live::console::stats;
use crate::live::http::{RANGES, send};
use crate::live::requests::{Request, describe_problem};
use crate::playground::driver::real_now;
use crate::ranges::replicas::Replicas;
use raftwerk_wire::ranges::{RangeChange, RangesView};
use raftwerk_wire::view::NodeCondition;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use wasm_bindgen_futures::spawn_local;
use yew::Callback;

/// Between an answer and the next request (milliseconds).
const PAUSE: f64 = 400.0;
/// One answer is kept for each second, and it stands for at most so long (microseconds).
const SECOND: u64 = 1_000_000;
const STALE: u64 = 3 * SECOND;
const MOST_KEPT: usize = 600;
/// Writes move on this often (milliseconds), and so many are drawn at once.
const BEAT: u32 = 125;
const MOST_WRITES: usize = 6;
const NOT_SEEN: &str =
    "No data for this moment: range history is recorded only while this view is open.";

#[derive(Default)]
struct Responses {
    /// With their moments on the clock of Live, oldest first.
    history: VecDeque<(u64, Rc<RangesView>)>,
    /// Why the last one is old or missing; empty if it is not.
    problem: String,
    is_new: bool,
    /// When to ask again, and when the writes move on.
    due: f64,
    next_animation: f64,
    writes: Vec<Write>,
    /// Those of the range that is on the stage.
    replicas: Replicas,
}

#[derive(Default)]
pub struct Remote(Rc<RefCell<Responses>>);

impl Remote {
    /// What there is to see at the moment that Live shows.
    #[must_use]
    pub fn scene(&self, live: &Live) -> Scene {
        let (answers, now, follows) = (self.0.borrow(), live.now(), live.is_following());
        let fits = |(at, _): &&(u64, _)| follows || (*at..at + STALE).contains(&now);
        let view = answers
            .history
            .iter()
            .rfind(fits)
            .map(|(_, view)| view.clone());
        let status = match view {
            _ if follows => &answers.problem,
            Some(_) => "",
            None => NOT_SEEN,
        };
        let view = view.unwrap_or_default();
        let known = stats::poll(live);
        let measured = known
            .stats
            .as_ref()
            .filter(|_| follows && known.too_old().is_none());
        let unknown = view.nodes.iter().map(|it| (it.id, NodeCondition::Unknown));
        Scene {
            nodes: unknown.collect(),
            view,
            writes: if follows {
                answers.writes.clone()
            } else {
                Vec::new()
            },
            tick_ms: BEAT,
            status: status.to_string(),
            is_live: true,
            stats: measured.map_or_else(Vec::new, |all| all.ranges.clone()),
            ..Scene::default()
        }
    }

    /// The nodes of the replicas of a range, as far as the answers have shown them.
    #[must_use]
    pub fn replicas(&self, range: Option<String>) -> Replicas {
        let Responses {
            history: kept,
            replicas,
            ..
        } = &mut *self.0.borrow_mut();
        if replicas.range() != range.as_deref() {
            *replicas = range.as_deref().map(Replicas::of).unwrap_or_default();
            kept.iter().for_each(|(_, view)| replicas.learn(&view.map));
        }
        let nodes = kept.back().map_or(&[][..], |(_, view)| &view.nodes);
        let answering = nodes.iter().filter(|node| node.health.is_alive());
        replicas.reachable = answering.map(|node| node.id).collect();
        replicas.clone()
    }

    /// Asks if it is time. Returns whether there is something new to draw.
    pub fn frame(&self, live: &Live) -> bool {
        let (mut answers, shared, live) = (self.0.borrow_mut(), self.0.clone(), live.clone());
        let now = real_now();
        if answers.due <= now {
            answers.due = f64::INFINITY;
            spawn_local(async move {
                let view = ask("GET", None).await.and_then(|body| {
                    serde_json::from_str(&body).map_err(|_| "reload the page".to_string())
                });
                let answers = &mut *shared.borrow_mut();
                (answers.is_new, answers.due) = (true, real_now() + PAUSE);
                match view {
                    Ok(view) => answers.keep(live.latest_time(), view),
                    Err(why) => answers.problem = format!("Could not load the ranges: {why}"),
                }
            });
        }
        if answers.next_animation <= now && !answers.writes.is_empty() {
            (answers.is_new, answers.next_animation) = (true, now + f64::from(BEAT));
            answers.writes.retain_mut(|write| {
                write.age += 1;
                write.acked_at = (write.age >= REACHES_LEADER_AGE).then_some(REACHES_LEADER_AGE);
                write.age < REACHES_LEADER_AGE + REPLICATION_TICKS
            });
        }
        std::mem::take(&mut answers.is_new)
    }
}

impl Responses {
    fn keep(&mut self, now: u64, view: RangesView) {
        self.problem.clear();
        self.replicas.learn(&view.map);
        let last = self
            .history
            .back()
            .filter(|(at, _)| now < at + STALE)
            .cloned();
        // A range whose revision has grown was written to.
        for range in &view.map.ranges {
            let revision = |view: &RangesView| Some(view.report(range.group)?.revision);
            let before = last.as_ref().and_then(|(_, last)| revision(last));
            let is_drawn = self.writes.iter().any(|write| write.key == range.from);
            let has_room = !is_drawn && self.writes.len() < MOST_WRITES;
            if has_room && before.is_some() && revision(&view) > before {
                let key = range.from.clone();
                self.writes.push(Write {
                    key,
                    ..Write::default()
                });
            }
        }
        if let Some(state) = &view.map.migration {
            animate_migration(&mut self.writes, &view.map, &state.from);
        }
        if last.is_some_and(|(at, _)| at / SECOND == now / SECOND) {
            self.history.pop_back();
        } else if self.history.len() == MOST_KEPT {
            self.history.pop_front();
        }
        self.history.push_back((now, Rc::new(view)));
    }
}

/// Asks for a change; a refusal becomes a toast.
pub fn change(change: &RangeChange, act: Callback<Action>) {
    let body = serde_json::to_string(change).ok();
    spawn_local(async move {
        if let Err(why) = ask("POST", body).await {
            act.emit(Action::Toast(why));
        }
    });
}

async fn ask(method: &'static str, body: Option<String>) -> Result<String, String> {
    let path = RANGES.to_string();
    let reply = send(&Request { method, path, body }).await?;
    match reply.status {
        200..=299 => Ok(reply.body),
        404 if method == "GET" => Err("this server does not support ranges".to_string()),
        _ => Err(describe_problem(&reply)),
    }
}

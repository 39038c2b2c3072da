//! The Metrics tab of a live cluster.
//!
//! | Module | Role |
//! |---|---|
//! | `health` | The health problems that the server reports, and their remedies |
//! | `identity` | The cluster's name, user and health in the header |
//! | `other_nodes` | Continues on another node when the serving node dies |
//! | `sign_in` | Replaces the console after a login has ended |
//! | `charts` | Charts of the last few minutes |
//! | `tables` | Nodes, ranges, alarms and leases |
//! | `top` | The busiest clients and the largest folders |
//! | `failover_test` | Writes keys, kills the leader and verifies the writes |
//!
//! All responses have a bounded size, and the tab redraws at most twice a second.

mod charts;
pub mod failover_test;
pub mod health;
pub mod identity;
pub mod other_nodes;
pub mod sign_in;
mod tables;
mod top;

use crate::base::browser::real_now;
use crate::base::text::{language, t};
use crate::model::action::Action;
use crate::model::live::State;
use crate::source::live::stats::CachedStats;
use crate::source::live::timeline_data::LiveTimeline;
use raftwerk_wire::view::ClusterView;
use std::rc::Rc;
use top::TopTables;
use yew::prelude::*;

/// The minimum time between redraws that are not caused by user input.
const MIN_REDRAW_INTERVAL_MS: f64 = 500.0;

/// Props of [`Console`].
#[derive(Properties)]
pub struct ConsoleProps {
    /// The cluster at the time being viewed.
    pub view: Rc<ClusterView>,
    /// The nodes' conditions at that time.
    pub state: State,
    /// The timeline, whose span and marks the charts share.
    pub live_timeline: Rc<LiveTimeline>,
    /// The most recently polled metrics.
    pub stats: Rc<CachedStats>,
    pub dispatch: Callback<Action>,
}

/// Props never compare equal, so that Yew always calls [`Console::changed`], which throttles
/// redraws.
impl PartialEq for ConsoleProps {
    fn eq(&self, _: &ConsoleProps) -> bool {
        false
    }
}

/// The Metrics tab's charts and tables.
#[derive(Default)]
pub struct Console {
    last_drawn_ms: f64,
    /// The pointer's position, as a fraction of a chart's width.
    pointer: Option<f64>,
    /// The time span of the charts (microseconds). `None` is the whole timeline.
    span: Option<u64>,
}

pub enum Msg {
    Point(Option<f64>),
    Span(Option<u64>),
}

impl Component for Console {
    type Message = Msg;
    type Properties = ConsoleProps;

    fn create(_: &Context<Console>) -> Console {
        Console::default()
    }

    fn update(&mut self, _: &Context<Console>, msg: Msg) -> bool {
        match msg {
            Msg::Point(pointer) => self.pointer = pointer,
            Msg::Span(span) => self.span = span,
        }
        true
    }

    fn changed(&mut self, ctx: &Context<Console>, old: &ConsoleProps) -> bool {
        let new = &ctx.props().live_timeline;
        let old = &old.live_timeline;
        // Redraw at once after a seek, and throttle otherwise.
        (new.cursor, new.recorded_at) != (old.cursor, old.recorded_at)
            || real_now() - self.last_drawn_ms >= MIN_REDRAW_INTERVAL_MS
    }

    fn rendered(&mut self, _: &Context<Console>, _: bool) {
        self.last_drawn_ms = real_now();
    }

    fn view(&self, ctx: &Context<Console>) -> Html {
        let props = ctx.props();
        let metrics = props.stats.stats.as_ref();
        html! { <>
            if metrics.is_some() {
                { charts::charts_view(props, self, &ctx.link().callback(|msg: Msg| msg)) }
            }
            if let Some(note) = note(props) { <p id="figures-note" class="soft">{ note }</p> }
            { tables::nodes(props) }
            if let Some(metrics) = metrics {
                <div class="lists">
                    <TopTables lang={language()} dispatch={props.dispatch.clone()} />
                    { tables::lists(props, metrics) }
                </div>
            }
        </> }
    }
}

/// A notice if the metrics are missing, stale, or not from the time being viewed.
fn note(props: &ConsoleProps) -> Option<String> {
    let cached = &props.stats;
    if cached.stats.is_none() {
        return cached.error.clone();
    }
    if let Some(age) = cached.age_if_stale() {
        let reason = cached.error.as_deref().unwrap_or_default();
        return Some(t!("console.metrics_old", age, reason));
    }
    let cursor = props.live_timeline.cursor;
    cursor.map(|_| t!("console.metrics_current").to_string())
}

/// The address of a node's console. Addresses come from the cluster, so other schemes are not linked.
fn console_url(url: &str) -> Option<String> {
    let is_web = url.starts_with("http://") || url.starts_with("https://");
    is_web.then(|| url.to_string())
}

//! The Metrics tab of a live cluster.
//!
//! | file      | is                                                          |
//! |-----------|-------------------------------------------------------------|
//! | `stats` | what the nodes have measured, asked for once a second       |
//! | `health`  | the server's health problems and their remedies             |
//! | `charts`  | the last minutes as curves                                  |
//! | `tables`  | nodes, alarms, ranges, leases, watchers and users           |
//! | `failover_test`   | a little load, the death of the leader, and what came of it |
//!
//! All of it is drawn from answers of a limited size, at most twice a second.

mod charts;
pub mod failover_test;
pub mod health;
pub mod identity;
pub mod stats;
mod tables;

use crate::app::action::Action;
use crate::live::timeline_data::LiveTimeline;
use crate::playground::driver::real_now;
use crate::text::t;
use raftwerk_wire::metrics::NodeMetrics;
use raftwerk_wire::view::ClusterView;
use stats::CachedStats;
use std::rc::Rc;
use yew::prelude::*;

/// Shortest time between two draws that nobody has asked for (milliseconds).
const PAUSE: f64 = 500.0;

/// Props of [`Console`].
#[derive(Properties)]
pub struct ConsoleProps {
    /// The moment shown.
    pub view: Rc<ClusterView>,
    /// The last minutes.
    pub live_timeline: Rc<LiveTimeline>,
    /// What the nodes have measured.
    pub stats: Rc<CachedStats>,
    /// What to do.
    pub dispatch: Callback<Action>,
}

/// [`Console::changed`] decides whether to draw.
impl PartialEq for ConsoleProps {
    fn eq(&self, _: &ConsoleProps) -> bool {
        false
    }
}

/// Curves and tables.
#[derive(Default)]
pub struct Console {
    drawn: f64,
    /// The moment under the pointer, as a part of the width of a curve.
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
        let (new, old) = (&ctx.props().live_timeline, &old.live_timeline);
        (new.cursor, new.recorded_at) != (old.cursor, old.recorded_at)
            || real_now() - self.drawn >= PAUSE
    }

    fn rendered(&mut self, _: &Context<Console>, _: bool) {
        self.drawn = real_now();
    }

    fn view(&self, ctx: &Context<Console>) -> Html {
        let props = ctx.props();
        let figures = props.stats.stats.as_ref();
        html! { <>
            if figures.is_some() {
                { charts::charts_view(props, self, &ctx.link().callback(|msg: Msg| msg)) }
            }
            if let Some(note) = note(props) { <p id="figures-note" class="soft">{ note }</p> }
            { tables::nodes(props) }
            if let Some(figures) = figures { { tables::lists(props, figures) } }
        </> }
    }
}

/// What is missing, or is not of the moment shown.
fn note(props: &ConsoleProps) -> Option<String> {
    let known = &props.stats;
    let Some(figures) = &known.stats else {
        return known.error.clone();
    };
    if let Some(age) = known.too_old() {
        let reason = known.error.as_deref().unwrap_or_default();
        return Some(t!("console.metrics_old", age, reason));
    }
    if props.live_timeline.cursor.is_some() {
        return Some(t!("console.metrics_current").to_string());
    }
    let older = figures.nodes.iter().any(|node| node.older);
    older.then(|| t!("console.metrics_older").to_string())
}

/// The address of a node's console. Addresses come from the cluster, so other schemes are not linked.
fn console_url(node: &NodeMetrics) -> Option<String> {
    let is_web = node.url.starts_with("http://") || node.url.starts_with("https://");
    is_web.then(|| node.url.clone())
}

/// Links to the consoles of all nodes except `lost`.
///
/// The console cannot switch by itself: each node is another origin, with its own login.
pub fn other_consoles(known: &CachedStats, lost: u64) -> Option<Html> {
    let others = known
        .stats
        .as_ref()?
        .nodes
        .iter()
        .filter(|node| node.id != lost);
    let link = |node: &NodeMetrics| {
        Some(html! { <>{ " " }<a href={console_url(node)?}>{ format!("S{}", node.id) }</a></> })
    };
    let links = Vec::from_iter(others.filter_map(link));
    (!links.is_empty()).then(
        || html! { <span id="other-consoles">{ " " }{ t!("console.continue_on") }{ links }</span> },
    )
}

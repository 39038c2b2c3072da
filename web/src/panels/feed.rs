//! The feed: the narration as a list, newest first.

use crate::base::browser::find;
use crate::base::text::t;
use crate::model::action::{Action, ReplayAction};
use crate::model::cluster::Capabilities;
use crate::model::narration::Line;
use crate::panels::explanation::Causes;
use crate::panels::figure2::{citation, rule_text};
use crate::panels::panel::PanelProps;
use crate::widgets::sentence::emphasize_nodes;
use raftwerk_core::trace::Kind;
use raftwerk_wire::explain::explain;
use raftwerk_wire::view::EventView;
use std::rc::Rc;
use web_sys::{ScrollIntoViewOptions, ScrollLogicalPosition};
use yew::prelude::*;

#[derive(Properties, PartialEq)]
pub struct FeedProps {
    pub lines: Rc<Vec<Line>>,
    /// The positions of the results that have a replay.
    pub recorded_requests: Vec<u64>,
    /// The positions of the elections that have none.
    pub lost_elections: Vec<u64>,
    pub panel: PanelProps,
}

/// The line whose "Why?" is open.
#[derive(Clone, PartialEq)]
enum Subject {
    Event(u64),
    /// A line without a trace event, by its position and text.
    Sentence(u64, String),
}

impl Subject {
    fn of(line: &Line) -> Option<Subject> {
        match (&line.event, &line.reason) {
            (Some(event), _) => Some(Subject::Event(event.id)),
            (None, Some(_)) => Some(Subject::Sentence(line.position, line.text.clone())),
            (None, None) => None,
        }
    }
}

/// Clicking a sentence seeks to it. "Why?" shows its rule and the chain of events that led to it.
#[function_component]
pub fn NarrationFeed(props: &FeedProps) -> Html {
    let opened = use_state_eq(|| None::<Subject>);
    use_effect_with((*opened).clone(), |_| reveal_open_reason());
    let panel = &props.panel;
    let item = |(index, line): (usize, &Line)| {
        let is_newest = index == 0;
        let subject = Subject::of(line);
        let is_open = subject.is_some() && *opened == subject;
        let toggle = subject.map(|subject| {
            let opened = opened.clone();
            let dispatch = panel.dispatch.clone();
            move |_| {
                // Otherwise the explanation would scroll away while it is being read.
                dispatch.emit(Action::Play(false));
                opened.set((!is_open).then(|| subject.clone()));
            }
        });
        // The newest line shows its Figure 2 rule even before the user opens "Why?".
        html! {
            <li class={classes!(is_newest.then_some("newest"), line.is_fault.then_some("fault"))}>
                <button class="sentence" data-step={line.position.to_string()} title={t!("why.go_moment")}
                    onclick={panel.on_click(Action::Seek(line.position))}>
                    <time>{ panel.caps.timestamp(panel.view.now, line.time) }</time>
                    <span>{ emphasize_nodes(&line.text) }</span>
                </button>
                if let Some(replay) = replay_of(line, props) {
                    <button class="replay-election" onclick={panel.on_click(Action::Replay(replay))}>
                        { t!("replay.play") }</button>
                } else if let Some(onclick) = toggle {
                    <button class="ask-why" aria-expanded={is_open.to_string()} {onclick}>{ t!("narration.why") }</button>
                }
                if let Some(event) = line.event.as_ref().filter(|_| is_open || is_newest && line.rule.is_some()) {
                    <div class={classes!("reason", is_open.then_some("open"))}>
                        if line.steps.is_empty() { { rule(line, event, is_open) } }
                        { for line.steps.iter().map(|step| html! { <p>{ emphasize_nodes(&explain(&step.event).what) }</p> }) }
                        if is_open && line.steps.is_empty() { <div class="panel"><Causes event={event.clone()} panel={panel.clone()} /></div> }
                    </div>
                } else if let Some(reason) = line.reason.as_ref().filter(|_| is_open) {
                    <div class="reason open">
                        <p>{ emphasize_nodes(reason) }</p>
                        { for figure_rule(line) }
                    </div>
                }
            </li>
        }
    };
    html! {
        <section class="feed" aria-label={t!("panel.feed")}>
            if props.lines.is_empty() { <p class="soft">{ if panel.caps.is_live() { t!("events.none_live") } else { t!("events.none") } }</p> }
            <ol>{ for props.lines.iter().enumerate().map(item) }</ol>
        </section>
    }
}

/// On a phone, the answer to "Why?" opens below the fold.
fn reveal_open_reason() {
    if let Some(row) = find(".feed li:has(> .reason.open)") {
        let options = ScrollIntoViewOptions::new();
        options.set_block(ScrollLogicalPosition::Nearest);
        row.scroll_into_view_with_scroll_into_view_options(&options);
    }
}

/// The replay of a live election or request. Nodes record only the `main` Raft group, not the ranges.
fn replay_of(line: &Line, props: &FeedProps) -> Option<ReplayAction> {
    match &line.event {
        _ if props.panel.caps != Capabilities::LIVE => None,
        Some(_) if !line.steps.is_empty() || props.lost_elections.contains(&line.position) => None,
        Some(view) => matches!(view.event.kind, Kind::BecameLeader { .. })
            .then_some(ReplayAction::Election(line.position)),
        None => props
            .recorded_requests
            .contains(&line.position)
            .then_some(ReplayAction::Request(line.position)),
    }
}

/// The Figure 2 rule behind a line, or the event's general rule if the figure has none.
fn rule(line: &Line, event: &EventView, with_values: bool) -> Html {
    let explanation = explain(&event.event);
    html! { <>
        if let Some(rule) = figure_rule(line) {
            { rule }
        } else {
            <p>{ explanation.rule }</p>
        }
        if let Some(compared) = explanation.compared.filter(|_| with_values) { <p>{ compared }</p> }
    </> }
}

fn figure_rule(line: &Line) -> Option<Html> {
    let rule = &line.rule.as_ref()?.rule;
    let name = citation(rule)?;
    let text = rule_text(rule)?;
    Some(html! { <p><b>{ t!("narration.rule", name) }</b>{ " " }{ text }</p> })
}

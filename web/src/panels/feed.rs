//! The feed: one row per episode, newest first.

use crate::base::browser::find;
use crate::base::text::t;
use crate::model::action::Action;
use crate::model::narration::{Line, newest_step};
use crate::panels::explanation::Causes;
use crate::panels::figure2::{citation, rule_text};
use crate::panels::panel::PanelProps;
use crate::widgets::sentence::emphasize_nodes;
use raftwerk_wire::explain::explain;
use raftwerk_wire::view::EventView;
use std::rc::Rc;
use web_sys::{ScrollIntoViewOptions, ScrollLogicalPosition};
use yew::prelude::*;

#[derive(Properties, PartialEq)]
pub struct FeedProps {
    pub lines: Rc<Vec<Line>>,
    /// The position of a paused simulation.
    pub paused_at: Option<u64>,
    pub panel: PanelProps,
}

/// Identifies a line across renders.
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
    let rows = Rows {
        props,
        newest: newest_step(&props.lines),
        explained: use_state_eq(|| None),
        expanded: use_state_eq(Vec::new),
    };
    use_effect_with((*rows.explained).clone(), |_| reveal_open_reason());
    html! {
        <section class="feed" aria-label={t!("panel.feed")}>
            if props.lines.is_empty() { <p class="soft">{ if props.panel.caps.is_live() { t!("events.none_live") } else { t!("events.none") } }</p> }
            <ol>{ for props.lines.iter().enumerate().map(|(index, row)| rows.row(index, row)) }</ol>
        </section>
    }
}

struct Rows<'a> {
    props: &'a FeedProps,
    newest: Option<(usize, &'a Line)>,
    explained: UseStateHandle<Option<Subject>>,
    /// The episodes that show all of their steps, by their first step.
    expanded: UseStateHandle<Vec<Subject>>,
}

impl Rows<'_> {
    fn row(&self, index: usize, row: &Line) -> Html {
        let panel = &self.props.panel;
        let first = &row.sentences()[0];
        let id = Subject::Sentence(first.position, first.text.clone());
        // Step and Back also stop in a finished episode, and must show where.
        let is_current = self.newest.is_some_and(|(at, step)| {
            at == index && (row.is_running || self.props.paused_at == Some(step.position))
        });
        let is_expanded = self.expanded.contains(&id);
        let expanded = self.expanded.clone();
        let onclick = move |_| {
            let others = expanded.iter().filter(|other| **other != id).cloned();
            expanded.set(others.chain((!is_expanded).then(|| id.clone())).collect());
        };
        let replay = row.replay;
        // A step that repeats its row is hidden, so the row explains it.
        let last = row.steps.last().map(|step| step.position);
        let mut latest = row.steps.iter().filter(|step| Some(step.position) == last);
        let stands_for_step =
            is_current && !is_expanded && latest.any(|step| row.is_repeated_by(step));
        html! {
            <li class={classes!((index == 0).then_some("newest"), row.is_fault.then_some("fault"))}>
                <button class="sentence" data-step={row.position.to_string()} title={t!("why.go_moment")}
                    onclick={panel.on_click(Action::Seek(row.position))}>
                    <time>{ panel.caps.timestamp(panel.view.now, row.time) }</time>
                    <span>{ emphasize_nodes(&row.text) }</span>
                </button>
                <div class="row-actions">
                    if let Some(replay) = replay {
                        <button class="replay-election" onclick={panel.on_click(Action::Replay(replay))}>{ t!("replay.play") }</button>
                    }
                    if !row.steps.is_empty() {
                        if stands_for_step { { self.why_button(row) } }
                        <button class="show-steps" aria-expanded={is_expanded.to_string()} {onclick}>
                            if is_expanded { { t!("episode.hide_steps") } } else { { t!("episode.steps", count = row.steps.len()) } }
                        </button>
                    } else if replay.is_none() {
                        { self.why_button(row) }
                    }
                </div>
                if let Some(url) = &row.link {
                    <a href={url.clone()}>{ url.split('/').nth(2).unwrap_or(url) }</a>
                }
                if row.steps.is_empty() || stands_for_step {
                    { self.reason(row) }
                }
                if !row.steps.is_empty() && (is_expanded || is_current) {
                    <ol class={classes!("episode", (!is_expanded).then_some("following"))}>
                        { for row.steps.iter().map(|step| self.step(step, !is_expanded && row.is_repeated_by(step))) }
                    </ol>
                }
            </li>
        }
    }

    fn step(&self, step: &Line, is_hidden: bool) -> Html {
        let is_latest = self
            .newest
            .is_some_and(|(_, newest)| std::ptr::eq(newest, step));
        html! {
            <li class={classes!(is_latest.then_some("latest"), is_hidden.then_some("repeated"))}>
                <button class="sentence" data-step={step.position.to_string()} title={t!("why.go_moment")}
                    onclick={self.props.panel.on_click(Action::Seek(step.position))}>
                    <span>{ emphasize_nodes(&step.text) }</span>
                </button>
                if !is_hidden {
                    { self.why_button(step) }
                    { self.reason(step) }
                }
            </li>
        }
    }

    fn why_button(&self, line: &Line) -> Option<Html> {
        let subject = Subject::of(line)?;
        let is_open = self.explained.as_ref() == Some(&subject);
        let explained = self.explained.clone();
        let dispatch = self.props.panel.dispatch.clone();
        let onclick = move |_| {
            // Otherwise the explanation would scroll away while it is being read.
            dispatch.emit(Action::Play(false));
            explained.set((!is_open).then(|| subject.clone()));
        };
        Some(
            html! { <button class="ask-why" aria-expanded={is_open.to_string()} {onclick}>{ t!("narration.why") }</button> },
        )
    }

    /// The answer to "Why?", if it is open.
    fn reason(&self, line: &Line) -> Option<Html> {
        (*self.explained == Some(Subject::of(line)?)).then(|| html! {
            <div class="reason open">
                if let Some(event) = &line.event {
                    { rule(line, event) }
                    <div class="panel"><Causes event={event.clone()} panel={self.props.panel.clone()} /></div>
                } else if let Some(reason) = &line.reason {
                    <p>{ emphasize_nodes(reason) }</p>
                    { for figure_rule(line) }
                }
            </div>
        })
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

/// The Figure 2 rule behind a line, or the event's general rule if the figure has none.
fn rule(line: &Line, event: &EventView) -> Html {
    let explanation = explain(&event.event);
    html! { <>
        if let Some(rule) = figure_rule(line) {
            { rule }
        } else {
            <p>{ explanation.rule }</p>
        }
        if let Some(compared) = explanation.compared { <p>{ compared }</p> }
    </> }
}

fn figure_rule(line: &Line) -> Option<Html> {
    let rule = &line.rule.as_ref()?.rule;
    let name = citation(rule)?;
    let text = rule_text(rule)?;
    Some(html! { <p><b>{ t!("narration.rule", name) }</b>{ " " }{ text }</p> })
}

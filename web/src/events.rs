//! What happened, newest first: one sentence per event, under a heading per term. Heartbeats and
//! other routine are folded into a count; a click goes to the moment. A real cluster commits all the
//! time and reports only a sample of that, so there it is routine, too, and is not counted.

use crate::action::{Action, Selection};
use crate::live;
use crate::palette::term_class;
use crate::panel::PanelProps;
use crate::text::t;
use raftwerk_core::trace::{Cause, Kind, Timer};
use raftwerk_sim::{Action as SimAction, Landmark};
use raftwerk_wire::explain::explain;
use raftwerk_wire::past::{Worth, worth};
use raftwerk_wire::view::EventView;
use std::mem::discriminant;
use web_sys::HtmlSelectElement;
use yew::prelude::*;

/// Most lines shown.
const MOST_LINES: usize = 160;

/// One line of the list.
enum Line<'a> {
    Term(u64),
    Event(&'a EventView),
    Fault(&'a Landmark),
    Folded(usize),
}

/// Which events get a line.
#[derive(Clone, Copy, PartialEq)]
enum Shown {
    All,
    /// Routine is counted.
    Folded,
    /// Routine is left out, and so are earlier tries of a node that repeats itself.
    Notable,
}

/// The panel.
#[function_component]
pub fn Events(props: &PanelProps) -> Html {
    let only = use_state(|| None::<u64>);
    let all = use_state(|| false);
    let onnode = {
        let only = only.clone();
        Callback::from(move |event: yew::Event| {
            let select = event.target_unchecked_into::<HtmlSelectElement>();
            only.set(select.value().parse().ok());
        })
    };
    let onall = {
        let all = all.clone();
        Callback::from(move |_: yew::Event| all.set(!*all))
    };
    // Another run may not have this node.
    let known = |id: &u64| props.view.nodes.iter().any(|card| card.id == *id);
    let only = (*only).filter(known);
    let faults: &[Landmark] = if only.is_none() { &props.faults } else { &[] };
    let shown = match (*all, props.caps.reported) {
        (true, _) => Shown::All,
        (false, false) => Shown::Folded,
        (false, true) => Shown::Notable,
    };
    let lines = lines(&props.events, faults, only, shown);
    html! {
        <section class="events panel" aria-label={t!("events.events")}>
            <h2 class="visually-hidden">{ t!("events.events") }</h2>
            <div class="head">
                <label>{ t!("events.node") }{ " " }
                    <select id="events-node" onchange={onnode}>
                        <option value="" selected={only.is_none()}>{ t!("events.all") }</option>
                        { for props.view.nodes.iter().map(|card| html! {
                            <option value={card.id.to_string()} selected={only == Some(card.id)}>
                                { format!("S{}", card.id) }</option>
                        }) }
                    </select>
                </label>
                <label class="check">
                    <input type="checkbox" id="events-routine" checked={*all} onchange={onall} />
                    { t!("events.show_routine") }
                </label>
            </div>
            if lines.is_empty() {
                <p class="empty">{ empty(props) }</p>
            } else {
                { list(props, &lines) }
            }
        </section>
    }
}

fn empty(props: &PanelProps) -> &'static str {
    match (props.events.is_empty(), props.caps.reported) {
        (true, false) => t!("events.none"),
        (true, true) => t!("events.no_reports"),
        (false, false) => t!("events.no_recent_events_node"),
        (false, true) => t!("events.only_routine"),
    }
}

/// Newest first; a heading where the term of the events changes. Faults stand where they were
/// done, between what was before and what came of them.
fn lines<'a>(
    events: &'a [EventView],
    faults: &'a [Landmark],
    only: Option<u64>,
    shown: Shown,
) -> Vec<Line<'a>> {
    let mut lines: Vec<Line<'a>> = Vec::new();
    let mut term = None;
    let wanted = |event: &&EventView| only.is_none_or(|node| event.event.node.0 == node);
    let mut faults = faults.iter().rev().peekable();
    for event in events.iter().rev().filter(wanted) {
        if lines.len() >= MOST_LINES {
            break;
        }
        let repeats = |line: &Line| matches!(line, Line::Event(later) if is_repeated(event, later));
        if shown == Shown::Notable
            && (live::is_routine(&event.event.kind) || lines.iter().any(repeats))
        {
            continue;
        }
        if term != Some(event.event.term.0) {
            term = Some(event.event.term.0);
            lines.push(Line::Term(event.event.term.0));
        }
        while let Some(fault) = faults.next_if(|fault| fault.position > event.step) {
            lines.push(Line::Fault(fault));
        }
        if shown != Shown::Folded || !is_routine(event) {
            lines.push(Line::Event(event));
        } else if let Some(Line::Folded(count)) = lines.last_mut() {
            *count += 1;
        } else {
            lines.push(Line::Folded(1));
        }
    }
    // A calm cluster may have had nothing but routine before a fault.
    if shown == Shown::Notable && lines.len() < MOST_LINES && faults.peek().is_some() {
        if lines.is_empty() {
            lines.push(Line::Term(
                events.last().map_or(0, |last| last.event.term.0),
            ));
        }
        lines.extend(faults.map(Line::Fault));
    }
    lines
}

/// Whether a later event says the same again, as those of a node do that is cut off.
fn is_repeated(event: &EventView, later: &EventView) -> bool {
    let sort =
        |EventView { event, .. }: &EventView| (event.node, event.term, discriminant(&event.kind));
    worth(&event.event.kind) != Worth::Turn && sort(event) == sort(later)
}

/// What happens all the time and decides nothing.
fn is_routine(event: &EventView) -> bool {
    if event.event.kind.is_landmark() {
        return false;
    }
    let by_heartbeat = event.event.cause == Cause::Timer(Timer::Heartbeat);
    match &event.event.kind {
        Kind::AcceptedAppend { new, .. } => *new == 0,
        Kind::Persisted { .. }
        | Kind::HeldForDisk { .. }
        | Kind::Released { .. }
        | Kind::Matched { .. }
        | Kind::Applying { .. }
        | Kind::ChangedPace { .. }
        | Kind::Ignored { .. } => true,
        _ => by_heartbeat,
    }
}

fn list(props: &PanelProps, lines: &[Line<'_>]) -> Html {
    let mut groups: Vec<(u64, Vec<Html>)> = Vec::new();
    for (at, line) in lines.iter().enumerate() {
        let html = match line {
            Line::Term(term) => {
                groups.push((*term, Vec::new()));
                continue;
            }
            Line::Event(event) => one(props, event),
            Line::Fault(mark) => fault(props, mark),
            Line::Folded(count) => {
                let text = t!("events.folded", count);
                html! { <li key={format!("f{at}")} class="folded">{ text }</li> }
            }
        };
        if let Some((_, items)) = groups.last_mut() {
            items.push(html);
        }
    }
    let group = |(at, (term, items)): (usize, (u64, Vec<Html>))| {
        html! {
            <div key={at} class="term-group">
                <h3>
                    <i class={classes!("swatch", term_class(term))} />{ t!("events.term", term) }
                </h3>
                <ol>{ items }</ol>
            </div>
        }
    };
    html! { <>{ for groups.into_iter().enumerate().map(group) }</> }
}

fn one(props: &PanelProps, event: &EventView) -> Html {
    let act = props.act.clone();
    let (step, node) = (event.step, event.event.node.0);
    let landmark = event.event.kind.is_landmark();
    let time = when(props, event.event.at.0);
    let onclick = Callback::from(move |_: MouseEvent| {
        act.emit(Action::Seek(step));
        act.emit(Action::Select(Selection::Node(node)));
    });
    html! {
        <li key={event.id}>
            <button class={classes!("step", landmark.then_some("landmark"))} {onclick}
                data-step={step.to_string()}>
                <span>{ explain(&event.event).what }</span><span class="when">{ time }</span>
            </button>
        </li>
    }
}

/// A moment of the run, or how long ago it was on a real cluster.
pub fn when(props: &PanelProps, time: u64) -> String {
    props.caps.timestamp(props.view.now, time)
}

/// Something that was done to the run, and what it means where that is not plain.
fn fault(props: &PanelProps, mark: &Landmark) -> Html {
    let link = match mark.what {
        Some(SimAction::Clog { from, to } | SimAction::Unclog { from, to }) => {
            Some(Selection::Link(from, to))
        }
        _ => None,
    };
    let (act, step) = (props.act.clone(), mark.position);
    let onclick = Callback::from(move |_: MouseEvent| {
        act.emit(Action::Seek(step));
        if let Some(link) = link {
            act.emit(Action::Select(link));
        }
    });
    let meaning = mark.what.as_ref().and_then(SimAction::meaning);
    html! {
        <li key={format!("x{step}")}>
            <button class="step fault" {onclick} data-step={step.to_string()}>
                <span>{ sentence(&mark.text) }
                    if let Some(meaning) = meaning { <small>{ meaning }</small> }</span>
                <span class="when">{ when(props, mark.time) }</span>
            </button>
        </li>
    }
}

/// Words as a sentence.
pub fn sentence(words: &str) -> String {
    let mut rest = words.chars();
    let first = rest.next().map(|c| c.to_ascii_uppercase().to_string());
    format!("{}{}.", first.unwrap_or_default(), rest.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::trace::Event;
    use raftwerk_core::{Index, NodeId, Term, Time, WriteSeq};

    fn event(id: u64, node: u64, term: u64, kind: Kind) -> EventView {
        let (node, term) = (NodeId(node), Term(term));
        let event = Event {
            node,
            at: Time(id),
            term,
            cause: Cause::Boot,
            kind,
        };
        EventView {
            id,
            step: id,
            cause: None,
            event,
        }
    }

    #[test]
    fn routine_is_folded_and_terms_are_headed() {
        let disk = || Kind::Persisted {
            seq: WriteSeq(1),
            durable: Index(1),
        };
        let won = || Kind::BecameLeader {
            votes: vec![NodeId(1)],
        };
        let events = [
            event(1, 1, 1, won()),
            event(2, 1, 2, disk()),
            event(3, 2, 2, disk()),
        ];
        let shown = lines(&events, &[], None, Shown::Folded);
        assert!(matches!(
            shown.as_slice(),
            [
                Line::Term(2),
                Line::Folded(2),
                Line::Term(1),
                Line::Event(_)
            ]
        ));
        assert_eq!(lines(&events, &[], Some(2), Shown::All).len(), 2);
        let notable = lines(&events, &[], None, Shown::Notable);
        assert!(matches!(
            notable.as_slice(),
            [Line::Term(1), Line::Event(_)]
        ));
    }

    #[test]
    fn faults_stand_between_the_events() {
        let won = |id, term| {
            let votes = vec![NodeId(1)];
            event(id, 1, term, Kind::BecameLeader { votes })
        };
        let clog = SimAction::Clog { from: 1, to: 2 };
        let fault = Landmark {
            time: 2,
            position: 2,
            kind: raftwerk_sim::LandmarkKind::Fault,
            text: clog.to_string(),
            what: Some(clog),
        };
        let (events, faults) = ([won(1, 1), won(3, 2)], [fault]);
        let shown = lines(&events, &faults, None, Shown::Folded);
        assert!(matches!(
            shown.as_slice(),
            [
                Line::Term(2),
                Line::Event(_),
                Line::Term(1),
                Line::Fault(_),
                Line::Event(_)
            ]
        ));
        let alone = lines(&[], &faults, None, Shown::Notable);
        assert!(matches!(alone.as_slice(), [Line::Term(_), Line::Fault(_)]));
        assert_eq!(sentence(&faults[0].text), "S1 to S2 is clogged.");
    }
}

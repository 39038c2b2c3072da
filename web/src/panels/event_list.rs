//! The event list: one sentence per event, newest first, grouped by term. Clicking a line seeks to
//! it.
//!
//! Heartbeats and other routine events are collapsed into a count. A live cluster commits
//! constantly and reports only a sample of its commits, so those are routine too, and are omitted
//! without a count.

use crate::base::palette::term_class;
use crate::base::text::{sentence, t};
use crate::model::action::{Action, Selection};
use crate::panels::panel::PanelProps;
use crate::source::live;
use crate::widgets::dropdown::Dropdown;
use raftwerk_core::trace::{Cause, Kind, Timer};
use raftwerk_sim::{Action as SimAction, TimelineMarker};
use raftwerk_wire::explain::explain;
use raftwerk_wire::recording::{EventPriority, priority};
use raftwerk_wire::view::EventView;
use std::mem::discriminant;
use yew::prelude::*;

const MAX_LINES: usize = 160;

/// One line of the list.
enum Line<'a> {
    Term(u64),
    Event(&'a EventView),
    /// An injected fault.
    Fault(&'a TimelineMarker),
    /// The number of consecutive routine events that this line replaces.
    Collapsed(usize),
}

/// Which events get a line.
#[derive(Clone, Copy, PartialEq)]
enum Filter {
    All,
    /// Routine events are collapsed into a count.
    Collapsed,
    /// Routine events are omitted, and so are all but the last of a node's repeated attempts.
    Notable,
}

/// The event list, with its filters.
#[function_component]
pub fn Events(props: &PanelProps) -> Html {
    let node_filter = use_state(|| None::<u64>);
    let show_routine = use_state(|| false);
    let on_node_change = {
        let node_filter = node_filter.clone();
        Callback::from(move |node: String| node_filter.set(node.parse().ok()))
    };
    let on_routine_change = {
        let show_routine = show_routine.clone();
        Callback::from(move |_: yew::Event| show_routine.set(!*show_routine))
    };
    // The filtered node may not exist after switching to another run.
    let known = |id: &u64| props.view.nodes.iter().any(|card| card.id == *id);
    let node_filter = (*node_filter).filter(known);
    let faults: &[TimelineMarker] = if node_filter.is_none() {
        &props.faults
    } else {
        &[]
    };
    // A live cluster is too busy to count its routine events.
    let filter = match (*show_routine, props.caps.is_live()) {
        (true, _) => Filter::All,
        (false, false) => Filter::Collapsed,
        (false, true) => Filter::Notable,
    };
    let lines = lines(&props.events, faults, node_filter, filter);
    html! {
        <section class="events panel" aria-label={t!("events.events")}>
            <h2 class="visually-hidden">{ t!("events.events") }</h2>
            <div class="head">
                <label>{ t!("events.node") }{ " " }
                    <Dropdown id="events-node" options={props.node_options(t!("events.all"))} on_change={on_node_change}
                        current={node_filter.map_or_default(|id| id.to_string())} />
                </label>
                <label class="check">
                    <input type="checkbox" id="events-routine" checked={*show_routine} onchange={on_routine_change} />
                    { t!("events.show_routine") }
                </label>
            </div>
            if lines.is_empty() {
                <p class="empty">{ empty_message(props) }</p>
            } else {
                { list(props, &lines) }
            }
        </section>
    }
}

fn empty_message(props: &PanelProps) -> &'static str {
    match (props.events.is_empty(), props.caps.is_live()) {
        (true, false) => t!("events.none"),
        (true, true) => t!("events.no_reports"),
        (false, false) => t!("events.no_recent_events_node"),
        (false, true) => t!("events.only_routine"),
    }
}

/// Builds the list, newest first, with a heading wherever the first node enters a term. Each fault
/// appears between the events before it and its consequences.
fn lines<'a>(
    events: &'a [EventView],
    faults: &'a [TimelineMarker],
    node_filter: Option<u64>,
    filter: Filter,
) -> Vec<Line<'a>> {
    let mut lines: Vec<Line<'a>> = Vec::new();
    let mut heading_term = None;
    let wanted = |event: &&EventView| node_filter.is_none_or(|node| event.event.node.0 == node);
    let mut faults = faults.iter().rev().peekable();
    let with_newest_term = events.iter().filter(wanted).scan(0, |newest, event| {
        *newest = event.event.term.0.max(*newest);
        Some((event, *newest))
    });
    for (event, term) in Vec::from_iter(with_newest_term).into_iter().rev() {
        if lines.len() >= MAX_LINES {
            break;
        }
        let repeats = |line: &Line| matches!(line, Line::Event(later) if is_repeated(event, later));
        if filter == Filter::Notable
            && (live::is_routine(&event.event.kind) || lines.iter().any(repeats))
        {
            continue;
        }
        if heading_term != Some(term) {
            heading_term = Some(term);
            lines.push(Line::Term(term));
        }
        // Both lists run newest first, so first insert the faults that came after this event.
        while let Some(fault) = faults.next_if(|fault| fault.position > event.step) {
            lines.push(Line::Fault(fault));
        }
        if filter != Filter::Collapsed || !is_collapsible(event) {
            lines.push(Line::Event(event));
        } else if let Some(Line::Collapsed(count)) = lines.last_mut() {
            *count += 1;
        } else {
            lines.push(Line::Collapsed(1));
        }
    }
    // Append the faults that are older than every listed event. This happens in an idle cluster,
    // where all events before a fault were routine and so omitted.
    if filter == Filter::Notable && lines.len() < MAX_LINES && faults.peek().is_some() {
        if lines.is_empty() {
            lines.push(Line::Term(
                events.last().map_or(0, |last| last.event.term.0),
            ));
        }
        lines.extend(faults.map(Line::Fault));
    }
    lines
}

/// Whether `later` is the same kind of event as `event`, on the same node and in the same term. An
/// isolated node, for example, repeats its pre-vote. Milestones never count as repeats.
fn is_repeated(event: &EventView, later: &EventView) -> bool {
    let identity =
        |EventView { event, .. }: &EventView| (event.node, event.term, discriminant(&event.kind));
    priority(&event.event.kind) != EventPriority::Milestone && identity(event) == identity(later)
}

/// Whether a simulated event is routine: it is frequent and decides nothing, such as a heartbeat.
fn is_collapsible(event: &EventView) -> bool {
    if event.event.kind.is_landmark() {
        return false;
    }
    let by_heartbeat = event.event.cause == Cause::Timer(Timer::Heartbeat);
    match &event.event.kind {
        Kind::AcceptedAppend {
            new: new_entries, ..
        } => *new_entries == 0,
        // Disk and replication bookkeeping. `Released` sends a message that waited for an fsync, and
        // `ChangedPace` switches a follower between probing, replicating and snapshot transfer.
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

/// Renders the lines as one ordered list per term.
fn list(props: &PanelProps, lines: &[Line<'_>]) -> Html {
    let mut groups: Vec<(u64, Vec<Html>)> = Vec::new();
    for (index, line) in lines.iter().enumerate() {
        let html = match line {
            Line::Term(term) => {
                groups.push((*term, Vec::new()));
                continue;
            }
            Line::Event(event) => {
                event_item(props, event, groups.last().map_or(0, |(term, _)| *term))
            }
            Line::Fault(marker) => fault_item(props, marker),
            Line::Collapsed(count) => {
                let text = t!("events.folded", count);
                html! { <li key={format!("f{index}")} class="folded">{ text }</li> }
            }
        };
        if let Some((_, items)) = groups.last_mut() {
            items.push(html);
        }
    }
    let group = |(index, (term, items)): (usize, (u64, Vec<Html>))| {
        html! {
            <div key={index} class="term-group">
                <h3>
                    <i class={classes!("swatch", term_class(term))} />{ t!("events.term", term) }
                </h3>
                <ol>{ items }</ol>
            </div>
        }
    };
    html! { <>{ for groups.into_iter().enumerate().map(group) }</> }
}

fn event_item(props: &PanelProps, event: &EventView, heading_term: u64) -> Html {
    let dispatch = props.dispatch.clone();
    let step = event.step;
    let node = event.event.node.0;
    let term = event.event.term.0;
    let is_notable = event.event.kind.is_landmark();
    let time = format_event_time(props, event.event.at.0);
    let onclick = Callback::from(move |_: MouseEvent| {
        dispatch.emit(Action::Seek(step));
        dispatch.emit(Action::Select(Selection::Node(node)));
    });
    html! {
        <li key={event.id}>
            <button class={classes!("step", is_notable.then_some("landmark"))} {onclick}
                data-step={step.to_string()}>
                <span>{ explain(&event.event).what }
                    if term < heading_term { <small>{ t!("events.older_term", node, term) }</small> }</span>
                <span class="when">{ time }</span>
            </button>
        </li>
    }
}

/// Formats a simulated time, or an age on a live cluster.
pub fn format_event_time(props: &PanelProps, time: u64) -> String {
    props.caps.timestamp(props.view.now, time)
}

/// Renders an injected fault, with an explanation if it has one.
fn fault_item(props: &PanelProps, fault: &TimelineMarker) -> Html {
    let link = match fault.action {
        Some(SimAction::Clog { from, to } | SimAction::Unclog { from, to }) => {
            Some(Selection::Link(from, to))
        }
        _ => None,
    };
    let dispatch = props.dispatch.clone();
    let step = fault.position;
    let onclick = Callback::from(move |_: MouseEvent| {
        dispatch.emit(Action::Seek(step));
        if let Some(link) = link {
            dispatch.emit(Action::Select(link));
        }
    });
    let explanation = fault.action.as_ref().and_then(SimAction::explanation);
    html! {
        <li key={format!("x{step}")}>
            <button class="step fault" {onclick} data-step={step.to_string()}>
                <span>{ sentence(&fault.text) }
                    if let Some(explanation) = explanation { <small>{ explanation }</small> }</span>
                <span class="when">{ format_event_time(props, fault.time) }</span>
            </button>
        </li>
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::trace::Event;
    use raftwerk_core::{Index, NodeId, Term, Time, WriteSeq};

    fn event(id: u64, node: u64, term: u64, kind: Kind) -> EventView {
        let node = NodeId(node);
        let term = Term(term);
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
    fn routine_events_collapse_under_term_headings() {
        let persisted = || Kind::Persisted {
            seq: WriteSeq(1),
            durable: Index(1),
        };
        let elected = || Kind::BecameLeader {
            votes: vec![NodeId(1)],
        };
        // Arguments: event ID, node, term and kind.
        let events = [
            event(1, 1, 1, elected()),
            event(2, 1, 2, persisted()),
            event(3, 2, 2, persisted()),
        ];
        let listed = lines(&events, &[], None, Filter::Collapsed);
        assert!(matches!(
            listed.as_slice(),
            [
                Line::Term(2),
                Line::Collapsed(2),
                Line::Term(1),
                Line::Event(_)
            ]
        ));
        // Node 2 has one event, which is listed below its term heading.
        assert_eq!(lines(&events, &[], Some(2), Filter::All).len(), 2);
        let notable = lines(&events, &[], None, Filter::Notable);
        assert!(matches!(
            notable.as_slice(),
            [Line::Term(1), Line::Event(_)]
        ));
    }

    #[test]
    fn a_term_has_one_heading_while_some_nodes_lag() {
        let events = [(1, 1), (2, 2), (3, 1), (4, 2)]
            .map(|(node, term)| event(node, node, term, Kind::BecameLeader { votes: Vec::new() }));
        let headings = |node| {
            let listed = lines(&events, &[], node, Filter::All);
            Vec::from_iter(listed.iter().filter_map(|line| match line {
                Line::Term(term) => Some(*term),
                _ => None,
            }))
        };
        assert_eq!(headings(None), [2, 1]);
        assert_eq!(headings(Some(3)), [1]);
    }

    #[test]
    fn faults_are_interleaved_with_events() {
        let elected = |id, term| {
            let votes = vec![NodeId(1)];
            event(id, 1, term, Kind::BecameLeader { votes })
        };
        let clog = SimAction::Clog { from: 1, to: 2 };
        let fault = TimelineMarker {
            time: 2,
            position: 2,
            kind: raftwerk_sim::TimelineMarkerKind::Fault,
            text: clog.to_string(),
            action: Some(clog),
            nodes: Vec::new(),
        };
        // The fault at position 2 lies between the elections of term 1 and term 2, at steps 1 and
        // 3.
        let events = [elected(1, 1), elected(3, 2)];
        let faults = [fault];
        let listed = lines(&events, &faults, None, Filter::Collapsed);
        assert!(matches!(
            listed.as_slice(),
            [
                Line::Term(2),
                Line::Event(_),
                Line::Term(1),
                Line::Fault(_),
                Line::Event(_)
            ]
        ));
        let alone = lines(&[], &faults, None, Filter::Notable);
        assert!(matches!(alone.as_slice(), [Line::Term(_), Line::Fault(_)]));
        assert_eq!(sentence(&faults[0].text), "S1 to S2 is clogged.");
    }
}

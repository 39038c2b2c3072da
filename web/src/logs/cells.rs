//! The grid itself: ruler, names, cells in sight, and the marks between them.

use super::extent::{COMMAND, Extent};
use super::ghosts::Ghost;
use super::leader;
use crate::action::{Action, Selection};
use crate::look::{Look, Name, command, cut, is_housekeeping, value_tone};
use crate::membership;
use crate::palette::term_class;
use crate::panel::{PanelProps, coarse, source};
use crate::stage::node::CROWN;
use crate::text::t;
use raftwerk_core::trace::Role;
use raftwerk_wire::view::{ClusterView, EntryView, NodeCard, NodeCondition, NodeView};
use yew::prelude::*;

/// Width of the word in a snapshot, about.
const SNAPSHOT: f64 = 64.0;
/// Width of a letter of the ruler, about.
const LETTER: f64 = 6.6;
/// The same of a stored value, and the width of the mark of the next entry.
const BOLD_LETTER: f64 = 9.0;
const NEXT: f64 = 18.0;

/// The last of the entries that are no longer in the log of a node but in its snapshot, if everything
/// after it is shown.
pub fn in_snapshot(view: &NodeView) -> Option<u64> {
    let last = view.first.checked_sub(1).filter(|last| *last > 0)?;
    let is_next = view.log.entries.is_empty() || view.log.first_shown == view.first;
    (view.snapshot.is_some() && is_next).then_some(last)
}

/// A capsule in place of the entries that are in a snapshot.
fn snapshot(view: &NodeView, extent: Extent) -> Html {
    let (Some(last), Some(snapshot)) = (in_snapshot(view), view.snapshot) else {
        return html! {};
    };
    if last < extent.first {
        return html! {};
    }
    let (left, right) = (extent.x(extent.first), extent.end(last));
    let title = t!(
        "logs.snapshot_range",
        last,
        node = view.id,
        index = snapshot.last,
        term = snapshot.last_term
    );

    let wide = right - left > extent.unit * SNAPSHOT;
    html! {
        <span key="snapshot" class={classes!("snapshot", term_class(snapshot.last_term))} {title}
            style={format!("left:{left:.0}px;width:{:.0}px", right - left)}>
            if wide { { t!("inspector.snapshot") } }
        </span>
    }
}

/// The grid.
pub fn grid(props: &PanelProps, extent: Extent, sight: (f64, f64), ghosts: &[Ghost]) -> Html {
    let look = &props.look;
    // Large logs stand in the middle of their room, as the ring does.
    let spare = match extent.is_large() {
        true => ((sight.1 - extent.x(extent.last + 1) - extent.unit * after_cells(props)) / 2.0)
            .max(0.0)
            .floor(),
        false => 0.0,
    };
    let sight = (sight.0, sight.1 - spare);
    let committed = Some(props.view.committed).filter(|at| *at >= extent.first && look.commits);
    let cards = props.view.nodes.iter();
    let rows = cards.map(|card| row(props, card, extent, sight, ghosts));
    let width = extent.width(sight.1);
    let (unit, row, names) = (extent.unit, extent.row, extent.names());
    let style = format!(
        "margin-left:{spare:.0}px;width:{width:.0}px;--unit:{unit:.3};--row:{row}px;--names:{names:.0}px"
    );
    let column = |name: &Name| match name {
        Name::Index(index) if (extent.first..=extent.last).contains(index) => html! {
            <div class="column tone-index" data-index={index.to_string()} style={extent.place(*index)} />
        },
        _ => html! {},
    };
    html! {
        <div class={classes!("log-grid", extent.is_large().then_some("large"), look.details.then_some("marked"))} {style}>
            { ruler(extent, sight, committed, look) }
            <div>{ for look.lit.iter().map(column) }</div>
            <div>{ for rows }</div>
            if let Some(committed) = committed {
                <div class="commit-line" style={format!("left:{:.0}px", extent.end(committed) + 1.0)}
                    data-committed={committed.to_string()} />
            }
        </div>
    }
}

/// Width of what stands to the right of the last cell, about.
fn after_cells(props: &PanelProps) -> f64 {
    let views = props
        .view
        .nodes
        .iter()
        .filter_map(|card| card.view.as_ref());
    let texts = views.filter(|_| !props.look.values).map(stored);
    let letters = texts.map(|text| text.chars().count()).max().unwrap_or(0);
    let next = if props.look.details { NEXT } else { 0.0 };
    next + letters as f64 * BOLD_LETTER
}

/// Every fifth index has a label, and the last one if it has room: a cell is three digits wide.
fn is_labelled(index: u64, last: u64) -> bool {
    let cells = u64::from(last.max(1).ilog10() / 3 + 1);
    index.is_multiple_of(5) || (index == last && index % 5 >= cells)
}

fn ruler(extent: Extent, sight: (f64, f64), committed: Option<u64>, look: &Look) -> Html {
    let (from, to) = extent.window(sight);
    let (left, right) = (sight.0 + extent.names(), sight.0 + sight.1);
    let label = committed.map(|index| {
        let text = t!("logs.commit_line", index);
        let line = extent.end(index);
        let wide = extent.unit * (LETTER * text.len() as f64 + 12.0);
        // At the right edge the label stands before its line.
        let before = line + wide > right && line - wide > left;
        (text, line, before, wide)
    });
    // A number of which a part is covered would be read as another one.
    let is_whole = |index: u64| {
        let middle = (extent.x(index) + extent.end(index)) / 2.0;
        let half = extent.unit * LETTER * f64::from(index.max(1).ilog10() + 1) / 2.0;
        let beside = label.as_ref().filter(|_| !extent.is_large());
        let covered = beside.is_some_and(|(_, line, before, wide)| {
            let begins = if *before { line - wide } else { *line };
            middle + half > begins && middle - half < begins + wide
        });
        !covered && middle - half >= left && middle + half <= right
    };
    let named = |index: u64| look.names(&Name::Index(index));
    let labelled = |index: u64| to < 100 || is_labelled(index, extent.last);
    let tick = |index: u64| {
        html! {
            <span key={index} class={classes!("tick", named(index).then_some("named"))}
                style={extent.place(index)}>{ index }</span>
        }
    };
    let ticks = (from..=to).filter(|index| labelled(*index) && is_whole(*index));
    html! {
        <div class="log-ruler">
            <span class="log-name">{ t!("logs.index") }</span>
            <span>{ for ticks.map(tick) }</span>
            if let Some((text, line, before, _)) = &label {
                <span class={classes!("committed", before.then_some("before"))}
                    style={format!("left:{line:.0}px")}>{ text }</span>
            }
        </div>
    }
}

fn row(
    props: &PanelProps,
    card: &NodeCard,
    extent: Extent,
    sight: (f64, f64),
    ghosts: &[Ghost],
) -> Html {
    let window = extent.window(sight);
    let (id, look) = (card.id, &props.look);
    let down = match card.condition {
        NodeCondition::Crashed => Some("crashed"),
        NodeCondition::Unknown => Some("unknown"),
        NodeCondition::Frozen => Some("frozen"),
        NodeCondition::Up => None,
    };
    let selected = props.selection == Selection::Node(id);
    let ghosts = ghosts.iter().filter(|ghost| ghost.node == id);
    html! {
        <div key={id} class={classes!("log-row", down, selected.then_some("selected"))}
            data-row={id.to_string()}>
            { name(props, card) }
            if let Some(view) = &card.view {
                if props.caps.reported && extent.end(view.log.last) < sight.0 + extent.names() + 8.0 {
                    { earlier(card, view) }
                }
                { snapshot(view, extent) }
                { for view.log.entries.iter()
                    .filter(|entry| entry.index >= window.0 && entry.index <= window.1)
                    .map(|entry| cell(props, card, view, entry, extent)) }
                if look.details { { marks(props, card, view, extent) } }
                if !look.values { { values(view, extent) } }
            } else {
                <span class="nothing">{ t!("common.unknown") }</span>
            }
            { for ghosts.map(|ghost| html! {
                <span key={format!("g{}-{}", ghost.index, ghost.term)}
                    class={classes!("cell", "ghost",
                        if look.values { "tone-empty" } else { term_class(ghost.term) })}
                    title={t!("logs.removed", index = ghost.index, term = ghost.term)}
                    style={extent.place(ghost.index)}>
                    if !look.values { { ghost.term } }</span>
            }) }
        </div>
    }
}

/// Real nodes report at different moments, and a busy log grows by a screen in between. An empty row
/// would look like lost entries.
fn earlier(card: &NodeCard, view: &NodeView) -> Html {
    let (last, age) = (view.log.last, coarse(card.age));
    html! { <span class="earlier">{ t!("logs.last_report", last, age) }</span> }
}

/// What the applied entries have led to, while that is little: cells show only terms.
fn stored(view: &NodeView) -> String {
    if view.store.keys > 3 {
        return String::new();
    }
    let items = view.store.items.iter();
    let items: Vec<String> = items
        .map(|item| format!("{}={}", item.key, item.value))
        .collect();
    items.join(", ")
}

fn values(view: &NodeView, extent: Extent) -> Html {
    let text = stored(view);
    html! {
        if !text.is_empty() {
            <span class="values" style={format!("left:{:.0}px", extent.x(extent.last + 1) + 4.0)}>
                { text }</span>
        }
    }
}

fn name(props: &PanelProps, card: &NodeCard) -> Html {
    let (note, title) = match (&card.view, card.condition) {
        (_, NodeCondition::Crashed) if membership::outside(&props.view).contains(&card.id) => (
            t!("node.off").to_string(),
            t!("logs.not_running_not_member"),
        ),
        (_, NodeCondition::Crashed) => (t!("node.crashed").to_string(), t!("logs.not_running")),
        (_, NodeCondition::Frozen) => (t!("node.frozen").to_string(), t!("node.frozen")),
        (_, NodeCondition::Unknown) | (None, _) => {
            (t!("common.unknown").to_string(), t!("node.no_contact"))
        }
        (Some(view), _) if view.role == Role::Leader => {
            (t!("role.leader").to_string(), t!("role.leader"))
        }
        (Some(view), _) if view.role == Role::PreCandidate => {
            (t!("logs.pre_vote").to_string(), t!("logs.asks_pre_votes"))
        }
        (Some(view), _) if view.role != Role::Follower => {
            (t!("role.candidate").to_string(), t!("logs.asks_votes"))
        }
        (Some(_), _) => (String::new(), t!("role.follower")),
    };
    let title = match props.caps.reported {
        true => source(card),
        false => title.to_string(),
    };
    let leads = card.condition == NodeCondition::Up
        && card
            .view
            .as_ref()
            .is_some_and(|view| view.role == Role::Leader);
    let look = &props.look;
    let named = look.names(&Name::Node(card.id)) || leads && look.names(&Name::Leader);
    let figure = usize::try_from(card.id - 1).ok();
    let figure = figure.and_then(|at| props.names.get(at));
    let figure = figure.filter(|name| !name.is_empty());
    html! {
        <button class="log-name" tabindex="-1" {title}
            onclick={props.does(Action::Select(Selection::Node(card.id)))}>
            <b class={named.then(|| classes!("thing", look.tone(card)))}>{ format!("S{}", card.id) }
                if let Some(name) = figure { { format!(" ({name})") } }</b>
            if leads {
                <svg viewBox="-14 -11 28 18" aria-hidden="true"><path class="crown" d={CROWN} /></svg>
            }
            <small>{ note }</small>
        </button>
    }
}

/// Whether this entry is committed. A beginner need not learn who knows it, nor that a restart makes
/// a node forget it.
fn is_committed(cluster: &ClusterView, entry: &EntryView) -> bool {
    let nodes = cluster.nodes.iter().filter_map(|card| card.view.as_ref());
    let mut holders = nodes.filter(|node| node.log.entries.contains(entry));
    entry.term == 0
        || entry.index <= cluster.committed && 2 * holders.clone().count() > cluster.nodes.len()
        || holders.any(|node| node.commit >= entry.index)
}

fn cell(
    props: &PanelProps,
    card: &NodeCard,
    view: &NodeView,
    entry: &EntryView,
    extent: Extent,
) -> Html {
    let index = entry.index;
    let known = if props.look.details {
        index <= view.commit && card.condition != NodeCondition::Crashed
    } else {
        is_committed(&props.view, entry)
    };
    let unsynced = index > view.disk.durable;
    let here = Selection::Entry {
        node: card.id,
        index,
    };
    let look = &props.look;
    let text = command(entry).filter(|_| look.values);
    let replaces_lost = props.view.lost.as_ref().is_some_and(|lost| {
        lost.committed && lost.entry.index == index && lost.entry.term != entry.term
    });
    let is_value = text.is_some_and(|text| look.names_value(text));
    let terms = !look.values || look.terms && (text.is_some() || look.details || !look.faint);
    let named = is_value || !look.values && look.names(&Name::Term(entry.term));
    let class = classes!(
        "cell",
        match text {
            Some(text) => value_tone(text),
            None if terms => term_class(entry.term),
            None => "t0",
        },
        if known { "known" } else { "open" },
        (unsynced && look.commits).then_some("unsynced"),
        (look.faint && is_housekeeping(entry)).then_some("faint"),
        (entry.kind == "members" && look.details).then_some("members"),
        text.map(|_| "command"),
        (look.values && terms && text.is_none()).then_some("term-only"),
        replaces_lost.then_some("replaces-lost"),
        named.then_some("named"),
        (props.selection == here).then_some("selected"),
    );
    let state = match (known, unsynced) {
        (_, true) => t!("logs.not_disk_yet"),
        (true, _) if look.details => t!("logs.known_committed_here"),
        (false, _) if look.details => t!("logs.not_known_committed_here"),
        (true, _) => t!("inspector.committed"),
        (false, _) => t!("logs.not_committed_yet"),
    };
    let what = if is_housekeeping(entry) && entry.kind == "command" {
        t!("logs.session").to_string()
    } else if is_housekeeping(entry) {
        t!("logs.housekeeping_entry", entry = entry.text)
    } else {
        entry.text.clone()
    };
    let place = t!("logs.index_term", index, term = entry.term);
    let title = format!("{place}: {what}, {state}");
    html! {
        <span key={index} {class} {title} data-entry={index.to_string()}
            data-log={card.id.to_string()} data-term={entry.term.to_string()}
            style={extent.place(index)}>
            if let Some(text) = text {
                if terms { <small class={term_class(entry.term)}>{ entry.term }</small> }
                <span>{ cut(text, COMMAND) }</span>
            } else if terms {
                { entry.term }
            }
        </span>
    }
}

/// Below the cells: what is applied, and where the leader believes this node to be.
fn marks(props: &PanelProps, card: &NodeCard, view: &NodeView, extent: Extent) -> Html {
    let at = |index: u64| format!("left:{:.0}px", extent.x(index));

    let shown = |index: u64| index >= extent.first;
    let runs = card.condition != NodeCondition::Crashed;
    let leader = leader(props).filter(|leader| leader.id != card.id);
    let peer = leader.and_then(|leader| leader.peers.iter().find(|peer| peer.id == card.id));
    html! { <>
        if runs && view.applied > 0 && shown(view.applied) {
            <i key="applied" class="applied" style={at(view.applied)}
                title={t!("logs.last_applied", node = card.id, index = view.applied)} />
        }
        if let Some(peer) = peer {
            if peer.matched > 0 && shown(peer.matched) {
                <i key="match" class="match" style={at(peer.matched)}
                    title={t!("logs.match_index", node = card.id, index = peer.matched)} />
            }
            if shown(peer.next) {
                <i key="next" class="next" style={at(peer.next)}
                    title={t!("logs.next_index", node = card.id, index = peer.next)} />
            }
        }
    </> }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_labels_keep_their_distance() {
        assert!(is_labelled(101, 101) && is_labelled(12_345, 12_346));
        assert!(!is_labelled(12_346, 12_346) && is_labelled(12_347, 12_347));
    }
}

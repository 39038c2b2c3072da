//! The grid itself: ruler, names, cells in sight, and the marks between them.

use super::ghosts::Ghost;
use super::leader;
use crate::action::{Action, Mode, Selection};
use crate::membership;
use crate::palette::term_class;
use crate::panel::{PanelProps, source};
use raftwerk_core::trace::Role;
use raftwerk_wire::view::{ClusterView, EntryView, NodeCard, NodeCondition, NodeView};
use yew::prelude::*;

/// Width of the column of names, and without notes.
pub const NAME: f64 = 104.0;
const SHORT_NAME: f64 = 46.0;
/// From one index to the next.
const PITCH: f64 = 26.0;
/// Width of a cell.
const CELL: f64 = 22.0;
/// Height of a row and of the ruler, with what is around them.
const ROW: f64 = 38.0;
const RULER: f64 = 46.0;
/// Width of the word in a snapshot, about.
const SNAPSHOT: f64 = 64.0;
/// Width of the label at the commit line, about.
const COMMITTED: f64 = 90.0;
/// An audience sees no smaller cells than this many times the usual ones, and no larger ones.
const LARGE: (f64, f64) = (1.35, 2.4);
/// In a low frame they shrink this far before the logs are scrolled.
const SMALLEST: f64 = 0.8;
/// Cells drawn beyond what is in sight.
const MARGIN: u64 = 20;
/// Most positions the grid spans; browsers have a longest element.
const MOST_SPAN: u64 = 50_000;

/// The positions that the grid spans, and how large they are drawn.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Extent {
    /// First position with a place.
    pub first: u64,
    /// Last position in any log.
    pub last: u64,
    /// 1, or what fits for an audience.
    pub unit: f64,
    /// Width of the column of names, before it is enlarged.
    name: f64,
}

impl Extent {
    /// From the first entry that any node shows to the last.
    #[must_use]
    pub fn of(view: &ClusterView) -> Extent {
        let logs = || {
            view.nodes
                .iter()
                .filter_map(|card| card.view.as_ref())
                .map(|v| &v.log)
        };
        let last = logs().map(|log| log.last).max().unwrap_or(0).max(1);
        let begins = logs().filter(|log| !log.entries.is_empty());
        let begins = begins.map(|log| log.first_shown);
        // A snapshot needs one place to stand in.
        let nodes = view.nodes.iter().filter_map(|card| card.view.as_ref());
        let snapshots = nodes.filter_map(in_snapshot);
        let first = begins
            .chain(snapshots)
            .min()
            .unwrap_or(1)
            .max(1)
            .max(last.saturating_sub(MOST_SPAN));
        Extent {
            first,
            last,
            unit: 1.0,
            name: NAME,
        }
    }

    /// The same, as large as this many rows can be in a room of this width and height.
    #[must_use]
    pub fn enlarged(self, (width, height): (f64, f64), rows: usize) -> Extent {
        let columns = (self.last - self.first + 3) as f64;
        let wide = width / (SHORT_NAME + columns * PITCH);
        let high = height / (rows as f64 * ROW + RULER);
        let (least, most) = LARGE;
        Extent {
            unit: wide.max(least).min(high).clamp(SMALLEST, most),
            name: SHORT_NAME,
            ..self
        }
    }

    /// Whether it is drawn for an audience.
    fn is_large(self) -> bool {
        self.name < NAME
    }

    /// From one index to the next.
    #[must_use]
    pub fn pitch(self) -> f64 {
        self.unit * PITCH
    }

    /// Left edge of a position's cell.
    #[must_use]
    pub fn x(self, index: u64) -> f64 {
        let before = index.saturating_sub(self.first) as f64;
        self.unit * (self.name + before * PITCH + 4.0)
    }

    /// Right edge of a position's cell.
    fn end(self, index: u64) -> f64 {
        self.x(index) + self.unit * CELL
    }

    /// The positions to draw for what is in sight.
    #[must_use]
    pub fn window(self, (left, width): (f64, f64)) -> (u64, u64) {
        let names = self.unit * self.name;
        let at = |x: f64| ((x - names) / self.pitch()).max(0.0) as u64 + self.first;
        let from = at(left + names).saturating_sub(MARGIN).max(self.first);
        (from, (at(left + width) + MARGIN).min(self.last))
    }

    /// Width of all of it, with room on the right so that the newest can stand at 80%; without it,
    /// where everything fits.
    fn width(self, seen: f64) -> f64 {
        let all = self.x(self.last) + self.pitch();
        if self.is_large() && all <= seen {
            return seen;
        }
        all + (0.2 * seen).max(2.0 * self.pitch())
    }
}

/// The last of the entries that are no longer in the log of a node but in its snapshot, if everything
/// after it is shown.
fn in_snapshot(view: &NodeView) -> Option<u64> {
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
    let title = format!(
        "Entries 1\u{2013}{last} of S{} are in a snapshot up to {}, term {}",
        view.id, snapshot.last, snapshot.last_term
    );
    let wide = right - left > extent.unit * SNAPSHOT;
    html! {
        <span key="snapshot" class={classes!("snapshot", term_class(snapshot.last_term))} {title}
            style={format!("left:{left:.0}px;width:{:.0}px", right - left)}>
            if wide { { "snapshot" } }
        </span>
    }
}

/// The grid.
pub fn grid(props: &PanelProps, extent: Extent, sight: (f64, f64), ghosts: &[Ghost]) -> Html {
    let window = extent.window(sight);
    let committed = props.view.committed;
    let rows = props
        .view
        .nodes
        .iter()
        .map(|card| row(props, card, extent, window, ghosts));
    let line = extent.end(committed) + 1.0;
    let width = extent.width(sight.1);
    let style = format!("width:{width:.0}px;--unit:{:.3}", extent.unit);
    html! {
        <div class={classes!("log-grid", extent.is_large().then_some("large"))} {style}>
            { ruler(extent, window, committed, width) }
            { for rows }
            if committed >= extent.first {
                <div class="commit-line" style={format!("left:{line:.0}px")}
                    data-committed={committed.to_string()} />
            }
        </div>
    }
}

/// Every fifth index has a label, and the last one if it has room: a cell is three digits wide.
fn is_labelled(index: u64, last: u64) -> bool {
    let cells = u64::from(last.max(1).ilog10() / 3 + 1);
    index.is_multiple_of(5) || (index == last && index % 5 >= cells)
}

fn ruler(extent: Extent, (from, to): (u64, u64), committed: u64, width: f64) -> Html {
    let line = extent.end(committed);
    // At the right edge the label stands before its line.
    let before = line + extent.unit * COMMITTED > width;
    let marks = (from..=to).filter(|index| to < 100 || is_labelled(*index, extent.last));
    html! {
        <div class="log-ruler">
            <span class="log-name">
                if extent.first > 1 {
                    { format!("1\u{2013}{} not shown", extent.first - 1) }
                } else {
                    { "index" }
                }
            </span>
            { for marks.map(|index| html! {
                <span key={index} class="tick" style={format!("left:{:.0}px", extent.x(index))}>
                    { index }</span>
            }) }
            if committed >= extent.first {
                <span class={classes!("committed", before.then_some("before"))}
                    style={format!("left:{line:.0}px")}>
                    { format!("committed {committed}") }</span>
            }
        </div>
    }
}

fn row(
    props: &PanelProps,
    card: &NodeCard,
    extent: Extent,
    window: (u64, u64),
    ghosts: &[Ghost],
) -> Html {
    let id = card.id;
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
                { snapshot(view, extent) }
                { for view.log.entries.iter()
                    .filter(|entry| entry.index >= window.0 && entry.index <= window.1)
                    .map(|entry| cell(props, card, view, entry, extent)) }
                { marks(props, card, view, extent) }
                { values(view, extent) }
            } else {
                <span class="nothing">{ "unknown" }</span>
            }
            { for ghosts.map(|ghost| html! {
                <span key={format!("g{}-{}", ghost.index, ghost.term)}
                    class={classes!("cell", "ghost", term_class(ghost.term))}
                    title={format!("removed: {} of term {}", ghost.index, ghost.term)}
                    style={format!("left:{:.0}px", extent.x(ghost.index))}>{ ghost.term }</span>
            }) }
        </div>
    }
}

/// What the applied entries have led to, while that is little: cells show only terms.
fn values(view: &NodeView, extent: Extent) -> Html {
    if !(1..=3).contains(&view.store.keys) {
        return html! {};
    }
    let items = view.store.items.iter();
    let items: Vec<String> = items
        .map(|item| format!("{}={}", item.key, item.value))
        .collect();
    html! {
        <span class="values" style={format!("left:{:.0}px", extent.x(extent.last + 1) + 4.0)}>
            { items.join(", ") }</span>
    }
}

fn name(props: &PanelProps, card: &NodeCard) -> Html {
    let (note, title) = match (&card.view, card.condition) {
        (_, NodeCondition::Crashed) if membership::outside(&props.view).contains(&card.id) => {
            ("off".to_string(), "not running, and not a member")
        }
        (_, NodeCondition::Crashed) => ("crashed".to_string(), "not running"),
        (_, NodeCondition::Frozen) => ("frozen".to_string(), "frozen"),
        (_, NodeCondition::Unknown) | (None, _) => ("unknown".to_string(), "no contact"),
        (Some(view), _) if view.role == Role::Leader => ("leader".to_string(), "leader"),
        (Some(view), _) if view.role != Role::Follower => {
            ("candidate".to_string(), "asks for votes")
        }
        (Some(view), _) => (
            format!("{}/{}", view.commit, view.log.last),
            "commit index of last",
        ),
    };
    let title = match props.mode {
        Mode::Live => source(card),
        Mode::Playground => title.to_string(),
    };
    let figure = usize::try_from(card.id - 1).ok();
    let figure = figure.and_then(|at| props.names.get(at));
    let figure = figure.filter(|name| !name.is_empty());
    html! {
        <button class="log-name" tabindex="-1" {title}
            onclick={props.does(Action::Select(Selection::Node(card.id)))}>
            <b>{ format!("S{}", card.id) }
                if let Some(name) = figure { { format!(" ({name})") } }</b><small>{ note }</small>
        </button>
    }
}

fn cell(
    props: &PanelProps,
    card: &NodeCard,
    view: &NodeView,
    entry: &EntryView,
    extent: Extent,
) -> Html {
    let index = entry.index;
    let known = index <= view.commit && card.condition != NodeCondition::Crashed;
    let unsynced = index > view.disk.durable;
    let here = Selection::Entry {
        node: card.id,
        index,
    };
    let class = classes!(
        "cell",
        term_class(entry.term),
        if known { "known" } else { "open" },
        unsynced.then_some("unsynced"),
        (entry.kind != "command").then_some("plain"),
        (entry.kind == "members").then_some("members"),
        (props.selection == here).then_some("selected"),
    );
    let state = match (known, unsynced) {
        (_, true) => ", not on disk yet",
        (true, _) => ", known committed here",
        (false, _) => ", not known committed here",
    };
    let title = format!("{index}, term {}: {}{state}", entry.term, entry.text);
    html! {
        <span key={index} {class} {title} data-entry={index.to_string()}
            data-log={card.id.to_string()} data-term={entry.term.to_string()}
            style={format!("left:{:.0}px", extent.x(index))}>{ entry.term }</span>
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
                title={format!("S{} has applied up to {}", card.id, view.applied)} />
        }
        if let Some(peer) = peer {
            if peer.matched > 0 && shown(peer.matched) {
                <i key="match" class="match" style={at(peer.matched)}
                    title={format!("match: on the disk of S{} up to {}", card.id, peer.matched)} />
            }
            if shown(peer.next) {
                <i key="next" class="next" style={at(peer.next)}
                    title={format!("next: S{} gets {} next", card.id, peer.next)} />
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

    #[test]
    fn only_what_is_in_sight_is_drawn() {
        let extent = |last| Extent {
            first: 1,
            last,
            unit: 1.0,
            name: NAME,
        };
        let short = extent(3);
        let extent = extent(10_000);
        let (from, to) = extent.window((26_000.0, 900.0));
        assert!(to - from < 90, "{from} to {to}");
        assert!(from <= 1_000 && to >= 1_030, "{from} to {to}");
        assert_eq!(short.window((0.0, 900.0)), (1, 3));
    }

    #[test]
    fn a_room_sees_as_large_cells_as_fit() {
        let small = Extent {
            first: 1,
            last: 13,
            unit: 1.0,
            name: NAME,
        };
        let (width, height) = (680.0, 560.0);
        let large = small.enlarged((width, height), 7);
        assert!(large.unit > 1.5, "{}", large.unit);
        assert!(large.end(13) < width && large.width(width) <= width);
        assert!(large.unit * (7.0 * ROW + RULER) <= height);
        // A long log is scrolled, not shrunk.
        let long = Extent { last: 400, ..small };
        assert_eq!(long.enlarged((width, height), 7).unit, LARGE.0);
    }

    #[test]
    fn a_long_log_keeps_a_drawable_width() {
        let mut view = ClusterView::default();
        let mut node = NodeView::default();
        node.log.last = 9_000_000;
        node.log.first_shown = 1;
        node.log.entries = vec![EntryView {
            index: 9_000_000,
            term: 1,
            kind: "noop".into(),
            text: String::new(),
        }];
        view.nodes.push(NodeCard {
            id: 1,
            condition: NodeCondition::Up,
            view: Some(node),
            age: 0,
            last_event: None,
        });
        assert!(Extent::of(&view).width(900.0) < 1_400_000.0);
    }
}

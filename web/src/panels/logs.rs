//! Every node's log, aligned by index, with its commitIndex and the resulting state machine.
//!
//! Only the columns near the visible ones are rendered. The logs follow the newest entry until the
//! user scrolls. A hidden table gives screen readers the same information.

mod ghosts;
mod grid;
mod keyboard;
mod row;
mod summary;

pub use grid::compacted_through;

use crate::base::browser::real_now;
use crate::base::palette::term_class;
use crate::base::text::t;
use crate::model::action::{Action, Selection};
use crate::model::display::shorten_label;
use crate::model::entry::{self, CommittedLog};
use crate::model::narration::node_list;
use crate::model::nodes::leaders;
use crate::panels::panel::PanelProps;
use crate::widgets::size::{SizeWatch, use_size};
use ghosts::Ghosts;
use grid::Grid;
use raftwerk_sim::scenario::LogMark;
use raftwerk_wire::view::{ClusterView, EventView, LostEntry, SHOWN_KEYS};
use row::Rows;
use web_sys::Element;
use yew::prelude::*;

/// From this row height on, a cell has its term on a second line.
const TWO_LINE_MIN_HEIGHT: f64 = 36.0;
/// Below these column widths, a cell abbreviates its term, and then a large term hides the label.
const FULL_TERM_MIN_WIDTH: f64 = 50.0;
const LABEL_MIN_WIDTH: f64 = 34.0;

/// The Logs panel: one row per node, one column per log index.
#[function_component]
pub fn Logs(props: &PanelProps) -> Html {
    let frame = use_node_ref();
    let scroller = use_node_ref();
    let size = use_size(&frame);
    // The scroll offset that the user chose. `None` follows the newest entry.
    let user_offset = use_state_eq(|| None::<f64>);
    // Ghosts are entries that were just truncated. They stay visible for a short animation.
    let ghosts = use_mut_ref(Ghosts::default)
        .borrow_mut()
        .update(&props.view, real_now());
    let grid = Grid::new(&props.view, &props.display, props.caps, size);
    let end = grid.end_offset();
    // The panel scrolls itself to follow new entries, and that fires a scroll event too. `onscroll`
    // recognizes the event by this offset. It cannot use `end`, which may have moved by then.
    let auto_scroll_offset = use_mut_ref(|| 0);
    // Within half a column of the end, the logs follow the newest entry.
    let tolerance = grid.pitch / 2.0;
    // A wider panel or a shorter log can bring the end into view without any scroll event.
    let follows = user_offset.is_none_or(|offset| end - offset <= tolerance);
    let target_offset = use_mut_ref(|| None);
    *target_offset.borrow_mut() = follows.then_some(end.round() as i32);
    let follow = {
        let scroller = scroller.clone();
        let auto_scroll_offset = auto_scroll_offset.clone();
        move || {
            if let Some((element, left)) = scroller.cast::<Element>().zip(*target_offset.borrow()) {
                element.set_scroll_left(left);
                *auto_scroll_offset.borrow_mut() = element.scroll_left();
            }
        }
    };
    use_effect_with((end, size, follows), {
        let follow = follow.clone();
        let user_offset = user_offset.clone();
        move |(_, _, follows)| {
            if *follows {
                follow();
                user_offset.set(None);
            }
        }
    });
    // After a slow render, Yew lets the browser paint before it runs effects. That frame would show
    // the old scroll offset, where no columns are rendered any more.
    use_effect_with(scroller.clone(), move |scroller| {
        let columns = scroller
            .cast::<Element>()
            .and_then(|element| element.first_element_child());
        let watch = columns.and_then(|columns| SizeWatch::before_paint(&columns, follow));
        move || drop(watch)
    });
    let onscroll = {
        let user_offset = user_offset.clone();
        move |event: Event| {
            let element = event.target_unchecked_into::<Element>();
            let left = element.scroll_left();
            let is_by_user = user_offset.is_some() || left != *auto_scroll_offset.borrow();
            // Measure the element, because `end` is outdated when a resize makes the browser scroll.
            let remaining = element.scroll_width() - element.client_width() - left;
            let has_left_end = is_by_user && f64::from(remaining) > tolerance;
            user_offset.set(has_left_end.then_some(f64::from(left)));
        }
    };
    // nextIndex and matchIndex come from the selected leader, or else from the newest one.
    let leaders = leaders(&props.view);
    let selected = leaders
        .iter()
        .find(|node| props.selection == Selection::Node(node.id));
    let rows = Rows {
        props,
        grid,
        offset: user_offset.map_or(end, |offset| offset.min(end)),
        committed: CommittedLog::of(&props.view),
        leader: selected.or(leaders.first()).copied(),
        ghosts: if props.reduced_motion {
            Vec::new()
        } else {
            ghosts
        },
    };
    let display = &props.display;
    let cards = || props.view.nodes.iter();
    let fits_only_one_line = grid.row_height < TWO_LINE_MIN_HEIGHT;
    let hides_labels = display.large_terms && (grid.pitch < LABEL_MIN_WIDTH || fits_only_one_line);
    let class = classes!(
        "logs",
        props.large.then_some("large"),
        display.large_terms.then_some("by-term"),
        (props.reduced_motion || props.caps.is_live()).then_some("still"),
        fits_only_one_line.then_some("one-line"),
        (grid.pitch < FULL_TERM_MIN_WIDTH).then_some("short-term"),
        hides_labels.then_some("term-only"),
    );
    let style = format!(
        "--pitch:{:.3}px;--row:{}px;--scale:{:.2};--columns:{};--visible:{};--rows:{}",
        grid.pitch,
        grid.row_height,
        grid.scale,
        grid.columns(),
        grid.visible,
        props.view.nodes.len()
    );
    let lost = props.view.lost.as_ref();
    let lost = lost.map(|lost| lost_note(lost, &props.events));
    let jump_to_latest = (!follows).then(|| {
        let user_offset = user_offset.clone();
        html! { <button id="logs-latest" onclick={move |_| user_offset.set(None)}>{ t!("logs.jump_latest") }</button> }
    });
    let has_room = lost.is_none() && jump_to_latest.is_none();
    let note = (is_introductory(props) && has_room && shows_no_op(&props.view, grid.visible))
        .then(|| html! { <span class="logs-note">{ t!("logs.no_op_note") }</span> });
    let title = if display.is_local {
        t!("be.your_log")
    } else {
        t!("logs.logs")
    };
    html! {
        <section {class} {style} role="group" aria-label={t!("logs.logs")} lang={display.lang}>
            if !props.large { <div class="logs-head"><h2>{ title }</h2>{ note }{ lost.clone() }{ jump_to_latest }</div> }
            <div class="log-table">
                <div class="log-names"><span class="log-ruler" />{ Html::from_iter(cards().map(|card| rows.name(card))) }</div>
                <div class="log-frame" ref={frame}>
                    <div class="log-scroll" ref={scroller} {onscroll} tabindex="0" role="application"
                        aria-label={t!("logs.logs_arrow_keys_move")} onclick={select_entry(props)} onkeydown={keyboard::onkeydown(props)}>
                        <div class="log-grid">{ rows.ruler() }{ Html::from_iter(cards().map(|card| rows.entries(card))) }</div>
                    </div>
                </div>
                if shows_state(props) {
                    <div class="log-states">
                        <span class="log-ruler">{ t!("logs.state") }</span>{ Html::from_iter(cards().map(|card| rows.state(card))) }
                    </div>
                }
            </div>
            if let Some(lost) = lost.clone().filter(|_| props.large) { { lost } }
            // The story's figures have no room for both, and draw no mark that needs the legend.
            if !props.large || lost.is_none() || display.commits { { legend(props) } }
            { summary::table(&props.view) }
        </section>
    }
}

/// Whether the reader may be on the playground's guided path, where no caption has introduced the
/// paper's terms.
fn is_introductory(props: &PanelProps) -> bool {
    let display = &props.display;
    display.suggestions && !display.is_lesson && !display.details && !props.caps.is_live()
}

/// Whether a log has a no-op among its last `count` entries.
fn shows_no_op(view: &ClusterView, count: u64) -> bool {
    let nodes = view.nodes.iter().filter_map(|card| card.view.as_ref());
    nodes
        .flat_map(|node| node.log.entries.iter().rev().take(count as usize))
        .any(|entry| entry.kind == "noop")
}

/// Whether there is a column with each node's most recently modified key.
fn shows_state(props: &PanelProps) -> bool {
    if props.caps.is_live() {
        lists_every_key(&props.view)
    } else {
        // A lesson that hides its clients uses writes only to fill the logs, so the values do not
        // matter.
        props.display.clients
    }
}

/// Whether the view has keys, and omits none for lack of space. Real nodes report only their first
/// keys, so the newest of a larger store is unknown. A replay may have been saved without keys.
fn lists_every_key(view: &ClusterView) -> bool {
    let nodes = view.nodes.iter().filter_map(|card| card.view.as_ref());
    let mut stores = nodes.map(|node| &node.store);
    stores.clone().all(|store| store.keys <= SHOWN_KEYS)
        && stores.any(|store| !store.items.is_empty())
}

/// A single click handler for all cells, which identifies the entry from its data attributes.
fn select_entry(props: &PanelProps) -> Callback<MouseEvent> {
    let dispatch = props.dispatch.clone();
    let entry = |event: MouseEvent| {
        let cell = event
            .target_dyn_into::<Element>()?
            .closest("[data-entry]")
            .ok()??;
        let number = |name: &str| cell.get_attribute(name)?.parse().ok();
        let node = number("data-log")?;
        let index = number("data-entry")?;
        Some(Selection::Entry { node, index })
    };
    Callback::from(move |event| {
        if let Some(selection) = entry(event) {
            dispatch.emit(Action::Select(selection));
        }
    })
}

fn legend(props: &PanelProps) -> Html {
    let display = &props.display;
    let item = |class: &'static str, text: &str| html! { <span><i {class} />{ text }</span> };
    // A row shows what its node knows, unless a lesson hides commitIndex.
    let dashed = if display.commits {
        t!("logs.not_known_committed")
    } else {
        t!("logs.not_committed")
    };
    let bar = if is_introductory(props) {
        t!("logs.last_committed")
    } else {
        "commitIndex"
    };
    // The legend uses the color of the newest entry's term. It avoids term 0, whose color is gray.
    let nodes = props
        .view
        .nodes
        .iter()
        .filter_map(|card| card.view.as_ref());
    let term = nodes.map(|node| node.log.last_term).fold(1, u64::max);
    html! {
        <div class={classes!("legend", term_class(term))} aria-hidden="true">
            { item("key committed", t!("logs.committed")) }
            { item("key", dashed) }
            if !display.is_local { { item("key conflict", t!("logs.conflict")) } }
            if display.commits { { item("commit-index", bar) } }
            { for display.marks.iter().map(|mark| match mark {
                LogMark::Unsynced => item("wavy", t!("logs.not_disk")),
                LogMark::Applied => item("marker applied", "lastApplied"),
                LogMark::Progress => html! { <>{ item("marker match", "matchIndex") }{ item("marker next", "nextIndex") }</> },
            }) }
        </div>
    }
}

/// An overwritten entry, struck out. Without it, repaired logs would show no sign of the loss.
fn lost_note(lost: &LostEntry, events: &[EventView]) -> Html {
    let index = lost.entry.index;
    let nodes = entry::deleted_by(&lost.entry, events.iter());
    let note = if lost.committed {
        t!("logs.lost").to_string()
    } else if nodes.is_empty() {
        t!("logs.discarded").to_string()
    } else {
        t!("logs.discarded_by", nodes = node_list(&nodes))
    };
    html! {
        <p class="lost-write" data-committed={lost.committed.to_string()}>
            { t!("logs.lost_entry", index) }{ " " }
            <s translate="no">{ shorten_label(entry::label(&lost.entry), 12) }</s>{ " " }{ note }
        </p>
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::entry;
    use raftwerk_wire::view::{ItemView, NodeView};

    #[test]
    fn live_state_needs_a_complete_list_of_keys() {
        let lists = |keys, listed| {
            let mut node = NodeView::default();
            node.store.keys = keys;
            node.store.items = vec![ItemView::default(); listed];
            lists_every_key(&ClusterView {
                nodes: vec![entry::tests::running(node)],
                ..ClusterView::default()
            })
        };
        assert!(lists(3, 3));
        assert!(!lists(SHOWN_KEYS + 1, SHOWN_KEYS));
        assert!(!lists(3, 0));
    }

    #[test]
    fn no_op_is_explained_until_it_scrolls_away() {
        let mut card = entry::tests::node(1, 4, &[1, 1, 1, 1]);
        card.view.as_mut().unwrap().log.entries[1].kind = "noop".to_string();
        let view = ClusterView {
            nodes: vec![card],
            ..ClusterView::default()
        };
        assert!(shows_no_op(&view, 3));
        assert!(!shows_no_op(&view, 2));
    }
}

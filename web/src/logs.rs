//! All logs aligned by index: what each node has, what it knows to be committed, what it has
//! applied, and what is not on its disk yet.
//!
//! Only the cells in sight (and 20 more on each side) exist. The newest entry stays at 80% of the
//! width until a person scrolls. Everything drawn is in the picture; a table says the same to
//! screen readers.

mod cells;
mod extent;
mod ghosts;
mod keyboard;
mod summary;

use crate::action::{Action, Selection};
use crate::look::{command, cut};
use crate::panel::PanelProps;
use crate::size::use_size;
use crate::text::t;
use extent::Extent;
use ghosts::Ghosts;
use raftwerk_core::trace::Role;
use raftwerk_wire::view::{LostEntry, NodeCondition, NodeView};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use wasm_bindgen::JsCast;
use web_sys::HtmlElement;
use yew::prelude::*;

/// Where the newest entry stays, as a part of the width.
const NEWEST_AT: f64 = 0.8;
/// A ghost of a removed entry stays this long (milliseconds).
const GHOST: u32 = 1_500;
/// The height of the note about a lost write, where there is no legend for it to replace (pixels).
const LOST_NOTE: f64 = 30.0;

/// What part of the logs is in sight (CSS pixels).
#[derive(Clone, Copy, Debug, PartialEq)]
struct Sight {
    left: f64,
    width: f64,
}

/// Removed entries, which fade; with reduced motion they stay until the next picture.
#[hook]
fn use_ghosts(props: &PanelProps) -> Rc<RefCell<Ghosts>> {
    let ghosts = use_mut_ref(Ghosts::default);
    let faded = use_force_update();
    let stamp = ghosts
        .borrow_mut()
        .look(&props.view, crate::driver::real_now());
    let calm = props.calm;
    use_effect_with(stamp, move |stamp| {
        let timer = (!calm && *stamp > 0)
            .then(|| gloo_timers::callback::Timeout::new(GHOST, move || faded.force_update()));
        move || drop(timer)
    });
    ghosts
}

/// Scrolling stops following, until the newest entry is in sight again.
fn scrolled(
    sight: &UseStateHandle<Sight>,
    following: &UseStateHandle<bool>,
    placed: &Rc<RefCell<Cell<f64>>>,
    pitch: f64,
) -> Callback<yew::Event> {
    let (sight, following, placed) = (sight.clone(), following.clone(), placed.clone());
    Callback::from(move |event: yew::Event| {
        let target = event.target();
        let Some(element) = target.and_then(|t| t.dyn_into::<HtmlElement>().ok()) else {
            return;
        };
        let now = seen(&element);
        let is_by_hand = (now.left - placed.borrow().get()).abs() > 2.0;
        if now != *sight && (is_by_hand || !*following) {
            sight.set(now);
        }
        if is_by_hand {
            let rest = f64::from(element.scroll_width()) - now.left - now.width;
            following.set(rest < pitch);
        }
    })
}

/// The panel.
#[function_component]
pub fn Logs(props: &PanelProps) -> Html {
    let scroller = use_node_ref();
    let sight = use_state(|| Sight {
        left: 0.0,
        width: 900.0,
    });
    let following = use_state(|| true);
    let placed = use_mut_ref(|| Cell::new(-1.0_f64));
    let frame = use_node_ref();
    let room = use_size(&frame);
    let mut extent = Extent::of(&props.view, &props.look);
    if props.large {
        let note = if props.view.lost.is_some() && props.look.details {
            LOST_NOTE
        } else {
            0.0
        };
        extent = extent.enlarged(
            (room.0, room.1 - note),
            props.view.nodes.len(),
            !props.names.is_empty(),
        );
    }
    let ghosts = use_ghosts(props);
    {
        let (scroller, sight, placed) = (scroller.clone(), sight.clone(), placed.clone());
        use_effect_with((extent, *following, room), move |(extent, following, _)| {
            if let Some(element) = scroller.cast::<HtmlElement>() {
                place(&element, *extent, *following, &placed.borrow(), &sight);
            }
        });
    }
    let onscroll = scrolled(&sight, &following, &placed, extent.pitch());
    let jump = {
        let following = following.clone();
        Callback::from(move |_: MouseEvent| following.set(true))
    };
    let visible = ghosts
        .borrow()
        .list(crate::driver::real_now(), f64::from(GHOST), props.calm);
    // Known before the scrolling, so that the cells are not drawn a second time after it.
    let left = match *following {
        true => left_of_newest(extent, sight.width),
        false => sight.left,
    };
    let look = &props.look;
    let class = classes!("logs", "panel", props.large.then_some("large"));
    html! {
        <section {class} role="group" aria-label={t!("logs.logs")} lang={look.lang} ref={frame}>
            if !props.large {
                <div class="head">
                    <h2>{ t!("logs.logs") }</h2>
                    { legend(props) }
                    if !*following {
                        <button class="small" id="logs-latest" onclick={jump}>
                            { t!("logs.jump_latest") }</button>
                    }
                    if !props.caps.reported { { switch(props) } }
                </div>
            }
            if props.view.nodes.is_empty() {
                <p class="empty">{ t!("inspector.no_node_known_yet") }</p>
            } else {
                <div class="log-scroll" ref={scroller} {onscroll} tabindex="0" role="application"
                    aria-label={t!("logs.logs_arrow_keys_move")}
                    onclick={click(props)} onkeydown={keyboard::onkeydown(props)}>
                    { cells::grid(props, extent, (left, sight.width), &visible) }
                </div>
                if let Some(lost) = props.view.lost.as_ref().filter(|_| props.large) {
                    { lost_note(lost) }
                } else if props.large && !look.details { { legend(props) } }
                { summary::table(&props.view) }
            }
        </section>
    }
}

fn seen(element: &HtmlElement) -> Sight {
    Sight {
        left: f64::from(element.scroll_left()),
        width: f64::from(element.client_width()),
    }
}

/// Puts the newest entry at its place while following, and notes what is in sight.
fn place(
    element: &HtmlElement,
    extent: Extent,
    following: bool,
    placed: &Cell<f64>,
    sight: &UseStateHandle<Sight>,
) {
    let width = f64::from(element.client_width());
    if following {
        element.set_scroll_left(left_of_newest(extent, width) as i32);
        placed.set(f64::from(element.scroll_left()));
    }
    let now = seen(element);
    if now.width != sight.width || !following && now != **sight {
        sight.set(now);
    }
}

/// How far the logs are scrolled while they follow the newest entry.
fn left_of_newest(extent: Extent, width: f64) -> f64 {
    let left = extent.x(extent.last + 1) - NEWEST_AT * width;
    left.min(extent.width(width) - width).max(0.0).round()
}

/// A click on a cell selects the entry.
fn click(props: &PanelProps) -> Callback<MouseEvent> {
    let act = props.act.clone();
    Callback::from(move |event: MouseEvent| {
        let target = event
            .target()
            .and_then(|t| t.dyn_into::<web_sys::Element>().ok());
        let cell = target.and_then(|target| target.closest("[data-entry]").ok().flatten());
        let number = |cell: &web_sys::Element, name: &str| {
            cell.get_attribute(name)
                .and_then(|text| text.parse::<u64>().ok())
        };
        if let Some(cell) = cell
            && let (Some(node), Some(index)) =
                (number(&cell, "data-log"), number(&cell, "data-entry"))
        {
            act.emit(Action::Select(Selection::Entry { node, index }));
        }
    })
}

/// The leader whose view of its peers is drawn: the selected leader, else the newest one that runs.
fn leader(props: &PanelProps) -> Option<&NodeView> {
    let leaders = || {
        props
            .view
            .nodes
            .iter()
            .filter(|card| card.condition != NodeCondition::Crashed)
            .filter_map(|card| card.view.as_ref())
            .filter(|view| view.role == Role::Leader)
    };
    let chosen = match props.selection {
        Selection::Node(id) => leaders().find(|view| view.id == id),
        _ => None,
    };
    chosen.or_else(|| leaders().max_by_key(|view| view.term))
}

/// The signs that this look has.
fn legend(props: &PanelProps) -> Html {
    let look = &props.look;
    let whose = leader(props).map(|view| t!("logs.progress", node = view.id));
    let key = |shown: bool, class: &'static str, what: &str| {
        html! { if shown { <span><i class={classes!("key", class)} />{ what }</span> } }
    };
    let open = match (look.details, look.commits) {
        (true, _) => t!("logs.not_known_committed"),
        (_, true) => t!("logs.not_committed_yet"),
        _ => t!("logs.not_agreed_yet"),
    };
    html! {
        <div class="legend" aria-hidden="true">
            { key(true, "dashed", open) }
            { key(look.details, "applied", t!("inspector.applied")) }
            if let Some(whose) = whose.filter(|_| look.details) {
                <span><i class="key next" /><i class="key match" />{ whose }</span>
            }
            { key(look.commits, "wavy", t!("logs.not_disk")) }
            { key(look.faint, "faint", t!("logs.housekeeping")) }
        </div>
    }
}

/// Chooses what nodes and cells show.
fn switch(props: &PanelProps) -> Html {
    let look = &props.look;
    let choice = |values: bool, name: &str| {
        html! {
            <button data-values={values.to_string()} aria-pressed={(look.values == values).to_string()}
                onclick={props.does(Action::Values(values))}>{ name }</button>
        }
    };
    html! {
        <div class="segments" role="group" aria-label={t!("logs.nodes_logs_show")}>
            { choice(true, t!("logs.values")) }{ choice(false, t!("logs.terms")) }
        </div>
    }
}

/// An overwritten write, struck out. Without it, repaired logs would show no sign of the loss.
fn lost_note(lost: &LostEntry) -> Html {
    let index = lost.entry.index;
    let note = if lost.committed {
        t!("logs.lost", index)
    } else {
        t!("logs.discarded", index)
    };
    html! {
        <p class="lost-write" data-committed={lost.committed.to_string()}>
            <s>{ cut(command(&lost.entry).unwrap_or_default(), extent::COMMAND) }</s>{ note }
        </p>
    }
}

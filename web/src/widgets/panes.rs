//! Panes that can be resized at their edges and collapsed.
//!
//! Sizes are CSS custom properties on the root element, and an attribute there lists the collapsed panes.
//! Dragging therefore needs no Yew render. Both are saved in local storage.

use crate::base::browser::{document, store, stored};
use crate::base::text::t;
use wasm_bindgen::JsCast;
use web_sys::{Element, HtmlElement, PointerEvent};
use yew::prelude::*;

const STORAGE_KEY: &str = "raftwerk-cards";
const CLOSED_ATTRIBUTE: &str = "data-closed";
/// How far an arrow key moves an edge (CSS pixels).
const KEY_STEP: f64 = 24.0;

/// A resizable part of the workspace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pane {
    /// The column with the logs and the side card.
    Right,
    /// The logs card.
    Logs,
}

impl Pane {
    const ALL: [Pane; 2] = [Pane::Right, Pane::Logs];

    fn id(self) -> &'static str {
        match self {
            Pane::Right => "right",
            Pane::Logs => "logs",
        }
    }

    fn name(self) -> &'static str {
        match self {
            Pane::Right => t!("panel.right"),
            Pane::Logs => t!("panel.log-strip"),
        }
    }

    /// Whether it is resized horizontally.
    fn has_vertical_edge(self) -> bool {
        self == Pane::Right
    }

    /// How much the pane grows when its handle moves down or right by `distance` pixels. The logs
    /// pane is above its handle, so it grows. The side column is to the right, so it shrinks.
    fn growth(self, distance: f64) -> f64 {
        match self {
            Pane::Logs => distance,
            Pane::Right => -distance,
        }
    }

    /// The minimum and maximum size in CSS pixels. The style sheet reserves space for the other panes.
    fn limits(self) -> (f64, f64) {
        match self {
            Pane::Right => (320.0, 900.0),
            Pane::Logs => (80.0, 900.0),
        }
    }

    fn element(self) -> Option<Element> {
        let selector = match self {
            Pane::Right => ".side-column",
            Pane::Logs => ".logs-card",
        };
        let document = document()?;
        document.query_selector(selector).ok()?
    }

    /// The current size along the resize axis.
    fn size(self) -> Option<f64> {
        let rect = self.element()?.get_bounding_client_rect();
        Some(if self.has_vertical_edge() {
            rect.width()
        } else {
            rect.height()
        })
    }
}

/// Restores the pane sizes and collapsed panes from the last visit.
pub fn restore() {
    let stored = stored(STORAGE_KEY);
    // The stored form is `ID=PIXELS` or `ID=closed`, separated by spaces.
    for setting in stored.unwrap_or_default().split(' ') {
        let Some((id, value)) = setting.split_once('=') else {
            continue;
        };
        let Some(pane) = Pane::ALL.into_iter().find(|pane| pane.id() == id) else {
            continue;
        };
        match value.parse::<u16>() {
            Ok(size) => set_size(pane, Some(size.into())),
            // The only value that is not a size is "closed".
            Err(_) => set_closed(pane, true),
        }
    }
}

fn save() {
    let mut settings = Vec::new();
    for pane in Pane::ALL {
        let size = root().and_then(|root| {
            let size = root.style().get_property_value(&css_variable(pane)).ok()?;
            size.strip_suffix("px").map(ToString::to_string)
        });
        settings.extend(size.map(|size| format!("{}={size}", pane.id())));
        if is_closed(pane) {
            settings.push(format!("{}=closed", pane.id()));
        }
    }
    store(STORAGE_KEY, Some(&settings.join(" ")));
}

fn root() -> Option<HtmlElement> {
    let document = document()?;
    document.document_element()?.dyn_into().ok()
}

fn css_variable(pane: Pane) -> String {
    format!("--{}-size", pane.id())
}

/// Sets a pane's size in CSS pixels. `None` restores the default size.
fn set_size(pane: Pane, size: Option<f64>) {
    let Some(root) = root() else { return };
    let (min, max) = pane.limits();
    let _ = match size {
        Some(size) => {
            let size = format!("{:.0}px", size.clamp(min, max));
            root.style().set_property(&css_variable(pane), &size)
        }
        None => root.style().remove_property(&css_variable(pane)).map(drop),
    };
}

fn is_closed(pane: Pane) -> bool {
    let closed = root().and_then(|root| root.get_attribute(CLOSED_ATTRIBUTE));
    closed.is_some_and(|closed| closed.split(' ').any(|id| id == pane.id()))
}

fn set_closed(pane: Pane, closed: bool) {
    let Some(root) = root() else { return };
    let closed_panes = Pane::ALL.into_iter().filter(|other| {
        if *other == pane {
            closed
        } else {
            is_closed(*other)
        }
    });
    let closed_ids: Vec<&str> = closed_panes.map(Pane::id).collect();
    let _ = root.set_attribute(CLOSED_ATTRIBUTE, &closed_ids.join(" "));
}

/// Expands a collapsed pane, because the user asked for its content.
pub fn reveal(pane: Pane) {
    let document = document();
    let closed = document.and_then(|document| {
        let button = format!(".edge.{} .fold[aria-expanded='false']", pane.id());
        document.query_selector(&button).ok().flatten()
    });
    // Click the pane's button, so that its `Edge` component updates its own state too.
    if let Some(Ok(button)) = closed.map(JsCast::dyn_into::<HtmlElement>) {
        button.click();
    }
}

#[derive(Properties, PartialEq)]
pub struct EdgeProps {
    /// The current language, so that changing it redraws the text.
    #[prop_or_else(crate::base::text::language)]
    pub lang: &'static str,
    pub pane: Pane,
}

/// A pane's resize handle. Dragging resizes the pane, a double click resets its size, and the button
/// collapses or expands it.
#[function_component]
pub fn Edge(props: &EdgeProps) -> Html {
    let pane = props.pane;
    let closed = use_state_eq(|| is_closed(pane));
    // The pointer position and the pane size at the start of a drag.
    let drag_start = use_mut_ref(|| None::<(f64, f64)>);
    let pointer_position = move |event: &PointerEvent| {
        f64::from(if pane.has_vertical_edge() {
            event.client_x()
        } else {
            event.client_y()
        })
    };
    let on_down = {
        let drag_start = drag_start.clone();
        Callback::from(move |event: PointerEvent| {
            *drag_start.borrow_mut() = pane.size().map(|size| (pointer_position(&event), size));
            if let Some(edge) = event.target_dyn_into::<Element>() {
                let _ = edge.set_pointer_capture(event.pointer_id());
            }
        })
    };
    let on_move = {
        let drag_start = drag_start.clone();
        Callback::from(move |event: PointerEvent| {
            if let Some((from, size)) = *drag_start.borrow() {
                let delta = pointer_position(&event) - from;
                set_size(pane, Some(size + pane.growth(delta)));
            }
        })
    };
    let stop = Callback::from(move |_: PointerEvent| {
        if drag_start.borrow_mut().take().is_some() {
            save();
        }
    });
    let reset = Callback::from(move |_: MouseEvent| {
        set_size(pane, None);
        save();
    });
    let toggle = {
        let closed = closed.clone();
        move || {
            set_closed(pane, !is_closed(pane));
            save();
            closed.set(is_closed(pane));
        }
    };
    let onkeydown = {
        let toggle = toggle.clone();
        Callback::from(move |event: KeyboardEvent| {
            // An arrow key moves the handle. Enter collapses or expands the pane instead.
            let distance = match event.key().as_str() {
                "ArrowRight" | "ArrowDown" => Some(KEY_STEP),
                "ArrowLeft" | "ArrowUp" => Some(-KEY_STEP),
                "Enter" => None,
                _ => return,
            };
            event.prevent_default();
            event.stop_propagation();
            let Some(distance) = distance else {
                return toggle();
            };
            if let Some(size) = pane.size() {
                set_size(pane, Some(size + pane.growth(distance)));
                save();
            }
        })
    };
    let fold = Callback::from(move |_: MouseEvent| toggle());
    let (min_size, max_size) = pane.limits();
    let name = pane.name();
    let label = if *closed {
        t!("panel.open", name)
    } else {
        t!("panel.close", name)
    };
    html! {
        <div class={classes!("edge", pane.id())}>
            if !*closed {
                <div class="grip" role="separator" tabindex="0" {onkeydown}
                    aria-label={t!("panel.resize", name = pane.name())}
                    aria-orientation={if pane.has_vertical_edge() { "vertical" } else { "horizontal" }}
                    aria-valuenow={pane.size().unwrap_or_default().round().to_string()}
                    aria-valuemin={min_size.to_string()} aria-valuemax={max_size.to_string()}
                    onpointerdown={on_down} onpointermove={on_move} ondblclick={reset}
                    onpointerup={stop.clone()} onpointercancel={stop} />
            }
            <button class="fold" aria-expanded={(!*closed).to_string()} title={label.clone()}
                aria-label={label} onclick={fold}>
                <svg viewBox="0 0 10 6" aria-hidden="true"><path d="M1 1 5 5 9 1" /></svg>
            </button>
        </div>
    }
}

//! Panels that are resized at their edges and closed.
//!
//! Sizes are custom properties of the page's root, and closed panels are named in an attribute there,
//! so that a drag draws nothing anew: the style sheet does the rest. Both are remembered.

use crate::text::t;
use wasm_bindgen::JsCast;
use web_sys::{Element, HtmlElement, PointerEvent, Storage};
use yew::prelude::*;

const STORED: &str = "raftwerk-cards";
const CLOSED: &str = "data-closed";
/// How far an arrow key moves an edge (CSS pixels).
const STEP: f64 = 24.0;

/// A panel with an edge of its own.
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

    /// Whether its edge stands upright.
    fn is_beside(self) -> bool {
        self == Pane::Right
    }

    /// Least and largest size that is remembered (CSS pixels); the style sheet keeps room for the rest.
    fn limits(self) -> (f64, f64) {
        match self {
            Pane::Right => (320.0, 900.0),
            Pane::Logs => (80.0, 900.0),
        }
    }

    /// The element that it is.
    fn element(self) -> Option<Element> {
        let selector = match self {
            Pane::Right => ".side-column",
            Pane::Logs => ".logs-card",
        };
        let document = web_sys::window()?.document()?;
        document.query_selector(selector).ok()?
    }

    /// Its size now, along the direction in which its edge moves.
    fn size(self) -> Option<f64> {
        let rect = self.element()?.get_bounding_client_rect();
        Some(if self.is_beside() {
            rect.width()
        } else {
            rect.height()
        })
    }
}

/// Sets sizes and closed panels as they were last time.
pub fn restore() {
    let stored = storage().and_then(|storage| storage.get_item(STORED).ok().flatten());
    for word in stored.unwrap_or_default().split(' ') {
        let Some((id, value)) = word.split_once('=') else {
            continue;
        };
        let Some(pane) = Pane::ALL.into_iter().find(|pane| pane.id() == id) else {
            continue;
        };
        match value.parse::<u16>() {
            Ok(size) => set_size(pane, Some(size.into())),
            Err(_) => set_closed(pane, true),
        }
    }
}

fn remember() {
    let mut words = Vec::new();
    for pane in Pane::ALL {
        let size = root().and_then(|root| {
            let size = root.style().get_property_value(&variable(pane)).ok()?;
            size.strip_suffix("px").map(ToString::to_string)
        });
        words.extend(size.map(|size| format!("{}={size}", pane.id())));
        if is_closed(pane) {
            words.push(format!("{}=closed", pane.id()));
        }
    }
    if let Some(storage) = storage() {
        // Where nothing can be stored, the next visit begins as the first.
        let _ = storage.set_item(STORED, &words.join(" "));
    }
}

fn storage() -> Option<Storage> {
    web_sys::window().and_then(|window| window.local_storage().ok().flatten())
}

fn root() -> Option<HtmlElement> {
    let document = web_sys::window()?.document()?;
    document.document_element()?.dyn_into().ok()
}

fn variable(pane: Pane) -> String {
    format!("--{}-size", pane.id())
}

fn set_size(pane: Pane, size: Option<f64>) {
    let Some(root) = root() else { return };
    let (least, most) = pane.limits();
    let _ = match size {
        Some(size) => {
            let size = format!("{:.0}px", size.clamp(least, most));
            root.style().set_property(&variable(pane), &size)
        }
        None => root.style().remove_property(&variable(pane)).map(drop),
    };
}

fn is_closed(pane: Pane) -> bool {
    let closed = root().and_then(|root| root.get_attribute(CLOSED));
    closed.is_some_and(|closed| closed.split(' ').any(|id| id == pane.id()))
}

fn set_closed(pane: Pane, closed: bool) {
    let Some(root) = root() else { return };
    let all = Pane::ALL.into_iter().filter(|other| {
        if *other == pane {
            closed
        } else {
            is_closed(*other)
        }
    });
    let all: Vec<&str> = all.map(Pane::id).collect();
    let _ = root.set_attribute(CLOSED, &all.join(" "));
}

/// Opens a panel if it is closed, because what stands in it is asked for.
pub fn reveal(pane: Pane) {
    let document = web_sys::window().and_then(|window| window.document());
    let closed = document.and_then(|document| {
        let button = format!(".edge.{} .fold[aria-expanded='false']", pane.id());
        document.query_selector(&button).ok().flatten()
    });
    if let Some(Ok(button)) = closed.map(JsCast::dyn_into::<HtmlElement>) {
        button.click();
    }
}

/// Props of [`Edge`].
#[derive(Properties, PartialEq)]
pub struct EdgeProps {
    /// The current language, so that changing it redraws the text.
    #[prop_or_else(crate::text::language)]
    pub lang: &'static str,
    /// Whose.
    pub pane: Pane,
}

/// The edge of a panel: dragged it resizes the panel, a double click gives it its first size, and the
/// button on it closes and opens it.
#[function_component]
pub fn Edge(props: &EdgeProps) -> Html {
    let pane = props.pane;
    let closed = use_state_eq(|| is_closed(pane));
    // Where the pointer went down, and the size of the panel then.
    let held = use_mut_ref(|| None::<(f64, f64)>);
    let place = move |event: &PointerEvent| {
        f64::from(if pane.is_beside() {
            event.client_x()
        } else {
            event.client_y()
        })
    };
    let down = {
        let held = held.clone();
        Callback::from(move |event: PointerEvent| {
            *held.borrow_mut() = pane.size().map(|size| (place(&event), size));
            if let Some(edge) = event.target_dyn_into::<Element>() {
                let _ = edge.set_pointer_capture(event.pointer_id());
            }
        })
    };
    let moved = {
        let held = held.clone();
        Callback::from(move |event: PointerEvent| {
            if let Some((from, size)) = *held.borrow() {
                let by = place(&event) - from;
                set_size(pane, Some(size + if pane == Pane::Logs { by } else { -by }));
            }
        })
    };
    let stop = Callback::from(move |_: PointerEvent| {
        if held.borrow_mut().take().is_some() {
            remember();
        }
    });
    let reset = Callback::from(move |_: MouseEvent| {
        set_size(pane, None);
        remember();
    });
    let toggle = {
        let closed = closed.clone();
        move || {
            set_closed(pane, !is_closed(pane));
            remember();
            closed.set(is_closed(pane));
        }
    };
    let onkeydown = {
        let toggle = toggle.clone();
        Callback::from(move |event: KeyboardEvent| {
            let by = match event.key().as_str() {
                "ArrowRight" | "ArrowDown" => STEP,
                "ArrowLeft" | "ArrowUp" => -STEP,
                "Enter" => 0.0,
                _ => return,
            };
            event.prevent_default();
            event.stop_propagation();
            if by == 0.0 {
                toggle();
            } else if let Some(size) = pane.size() {
                set_size(pane, Some(size + if pane == Pane::Logs { by } else { -by }));
                remember();
            }
        })
    };
    let fold = Callback::from(move |_: MouseEvent| toggle());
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
                    aria-orientation={if pane.is_beside() { "vertical" } else { "horizontal" }}
                    aria-valuenow={pane.size().unwrap_or_default().round().to_string()}
                    aria-valuemin={pane.limits().0.to_string()} aria-valuemax={pane.limits().1.to_string()}
                    onpointerdown={down} onpointermove={moved} ondblclick={reset}
                    onpointerup={stop.clone()} onpointercancel={stop} />
            }
            <button class="fold" aria-expanded={(!*closed).to_string()} title={label.clone()}
                aria-label={label} onclick={fold}>
                <svg viewBox="0 0 10 6" aria-hidden="true"><path d="M1 1 5 5 9 1" /></svg>
            </button>
        </div>
    }
}

//! The space-time diagram: time runs downward, each node has a lane, and each message is an arrow.
//! Hovering over an element here highlights it in the other views, and vice versa.
//!
//! This module is the Yew component and its event handlers. `axis` maps times to positions, `scene`
//! lays out the visible part, `paint` draws it on a canvas, and `diagram` holds the state that the
//! frame loop updates.

mod axis;
mod diagram;
mod glyphs;
mod paint;
mod scene;
mod search;
mod target;

use crate::base::browser::document;
use crate::base::text::t;
use crate::model::action::{Action, Selection};
use crate::widgets::shortcuts::dom::is_typing;
use crate::widgets::size::use_size;
pub use diagram::Diagram;
use diagram::Elements;
use gloo_events::EventListener;
use scene::Line;
use target::HitTarget;
use wasm_bindgen::JsCast;
use web_sys::{Element, HtmlElement, HtmlInputElement};
use yew::prelude::*;

/// The zoom factor of one step.
const ZOOM_STEP: f64 = 1.5;

/// Props of [`SpaceTime`].
#[derive(Properties, PartialEq)]
pub struct SpaceTimeProps {
    /// The diagram's state, shared with the frame loop.
    pub diagram: Diagram,
    /// The nodes, in order.
    pub nodes: Vec<u64>,
    /// Whether there are clients.
    pub clients: bool,
    pub selection: Selection,
    /// Whether it is enlarged for a presentation.
    #[prop_or_default]
    pub large: bool,
    /// Receives seeks and selections.
    pub dispatch: Callback<Action>,
}

/// References to the diagram's DOM elements. [`Elements`] describes most of them.
#[derive(Clone, Default, PartialEq)]
struct Refs {
    frame: NodeRef,
    canvas: NodeRef,
    scroller: NodeRef,
    sheet: NodeRef,
    overlay: NodeRef,
    description: NodeRef,
    count: NodeRef,
    list: NodeRef,
}

impl Refs {
    fn elements(&self) -> Option<Elements> {
        Some(Elements {
            canvas: self.canvas.cast()?,
            scroller: self.scroller.cast()?,
            sheet: self.sheet.cast()?,
            overlay: self.overlay.cast()?,
            description: self.description.cast()?,
            count: self.count.cast(),
        })
    }

    /// The pointer's position relative to the diagram's top left corner.
    fn pointer_position(&self, event: &MouseEvent) -> (f64, f64) {
        let frame = self.frame.cast::<Element>();
        let rect = frame.map(|frame| frame.get_bounding_client_rect());
        let (left, top) = rect.map_or((0.0, 0.0), |rect| (rect.left(), rect.top()));
        (
            f64::from(event.client_x()) - left,
            f64::from(event.client_y()) - top,
        )
    }
}

/// Attaches the diagram to its DOM elements while the component is mounted, and tracks hovering in
/// other views. Returns the visible items as text.
#[hook]
fn use_diagram(diagram: &Diagram, refs: &Refs) -> UseStateHandle<Vec<Line>> {
    let lines = use_state_eq(Vec::new);
    let diagram = diagram.clone();
    let refs = refs.clone();
    let list = lines.clone();
    use_effect_with((), move |()| {
        if let Some(elements) = refs.elements() {
            diagram.open(elements, Callback::from(move |lines| list.set(lines)));
        }
        // Listen on the whole document, so that hovering in any other view highlights the diagram.
        let on_pointer_over = document().map(|document| {
            let diagram = diagram.clone();
            let frame = refs.frame.clone();
            EventListener::new(&document, "pointerover", move |event| {
                let target = event
                    .target()
                    .and_then(|target| target.dyn_into::<Element>().ok());
                let frame_element = frame.cast::<Element>();
                let is_inside = frame_element
                    .is_some_and(|frame_element| frame_element.contains(target.as_deref()));
                if !is_inside {
                    let hovered =
                        target.and_then(|target| HitTarget::of(&target, &diagram.replicas()));
                    diagram.with(|state| state.set_hovered(hovered));
                }
            })
        });
        let canvas = refs.canvas.cast();
        move || {
            drop(on_pointer_over);
            if let Some(canvas) = canvas {
                diagram.close(&canvas);
            }
        }
    });
    lines
}

/// The space-time diagram with its toolbar and lane headings.
#[function_component]
pub fn SpaceTime(props: &SpaceTimeProps) -> Html {
    let refs = (*use_memo((), |()| Refs::default())).clone();
    let lines = use_diagram(&props.diagram, &refs);
    let size = use_size(&refs.frame);
    {
        let diagram = props.diagram.clone();
        let layout = (props.selection, size, props.large);
        use_effect_with(layout, move |(selection, size, large)| {
            diagram.with(|state| state.show(*selection, *size, *large));
        });
    }
    let unit = diagram::unit(size, props.large);
    let lanes = props.nodes.len() + usize::from(props.clients);
    let lane_heading = |node: &u64| {
        let node = *node;
        let select = props
            .dispatch
            .reform(move |_: MouseEvent| Action::Select(Selection::Node(node)));
        let pressed = props.selection == Selection::Node(node);
        html! {
            <button class="quiet" aria-pressed={pressed.to_string()} onclick={select}
                data-lane={node.to_string()}>{ format!("S{node}") }</button>
        }
    };
    html! {
        <section class={classes!("spacetime", props.large.then_some("large"))}
            aria-label={t!("spacetime.title")} onkeydown={key_handler(props, &refs)}>
            if !props.large { { tools(props, &refs) } }
            <div class="heads" style={format!("--lanes:{};--unit:{unit:.2}", lanes.max(1))}>
                { for props.nodes.iter().map(lane_heading) }
                if props.clients { <span class="soft">{ t!("panel.clients") }</span> }
            </div>
            { sheet(props, &refs) }
            { accessible_list(props, &refs, &lines) }
            <p class="about" ref={refs.description.clone()} />
        </section>
    }
}

/// The search field and the zoom buttons.
fn tools(props: &SpaceTimeProps, refs: &Refs) -> Html {
    let diagram = &props.diagram;
    let oninput = {
        let diagram = diagram.clone();
        Callback::from(move |event: InputEvent| {
            let text = event.target_unchecked_into::<HtmlInputElement>().value();
            diagram.with(|state| state.search(&text));
        })
    };
    let jump = {
        let diagram = diagram.clone();
        let dispatch = props.dispatch.clone();
        move |forward: bool| {
            if let Some(hit) = diagram.with(|state| state.next_hit(forward)).flatten() {
                dispatch.emit(Action::Seek(hit.step));
                dispatch.emit(Action::Select(Selection::Node(
                    diagram.replicas().node(hit.node),
                )));
            }
        }
    };
    let onkeydown = {
        let jump = jump.clone();
        Callback::from(move |event: KeyboardEvent| {
            if event.key() == "Enter" {
                event.prevent_default();
                jump(!event.shift_key());
            }
        })
    };
    let jump_button = |forward: bool| {
        let jump = jump.clone();
        Callback::from(move |_: MouseEvent| jump(forward))
    };
    let zoom = |factor: f64| {
        let diagram = diagram.clone();
        Callback::from(move |_: MouseEvent| {
            diagram.with(|state| state.zoom(factor));
        })
    };
    let button = |id: &'static str, name: &'static str, d: &'static str, onclick| {
        html! {
            <button {id} class="icon" title={name} aria-label={name} {onclick}>
                <svg viewBox="0 0 24 24" aria-hidden="true"><path class="hollow" {d} /></svg>
            </button>
        }
    };
    html! {
        <div class="bar" role="group" aria-label={t!("spacetime.tools")}>
            <input id="time-find" type="search" spellcheck="false" autocapitalize="off" autocorrect="off" placeholder={t!("spacetime.example")} {oninput} {onkeydown}
                aria-label={t!("spacetime.search")} />
            <span id="time-found" class="soft" role="status" ref={refs.count.clone()} />
            { button("time-previous", t!("spacetime.previous"), "M7 14.5 12 9.5 17 14.5", jump_button(false)) }
            { button("time-next", t!("spacetime.next"), "M7 9.5 12 14.5 17 9.5", jump_button(true)) }
            { button("time-out", t!("spacetime.zoom-out"), "M6 12H18", zoom(1.0 / ZOOM_STEP)) }
            { button("time-in", t!("spacetime.zoom-in"), "M6 12H18M12 6V18", zoom(ZOOM_STEP)) }
        </div>
    }
}

/// The canvas, the overlay that dims the future, and the transparent scroller above both.
fn sheet(props: &SpaceTimeProps, refs: &Refs) -> Html {
    // Adapts a handler that takes a position to one that takes a mouse event.
    let with_position = |handler: fn(&mut diagram::DiagramState, (f64, f64))| {
        let diagram = props.diagram.clone();
        let refs = refs.clone();
        move |event: &MouseEvent| {
            let position = refs.pointer_position(event);
            diagram.with(|state| handler(state, position));
        }
    };
    let seek_to_pointer = {
        let diagram = props.diagram.clone();
        let refs = refs.clone();
        let dispatch = props.dispatch.clone();
        move |event: &PointerEvent| {
            let (_, y) = refs.pointer_position(event);
            if let Some(time) = diagram.with(|state| state.drag_to(y)).flatten() {
                dispatch.emit(Action::SeekTime(time));
            }
        }
    };
    // Dragging the playhead seeks. Any pointer can start the drag on the `grip` element. On the
    // diagram itself, only a mouse can, by pressing the playhead's line.
    let diagram = props.diagram.clone();
    let pointer_refs = refs.clone();
    let on_press = {
        let seek_to_pointer = seek_to_pointer.clone();
        move |from_grip: bool| {
            let diagram = diagram.clone();
            let pointer_refs = pointer_refs.clone();
            let seek_to_pointer = seek_to_pointer.clone();
            Callback::from(move |event: PointerEvent| {
                let (_, y) = pointer_refs.pointer_position(&event);
                let is_primary_button = event.button() == 0;
                let is_mouse = event.pointer_type() == "mouse";
                let grabs_playhead =
                    diagram.with(|state| from_grip || is_mouse && state.is_on_playhead(y));
                let starts_drag = is_primary_button && grabs_playhead == Some(true);
                diagram.with(|state| state.press(starts_drag));
                if let Some(element) = event.target_dyn_into::<Element>().filter(|_| starts_drag) {
                    let _ = element.set_pointer_capture(event.pointer_id());
                }
                if from_grip && starts_drag {
                    seek_to_pointer(&event);
                }
            })
        }
    };
    let on_diagram_press = on_press(false);
    let on_grip_press = on_press(true);
    let onpointermove = {
        let diagram = props.diagram.clone();
        let hover = with_position(diagram::DiagramState::hover);
        Callback::from(move |event: PointerEvent| {
            if diagram.with(|state| state.is_dragged()) == Some(true) {
                seek_to_pointer(&event);
            } else {
                hover(&event);
            }
        })
    };
    let on_release = {
        let diagram = props.diagram.clone();
        Callback::from(move |_: PointerEvent| {
            diagram.with(diagram::DiagramState::release);
        })
    };
    let onclick = {
        let diagram = props.diagram.clone();
        let refs = refs.clone();
        let dispatch = props.dispatch.clone();
        Callback::from(move |event: MouseEvent| {
            let position = refs.pointer_position(&event);
            let actions = diagram
                .with(|state| state.click(position))
                .unwrap_or_default();
            actions.into_iter().for_each(|action| dispatch.emit(action));
        })
    };
    let onwheel = {
        let diagram = props.diagram.clone();
        Callback::from(move |event: WheelEvent| {
            // Browsers also report a touchpad pinch as Ctrl+wheel.
            if event.ctrl_key() {
                event.prevent_default();
                diagram.with(|state| state.zoom(f64::exp(-event.delta_y() / 300.0)));
            }
        })
    };
    let on_leave = {
        let diagram = props.diagram.clone();
        Callback::from(move |_: PointerEvent| {
            diagram.with(|state| state.set_hovered(None));
        })
    };
    let onscroll = {
        let diagram = props.diagram.clone();
        Callback::from(move |_: Event| {
            diagram.with(diagram::DiagramState::scrolled);
        })
    };
    html! {
        <div class="sheet" ref={refs.frame.clone()}>
            <canvas ref={refs.canvas.clone()} aria-hidden="true" />
            <div class="cover" ref={refs.overlay.clone()} />
            <div class="scroller" ref={refs.scroller.clone()} tabindex="0" role="group"
                aria-label={t!("spacetime.keys")}
                {onscroll} {onwheel} {onclick}
                onpointerdown={on_diagram_press} onpointermove={onpointermove.clone()} onpointerleave={on_leave}
                onpointerup={on_release.clone()} onpointercancel={on_release.clone()}>
                <div ref={refs.sheet.clone()} />
            </div>
            <div class="grip" title={t!("spacetime.drag")} onpointerdown={on_grip_press} {onpointermove}
                onpointerup={on_release.clone()} onpointercancel={on_release} />
        </div>
    }
}

/// The visible items as a list of buttons, for keyboard and screen reader users.
fn accessible_list(props: &SpaceTimeProps, refs: &Refs, lines: &[Line]) -> Html {
    let item = |line: &Line| {
        let target = line.target;
        let diagram = props.diagram.clone();
        let dispatch = props.dispatch.clone();
        let onclick = Callback::from(move |_: MouseEvent| {
            let actions = diagram
                .with(|state| state.actions_for(target, None))
                .unwrap_or_default();
            actions.into_iter().for_each(|action| dispatch.emit(action));
        });
        let diagram = props.diagram.clone();
        let onfocus = Callback::from(move |_: FocusEvent| {
            diagram.with(|state| state.set_hovered(Some(target)));
        });
        html! {
            <li><button tabindex="-1" {onclick} {onfocus}>{ &line.text }</button></li>
        }
    };
    html! {
        <ul class="twin" ref={refs.list.clone()} aria-label={t!("spacetime.visible")}>
            { for lines.iter().map(item) }
        </ul>
    }
}

/// The key handler: arrows move through the list, Page Up and Page Down scroll, and plus and minus
/// zoom.
fn key_handler(props: &SpaceTimeProps, refs: &Refs) -> Callback<KeyboardEvent> {
    let diagram = props.diagram.clone();
    let list = refs.list.clone();
    Callback::from(move |event: KeyboardEvent| {
        if is_typing(&event) || event.ctrl_key() || event.meta_key() || event.alt_key() {
            return;
        }
        match event.key().as_str() {
            "+" | "=" => diagram.with(|state| state.zoom(ZOOM_STEP)),
            "-" => diagram.with(|state| state.zoom(1.0 / ZOOM_STEP)),
            "PageDown" => diagram.with(|state| state.scroll_pages(1.0)),
            "PageUp" => diagram.with(|state| state.scroll_pages(-1.0)),
            "ArrowDown" => move_focus(&list, true),
            "ArrowUp" => move_focus(&list, false),
            _ => return,
        };
        event.prevent_default();
        event.stop_propagation();
    })
}

/// Moves the focus to the next or previous list item, or to the first if none has it.
fn move_focus(list: &NodeRef, forward: bool) -> Option<()> {
    let list = list.cast::<Element>()?;
    let focused = list.query_selector("li:focus-within").ok()?;
    let line = match focused {
        Some(focused) if forward => focused.next_element_sibling(),
        Some(focused) => focused.previous_element_sibling(),
        None => list.first_element_child(),
    };
    let button = line?.first_element_child()?;
    button.dyn_into::<HtmlElement>().ok()?.focus().ok()
}

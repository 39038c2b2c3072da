//! The space-time diagram: the run as a whole, with time downwards, a lane for each node and every
//! message as an arrow. What is pointed at here lights up in the other views, and the reverse.
//!
//! | file      | what                                                              |
//! |-----------|-------------------------------------------------------------------|
//! | `axis`    | where moments are; quiet stretches are folded                     |
//! | `scene`   | what is in sight, where, and in words                             |
//! | `paint`   | the drawing                                                       |
//! | `diagram` | its state, brought up to date by the frame loop                   |
//! | `search`  | events that contain words                                         |
//! | `thing`   | what several views show, and how the page marks it                |

mod axis;
mod diagram;
mod glyphs;
mod paint;
mod scene;
mod search;
mod thing;

use crate::action::{Action, Selection};
use crate::keys::page::is_typing;
use crate::size::use_size;
use crate::text::t;
use diagram::Board;
pub use diagram::Diagram;
use scene::Line;
use thing::Thing;
use wasm_bindgen::JsCast;
use wasm_bindgen::prelude::Closure;
use web_sys::{Element, HtmlElement, HtmlInputElement};
use yew::prelude::*;

/// One step of the zoom.
const ZOOM: f64 = 1.5;

/// Props of [`SpaceTime`].
#[derive(Properties, PartialEq)]
pub struct SpaceTimeProps {
    /// Its state, shared with the frame loop.
    pub diagram: Diagram,
    /// The nodes, in order.
    pub nodes: Vec<u64>,
    /// Whether there are clients.
    pub clients: bool,
    /// What is selected.
    pub selection: Selection,
    /// Drawn for an audience.
    #[prop_or_default]
    pub large: bool,
    /// What to do.
    pub act: Callback<Action>,
}

/// The elements that the diagram writes to.
#[derive(Clone, Default, PartialEq)]
struct Refs {
    frame: NodeRef,
    canvas: NodeRef,
    scroller: NodeRef,
    sheet: NodeRef,
    cover: NodeRef,
    about: NodeRef,
    count: NodeRef,
    list: NodeRef,
}

impl Refs {
    fn board(&self) -> Option<Board> {
        Some(Board {
            canvas: self.canvas.cast()?,
            scroller: self.scroller.cast()?,
            sheet: self.sheet.cast()?,
            cover: self.cover.cast()?,
            about: self.about.cast()?,
            count: self.count.cast(),
        })
    }

    /// Where a pointer is, from the upper left corner.
    fn at(&self, event: &MouseEvent) -> (f64, f64) {
        let frame = self.frame.cast::<Element>();
        let rect = frame.map(|frame| frame.get_bounding_client_rect());
        let (left, top) = rect.map_or((0.0, 0.0), |rect| (rect.left(), rect.top()));
        (
            f64::from(event.client_x()) - left,
            f64::from(event.client_y()) - top,
        )
    }
}

/// Opens the diagram on its elements as long as they are there, and hears what is pointed at elsewhere.
#[hook]
fn use_diagram(diagram: &Diagram, refs: &Refs) -> UseStateHandle<Vec<Line>> {
    let lines = use_state_eq(Vec::new);
    let (diagram, refs, list) = (diagram.clone(), refs.clone(), lines.clone());
    use_effect_with((), move |()| {
        if let Some(board) = refs.board() {
            diagram.open(board, Callback::from(move |lines| list.set(lines)));
        }
        let over = {
            let (diagram, frame) = (diagram.clone(), refs.frame.clone());
            Closure::<dyn Fn(PointerEvent)>::new(move |event: PointerEvent| {
                let target = event.target().and_then(|t| t.dyn_into::<Element>().ok());
                let own = frame.cast::<Element>();
                let inside = own.is_some_and(|own| own.contains(target.as_deref()));
                if !inside {
                    let thing = target.as_ref().and_then(Thing::of);
                    diagram.with(|open| open.point_at(thing));
                }
            })
        };
        let document = web_sys::window().and_then(|window| window.document());
        let hear = over.as_ref().unchecked_ref();
        if let Some(document) = &document {
            let _ = document.add_event_listener_with_callback("pointerover", hear);
        }
        let canvas = refs.canvas.cast();
        move || {
            if let Some(document) = document {
                let hear = over.as_ref().unchecked_ref();
                let _ = document.remove_event_listener_with_callback("pointerover", hear);
            }
            if let Some(canvas) = canvas {
                diagram.close(&canvas);
            }
        }
    });
    lines
}

/// The diagram.
#[function_component]
pub fn SpaceTime(props: &SpaceTimeProps) -> Html {
    let refs = (*use_memo((), |()| Refs::default())).clone();
    let lines = use_diagram(&props.diagram, &refs);
    let size = use_size(&refs.frame);
    {
        let diagram = props.diagram.clone();
        let what = (props.selection, size, props.large);
        use_effect_with(what, move |(selection, size, large)| {
            diagram.with(|open| open.show(*selection, *size, *large));
        });
    }
    let unit = diagram::unit(size, props.large);
    let lanes = props.nodes.len() + usize::from(props.clients);
    let head = |node: &u64| {
        let node = *node;
        let select = props
            .act
            .reform(move |_: MouseEvent| Action::Select(Selection::Node(node)));
        let pressed = props.selection == Selection::Node(node);
        html! {
            <button class="quiet" aria-pressed={pressed.to_string()} onclick={select}
                data-lane={node.to_string()}>{ format!("S{node}") }</button>
        }
    };
    html! {
        <section class={classes!("spacetime", props.large.then_some("large"))}
            aria-label={t!("spacetime.title")} onkeydown={keys(props, &refs)}>
            if !props.large { { tools(props, &refs) } }
            <div class="heads" style={format!("--lanes:{};--unit:{unit:.2}", lanes.max(1))}>
                { for props.nodes.iter().map(head) }
                if props.clients { <span class="soft">{ t!("panel.clients") }</span> }
            </div>
            { sheet(props, &refs) }
            { twin(props, &refs, &lines) }
            <p class="about" ref={refs.about.clone()} />
        </section>
    }
}

/// Search and zoom.
fn tools(props: &SpaceTimeProps, refs: &Refs) -> Html {
    let diagram = &props.diagram;
    let oninput = {
        let diagram = diagram.clone();
        Callback::from(move |event: InputEvent| {
            let text = event.target_unchecked_into::<HtmlInputElement>().value();
            diagram.with(|open| open.search(&text));
        })
    };
    let jump = {
        let (diagram, act) = (diagram.clone(), props.act.clone());
        move |forward: bool| {
            if let Some(hit) = diagram.with(|open| open.found(forward)).flatten() {
                act.emit(Action::Seek(hit.step));
                act.emit(Action::Select(Selection::Node(
                    crate::replicas::shown().node(hit.node),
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
    let to = |forward: bool| {
        let jump = jump.clone();
        Callback::from(move |_: MouseEvent| jump(forward))
    };
    let zoom = |by: f64| {
        let diagram = diagram.clone();
        Callback::from(move |_: MouseEvent| {
            diagram.with(|open| open.zoom(by));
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
            <input id="time-find" type="search" placeholder={t!("spacetime.example")} {oninput} {onkeydown}
                aria-label={t!("spacetime.search")} />
            <span id="time-found" class="soft" role="status" ref={refs.count.clone()} />
            { button("time-previous", t!("spacetime.previous"), "M7 14.5 12 9.5 17 14.5", to(false)) }
            { button("time-next", t!("spacetime.next"), "M7 9.5 12 14.5 17 9.5", to(true)) }
            { button("time-out", t!("spacetime.zoom-out"), "M6 12H18", zoom(1.0 / ZOOM)) }
            { button("time-in", t!("spacetime.zoom-in"), "M6 12H18M12 6V18", zoom(ZOOM)) }
        </div>
    }
}

/// The drawing, what covers the time to come, and what scrolls above both.
fn sheet(props: &SpaceTimeProps, refs: &Refs) -> Html {
    let with = |what: fn(&mut diagram::Open, (f64, f64))| {
        let (diagram, refs) = (props.diagram.clone(), refs.clone());
        move |event: &MouseEvent| {
            let at = refs.at(event);
            diagram.with(|open| what(open, at));
        }
    };
    let travel = {
        let (diagram, refs, act) = (props.diagram.clone(), refs.clone(), props.act.clone());
        move |event: &PointerEvent| {
            let time = diagram.with(|open| open.travel(refs.at(event).1)).flatten();
            time.into_iter()
                .for_each(|time| act.emit(Action::SeekTime(time)));
        }
    };
    let (diagram, at) = (props.diagram.clone(), refs.clone());
    let down = {
        let travel = travel.clone();
        move |anywhere: bool| {
            let (diagram, at, travel) = (diagram.clone(), at.clone(), travel.clone());
            Callback::from(move |event: PointerEvent| {
                let y = at.at(&event).1;
                let drags = event.button() == 0
                    && (anywhere || event.pointer_type() == "mouse")
                    && diagram.with(|open| anywhere || open.is_present(y)) == Some(true);
                diagram.with(|open| open.press(drags));
                if let Some(element) = event.target_dyn_into::<Element>().filter(|_| drags) {
                    let _ = element.set_pointer_capture(event.pointer_id());
                }
                if anywhere && drags {
                    travel(&event);
                }
            })
        }
    };
    let onpointermove = {
        let (diagram, hover) = (props.diagram.clone(), with(diagram::Open::hover));
        Callback::from(move |event: PointerEvent| {
            if diagram.with(|open| open.is_dragged()) == Some(true) {
                travel(&event);
            } else {
                hover(&event);
            }
        })
    };
    let stop = {
        let diagram = props.diagram.clone();
        Callback::from(move |_: PointerEvent| {
            diagram.with(diagram::Open::release);
        })
    };
    let onclick = {
        let (diagram, refs, act) = (props.diagram.clone(), refs.clone(), props.act.clone());
        Callback::from(move |event: MouseEvent| {
            let at = refs.at(&event);
            let all = diagram.with(|open| open.click(at)).unwrap_or_default();
            all.into_iter().for_each(|action| act.emit(action));
        })
    };
    let onwheel = {
        let diagram = props.diagram.clone();
        Callback::from(move |event: WheelEvent| {
            // Pinching a touchpad is reported in the same way.
            if event.ctrl_key() {
                event.prevent_default();
                diagram.with(|open| open.zoom(f64::exp(-event.delta_y() / 300.0)));
            }
        })
    };
    let leave = {
        let diagram = props.diagram.clone();
        Callback::from(move |_: PointerEvent| {
            diagram.with(|open| open.point_at(None));
        })
    };
    let onscroll = {
        let diagram = props.diagram.clone();
        Callback::from(move |_: Event| {
            diagram.with(diagram::Open::scrolled);
        })
    };
    html! {
        <div class="sheet" ref={refs.frame.clone()}>
            <canvas ref={refs.canvas.clone()} aria-hidden="true" />
            <div class="cover" ref={refs.cover.clone()} />
            <div class="scroller" ref={refs.scroller.clone()} tabindex="0" role="group"
                aria-label={t!("spacetime.keys")}
                {onscroll} {onwheel} {onclick}
                onpointerdown={down(false)} onpointermove={onpointermove.clone()} onpointerleave={leave}
                onpointerup={stop.clone()} onpointercancel={stop.clone()}>
                <div ref={refs.sheet.clone()} />
            </div>
            <div class="grip" title={t!("spacetime.drag")} onpointerdown={down(true)} {onpointermove}
                onpointerup={stop.clone()} onpointercancel={stop} />
        </div>
    }
}

/// What is in sight as a list of buttons, to which the arrow keys lead.
fn twin(props: &SpaceTimeProps, refs: &Refs, lines: &[Line]) -> Html {
    let one = |line: &Line| {
        let thing = line.thing;
        let (diagram, act) = (props.diagram.clone(), props.act.clone());
        let onclick = Callback::from(move |_: MouseEvent| {
            let all = diagram
                .with(|open| open.go(thing, None))
                .unwrap_or_default();
            all.into_iter().for_each(|action| act.emit(action));
        });
        let diagram = props.diagram.clone();
        let onfocus = Callback::from(move |_: FocusEvent| {
            diagram.with(|open| open.point_at(Some(thing)));
        });
        html! {
            <li><button tabindex="-1" {onclick} {onfocus}>{ &line.text }</button></li>
        }
    };
    html! {
        <ul class="twin" ref={refs.list.clone()} aria-label={t!("spacetime.visible")}>
            { for lines.iter().map(one) }
        </ul>
    }
}

/// Arrows lead through the list, pages scroll, plus and minus zoom.
fn keys(props: &SpaceTimeProps, refs: &Refs) -> Callback<KeyboardEvent> {
    let (diagram, list) = (props.diagram.clone(), refs.list.clone());
    Callback::from(move |event: KeyboardEvent| {
        if is_typing(&event) || event.ctrl_key() || event.meta_key() || event.alt_key() {
            return;
        }
        match event.key().as_str() {
            "+" | "=" => diagram.with(|open| open.zoom(ZOOM)),
            "-" => diagram.with(|open| open.zoom(1.0 / ZOOM)),
            "PageDown" => diagram.with(|open| open.turn(1.0)),
            "PageUp" => diagram.with(|open| open.turn(-1.0)),
            "ArrowDown" => step(&list, true),
            "ArrowUp" => step(&list, false),
            _ => return,
        };
        event.prevent_default();
        event.stop_propagation();
    })
}

/// Gives the focus to the neighbour of the line that has it, or to the first line.
fn step(list: &NodeRef, down: bool) -> Option<()> {
    let list = list.cast::<Element>()?;
    let here = list.query_selector("li:focus-within").ok()?;
    let line = match here {
        Some(here) if down => here.next_element_sibling(),
        Some(here) => here.previous_element_sibling(),
        None => list.first_element_child(),
    };
    let button = line?.first_element_child()?;
    button.dyn_into::<HtmlElement>().ok()?.focus().ok()
}

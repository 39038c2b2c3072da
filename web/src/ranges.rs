//! The partitioned store on one screen: ranges, nodes, and the decisions that place the one on the other.
//!
//! It is drawn from a [`RangesView`], which comes from a simulated cluster (`sandbox`) or from the server
//! (`remote`). `ring` is the picture, `lists` has the same in words, and `lesson` the texts above it.

mod lesson;
mod lists;
mod remote;
mod ring;
mod sandbox;
mod script;

pub use sandbox::{Sandbox, lesson_named};
pub use script::LESSONS;

use crate::action::{Action, Mode};
use gloo_timers::callback::Interval;
use raftwerk_sim::ranges::Event;
use raftwerk_wire::ranges::RangesView;
use raftwerk_wire::view::NodeCondition;
use remote::Remote;
use wasm_bindgen::JsCast;
use web_sys::HtmlInputElement;
use yew::prelude::*;

/// One tick of the simulator takes this long, so that the eye can follow a move (milliseconds).
const BEAT: u32 = 90;
/// The ids of the fields of a new range, and their labels.
const FIELDS: [(&str, &str); 3] = [
    ("range-name", "Name"),
    ("range-from", "From"),
    ("range-to", "Before"),
];

/// Props of [`Ranges`].
#[derive(Properties, PartialEq)]
pub struct RangesProps {
    /// Where the view comes from.
    pub mode: Mode,
    /// Whether the live cluster may be changed.
    pub armed: bool,
    /// The simulated cluster.
    pub sandbox: Sandbox,
    /// What to do.
    pub act: Callback<Action>,
}

/// What happens to the screen.
#[derive(Clone)]
pub enum Msg {
    /// Time passes.
    Beat,
    /// Something is done to the cluster.
    Do(Event),
    /// The form for a new range is sent.
    Add,
    /// Simulated time stops, or goes on.
    Pause,
    /// The lesson goes on.
    Next,
    /// The simulated cluster begins again, without a lesson.
    Reset,
    /// Something for the app.
    Act(Action),
}

/// The screen.
pub struct Ranges {
    remote: Remote,
    _beat: Interval,
}

/// What the parts are drawn from.
struct Board<'a> {
    view: &'a RangesView,
    /// The nodes. Only the simulator knows whether one runs.
    nodes: Vec<(u64, NodeCondition)>,
    /// Whether the cluster may be changed.
    is_open: bool,
    send: Callback<Msg>,
}

impl Board<'_> {
    fn click(&self, msg: Msg) -> Callback<MouseEvent> {
        self.send.reform(move |_| msg.clone())
    }

    fn button(&self, id: &str, label: &str, msg: Msg) -> Html {
        html! { <button id={id.to_string()} onclick={self.click(msg)}>{ label }</button> }
    }
}

impl Component for Ranges {
    type Message = Msg;
    type Properties = RangesProps;

    fn create(ctx: &Context<Self>) -> Ranges {
        let link = ctx.link().clone();
        Ranges {
            remote: Remote::default(),
            _beat: Interval::new(BEAT, move || link.send_message(Msg::Beat)),
        }
    }

    fn update(&mut self, ctx: &Context<Self>, msg: Msg) -> bool {
        let RangesProps {
            mode, sandbox, act, ..
        } = ctx.props();
        let mut refusal = None;
        match msg {
            Msg::Beat if *mode == Mode::Live => return self.remote.poll(),
            Msg::Beat => refusal = sandbox.get().tick(),
            Msg::Do(Event::Change(change)) if *mode == Mode::Live => {
                remote::change(&change, act.clone())
            }
            Msg::Do(event) => refusal = sandbox.get().act(event),
            Msg::Add => {
                let [name, from, to] = FIELDS.map(|(id, _)| typed(id).unwrap_or_default());
                ctx.link()
                    .send_message(Msg::Do(Event::add(&name, &from, &to)));
            }
            Msg::Pause => sandbox.get().is_paused ^= true,
            Msg::Next => _ = sandbox.get().next_scene(),
            Msg::Reset => sandbox.begin(None),
            Msg::Act(action) => act.emit(action),
        }
        if let Some(text) = refusal {
            act.emit(Action::Toast(text));
        }
        true
    }

    fn view(&self, ctx: &Context<Self>) -> Html {
        let (props, send) = (ctx.props(), ctx.link().callback(|msg: Msg| msg));
        if props.mode == Mode::Live {
            let answer = self.remote.answer();
            let (view, is_open) = (&answer.view, props.armed);
            let nodes = view
                .nodes
                .iter()
                .map(|node| (node.id, NodeCondition::Unknown))
                .collect();
            let board = Board {
                view,
                nodes,
                is_open,
                send,
            };
            let label = if is_open {
                "Lock changes"
            } else {
                "Allow changes"
            };
            let arm = board.button("ranges-arm", label, Msg::Act(Action::Arm(!is_open)));
            return board.screen(html! {}, vec![arm], &answer.problem);
        }
        let play = props.sandbox.get();
        let board = Board {
            view: play.cluster.view(),
            nodes: play.cluster.nodes().collect(),
            is_open: play.lesson.is_none(),
            send,
        };
        let label = if play.is_paused { "Play" } else { "Pause" };
        let mut controls = vec![board.button("ranges-pause", label, Msg::Pause)];
        if board.is_open {
            controls.push(board.button("ranges-join", "Add a node", Msg::Do(Event::Join)));
            controls.push(board.button("ranges-reset", "Start again", Msg::Reset));
        }
        let strip = play.lesson.map(|lesson| board.lesson(lesson, play.scene));
        board.screen(strip.unwrap_or_default(), controls, &play.status())
    }

    fn rendered(&mut self, _: &Context<Self>, first: bool) {
        // The button that had the focus may be gone with the stage.
        if first {
            crate::app::focus("#ranges");
        }
    }
}

impl Board<'_> {
    fn screen(&self, lesson: Html, controls: Vec<Html>, status: &str) -> Html {
        html! {
            <main id="ranges" class="ranges" tabindex="-1">
                { lesson }
                <div class="row actions">
                    { for controls }
                    <p id="ranges-status" class="soft grow">{ status }</p>
                    { self.button("ranges-close", "Close", Msg::Act(Action::Ranges(false))) }
                </div>
                <div class="overview">
                    { self.ring() }
                    <section>{ self.ranges() }{ self.nodes() }</section>
                    <section>{ self.decisions() }</section>
                </div>
            </main>
        }
    }
}

fn typed(id: &str) -> Option<String> {
    let field = web_sys::window()?.document()?.get_element_by_id(id)?;
    Some(field.dyn_into::<HtmlInputElement>().ok()?.value())
}

//! The stage: a headline, the cluster with its clients, and the action bar.
//!
//! It draws a [`ClusterView`](raftwerk_wire::view::ClusterView), whether simulated or live. Yew renders
//! after each event, and [`Layer`] moves messages and timers on each frame. User input is
//! dispatched as actions.

mod action_bar;
mod board;
mod clients;
mod context_menu;
mod drag;
pub mod geometry;
mod gesture;
pub mod glyph;
mod hull;
mod islands;
mod keyboard;
mod layer;
pub mod layout;
pub mod links;
mod menu;
pub mod menus;
pub mod node;
mod pointer;
mod quorums;
mod route;
mod slide;
mod sprite;
mod tools;

pub use layer::FrameRate;

use crate::base::browser;
use crate::base::handle::Handle;
use crate::base::text::t;
use crate::model::action::{Action, FaultSupport, Selection};
use crate::model::cluster::Capabilities;
use crate::model::display::{DisplayOptions, Mention};
use crate::model::headline::{Advice, Headline, Suggestion};
use crate::model::request::Draft;
use crate::model::{message, nodes};
use crate::widgets::size::SizeWatch;
use crate::widgets::view_prop::ViewProp;
use geometry::{Contents, Geometry};
use gesture::Gesture;
use gloo_render::AnimationFrame;
use gloo_timers::callback::Timeout;
use layer::Layer;
use layout::Layout;
use menus::Target;
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::view::PartitionView;
use std::cell::RefCell;
use std::rc::Rc;
use wasm_bindgen::JsCast;
use web_sys::{Element, HtmlElement, PointerEvent};
use yew::prelude::*;

/// A narrower stage has a smaller headline and smaller buttons.
const NARROW: f64 = 640.0;

/// The animated layer (messages and timers), shared with the frame loop.
#[derive(Clone, Default)]
pub struct SharedLayer(pub Rc<RefCell<Layer>>);

impl PartialEq for SharedLayer {
    fn eq(&self, other: &SharedLayer) -> bool {
        Rc::ptr_eq(&self.0, &other.0)
    }
}

#[derive(Properties, PartialEq)]
pub struct StageProps {
    /// The cluster as of the last event. It need not include logs.
    pub view: ViewProp,
    /// The live cluster as it is now, while `view` is a replay.
    #[prop_or_default]
    pub present: Option<ViewProp>,
    #[prop_or_default]
    pub headline: Option<Rc<Headline>>,
    /// Replaces the headline's text.
    #[prop_or_default]
    pub caption: Option<Html>,
    /// Replaces the drawing of the nodes and clients.
    #[prop_or_default]
    pub picture: Option<Html>,
    /// Controls beside the headline.
    #[prop_or_default]
    pub toolbar: Html,
    #[prop_or_default]
    pub display: DisplayOptions,
    pub selection: Selection,
    pub caps: Capabilities,
    /// Whether to show the action bar.
    pub actions: bool,
    /// The action bar's key and value, if they must outlive the stage.
    #[prop_or_default]
    pub draft: Option<Handle<Draft>>,
    /// The default key of Write and Read, if a live range is shown.
    #[prop_or_default]
    pub range_key: Option<String>,
    /// Appended to the default key, if that may hold the user's data.
    #[prop_or_default]
    pub key_suffix: String,
    /// Whether tapping a node crashes or restarts it, instead of opening its menu.
    #[prop_or_default]
    pub tap_crashes: bool,
    /// The faults that the cluster supports.
    #[prop_or_default]
    pub faults: FaultSupport,
    /// The nodes chosen for one side of a partition, while the user is choosing.
    #[prop_or_default]
    pub picked: Option<Vec<u64>>,
    /// Whether the view is a historical state of a live cluster.
    pub past: bool,
    /// Whether the user prefers reduced motion.
    pub reduced_motion: bool,
    /// Where the user has moved nodes.
    pub layout: Rc<Layout>,
    /// Whether this is a figure of the story, where a finger always scrolls the page.
    #[prop_or_default]
    pub in_story: bool,
    /// The last Shift+arrow press, as (press count, x direction, y direction). A new count moves
    /// the selected node.
    pub nudge: (u32, i8, i8),
    pub layer: SharedLayer,
    /// Incremented to open the selection's menu.
    pub menu: u32,
    /// Presentation mode: larger text and no toolbar.
    #[prop_or_default]
    pub large: bool,
    pub dispatch: Callback<Action>,
}

impl StageProps {
    /// The cluster on which the buttons act.
    fn target_view(&self) -> &ViewProp {
        self.present.as_ref().unwrap_or(&self.view)
    }

    fn has_action_bar(&self) -> bool {
        self.actions && !self.view.nodes.is_empty()
    }
}

pub enum Msg {
    Resized(f64, f64),
    /// An animation frame while nodes are sliding.
    Slide,
    Down(PointerEvent),
    Move(PointerEvent),
    Up(PointerEvent),
    Cancel,
    /// The pointer enters (true) or leaves a message.
    Hover(PointerEvent, bool),
    /// A right click or a long press.
    OpenMenu(Target, (f64, f64)),
    CloseMenu,
    DoubleClick(MouseEvent),
    KeyDown(KeyboardEvent),
    /// The user edited the key field.
    Key(String),
    /// The user edited the value field.
    Value(String),
    ReadMode(ReadMode),
    /// Writes through this node.
    Write(u64),
    /// Reads through this node.
    Read(u64),
    /// Performs the actions of a button.
    Press(Vec<Action>),
}

pub struct Stage {
    /// The container of the SVG drawings.
    board: NodeRef,
    /// The SVG element in which [`Layer`] draws messages.
    flights: NodeRef,
    /// The path that follows the pointer during a drag.
    trail: NodeRef,
    /// The action bar.
    bar: NodeRef,
    /// The board's width and height in CSS pixels.
    size: (f64, f64),
    /// The node whose Restart button was pressed last, and when.
    last_restart: Option<(u64, f64)>,
    /// CSS pixels per unit of the drawing.
    scale: f64,
    /// The sides of a network partition. Empty if there is no partition.
    islands: Vec<PartitionView>,
    contents: Contents,
    /// When a partition changes, the nodes move toward this layout in an animation (a slide).
    final_geometry: Geometry,
    /// The layout on screen, which differs from `final_geometry` during a slide.
    geometry: Geometry,
    /// The layout at the start of a slide, and its start time.
    slide: Option<(Geometry, f64)>,
    slide_frame: Option<AnimationFrame>,
    /// The open context menu: its target and position.
    menu: Option<(Target, (f64, f64))>,
    menu_takes_focus: bool,
    gesture: Gesture,
    /// The timer that opens the menu if a touch is held. Dropping it cancels it.
    long_press: Option<Timeout>,
    /// The key and value in the action bar.
    draft: Handle<Draft>,
    /// Whether the user was choosing a partition side at the previous render.
    was_picking: bool,
    /// Whether the props have changed since [`Layer`] was last updated.
    is_layer_stale: bool,
    size_watch: Option<SizeWatch>,
    scroll_blocker: Option<gloo_events::EventListener>,
}

impl Component for Stage {
    type Message = Msg;
    type Properties = StageProps;

    fn create(ctx: &Context<Self>) -> Stage {
        let mut stage = Stage {
            board: NodeRef::default(),
            flights: NodeRef::default(),
            trail: NodeRef::default(),
            bar: NodeRef::default(),
            size: (600.0, 480.0),
            last_restart: None,
            scale: 1.0,
            islands: Vec::new(),
            contents: Contents::default(),
            final_geometry: Geometry::default(),
            geometry: Geometry::default(),
            slide: None,
            slide_frame: None,
            menu: None,
            menu_takes_focus: true,
            gesture: Gesture::default(),
            long_press: None,
            draft: ctx.props().draft.clone().unwrap_or_default(),
            was_picking: false,
            is_layer_stale: false,
            size_watch: None,
            scroll_blocker: None,
        };
        stage.sync_draft(ctx.props());
        let force = true;
        stage.lay_out(ctx, force);
        stage
    }

    fn changed(&mut self, ctx: &Context<Self>, old: &StageProps) -> bool {
        // After a slow render, Yew yields to the browser before it calls `rendered`, and then handles
        // new updates first. On a slow device, that can postpone `rendered` for as long as events keep
        // arriving, so catch up here.
        if self.is_layer_stale {
            self.sync_layer(old);
        }
        self.is_layer_stale = true;
        let props = ctx.props();
        let force = props.layout != old.layout || props.large != old.large;
        self.lay_out(ctx, force);
        // The keyboard sends commands to the stage by incrementing counters in its props.
        let (nudge_count, ..) = props.nudge;
        let (old_nudge_count, ..) = old.nudge;
        if nudge_count != old_nudge_count {
            self.nudge(props);
        }
        if props.menu != old.menu {
            self.open_selection_menu(props);
        }
        self.sync_draft(props);
        // Close a menu that no longer matches the selection, the cluster or the input mode.
        if let Some((target, _)) = self.menu {
            let selection_moved =
                props.selection != old.selection && props.selection != target.selection();
            if selection_moved && target != Target::Stage
                || props.caps != old.caps
                || props.picked.is_some()
            {
                self.menu = None;
            }
        }
        true
    }

    /// Returns whether to render again, as do the `on_*` handlers.
    fn update(&mut self, ctx: &Context<Self>, msg: Msg) -> bool {
        let props = ctx.props();
        match msg {
            Msg::Resized(width, height) => {
                let size_changed =
                    std::mem::replace(&mut self.size, (width, height)) != (width, height);
                self.lay_out(ctx, size_changed);
                return size_changed;
            }
            Msg::Slide => self.advance_slide(ctx),
            Msg::Down(event) => return self.on_pointer_down(ctx, &event),
            Msg::Move(event) => return self.on_pointer_move(ctx, &event),
            Msg::Up(event) => return self.on_pointer_up(ctx, &event),
            Msg::Cancel => {
                self.long_press = None;
                self.gesture.cancel();
                self.draw_trail("");
            }
            Msg::Hover(event, entered) => {
                let message = match gesture::target_of(event.target()) {
                    Target::Message(id) if entered => message::find(&props.view, id),
                    _ => None,
                };
                props.layer.0.borrow_mut().hover(message.as_ref());
                return false;
            }
            Msg::OpenMenu(target, at) => self.open_menu(ctx, target, at),
            Msg::CloseMenu => {
                self.menu = None;
                self.refocus(props.selection);
            }
            Msg::DoubleClick(event) => return self.on_double_click(ctx, &event),
            Msg::KeyDown(event) => return self.on_key_down(ctx, &event),
            Msg::Key(key) => self.draft.borrow_mut().key = Some(key),
            Msg::Value(value) => self.draft.borrow_mut().value = Some(value),
            Msg::ReadMode(mode) => self.draft.borrow_mut().read_mode = mode,
            Msg::Write(node) => {
                let view = props.target_view();
                let write = self.draft.borrow_mut().write(view, props.caps, node);
                press(props, vec![write]);
            }
            Msg::Read(node) => {
                let view = props.target_view();
                let read = self.draft.borrow().read(view, props.caps, node);
                press(props, vec![read]);
            }
            Msg::Press(actions) => press(props, actions),
        }
        true
    }

    fn view(&self, ctx: &Context<Self>) -> Html {
        let props = ctx.props();
        let display = &props.display;
        let class = classes!(
            "stage",
            props.reduced_motion.then_some("calm"),
            props.can_drag_by_touch().then_some("draggable"),
            props.large.then_some("large"),
            props.picked.is_some().then_some("picking"),
            self.slide.is_some().then_some("sliding"),
            self.geometry.is_compact().then_some("compact"),
            (self.size.0 < NARROW).then_some("slim"),
            display.highlights(&Mention::Timer).then_some("names-timer"),
            display
                .highlights(&Mention::Majority)
                .then_some("names-majority"),
        );
        let headline = &props.headline;
        let suggestion = headline
            .as_ref()
            .and_then(|headline| headline.advice.as_ref()?.suggestion());
        // A chapter of the story cannot open another lesson.
        let leaves_story = props.in_story && suggestion == Some(Suggestion::Learn);
        let shows_advice =
            display.suggestions && props.has_action_bar() && !props.past && !leaves_story;
        // A real cluster gets no advice to break it.
        let suggestion = props
            .caps
            .is_live()
            .then_some(Suggestion::Write)
            .or(suggestion)
            .filter(|_| shows_advice);
        html! {
            <div {class} lang={display.lang} style={format!("--scale:{:.2}", self.scale)}>
                if let Some(headline) = &headline { { heading(props, headline, shows_advice) } }
                if let Some(picture) = props.picture.clone() { <div class="scene" ref={&self.board}>{ picture }</div> } else { <div class="scene">
                    { self.board(ctx) }
                    { self.clients(props) }
                    if !props.large && !props.layout.is_ring() { { tools::reset_layout(&props.dispatch) } }
                    // Another number of children would make Yew replace the board, whose size is watched.
                    if let Some(menu) = self.menu(ctx) { { menu } }
                </div> }
                if props.has_action_bar() || props.picked.is_some() { { self.action_bar(ctx, suggestion) } }
            </div>
        }
    }

    fn rendered(&mut self, ctx: &Context<Self>, first: bool) {
        let props = ctx.props();
        if let Some((node, _)) = self.gesture.lifted_node() {
            // Raising the node above the others takes its focus, which Escape needs.
            self.refocus(Selection::Node(node));
        }
        if first && let Some(board) = self.board.cast::<Element>() {
            let link = ctx.link().clone();
            self.scroll_blocker = (!props.in_story).then(|| drag::block_scrolling(&board));
            self.size_watch = SizeWatch::new(&board, move |(width, height)| {
                link.send_message(Msg::Resized(width, height))
            });
        }
        self.sync_layer(props);
        self.is_layer_stale = false;
        // The action bar swaps its buttons while a side is being picked, so restore the focus.
        let is_picking = props.picked.is_some();
        if std::mem::replace(&mut self.was_picking, is_picking) != is_picking {
            let action = if is_picking { "cut-off" } else { "partition" };
            // A lesson has the bar only while picking.
            if self.focus_button(action).is_none() {
                browser::focus("#lesson .row > button");
            }
        }
    }
}

/// Dispatches a button's actions. In a simulation, a fault or a request also resumes playback,
/// unless the user has paused it.
fn press(props: &StageProps, actions: Vec<Action>) {
    // `display.details` is set while the inspector is open. The user is then stepping through the
    // run, so it stays paused.
    let resumes = props.caps.simulated
        && !props.display.details
        && matches!(actions.first(), Some(Action::Intervene(_)));
    for action in actions.into_iter().chain(resumes.then_some(Action::Resume)) {
        props.dispatch.emit(action);
    }
}

/// Renders the caption if there is one, and otherwise the headline with its detail and advice.
fn heading(props: &StageProps, headline: &Headline, shows_advice: bool) -> Html {
    if let Some(caption) = props.caption.clone() {
        return html! { <div class="stage-head"><div class="situation">{ caption }</div>{ props.toolbar.clone() }</div> };
    }
    let leader = nodes::newest_leader(&props.view).map(|node| node.id.to_string());
    let title = headline.title.text();
    html! {
        <div class="stage-head">
            <div class="situation">
                <h2 data-leader={leader} title={title.clone()}>{ title }</h2>
                if props.picked.is_some() {
                    <p>{ t!("stage.hint_pick") }</p>
                } else {
                    <p><span class="detail">{ headline.detail() }</span>if shows_advice { { " " }<span class="advice">{ for headline.advice.iter().map(Advice::text) }</span> }</p>
                }
            </div>
            { props.toolbar.clone() }
        </div>
    }
}

impl Stage {
    fn sync_draft(&self, props: &StageProps) {
        let mut draft = self.draft.borrow_mut();
        draft.set_target(props.caps, &props.range_key);
        draft.key_suffix.clone_from(&props.key_suffix);
    }

    /// Updates the messages and timers, which Yew does not render.
    fn sync_layer(&self, props: &StageProps) {
        if let Some(root) = self.flights.cast::<Element>() {
            let mut layer = props.layer.0.borrow_mut();
            layer.set_reduced_motion(props.reduced_motion);
            layer.select(match props.selection {
                Selection::Message(id) => Some(id),
                _ => None,
            });
            layer.sync(&root, &props.view, &self.geometry);
        }
    }

    fn focus_button(&self, action: &str) -> Option<()> {
        let selector = format!("[data-action={action}]");
        let button = self
            .bar
            .cast::<Element>()?
            .query_selector(&selector)
            .ok()??;
        button.dyn_ref::<HtmlElement>()?.focus().ok()
    }

    fn draw_trail(&self, path: &str) {
        if let Some(trail) = self.trail.cast::<Element>() {
            let _ = trail.set_attribute("d", path);
        }
    }
}

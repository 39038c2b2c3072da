//! The stage: a headline, the cluster with its clients, and the action bar.
//!
//! It draws a [`ClusterView`](raftwerk_wire::view::ClusterView), whether simulated or live. Yew renders
//! after each event, and [`Layer`] moves messages and timers on each frame. Gestures leave as actions.

mod action_bar;
mod clients;
pub mod geometry;
mod gesture;
pub mod glyph;
mod headline;
mod hull;
mod islands;
mod keyboard;
mod layer;
pub mod layout;
pub mod links;
mod menu;
pub mod node;
pub mod offers;
pub mod partition;
mod pointer;
mod quorums;
pub mod request;
mod sprite;
mod tools;

use crate::action::{Action, Faults, ONLY_NOW, Selection};
use crate::cluster::Capabilities;
use crate::driver::real_now;
use crate::look::{Look, Name};
use crate::membership;
use crate::message;
use crate::picture::Picture;
use crate::size::SizeWatch;
use crate::text::t;
use clients::{ClientModel, Clients};
use geometry::{Contents, Geometry, Rect, Slot};
use gesture::Gesture;
use gloo_timers::callback::Timeout;
use headline::{Headline, Tried};
use islands::Islands;
use layer::Layer;
use layout::Layout;
use links::Links;
use menu::{Item, Menu};
use node::{Node, NodeModel};
use offers::Target;
use quorums::Quorums;
use raftwerk_sim::Action as SimAction;
use raftwerk_wire::view::{Group, NodeCondition};
use request::Draft;
use std::cell::RefCell;
use std::rc::Rc;
use tools::Tools;
use wasm_bindgen::JsCast;
use wasm_bindgen::prelude::Closure;
use web_sys::{Element, HtmlElement, PointerEvent};
use yew::prelude::*;

/// A larger stage is laid out at this size and then scaled up, text included.
const NATURAL_SIZE: (f64, f64) = (860.0, 600.0);
/// The same for an audience.
const LARGE_NATURAL_SIZE: (f64, f64) = (520.0, 440.0);
/// On a narrower stage, the key and value fields move from the action bar up beside the clients.
const NARROW: f64 = 640.0;
/// The room that those fields need there.
const FIELDS_WIDTH: f64 = 116.0;
/// How long nodes take to slide into or out of islands (milliseconds).
const SLIDE: f64 = 550.0;

/// The layer of moving things, shared with the frame loop.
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
    pub view: Picture,
    /// The cluster with its logs. If present, the stage has a headline.
    #[prop_or_default]
    pub summary: Option<Picture>,
    /// Controls beside the headline.
    #[prop_or_default]
    pub toolbar: Html,
    #[prop_or_default]
    pub look: Look,
    pub selection: Selection,
    pub caps: Capabilities,
    /// Whether it has the action bar.
    pub actions: bool,
    /// Whether tapping a node crashes or restarts it, instead of opening its menu.
    #[prop_or_default]
    pub tap_crashes: bool,
    /// The faults that the cluster supports.
    #[prop_or_default]
    pub faults: Faults,
    /// The nodes chosen for one side of a partition, while the user is choosing.
    #[prop_or_default]
    pub picked: Option<Vec<u64>>,
    /// Whether it shows the history of a live cluster.
    pub past: bool,
    /// Reduced motion.
    pub calm: bool,
    /// Where the user has moved nodes.
    pub layout: Rc<Layout>,
    /// Whether dragging moves nodes instead of cutting links.
    pub move_tool: bool,
    /// The number of keyboard nudges of the selected node, and the direction of the last one.
    pub pushed: (u32, i8, i8),
    pub layer: SharedLayer,
    /// Incremented to open the selection's menu.
    pub menu: u32,
    /// Whether it is drawn for an audience, without tools.
    #[prop_or_default]
    pub large: bool,
    pub act: Callback<Action>,
}

impl StageProps {
    fn has_action_bar(&self) -> bool {
        self.actions && self.faults != Faults::None && !self.view.nodes.is_empty()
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
    /// Writes through this node.
    Write(u64),
    /// Reads through this node.
    Read(u64),
    /// Performs the actions of a button, and resumes playback.
    Press(Vec<Action>),
}

pub struct Stage {
    board: NodeRef,
    flights: NodeRef,
    trail: NodeRef,
    bar: NodeRef,
    size: (f64, f64),
    /// CSS pixels per unit of the drawing.
    scale: f64,
    islands: Vec<Group>,
    contents: Contents,
    /// The layout to settle in.
    target: Geometry,
    /// The layout on screen, which differs from `target` during a slide.
    geometry: Geometry,
    /// The layout at the start of a slide, and its start time.
    slide: Option<(Geometry, f64)>,
    menu: Option<(Target, (f64, f64))>,
    menu_takes_focus: bool,
    gesture: Gesture,
    long_press: Option<Timeout>,
    draft: Draft,
    tried: Tried,
    was_picking: bool,
    watch: Option<SizeWatch>,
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
            scale: 1.0,
            islands: Vec::new(),
            contents: Contents::default(),
            target: Geometry::default(),
            geometry: Geometry::default(),
            slide: None,
            menu: None,
            menu_takes_focus: true,
            gesture: Gesture::default(),
            long_press: None,
            draft: Draft::default(),
            tried: Tried::default(),
            was_picking: false,
            watch: None,
        };
        stage.lay_out(ctx, true);
        stage
    }

    fn changed(&mut self, ctx: &Context<Self>, old: &StageProps) -> bool {
        let props = ctx.props();
        self.lay_out(ctx, props.layout != old.layout || props.large != old.large);
        if props.pushed.0 != old.pushed.0 {
            self.nudge(props);
        }
        if props.menu != old.menu {
            self.open_selected(props);
        }
        if props.caps != old.caps {
            self.draft = Draft::default();
        }
        if let Some((target, _)) = self.menu {
            let moved_on =
                props.selection != old.selection && props.selection != target.selection();
            if moved_on && target != Target::Stage
                || props.caps != old.caps
                || props.picked.is_some()
            {
                self.menu = None;
            }
        }
        true
    }

    fn update(&mut self, ctx: &Context<Self>, msg: Msg) -> bool {
        let props = ctx.props();
        match msg {
            Msg::Resized(width, height) => {
                let is_new = std::mem::replace(&mut self.size, (width, height)) != (width, height);
                self.lay_out(ctx, is_new);
                return is_new;
            }
            Msg::Slide => self.advance_slide(ctx),
            Msg::Down(event) => return self.down(ctx, &event),
            Msg::Move(event) => return self.moved(ctx, &event),
            Msg::Up(event) => return self.up(ctx, &event),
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
            Msg::DoubleClick(event) => return self.double_click(ctx, &event),
            Msg::KeyDown(event) => return self.key_down(ctx, &event),
            Msg::Key(key) => self.draft.key = Some(key),
            Msg::Value(value) => self.draft.value = Some(value),
            Msg::Write(node) => press(props, vec![self.draft.write(&props.view, props.caps, node)]),
            Msg::Read(node) => press(props, vec![self.draft.read(&props.view, props.caps, node)]),
            Msg::Press(actions) => press(props, actions),
        }
        true
    }

    fn view(&self, ctx: &Context<Self>) -> Html {
        let props = ctx.props();
        let look = &props.look;
        let class = classes!(
            "stage",
            props.calm.then_some("calm"),
            props.move_tool.then_some("moving"),
            props.large.then_some("large"),
            props.picked.is_some().then_some("picking"),
            self.slide.is_some().then_some("sliding"),
            self.geometry.is_compact().then_some("compact"),
            (self.size.0 < NARROW).then_some("slim"),
            look.names(&Name::Timer).then_some("names-timer"),
            look.names(&Name::Majority).then_some("names-majority"),
        );
        let tried = Tried {
            crash: self.tried.crash || !action_bar::can_crash(props),
            ..self.tried
        };
        let headline = props
            .summary
            .as_ref()
            .map(|view| Headline::of(view, props.caps.reported, tried));
        let advises = look.suggestions && props.has_action_bar() && !props.past;
        let suggestion = headline
            .as_ref()
            .and_then(|it| it.suggestion)
            .filter(|_| advises);
        html! {
            <div {class} lang={look.lang} style={format!("--scale:{:.2}", self.scale)}>
                if let Some(headline) = &headline { { heading(props, headline, advises) } }
                <div class="scene">
                    { self.board(ctx) }
                    { self.clients(props) }
                    if !props.large {
                        <Tools move_tool={props.move_tool} moved={!props.layout.is_ring()} lang={look.lang} act={&props.act} />
                    }
                    { self.menu(ctx) }
                </div>
                if props.has_action_bar() || props.picked.is_some() { { self.action_bar(ctx, suggestion) } }
            </div>
        }
    }

    fn rendered(&mut self, ctx: &Context<Self>, first: bool) {
        let props = ctx.props();
        if first && let Some(board) = self.board.cast::<Element>() {
            let link = ctx.link().clone();
            self.watch = SizeWatch::new(&board, move |(width, height)| {
                link.send_message(Msg::Resized(width, height))
            });
        }
        if let Some(root) = self.flights.cast::<Element>() {
            let mut layer = props.layer.0.borrow_mut();
            layer.set_reduced_motion(props.calm);
            layer.select(match props.selection {
                Selection::Message(id) => Some(id),
                _ => None,
            });
            layer.sync(&root, &props.view, &self.geometry);
        }
        self.tried.crash |= props
            .view
            .nodes
            .iter()
            .any(|card| card.condition == NodeCondition::Crashed);
        self.tried.partition |= !props.view.cuts.is_empty();
        let is_picking = props.picked.is_some();
        if std::mem::replace(&mut self.was_picking, is_picking) != is_picking {
            self.focus_button(if is_picking { "cut-off" } else { "partition" });
        }
    }
}

fn press(props: &StageProps, actions: Vec<Action>) {
    // A user who has opened the inspector is stepping through the run.
    let resumes =
        props.caps.replay && !props.look.details && matches!(actions.first(), Some(Action::Do(_)));
    for action in actions
        .into_iter()
        .chain(resumes.then_some(Action::Play(true)))
    {
        props.act.emit(action);
    }
}

fn heading(props: &StageProps, headline: &Headline, advises: bool) -> Html {
    let leader = offers::newest_leader(&props.view).map(|node| node.id.to_string());
    html! {
        <div class="stage-head">
            <div class="situation">
                <h2 data-leader={leader} title={headline.title.clone()}>{ &headline.title }</h2>
                if props.picked.is_some() {
                    <p>{ t!("stage.hint_pick") }</p>
                } else {
                    <p>{ &headline.detail }if advises { { " " }<span class="advice">{ &headline.advice }</span> }</p>
                }
            </div>
            { props.toolbar.clone() }
        </div>
    }
}

impl Stage {
    /// Updates the layout if the stage's contents have changed, or if `force` is set.
    fn lay_out(&mut self, ctx: &Context<Self>, force: bool) {
        let props = ctx.props();
        let (width, height) = self.size;
        let natural = if props.large {
            LARGE_NATURAL_SIZE
        } else {
            NATURAL_SIZE
        };
        self.scale = (width / natural.0).min(height / natural.1).clamp(1.0, 3.0);
        self.islands = islands::of(&props.view);
        let has_fields = props.has_action_bar() && !props.view.clients.is_empty() && width < NARROW;
        let contents = Contents {
            nodes: props.view.nodes.iter().map(|card| card.id).collect(),
            islands: self
                .islands
                .iter()
                .map(|group| group.nodes.clone())
                .collect(),
            clients: if props.look.clients {
                clients::visible(&props.view)
            } else {
                Vec::new()
            },
            client_islands: clients::islands(&props.view, &self.islands),
            dock_inset: if has_fields {
                FIELDS_WIDTH / self.scale
            } else {
                0.0
            },
        };
        if !force && contents == self.contents {
            return;
        }
        if !force && !props.calm && contents.islands != self.contents.islands {
            let was_sliding = self
                .slide
                .replace((self.geometry.clone(), real_now()))
                .is_some();
            if !was_sliding {
                request_slide_frame(ctx);
            }
        }
        self.target = Geometry::new(
            (width / self.scale, height / self.scale),
            &contents,
            &props.layout,
        );
        self.contents = contents;
        self.blend();
    }

    fn advance_slide(&mut self, ctx: &Context<Self>) {
        self.slide
            .take_if(|(_, start)| real_now() - *start >= SLIDE);
        self.blend();
        if self.slide.is_some() {
            request_slide_frame(ctx);
        }
    }

    fn blend(&mut self) {
        self.geometry = match &self.slide {
            Some((from, start)) => {
                let t = ((real_now() - start) / SLIDE).clamp(0.0, 1.0);
                self.target.blend(from, t * t * (3.0 - 2.0 * t))
            }
            None => self.target.clone(),
        };
    }

    /// Three stacked drawings, so that a moving message repaints neither the links nor the nodes.
    fn board(&self, ctx: &Context<Self>) -> Html {
        let (props, link) = (ctx.props(), ctx.link());
        let (view, geometry, lang) = (&props.view, &self.geometry, props.look.lang);
        let (board, scale) = (self.board.clone(), self.scale);
        let oncontextmenu = link.callback(move |event: MouseEvent| {
            event.prevent_default();
            let at = gesture::place(&board, scale, event.client_x(), event.client_y());
            Msg::OpenMenu(gesture::target_of(event.target()), at)
        });
        let selected = match props.selection {
            Selection::Link(from, to) => Some((from, to)),
            _ => None,
        };
        let waiting = view
            .clients
            .iter()
            .filter_map(|client| Some((client.id, client.current.as_ref()?.node)));
        let (outside, mut halves) = (membership::outside(view), membership::halves(view));
        let confirmed = membership::confirmed(&halves);
        halves.retain(|_| self.islands.is_empty());
        let nodes = geometry
            .slots
            .iter()
            .filter_map(|slot| self.node(props, *slot, &outside, &confirmed));
        let size = format!("0 0 {:.1} {:.1}", geometry.width, geometry.height);
        html! {
            <div class="board" ref={&self.board} role="group" aria-label={t!("stage.cluster")}
                onpointerdown={link.callback(Msg::Down)} onpointermove={link.callback(Msg::Move)}
                onpointerup={link.callback(Msg::Up)} onpointercancel={link.callback(|_| Msg::Cancel)}
                ondblclick={link.callback(Msg::DoubleClick)} onkeydown={link.callback(Msg::KeyDown)} {oncontextmenu}>
                <svg viewBox={size.clone()}>
                    <Islands geometry={self.target.clone()} islands={self.islands.clone()} {lang} />
                    <Quorums geometry={geometry.clone()} {halves} {lang} />
                    <Links geometry={geometry.clone()} cuts={view.cuts.clone()} clogs={view.clogs.clone()}
                        settings={view.settings.clone()} islands={self.contents.islands.clone()}
                        used={links::used(view, &outside)} requests={Vec::from_iter(waiting)} {selected} {lang} />
                </svg>
                <svg class="flights" viewBox={size.clone()} ref={&self.flights}
                    onpointerover={link.callback(|event| Msg::Hover(event, true))}
                    onpointerout={link.callback(|event| Msg::Hover(event, false))} />
                <svg class="above" viewBox={size}>
                    <g class="nodes">{ for nodes }</g>
                    <path class="lasso" ref={&self.trail} />
                </svg>
            </div>
        }
    }

    fn node(
        &self,
        props: &StageProps,
        slot: Slot,
        outside: &[u64],
        confirmed: &[u64],
    ) -> Option<Html> {
        let id = slot.id;
        let card = props.view.nodes.iter().find(|card| card.id == id)?;
        let mut model = NodeModel::of(card, props.caps.reported, &props.look);
        model.is_outside = outside.contains(&id);
        model.confirms = confirmed.contains(&id);
        model.can_restart = (props.actions || props.tap_crashes)
            && props.faults == Faults::All
            && !props.past
            && props.look.allows(&Action::Do(SimAction::Restart(id)));
        // History keeps states seconds apart, so their age is no sign of trouble.
        model.age.take_if(|_| props.past);
        Some(html! {
            <Node key={id} {model} {slot} radius={self.geometry.radius} labels={self.geometry.labels}
                selected={props.selection == Selection::Node(id)} lang={props.look.lang}
                picked={props.picked.as_ref().is_some_and(|picked| picked.contains(&id))} />
        })
    }

    fn clients(&self, props: &StageProps) -> Html {
        let model = |(id, rect): &(u64, Rect)| {
            let client = props.view.clients.iter().find(|client| client.id == *id)?;
            Some(ClientModel::of(client, *rect, &props.look))
        };
        let clients = Vec::from_iter(self.geometry.clients.iter().filter_map(model));
        html! {
            if !clients.is_empty() && !props.view.nodes.is_empty() {
                <Clients {clients} scale={self.scale} selection={props.selection} lang={props.look.lang} act={&props.act} />
            }
        }
    }

    fn menu(&self, ctx: &Context<Self>) -> Option<Html> {
        let props = ctx.props();
        let (target, (x, y)) = self.menu?;
        let mut content = offers::menu(
            &props.view,
            target,
            props.caps,
            props.past.then_some(ONLY_NOW),
        )?;
        let is_allowed =
            |action: &Action| props.faults.rejects(action).is_none() && props.look.allows(action);
        content
            .items
            .retain(|item| item.does.iter().all(is_allowed));
        let mut requests = Vec::new();
        if let Target::Node(id) = target {
            // Without the inspector, a node offers only its basic actions: those with a shortcut.
            if !props.look.details {
                content.items.retain(|item| item.key.is_some());
                // Otherwise the Crash button would keep aiming at this node.
                content
                    .items
                    .iter_mut()
                    .for_each(|item| item.does.push(Action::Select(Selection::Nothing)));
            }
            if props.has_action_bar()
                && !props.view.clients.is_empty()
                && offers::condition(&props.view, id) != NodeCondition::Crashed
            {
                let request = |msg: fn(u64) -> Msg| {
                    let deselect = || Msg::Press(vec![Action::Select(Selection::Nothing)]);
                    ctx.link()
                        .batch_callback(move |()| vec![msg(id), deselect()])
                };
                requests = vec![
                    (t!("stage.write_here"), request(Msg::Write)),
                    (t!("stage.read_here"), request(Msg::Read)),
                ];
            }
        }
        if !props.large && !props.look.details && target != Target::Stage {
            content
                .items
                .push(Item::new(t!("panel.inspect"), None, vec![Action::Inspect]));
        }
        if content.items.is_empty() && content.rows.is_empty() && requests.is_empty() {
            return None;
        }
        let clearance = match target {
            Target::Node(_) => (self.geometry.radius + 10.0) * self.scale,
            _ => 14.0,
        };
        Some(html! {
            <Menu key={format!("{target:?}")} at={(x * self.scale, y * self.scale)} stage={self.size} {content} {requests}
                {clearance} focus={self.menu_takes_focus} act={&props.act} close={ctx.link().callback(|()| Msg::CloseMenu)} />
        })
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

fn request_slide_frame(ctx: &Context<Stage>) {
    let link = ctx.link().clone();
    let callback = Closure::once_into_js(move || link.send_message(Msg::Slide));
    if let Some(window) = web_sys::window() {
        let _ = window.request_animation_frame(callback.unchecked_ref());
    }
}

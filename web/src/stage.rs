//! The stage: the cluster as a ring, drawn from the view and nothing else.
//!
//! What stands still is drawn by Yew after each event; what moves is written by [`Layer`] on
//! each frame. Gestures are read here and leave as actions.

mod action_bar;
pub mod captions;
pub mod card;
mod chosen;
pub mod clients;
pub mod geometry;
pub mod gesture;
mod hull;
pub mod lane;
pub mod layer;
pub mod layout;
pub mod links;
pub mod node;
pub mod offers;
mod outage;
mod outlines;
pub mod partition;
pub mod patterns;
mod pointer;
pub mod shapes;
mod sprite;
mod tools;

use crate::action::{Action, Faults, ONLY_NOW, Selection};
use crate::cluster::Capabilities;
use crate::look::{Look, Name};
use crate::membership;
use crate::message;
use crate::picture::Picture;
use crate::size::SizeWatch;
use crate::text::t;
use action_bar::ActionBar;
use card::{Card, Item};
use clients::Clients;
use geometry::{Geometry, Point};
use gesture::Gesture;
use gloo_timers::callback::Timeout;
use layer::Layer;
use layout::Layout;
use links::{Beliefs, Links};
use node::{Face, NodeGlyph};
use offers::Target;
use outlines::{Outlines, Ticks};
use partition::Cuts;
use raftwerk_wire::view::{ClientView, NodeCard};
use std::cell::RefCell;
use std::rc::Rc;
use tools::Tools;
use web_sys::{Element, PointerEvent};
use yew::prelude::*;

/// A large stage is drawn as one of this width or height would be, and enlarged.
const LARGE: f64 = 390.0;
/// It grows no more than this.
const LARGEST: f64 = 3.0;

/// The layer of moving things, shared with the frame loop.
#[derive(Clone, Default)]
pub struct SharedLayer(pub Rc<RefCell<Layer>>);

impl PartialEq for SharedLayer {
    fn eq(&self, other: &SharedLayer) -> bool {
        Rc::ptr_eq(&self.0, &other.0)
    }
}

/// Props of [`Stage`].
#[derive(Properties, PartialEq)]
pub struct StageProps {
    /// The cluster.
    pub view: Picture,
    /// How it is drawn.
    #[prop_or_default]
    pub look: Look,
    /// What is selected.
    pub selection: Selection,
    /// Where the view comes from.
    pub caps: Capabilities,
    /// Whether it has the action bar.
    pub actions: bool,
    /// Whether tapping a node crashes or restarts it, instead of opening its actions.
    #[prop_or_default]
    pub tap_crashes: bool,
    /// The faults that the cluster supports.
    #[prop_or_default]
    pub faults: Faults,
    /// The nodes chosen for one side of a partition, while the user is choosing.
    #[prop_or_default]
    pub picked: Option<Vec<u64>>,
    /// Whether a moment of the past of a live cluster is shown.
    pub past: bool,
    /// Reduced motion.
    pub calm: bool,
    /// Where a person has put nodes.
    pub layout: Rc<Layout>,
    /// Whether the pointer drags nodes instead of drawing.
    pub move_tool: bool,
    /// Counts pushes of the selected node by keys, with the direction of the last.
    pub pushed: (u32, i8, i8),
    /// What moves.
    pub layer: SharedLayer,
    /// Counts requests to open the card of the selection from the keyboard.
    pub menu: u32,
    /// Drawn for an audience: everything grows with the stage, words too.
    #[prop_or_default]
    pub large: bool,
    /// What to do with a gesture.
    pub act: Callback<Action>,
}

impl StageProps {
    fn has_places_of(&self, other: &StageProps) -> bool {
        let all = |props: &StageProps| (props.ids(), props.large, props.look.details);
        self.layout == other.layout && all(self) == all(other)
    }

    /// Those of the nodes, and those of the clients.
    fn ids(&self) -> (Vec<u64>, Vec<u64>) {
        let nodes = self.view.nodes.iter().map(|card| card.id);
        let clients = self.view.clients.iter().map(|client| client.id);
        (nodes.collect(), clients.collect())
    }
}

/// What happens to the stage.
pub enum Msg {
    /// It has another size now.
    Size(f64, f64),
    /// A pointer went down, moved, went up or was lost.
    Down(PointerEvent),
    /// Moved.
    Move(PointerEvent),
    /// Up.
    Up(PointerEvent),
    /// Lost.
    Lost,
    /// The pointer comes to a message (true) or leaves it.
    Hover(PointerEvent, bool),
    /// Second button, or a long press.
    Menu(Target, (f64, f64)),
    /// Second click in short time.
    Double(MouseEvent),
    /// A key on something of the stage.
    Key(KeyboardEvent),
    /// The card closes.
    CloseCard,
}

/// The stage component.
pub struct Stage {
    board: NodeRef,
    flights: NodeRef,
    trail: NodeRef,
    size: (f64, f64),
    /// CSS pixels of a unit of the drawing.
    unit: f64,
    geometry: Geometry,
    card: Option<(Target, (f64, f64))>,
    gesture: Gesture,
    card_takes_focus: bool,
    press: Option<Timeout>,
    watch: Option<SizeWatch>,
}

impl Component for Stage {
    type Message = Msg;
    type Properties = StageProps;

    fn create(ctx: &Context<Self>) -> Stage {
        patterns::provide();
        let mut stage = Stage {
            board: NodeRef::default(),
            flights: NodeRef::default(),
            trail: NodeRef::default(),
            size: (600.0, 560.0),
            unit: 1.0,
            geometry: Geometry::default(),
            card: None,
            gesture: Gesture::default(),
            card_takes_focus: true,
            press: None,
            watch: None,
        };
        stage.lay_out(ctx.props());
        stage
    }

    fn changed(&mut self, ctx: &Context<Self>, old: &StageProps) -> bool {
        let props = ctx.props();
        // Placing the words of the nodes takes many tries, and most pictures move no node.
        if !props.has_places_of(old) {
            self.lay_out(props);
        }
        if props.pushed.0 != old.pushed.0 {
            self.push(props);
        }
        if props.menu != old.menu {
            self.open_selected(props);
        }
        if let Some((target, _)) = self.card {
            let away = props.selection != old.selection && props.selection != target.selection();
            if away && target != Target::Stage || props.caps != old.caps || props.picked.is_some() {
                self.card = None;
            }
        }
        true
    }

    fn update(&mut self, ctx: &Context<Self>, msg: Msg) -> bool {
        match msg {
            Msg::Size(width, height) => {
                let changed = self.size != (width, height);
                self.size = (width, height);
                self.lay_out(ctx.props());
                changed
            }
            Msg::Down(event) => self.down(ctx, &event),
            Msg::Move(event) => self.moved(ctx, &event),
            Msg::Up(event) => self.up(ctx, &event),
            Msg::Lost => {
                self.press = None;
                self.gesture.cancel();
                self.draw_trail("");
                false
            }
            Msg::Hover(event, on) => {
                let props = ctx.props();
                let flight = match gesture::target_of(event.target()) {
                    Target::Message(id) if on => message::find(&props.view, id),
                    _ => None,
                };
                props.layer.0.borrow_mut().hover(flight.as_ref());
                let root = self.flights.cast::<Element>();
                if let Some(Ok(Some(title))) = root.map(|root| root.query_selector("title"))
                    && let Some(flight) = flight
                {
                    title.set_text_content(Some(&flight.line()));
                }
                false
            }
            Msg::Menu(target, at) => self.menu(ctx, target, at),
            Msg::Double(event) => self.double(ctx, &event),
            Msg::Key(event) => self.key(ctx, &event),
            Msg::CloseCard => {
                self.card = None;
                self.refocus(ctx.props().selection);
                true
            }
        }
    }

    fn view(&self, ctx: &Context<Self>) -> Html {
        let props = ctx.props();
        let link = ctx.link();
        let (width, height, unit) = (self.geometry.width, self.geometry.height, self.unit);
        let oncontextmenu = {
            let board = self.board.clone();
            link.callback(move |event: MouseEvent| {
                event.prevent_default();
                let target = gesture::target_of(event.target());
                Msg::Menu(
                    target,
                    gesture::place(&board, unit, event.client_x(), event.client_y()),
                )
            })
        };
        let (look, outside) = (&props.look, membership::outside(&props.view));
        let mut halves = membership::halves(&props.view);
        // A plain picture has one kind of outline at a time.
        halves.retain(|_| look.details || props.view.groups.is_empty());
        let confirmed = membership::confirmed(&halves);
        let size = format!("0 0 {width:.1} {height:.1}");
        let class = classes!(
            "stage",
            props.calm.then_some("calm"),
            props.move_tool.then_some("moving"),
            props.large.then_some("large"),
            props.picked.is_some().then_some("picking"),
            look.values.then_some("values"),
            (!look.clients).then_some("no-clients"),
            look.names(&Name::Timer).then_some("names-timer"),
            look.names(&Name::Majority).then_some("names-majority"),
        );
        let has_bar = props.actions && props.faults != Faults::None && !props.view.nodes.is_empty();
        // Without an inspector, a selection only counts while its card is open.
        let selection = match self.card {
            None if !look.details => Selection::Nothing,
            _ => props.selection,
        };
        let (cards, lang) = (props.view.nodes.iter(), look.lang);
        html! {
            <div {class} {lang} style={format!("--unit:{unit:.2}")}>
                <div class="board" ref={self.board.clone()} role="group" aria-label={t!("stage.cluster")}
                    onpointerdown={link.callback(Msg::Down)}
                    onpointermove={link.callback(Msg::Move)}
                    onpointerup={link.callback(Msg::Up)}
                    onpointercancel={link.callback(|_| Msg::Lost)}
                    ondblclick={link.callback(Msg::Double)} onkeydown={link.callback(Msg::Key)}
                    {oncontextmenu}>
                    <svg viewBox={size.clone()}>{ self.ground(props, &outside, halves) }</svg>
                    // What moves is a drawing of its own, so that nothing else is drawn with it. It
                    // passes below the nodes and their words, which can so always be read.
                    <svg class="flights" viewBox={size.clone()} ref={self.flights.clone()}
                        onpointerover={link.callback(|event| Msg::Hover(event, true))}
                        onpointerout={link.callback(|event| Msg::Hover(event, false))} />
                    <svg class="above" viewBox={size}>
                        if props.actions {
                            <Cuts geometry={self.geometry.clone()} groups={membership::sides(&props.view)} {lang} />
                        }
                        <g class="nodes">{ for cards.map(|card| self.node(props, card, &outside)) }</g>
                        <Ticks geometry={self.geometry.clone()} {confirmed} {lang} />
                        <path class="lasso" ref={self.trail.clone()} />
                    </svg>
                </div>
                if look.clients && !props.view.clients.is_empty() && !props.view.nodes.is_empty() {
                    <Clients clients={clients::faces(&props.view, look)} {lang}
                        width={self.geometry.client * unit}
                        selection={props.selection} act={props.act.clone()} />
                }
                if !props.large {
                    <Tools move_tool={props.move_tool} moved={!props.layout.is_ring()} {lang}
                        act={props.act.clone()} />
                }
                if has_bar || props.picked.is_some() {
                    <ActionBar view={Picture(props.view.0.clone())} caps={props.caps} faults={props.faults} {selection}
                        look={look.clone()} tapped={self.card.map(|(target, _)| target)}
                        picked={props.picked.clone()} resume={props.actions && !look.details} act={props.act.clone()} />
                }
                { self.card(ctx) }
            </div>
        }
    }

    fn rendered(&mut self, ctx: &Context<Self>, first: bool) {
        if first {
            self.watch_size(ctx);
        }
        let props = ctx.props();
        if let Some(root) = self.flights.cast::<Element>() {
            let mut layer = props.layer.0.borrow_mut();
            layer.set_calm(props.calm);
            layer.choose(match props.selection {
                Selection::Message(id) => Some(id),
                _ => None,
            });
            layer.sync(&root, &props.view, &self.geometry);
        }
    }
}

impl Stage {
    fn lay_out(&mut self, props: &StageProps) {
        let (members, clients) = props.ids();
        let (width, height) = self.size;
        self.unit = if props.large {
            (width.min(height) / LARGE).clamp(1.0, LARGEST)
        } else {
            1.0
        };
        let size = (width / self.unit, height / self.unit);
        let geometry = if props.look.details {
            Geometry::new(size, &members, &clients, &props.layout)
        } else {
            Geometry::with_few_words(size, &members, &clients, &props.layout)
        };
        if geometry != self.geometry {
            self.geometry = geometry;
        }
    }

    fn watch_size(&mut self, ctx: &Context<Self>) {
        let Some(board) = self.board.cast::<Element>() else {
            return;
        };
        let link = ctx.link().clone();
        self.watch = SizeWatch::new(&board, move |(width, height)| {
            link.send_message(Msg::Size(width, height));
        });
    }

    /// What lies below messages and nodes.
    fn ground(&self, props: &StageProps, outside: &[u64], halves: Vec<membership::Half>) -> Html {
        let (view, lang, tools) = (&props.view, props.look.lang, !props.large);
        let selected = match props.selection {
            Selection::Link(from, to) => Some((from, to)),
            _ => None,
        };
        let groups = membership::sides(view);
        html! { <>
            <Beliefs geometry={self.geometry.clone()} pairs={beliefs(props)} />
            <Outlines geometry={self.geometry.clone()} groups={groups.clone()} {lang} {tools} />
            <Links geometry={self.geometry.clone()} cuts={view.cuts.clone()} used={links::used(view)}
                clogs={view.clogs.clone()} settings={view.settings.clone()} {selected}
                outside={outside.to_vec()} {lang} />
            // Above the links, which lead from one half to the other.
            <Outlines geometry={self.geometry.clone()} {groups} {halves} above=true {lang} {tools} />
        </> }
    }

    /// A place of the drawing in CSS pixels.
    fn on_screen(&self, (x, y): (f64, f64)) -> (f64, f64) {
        (x * self.unit, y * self.unit)
    }

    fn node(&self, props: &StageProps, card: &NodeCard, outside: &[u64]) -> Html {
        let Some(at) = self.geometry.place(card.id) else {
            return html! {};
        };
        let mut face = Face::of(card, props.caps.reported, &props.look);
        face.outside = outside.contains(&card.id);
        // Of the past, states are kept seconds apart: an old one has its age, but is no sign of trouble.
        if props.past && !std::mem::take(&mut face.old) {
            face.age = None;
        }
        html! {
            <NodeGlyph key={card.id} {face} {at} lang={props.look.lang}
                radius={self.geometry.node} side={self.geometry.side(card.id)}
                selected={props.selection == Selection::Node(card.id)}
                caught={props.picked.as_ref().is_some_and(|picked| picked.contains(&card.id))} />
        }
    }

    fn card(&self, ctx: &Context<Self>) -> Html {
        let props = ctx.props();
        let Some((target, at)) = self.card else {
            return html! {};
        };
        let lock = props.past.then_some(ONLY_NOW);
        let Some(mut content) = offers::card(&props.view, target, props.caps, lock) else {
            return html! {};
        };
        content.items.retain(|item| {
            item.does
                .iter()
                .all(|action| props.faults.rejects(action).is_none() && props.look.allows(action))
        });
        // Beginners get a node's basic actions, which are those with a shortcut.
        if !props.look.details && matches!(target, Target::Node(_)) {
            content.items.retain(|item| item.key.is_some());
        }
        if content.items.is_empty() && content.rows.is_empty() {
            return html! {};
        }
        if !props.large && !props.look.details {
            content.items.push(Item::new(
                t!("stage.details"),
                None,
                vec![Action::Details(true)],
            ));
        }
        let clearance = match target {
            Target::Node(_) => (self.geometry.node + 18.0) * self.unit,
            _ => 14.0,
        };

        let close = ctx.link().callback(|()| Msg::CloseCard);
        html! { <Card key={format!("{target:?}")} at={self.on_screen(at)} stage={self.size} {content}
        {clearance} focus={self.card_takes_focus} act={props.act.clone()} {close} /> }
    }

    fn draw_trail(&self, d: &str) {
        if let Some(trail) = self.trail.cast::<Element>() {
            let _ = trail.set_attribute("d", d);
        }
    }
}

/// Each client with the node it believes to lead. A beginner sees the line only while the client
/// waits.
fn beliefs(props: &StageProps) -> Vec<(u64, u64)> {
    let busy = |client: &&ClientView| props.look.details || client.current.is_some();
    let pair = |client: &ClientView| client.leader.map(|leader| (client.id, leader));
    let clients = props.view.clients.iter().filter(|_| props.look.clients);
    clients.filter(busy).filter_map(pair).collect()
}

impl From<(f64, f64)> for Point {
    fn from((x, y): (f64, f64)) -> Point {
        Point { x, y }
    }
}

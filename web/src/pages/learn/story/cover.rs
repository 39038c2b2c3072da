//! The story's cover: a cluster under a steady write load, whose nodes crash when tapped.

use super::is_on_screen;
use crate::base::text::t;
use crate::model::action::{Action, Selection};
use crate::model::cluster::Capabilities;
use crate::model::display::DisplayOptions;
use crate::model::nodes;
use crate::source::simulated::Driver;
use crate::stage::layout::Layout;
use crate::stage::{SharedLayer, Stage};
use crate::widgets::view_prop::ViewProp;
use gloo_render::{AnimationFrame, request_animation_frame};
use gloo_timers::callback::Interval;
use raftwerk_sim::{Action as SimAction, Op};
use raftwerk_wire::view::{ClusterView, NodeCondition};
use std::rc::Rc;
use web_sys::Element;
use yew::prelude::*;

/// A level of the logarithmic speed slider. Three levels double the playground's default speed, so
/// that a failover takes a few seconds.
const SPEED: i32 = 3;
/// The simulated time between writes (microseconds).
const WRITE_INTERVAL: u64 = 200_000;
/// How often a stopped cover checks whether it is back on screen (milliseconds).
const POLL_INTERVAL_MS: u32 = 250;

#[derive(Properties, PartialEq)]
pub struct CoverProps {
    pub placeholder: Element,
    pub lang: &'static str,
    pub reduced_motion: bool,
}

pub enum Msg {
    Act(Action),
    Frame(f64),
    Poll,
}

/// The animated cluster at the top of the story.
pub struct Cover {
    driver: Driver,
    /// The last value written.
    value: u64,
    /// The simulated time at which the next write is due.
    next_write: u64,
    layer: SharedLayer,
    layout: Rc<Layout>,
    dispatch: Callback<Action>,
    requested_frame: Option<AnimationFrame>,
    last_frame: f64,
    _poll: Interval,
}

impl Component for Cover {
    type Message = Msg;
    type Properties = CoverProps;

    fn create(ctx: &Context<Self>) -> Cover {
        let mut setup = crate::model::setup::default_setup();
        // A short client timeout lets writes resume soon after a failover.
        setup.client_timeouts.attempt = WRITE_INTERVAL;
        let mut driver = Driver::new(setup);
        driver.skip_first_election();
        driver.set_speed(SPEED);
        let poll_link = ctx.link().clone();
        let mut cover = Cover {
            driver,
            value: 0,
            next_write: 0,
            layer: SharedLayer::default(),
            layout: Rc::default(),
            dispatch: ctx.link().callback(Msg::Act),
            requested_frame: None,
            last_frame: 0.0,
            _poll: Interval::new(POLL_INTERVAL_MS, move || poll_link.send_message(Msg::Poll)),
        };
        // Play the first write before the first render, so that every node starts with a value.
        cover.write_if_due();
        while cover.driver.history().now() < cover.next_write && cover.driver.forward() {}
        cover.driver.play(!ctx.props().reduced_motion);
        cover
    }

    fn update(&mut self, ctx: &Context<Self>, msg: Msg) -> bool {
        let changed = match msg {
            Msg::Act(Action::Intervene(fault @ (SimAction::Crash(_) | SimAction::Restart(_)))) => {
                self.driver.resume();
                self.driver.act(fault).is_ok()
            }
            Msg::Act(Action::TogglePlay) => {
                self.driver.toggle_play();
                true
            }
            Msg::Act(_) | Msg::Poll => false,
            Msg::Frame(time) => {
                self.requested_frame = None;
                self.driver.set_reduced_motion(ctx.props().reduced_motion);
                let elapsed_ms = time - self.last_frame;
                self.last_frame = time;
                let changed = self.driver.frame(elapsed_ms);
                if changed {
                    self.write_if_due();
                } else {
                    // No event ran, so move the messages without a render.
                    self.layer
                        .0
                        .borrow_mut()
                        .update_positions(self.driver.playhead());
                }
                changed
            }
        };
        // Animate only while the cover is visible. When the cover scrolls back into view, the next
        // `Msg::Poll` restarts the animation.
        if self.requested_frame.is_none()
            && self.driver.playing()
            && is_on_screen(&ctx.props().placeholder)
        {
            let link = ctx.link().clone();
            let on_frame = move |time| link.send_message(Msg::Frame(time));
            self.requested_frame = Some(request_animation_frame(on_frame));
        }
        changed
    }

    fn view(&self, ctx: &Context<Self>) -> Html {
        let mut view = self.driver.view();
        // The story has not introduced clients yet.
        let cluster = Rc::make_mut(&mut view);
        cluster.clients.clear();
        cluster.client_flights.clear();
        self.layer.0.borrow_mut().set_now(self.driver.playhead());
        // Show the election timers only while there is no leader.
        let timers = nodes::newest_leader(&view).is_none();
        let display = DisplayOptions {
            values: true,
            terms: false,
            details: false,
            timers,
            ..DisplayOptions::default()
        };
        let caption = caption(&view);
        // The stage's `menu` and `nudge` props count key presses. The cover has no keyboard
        // shortcuts, so they stay at 0.
        html! { <>
            <Stage view={ViewProp(view)} display={display} selection={Selection::Nothing} caps={Capabilities::SIMULATED}
                actions=false tap_crashes=true past=false reduced_motion={ctx.props().reduced_motion} menu=0 large=true
                layout={self.layout.clone()} in_story=true nudge={(0, 0, 0)} layer={self.layer.clone()}
                dispatch={self.dispatch.clone()} />
            <figcaption>
                <span role="status">{ caption }</span>
                <button onclick={self.dispatch.reform(|_| Action::TogglePlay)}>
                    { if self.driver.playing() { t!("common.pause") } else { t!("common.play") } }</button>
            </figcaption>
        </> }
    }
}

impl Cover {
    /// Sends the next write, if one is due and the previous one has finished.
    fn write_if_due(&mut self) {
        let view = self.driver.view();
        let Some(leader) = nodes::newest_leader(&view).filter(|_| view.now >= self.next_write)
        else {
            return;
        };
        // Cycle through 1 to 9, so that the value fits inside a node.
        let next = self.value % 9 + 1;
        let op = Op::Put {
            key: "x".into(),
            value: next.to_string(),
        };
        // The simulator rejects the request while the client still waits for its previous write.
        if self
            .driver
            .act(SimAction::Request {
                client: 1,
                node: leader.id,
                op,
            })
            .is_ok()
        {
            self.value = next;
            self.next_write = view.now + WRITE_INTERVAL;
        }
    }
}

/// Describes the cluster's state: no quorum, electing, running despite a crash, or healthy.
fn caption(view: &ClusterView) -> &'static str {
    let down = view
        .nodes
        .iter()
        .filter(|card| card.condition == NodeCondition::Crashed)
        .count();
    if 2 * down > view.nodes.len() {
        t!("story.cover_stopped")
    } else if nodes::newest_leader(view).is_none() {
        t!("story.cover_electing")
    } else if down > 0 {
        t!("story.cover_survived")
    } else {
        t!("story.cover_running")
    }
}

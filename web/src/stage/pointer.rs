//! Pointer and keyboard handlers for the stage. Those that return a `bool` ask for a render with `true`.

use super::gesture::{self, DragMode, Outcome};
use super::menus::{self, Target};
use super::{Msg, Stage};
use crate::base::browser::real_now;
use crate::model::action::{Action, Selection};
use crate::model::partition;
use gloo_timers::callback::Timeout;
use raftwerk_sim::Action as SimAction;
use web_sys::{Element, PointerEvent};
use yew::prelude::*;

/// A touch that is held this long opens the context menu.
const LONG_PRESS_MS: u32 = 500;

impl Stage {
    /// Starts a gesture, or selects a message at once.
    pub(super) fn on_pointer_down(&mut self, ctx: &Context<Self>, event: &PointerEvent) -> bool {
        if event.button() != 0 {
            return false;
        }
        let target = gesture::target_of(event.target());
        let at = gesture::to_stage_coordinates(
            &self.board,
            self.scale,
            event.client_x(),
            event.client_y(),
        );
        let had_menu = self.menu.take().is_some();
        self.menu_takes_focus = true;
        if let Target::Message(_) = target {
            // Select a message on press, because it will have moved away by the release.
            ctx.props().dispatch.emit(Action::Play(false));
            ctx.props()
                .dispatch
                .emit(Action::Select(target.selection()));
            self.menu = Some((target, at));
            return true;
        }
        let had_lifted_node = self.gesture.lifted_node().is_some();
        self.gesture.begin(event.pointer_id(), target, at);
        let is_touch = event.pointer_type() == "touch";
        if event.alt_key() {
            self.gesture.grab_node(DragMode::Layout, &self.geometry);
        } else if ctx.props().can_drag_by_touch() || !is_touch && ctx.props().can_drag() {
            self.gesture.grab_node(DragMode::Network, &self.geometry);
        }
        // A long press opens the menu, except on the Restart button. On a busy phone, even a quick
        // tap can outlast the timer, and it must still restart the node.
        if is_touch && !matches!(target, Target::Restart(_)) {
            let link = ctx.link().clone();
            self.long_press = Some(Timeout::new(LONG_PRESS_MS, move || {
                link.send_message(Msg::OpenMenu(target, at));
            }));
        }
        had_menu || had_lifted_node
    }

    /// During a drag, moves the grabbed node or extends the pointer's trail.
    pub(super) fn on_pointer_move(&mut self, ctx: &Context<Self>, event: &PointerEvent) -> bool {
        if !self.gesture.follows(event.pointer_id()) {
            return false;
        }
        let at = gesture::to_stage_coordinates(
            &self.board,
            self.scale,
            event.client_x(),
            event.client_y(),
        );
        if self.gesture.on_move(at, &self.geometry) {
            self.long_press = None;
            // Capture the pointer so that the drag can continue outside the stage. Capturing it
            // before the drag starts would keep clicks from reaching their target.
            if let Some(board) = self.board.cast::<Element>() {
                let _ = board.set_pointer_capture(event.pointer_id());
            }
            if let Some((node, to)) = self.gesture.dragged_node(DragMode::Layout) {
                let at = self.geometry.fraction(to);
                ctx.props().dispatch.emit(Action::MoveNode { node, at });
                return false;
            }
            self.draw_trail(&self.gesture.trail());
        }
        self.gesture.lifted_node().is_some()
    }

    /// Finishes the gesture and dispatches its actions. Returns whether to render again.
    pub(super) fn on_pointer_up(&mut self, ctx: &Context<Self>, event: &PointerEvent) -> bool {
        if !self.gesture.follows(event.pointer_id()) {
            return false;
        }
        self.long_press = None;
        let at = gesture::to_stage_coordinates(
            &self.board,
            self.scale,
            event.client_x(),
            event.client_y(),
        );
        self.draw_trail("");
        let props = ctx.props();
        let dispatch = &ctx.props().dispatch;
        match self.gesture.end(&self.geometry) {
            Outcome::Nothing => false,
            Outcome::Click(Target::Restart(id)) if self.has_just_restarted(id) => false,
            // `picked` is set while the user is choosing the nodes for one side of a partition.
            Outcome::Click(Target::Restart(id)) if props.picked.is_none() => {
                self.last_restart = Some((id, real_now()));
                super::press(props, vec![Action::Intervene(SimAction::Restart(id))]);
                false
            }
            Outcome::Click(Target::Node(id) | Target::Restart(id)) => {
                // The focus stays on the node, so that keyboard shortcuts keep working.
                let focuses_menu = false;
                self.activate(ctx, id, focuses_menu);
                true
            }
            // While the user is choosing a side, only nodes can be clicked.
            Outcome::Click(_) if props.picked.is_some() => false,
            Outcome::Click(Target::Divider) => {
                dispatch.emit(Action::Intervene(SimAction::Heal));
                false
            }
            Outcome::Click(target) => {
                dispatch.emit(Action::Select(target.selection()));
                if matches!(target, Target::Link(..)) {
                    self.menu = Some((target, at));
                }
                true
            }
            Outcome::Swipe(side) => {
                if let Some(cut) = partition::cut_off(&props.view, &side) {
                    dispatch.emit(Action::PickPartitionSide(None));
                    dispatch.emit(Action::Intervene(cut));
                }
                false
            }
            Outcome::Drop(node, at) => {
                if let Some(target) = self.drop_target(props, node, at) {
                    super::press(props, target.actions(props, node));
                }
                self.slide_from(ctx, node, at);
                true
            }
            Outcome::Lasso(mut enclosed) => {
                enclosed.sort_unstable();
                dispatch.emit(Action::PickPartitionSide(Some(enclosed)));
                false
            }
        }
    }

    /// Opens a node's actions, or toggles it while the user is choosing one side of a partition.
    fn activate(&mut self, ctx: &Context<Self>, id: u64, focuses_menu: bool) {
        let props = ctx.props();
        if props.tap_crashes {
            return props
                .dispatch
                .emit(Action::Intervene(menus::crash_or_restart(&props.view, id)));
        }
        if let Some(picked) = &props.picked {
            return props.dispatch.emit(partition::toggle(picked, id));
        }
        props.dispatch.emit(Action::Select(Selection::Node(id)));
        let at = self.geometry.node_center(id).unwrap_or_default();
        self.menu = Some((Target::Node(id), (at.x, at.y)));
        self.menu_takes_focus = focuses_menu;
    }

    pub(super) fn open_menu(&mut self, ctx: &Context<Self>, target: Target, at: (f64, f64)) {
        self.menu_takes_focus = true;
        self.gesture.cancel();
        self.long_press = None;
        if matches!(target, Target::Message(_)) {
            ctx.props().dispatch.emit(Action::Play(false));
        }
        if target != Target::Stage {
            ctx.props()
                .dispatch
                .emit(Action::Select(target.selection()));
        }
        self.menu = Some((target, at));
    }

    /// Performs the target's main action: crash or restart, cut or restore, or deliver. Returns
    /// whether to render again.
    pub(super) fn on_double_click(&mut self, ctx: &Context<Self>, event: &MouseEvent) -> bool {
        let props = ctx.props();
        let actions = match gesture::target_of(event.target()) {
            _ if props.picked.is_some() || props.tap_crashes => return false,
            Target::Node(id) if self.has_just_restarted(id) => Vec::new(),
            Target::Node(id) => vec![Action::Intervene(menus::crash_or_restart(&props.view, id))],
            Target::Link(from, to) => menus::toggle_link(&props.view, from, to),
            Target::Message(id) if props.caps.message_faults => {
                vec![Action::Intervene(SimAction::Deliver(id))]
            }
            _ => return false,
        };
        self.menu = None;
        for action in actions {
            props.dispatch.emit(action);
        }
        true
    }

    /// Whether a click on this node is the second half of a double click on its Restart button.
    fn has_just_restarted(&self, id: u64) -> bool {
        const DOUBLE_CLICK_MS: f64 = 500.0;
        self.last_restart
            .is_some_and(|(node, at)| node == id && real_now() - at < DOUBLE_CLICK_MS)
    }

    /// Enter activates the focused node, unless something else is selected. Other keys close the menu.
    pub(super) fn on_key_down(&mut self, ctx: &Context<Self>, event: &KeyboardEvent) -> bool {
        if event.key() == "Escape" && self.gesture.lifted_node().is_some() {
            event.prevent_default();
            self.gesture.cancel();
            return true;
        }
        let Target::Node(id) = gesture::target_of(event.target()) else {
            return false;
        };
        let has_other_selection = matches!(
            ctx.props().selection,
            Selection::Link(..) | Selection::Message(_) | Selection::Client(_)
        );
        if event.key() != "Enter" || has_other_selection {
            return self.menu.take().is_some();
        }
        event.prevent_default();
        event.stop_propagation();
        let focuses_menu = true;
        self.activate(ctx, id, focuses_menu);
        true
    }
}

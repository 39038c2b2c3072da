//! Resolves a key press to a command, given the cluster's state and the selection.

use crate::base::text::t;
use crate::model::action::{Action, Selection};
use crate::model::cluster::Capabilities;
use crate::model::page::DisplayMode;
use crate::model::{message, partition};
use crate::stage::menus;
use crate::widgets::shortcuts::{Shortcut, lookup};
use raftwerk_sim::Action as SimAction;
use raftwerk_wire::view::{ClusterView, NodeCard, NodeCondition};

/// The result of a key press: actions, or a command that needs the app's state.
#[derive(Clone, Debug, PartialEq)]
pub enum KeyCommand {
    /// Performs these actions in order.
    Actions(Vec<Action>),
    /// Changes the speed by one step: -1 is slower, 1 is faster.
    ChangeSpeed(i32),
    /// Moves the selected node by this many steps right and down.
    Nudge(i8, i8),
    /// Opens the selection's context menu.
    OpenContextMenu,
    /// Focuses the request form, with this operation selected.
    FocusRequestForm(&'static str),
    /// Focuses the read mode selector.
    FocusReadMode,
    /// Shows the next panel.
    NextPanel,
    /// Goes to the lesson's previous caption.
    PreviousCaption,
    /// Continues the lesson.
    ContinueLesson,
}

/// The UI state that determines what a key does.
#[derive(Clone, Copy, Debug)]
pub struct KeyContext<'a> {
    /// The displayed cluster.
    pub view: &'a ClusterView,
    /// The current selection.
    pub selection: Selection,
    /// What the cluster supports.
    pub caps: Capabilities,
    /// Whether changes to the live cluster are unlocked.
    pub unlocked: bool,
    /// Whether a lesson is active.
    pub lesson: bool,
}

/// Resolves a key name. Returns `None` if the key does nothing in this context.
#[must_use]
pub fn resolve_key(name: &str, context: KeyContext<'_>) -> Option<KeyCommand> {
    let shortcut = lookup(name, context.caps)?;
    if context.caps.requires_unlock && !context.unlocked && shortcut.is_fault() {
        return dispatch(Action::Toast(t!("lock.locked").to_string()));
    }
    match shortcut {
        Shortcut::SelectNode => node(name, context.view),
        Shortcut::SelectNeighbor => select_neighbor(context, direction(name)),
        Shortcut::NudgeNode => nudge(name, context.selection),
        _ => global(shortcut, context).or_else(|| on_selection(shortcut, context)),
    }
}

fn dispatch(action: Action) -> Option<KeyCommand> {
    Some(KeyCommand::Actions(vec![action]))
}

fn inject(fault: SimAction) -> Option<KeyCommand> {
    dispatch(Action::Intervene(fault))
}

/// Shortcuts that need no particular selection.
fn global(shortcut: Shortcut, context: KeyContext<'_>) -> Option<KeyCommand> {
    let in_lesson = |command| context.lesson.then_some(command);
    match shortcut {
        Shortcut::TogglePlay => dispatch(Action::TogglePlay),
        Shortcut::Back => dispatch(Action::Back),
        Shortcut::Forward => dispatch(Action::Forward),
        Shortcut::BackTime => dispatch(Action::BackTime),
        Shortcut::ForwardTime => dispatch(Action::ForwardTime),
        Shortcut::PreviousNotableEvent => dispatch(Action::PreviousNotableEvent),
        Shortcut::NextNotableEvent => dispatch(Action::NextNotableEvent),
        Shortcut::Start => dispatch(Action::Start),
        Shortcut::End => dispatch(Action::End),
        Shortcut::Slower => Some(KeyCommand::ChangeSpeed(-1)),
        Shortcut::Faster => Some(KeyCommand::ChangeSpeed(1)),
        Shortcut::LessonBack => in_lesson(KeyCommand::PreviousCaption),
        Shortcut::LessonContinue => in_lesson(KeyCommand::ContinueLesson),
        Shortcut::SelectMessage => step_message(context, 1).map(pause_and_select),
        Shortcut::SelectLink => next_link(context),
        Shortcut::ContextMenu => Some(KeyCommand::OpenContextMenu),
        Shortcut::Escape => dispatch(Action::Escape),
        Shortcut::SplitVote => split_vote(context.view),
        Shortcut::Partition => dispatch(partition::begin(context.view)),
        Shortcut::Heal => inject(SimAction::Heal),
        Shortcut::Write => Some(KeyCommand::FocusRequestForm("put")),
        Shortcut::Read => Some(KeyCommand::FocusRequestForm("get")),
        Shortcut::ReadMode => Some(KeyCommand::FocusReadMode),
        Shortcut::ResetLayout => dispatch(Action::ResetLayout),
        Shortcut::NextPanel => Some(KeyCommand::NextPanel),
        Shortcut::SpaceTime => dispatch(Action::SpaceTime),
        Shortcut::CopyLink => dispatch(Action::CopyLink),
        Shortcut::Present => dispatch(Action::SetDisplayMode(DisplayMode::Presentation)),
        Shortcut::Help => dispatch(Action::ShowHelp(true)),
        _ => None,
    }
}

/// Shortcuts that act on the selection.
fn on_selection(shortcut: Shortcut, context: KeyContext<'_>) -> Option<KeyCommand> {
    let view = context.view;
    match (context.selection, shortcut) {
        (Selection::Node(id), Shortcut::Crash) => inject(menus::crash_or_restart(view, id)),
        (Selection::Node(id), Shortcut::Freeze) => inject(menus::freeze_or_thaw(view, id)),
        (Selection::Node(id), Shortcut::TimeOut) => inject(SimAction::TimeOut(id)),
        (Selection::Node(id), Shortcut::Isolate) => inject(menus::isolate_or_reconnect(view, id)),
        (Selection::Node(id), Shortcut::Transfer) => menus::transfer_to(view, id).and_then(inject),
        (Selection::Link(from, to), Shortcut::CutBoth) => {
            Some(KeyCommand::Actions(menus::toggle_link(view, from, to)))
        }
        (Selection::Link(from, to), Shortcut::CutOne) => {
            inject(menus::cut_or_restore(view, from, to))
        }
        (Selection::Link(from, to), Shortcut::Hold) => {
            inject(menus::clog_or_unclog(view, from, to))
        }
        (Selection::Message(id), Shortcut::Hold) => {
            message::find(view, id).and_then(|message| inject(menus::hold_or_release(&message)))
        }
        (Selection::Message(id), Shortcut::Deliver) => inject(SimAction::Deliver(id)),
        (Selection::Message(id), Shortcut::Drop) => inject(SimAction::Drop(id)),
        (Selection::Message(id), Shortcut::Duplicate) => inject(SimAction::Duplicate(id)),
        _ => None,
    }
}

fn pause_and_select(select: Action) -> KeyCommand {
    KeyCommand::Actions(vec![Action::Play(false), select])
}

/// Selects the node whose ID is the pressed digit.
fn node(name: &str, view: &ClusterView) -> Option<KeyCommand> {
    let id = name.parse().ok()?;
    let known = view.nodes.iter().any(|card| card.id == id);
    known.then(|| KeyCommand::Actions(vec![Action::Select(Selection::Node(id))]))
}

/// The direction of an arrow key: 1 for forward, -1 for backward.
fn direction(name: &str) -> i64 {
    match name {
        "ArrowRight" | "ArrowDown" => 1,
        _ => -1,
    }
}

/// Moves the selected node for Shift and an arrow key.
fn nudge(name: &str, selection: Selection) -> Option<KeyCommand> {
    let Selection::Node(_) = selection else {
        return None;
    };
    let (right, down) = match name {
        "Shift+ArrowLeft" => (-1, 0),
        "Shift+ArrowRight" => (1, 0),
        "Shift+ArrowUp" => (0, -1),
        _ => (0, 1),
    };
    Some(KeyCommand::Nudge(right, down))
}

/// Selects the next or previous node, or message if a message is selected.
fn select_neighbor(context: KeyContext<'_>, step: i64) -> Option<KeyCommand> {
    let view = context.view;
    let selection = context.selection;
    if matches!(selection, Selection::Message(_)) {
        return step_message(context, step).map(pause_and_select);
    }
    let count = i64::try_from(view.nodes.len())
        .ok()
        .filter(|count| *count > 0)?;
    let current = match selection {
        Selection::Node(id) => view.nodes.iter().position(|card| card.id == id),
        _ => None,
    };
    let next = match current.and_then(|current| i64::try_from(current).ok()) {
        Some(current) => (current + step).rem_euclid(count),
        None => 0,
    };
    let id = view.nodes.get(usize::try_from(next).ok()?)?.id;
    dispatch(Action::Select(Selection::Node(id)))
}

/// Selects the next or previous message in flight, wrapping around at the ends.
fn step_message(context: KeyContext<'_>, step: i64) -> Option<Action> {
    let ids: Vec<u64> = message::all(context.view)
        .map(|message| message.id)
        .collect();
    let count = i64::try_from(ids.len()).ok().filter(|count| *count > 0)?;
    let current = match context.selection {
        Selection::Message(id) => ids.iter().position(|other| *other == id),
        _ => None,
    };
    let next = current
        .and_then(|current| i64::try_from(current).ok())
        .map_or(0, |current| current + step);
    let id = ids.get(usize::try_from(next.rem_euclid(count)).ok()?)?;
    Some(Action::Select(Selection::Message(*id)))
}

/// Selects a node's first link, or the next link of the same node.
fn next_link(context: KeyContext<'_>) -> Option<KeyCommand> {
    let view = context.view;
    let (from, current_to) = match context.selection {
        Selection::Node(id) => (id, None),
        Selection::Link(from, to) => (from, Some(to)),
        _ => (view.nodes.first()?.id, None),
    };
    let others: Vec<u64> = view
        .nodes
        .iter()
        .map(|card| card.id)
        .filter(|id| *id != from)
        .collect();
    let current_index = current_to.and_then(|to| others.iter().position(|id| *id == to));
    let to = others.get(current_index.map_or(0, |index| (index + 1) % others.len()))?;
    dispatch(Action::Select(Selection::Link(from, *to)))
}

/// Times out the two nodes whose election timers expire next, to provoke a split vote.
fn split_vote(view: &ClusterView) -> Option<KeyCommand> {
    // The time left on a running node's election timer, with the node's ID.
    let time_left = |card: &NodeCard| {
        let node = card.view.as_ref()?;
        let is_running = card.condition == NodeCondition::Up;
        let remaining = node.election.filter(|_| is_running)?.due as i64 - node.clock as i64;
        Some((remaining, card.id))
    };
    let all = || view.nodes.iter().filter_map(time_left);
    let (_, first) = all().min()?;
    let (_, second) = all().filter(|(_, id)| *id != first).min()?;
    let time_out = |id| Action::Intervene(SimAction::TimeOut(id));
    Some(KeyCommand::Actions(vec![time_out(first), time_out(second)]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_wire::view::{NodeView, TimerView};

    /// Five followers. S5's election timer expires first and S1's last.
    fn five_followers() -> ClusterView {
        let node = |id: u64| NodeCard {
            id,
            condition: NodeCondition::Up,
            view: Some(NodeView {
                id,
                election: Some(TimerView {
                    set: 0,
                    due: 100 - id,
                }),
                ..NodeView::default()
            }),
            age: 0,
            last_event: None,
        };
        ClusterView {
            nodes: (1..=5).map(node).collect(),
            ..ClusterView::default()
        }
    }

    /// Resolves a key press on [`five_followers`], outside a lesson.
    fn press_in(
        caps: Capabilities,
        unlocked: bool,
        key: &str,
        selection: Selection,
    ) -> Option<KeyCommand> {
        let context = KeyContext {
            view: &five_followers(),
            selection,
            caps,
            unlocked,
            lesson: false,
        };
        resolve_key(key, context)
    }

    fn press(key: &str, selection: Selection) -> Option<KeyCommand> {
        let unlocked = false;
        press_in(Capabilities::SIMULATED, unlocked, key, selection)
    }

    #[test]
    fn arrows_wrap_around_the_ring() {
        let select = |id| {
            Some(KeyCommand::Actions(vec![Action::Select(Selection::Node(
                id,
            ))]))
        };
        assert_eq!(press("ArrowRight", Selection::Node(5)), select(1));
        assert_eq!(press("ArrowLeft", Selection::Node(1)), select(5));
        assert_eq!(press("3", Selection::Nothing), select(3));
        assert_eq!(press("7", Selection::Nothing), None);
    }

    #[test]
    fn fault_keys_need_a_selection() {
        // X crashes a node. C cuts a link in one direction, and M holds back its messages.
        assert_eq!(press("X", Selection::Nothing), None);
        let crash = KeyCommand::Actions(vec![Action::Intervene(SimAction::Crash(2))]);
        assert_eq!(press("X", Selection::Node(2)), Some(crash));
        let cut = KeyCommand::Actions(vec![Action::Intervene(SimAction::Cut { from: 1, to: 2 })]);
        assert_eq!(press("C", Selection::Link(1, 2)), Some(cut));
        let clog = KeyCommand::Actions(vec![Action::Intervene(SimAction::Clog { from: 1, to: 2 })]);
        assert_eq!(press("M", Selection::Link(1, 2)), Some(clog));
    }

    #[test]
    fn link_key_cycles_through_links() {
        let link = |from, to| {
            Some(KeyCommand::Actions(vec![Action::Select(Selection::Link(
                from, to,
            ))]))
        };
        // N selects a node's next link.
        assert_eq!(press("N", Selection::Node(2)), link(2, 1));
        assert_eq!(press("N", Selection::Link(2, 1)), link(2, 3));
        assert_eq!(press("N", Selection::Link(2, 5)), link(2, 1));
    }

    #[test]
    fn split_vote_times_out_the_two_earliest_nodes() {
        // The election timers of nodes 5 and 4 expire first.
        let both = [5, 4]
            .map(|id| Action::Intervene(SimAction::TimeOut(id)))
            .to_vec();
        assert_eq!(
            press("Shift+T", Selection::Nothing),
            Some(KeyCommand::Actions(both))
        );
    }

    #[test]
    fn live_faults_need_unlocking() {
        let live = Capabilities::LIVE;
        let node = Selection::Node(2);
        let press_locked = |key: &str| press_in(live, false, key, node);
        let press_unlocked = |key: &str| press_in(live, true, key, node);
        let toast = dispatch(Action::Toast(t!("lock.locked").to_string()));
        // Crash, freeze, time out, split vote, isolate, partition and heal.
        for key in ["X", "Z", "T", "Shift+T", "I", "P", "H"] {
            assert_eq!(press_locked(key), toast, "{key}");
            let unlocked = press_unlocked(key);
            assert!(unlocked.is_some() && unlocked != toast, "{key}");
        }
        // Read-only shortcuts work while locked.
        assert_eq!(press_locked("Enter"), Some(KeyCommand::OpenContextMenu));
        assert_eq!(press_locked("Y"), dispatch(Action::CopyLink));
        // Transferring leadership, slowing down and dropping a message need the simulator.
        for key in ["G", "-", "D"] {
            assert_eq!(press_unlocked(key), None, "{key}");
        }
    }

    #[test]
    fn page_keys_need_a_lesson() {
        assert_eq!(press("PageDown", Selection::Nothing), None);
        let context = KeyContext {
            view: &five_followers(),
            selection: Selection::Nothing,
            caps: Capabilities::SIMULATED,
            unlocked: false,
            lesson: true,
        };
        assert_eq!(
            resolve_key("PageDown", context),
            Some(KeyCommand::ContinueLesson)
        );
        assert_eq!(
            resolve_key("PageUp", context),
            Some(KeyCommand::PreviousCaption)
        );
    }
}

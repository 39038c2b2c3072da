//! The context menus of nodes, links, messages and the stage, and the toggling actions behind them.

use super::menu::{Content, Item};
use crate::base::text::t;
use crate::model::action::{Action, Selection};
use crate::model::cluster::Capabilities;
use crate::model::membership::{self, MemberKind};
use crate::model::message::{self, Message};
use crate::model::nodes::{condition, is_cut, newest_leader};
use crate::model::partition;
use crate::widgets::shortcuts::Shortcut;
use raftwerk_core::trace::Role;
use raftwerk_sim::Action as SimAction;
use raftwerk_wire::explain::role_name;
use raftwerk_wire::view::{ClusterView, NodeCard, NodeCondition};

/// What was clicked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// A node.
    Node(u64),
    /// The Restart button of a crashed node.
    Restart(u64),
    /// One direction of a link.
    Link(u64, u64),
    /// A message, by ID.
    Message(u64),
    /// The line between the sides of a partition.
    Divider,
    /// The background.
    Stage,
}

impl Target {
    /// The selection that a click on this target makes.
    #[must_use]
    pub fn selection(self) -> Selection {
        match self {
            Target::Node(id) | Target::Restart(id) => Selection::Node(id),
            Target::Link(from, to) => Selection::Link(from, to),
            Target::Message(id) => Selection::Message(id),
            Target::Divider | Target::Stage => Selection::Nothing,
        }
    }
}

/// The menu for a target, or `None` if the target no longer exists. `lock` is the reason why
/// actions are disabled.
#[must_use]
pub(super) fn menu(
    view: &ClusterView,
    target: Target,
    caps: Capabilities,
    lock: Option<&str>,
) -> Option<Content> {
    let mut content = match target {
        Target::Node(id) | Target::Restart(id) => node_menu(view, id, caps)?,
        Target::Link(from, to) => link_menu(view, from, to, caps),
        Target::Message(id) => message_menu(view, id, caps)?,
        Target::Divider | Target::Stage => stage_menu(view, caps),
    };
    if !content.items.is_empty() {
        content.locked = lock.map(ToString::to_string);
    }
    Some(content)
}

/// Crashes a running node, or restarts a crashed one.
#[must_use]
pub fn crash_or_restart(view: &ClusterView, id: u64) -> SimAction {
    match condition(view, id) {
        NodeCondition::Crashed => SimAction::Restart(id),
        _ => SimAction::Crash(id),
    }
}

/// Freezes a running node, or thaws a frozen one.
#[must_use]
pub fn freeze_or_thaw(view: &ClusterView, id: u64) -> SimAction {
    match condition(view, id) {
        NodeCondition::Frozen => SimAction::Thaw(id),
        _ => SimAction::Freeze(id),
    }
}

/// Isolates a node, or reconnects an isolated one.
#[must_use]
pub fn isolate_or_reconnect(view: &ClusterView, id: u64) -> SimAction {
    if is_isolated(view, id) {
        SimAction::Reconnect(id)
    } else {
        SimAction::Isolate(id)
    }
}

/// Cuts both directions of a link, or restores them if both are cut.
#[must_use]
pub fn toggle_link(view: &ClusterView, from: u64, to: u64) -> Vec<Action> {
    let restore = is_cut(view, from, to) && is_cut(view, to, from);
    [(from, to), (to, from)]
        .into_iter()
        // Skip a direction that is already in the desired state.
        .filter(|(from, to)| is_cut(view, *from, *to) == restore)
        .map(|(from, to)| {
            if restore {
                SimAction::Restore { from, to }
            } else {
                SimAction::Cut { from, to }
            }
        })
        .map(Action::Intervene)
        .collect()
}

/// Cuts one direction of a link, or restores it.
#[must_use]
pub fn cut_or_restore(view: &ClusterView, from: u64, to: u64) -> SimAction {
    if is_cut(view, from, to) {
        SimAction::Restore { from, to }
    } else {
        SimAction::Cut { from, to }
    }
}

/// Whether this direction is clogged: stalled, so that its messages queue up.
#[must_use]
pub fn is_clogged(view: &ClusterView, from: u64, to: u64) -> bool {
    view.clogs
        .iter()
        .any(|clog| (clog.from, clog.to) == (from, to))
}

/// Clogs one direction of a link, which queues its messages, or releases them.
#[must_use]
pub fn clog_or_unclog(view: &ClusterView, from: u64, to: u64) -> SimAction {
    if is_clogged(view, from, to) {
        SimAction::Unclog { from, to }
    } else {
        SimAction::Clog { from, to }
    }
}

/// Holds a message, or releases a held one.
#[must_use]
pub fn hold_or_release(message: &Message<'_>) -> SimAction {
    if message.held {
        SimAction::Release(message.id)
    } else {
        SimAction::Hold(message.id)
    }
}

/// A leadership transfer to this node. `None` if there is no leader, the node already leads, or it
/// is not a running voter.
#[must_use]
pub fn transfer_to(view: &ClusterView, id: u64) -> Option<SimAction> {
    let leader = newest_leader(view)?;
    let is_other_voter = leader.id != id && leader.voters.contains(&id);
    let is_running = condition(view, id) == NodeCondition::Up;
    (is_other_voter && is_running).then_some(SimAction::Transfer {
        node: leader.id,
        to: Some(id),
    })
}

fn is_isolated(view: &ClusterView, id: u64) -> bool {
    let mut others = view.nodes.iter().filter(|card| card.id != id).peekable();
    others.peek().is_some()
        && others.all(|other| is_cut(view, id, other.id) && is_cut(view, other.id, id))
}

/// A node's menu: its role and term, the faults that apply to its condition, and membership
/// changes.
fn node_menu(view: &ClusterView, id: u64, caps: Capabilities) -> Option<Content> {
    let card = view.nodes.iter().find(|card| card.id == id)?;
    let role = match (&card.view, membership::member_kind(view, id)) {
        (None, _) => t!("common.unknown"),
        (Some(node), _) if node.role == Role::Leader => role_name(node.role),
        (_, Some(MemberKind::NonMember)) => t!("node.not_member"),
        (_, Some(MemberKind::Learner)) => t!("node.learner"),
        (Some(node), _) => role_name(node.role),
    };
    let term = card.view.as_ref().map_or(0, |view| view.term);
    let crashed = card.condition == NodeCondition::Crashed;
    let note = if crashed {
        t!("stage.crashed_only_disk_remains").to_string()
    } else {
        t!("stage.role_and_term", role, term)
    };
    let item = |label: &str, key, fault: SimAction| {
        Item::new(label, Some(key), vec![Action::Intervene(fault)])
    };
    let mut items = vec![item(
        if crashed {
            t!("stage.restart")
        } else {
            t!("stage.crash")
        },
        Shortcut::Crash,
        crash_or_restart(view, id),
    )];
    if !crashed {
        let frozen = card.condition == NodeCondition::Frozen;
        items.push(item(
            if frozen {
                t!("stage.thaw")
            } else {
                t!("stage.freeze")
            },
            Shortcut::Freeze,
            freeze_or_thaw(view, id),
        ));
        if !frozen {
            items.push(item(
                t!("stage.time_out_now"),
                Shortcut::TimeOut,
                SimAction::TimeOut(id),
            ));
        }
    }
    if view.nodes.len() > 1 {
        let label = if is_isolated(view, id) {
            t!("stage.reconnect")
        } else {
            t!("stage.isolate")
        };
        items.push(item(
            label,
            Shortcut::Isolate,
            isolate_or_reconnect(view, id),
        ));
    }
    if caps.reconfigure {
        let changes = membership::available_changes(view, id, caps).into_iter();
        items.extend(changes.map(|(label, actions)| Item::new(label, None, actions)));
    }
    Some(Content {
        title: format!("S{id}"),
        note,
        items,
        ..Content::default()
    })
}

/// A link's menu: the state of both directions, and actions that cut, restore or clog them.
fn link_menu(view: &ClusterView, from: u64, to: u64, caps: Capabilities) -> Content {
    let forward_cut = is_cut(view, from, to);
    let backward_cut = is_cut(view, to, from);
    let note = match (forward_cut, backward_cut) {
        (false, false) => t!("stage.open_both_ways").to_string(),
        (true, true) => t!("stage.cut_both_ways").to_string(),
        (true, false) => t!("stage.link_is_cut", from, to),
        (false, true) => t!("stage.link_is_cut", from = to, to = from),
    };
    let clogs = [(from, to), (to, from)].map(|(from, to)| clog_note(view, from, to));
    let note = [Some(note)].into_iter().chain(clogs).flatten();
    let both_cut = forward_cut && backward_cut;
    let mut items = Vec::new();
    for (from, to, key) in [(from, to, Some(Shortcut::CutOne)), (to, from, None)] {
        let action = Action::Intervene(cut_or_restore(view, from, to));
        items.push(Item::new(cut_label(view, from, to), key, vec![action]));
    }
    let label = if both_cut {
        t!("stage.restore_both_ways")
    } else {
        t!("stage.cut_both")
    };
    let toggle = toggle_link(view, from, to);
    items.push(Item::new(label, Some(Shortcut::CutBoth), toggle));
    // Only the simulator can delay messages.
    if caps.message_faults {
        let action = Action::Intervene(clog_or_unclog(view, from, to));
        let label = clog_label(view, from, to);
        items.push(Item::new(label, Some(Shortcut::Hold), vec![action]));
    }
    Content {
        title: t!("stage.link", from, to),
        note: note.collect::<Vec<String>>().join("; "),
        items,
        ..Content::default()
    }
}

/// The label for [`clog_or_unclog`].
#[must_use]
pub fn clog_label(view: &ClusterView, from: u64, to: u64) -> String {
    if is_clogged(view, from, to) {
        t!("stage.unclog", from, to)
    } else {
        t!("stage.clog", from, to)
    }
}

/// The label for [`cut_or_restore`].
#[must_use]
pub fn cut_label(view: &ClusterView, from: u64, to: u64) -> String {
    if is_cut(view, from, to) {
        t!("stage.restore", from, to)
    } else {
        t!("stage.cut", from, to)
    }
}

/// Describes how many messages are queued in a clogged direction.
fn clog_note(view: &ClusterView, from: u64, to: u64) -> Option<String> {
    let mut clogs = view.clogs.iter();
    let clog = clogs.find(|clog| (clog.from, clog.to) == (from, to))?;
    Some(t!("stage.link_queue", from, to, count = clog.held))
}

/// A message's menu: its fields and, in the simulator, actions that deliver, drop or delay it.
fn message_menu(view: &ClusterView, id: u64, caps: Capabilities) -> Option<Content> {
    let flight = message::find(view, id)?;
    let content = flight.content;
    let name = flight.title();
    let route = flight.route();
    let title = match (content.reply, content.accepted) {
        (true, Some(true)) => format!("{name}, {}", t!("common.yes")),
        (true, Some(false)) => format!("{name}, {}", t!("common.no")),
        _ => name,
    };
    let note = match (flight.lost, flight.held, flight.due) {
        (_, true, _) => t!("message.held", route),
        (true, false, _) => t!("message.lost", route),
        (false, false, None) => t!("message.unconfirmed", route),
        (false, false, Some(_)) => route,
    };
    let rows = content.fields.clone();
    let item =
        |label: &str, key, fault| Item::new(label, Some(key), vec![Action::Intervene(fault)]);
    // Only the simulator can act on a single message.
    let items = match caps.message_faults {
        false => Vec::new(),
        true => vec![
            item(
                t!("stage.deliver_now"),
                Shortcut::Deliver,
                SimAction::Deliver(id),
            ),
            item(t!("stage.drop"), Shortcut::Drop, SimAction::Drop(id)),
            item(
                t!("stage.duplicate"),
                Shortcut::Duplicate,
                SimAction::Duplicate(id),
            ),
            item(
                if flight.held {
                    t!("stage.release")
                } else {
                    t!("stage.hold")
                },
                Shortcut::Hold,
                hold_or_release(&flight),
            ),
        ],
    };
    Some(Content {
        title,
        note,
        rows,
        items,
        locked: None,
    })
}

/// The background's menu, with the actions that affect the whole cluster.
fn stage_menu(view: &ClusterView, caps: Capabilities) -> Content {
    let mut items = vec![Item::new(
        t!("stage.choose_partition"),
        Some(Shortcut::Partition),
        vec![partition::begin(view)],
    )];
    if !view.cuts.is_empty() || !view.clogs.is_empty() {
        items.push(Item::new(
            t!("stage.heal_all_links"),
            Some(Shortcut::Heal),
            vec![Action::Intervene(SimAction::Heal)],
        ));
    }
    if caps.reconfigure {
        items.push(Item::new(
            t!("stage.add_node"),
            None,
            membership::add_node(view, caps),
        ));
    }
    let (crashed, not_crashed): (Vec<&NodeCard>, Vec<&NodeCard>) = view
        .nodes
        .iter()
        .partition(|card| card.condition == NodeCondition::Crashed);
    let crash_all: Vec<Action> = not_crashed
        .iter()
        .map(|card| Action::Intervene(SimAction::Crash(card.id)))
        .collect();
    let restart_all: Vec<Action> = crashed
        .iter()
        .map(|card| Action::Intervene(SimAction::Restart(card.id)))
        .collect();
    if !crash_all.is_empty() {
        items.push(Item::new(t!("stage.crash_all_nodes"), None, crash_all));
    }
    if !restart_all.is_empty() {
        items.push(Item::new(
            t!("stage.restart_all_crashed_nodes"),
            None,
            restart_all,
        ));
    }
    Content {
        title: t!("stage.cluster").to_string(),
        items,
        ..Content::default()
    }
}

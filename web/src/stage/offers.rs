//! What the menu of a node, a link, a message or the empty stage offers.

use super::menu::{Content, Item};
use super::partition;
use crate::action::{Action, Selection};
use crate::cluster::Capabilities;
use crate::keys::Does;
use crate::membership::{self, Part};
use crate::message::{self, Message};
use crate::text::t;
use raftwerk_core::trace::Role;
use raftwerk_sim::Action as I;
use raftwerk_wire::explain::role_name;
use raftwerk_wire::view::{ClusterView, NodeCard, NodeCondition, NodeView};

/// What was clicked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// A node.
    Node(u64),
    /// The Restart button of a crashed node.
    Restart(u64),
    /// One direction of a link.
    Link(u64, u64),
    /// A message, by flight id.
    Message(u64),
    /// The line between the sides of a partition.
    Cut,
    /// Nothing.
    Stage,
}

impl Target {
    /// The selection that goes with it.
    #[must_use]
    pub fn selection(self) -> Selection {
        match self {
            Target::Node(id) | Target::Restart(id) => Selection::Node(id),
            Target::Link(from, to) => Selection::Link(from, to),
            Target::Message(id) => Selection::Message(id),
            Target::Cut | Target::Stage => Selection::Nothing,
        }
    }
}

/// The menu for a target; `None` when there is nothing to say any more. `lock` says why nothing can be
/// done.
#[must_use]
pub(super) fn menu(
    view: &ClusterView,
    target: Target,
    caps: Capabilities,
    lock: Option<&str>,
) -> Option<Content> {
    let mut content = match target {
        Target::Node(id) | Target::Restart(id) => node(view, id, caps)?,
        Target::Link(from, to) => link(view, from, to, caps),
        Target::Message(id) => on_the_way(view, id, caps)?,
        Target::Cut | Target::Stage => stage(view, caps),
    };
    if !content.items.is_empty() {
        content.locked = lock.map(ToString::to_string);
    }
    Some(content)
}

/// Crash a running node, restart a crashed one.
#[must_use]
pub fn crash_or_restart(view: &ClusterView, id: u64) -> I {
    match condition(view, id) {
        NodeCondition::Crashed => I::Restart(id),
        _ => I::Crash(id),
    }
}

/// Freeze a running node, let a frozen one go on.
#[must_use]
pub fn freeze_or_thaw(view: &ClusterView, id: u64) -> I {
    match condition(view, id) {
        NodeCondition::Frozen => I::Thaw(id),
        _ => I::Freeze(id),
    }
}

/// Isolate a node, reconnect an isolated one.
#[must_use]
pub fn isolate_or_reconnect(view: &ClusterView, id: u64) -> I {
    if isolated(view, id) {
        I::Reconnect(id)
    } else {
        I::Isolate(id)
    }
}

/// Cut both directions of a link, or restore them when both are cut.
#[must_use]
pub fn toggle_link(view: &ClusterView, from: u64, to: u64) -> Vec<Action> {
    let restore = is_cut(view, from, to) && is_cut(view, to, from);
    [(from, to), (to, from)]
        .into_iter()
        .filter(|(from, to)| is_cut(view, *from, *to) == restore)
        .map(|(from, to)| {
            if restore {
                I::Restore { from, to }
            } else {
                I::Cut { from, to }
            }
        })
        .map(Action::Do)
        .collect()
}

/// Whether this direction is cut.
#[must_use]
pub fn is_cut(view: &ClusterView, from: u64, to: u64) -> bool {
    view.cuts.contains(&(from, to))
}

/// Cut this direction, or restore it when it is cut.
#[must_use]
pub fn cut_or_restore(view: &ClusterView, from: u64, to: u64) -> I {
    if is_cut(view, from, to) {
        I::Restore { from, to }
    } else {
        I::Cut { from, to }
    }
}

/// Whether this direction is clogged.
#[must_use]
pub fn is_clogged(view: &ClusterView, from: u64, to: u64) -> bool {
    view.clogs
        .iter()
        .any(|clog| (clog.from, clog.to) == (from, to))
}

/// Hold back everything on this direction, or let go of it.
#[must_use]
pub fn clog_or_unclog(view: &ClusterView, from: u64, to: u64) -> I {
    if is_clogged(view, from, to) {
        I::Unclog { from, to }
    } else {
        I::Clog { from, to }
    }
}

/// Hold a message back, or let one go on that is held.
#[must_use]
pub fn hold_or_release(message: &Message<'_>) -> I {
    if message.held {
        I::Release(message.id)
    } else {
        I::Hold(message.id)
    }
}

/// Ask the newest leader to hand over to this node; `None`: there is none, it is the node, or the node
/// cannot lead.
#[must_use]
pub fn transfer_to(view: &ClusterView, id: u64) -> Option<I> {
    let leader = newest_leader(view)?;
    let other = leader.id != id && leader.voters.contains(&id);
    let runs = condition(view, id) == NodeCondition::Up;
    (other && runs).then_some(I::Transfer {
        node: leader.id,
        to: Some(id),
    })
}

/// The running nodes that consider themselves leader, highest term first.
#[must_use]
pub fn leaders(view: &ClusterView) -> Vec<&NodeView> {
    let running = view
        .nodes
        .iter()
        .filter(|card| card.condition == NodeCondition::Up);
    let nodes = running.filter_map(|card| card.view.as_ref());
    let mut leaders = Vec::from_iter(nodes.filter(|node| node.role == Role::Leader));
    leaders.sort_by_key(|node| std::cmp::Reverse(node.term));
    leaders
}

/// The running leader with the highest term.
#[must_use]
pub fn newest_leader(view: &ClusterView) -> Option<&NodeView> {
    leaders(view).first().copied()
}

/// The newest leader, otherwise the first running node, otherwise the first node.
#[must_use]
pub fn likely_leader(view: &ClusterView) -> Option<u64> {
    let running = view
        .nodes
        .iter()
        .find(|card| card.condition == NodeCondition::Up);
    let fallback = running.or(view.nodes.first()).map(|card| card.id);
    newest_leader(view).map(|node| node.id).or(fallback)
}

pub(super) fn condition(view: &ClusterView, id: u64) -> NodeCondition {
    view.nodes
        .iter()
        .find(|card| card.id == id)
        .map_or(NodeCondition::Unknown, |c| c.condition)
}

fn isolated(view: &ClusterView, id: u64) -> bool {
    let mut others = view.nodes.iter().filter(|card| card.id != id).peekable();
    others.peek().is_some()
        && others.all(|other| is_cut(view, id, other.id) && is_cut(view, other.id, id))
}

fn node(view: &ClusterView, id: u64, caps: Capabilities) -> Option<Content> {
    let card = view.nodes.iter().find(|card| card.id == id)?;
    let role = match (&card.view, membership::part(view, id)) {
        (None, _) => t!("common.unknown"),
        (Some(node), _) if node.role == Role::Leader => role_name(node.role),
        (_, Some(Part::Outside)) => t!("node.not_member"),
        (_, Some(Part::Learner)) => t!("node.learner"),
        (Some(node), _) => role_name(node.role),
    };
    let term = card.view.as_ref().map_or(0, |view| view.term);
    let crashed = card.condition == NodeCondition::Crashed;
    let note = if crashed {
        t!("stage.crashed_only_disk_remains").to_string()
    } else {
        t!("stage.role_and_term", role, term)
    };
    let act = |label: &str, key, what: I| Item::new(label, Some(key), vec![Action::Do(what)]);
    let mut items = vec![act(
        if crashed {
            t!("stage.restart")
        } else {
            t!("stage.crash")
        },
        Does::Crash,
        crash_or_restart(view, id),
    )];
    if !crashed {
        let frozen = card.condition == NodeCondition::Frozen;
        items.push(act(
            if frozen {
                t!("stage.thaw")
            } else {
                t!("stage.freeze")
            },
            Does::Freeze,
            freeze_or_thaw(view, id),
        ));
        if !frozen {
            items.push(act(t!("stage.time_out_now"), Does::TimeOut, I::TimeOut(id)));
        }
    }
    if view.nodes.len() > 1 {
        let label = if isolated(view, id) {
            t!("stage.reconnect")
        } else {
            t!("stage.isolate")
        };
        items.push(act(label, Does::Isolate, isolate_or_reconnect(view, id)));
    }
    if caps.reconfigure {
        let offers = membership::offers(view, id).into_iter();
        items.extend(offers.map(|(label, does)| Item::new(label, None, does)));
    }
    Some(Content {
        title: format!("S{id}"),
        note,
        items,
        ..Content::default()
    })
}

fn link(view: &ClusterView, from: u64, to: u64, caps: Capabilities) -> Content {
    let (there, back) = (is_cut(view, from, to), is_cut(view, to, from));
    let note = match (there, back) {
        (false, false) => t!("stage.open_both_ways").to_string(),
        (true, true) => t!("stage.cut_both_ways").to_string(),
        (true, false) => t!("stage.link_is_cut", from, to),
        (false, true) => t!("stage.link_is_cut", from = to, to = from),
    };
    let clogs = [(from, to), (to, from)].map(|(from, to)| clog_note(view, from, to));
    let note = [Some(note)].into_iter().chain(clogs).flatten();
    let both = there && back;
    let mut items = Vec::new();
    for (from, to, key) in [(from, to, Some(Does::CutOne)), (to, from, None)] {
        let does = Action::Do(cut_or_restore(view, from, to));
        items.push(Item::new(cut_label(view, from, to), key, vec![does]));
    }
    let label = if both {
        t!("stage.restore_both_ways")
    } else {
        t!("stage.cut_both")
    };
    let toggle = toggle_link(view, from, to);
    items.push(Item::new(label, Some(Does::CutBoth), toggle));
    // A real network cannot be asked to hold back what it has.
    if caps.message_faults {
        let does = Action::Do(clog_or_unclog(view, from, to));
        let label = clog_label(view, from, to);
        items.push(Item::new(label, Some(Does::Hold), vec![does]));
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

/// How much a clogged direction holds back.
fn clog_note(view: &ClusterView, from: u64, to: u64) -> Option<String> {
    let mut clogs = view.clogs.iter();
    let clog = clogs.find(|clog| (clog.from, clog.to) == (from, to))?;
    Some(t!("stage.link_queue", from, to, count = clog.held))
}

fn on_the_way(view: &ClusterView, id: u64, caps: Capabilities) -> Option<Content> {
    let flight = message::find(view, id)?;
    let content = flight.content;
    let (name, route) = (flight.title(), flight.route());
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
    let act = |label: &str, key, what| Item::new(label, Some(key), vec![Action::Do(what)]);
    // A real network cannot be asked to lose one chosen message.
    let items = match caps.message_faults {
        false => Vec::new(),
        true => vec![
            act(t!("stage.deliver_now"), Does::Deliver, I::Deliver(id)),
            act(t!("stage.drop"), Does::Drop, I::Drop(id)),
            act(t!("stage.duplicate"), Does::Duplicate, I::Duplicate(id)),
            act(
                if flight.held {
                    t!("stage.release")
                } else {
                    t!("stage.hold")
                },
                Does::Hold,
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

fn stage(view: &ClusterView, caps: Capabilities) -> Content {
    let mut items = vec![Item::new(
        t!("stage.choose_partition"),
        Some(Does::Partition),
        vec![partition::begin(view)],
    )];
    if !view.cuts.is_empty() || !view.clogs.is_empty() {
        items.push(Item::new(
            t!("stage.heal_all_links"),
            Some(Does::Heal),
            vec![Action::Do(I::Heal)],
        ));
    }
    if caps.reconfigure {
        items.push(Item::new(
            t!("stage.add_node"),
            None,
            membership::add_node(view),
        ));
    }
    let nodes = |down: bool| {
        let wanted = move |card: &&NodeCard| (card.condition == NodeCondition::Crashed) == down;
        view.nodes.iter().filter(wanted).map(|card| card.id)
    };
    let up: Vec<Action> = nodes(false).map(|id| Action::Do(I::Crash(id))).collect();
    let down: Vec<Action> = nodes(true).map(|id| Action::Do(I::Restart(id))).collect();
    if !up.is_empty() {
        items.push(Item::new(t!("stage.crash_all_nodes"), None, up));
    }
    if !down.is_empty() {
        items.push(Item::new(t!("stage.restart_all_crashed_nodes"), None, down));
    }
    Content {
        title: t!("stage.cluster").to_string(),
        items,
        ..Content::default()
    }
}

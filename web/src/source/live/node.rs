//! The last reported state of a live node, and its conversion to a [`NodeCard`].

use super::shared_view::SharedView;
use crate::base::text::t;
use raftwerk_wire::view::{NodeCard, NodeCondition, NodeView, TimerView, ViolationView};

/// A connected node that is silent for this long is no longer shown as up (microseconds).
pub const SILENCE_TIMEOUT: u64 = 5_000_000;

/// The UI's knowledge of one node. Times are on the browser's clock, in microseconds.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Node {
    /// The boot ID, which changes on every restart.
    pub boot: u64,
    /// The process state that the supervisor reported.
    pub process: Option<NodeCondition>,
    /// Whether the node's report stream is connected.
    pub connected: bool,
    /// The last state that it reported.
    pub view: Option<SharedView>,
    /// When it reported that state.
    pub reported_at: Option<u64>,
    /// When it last sent any report.
    pub last_seen: Option<u64>,
    /// Browser time minus node time: the minimum seen in this incarnation.
    pub clock_offset: Option<i64>,
    /// The peers to which its links are cut.
    pub cuts: Vec<u64>,
}

impl Node {
    /// The node's condition at `now`.
    #[must_use]
    pub fn condition(&self, now: u64) -> NodeCondition {
        let is_silent = |last_seen| now.saturating_sub(last_seen) >= SILENCE_TIMEOUT;
        match self.process {
            Some(NodeCondition::Crashed) => NodeCondition::Crashed,
            Some(NodeCondition::Frozen) => NodeCondition::Frozen,
            _ if self.connected
                && self
                    .last_seen
                    .is_some_and(|last_seen| !is_silent(last_seen)) =>
            {
                NodeCondition::Up
            }
            _ => NodeCondition::Unknown,
        }
    }

    /// The last reported state, without the log and keys.
    #[must_use]
    pub fn reported_state(&self) -> Option<&NodeView> {
        self.view.as_ref().map(SharedView::summary)
    }

    /// Approximate memory use in bytes.
    #[must_use]
    pub fn estimated_size(&self) -> usize {
        size_of::<Node>() + self.view.as_ref().map_or(0, SharedView::estimated_size)
    }

    /// Whether two states differ only in routine progress, such as timers.
    #[must_use]
    pub fn is_similar(&self, other: &Node) -> bool {
        let state = |node: &Node| (node.boot, node.process, node.connected);
        state(self) == state(other)
            && self.cuts == other.cuts
            && match (&self.view, &other.view) {
                (Some(a), Some(b)) => a.is_similar(b),
                (a, b) => a.is_none() && b.is_none(),
            }
    }
}

/// Options for [`card`].
#[derive(Clone, Copy, Debug)]
pub struct CardOptions {
    /// The displayed time.
    pub now: u64,
    /// When the UI started observing the cluster.
    pub started_at: u64,
    /// Whether to include the log and keys.
    pub with_details: bool,
}

/// Builds a node's card (its entry in the cluster view), without its last event. `in_gap` means that
/// its reports are missing at that time.
#[must_use]
pub fn card(id: u64, node: Option<&Node>, options: CardOptions, in_gap: bool) -> NodeCard {
    let CardOptions {
        now,
        started_at,
        with_details,
    } = options;
    let Some(node) = node else {
        return NodeCard {
            id,
            condition: NodeCondition::Unknown,
            view: None,
            age: now.saturating_sub(started_at),
            last_event: None,
        };
    };
    // The age refers to the displayed state. A node that never reported has been silent since the
    // UI started.
    let last_seen = node.reported_at.or(node.last_seen).unwrap_or(started_at);
    let condition = match node.condition(now) {
        NodeCondition::Up if in_gap => NodeCondition::Unknown,
        condition => condition,
    };
    let offset = node.clock_offset.unwrap_or(0);
    let view = node.view.as_ref();
    NodeCard {
        id,
        condition,
        view: view.map(|view| {
            let view = if with_details {
                view.view()
            } else {
                view.cloned_summary()
            };
            to_browser_clock(view, offset)
        }),
        age: now.saturating_sub(last_seen),
        last_event: None,
    }
}

/// The safety violation for which a node stopped itself, if any. A node can detect two of them.
#[must_use]
pub fn violation(card: &NodeCard) -> Option<ViolationView> {
    let halt_reason = card.view.as_ref()?.fenced.as_deref()?;
    let node = card.id;
    // `check` identifies the check, so it is not translated. The panels look up its title.
    let (check, detail) = match halt_reason {
        "TwoLeaders" => ("Election safety", t!("live.halted_two_leaders", node)),
        "CommittedCut" => (
            "Leader completeness",
            t!("live.halted_committed_entry", node),
        ),
        _ => return None,
    };
    let event = card.last_event.as_ref().map_or(0, |event| event.step);
    Some(ViolationView {
        check: check.to_string(),
        detail,
        event,
    })
}

/// Converts every time in a view from the node's clock to the browser's.
fn to_browser_clock(mut view: NodeView, offset: i64) -> NodeView {
    let timer = |timer: &TimerView| TimerView {
        set: shifted(timer.set, offset),
        due: shifted(timer.due, offset),
    };
    view.clock = shifted(view.clock, offset);
    view.election = view.election.as_ref().map(timer);
    view.heartbeat = view.heartbeat.as_ref().map(timer);
    view.check_quorum = view.check_quorum.as_ref().map(timer);
    if let Some(transfer) = &mut view.transfer {
        transfer.limit = timer(&transfer.limit);
    }
    for peer in &mut view.peers {
        peer.last_contact = peer.last_contact.map(|contact| shifted(contact, offset));
    }
    view
}

/// Converts a time to `i64`, saturating, so that differences can be negative.
#[must_use]
pub fn signed(time: u64) -> i64 {
    i64::try_from(time).unwrap_or(i64::MAX)
}

/// Shifts a time by an offset. `u64::MAX` means "never" and is preserved.
#[must_use]
pub fn shifted(time: u64, offset: i64) -> u64 {
    if time == u64::MAX {
        time
    } else {
        time.saturating_add_signed(offset)
    }
}

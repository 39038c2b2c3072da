//! Replays a path on real cores to collect their trace events.

use super::action::Action;
use super::host::Host;
use super::step::Input;
use super::symmetry::{node_id, node_index};
use super::table::Table;
use raftwerk_core::Message;
use raftwerk_core::trace::Event;

/// A fresh set of nodes that is independent of the interned states.
pub(crate) struct Replay {
    hosts: Vec<Host>,
}

impl Replay {
    /// Boots the nodes for the first time. Also returns their boot events, which describe the initial disks.
    pub fn new(table: &Table, nodes: u8) -> (Replay, Vec<Event>) {
        let mut events = Vec::new();
        let boot = |node| {
            let host = Host::first_boot(node_id(node), &table.env).ok()?;
            let collect_trace = true;
            // The events of the node's start are collected during its first step.
            let result = host.run(Input::NoOp, &table.env, collect_trace);
            events.extend(result.events);
            Some(result.host)
        };
        let hosts = (0..nodes).map_while(boot).collect();
        (Replay { hosts }, events)
    }

    /// Performs an action; returns the trace events of the node.
    pub fn act(&mut self, table: &Table, action: Action) -> Vec<Event> {
        let message_by_id = |message: u32| &table.message_record(message).message;
        let forged;
        let (node, input) = match action {
            Action::Delay(_) | Action::StallWrites(_) => return Vec::new(),
            Action::Deliver(message) | Action::Duplicate(message) => (
                node_index(message_by_id(message).to),
                Input::Deliver(message_by_id(message)),
            ),
            Action::Forge { message, voter } => {
                let from = node_id(voter);
                forged = Message {
                    from,
                    ..message_by_id(message).clone()
                };
                (node_index(forged.to), Input::Deliver(&forged))
            }
            other => (other.node(), table.input(other)),
        };
        let Some(host) = node.and_then(|node| self.hosts.get_mut(usize::from(node))) else {
            return Vec::new();
        };
        let collect_trace = true;
        let result = host.run(input, &table.env, collect_trace);
        *host = result.host;
        result.events
    }
}

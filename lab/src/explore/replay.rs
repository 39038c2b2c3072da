//! Replays a path on real cores to collect their trace events.

use super::action::Action;
use super::fingerprint::NOBODY;
use super::group::{name, number};
use super::host::Host;
use super::step::Input;
use super::table::Table;
use raftwerk_core::Message;
use raftwerk_core::trace::Event;

/// The nodes of a world.
pub(crate) struct Replay {
    hosts: Vec<Host>,
}

impl Replay {
    /// Boots the nodes for the first time. Also returns their boot events, which describe the initial disks.
    pub fn new(table: &Table, nodes: u8) -> (Replay, Vec<Event>) {
        let mut events = Vec::new();
        let first = |node| {
            let host = Host::first(name(node), &table.setting).ok()?;
            let ran = host.run(Input::Link(NOBODY, true), &table.setting, true);
            events.extend(ran.events);
            Some(ran.host)
        };
        let hosts = (0..nodes).map_while(first).collect();
        (Replay { hosts }, events)
    }

    /// Performs an action; returns the trace events of the node.
    pub fn act(&mut self, table: &Table, action: Action) -> Vec<Event> {
        let message_record = |message: u32| &table.message_record(message).message;
        let forged;
        let (node, input) = match action {
            Action::Delay(_) | Action::Stall(_) => return Vec::new(),
            Action::Deliver(message) | Action::Duplicate(message) => (
                number(message_record(message).to),
                Input::Deliver(message_record(message)),
            ),
            Action::Forge { message, voter } => {
                let from = name(voter);
                forged = Message {
                    from,
                    ..message_record(message).clone()
                };
                (number(forged.to), Input::Deliver(&forged))
            }
            other => (other.node(), table.input(other)),
        };
        let Some(host) = node.and_then(|node| self.hosts.get_mut(usize::from(node))) else {
            return Vec::new();
        };
        let ran = host.run(input, &table.setting, true);
        *host = ran.host;
        ran.events
    }
}

//! Orders of people at the leader: to change the members, or to transfer leadership.

use super::EventLoop;
use crate::inbox::AdminRequest;
use crate::inbox::answer::AdminOutcome;
use crate::members::{self, Objection};
use raftwerk_core::trace::Role;
use raftwerk_core::{Members, NodeId, Refusal, Ticket, Time};
use raftwerk_wire::client::MemberChange;
use std::cmp::Reverse;

impl EventLoop {
    /// Passes an admin request to the core.
    pub(super) fn administer(
        &mut self,
        now: Time,
        ticket: Ticket,
        what: &AdminRequest,
    ) -> Result<(), AdminOutcome> {
        let refused = match what {
            AdminRequest::Transfer(to) => {
                let to = to.map(NodeId).or_else(|| self.successor(now));
                self.parts.raft.transfer(now, ticket, to)
            }
            AdminRequest::Reconfigure(target) => {
                self.parts.raft.reconfigure(now, ticket, (**target).clone())
            }
            AdminRequest::Change(change) => {
                if let MemberChange::Demote { id } | MemberChange::Remove { id } = change {
                    self.parts.raft.call_off(now, ticket, NodeId(*id));
                }
                match self.members_after(change) {
                    Ok(target) => self.parts.raft.reconfigure(now, ticket, target),
                    Err(why) => {
                        let view = self.parts.raft.view();
                        // Only the leader knows whether the change is possible.
                        if view.role() == Role::Leader {
                            return Err(AdminOutcome::Impossible(why));
                        }
                        Err(Refusal::NotLeader {
                            hint: view.leader(),
                            term: view.term(),
                        })
                    }
                }
            }
        };
        refused.map_err(AdminOutcome::Refused)
    }

    /// The members after a change, if all of them can read the log.
    fn members_after(&self, change: &MemberChange) -> Result<Members, Objection> {
        let membership = self.parts.raft.view().membership();
        let in_force = membership.map(|now| now.members.clone());
        let in_force = in_force.unwrap_or_default();
        let target = members::target(&in_force, change, &self.parts.peers.used())?;
        let all = target.all().into_iter();
        let mut new = all.filter(|id| !in_force.contains(*id));
        match new.find(|id| self.parts.peers.is_too_old(*id)) {
            Some(old) => Err(Objection::TooOld(old.0)),
            None => Ok(target),
        }
    }

    /// The node to which leadership is transferred if the request names none (thesis 3.10): the
    /// connected voter that has most of the log. To the core, a node that has just stopped
    /// still looks alive; its closed connection shows that it is not.
    fn successor(&self, now: Time) -> Option<NodeId> {
        let view = self.parts.raft.view();
        let members = &view.membership()?.members;
        let limit = view.config().timing.election_min;
        let able = view.peers().into_iter().filter(|peer| {
            let alive = peer.heard.is_some_and(|heard| now.since(heard) < limit);
            let votes = members.voters.contains(&peer.id) && !peer.suspect;
            let node = self.parts.peers.node_of(self.parts.group, peer.id);
            alive && votes && self.parts.peers.state(node).0
        });
        able.max_by_key(|peer| (peer.matched, Reverse(peer.id)))
            .map(|peer| peer.id)
    }
}

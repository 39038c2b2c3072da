//! Connects the autopilot to the leader, if `Config::autopilot` is set.
//!
//! The autopilot's observations are lost with leadership. Its decisions go through `reconfigure`,
//! with the same steps and checks as any other membership change.

use crate::autopilot::{Observation, PeerObservation};
use crate::raft::Raft;
use crate::state::State;
use crate::trace::Kind;

impl Raft {
    /// Passes the peers' state to the autopilot, and starts the change that it decides on. Runs
    /// once per heartbeat.
    pub(crate) fn run_autopilot(&mut self) {
        let now = self.now;
        let leader = self.id();
        let commit = self.commit_index;
        let free = self.may_change_members().is_ok();
        let members = self.members();
        let State::Leader(leading) = &mut self.state else {
            return;
        };
        let Some(pilot) = &mut leading.pilot else {
            return;
        };
        let peers = leading
            .peers
            .iter()
            .filter(|(id, _)| members.contains(**id));
        let observed = peers.map(|(id, peer)| PeerObservation {
            node: *id,
            matched: peer.match_index,
            heard: peer.last_reply_at,
            suspect: peer.is_suspect(),
        });
        let observation = Observation {
            leader,
            members: &members,
            // A change may begin only if no other is running and the leader is still a voter.
            free: free && members.is_voter(leader),
            commit,
            peers: observed.collect(),
        };
        let Some(decision) = pilot.look(now, &observation) else {
            return;
        };
        let target = decision.target.clone();
        self.trace(|_| Kind::Decided { decision });
        let started = self.change_members(None, target);
        assert!(
            started.is_ok() || self.fenced.is_some(),
            "the autopilot's membership change was rejected: {started:?}"
        );
    }
}

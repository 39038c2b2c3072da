//! The model's log compaction and InstallSnapshot.

use super::clients::StateMachine;
use super::{Handler, Payload};
use crate::quirks::Quirk::*;
use raftwerk_check::protocol::{Body, Node};
use std::rc::Rc;

impl Handler<'_> {
    /// Takes a snapshot of everything that has been applied.
    pub fn compact(&mut self) {
        let applied = self.node.machine.applied;
        if applied <= self.state().snapshot_len || self.has_quirk(IgnoresCompact) {
            return;
        }
        let mut snapshot = self.node.machine.clone();
        if self.has_quirk(SnapshotOmitsSessions) {
            snapshot.sessions.clear();
        }
        self.node.snapshot = Rc::new(snapshot);
        let uses_current_term = self.has_quirk(WrongSnapshotTerm);
        let state = self.state_mut();
        state.snapshot_len = applied;
        state.snapshot_term = if uses_current_term {
            state.term
        } else {
            state.log[applied - 1].term
        };
    }

    pub fn send_snapshot(&mut self, peer: Node) {
        let state = self.state();
        let request = Body::InstallSnapshot {
            term: state.term,
            last_included_index: state.program_index(state.snapshot_len),
            last_included_term: state.snapshot_term,
        };
        self.send(peer, request);
    }

    pub fn install_snapshot(&mut self, src: Node, payload: &Payload) {
        let leader = &payload.sender_state;
        let is_current = self.follow_if_current(src, leader.term);
        let is_newer = leader.snapshot_len > self.node.machine.applied;
        if is_current && (is_newer || self.has_quirk(InstallsOldSnapshot)) {
            self.restore(payload);
        } else if is_current && self.has_quirk(SilentOnOldSnapshot) {
            return;
        } else if is_current && leader.snapshot_len > self.state().snapshot_len {
            self.roll_back(&payload.snapshot);
        }
        // The response acknowledges the snapshot's entries, or nothing to a deposed leader.
        let acknowledged_len = match is_current {
            true if self.has_quirk(AcknowledgesLogAfterSnapshot) => self.state().log.len(),
            true => leader.snapshot_len,
            false if self.has_quirk(AcknowledgesRejectedSnapshot) => leader.snapshot_len,
            false => 0,
        };
        let response = Body::InstallSnapshotRes {
            term: self.state().term,
        };
        self.send_with(
            src,
            response,
            Payload {
                match_or_retry_position: acknowledged_len,
                ..Payload::default()
            },
        );
    }

    /// The bugs that load a snapshot although the node has already applied its entries.
    fn roll_back(&mut self, snapshot: &StateMachine) {
        if self.has_quirk(LateSnapshotRollsBack) {
            let applied = self.node.machine.applied;
            self.node.machine = snapshot.clone();
            self.node.machine.applied = applied;
        } else if self.has_quirk(LateSnapshotRollsBackSessions) {
            self.node.machine.sessions.clone_from(&snapshot.sessions);
        }
    }

    /// Replaces the state machine and the log's prefix with the leader's snapshot.
    fn restore(&mut self, payload: &Payload) {
        let leader = &payload.sender_state;
        let old = self.state();
        let matches = old.term_at(leader.snapshot_len) == Some(leader.snapshot_term);
        let keeps_suffix =
            matches && !self.has_quirk(InstallDiscardsLog) || self.has_quirk(InstallKeepsConflicts);
        let suffix = old
            .log
            .get(leader.snapshot_len..)
            .filter(|_| keeps_suffix)
            .unwrap_or_default();
        let state = self.state_mut();
        state.log = [&leader.log[..leader.snapshot_len], suffix].concat();
        state.commit = old.commit.max(leader.snapshot_len);
        state.snapshot_len = leader.snapshot_len;
        state.snapshot_term = leader.snapshot_term;
        self.node.snapshot = match self.has_quirk(InstalledDataNotKept) {
            true => Rc::new(StateMachine::empty_at(leader.snapshot_len)),
            false => payload.snapshot.clone(),
        };
        self.node.machine = match self.has_quirk(InstallSkipsData) {
            true => StateMachine::empty_at(leader.snapshot_len),
            false => (*payload.snapshot).clone(),
        };
        self.node.machine.applied += usize::from(self.has_quirk(InstallSkipsNextEntry));
    }
}

//! The steps of hand-overs, on their way from a `Placement` to the store of a group.
//!
//! A step travels as the value of a put, so the journal of a group stays an ordinary run. The client of a
//! range sends the step itself (`Op::command`). In `main` it stays a put, which `maps` executes.

use super::Cluster;
use super::tasks::CLIENT;
use crate::node_events::LABORATORY;
use crate::{Op, seal, unseal};
use raftwerk_kv::{Command, Request};

/// The key of such a put in a range, and in `main`.
pub(crate) const STEP_KEY: &str = "#step";
pub(super) const MAIN_STEP_KEY: &str = "#main-step";

/// In so many of a million cases a step of a storm also arrives late, by up to so many microseconds.
const LATE_PER_MILLION: u32 = 40_000;
const LATEST: u64 = 3_000_000;

/// A step that is held up somewhere. Its node has long gone on, and may have crashed.
#[derive(Clone)]
pub(super) struct LateStep {
    due: u64,
    group: u32,
    op: Op,
}

/// The put that carries a step to a group.
pub(super) fn carry(group: u32, step: Command) -> Op {
    let key = if group == 0 { MAIN_STEP_KEY } else { STEP_KEY };
    Op::Put {
        key: key.to_string(),
        value: seal(Request::from(step).encode()),
    }
}

/// The step in the value of such a put.
pub(crate) fn step_in(value: &str) -> Option<Command> {
    let request = Request::decode(&unseal(value).ok()?).ok()?;
    let revokes = LABORATORY && matches!(request.command, Command::RevokeLeases { .. });
    (revokes || matches!(request.command, Command::HandOver { .. })).then_some(request.command)
}

impl Cluster {
    /// A client asks the leader of `main` to revoke a lease, which travels like a step. False if it is busy.
    pub fn revoke_in_main(&mut self, client: u64, lease: i64) -> bool {
        let (leader, leases) = (self.world(0).newest_leader().unwrap_or(1), vec![lease]);
        self.ask(
            0,
            client,
            leader,
            carry(0, Command::RevokeLeases { leases }),
        )
    }

    /// Sometimes keeps a copy of a step for later. Returns whether only that copy arrives.
    pub(super) fn holds_up(&mut self, group: u32, op: &Op) -> bool {
        if !self.storms_hand_overs() || !self.luck.chance(LATE_PER_MILLION) {
            return false;
        }
        let (due, op) = (self.now + self.luck.below(LATEST), op.clone());
        self.late_steps
            .or_default()
            .push(LateStep { due, group, op });
        self.luck.below(2) == 0
    }

    /// Sends the late steps that are due.
    pub(super) fn send_late_steps(&mut self) {
        let Some(steps) = self.late_steps.get() else {
            return;
        };
        for LateStep { due, group, op } in std::mem::take(steps) {
            let leader = self.world(group).newest_leader().unwrap_or(1);
            if self.now < due || !self.ask(group, CLIENT, leader, op.clone()) {
                self.late_steps
                    .or_default()
                    .push(LateStep { due, group, op });
            }
        }
    }
}

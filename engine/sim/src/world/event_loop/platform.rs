//! Hooks for the layers beneath a process, such as real files.

use super::World;
use crate::base::action::Action;
use raftwerk_node::placement::ReplicaStep;
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::ranges::KeyRange;
use raftwerk_wire::record::Replica;
use raftwerk_wire::view::NodeCondition::Up;
use std::any::Any;
use std::fmt;

/// Test hooks beneath all server processes of a world, which add real files, for example.
/// Hooks run in install order.
///
/// Except for [`act`](Self::act), a hook returns false to make the
/// process exit. It must not crash or start a machine itself.
#[expect(unused_variables, reason = "the default hooks do nothing")]
pub trait Platform: Any {
    /// A process is about to start.
    fn start_process(&mut self, world: &mut World, machine: NodeId) -> bool {
        true
    }

    /// A replica is about to start from its disk.
    fn start_replica(
        &mut self,
        world: &mut World,
        machine: NodeId,
        group: GroupId,
        replica: ReplicaId,
    ) -> bool {
        true
    }

    /// A range replica is about to be created, started or destroyed.
    fn replica_step(
        &mut self,
        world: &mut World,
        machine: NodeId,
        range: &KeyRange,
        step: ReplicaStep,
    ) -> bool {
        true
    }

    /// One of the machine's replicas is about to learn that its fsync has completed.
    fn before_sync(&mut self, world: &mut World, machine: NodeId) -> bool {
        true
    }

    /// An event at a running machine has ended.
    fn after_event(&mut self, world: &mut World, machine: NodeId) -> bool {
        true
    }

    /// A machine is about to crash, or has failed to start. Its replicas are still readable.
    fn before_crash(&mut self, world: &mut World, machine: NodeId) {}

    /// Performs an action. Returns whether it had an effect on this platform.
    fn act(&mut self, world: &mut World, machine: NodeId, action: HostAction) -> bool {
        false
    }
}

/// An action on a machine that only a [`Platform`] can perform.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum HostAction {
    /// One file system call of the WAL fails, after this many successful calls.
    FailWal(u64),
    /// One file system call for snapshot files fails, after this many successful calls.
    FailSnapshots(u64),
    /// Leaves this many free bytes for the WAL.
    FillDisk(u64),
    /// Undoes [`FillDisk`](Self::FillDisk).
    FreeDisk,
}

/// The installed test hooks. They may own open files, which cannot be copied, so a clone of a world
/// has no hooks.
#[derive(Default)]
pub(super) struct Platforms(Vec<Box<dyn Platform>>);

impl Clone for Platforms {
    fn clone(&self) -> Platforms {
        Platforms::default()
    }
}

impl fmt::Debug for Platforms {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} platforms", self.0.len())
    }
}

impl World {
    /// Adds a set of test hooks. All machines are stopped first, so that the hooks see each of them
    /// start.
    pub(crate) fn install(&mut self, platform: Box<dyn Platform>) {
        // Take the existing hooks out, so that they do not see these crashes.
        let mut platforms = std::mem::take(&mut self.platforms);
        for machine in 1..=self.machines.len() as u64 {
            let _ = self.main_mut().act(&Action::Crash(machine));
        }
        platforms.0.push(platform);
        self.platforms = platforms;
    }

    /// Runs `work` on the installed platform of type `P`. No hooks run meanwhile.
    pub(crate) fn with_platform<P: Platform, T>(
        &mut self,
        work: impl FnOnce(&mut P, &mut World) -> T,
    ) -> T {
        let mut platforms = std::mem::take(&mut self.platforms);
        let found = platforms
            .0
            .iter_mut()
            .find_map(|platform| (&mut **platform as &mut dyn Any).downcast_mut());
        let result = work(found.expect("the platform is installed"), self);
        self.platforms = platforms;
        result
    }

    /// Calls a hook of each installed test platform until one returns false. Returns whether all
    /// passed.
    pub(super) fn run_hooks(
        &mut self,
        mut call: impl FnMut(&mut dyn Platform, &mut World) -> bool,
    ) -> bool {
        if self.platforms.0.is_empty() {
            return true;
        }
        // Take the platforms out, so that each can borrow the world mutably.
        let mut platforms = std::mem::take(&mut self.platforms);
        let passed = platforms
            .0
            .iter_mut()
            .all(|platform| call(&mut **platform, self));
        self.platforms = platforms;
        passed
    }

    /// Like [`run_hooks`](Self::run_hooks), but crashes the machine if a hook returns false.
    pub(super) fn run_hooks_or_crash(
        &mut self,
        machine: NodeId,
        call: impl FnMut(&mut dyn Platform, &mut World) -> bool,
    ) -> bool {
        let survives = self.run_hooks(call);
        if !survives {
            let crash = self.main_mut().act(&Action::Crash(machine.0));
            // The crash action is rejected if the machine is already down, because it failed to
            // start. The `before_crash` hooks must run in that case too.
            if crash.is_err() {
                self.before_crash(machine);
            }
        }
        survives
    }

    /// Offers an action to each installed test platform. Returns false if none performs it.
    pub(crate) fn act_on_host(&mut self, machine: NodeId, action: HostAction) -> bool {
        let mut has_acted = false;
        self.run_hooks(|platform, world| {
            has_acted = platform.act(world, machine, action);
            // Continue with the next platform only if this one did not perform the action.
            !has_acted
        });
        if has_acted {
            self.after_event(machine);
        }
        has_acted
    }

    pub(super) fn before_crash(&mut self, machine: NodeId) {
        self.run_hooks(|platform, world| {
            platform.before_crash(world, machine);
            true
        });
    }

    /// Runs the `after_event` hooks if the machine is running, and crashes it if one fails.
    pub(super) fn after_event(&mut self, machine: NodeId) {
        self.run_hooks_or_crash(machine, |platform, world| {
            let is_running = world.main_node(machine).condition == Up;
            !is_running || platform.after_event(world, machine)
        });
    }

    /// Sets the range replicas and tombstones that a starting process finds in its WAL.
    pub fn restore_replicas(&mut self, machine: NodeId, replicas: Vec<(GroupId, Replica)>) {
        // A *tombstone* records that a replica was destroyed. A tombstone may have reached the disk
        // although its write reported an error. The simulator then never saw the replica being
        // destroyed, so mark the replica now.
        for (group, Replica { id, .. }) in replicas.iter().filter(|(_, replica)| replica.destroyed)
        {
            self.group_of(*group, *id).mark_destroyed(*id);
        }
        self.machines[machine.index()].replica_records = replicas;
    }
}

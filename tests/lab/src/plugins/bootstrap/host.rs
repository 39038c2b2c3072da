//! A host's flags, data directory and process: startup, and the background tasks of a running node.

use super::Hosts;
use super::discovery::{Message, Round};
use raftwerk_core::{ClusterId, Time};
use raftwerk_node::admission::joining::JoinState;
use raftwerk_node::admission::{
    Admission, JoinRequest, Levels, PeerDiskIds, StartState, initial_log, join_request, level_of,
};
use raftwerk_node::node::NodeConfig;
use raftwerk_sim::World;
use raftwerk_sim::ranges::TICK;
use raftwerk_wire::ids::NodeId;
use std::collections::BTreeMap;

/// The cluster of nodes that have `--id`.
const NAMED_CLUSTER: ClusterId = ClusterId(7);

/// A host's command line. `--id` is the number of its machine.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Flags {
    /// `--id` and `--initial-cluster`.
    InitialMember,
    /// `--id` and `--join`.
    Join,
    /// `--join` with all hosts, and `--expect`. The host gets its node ID by discovery.
    WithoutId,
}

/// A computer that runs one node. It outlives its process, disk and node ID.
pub struct Host {
    pub machine: NodeId,
    pub flags: Flags,
    /// The feature level (protocol version) of its binary.
    pub level: u8,
    pub data: DataDir,
    pub process: Process,
    /// Whether a supervisor is about to start the process.
    pub awaits_restart: bool,
}

/// The files in the data directory, other than the WAL.
#[derive(Default)]
pub struct DataDir {
    /// The progress of discovery, including the assigned node ID.
    pub join_state: Option<JoinState>,
    pub identity: Option<Identity>,
    /// The disk ID of each peer that this node has seen.
    pub known_disks: PeerDiskIds,
    /// The feature level (protocol version) that a binary needs to read this node's log.
    required_feature_level: u8,
    // The rest is written in the background, so a crash loses the latest changes.
    is_removed: bool,
    /// The peers that know this node's ID with another disk, which shows that it lost its data.
    rejected_by: Vec<NodeId>,
    peer_feature_levels: BTreeMap<NodeId, u8>,
}

/// The node's identity file.
#[derive(Clone)]
pub struct Identity {
    pub cluster: ClusterId,
    pub disk: u64,
    pub initial_members: Vec<NodeId>,
}

pub enum Process {
    Down,
    Discovering(Round),
    Running(Node),
}

/// The state of a running node process.
pub struct Node {
    /// A random number that distinguishes this process from the host's earlier ones.
    pub incarnation: u64,
    /// Whether the node requests to be added as a member. `None` until its log is loaded.
    is_joining: Option<bool>,
    next_tick: u64,
}

impl Host {
    pub fn new(machine: NodeId, flags: Flags, level: u8) -> Host {
        Host {
            machine,
            flags,
            level,
            data: DataDir::default(),
            process: Process::Down,
            awaits_restart: true,
        }
    }

    /// The host's node ID, unless discovery has yet to assign one.
    pub fn id(&self) -> Option<NodeId> {
        let is_assigned = self
            .data
            .join_state
            .as_ref()
            .is_some_and(|join_state| join_state.assignment.is_some());
        (is_assigned || self.flags != Flags::WithoutId).then_some(self.machine)
    }

    pub fn node(&mut self) -> Option<&mut Node> {
        match &mut self.process {
            Process::Running(node) => Some(node),
            _ => None,
        }
    }

    /// Raises `required_feature_level` to the highest feature level (protocol version) in the
    /// node's log. From then on, the node rejects peers with a lower level. An entry counts as soon
    /// as its write to disk has started, because it may survive a crash.
    pub fn update_required_feature_level(&mut self, world: &mut World) -> Option<()> {
        // A host without an identity has no log yet.
        self.data.identity.as_ref()?;
        let applied_level = world.main().store(self.machine.0)?.request_version();
        let unsynced_levels = world
            .main()
            .unsynced(self.machine.main_replica())
            .map(|write| level_of(&write.append));
        let known_level = self.data.required_feature_level.max(applied_level);
        self.data.required_feature_level = unsynced_levels.fold(known_level, u8::max);
        world
            .member_registry(self.machine)
            .levels
            .as_mut()?
            .require(self.data.required_feature_level);
        Some(())
    }
}

impl Hosts {
    /// Starts a host's process. Returns `None` if it cannot run a node yet.
    pub(super) fn start(
        &mut self,
        world: &mut World,
        id: NodeId,
        options: &mut NodeConfig,
    ) -> Option<()> {
        let host = self
            .host_at(id)
            .filter(|host| matches!(host.process, Process::Down))?;
        host.awaits_restart = false;
        // A removed node without `--id` erases its data, and joins again under a new ID.
        if host.flags == Flags::WithoutId && host.data.is_removed {
            self.start_over(id);
            return None;
        }
        if host.data.identity.is_none() {
            self.initialize(world, id)?;
        }
        let incarnation = self.rng.bits();
        // Hosts have different versions only in runs with a simulated operator.
        let checks_versions = self.has_operator;
        let Host {
            data,
            level,
            process,
            ..
        } = self.host_at(id)?;
        let initial_members = &data.identity.as_ref()?.initial_members;
        // Restore the admission state, which decides whether the node may take part in Raft.
        let start = StartState::of(id, initial_members, &world.main().synced(id.main_replica()));
        options.admission = Admission::new(
            data.known_disks.clone(),
            data.rejected_by.clone(),
            data.is_removed,
        );
        options
            .admission
            .start(world.main().local_time(id.0, Time(world.now())), &start);
        world.member_registry(id).levels = checks_versions.then(|| {
            Levels::new(
                id,
                *level,
                data.peer_feature_levels.clone(),
                data.required_feature_level,
            )
        });
        let is_initial_member = initial_members.contains(&id);
        *process = Process::Running(Node {
            incarnation,
            // An initial member never asks to be added to the cluster. For any other node this is
            // `None`, until `run_node` decides it from the node's log.
            is_joining: is_initial_member.then_some(false),
            next_tick: 0,
        });
        Some(())
    }

    /// Writes the identity and the initial log of a host with an empty disk. If the host does not
    /// know its cluster yet, this starts its search for one (discovery), and returns `None`.
    fn initialize(&mut self, world: &mut World, id: NodeId) -> Option<()> {
        // The token identifies the host during discovery, until it has a node ID.
        let token = self.rng.bits();
        let disk = self.rng.bits();
        let configured_members = self.initial_members.clone();
        let round_id = self.rng.bits();
        let host = self.host_at(id)?;
        let join_state = host.data.join_state.get_or_insert(JoinState {
            token,
            ..JoinState::default()
        });
        // The cluster identity comes from the flags, or from an assignment that discovery has
        // stored.
        let (cluster, initial_members) = match &join_state.assignment {
            _ if host.flags == Flags::InitialMember => (NAMED_CLUSTER, configured_members),
            Some(assignment) => {
                let cluster = u128::from_str_radix(&assignment.cluster, 16)
                    .expect("cluster IDs are hexadecimal");
                (ClusterId(cluster), assignment.initial_members.clone())
            }
            None => {
                host.process = Process::Discovering(Round::new(round_id, world.now()));
                return None;
            }
        };
        let is_joining = !initial_members.contains(&id);
        let log = initial_log(is_joining, &initial_members);
        host.data.identity = Some(Identity {
            cluster,
            disk,
            initial_members,
        });
        world
            .main_mut()
            .format_disk(id.0, log, self.checker.is_replacement(id, disk));
        Some(())
    }

    /// Restarts a removed node without `--id` with an empty data directory, so that it joins again.
    pub(super) fn start_over(&mut self, id: NodeId) -> Option<()> {
        let join_state = Some(JoinState {
            token: self.rng.bits(),
            was_member: true,
            ..JoinState::default()
        });
        self.kill(id)?.data = DataDir {
            join_state,
            ..DataDir::default()
        };
        self.counters.add("bootstrap.rejoins", 1);
        Some(())
    }

    /// Does the work of a node's process after each simulation event. It runs the checker, decides
    /// whether the node must still ask the leader to add it as a member, and runs the background
    /// tasks once per tick. Returns `None` if the process has exited.
    pub(super) fn run_node(&mut self, world: &mut World, id: NodeId) -> Option<()> {
        // Stop here unless the host is running a node.
        self.host_at(id)?.node()?;
        self.check_node(world, id);
        let node = self.host_at(id)?.node()?;
        let raft = world.main().raft(id.0)?;
        let view = raft.view();
        let is_removed = world.admission(id)?.is_removed();
        // On the first call, decide from the log whether the node must request to be added.
        let mut was_addition_lost = false;
        let is_joining = node.is_joining.get_or_insert_with(|| {
            let reason = join_request(raft, is_removed);
            // The rest of this closure only feeds a coverage counter. The counter records a restart
            // with a log whose newest membership entry adds this node, while the cluster has
            // committed a different entry at that index.
            let membership_entry = view
                .membership()
                .map(|membership| membership.id)
                .unwrap_or_default();
            let is_overwritten = world
                .main()
                .committed_term(membership_entry.index.0)
                .is_some_and(|term| term != membership_entry.term.0);
            was_addition_lost = reason == Some(JoinRequest::Unconfirmed) && is_overwritten;
            reason.is_some()
        });
        // The node stops asking to be added once a committed membership includes it.
        let committed_membership = view
            .membership()
            .filter(|membership| membership.index() <= view.commit());
        if committed_membership
            .is_some_and(|membership| membership.members.contains(id.main_replica()))
        {
            *is_joining = false;
        }
        let is_joining = *is_joining;
        let commit = view.commit().0;
        if world.now() >= node.next_tick {
            node.next_tick = world.now() + TICK;
            self.run_background_tasks(world, id, is_joining);
        }
        if was_addition_lost && !self.checker.members.contains(id.main_replica()) {
            self.counters
                .add("bootstrap.restarts_after_lost_addition", 1);
        }
        // A node ID must never be assigned twice. The simulator does not track the used IDs itself,
        // so give the node the IDs of all past and present members up to its commit index.
        let used_ids = self.checker.used_ids_at(commit);
        world.member_registry(id).used_ids.0.clone_from(&used_ids.0);
        Some(())
    }

    /// Does the periodic work of a node's process. It saves the node's state to the data directory,
    /// including the protocol versions (feature levels) of its log and its peers. It also dials
    /// peers, and sends requests to the leader. Most tasks run only in some ticks, so that a crash
    /// can come first.
    fn run_background_tasks(
        &mut self,
        world: &mut World,
        id: NodeId,
        is_joining: bool,
    ) -> Option<()> {
        self.host_at(id)?.update_required_feature_level(world);
        if self.chance_percent(40) {
            let data = &mut self.host_at(id)?.data;
            let admission = world.admission(id)?;
            data.is_removed = admission.is_removed();
            data.rejected_by = admission.data_loss_reporters();
            if let Some(levels) = &world.member_registry(id).levels {
                data.peer_feature_levels.clone_from(levels.peers());
            }
        }
        self.dial_peers(world, id);
        // The remaining tasks are requests to the leader, so stop here if there is none.
        let leader = self.any_leader(world)?;
        let this_host = self.host_id_at(id)?;
        let leader_host = self.host_id_at(leader)?;
        if is_joining && self.chance_percent(15) {
            self.send(world, this_host, leader_host, Message::Add(id));
        }
        // A node that was started without `--id` got its ID from the cluster. If it is removed, it
        // can join again under a new ID, so it polls to learn of its removal. In runs without a
        // simulated operator, removed hosts simply disappear.
        let rejoins_after_removal =
            self.has_operator && self.host_at(id)?.flags == Flags::WithoutId;
        if rejoins_after_removal && self.chance_percent(5) {
            let incarnation = self.host_at(id)?.node()?.incarnation;
            self.send(
                world,
                this_host,
                leader_host,
                Message::GetStatus(incarnation),
            );
        }
        Some(())
    }

    /// A random node that believes it is the leader.
    pub(super) fn any_leader(&mut self, world: &World) -> Option<NodeId> {
        let count = world.main().leaders().count().max(1) as u64;
        Some(NodeId::of_main_replica(
            world.main().leaders().nth(self.rng.below(count) as usize)?,
        ))
    }
}

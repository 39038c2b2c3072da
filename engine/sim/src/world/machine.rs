//! One computer: the server's `Node`, its options, and its connections to peers.
//!
//! Its power state and clock are those of its replica of `main`.

use crate::base::placement::{TICK, autoscaling_minimum};
use crate::base::rng::{Purpose, Stream};
use crate::base::setup::Setup;
use crate::hardware::network::{Packet, ServedReply};
use crate::world::node::{Caller, Process};
use raftwerk_core::Span;
use raftwerk_node::forward::Pending;
use raftwerk_node::node::{AttemptId, NodeConfig};
use raftwerk_node::placement::Timing;
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::ranges::RangesView;
use raftwerk_wire::record::Replica;
use std::collections::BTreeMap;
use std::rc::Rc;

/// How long a node may rely on its routing table after confirming that it is current, in
/// microseconds.
pub(crate) const MAP_CONFIRMATION_TTL: u64 = 1_000_000;
/// How long a heartbeat or leader report is valid, in microseconds.
pub(crate) const PEER_TIMEOUT: u64 = 250_000;

/// The timeouts of replica placement. They are shorter than the server's, so that placement is easy
/// to watch in the web UI.
const TIMING: Timing = Timing {
    round: Span(TICK),
    report_lifetime: Span(PEER_TIMEOUT),
    stable_after: Span::millis(750),
    dead_after: Span::millis(2_000),
    stalled_after: None,
    return_after: Span::millis(100),
    retry: Span::millis(2_000),
    // How long a leaving node waits for one of its replicas to move away. This exceeds the timeout
    // of the liveness checks, so that they report a stuck move.
    leave: Span::millis(120_000),
    leave_blocked: Span::millis(3_000),
};

/// A node's process options. Placement is disabled outside a sharded cluster.
pub(crate) fn node_options(setup: &Setup, id: NodeId) -> NodeConfig {
    let mut options = NodeConfig::default();
    let placement = &mut options.placement;
    placement.id = id;
    placement.max_replica_id = Some(setup.max_id());
    // Only a sharded cluster has a number of availability zones.
    if let Some(zones) = setup.zones {
        // Assign zones round-robin. With zero zones, the label stays empty.
        let zone = id.0.checked_rem(zones).map(|zone| zone.to_string());
        placement.zone = zone.unwrap_or_default();
        placement.min_nodes = autoscaling_minimum(setup);
        placement.timing = TIMING;
    }
    // Only migration tests use the setup's chunk size. Elsewhere a key migration copies one key at
    // a time, so that it is easy to watch.
    if setup.has_migrations {
        placement.migrates_new_ranges = true;
        options.confirmation_ttl = Some(Span(MAP_CONFIRMATION_TTL));
        options.chunk_bytes = setup.snapshots.chunk_bytes;
    }
    options
}

/// One simulated computer: a server process, which may contain replicas of several Raft groups, and
/// its connections.
#[derive(Clone, Debug)]
pub(crate) struct Machine {
    /// `None` while crashed. Copies of a world share it until one changes it.
    pub process: Option<Rc<Process>>,
    /// Whether the process runs its own event loop: routing, forwarding and replica placement.
    /// False in a single-group run, which feeds its one replica directly.
    pub runs_event_loop: bool,
    /// The creations and removals of range replicas that its disk has recorded, as (group number,
    /// replica), oldest first.
    pub replica_records: Vec<(GroupId, Replica)>,
    pub peers: BTreeMap<NodeId, Peer>,
    /// The number of connections opened so far, across restarts. It serves as the connection ID.
    pub connections: u64,
    /// Packets and their senders, queued for the next loop iteration.
    pub inbox: Vec<(NodeId, Packet)>,
    /// Replies to send in the next loop iteration.
    pub replies: Vec<(Caller, ServedReply)>,
    /// Whether the process has confirmed its routing table since the last loop iteration, by a read
    /// of group `main`.
    pub has_confirmed_map: bool,
    pub next_heartbeat: u64,
    /// What the web UI shows while it is crashed.
    pub last_view: Rc<RangesView>,
    pub rng: Stream,
}

/// What a process knows about another machine.
#[derive(Clone, Debug, Default)]
pub(crate) struct Peer {
    /// The peer counts as reachable until this time, which its heartbeats extend.
    pub reachable_until: u64,
    /// When the last packet to it arrives. Later packets do not overtake it.
    pub last_arrival: u64,
    pub connection: Option<Connection>,
}

/// An open connection over which a process forwards requests to a peer.
#[derive(Clone, Debug)]
pub(crate) struct Connection {
    pub id: u64,
    /// The requests that await a response.
    pub pending: Pending<AttemptId>,
}

impl Machine {
    pub fn new(setup: &Setup, id: NodeId) -> Machine {
        Machine {
            process: None,
            runs_event_loop: false,
            replica_records: Vec::new(),
            peers: BTreeMap::new(),
            connections: 0,
            inbox: Vec::new(),
            replies: Vec::new(),
            has_confirmed_map: false,
            next_heartbeat: 0,
            last_view: Rc::default(),
            rng: Stream::new(setup.seed, Purpose::Peers, id.0),
        }
    }

    pub fn process_mut(&mut self) -> Option<&mut Process> {
        self.process.as_mut().map(Rc::make_mut)
    }

    pub fn view(&self) -> &RangesView {
        self.process
            .as_ref()
            .map_or(&self.last_view, |process| process.view())
    }
}

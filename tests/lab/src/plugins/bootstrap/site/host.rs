//! A host's command and data directory, and its process until that runs a node.

use super::server::Server;
use super::{Site, url};
use crate::runner::CheckError;
use raftwerk_core::{ClusterId, Durable, Span, Time};
use raftwerk_node::admission::joining::{
    Assignment, Discovery, DiscoveryRound, JoinDecision, JoinState, is_committed,
};
use raftwerk_node::admission::{
    COPIED, Locations, MoveCheck, MoveVerdict, PeerDiskIds, REMOVED, StartFlags, StartMode,
    StartPlan, UsedIds, dated_cluster_id, initial_log,
};
use raftwerk_wire::ids::NodeId;
use std::collections::BTreeMap;
use std::fmt;

const ROUND_INTERVAL: Span = Span::millis(200);
const RESERVATION_TIMEOUT: Span = Span::millis(2_000);

/// The flags of `raftwerk node`.
#[derive(Clone, Debug, Default)]
pub enum Command {
    #[default]
    Bootstrap,
    Join(String),
}

impl Command {
    pub fn flags(&self) -> StartFlags {
        let mode = match self {
            Command::Bootstrap => StartMode::Bootstrap,
            Command::Join(_) => StartMode::Join,
        };
        StartFlags {
            mode,
            ..StartFlags::default()
        }
    }

    pub fn join(&self) -> Vec<String> {
        match self {
            Command::Bootstrap => Vec::new(),
            Command::Join(url) => vec![url.clone()],
        }
    }
}

/// The files in a data directory.
#[derive(Clone, Default)]
pub struct Directory {
    pub identity: Option<(NodeId, ClusterId)>,
    pub disk: u64,
    pub initial_members: Vec<NodeId>,
    pub log: Durable,
    pub join_state: JoinState,
    pub addresses: BTreeMap<NodeId, String>,
    pub locations: Locations,
    pub peer_disks: PeerDiskIds,
    pub used_ids: UsedIds,
    pub reporters: Vec<NodeId>,
    pub is_removed: bool,
}

impl Directory {
    fn stored_urls(&self) -> Vec<String> {
        self.addresses.values().cloned().collect()
    }

    fn archive(&mut self, token: u64) {
        let cluster = self.identity.map(|(_, cluster)| cluster.to_string());
        let peers = self.stored_urls();
        let archived = std::mem::take(self);
        self.join_state = archived.join_state.after_removal(token, cluster, peers);
    }

    fn initialize(&mut self, assignment: Assignment, disk: u64) {
        let cluster = u128::from_str_radix(&assignment.cluster, 16).expect("the ID is hexadecimal");
        let joins = !assignment.initial_members.contains(&assignment.id);
        self.identity = Some((assignment.id, ClusterId(cluster)));
        self.disk = disk;
        self.log = initial_log(joins, &assignment.initial_members);
        self.initial_members = assignment.initial_members;
        self.addresses = assignment.urls.into_iter().collect();
    }
}

/// The state of a process that has no node ID.
pub struct Search {
    pub discovery: Discovery,
    /// Identifies its latest request for an ID.
    pub request: u64,
    pub next_round: Time,
}

#[derive(Default)]
pub enum Process {
    #[default]
    Down,
    Starting,
    Discovering(Box<Search>),
    CheckingMove(MoveCheck),
    Running(Box<Server>),
}

#[derive(Default)]
pub struct Host {
    pub url: String,
    pub usual_command: Command,
    /// The command of the latest start.
    pub command: Command,
    /// A running node holds the directory instead.
    pub stored: Directory,
    pub process: Process,
    pub paused_at: Option<Time>,
    /// Why the process has exited, or has no ID.
    pub message: Option<String>,
    /// The first cluster of the current disk. Only the checks know this.
    pub cluster: Option<ClusterId>,
    /// The host's node ID was copied from another host. Only the operator knows this.
    pub is_copy: bool,
}

impl Host {
    pub fn as_in_readme(port: usize) -> Host {
        let usual_command = match port {
            0 => Command::Bootstrap,
            _ => Command::Join(url(0)),
        };
        Host {
            url: url(port),
            usual_command,
            ..Host::default()
        }
    }

    pub fn is_responsive(&self) -> bool {
        self.paused_at.is_none() && !matches!(self.process, Process::Down)
    }

    pub fn server(&self) -> Option<&Server> {
        match &self.process {
            Process::Running(server) => Some(server),
            _ => None,
        }
    }

    pub fn server_mut(&mut self) -> Option<&mut Server> {
        match &mut self.process {
            Process::Running(server) => Some(server),
            _ => None,
        }
    }

    pub fn directory(&self) -> &Directory {
        self.server().map_or(&self.stored, |server| &server.dir)
    }

    pub fn stop(&mut self) {
        self.paused_at = None;
        self.message = None;
        if let Process::Running(server) = std::mem::take(&mut self.process) {
            self.stored = server.dir;
        }
    }

    pub fn replace_disk(&mut self) {
        self.stop();
        self.stored = Directory::default();
        self.cluster = None;
    }

    /// What the log or `raftwerk status` tells the operator.
    pub fn advice(&self) -> Option<String> {
        let Some(server) = self.server() else {
            return self.message.clone();
        };
        server.exclusion().or_else(|| server.polling.remedy.clone())
    }

    fn exit(&mut self, message: String) -> Process {
        self.message = Some(message);
        Process::Down
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = if self.is_responsive() { "up" } else { "down" };
        write!(f, "{state} at {} with {:?}", self.url, self.command)?;
        if let Some(status) = self.server().map(Server::status) {
            write!(f, ", node {}, leader {:?}", status.node, status.leader)?;
            for member in status.members {
                let link = if member.connected { "at" } else { "not at" };
                write!(f, ", {} {} {link} {}", member.kind, member.id, member.url)?;
            }
        }
        self.advice()
            .map_or(Ok(()), |advice| write!(f, ": {advice}"))
    }
}

impl Site {
    /// Runs one step of a process. Meanwhile its own address does not respond.
    pub(super) fn run_host(&mut self, index: usize) -> Result<(), CheckError> {
        if !self.hosts[index].is_responsive() {
            return Ok(());
        }
        self.hosts[index].process = match std::mem::take(&mut self.hosts[index].process) {
            Process::Down => Process::Down,
            Process::Starting => self.start_process(index),
            Process::Discovering(search) => self.discover(index, search),
            Process::CheckingMove(check) => self.check_move(index, check),
            Process::Running(mut server) => {
                server.run(self);
                if server.must_restart {
                    self.hosts[index].stored = server.dir;
                    Process::Starting
                } else {
                    Process::Running(server)
                }
            }
        };
        self.check_host(index)
    }

    fn start_process(&mut self, index: usize) -> Process {
        let host = &mut self.hosts[index];
        let flags = host.command.flags();
        let dir = &mut host.stored;
        if flags.rejoins() && dir.is_removed {
            dir.archive(self.rng.bits());
            host.is_copy = false;
            self.counters.add("site.rejoins", 1);
        }
        match (
            flags.plan(dir.identity, &dir.join_state),
            dir.join_state.assignment.clone(),
        ) {
            (Err(err), _) => host.exit(format!("{err:?}")),
            (Ok(StartPlan::Create), _) => {
                let cluster = dated_cluster_id(self.now.0 / 1_000, self.rng.bits());
                self.cluster.get_or_insert(cluster);
                dir.join_state = JoinState::first_node(cluster);
                Process::Starting
            }
            (Ok(StartPlan::Discover), Some(assignment)) => {
                dir.initialize(assignment, self.rng.bits());
                Process::Running(Server::boot(self, index))
            }
            (Ok(StartPlan::Discover), None) => Process::Discovering(Box::new(Search {
                discovery: Discovery {
                    state: dir.join_state.clone(),
                    url: host.url.clone(),
                    join: host.command.join(),
                    ..Discovery::default()
                },
                request: 0,
                next_round: self.now,
            })),
            (Ok(StartPlan::Run(..)), _) if dir.locations.is_copy => {
                self.counters.add("site.copies_stopped", 1);
                host.exit(COPIED.to_string())
            }
            (Ok(StartPlan::Run(id, cluster)), _) => {
                let peers = dir.stored_urls();
                match MoveCheck::new(self.now, (id, cluster), &host.url, &dir.locations, peers) {
                    Some(check) => self.check_move(index, check),
                    None => Process::Running(Server::boot(self, index)),
                }
            }
        }
    }

    fn check_move(&mut self, index: usize, mut check: MoveCheck) -> Process {
        let responses = self.survey(&check.addresses);
        match check.on_round(self.now, &responses) {
            MoveVerdict::Removed(at) if is_committed(&responses[at], &responses[at]) => {
                let host = &mut self.hosts[index];
                if !host.command.flags().rejoins() {
                    return host.exit(REMOVED.to_string());
                }
                let members = responses[at]
                    .members
                    .iter()
                    .map(|member| member.url.clone());
                host.stored
                    .join_state
                    .remember(members.chain(check.addresses).collect());
                host.stored.is_removed = true;
                Process::Starting
            }
            MoveVerdict::Wait | MoveVerdict::Removed(_) => Process::CheckingMove(check),
            MoveVerdict::Moved => {
                self.counters.add("site.moves", 1);
                Process::Running(Server::boot(self, index))
            }
            MoveVerdict::Copy => {
                self.hosts[index].stored.locations.is_copy = true;
                Process::Starting
            }
        }
    }

    fn discover(&mut self, index: usize, mut search: Box<Search>) -> Process {
        if search.discovery.state.assignment.is_some() {
            self.hosts[index].stored.join_state = search.discovery.state;
            return Process::Starting;
        }
        if self.now < search.next_round {
            return Process::Discovering(search);
        }
        search.next_round = self.now + ROUND_INTERVAL;
        let discovery = &mut search.discovery;
        let (mut hosts, members): (Vec<_>, _) = self.responses(&discovery.addresses()).unzip();
        let mut round = DiscoveryRound {
            members,
            ..DiscoveryRound::default()
        };
        for (host, status) in self.follow(&discovery.referrals(&round)) {
            hosts.push(host);
            round.members.push(status);
        }
        self.hosts[index].message = None;
        match discovery.decide(&round, ClusterId(self.rng.bits().into())) {
            JoinDecision::Wait(reason) => self.hosts[index].message = Some(reason),
            JoinDecision::Start(assignment) => discovery.state.assignment = Some(assignment),
            JoinDecision::Refuse(reason) => return self.hosts[index].exit(reason.to_string()),
            JoinDecision::Plan(..) => unreachable!("no node has --expect"),
            JoinDecision::RequestId(candidates) => {
                let leader = candidates
                    .iter()
                    .find_map(|at| self.leader_through(hosts[*at]));
                if let Some(leader) = leader.and_then(|host| self.hosts[host].server_mut()) {
                    search.request = self.rng.bits();
                    search.next_round = self.now + RESERVATION_TIMEOUT;
                    leader.reserve_id(self.now, index, search.request);
                }
            }
        }
        Process::Discovering(search)
    }
}

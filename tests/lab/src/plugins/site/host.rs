//! A host's command and data directory, and its process until that runs a node.

use super::modes::{self, Mode};
use super::server::Server;
use super::{Site, url};
use crate::runner::CheckError;
use raftwerk_core::{ClusterId, Durable, Span, Time};
use raftwerk_node::admission::joining::{
    Assignment, Discovery, DiscoveryRound, JoinDecision, JoinState, check_id, is_committed,
};
use raftwerk_node::admission::{
    CLUSTER_NOT_FOUND, Exclusion, Locations, MoveCheck, MoveVerdict, PeerDiskIds, REMOVED,
    StartFlags, StartMode, StartPlan, UsedIds, Verdicts, dated_cluster_id, initial_log,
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
    /// Only `--data` and `--listen`.
    Restart,
    /// `--join` and `--expect`.
    Expect(Vec<String>),
    /// `--id`, `--cluster` and `--initial-cluster`.
    Initial(NodeId),
    /// `--id`, `--cluster` and `--join`.
    JoinAs(NodeId, String),
}

impl Command {
    pub fn flags(&self) -> StartFlags {
        let (mode, id) = match self {
            Command::Bootstrap => (StartMode::Bootstrap, None),
            Command::Join(_) | Command::Expect(_) => (StartMode::Join, None),
            Command::Restart => (StartMode::Restart, None),
            Command::Initial(id) => (StartMode::InitialCluster, Some(*id)),
            Command::JoinAs(id, _) => (StartMode::Join, Some(*id)),
        };
        StartFlags {
            mode,
            id,
            cluster: id.map(|_| modes::NAMED_CLUSTER),
        }
    }

    pub fn join(&self) -> Vec<String> {
        match self {
            Command::Bootstrap | Command::Restart | Command::Initial(_) => Vec::new(),
            Command::Join(url) | Command::JoinAs(_, url) => vec![url.clone()],
            Command::Expect(urls) => urls.clone(),
        }
    }

    pub fn expect(&self) -> Option<u8> {
        matches!(self, Command::Expect(_)).then_some(modes::INITIAL_MEMBERS as u8)
    }
}

/// What the log or `raftwerk status` tells the operator.
#[derive(Clone, Debug)]
pub enum Advice {
    /// Restart the node with `--join` and a working member's address.
    Join,
    /// Choose between two clusters. Changing to the other one takes a new directory.
    ChooseCluster,
    /// Start the node in a new directory, with `--join` and this address.
    Replace(String),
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
    pub verdicts: Verdicts,
    pub is_removed: bool,
}

impl Directory {
    pub fn stored_urls(&self) -> Vec<String> {
        self.addresses.values().cloned().collect()
    }

    fn archive(&mut self, token: u64) {
        let cluster = self.identity.map(|(_, cluster)| cluster.to_string());
        let peers = self.stored_urls();
        let archived = std::mem::take(self);
        self.join_state = archived.join_state.after_removal(token, cluster, peers);
        if let Some((id, _)) = archived.identity {
            self.join_state.own_addresses = archived.locations.into_own_addresses(id);
        }
    }

    pub fn initialize(&mut self, assignment: Assignment, disk: u64) {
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
    /// Where the current disk last ran a node. Only the checks know this.
    pub last_url: Option<String>,
    /// A neighbor gets writes until it has acknowledged one.
    pub awaits_write: bool,
}

impl Host {
    pub fn new(url: String, usual_command: Command) -> Host {
        Host {
            url,
            usual_command,
            ..Host::default()
        }
    }

    pub fn as_in_readme(port: usize) -> Host {
        Host::new(url(port), Mode::Bootstrap.command(port, 1))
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
        self.last_url = None;
    }

    pub fn advice(&self, now: Time) -> Option<Advice> {
        let server = match &self.process {
            Process::Running(server) => server,
            Process::Discovering(_) if self.message.is_some() => return Some(Advice::Join),
            _ => return None,
        };
        if let Some(Exclusion::Yielded { rival, .. }) = server.exclusion() {
            return Some(Advice::Replace(rival.url));
        }
        let problem = server
            .node
            .admission()
            .problem(now, server.hello.node)
            .or(server.polling.problem.clone())?;
        Some(match problem.kind.as_str() {
            CLUSTER_NOT_FOUND => Advice::Join,
            _ => Advice::ChooseCluster,
        })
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
        let exclusion = self.server().and_then(|server| server.status().exclusion);
        exclusion
            .or(self.message.clone())
            .map_or(Ok(()), |message| write!(f, ": {message}"))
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
        if dir.join_state.token == 0 {
            dir.join_state.token = self.rng.bits();
        }
        match (
            flags.plan(dir.identity, &dir.join_state),
            dir.join_state.assignment.clone(),
        ) {
            (Err(err), _) => host.exit(format!("{err:?}")),
            (Ok(StartPlan::Create), _) => {
                let cluster = dated_cluster_id(self.now.0 / 1_000, self.rng.bits());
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
                    expect: host.command.expect(),
                    ..Discovery::default()
                },
                request: 0,
                next_round: self.now,
            })),
            (Ok(StartPlan::Run(id, _)), _) if dir.identity.is_none() => {
                self.start_with_id(index, id)
            }
            (Ok(StartPlan::Run(..)), _)
                if dir.locations.is_copy && !dir.locations.is_original_address(&host.url) =>
            {
                self.counters.add("site.copies_stopped", 1);
                host.exit("it is a copy".to_string())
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

    /// The first start of a node with `--id`.
    fn start_with_id(&mut self, index: usize, id: NodeId) -> Process {
        let join = self.hosts[index].command.join();
        let response = self.survey(&join).pop();
        let host = &mut self.hosts[index];
        let assignment = match response {
            None if join.is_empty() => modes::initial_assignment(id),
            None => return Process::Starting,
            Some(status) => match check_id(id, &host.url, &status) {
                Ok(()) => Assignment::new(id, &status),
                Err(err) => return host.exit(err.to_string()),
            },
        };
        host.stored.initialize(assignment, self.rng.bits());
        Process::Running(Server::boot(self, index))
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
        for url in discovery.join.iter().filter(|url| **url != discovery.url) {
            match self.host_at(url).map(|host| &self.hosts[host].process) {
                Some(Process::Running(_)) => {}
                Some(Process::Discovering(other)) => {
                    round.unassigned.push(other.discovery.published_state())
                }
                _ => round.unreachable.push(url.clone()),
            }
        }
        for (host, status) in self.follow(&discovery.referrals(&round)) {
            hosts.push(host);
            round.members.push(status);
        }
        self.hosts[index].message = None;
        match discovery.decide(&round, ClusterId(self.rng.bits().into())) {
            JoinDecision::Wait(reason) => self.hosts[index].message = Some(reason),
            JoinDecision::Start(assignment) => discovery.state.assignment = Some(assignment),
            JoinDecision::Refuse(reason) => return self.hosts[index].exit(reason.to_string()),
            JoinDecision::Plan(plan, _) => {
                discovery.state.plan = plan;
                self.hosts[index].stored.join_state = discovery.state.clone();
            }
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

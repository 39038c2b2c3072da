//! A host's command, data directory and process.

use super::Site;
use super::modes::{self, Mode};
use super::names::{Lookups, Naming};
use super::process::Task;
use super::server::Server;
use super::tls::Tls;
use crate::runner::CheckError;
use raftwerk_core::{ClusterId, Durable, Time};
use raftwerk_node::admission::joining::{Assignment, Discovery, JoinState};
use raftwerk_node::admission::node_key::Keyring;
use raftwerk_node::admission::{
    CLUSTER_NOT_FOUND, Exclusion, Locations, PeerDiskIds, StartFlags, StartMode, UsedIds, Verdicts,
    initial_log,
};
use raftwerk_wire::ids::NodeId;
use std::collections::BTreeMap;
use std::fmt;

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
    pub join_state: Option<JoinState>,
    pub addresses: BTreeMap<NodeId, String>,
    pub locations: Locations,
    pub peer_disks: PeerDiskIds,
    pub used_ids: UsedIds,
    pub reporters: Vec<NodeId>,
    pub verdicts: Verdicts,
    pub keyring: Option<Keyring>,
    pub absent: Vec<NodeId>,
    pub is_removed: bool,
    pub is_archive_scheduled: bool,
}

impl Directory {
    pub fn stored_urls(&self) -> Vec<String> {
        self.addresses.values().cloned().collect()
    }

    pub fn archive(&mut self, token: u64) {
        let cluster = self.identity.map(|(_, cluster)| cluster.to_string());
        let peers = self.stored_urls();
        let archived = std::mem::take(self);
        let mut state = archived
            .join_state
            .unwrap_or_default()
            .after_removal(token, cluster, peers);
        if let Some((id, _)) = archived.identity {
            state.own_addresses = archived.locations.into_own_addresses(id);
        }
        self.join_state = Some(state);
    }

    pub fn initialize(&mut self, assignment: Assignment, disk: u64) {
        let cluster = u128::from_str_radix(&assignment.cluster, 16).expect("the ID is hexadecimal");
        let joins = !assignment.initial_members.contains(&assignment.id);
        self.identity = Some((assignment.id, ClusterId(cluster)));
        self.disk = disk;
        self.absent = assignment.absent;
        self.log = initial_log(joins, &assignment.initial_members);
        self.initial_members = assignment.initial_members;
        self.addresses = assignment.urls.into_iter().collect();
    }
}

#[derive(Default)]
pub enum Process {
    #[default]
    Down,
    Starting,
    Running(Box<Server>),
}

#[derive(Default)]
pub struct Host {
    pub url: String,
    pub usual_command: Command,
    /// The command of the latest start.
    pub command: Command,
    pub tls: Tls,
    /// A running node holds the directory instead.
    pub stored: Directory,
    pub process: Process,
    /// The process's lifecycle, once it has begun.
    pub task: Option<Task>,
    /// What the process shows to others while it has no node ID.
    pub discovery: Option<Discovery>,
    pub lookups: Lookups,
    pub paused_at: Option<Time>,
    /// Why the process has exited, or the last line that its lifecycle has logged.
    pub message: Option<String>,
    /// The first cluster of the current disk. Only the checks know this.
    pub cluster: Option<ClusterId>,
    /// The host's node ID was copied from another host. Only the operator knows this.
    pub is_copy: bool,
    /// Where the current disk last ran a node. Only the checks know this.
    pub last_url: Option<String>,
    /// The current disk has run a member at another address. Only the checks know this.
    pub has_moved: bool,
    /// A neighbor gets writes until it has acknowledged one.
    pub awaits_write: bool,
    /// Its directory at earlier moments.
    pub images: Vec<Directory>,
}

impl Host {
    pub fn new(url: String, usual_command: Command) -> Host {
        Host {
            url,
            usual_command,
            ..Host::default()
        }
    }

    pub fn as_in_readme(port: usize, naming: Naming) -> Host {
        Host::new(naming.url(port), Mode::Bootstrap.command(port, 1, naming))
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

    pub fn directory_mut(&mut self) -> &mut Directory {
        match &mut self.process {
            Process::Running(server) => &mut server.dir,
            _ => &mut self.stored,
        }
    }

    pub fn stop(&mut self) {
        self.task = None;
        self.discovery = None;
        self.lookups.clear();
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
        self.has_moved = false;
    }

    pub fn advice(&self, now: Time) -> Option<Advice> {
        let server = match &self.process {
            Process::Running(server) => server,
            _ if self.discovery.is_some() && self.message.is_some() => return Some(Advice::Join),
            _ => return None,
        };
        if let Some(Exclusion::Yielded { rival, .. }) = server.exclusion() {
            return Some(Advice::Replace(rival.url));
        }
        let problem = server
            .node
            .admission()
            .problem(now, server.hello.node)
            .or(server.problem.clone())?;
        Some(match problem.kind.as_str() {
            CLUSTER_NOT_FOUND => Advice::Join,
            _ => Advice::ChooseCluster,
        })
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
        if let Some(server) = self.server().filter(|server| server.members.is_none()) {
            write!(f, ", dials {:?}", server.dir.addresses)?;
        }
        let exclusion = self.server().and_then(|server| server.status().exclusion);
        exclusion
            .or(self.message.clone())
            .map_or(Ok(()), |message| write!(f, ": {message}"))
    }
}

impl Site {
    /// Runs one step of a process. While its node runs, its own address does not respond.
    pub(super) fn run_host(&mut self, index: usize) -> Result<(), CheckError> {
        if !self.hosts[index].is_responsive() {
            return Ok(());
        }
        let mut process = std::mem::take(&mut self.hosts[index].process);
        if let Process::Running(server) = &mut process {
            server.run(self);
        }
        self.hosts[index].process = process;
        self.poll_lifecycle(index);
        self.check_host(index)
    }
}

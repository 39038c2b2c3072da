//! The event loop of a running node.

use super::host::Directory;
use super::links::Links;
use super::proofs::{self, Protection};
use super::requests::Response;
use super::tls::Tls;
use super::{STEP, Site};
use raftwerk_core::{
    Config, Entry, EntryBody, Message, Output as RaftOutput, Raft, Span, Time, View,
};
use raftwerk_kv::{Command, CommandResult, Request, Store};
use raftwerk_node::admission::lifecycle::driver::AddError;
use raftwerk_node::admission::node_key::NodeKeys;
use raftwerk_node::admission::{Admission, Exclusion, KnownAddresses, Origin, StartState, UsedIds};
use raftwerk_node::forward::RetryWindow;
use raftwerk_node::freshness::enabling_revision;
use raftwerk_node::node::{
    self, Attempt, AttemptId, AttemptResult, Call, Environment, Input, MAIN, NodeConfig, Output,
    ReplicaOutput, ReplicaWork,
};
use raftwerk_node::placement::{PlacementConfig, Timing};
use raftwerk_node::settings::Settings;
use raftwerk_node::{
    Node, Replica, ReplicaInput, ReplicaOptions, ReplicaRequest, Reply, WriteOutcome,
};
use raftwerk_wire::client::health::HealthProblem;
use raftwerk_wire::client::{MemberStatus, Status};
use raftwerk_wire::frame::{PeerHello, initial_members_checksum};
use raftwerk_wire::ids::NodeId;
use std::collections::BTreeSet;

/// The server's placement timing, except that it promotes and removes nodes sooner.
const TIMING: Timing = Timing {
    round: Span::millis(250),
    report_lifetime: Span::millis(1_000),
    stable_after: Span::millis(1_000),
    dead_after: Span::millis(3_000),
    stalled_after: Some(Span::millis(1_000)),
    return_after: Span::millis(1_000),
    retry: Span::millis(5_000),
    leave: Span::millis(30_000),
    leave_blocked: Span::millis(5_000),
};

/// A process, by its host's index and its boot ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessId {
    pub host: usize,
    pub boot: u64,
}

/// Who waits for a reply.
#[derive(Debug)]
pub enum Caller {
    Nobody,
    Client {
        key: u64,
    },
    Forwarder(ProcessId, AttemptId),
    /// Gets this ID, unless a concurrent change of the settings wins.
    Newcomer(NodeId, Response<Option<NodeId>>),
    Applicant(NodeId, String, Response<Result<(), AddError>>),
    Probe(Response<bool>),
}

impl node::Caller for Caller {
    fn is_abandoned(&self, _: Time) -> bool {
        false
    }
}

/// What a process has received from its peers since its last step.
pub enum Packet {
    Raft(Message),
    Forward(ProcessId, Attempt),
    Reply(AttemptId, Reply),
}

struct Surroundings<'a> {
    id: NodeId,
    links: &'a Links,
    dir: &'a Directory,
}

impl Environment for Surroundings<'_> {
    fn is_reachable(&self, node: NodeId) -> bool {
        self.links.connection(node).is_some()
    }

    fn replacement_of(&self, node: NodeId) -> Option<NodeId> {
        self.dir.locations.replacement_of(node, self.id)
    }

    fn used_ids(&self) -> UsedIds {
        self.dir.used_ids.clone()
    }
}

impl raftwerk_node::Host for Surroundings<'_> {
    type Reader = ();

    fn is_disk_full(&self) -> bool {
        false
    }

    fn is_used(&self, id: NodeId) -> bool {
        self.dir.used_ids.contains(id.0)
    }
}

pub struct Server {
    pub id: ProcessId,
    pub hello: PeerHello,
    pub node: Node<Caller>,
    pub dir: Directory,
    pub links: Links,
    /// The addresses besides those of the links and of former members.
    pub known: KnownAddresses,
    /// What its lifecycle reports.
    pub problem: Option<HealthProblem>,
    pub started_at: Time,
    last_step: Time,
    /// The newest committed members that this run has seen.
    pub members: Option<BTreeSet<NodeId>>,
    /// Client writes that the checks have yet to see, as (revision, key).
    pub acknowledged: Vec<(u64, u64)>,
    pub has_seen_leader: bool,
    pub keys: NodeKeys,
    pub tls: Tls,
    pub is_new: bool,
    /// Its flags, its log or a peer say that nodes need a proof.
    pub knows_protection: bool,
    inbox: Vec<Packet>,
}

impl Site {
    /// A process that has not exited, even if it is paused.
    pub(super) fn process(&mut self, id: ProcessId) -> Option<&mut Server> {
        self.hosts[id.host]
            .server_mut()
            .filter(|server| server.id == id)
    }

    fn send(&mut self, to: Option<ProcessId>, packet: Packet) {
        if let Some(server) = to.and_then(|to| self.process(to)) {
            server.inbox.push(packet);
        }
    }
}

impl Server {
    pub fn boot(site: &mut Site, index: usize) -> Box<Server> {
        site.note_address(index);
        let host = &mut site.hosts[index];
        host.last_url = Some(host.url.clone());
        let mut dir = std::mem::take(&mut host.stored);
        let (id, cluster) = dir.identity.expect("the directory is initialized");
        let boot = site.rng.bits();
        let hello = PeerHello {
            cluster,
            node: id,
            boot,
            disk: dir.disk,
            to: id,
            initial_members_checksum: initial_members_checksum(dir.initial_members.iter().copied()),
            url: host.url.clone(),
        };
        let join_state = dir.join_state.clone().unwrap_or_default();
        dir.locations
            .on_start(&hello, &join_state.own_addresses, site.now.0 / 1_000);
        let created_cluster = join_state.has_created(cluster);
        if created_cluster && site.cluster != Some(cluster) && site.released.contains(&host.url) {
            site.deliberate.insert(cluster);
        }
        let mut admission = Admission::new(
            dir.peer_disks.clone(),
            dir.reporters.clone(),
            dir.is_removed,
        )
        .with_verdicts(dir.verdicts.clone());
        admission.origin = Origin {
            flags: host.command.flags(),
            cluster: cluster.to_string(),
            created_cluster,
            url: host.url.clone(),
        };
        admission.newer_logs.clone_from(&dir.locations.newer_logs);
        let start = StartState::of(id, &dir.initial_members, &dir.log);
        admission.start(site.now, &start);
        let mut present = BTreeSet::from_iter(dir.addresses.keys().copied());
        present.retain(|peer| !(start.is_joining() && dir.absent.contains(peer)));
        let mut keys = NodeKeys::new(&hello, dir.keyring.clone(), present, proofs::seed(boot));
        let tls = host.tls;
        if tls != Tls::Only {
            keys.start(&start);
        }
        let enables_authentication = |entry: &Entry| matches!(&entry.body, EntryBody::Command(command) if enabling_revision(command).is_some());
        let knows_protection = site.security.protection == Protection::Certificates
            || dir.log.entries.iter().any(enables_authentication);
        let placement = PlacementConfig {
            id,
            self_healing: created_cluster,
            min_nodes: host.command.expect().map(usize::from),
            keeps_size: site.keeps_size,
            timing: TIMING,
            ..PlacementConfig::default()
        };
        let mut node = Node::new(NodeConfig {
            placement,
            admission,
            ..NodeConfig::default()
        });

        let mut config = Config::server(id.main_replica(), cluster, boot);
        // Heartbeats are most of a run's cost.
        config.timing.heartbeat = Span::millis(150);
        let mut raft = Raft::boot(config, dir.log.clone(), site.now).expect("the log is intact");
        raft.set_adaptive_timeouts(true);
        let known = KnownAddresses {
            seeds: [host.command.join(), join_state.addresses()].concat(),
            ..KnownAddresses::default()
        };
        let options = ReplicaOptions {
            node: id,
            ..ReplicaOptions::server()
        };
        let mut replica = Replica::new(raft, Store::new(), options);
        replica.track_settings();
        node.handle(site.now, Input::Start(MAIN, replica.into()));

        site.log(&format!(
            "  host {index} runs node {id} of {cluster} at {}",
            hello.url
        ));
        let mut server = Box::new(Server {
            id: ProcessId { host: index, boot },
            hello,
            node,
            dir,
            links: Links::default(),
            known,
            problem: None,
            started_at: site.now,
            last_step: site.now,
            members: None,
            acknowledged: Vec::new(),
            has_seen_leader: false,
            is_new: start.is_new,
            keys,
            tls,
            knows_protection,
            inbox: Vec::new(),
        });
        server.store_keys();
        for (peer, url) in server.dir.addresses.clone() {
            server.add_peer(peer, &url);
        }
        server
    }

    pub fn raft(&self) -> &Raft {
        self.node[MAIN].raft()
    }

    pub fn view(&self) -> View<'_> {
        self.raft().view()
    }

    pub fn leads(&self) -> bool {
        self.view().leader() == Some(self.view().id())
    }

    pub fn settings(&self) -> &Settings {
        self.node[MAIN]
            .settings()
            .expect("`main` tracks the settings")
    }

    pub fn exclusion(&self) -> Option<Exclusion> {
        self.node.admission().exclusion(String::new)
    }

    /// The response to `GET /v1/cluster`, with the fields that other nodes read.
    pub fn status(&self) -> Status {
        let view = self.view();
        let members = view.membership().map(|membership| &membership.members);
        let describe = |replica| {
            let id = NodeId::of_main_replica(replica);
            let is_local = id == self.hello.node;
            let is_voter = members.is_some_and(|members| members.is_voter(replica));
            MemberStatus {
                id,
                url: match is_local {
                    true => self.hello.url.clone(),
                    false => self.links.url(id).unwrap_or_default(),
                },
                kind: if is_voter { "voter" } else { "learner" }.to_string(),
                connected: is_local || self.links.connection(id).is_some(),
                level: (is_local || self.dir.peer_disks.contains_key(&id)).into(),
                ..MemberStatus::default()
            }
        };
        Status {
            members: members
                .iter()
                .flat_map(|members| members.all())
                .map(describe)
                .collect(),
            cluster: self.node.admission().origin.cluster.clone(),
            node: self.hello.node,
            initial_members: self.dir.initial_members.clone(),
            leader: view.leader().map(NodeId::of_main_replica),
            term: view.term().0,
            commit: view.commit().0,
            last: view.last().index.0,
            used_ids: self.dir.used_ids.0.clone(),
            removed: self.node.admission().is_removed(),
            exclusion: self.exclusion().map(|reason| reason.to_string()),
            self_healing: self.settings().ranges.self_healing,
            ..Status::default()
        }
    }

    pub fn write(&mut self, now: Time, command: Command, caller: Caller) {
        let request = ReplicaRequest::Write(Request::from(command).encode().into());
        let call = Call::new(MAIN, request, RetryWindow::Election);
        self.node.handle(now, Input::Call(call, caller));
    }

    pub fn input(&mut self, now: Time, input: ReplicaInput) {
        self.node.handle(now, Input::Replica(MAIN, input));
    }

    pub fn run(&mut self, site: &mut Site) {
        let now = site.now;
        let pause = now.since(self.last_step + STEP);
        self.last_step = now;
        if pause > Span(0) {
            self.input(now, ReplicaInput::Resumed(pause));
        }
        self.maintain_links(site);
        for packet in std::mem::take(&mut self.inbox) {
            match packet {
                Packet::Raft(message) => self.input(now, ReplicaInput::Message(message)),
                Packet::Forward(from, attempt) => {
                    let call = Call::direct(MAIN, attempt.request);
                    self.node
                        .handle(now, Input::Call(call, Caller::Forwarder(from, attempt.id)));
                }
                Packet::Reply(attempt, reply) => {
                    let caller = self.node.complete(attempt, AttemptResult::Replied(&reply));
                    self.reply(site, caller, reply);
                }
            }
        }
        if now >= self.node[MAIN].timer() {
            self.input(now, ReplicaInput::Deadline);
        }
        self.run_node(site);
        while self.run_replica(site) {}
        self.has_seen_leader |= self.view().leader().is_some();
        if self.leads() && self.tls != Tls::Only {
            self.keys.ensure_key(self.members.as_ref());
            self.store_keys();
        }
        self.look_for_peers(site);
    }

    fn parts(&mut self) -> (&mut Node<Caller>, Surroundings<'_>) {
        let surroundings = Surroundings {
            id: self.hello.node,
            links: &self.links,
            dir: &self.dir,
        };
        (&mut self.node, surroundings)
    }

    fn run_node(&mut self, site: &mut Site) {
        let (node, surroundings) = self.parts();
        node.advance(site.now, &surroundings);
        while let Some(output) = self.node.poll() {
            match output {
                Output::Forward(attempt) => site.send(
                    self.links.connection(attempt.node),
                    Packet::Forward(self.id, attempt),
                ),
                Output::MembersChanged(Caller::Applicant(id, url, response), outcome) => {
                    response.replace(Some(self.finish_addition(id, &url, &outcome)));
                }
                Output::DataLossDetected => {
                    self.dir.reporters = self.node.admission().data_loss_reporters();
                    self.links.kept = None;
                    site.counters.add("site.nodes_yielded", 1);
                    site.log(&format!("  host {} stops serving", self.id.host));
                }
                Output::VerdictsChanged => {
                    self.dir.verdicts = self.node.admission().verdicts().clone()
                }
                Output::NewerLog(newer) => {
                    self.dir.locations.on_newer_log(newer);
                    site.counters.add("site.newer_logs", 1);
                }
                Output::Removed(is_removed) => self.dir.is_removed = is_removed,
                Output::Peers(peers) => self.serve_only(site, peers),
                Output::Info(message) => site.log(&format!("  host {}: {message}", self.id.host)),
                _ => {}
            }
        }
    }

    fn step(&mut self, now: Time, work: ReplicaWork) -> bool {
        let (node, mut surroundings) = self.parts();
        node.step(now, MAIN, work, &mut surroundings)
    }

    /// Returns whether the replica has written to its log, and so has more to do.
    fn run_replica(&mut self, site: &mut Site) -> bool {
        let now = site.now;
        while self.step(now, ReplicaWork::Queued) {}
        self.step(now, ReplicaWork::Flush);
        let mut written = None;
        loop {
            let (node, mut surroundings) = self.parts();
            let Some(output) = node.poll_replica(now, MAIN, &mut surroundings) else {
                break;
            };
            let main = &self.node[MAIN];
            match output {
                ReplicaOutput::Raft(RaftOutput::Write(write)) => {
                    self.dir.log.perform(&write);
                    written = Some(write.seq);
                }
                ReplicaOutput::Raft(RaftOutput::Send(message)) => {
                    let peer = NodeId::of_main_replica(message.to);
                    let to = self.links.connection(peer);
                    site.send(to, Packet::Raft(message));
                }
                ReplicaOutput::Raft(RaftOutput::Apply { from, to }) => {
                    for entry in main.raft().entries(from, to) {
                        if let EntryBody::Membership(members) = &entry.body {
                            let ids = members.all().into_iter().map(NodeId::of_main_replica);
                            let ids = self.members.insert(ids.collect());
                            self.dir.used_ids.add(ids.iter().map(|id| [id.0, id.0]));
                        }
                    }
                }
                ReplicaOutput::Drained if main.applicable() > main.applied() => {
                    self.step(now, ReplicaWork::Apply(main.applicable()));
                }
                ReplicaOutput::Reply(caller, reply) => self.reply(site, caller, reply),
                _ => {}
            }
        }
        if let Some(seq) = written {
            self.input(now, ReplicaInput::Persisted(seq));
        }
        written.is_some()
    }

    fn reply(&mut self, site: &mut Site, caller: Option<Caller>, reply: Reply) {
        if let Some(Caller::Forwarder(process, attempt)) = caller {
            return site.send(Some(process), Packet::Reply(attempt, reply));
        }
        if let Some(Caller::Probe(response)) = &caller {
            response.replace(Some(matches!(reply, Reply::Read(Ok(_)))));
        }
        let Reply::Write(WriteOutcome::Applied(write)) = reply else {
            return;
        };
        match (caller, write.result) {
            (Some(Caller::Client { key }), CommandResult::Put { revision, .. }) => {
                self.acknowledged.push((revision, key))
            }
            (Some(Caller::Newcomer(id, response)), CommandResult::Compared { succeeded, .. }) => {
                response.replace(Some(succeeded.then_some(id)));
            }
            _ => {}
        }
    }
}

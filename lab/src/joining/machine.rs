//! A machine with its disk, and how its node gets an identity: from flags, by founding a cluster, or
//! from a cluster that exists.

use super::node::{Caller, Node, Notes};
use super::{FOUNDERS, MACHINES, Storm};
use raftwerk_core::{ClusterId, Durable};
use raftwerk_kv::Command;
use raftwerk_node::Request;
use raftwerk_node::admission::joining::{Assignment, Decision, Record, Search, Survey, check_id};
use raftwerk_node::admission::{Disks, first_log};
use raftwerk_node::node::MAIN;
use raftwerk_node::settings::Settings;
use raftwerk_wire::client::Status;

/// The cluster that flags name.
const CLUSTER: ClusterId = ClusterId(7);

/// What a node is started with.
#[derive(Clone, Copy)]
pub(super) enum Flags {
    /// `--id` and `--initial-cluster`.
    Founder(u64),
    /// `--id` and `--join`.
    Join(u64),
    /// `--join` with all machines, and `--expect`.
    Expect(u8),
}

pub(super) struct Machine {
    pub flags: Flags,
    /// The feature level of its program.
    pub level: u8,
    pub disk: Disk,
    pub process: Process,
}

/// What outlives a crash.
#[derive(Default)]
pub(super) struct Disk {
    record: Option<Record>,
    pub identity: Option<Identity>,
    pub log: Durable,
    /// The level of the entries in the log.
    pub layout: u8,
    pub met: Disks,
    pub notes: Notes,
}

#[derive(Clone)]
pub(super) struct Identity {
    pub id: u64,
    pub cluster: ClusterId,
    pub disk: u64,
    pub founders: Vec<u64>,
    pub joins: bool,
}

pub(super) enum Process {
    Down,
    Searching(Box<Round>),
    Running(Box<Node>),
}

/// A search and its current round. One machine is read in each tick, so answers are old when they are
/// used.
pub(super) struct Round {
    search: Search,
    survey: Survey,
    /// The machine of each member in the survey.
    sources: Vec<usize>,
    unread: usize,
}

impl Machine {
    pub fn new(flags: Flags, level: u8) -> Machine {
        Machine {
            flags,
            level,
            disk: Disk::default(),
            process: Process::Down,
        }
    }

    /// The id of its node, if it has one yet.
    pub fn id(&self) -> Option<u64> {
        match self.flags {
            Flags::Founder(id) | Flags::Join(id) => Some(id),
            Flags::Expect(_) => self.disk.identity.as_ref().map(|identity| identity.id),
        }
    }

    pub fn node(&mut self) -> Option<&mut Node> {
        match &mut self.process {
            Process::Running(node) => Some(node),
            _ => None,
        }
    }
}

impl Storm {
    /// Starts the process of a machine. It may end at once, or after one step towards an identity.
    pub(super) fn start(&mut self, at: usize) {
        let machine = &self.machines[at];
        match (machine.flags, &machine.disk) {
            (Flags::Expect(_), disk) if disk.notes.removed => self.set_aside(at),
            (_, disk) if disk.identity.is_some() => self.boot(at),
            (Flags::Founder(id), _) => self.begin(at, id, CLUSTER, FOUNDERS.to_vec(), false),
            (Flags::Join(id), _) => {
                let seed = self.any_machine();
                if let Some(status) = self.status(at, seed)
                    && check_id(id, "", &status).is_ok()
                {
                    self.begin(at, id, CLUSTER, status.founders, true);
                }
            }
            (Flags::Expect(expect), _) => self.start_search(at, expect),
        }
    }

    /// A node without `--id` was removed, and begins again.
    pub(super) fn set_aside(&mut self, at: usize) {
        self.crash(at);
        let record = Some(Record {
            token: self.luck.bits(),
            was_member: true,
            ..Record::default()
        });
        self.machines[at].disk = Disk {
            record,
            ..Disk::default()
        };
    }

    /// Writes the identity and the first log, and boots.
    fn begin(&mut self, at: usize, id: u64, cluster: ClusterId, founders: Vec<u64>, joins: bool) {
        let machine = &mut self.machines[at];
        machine.disk.log = first_log(joins, &founders);
        let identity = machine.disk.identity.insert(Identity {
            id,
            cluster,
            disk: self.luck.bits(),
            founders,
            joins,
        });
        self.judge
            .identity(identity, matches!(machine.flags, Flags::Expect(_)));
        self.boot(at);
    }

    fn start_search(&mut self, at: usize, expect: u8) {
        let new = Record {
            token: self.luck.bits(),
            ..Record::default()
        };
        let machine = &mut self.machines[at];
        let record = machine.disk.record.get_or_insert(new).clone();
        if let Some(assignment) = record.assignment {
            let cluster = u128::from_str_radix(&assignment.cluster, 16).expect("a node wrote it");
            let (id, founders) = (assignment.id, assignment.founders);
            let joins = !founders.contains(&id);
            return self.begin(at, id, ClusterId(cluster), founders, joins);
        }
        machine.process = Process::Searching(Box::new(Round {
            search: Search {
                record,
                expect: Some(expect),
                ..Search::default()
            },
            survey: Survey::default(),
            sources: Vec::new(),
            unread: MACHINES,
        }));
    }

    fn round(&mut self, at: usize) -> Option<&mut Round> {
        match &mut self.machines[at].process {
            Process::Searching(round) => Some(round),
            _ => None,
        }
    }

    /// What machine `at` reads at another one, if a node runs there and can be reached.
    pub(super) fn status(&mut self, at: usize, other: usize) -> Option<Status> {
        let reached = !self.cuts.contains(&(at, other));
        Some(self.machines[other].node().filter(|_| reached)?.status())
    }

    /// One tick of a node without an id: it reads one more machine, or decides.
    pub(super) fn search(&mut self, at: usize) -> Option<()> {
        let Some(other) = self.round(at)?.unread.checked_sub(1) else {
            return self.decide(at);
        };
        let reached = !self.cuts.contains(&(at, other));
        let newcomer = self
            .round(other)
            .filter(|_| reached)
            .map(|round| round.search.shown());
        let status = self.status(at, other);
        let round = self.round(at)?;
        round.unread = other;
        match (newcomer, status) {
            (Some(newcomer), _) => round.survey.newcomers.push(newcomer),
            (_, Some(status)) => {
                round.survey.members.push(status);
                round.sources.push(other);
            }
            _ => round.survey.silent.push(String::new()),
        }
        Some(())
    }

    fn decide(&mut self, at: usize) -> Option<()> {
        let drawn = ClusterId(self.luck.bits().into());
        let round = self.round(at)?;
        round.unread = MACHINES;
        let survey = std::mem::take(&mut round.survey);
        let sources = std::mem::take(&mut round.sources);
        let token = round.search.record.token;
        match round.search.decide(&survey, drawn) {
            Decision::Wait(_) => Some(()),
            Decision::Plan(plan, _) => self.write_record(at, |record| record.plan = plan),
            Decision::Start(assignment) => self.assign(at, token, assignment),
            Decision::AskForId(members) => {
                let member = members[self.luck.below(members.len() as u64) as usize];
                self.reserve_id((at, token), sources[member], &survey.members[member])
            }
        }
    }

    /// The member `asked` proposes an id, after a linearizable read. If another one comes first, the write fails.
    fn reserve_id(
        &mut self,
        (at, token): (usize, u64),
        asked: usize,
        status: &Status,
    ) -> Option<()> {
        let is_fresh =
            |node: &&mut Node| node.process[MAIN].applied().0 == self.judge.log.len() as u64;
        let node = self.machines[asked].node().filter(is_fresh)?;
        let mut settings = Settings::of(node.process[MAIN].store());
        let members = node.status().members.into_iter().map(|member| member.id);
        settings.last_id = node.host.used.clone().next_free(members, settings.last_id);
        let command = Command::SetSettings {
            expect: settings.revision,
            value: serde_json::to_vec(&settings).expect("plain data").into(),
        };
        let write = Request::Write(raftwerk_kv::Request::from(command).encode().into());
        let caller = Caller::Search(at, token, Assignment::new(settings.last_id, status));
        self.ask_leader(write, caller)
    }

    /// The search with this token has found its id, unless it has ended.
    pub(super) fn assign(&mut self, at: usize, token: u64, assignment: Assignment) -> Option<()> {
        self.round(at)
            .filter(|round| round.search.record.token == token)?;
        self.write_record(at, |record| record.assignment = Some(assignment))?;
        self.start(at);
        Some(())
    }

    /// Changes the record of a search. `None`: the node has crashed before or after the write.
    fn write_record(&mut self, at: usize, change: impl FnOnce(&mut Record)) -> Option<()> {
        self.crashes_at_record(at);
        let record = &mut self.round(at)?.search.record;
        change(record);
        self.machines[at].disk.record = Some(record.clone());
        (!self.crashes_at_record(at)).then_some(())
    }
}

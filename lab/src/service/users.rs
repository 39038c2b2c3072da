//! An administrator who takes the rights of a user away and gives them back, while that user writes
//! and watches through any node.
//!
//! As in the server, a node authorizes a write by its local settings. Either the leader confirms their
//! revision, or the node does a linearizable read first. Watch events use the settings at hand.
//! The judge only counts: the administrator grants everything in each
//! odd revision of the settings, and revokes something that is needed in each even one.

use super::requests::{Asked, Client, Requests, Response};
use crate::linear::UNRECORDED;
use raftwerk_core::ReadPath;
use raftwerk_kv::{Command, Keys, Store};
use raftwerk_node::access::{Access, Caller, Change, Permission, Permissions, ROOT, Secret};
use raftwerk_node::forward::{Effect, RetryWindow};
use raftwerk_node::settings::Settings;
use raftwerk_node::{Request, Subject};
use raftwerk_sim::{Purpose, Stream, World};
use raftwerk_wire::access::{AccessError, Right};

const USER: &str = "ada";
const ROLE: &str = "shop";

/// What the user of a run went through.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct UserCounts {
    pub written: u64,
    pub denied: u64,
    /// Watches that were ended for lack of rights.
    pub watches_ended: u64,
}

/// See the module. The user writes one key, and the value is the number of the write.
#[derive(Clone, Debug)]
pub(super) struct Users {
    pub counts: UserCounts,
    /// For each committed change of the settings, the revision of the store at that moment.
    changes: Vec<u64>,
    /// For each write, the revision of the settings that was committed when it was sent.
    writes: Vec<u64>,
    /// The newest entry that any node has applied.
    applied: u64,
    next_change: u64,
    next_write: u64,
    draw: Stream,
}

impl Users {
    pub fn new(seed: u64) -> Users {
        Users {
            counts: UserCounts::default(),
            changes: Vec::new(),
            writes: Vec::new(),
            applied: 0,
            // They use up events, which the rare races of leases need. So most seeds have no users.
            next_change: if seed % 8 == 5 { 0 } else { u64::MAX },
            next_write: 0,
            draw: Stream::new(seed, Purpose::Course, 24),
        }
    }

    /// Now and then, the administrator or the user sends a request to any node.
    pub fn look(&mut self, world: &mut World, requests: &mut Requests) {
        if world.now() >= self.next_change {
            self.next_change = world.now() + self.draw.within(20_000, 600_000);
            let node = self.draw.within(1, world.setup().nodes);
            if let Some(store) = world.store(node) {
                let request = write(self.change(Settings::of(store)));
                ask(world, requests, Client::NoReply, node, request);
            }
        }
        if world.now() >= self.next_write && !self.changes.is_empty() {
            self.next_write = world.now() + self.draw.within(1_000, 100_000);
            let node = self.draw.within(1, world.setup().nodes);
            let (path, subject) = (Some(ReadPath::Follower), Subject::Store);
            let (client, read) = (
                Client::User(self.writes.len()),
                Request::Read { path, subject },
            );
            if self.draw.below(2) == 0 || self.write_without_read(world, requests, node).is_none() {
                ask(world, requests, client, node, read);
            }
            self.writes.push(self.revision());
        }
    }

    /// Sends the next write to any leader, if a node's possibly stale settings allow it.
    fn write_without_read(
        &mut self,
        world: &mut World,
        requests: &mut Requests,
        node: u64,
    ) -> Option<()> {
        let (put, store) = (
            Command::put(key(), self.writes.len().to_string()),
            world.store(node)?,
        );
        may(world, node, |rights| rights.command(&put, store)).then_some(())?;
        let leaders = Vec::from_iter(world.leaders());
        let leader = leaders.get(self.draw.below(leaders.len().max(1) as u64) as usize)?;
        let asked = Asked {
            client: Client::NoReply,
            node: leader.0,
            request: write(put),
            effect: Effect::Once,
            patience: RetryWindow::Short,
            give_up: u64::MAX,
            settings: Some(world.settings_of(node)?.revision),
        };
        requests.ask(world, asked).then_some(())
    }

    /// The command that makes the next revision of these settings. It fails if they are outdated.
    fn change(&mut self, mut settings: Settings) -> Command {
        let changes = if is_granted(settings.revision + 1) {
            grants().to_vec()
        } else {
            vec![revocations()[self.draw.below(4) as usize].clone()]
        };
        for change in changes {
            // Most grants are still in force, and some of those are refused.
            let _ = settings.access.change(change);
        }
        let value = serde_json::to_vec(&settings).expect("all keys are texts or numbers");
        Command::SetSettings {
            expect: settings.revision,
            value: value.into(),
        }
    }

    /// The read before a write has ended. Its node now checks the write, and passes it on.
    pub fn responded(
        &mut self,
        world: &mut World,
        requests: &mut Requests,
        number: usize,
        response: &Response,
    ) {
        let Response::Served(node, _, store) = response else {
            return;
        };
        // A node that has restarted since has lost the request.
        if world.store(*node).map(Store::applied) < Some(store.applied()) {
            return;
        }
        let (put, sent) = (Command::put(key(), number.to_string()), self.writes[number]);
        if may(world, *node, |rights| rights.command(&put, store)) {
            return ask(world, requests, Client::NoReply, *node, write(put));
        }
        self.counts.denied += 1;
        if is_granted(sent) && sent == self.revision() {
            world.report_history(format!(
                "S{node} denies a write, although revision {sent} of the settings allows it"
            ));
        }
    }

    /// A node has applied a command, and has this store now.
    pub fn applied(&mut self, world: &mut World, entry: &[u8], store: &Store) {
        if store.applied() <= self.applied {
            return;
        }
        self.applied = store.applied();
        if Settings::revision_in(store) > self.revision() {
            self.changes.push(store.revision());
        }
        if let Ok(request) = raftwerk_kv::Request::decode(entry)
            && let Command::Put { key: own, value } = request.command
            && *own == *key().as_bytes()
            // After healing, the world writes words into some keys.
            && let Ok(number) = String::from_utf8_lossy(&value).parse::<usize>()
        {
            self.counts.written += 1;
            let sent = self.writes[number];
            if !is_granted(sent) && sent == self.revision() {
                world.report_history(format!(
                    "a write is executed, although revision {sent} of the settings had revoked its \
                     right before it was sent"
                ));
            }
        }
    }

    /// Whether a node lets the watch of the user go on.
    pub fn may_watch(&mut self, world: &mut World, node: u64, keys: &Keys) -> bool {
        let may_read = may(world, node, |rights| rights.keys(Right::Read, keys));
        self.counts.watches_ended += u64::from(!may_read);
        may_read
    }

    /// The user gets the events of a revision from a node with this store.
    pub fn check_events(&self, revision: u64, store: &Store) -> Result<(), String> {
        let then = self.changes.partition_point(|at| *at < revision) as u64;
        if then > 0 && !is_granted(then) && then == Settings::revision_in(store) {
            return Err(format!(
                "returns revision {revision}, after its right was revoked"
            ));
        }
        Ok(())
    }

    /// The newest committed revision of the settings.
    fn revision(&self) -> u64 {
        self.changes.len() as u64
    }
}

fn is_granted(revision: u64) -> bool {
    revision % 2 == 1
}

/// Enables users, and lets the user read and write all keys.
fn grants() -> [Change; 7] {
    let everything = Permission {
        key: vec![0],
        end: vec![0],
        right: Right::ReadWrite,
    };
    [
        Change::AddUser(ROOT.into(), None),
        Change::GrantRole(ROOT.into(), ROOT.into()),
        Change::Enable(Secret::default()),
        Change::AddUser(USER.into(), None),
        Change::AddRole(ROLE.into()),
        Change::GrantRole(USER.into(), ROLE.into()),
        Change::Permit(ROLE.into(), everything),
    ]
}

fn revocations() -> [Change; 4] {
    [
        Change::DeleteUser(USER.into()),
        Change::DeleteRole(ROLE.into()),
        Change::RevokeRole(USER.into(), ROLE.into()),
        Change::Forbid(ROLE.into(), vec![0], vec![0]),
    ]
}

/// Whether the user passes a check by the settings of a running node.
fn may(world: &World, node: u64, check: impl Fn(Permissions) -> Result<(), AccessError>) -> bool {
    let access: &Access = &world.settings_of(node).expect("it runs").access;
    let since = access.users.get(USER).map_or(0, |user| user.since);
    let rights = access.permissions(&Caller::User(USER.into(), since));
    rights.and_then(check).is_ok()
}

fn ask(world: &mut World, requests: &mut Requests, client: Client, node: u64, request: Request) {
    let asked = Asked {
        client,
        node,
        effect: match request {
            Request::Read { .. } => Effect::None,
            _ => Effect::Once,
        },
        request,
        patience: RetryWindow::Election,
        give_up: u64::MAX,
        settings: None,
    };
    requests.ask(world, asked);
}

fn write(command: Command) -> Request {
    Request::Write(raftwerk_kv::Request::from(command).encode().into())
}

fn key() -> String {
    format!("{UNRECORDED}guarded")
}

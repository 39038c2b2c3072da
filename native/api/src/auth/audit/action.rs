//! Describes requests for the audit log, in the same words for every API.

use super::AuditLog;
use raftwerk_kv::{Keys, Operation, Transaction};
use raftwerk_node::access::{Access, Change};
use raftwerk_wire::client::{ChangeRequest, MemberChange};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::observe::Chaos;
use raftwerk_wire::peer_url::hide_login;
use raftwerk_wire::ranges::RangeChange;

/// A longer name or key is cut.
const QUOTED_CHARS: usize = 512;

/// One thing that a request asks for.
pub(crate) struct Action {
    pub(super) text: String,
    /// Whether it changes keys, so that its result has a revision.
    pub(super) is_write: bool,
    /// The key that it writes, or the start of the keys.
    pub(super) key: Option<String>,
    /// In a transaction, the result of the condition under which it is executed.
    pub(super) branch: Option<bool>,
}

impl Action {
    /// An administrative action.
    pub fn new(text: impl Into<String>) -> Action {
        Action {
            text: text.into(),
            is_write: false,
            key: None,
            branch: None,
        }
    }

    pub fn write(text: String, key: Option<&[u8]>) -> Action {
        Action {
            is_write: true,
            key: key.map(field),
            ..Action::new(text)
        }
    }

    pub fn backup() -> Action {
        Action::new("download a backup")
    }

    pub fn compact(revision: Option<u64>) -> Action {
        Action::new(match revision {
            Some(revision) => format!("compact up to revision {revision}"),
            None => "compact".to_string(),
        })
    }

    /// The node does not know the lease's keys, so any of them may have an audited prefix.
    pub fn revoke_lease(lease: i64) -> Action {
        Action::write(format!("revoke lease {lease}"), None)
    }

    pub fn transfer(to: Option<NodeId>) -> Action {
        Action::new(match to {
            Some(node) => format!("transfer the leadership to node {node}"),
            None => "transfer the leadership".to_string(),
        })
    }

    pub fn alarm(verb: &str, alarm: &str) -> Action {
        Action::new(format!("{verb} the alarm {}", quoted(alarm)))
    }

    pub fn ranges(change: &RangeChange) -> Action {
        Action::new(match change {
            RangeChange::Add { name, from, to } => {
                format!(
                    "add range {} for the keys {}..{}",
                    quoted(name),
                    quoted(from),
                    quoted(to)
                )
            }
            RangeChange::Move { name, from, to } => {
                format!("move range {} from node {from} to node {to}", quoted(name))
            }
            RangeChange::Drain { node } => format!("drain node {node}"),
            RangeChange::Undrain { node } => format!("undrain node {node}"),
            RangeChange::Split { name, new, .. } => {
                format!("split range {} off range {}", quoted(new), quoted(name))
            }
            RangeChange::Merge { name, into } => {
                format!("merge range {} into range {}", quoted(name), quoted(into))
            }
            RangeChange::Remove { name } => format!("remove range {}", quoted(name)),
            RangeChange::Abort {} => "abort the key migration".to_string(),
        })
    }

    pub fn fault(fault: &Chaos) -> Action {
        Action::new(format!("inject the fault {}", quoted(format!("{fault:?}"))))
    }

    pub fn access(access: &Access, change: &Change) -> Action {
        // An unknown name with a colon may be NAME:PASSWORD.
        let user_name = |user: &String| match user.split_once(':') {
            Some((name, _)) if !access.users.contains_key(user) => quoted(format!("{name}:...")),
            _ => quoted(user),
        };
        Action::new(match change {
            Change::Enable(_) => "enable authentication".to_string(),
            Change::Disable => "disable authentication".to_string(),
            Change::AddUser(user, _) => format!("add user {}", user_name(user)),
            Change::SetPassword(user, _) => format!("set the password of user {}", user_name(user)),
            Change::DeleteUser(user) => format!("delete user {}", user_name(user)),
            Change::GrantRole(user, role) => {
                format!("grant role {} to user {}", quoted(role), user_name(user))
            }
            Change::RevokeRole(user, role) => {
                format!("revoke role {} from user {}", quoted(role), user_name(user))
            }
            Change::AddRole(role) => format!("add role {}", quoted(role)),
            Change::DeleteRole(role) => format!("delete role {}", quoted(role)),
            Change::GrantPermission(role, permission) => format!(
                "permit role {} to {} {}",
                quoted(role),
                permission.right.name(),
                interval(&permission.key, &permission.end)
            ),
            Change::RevokePermission(role, key, end) => {
                format!("forbid role {} {}", quoted(role), interval(key, end))
            }
            Change::LimitBytes(prefix, Some(bytes)) => {
                format!("limit the prefix {} to {bytes} bytes", quoted(prefix))
            }
            Change::LimitBytes(prefix, None) => {
                format!("remove the byte limit of the prefix {}", quoted(prefix))
            }
            Change::LimitWatches(role, Some(watches)) => {
                format!("limit role {} to {watches} watches", quoted(role))
            }
            Change::LimitWatches(role, None) => {
                format!("remove the watch limit of role {}", quoted(role))
            }
        })
    }

    pub fn access_file(is_dry_run: bool) -> Action {
        let verb = if is_dry_run { "preview" } else { "apply" };
        Action::new(format!("{verb} a file of users and roles"))
    }

    pub fn members(request: &ChangeRequest) -> Action {
        let text = match &request.change {
            MemberChange::Add { id, url } => {
                format!("add member {id} at {}", quoted(hide_login(url)))
            }
            MemberChange::Promote { id } => format!("promote member {id}"),
            MemberChange::Demote { id } => format!("demote member {id}"),
            MemberChange::Remove { id } => format!("remove member {id}"),
            MemberChange::Replace { id, by } => format!("replace member {id} with member {by}"),
        };
        Action::new(text + if request.force { " by force" } else { "" })
    }
}

/// The writes that touch an audited prefix.
impl AuditLog {
    pub fn put(&self, key: &[u8]) -> Option<Action> {
        self.covers(&Keys::One(key.into()))
            .then(|| Action::write(format!("put {}", quoted(key)), Some(key)))
    }

    pub fn delete(&self, keys: &Keys) -> Option<Action> {
        let (Keys::One(start) | Keys::From(start) | Keys::Between(start, _)) = keys;
        self.covers(keys)
            .then(|| Action::write(format!("delete {}", describe(keys)), Some(&start[..])))
    }

    pub fn transaction(&self, transaction: &Transaction) -> Vec<Action> {
        let mut actions = Vec::new();
        for (succeeded, operations) in [(true, &transaction.success), (false, &transaction.failure)]
        {
            let first = actions.len();
            self.add_writes(operations, "", &mut actions);
            for action in &mut actions[first..] {
                action.branch = Some(succeeded);
            }
        }
        actions
    }

    fn add_writes(&self, operations: &[Operation], note: &str, actions: &mut Vec<Action>) {
        for operation in operations {
            let write = match operation {
                Operation::Range(_) => None,
                Operation::Put(put) => self.put(&put.key),
                Operation::Delete { keys, .. } => self.delete(keys),
                Operation::Transaction(nested) => {
                    for branch in [&nested.success, &nested.failure] {
                        self.add_writes(branch, " (under a nested condition)", actions);
                    }
                    None
                }
            };
            actions.extend(write.map(|write| Action {
                text: write.text + note,
                ..write
            }));
        }
    }
}

/// Describes the keys of a permission. As in etcd, a single zero byte is an unbounded end.
fn interval(key: &[u8], end: &[u8]) -> String {
    describe(&match end {
        [] => Keys::One(key.into()),
        [0] => Keys::From(key.into()),
        _ => Keys::Between(key.into(), end.into()),
    })
}

fn describe(keys: &Keys) -> String {
    match keys {
        Keys::One(key) => quoted(&key[..]),
        Keys::From(first) if matches!(first[..], [] | [0]) => "all keys".to_string(),
        Keys::From(first) => format!("all keys from {}", quoted(&first[..])),
        Keys::Between(first, _) if *keys == Keys::prefix(first) => {
            format!("the prefix {}", quoted(&first[..]))
        }
        Keys::Between(first, end) => {
            format!("the keys {}..{}", quoted(&first[..]), quoted(&end[..]))
        }
    }
}

/// A client's text as the value of a JSON field.
pub(super) fn field(text: &[u8]) -> String {
    String::from_utf8_lossy(text)
        .chars()
        .take(QUOTED_CHARS)
        .collect()
}

/// Quotes a client's text, so that it cannot pose as another part of the line.
pub(crate) fn quoted(text: impl AsRef<[u8]>) -> String {
    let mut escaped = text.as_ref().utf8_chunks().flat_map(|chunk| {
        let invalid = chunk.invalid().escape_ascii().map(char::from);
        chunk.valid().escape_debug().chain(invalid)
    });
    let head = String::from_iter(escaped.by_ref().take(QUOTED_CHARS));
    let rest = escaped.next().map_or("", |_| "...");
    format!("\"{head}{rest}\"")
}

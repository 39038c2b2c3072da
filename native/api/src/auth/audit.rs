//! The audit log: who requested a change, from where, and with which result.
//!
//! ```text
//! audit: user "root" at 10.0.0.7:50312: grant role "shop" to user "ada": ok
//! audit: user "ada" at 10.0.0.8:41770: put "shop/open": ok at revision 42
//! ```
//!
//! It records requests and not log entries, because only the node that a client contacts knows the
//! client. `http::audit` and `etcd::audit` open an [`Entry`] for each request of interest. The entry
//! is written when it is dropped, so a request whose client disconnects is recorded too.
//!
//! A line never includes a value, a password or an error's text, which may quote the request.

mod action;
#[cfg(test)]
mod tests;

pub(crate) use action::{Action, quoted};

use parking_lot::Mutex;
use raftwerk_kv::Keys;
use raftwerk_net::rejections::RejectionLog;
use raftwerk_net::tls::Remote;
use raftwerk_node::access::{Access, Caller};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Instant;
use tracing::{info, warn};

/// A transaction continues on another line after this many bytes, because the log cuts long lines.
const ACTIONS_BYTES: usize = 2_000;

/// The name with which the console's sign-out page replaces the browser's cached password.
const SIGNED_OUT: &str = "(signed out)";

/// A node's audit log.
#[derive(Default)]
pub(crate) struct AuditLog {
    /// `--audit-prefixes`.
    prefixes: Vec<Keys>,
    /// A rejected request changes nothing, so a client can repeat it at any rate.
    rejections: Mutex<RejectionLog>,
}

impl AuditLog {
    pub fn new(prefixes: &[String]) -> AuditLog {
        let keys = |prefix: &String| Keys::prefix(prefix.trim().as_bytes());
        AuditLog {
            prefixes: prefixes.iter().map(keys).collect(),
            rejections: Mutex::default(),
        }
    }

    /// Whether any writes are logged.
    pub fn has_prefixes(&self) -> bool {
        !self.prefixes.is_empty()
    }

    /// Whether writes to any of these keys are logged.
    pub fn covers(&self, keys: &Keys) -> bool {
        let mut prefixes = self.prefixes.iter();
        prefixes.any(|prefix| prefix.overlap(keys).is_some())
    }

    /// Opens the entry of a request. It writes nothing unless it has actions.
    pub fn open(self: &Arc<Self>, caller: &Caller, remote: &Remote, actions: Vec<Action>) -> Entry {
        let name = match caller {
            // A joining node's certificate counts as the user `root`.
            _ if remote.is_node => "a node".to_string(),
            Caller::User(name, _) => format!("user {}", quoted(name)),
            Caller::Anonymous => "anonymous".to_string(),
            Caller::Supervisor => "raftwerk play".to_string(),
        };
        Entry {
            log: Arc::clone(self),
            name,
            address: remote.address,
            state: Mutex::new(State {
                actions,
                ..State::default()
            }),
        }
    }
}

/// How a request has ended.
#[derive(Default)]
pub(crate) enum Outcome {
    /// It may or may not have taken effect.
    #[default]
    Unknown,
    Done,
    /// It had no effect. The text is its HTTP or gRPC status.
    Rejected(String),
}

/// The record of one request.
pub(crate) struct Entry {
    log: Arc<AuditLog>,
    name: String,
    address: SocketAddr,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    actions: Vec<Action>,
    outcome: Outcome,
    revision: Option<u64>,
    range: Option<String>,
}

impl Entry {
    /// Replaces the actions, once the request's body is parsed.
    pub fn set_actions(&self, actions: Vec<Action>) {
        self.state.lock().actions = actions;
    }

    /// Drops the actions of the branch that a transaction has not taken.
    pub fn keep_branch(&self, succeeded: bool) {
        let actions = &mut self.state.lock().actions;
        actions.retain(|action| action.branch != Some(!succeeded));
    }

    pub fn set_outcome(&self, outcome: Outcome) {
        self.state.lock().outcome = outcome;
    }

    pub fn set_revision(&self, revision: u64) {
        self.state.lock().revision = Some(revision);
    }

    /// Names the range that served the request. Each range counts its own revisions.
    pub fn set_range(&self, name: &[u8]) {
        self.state.lock().range = Some(quoted(name));
    }

    /// Takes the lines to log.
    fn take_lines(&mut self) -> Vec<String> {
        let state = std::mem::take(self.state.get_mut());
        let has_writes = state.actions.iter().any(|action| action.is_write);
        let result = match (&state.outcome, state.revision) {
            (Outcome::Unknown, _) => "outcome unknown".to_string(),
            (Outcome::Done, Some(revision)) if has_writes => format!("ok at revision {revision}"),
            (Outcome::Done, _) => "ok".to_string(),
            (Outcome::Rejected(status), _) => format!("rejected ({status})"),
        };
        let range = state.range.map(|name| format!(" in range {name}"));
        let range = range.unwrap_or_default();
        let Entry { name, address, .. } = &*self;
        let mut lines = Vec::new();
        for actions in join(state.actions) {
            let mut line = format!("audit: {name} at {address}: {actions}{range}: {result}");
            if matches!(state.outcome, Outcome::Rejected(_)) {
                // The client's port is left out, because each attempt may have another.
                let attempt = format!("{name} {actions} {result}");
                let Some(note) = admit(&self.log.rejections, address.ip(), &attempt) else {
                    continue;
                };
                line.push_str(&note);
            }
            lines.push(line);
        }
        lines
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        for line in self.take_lines() {
            info!("{line}");
        }
    }
}

/// Joins actions into lists that each fit on a line.
fn join(actions: Vec<Action>) -> Vec<String> {
    let mut lists = Vec::<String>::new();
    for Action { text, .. } in actions {
        match lists.last_mut() {
            Some(list) if list.len() < ACTIONS_BYTES => list.extend([", ", &text]),
            _ => lists.push(text),
        }
    }
    lists
}

/// Decides whether a rejection is logged. If so, returns the note about those that were not.
fn admit(log: &Mutex<RejectionLog>, from: IpAddr, attempt: &str) -> Option<String> {
    Some(match log.lock().admit(from, attempt, Instant::now())? {
        0 => String::new(),
        skipped => format!("; earlier attempts not logged: {skipped}"),
    })
}

/// Logs failed logins at a bounded rate.
#[derive(Default)]
pub(crate) struct FailedLogins(Mutex<RejectionLog>);

impl FailedLogins {
    pub fn record(&self, access: &Access, name: &str, from: IpAddr) {
        if let Some(line) = self.line(access, name, from) {
            warn!("{line}");
        }
    }

    fn line(&self, access: &Access, name: &str, from: IpAddr) -> Option<String> {
        let name = match name {
            _ if access.users.contains_key(name) => format!("user {}", quoted(name)),
            SIGNED_OUT => return None,
            // People type their password into the name field.
            _ => "an unknown user".to_string(),
        };
        let note = admit(&self.0, from, &name)?;
        Some(format!("audit: {name} at {from}: log in: failed{note}"))
    }
}

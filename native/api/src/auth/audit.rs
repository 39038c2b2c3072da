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
mod logins;
#[cfg(test)]
mod tests;

pub(crate) use action::{Action, quoted};
pub(crate) use logins::Logins;

use parking_lot::Mutex;
use raftwerk_kv::Keys;
use raftwerk_net::rejections::RejectionLog;
use raftwerk_net::tls::Remote;
use raftwerk_node::access::Caller;
use serde::Serialize;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Instant;
use tracing::info;

/// The `tracing` target of audit lines, which no log level filters.
///
/// Besides its message, an event has `fields`, the text of a JSON object. If it has `reserved = true`,
/// it is an administrator's change or a first login, for which the log keeps room.
pub const TARGET: &str = "raftwerk_audit";

/// The audit lines that could not be written. Process-wide, like the log.
static LOST_LINES: AtomicU64 = AtomicU64::new(0);

/// Counts an audit line that could not be written.
pub fn record_lost_line() {
    LOST_LINES.fetch_add(1, Relaxed);
}

/// The audit lines that this process has lost.
pub fn lost_lines() -> u64 {
    LOST_LINES.load(Relaxed)
}

/// A transaction continues on another line after this many bytes, because the log cuts long lines.
const ACTIONS_BYTES: usize = 2_000;

/// A node's audit log.
#[derive(Default)]
pub(crate) struct AuditLog {
    /// `--audit-prefixes`.
    prefixes: Vec<Keys>,
    /// A rejected request changes nothing, so a client can repeat it at any rate.
    rejected_writes: Mutex<RejectionLog>,
    /// The same for administration. It is separate, so that rejected writes cannot use it up.
    rejected_changes: Mutex<RejectionLog>,
}

impl AuditLog {
    pub fn new(prefixes: &[String]) -> AuditLog {
        let keys = |prefix: &String| Keys::prefix(prefix.trim().as_bytes());
        AuditLog {
            prefixes: prefixes.iter().map(keys).collect(),
            ..AuditLog::default()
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
            Caller::User(name, ..) => format!("user {}", quoted(name)),
            Caller::Anonymous => "anonymous".to_string(),
            Caller::Supervisor => "raftwerk play".to_string(),
        };
        Entry {
            log: Arc::clone(self),
            name,
            user: match caller {
                Caller::User(name, ..) if !remote.is_node => Some(name.clone()),
                _ => None,
            },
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
    user: Option<String>,
    address: SocketAddr,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    actions: Vec<Action>,
    outcome: Outcome,
    revision: Option<u64>,
    range: Option<Vec<u8>>,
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
        self.state.lock().range = Some(name.to_vec());
    }

    /// Takes the lines to log.
    fn take_lines(&mut self) -> Vec<Line> {
        let state = std::mem::take(self.state.get_mut());
        let has_writes = state.actions.iter().any(|action| action.is_write);
        let revision = state
            .revision
            .filter(|_| has_writes && matches!(state.outcome, Outcome::Done));
        let (result, ending) = match (&state.outcome, revision) {
            (Outcome::Unknown, _) => ("unknown", "outcome unknown".to_string()),
            (Outcome::Done, Some(revision)) => ("ok", format!("ok at revision {revision}")),
            (Outcome::Done, None) => ("ok", "ok".to_string()),
            (Outcome::Rejected(status), _) => ("rejected", format!("rejected ({status})")),
        };
        let is_rejected = matches!(state.outcome, Outcome::Rejected(_));
        let range = state.range.as_deref();
        let place = range.map_or_default(|name| format!(" in range {}", quoted(name)));
        let Entry {
            log, name, address, ..
        } = &*self;
        let rejections = if has_writes {
            &log.rejected_writes
        } else {
            &log.rejected_changes
        };
        let mut lines = Vec::new();
        for (actions, mut keys) in join(state.actions) {
            let mut message = format!("audit: {name} at {address}: {actions}{place}: {ending}");
            if is_rejected {
                // The client's port is left out, because each attempt may have another.
                let attempt = format!("{name} {actions} {ending}");
                let Some(note) = admit(rejections, address.ip(), &attempt) else {
                    continue;
                };
                message.push_str(&note);
            }
            let fields = Fields {
                user: self.user.as_deref(),
                address: address.ip(),
                key: if keys.len() == 1 { keys.pop() } else { None },
                keys,
                range: range.map(action::field),
                revision,
                result,
            };
            lines.push(Line {
                message,
                fields: fields.json(),
                is_reserved: !has_writes && !is_rejected,
            });
        }
        lines
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.take_lines().iter().for_each(Line::log);
    }
}

/// An event for [`TARGET`].
struct Line {
    message: String,
    fields: String,
    is_reserved: bool,
}

impl Line {
    fn log(&self) {
        info!(target: TARGET, fields = self.fields, reserved = self.is_reserved, "{}", self.message);
    }
}

/// What a JSON log shows besides the message.
#[derive(Serialize)]
struct Fields<'a> {
    user: Option<&'a str>,
    address: IpAddr,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    /// Replaces `key` if the line has several.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    keys: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    range: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    revision: Option<u64>,
    result: &'static str,
}

impl Fields<'_> {
    fn json(&self) -> String {
        serde_json::to_string(self).expect("strings and numbers always serialize")
    }
}

/// Joins actions into lists that each fit on a line. Each comes with its keys.
fn join(actions: Vec<Action>) -> Vec<(String, Vec<String>)> {
    let mut lists = Vec::<(String, Vec<String>)>::new();
    for Action { text, key, .. } in actions {
        match lists.last_mut() {
            Some((list, keys)) if list.len() < ACTIONS_BYTES => {
                list.extend([", ", &text]);
                keys.extend(key);
            }
            _ => lists.push((text, Vec::from_iter(key))),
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

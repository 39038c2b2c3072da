//! The error kinds of the client API, and what each implies about the request.
//!
//! A [`Problem`] carries its kind as an HTTP status and a name. Receivers convert the pair to an
//! [`ErrorKind`] and act only on that, because the human-readable text may change.

use crate::access::{AccessError, MAX_NAME_BYTES};
use crate::client::Problem;
use raftwerk_kv::MAX_KEY_BYTES;

macro_rules! kinds {
    ($($kind:ident = $status:literal $name:literal: $meaning:literal,)*) => {
        /// Why a request failed. A few kinds share a name, and differ in their status.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum ErrorKind {
            $(#[doc = $meaning] $kind,)*
            /// An unknown error with this status, from a newer version or a proxy.
            Unrecognized(u16),
        }

        impl ErrorKind {
            /// All kinds that this version sends.
            pub const ALL: &[ErrorKind] = &[$(ErrorKind::$kind),*];

            /// Its HTTP status.
            #[must_use]
            pub fn status(self) -> u16 {
                match self {
                    $(ErrorKind::$kind => $status,)*
                    ErrorKind::Unrecognized(status) => status,
                }
            }

            /// The cause and remedy, as shown in the error reference.
            #[must_use]
            pub fn description(self) -> &'static str {
                match self {
                    $(ErrorKind::$kind => $meaning,)*
                    ErrorKind::Unrecognized(_) => "An error from a newer version or a proxy.",
                }
            }

            /// Its name in a [`Problem`].
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $(ErrorKind::$kind => $name,)*
                    ErrorKind::Unrecognized(_) => "http",
                }
            }
        }
    };
}

kinds! {
    BadRequest = 400 "bad_request":
        "The request is not valid HTTP. Over HTTP/2, this includes an invalid `:authority`.",
    BadHost = 400 "bad_host": "An HTTP/1.1 request must have exactly one `Host` header.",
    BadKey = 400 "bad_key": "The key is empty, too long or incorrectly encoded.",
    BadParameter = 400 "bad_parameter":
        "A parameter or header is missing, unknown, repeated, malformed or too long.",
    BadCondition = 400 "bad_condition": "A conditional header is malformed or unsupported.",
    BadLease = 400 "bad_lease": "The lease ID or TTL is invalid.",
    BadTxn = 400 "bad_txn": "The body is not a valid transaction.",
    BadSession = 400 "bad_session": "The session ID or sequence number is invalid.",
    BadChange = 400 "bad_change": "The body is not a valid membership, range or access change.",
    BadTransfer = 400 "bad_transfer": "The body is not a valid leadership transfer.",
    BadFault = 400 "bad_fault": "The body is not a valid fault.",
    BadBackup = 400 "bad_backup": "The body is not a valid backup chunk.",
    BadNode = 400 "bad_node": "A node ID must be between 1 and 2^53 - 1.",
    BadUrl = 400 "bad_url":
        "A node URL must have the form `http://host:port` or `https://host:port`.",
    BadMembers = 400 "bad_members":
        "The resulting membership would be invalid, for example with no voters.",
    FutureRevision = 400 "future_revision": "The requested revision does not exist yet.",
    BrokenBody = 400 "broken_body":
        "The connection closed before the body was complete. Resend the request.",
    WrongNode = 400 "wrong_node":
        "The request is for another node. Send it there, or add `everywhere` for a fault.",
    UnknownNode = 400 "unknown_node": "The fault refers to a node that does not exist.",
    NotHere = 400 "not_here": "Only `raftwerk play` can freeze, thaw or restart a process, or crash one of its own nodes.",
    Inapplicable = 400 "not_possible":
        "The node or mode is not available, for example `read=lease` without `--lease-reads`.",
    NotVoter = 400 "not_voter": "A learner cannot become the leader. Promote it first.",
    UnreadableEvent = 400 "answer_too_large":
        "An event in a multi-range watch is too large or cannot be decoded.",
    Unauthenticated = 401 "unauthenticated": "Credentials are missing, invalid or expired.",
    Denied = 403 "denied": "The user lacks the required permission.",
    ForeignHost = 403 "foreign_host":
        "The `Host` header is not allowed. Use an IP address, or add the name to \
         `--allowed-hosts`.",
    ForeignOrigin = 403 "foreign_origin": "A web page from this origin may not use this route.",
    Forbidden = 403 "forbidden":
        "`raftwerk play` only: equivalent to `foreign_host` or `foreign_origin`.",
    NodesOnly = 403 "nodes_only": "The route is reserved for peers.",
    ChaosDisabled = 403 "chaos_disabled": "Fault injection requires `--enable-chaos`.",
    NotFound = 404 "not_found": "The key does not exist.",
    NoSuchPath = 404 "no_such_path": "The route does not exist.",
    NoSuchNode = 404 "no_such_node": "The node does not exist.",
    NoSuchRange = 404 "no_such_range": "The range does not exist.",
    UnknownMember = 404 "unknown_member": "The node is not a cluster member.",
    UnknownLease = 404 "unknown_lease":
        "The lease expired, was revoked or never existed. If the request selects a range, \
         that applies only to this range. This is final, and its keys are deleted. Grant a new lease.",
    NoSuchSession = 404 "unknown_session": "The session is already closed or was evicted.",
    WrongMethod = 405 "wrong_method":
        "The route does not support this method. See the `Allow` header.",
    SlowBody = 408 "slow_body": "The body stalled for 15 minutes, or arrived too slowly for an overloaded node.",
    UnknownSession = 409 "unknown_session":
        "The session was closed or evicted, so open a new one. An earlier attempt may have been \
         applied.",
    StaleSequence = 409 "stale_sequence":
        "The session has processed a later sequence number. An earlier attempt may have been \
         applied.",
    NotPossible = 409 "not_possible":
        "The current state does not allow the change, for example removing the only voter.",
    NoLongerVoter = 409 "not_voter":
        "The target was demoted or removed during the leadership transfer.",
    AcrossRanges = 409 "across_ranges":
        "The request needs a single revision but spans several ranges. Select one range.",
    WrongRange = 409 "wrong_range":
        "The keys or the lease belong to another range. Select the one in the `range` field. If it is absent, \
         the keys have migrated out of the selected range.",
    ChangePending = 409 "change_pending":
        "Another membership change is in progress. Wait for it to complete.",
    SilentMember = 409 "silent_member":
        "The learner is not responding to the leader. Start it first.",
    NotCaughtUp = 409 "not_caught_up": "The learner did not catch up in time.",
    CalledOff = 409 "called_off":
        "The learner was demoted or removed before its promotion completed.",
    TooOld = 409 "too_old":
        "A member's version does not support the request. Upgrade it.",
    IdInUse = 409 "id_in_use": "Another member has this ID. Choose an unused ID.",
    IdUsed = 409 "id_used": "A former member had this ID. Choose an ID that was never used.",
    UrlInUse = 409 "url_in_use":
        "Another member has this URL. Remove that member first, or choose another URL.",
    NoLivingMajority = 409 "no_living_majority":
        "The change would lose quorum. Start the listed nodes, or override with `force`.",
    Refused = 409 "refused":
        "`raftwerk play` only: the fault does not apply to the node's current state.",
    OtherCluster = 409 "other_cluster":
        "The cluster ID differs from `Raftwerk-Cluster`. List your keys again, and treat your \
         leases as expired.",
    OverLimit = 409 "over_limit":
        "The byte limit of a prefix or the watch limit of a role is reached. Delete keys, close \
         watches, or raise the limit.",
    NotEmpty = 409 "not_empty":
        "A full restore requires an empty cluster with no ranges other than those in the backup.",
    Compacted = 410 "compacted": "The revision has been compacted. Read the current state instead.",
    PreconditionFailed = 412 "precondition_failed":
        "The condition was not met. The `revision` field has the key's current revision.",
    TooLarge = 413 "too_large":
        "The value or transaction exceeds its size limit, another body exceeds its limit, or the users and roles would fill the cluster settings.",
    UriTooLong = 414 "uri_too_long":
        "The URL exceeds 64 KiB. Two 16 KiB keys can reach this once percent-encoded.",
    NotLeader = 421 "not_leader":
        "A forwarded request reached a node that is not the leader. Used only between nodes.",
    WebsocketNeeded = 426 "websocket_needed": "The route requires a WebSocket upgrade.",
    HeadTooLarge = 431 "head_too_large":
        "The request exceeds 100 headers or 64 KiB of headers. HTTP/2 has only the size limit, \
         and closes the connection instead.",
    Internal = 500 "internal": "Internal error. Please report it as a bug.",
    Failed = 500 "failed": "`raftwerk play` only: a node process failed to start or exit.",
    AnswerTooLarge = 502 "answer_too_large":
        "The response is too large to forward. Send the request to the leader.",
    NotEverywhere = 502 "not_everywhere":
        "Some nodes did not inject the fault. `detail` lists them.",
    RelayFailed = 502 "unreachable": "The observed node is unreachable.",
    RefusedByNode = 502 "refused": "`raftwerk play` only: the node rejected the fault.",
    NoAnswer = 502 "no_answer": "`raftwerk play` only: the node did not respond.",
    Unreachable = 503 "unreachable": "The selected node is unreachable.",
    NoLeader = 503 "no_leader": "The leader is unknown or unreachable.",
    LeaderLost = 503 "leader_lost": "The leader changed during the request.",
    Lost = 503 "lost": "A new leader overwrote the log entry before it was committed.",
    Transferring = 503 "transferring": "Leadership is being transferred.",
    OldMap = 503 "old_map":
        "The request was routed with an outdated range map, for example during a split or merge.",
    StaleSettings = 503 "stale_settings":
        "Permissions or a lease's keys changed during the request. Nodes normally retry this.",
    NoMajority = 503 "no_majority": "A quorum did not confirm the read in time.",
    NotReady = 503 "not_ready": "The leader was just elected, or the node has not caught up.",
    NoTarget = 503 "no_target": "No other voter is available for a leadership transfer.",
    TimeLimit = 503 "time_limit": "The leadership transfer timed out.",
    Suspect = 503 "suspect": "The transfer target is recovering from log corruption.",
    Overloaded = 503 "overloaded": "The node has reached a resource limit. Retry with backoff.",
    Damaged = 503 "damaged": "The write was corrupted in the node's memory.",
    Starting = 503 "starting": "The node has not yet learned the commit index.",
    Unhealthy = 503 "unhealthy": "The node is overloaded, blocked on disk I/O, or stopped.",
    NoSpace = 503 "no_space":
        "The leader's disk, a node's memory or `--quota-bytes` is exhausted. Free space before \
         retrying.",
    Corrupt = 503 "corrupt": "The CORRUPT alarm is active. Writes fail until it is disarmed.",
    Diverged = 503 "diverged":
        "The node's replica differs from the majority, so it serves no data. Use another node.",
    Restoring = 503 "restoring":
        "A restore or range recovery is in progress. If it was interrupted, rerun the restore or \
         cancel it with `raftwerk restore --abort`; rerun a range recovery with `--from` and its \
         saved file.",
    Fenced = 503 "fenced": "The node has stopped after a fatal error. Use another node.",
    Stopping = 503 "stopping": "The node is shutting down. Use another node.",
    Removed = 503 "removed": "The node was removed from the cluster. Use another node.",
    EmptyDisk = 503 "empty_disk":
        "The node has lost its data and must be replaced. Use another node.",
    WaitingForMembers = 503 "waiting_for_members": "The node is new, and not all initial members have connected yet.",
    NoNode = 503 "no_node": "`raftwerk play` only: no node is running. Restart one.",
    NodeDown = 503 "node_down": "`raftwerk play` only: the selected node is down. Restart it.",
    TooManyPages = 503 "too_many_pages":
        "`raftwerk play` only: too many web UI tabs are connected. Close one.",
    OutcomeUnknown = 504 "outcome_unknown":
        "The write took more than 5 seconds, or the leader was lost. It may or may not be applied.",
    Timeout = 504 "timeout": "A linearizable read timed out. It is safe to retry.",
}

/// Whether a request may have been executed, or may still be, despite an error response with this
/// status and body. Otherwise this attempt certainly had no effect.
///
/// An error without a kind comes from a proxy, which may have passed the request on.
#[must_use]
pub fn may_have_executed(status: u16, body: Option<&Problem>) -> bool {
    let is_from_node = body.is_some_and(|problem| !problem.kind.is_empty());
    status >= 500 && !(is_from_node && matches!(status, 502 | 503))
}

impl ErrorKind {
    /// [`may_have_executed`] for an error that a node has sent.
    #[must_use]
    pub fn may_have_executed(self) -> bool {
        may_have_executed(self.status(), Some(&Problem::new(self, "")))
    }

    /// Whether the request had no effect, and the next leader may serve it.
    #[must_use]
    pub fn is_retryable_at_next_leader(self) -> bool {
        use ErrorKind::*;
        matches!(
            self,
            Fenced | LeaderLost | Lost | NoLeader | NotLeader | Stopping | Transferring
        )
    }

    /// Whether the request had no effect, and the same node may serve it soon.
    #[must_use]
    pub fn is_transient(self) -> bool {
        use ErrorKind::*;
        matches!(
            self,
            LeaderLost | Lost | NoLeader | Starting | TooOld | Transferring
        )
    }

    /// Whether the node is not participating in the cluster.
    #[must_use]
    pub fn is_not_participating(self) -> bool {
        use ErrorKind::*;
        matches!(self, Removed | EmptyDisk | WaitingForMembers)
    }
}

impl Problem {
    /// An error of this kind.
    #[must_use]
    pub fn new(kind: ErrorKind, detail: impl Into<String>) -> Problem {
        Problem {
            status: kind.status(),
            kind: kind.name().to_string(),
            detail: detail.into(),
            ..Problem::default()
        }
    }

    /// The kind with this status and name.
    #[must_use]
    pub fn error_kind(&self) -> ErrorKind {
        let mut all = ErrorKind::ALL.iter().copied();
        all.find(|kind| kind.status() == self.status && kind.name() == self.kind)
            .unwrap_or(ErrorKind::Unrecognized(self.status))
    }
}

impl From<AccessError> for Problem {
    fn from(error: AccessError) -> Problem {
        let unauthenticated = |reason| Problem::new(ErrorKind::Unauthenticated, reason);
        let impossible = |reason: &str| Problem::new(ErrorKind::NotPossible, reason);
        match error {
            AccessError::Anonymous => unauthenticated(
                "authentication is enabled: send an Authorization header, or use --user",
            ),
            AccessError::BadToken => {
                unauthenticated("the token is invalid or has expired; log in again")
            }
            AccessError::BadPassword => unauthenticated("invalid user name or password"),
            AccessError::Denied(reason) => {
                let reason = format!("permission denied: {reason}. Nothing was done");
                Problem::new(ErrorKind::Denied, reason)
            }
            AccessError::Busy => Problem::new(
                ErrorKind::Overloaded,
                "too many concurrent logins; try again shortly",
            ),
            AccessError::NotEnabled => {
                impossible("authentication is not enabled, so no token is needed")
            }
            AccessError::EmptyUser | AccessError::EmptyRole | AccessError::NameTooLong => {
                impossible(&format!("a name must be 1 to {MAX_NAME_BYTES} bytes"))
            }
            AccessError::UserExists => impossible("the user already exists"),
            AccessError::RoleExists => impossible("the role already exists"),
            AccessError::NoSuchUser => impossible("there is no such user"),
            AccessError::NoSuchRole => impossible("there is no such role"),
            AccessError::RoleNotGranted => impossible("the user does not have this role"),
            AccessError::PermissionNotGranted => {
                impossible("the role has no permission for exactly these keys")
            }
            AccessError::NoRootUser => impossible("add the root user first"),
            AccessError::NoRootRole => impossible("grant the root role to the root user first"),
            AccessError::RootRequired => {
                impossible("root is required while authentication is enabled")
            }
            AccessError::BadLimitPrefix => impossible(&format!(
                "a limit's prefix must be 1 to {MAX_KEY_BYTES} bytes"
            )),
            AccessError::RootUnlimited => impossible("the root role cannot be limited"),
            AccessError::NoSuchLimit => impossible("there is no such limit"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_round_trip_and_retryable_ones_had_no_effect() {
        for &kind in ErrorKind::ALL {
            assert_eq!(Problem::new(kind, "").error_kind(), kind);
            let is_retried = kind.is_retryable_at_next_leader() || kind.is_transient();
            assert!(!(is_retried && kind.may_have_executed()), "{kind:?}");
        }
    }

    #[test]
    fn outcomes_match_the_retry_table_of_the_manual() {
        let manual = include_str!("../../../docs/use/guarantees.md");
        let is_unknown = |result: &str| {
            let row = manual.split_once(&format!("\n| {result} | ")).unwrap().1;
            assert!(row.starts_with("Unknown") || row.starts_with("No |"));
            row.starts_with("Unknown")
        };
        for &kind in ErrorKind::ALL {
            let row = match kind.status() {
                400..500 => "4xx",
                502 | 503 => "502 or 503",
                500 | 504 => "500, 504, a timeout or a broken connection",
                status => panic!("the table has no row for {status}"),
            };
            assert_eq!(kind.may_have_executed(), is_unknown(row), "{kind:?}");
        }
        for body in [None, Some(&Problem::default())] {
            assert_eq!(may_have_executed(413, body), is_unknown("4xx"));
            for status in 500..600 {
                let expected = is_unknown("5xx without a `kind` field");
                assert_eq!(may_have_executed(status, body), expected);
            }
        }
    }

    #[test]
    fn unknown_kind_is_classified_by_status() {
        for (status, may_have_executed) in [(409, false), (503, false), (504, true)] {
            let problem = Problem {
                status,
                kind: "newer".to_string(),
                ..Problem::default()
            };
            assert_eq!(problem.error_kind().may_have_executed(), may_have_executed);
        }
    }
}

//! The kinds of errors of the client API, and what each proves about the request.
//!
//! A [`Problem`] carries its kind as a status and a name. Whoever receives one turns the pair into an
//! [`ErrorKind`], and decides by that alone: the text of an error is for people, and may change.

use crate::client::Problem;

macro_rules! kinds {
    ($($kind:ident = $status:literal $name:literal: $meaning:literal,)*) => {
        /// Why a request failed. A few kinds share a name, and differ in their status.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum ErrorKind {
            $(#[doc = $meaning] $kind,)*
            /// An error with this status that comes from a newer version, or not from a node.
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
    BadRequest = 400 "bad_request": "The request is not HTTP/1.1.",
    BadHost = 400 "bad_host": "It does not have exactly one `Host` header.",
    BadKey = 400 "bad_key": "A key is empty, too long, or not encoded properly.",
    BadParameter = 400 "bad_parameter": "A parameter or a header cannot be used.",
    BadCondition = 400 "bad_condition": "A conditional header cannot be used.",
    BadLease = 400 "bad_lease": "The id or the time of a lease is not valid.",
    BadTxn = 400 "bad_txn": "The body is not a valid transaction.",
    BadSession = 400 "bad_session": "The id or the sequence number of a session is not valid.",
    BadChange = 400 "bad_change": "The body is not a change of members, ranges or users.",
    BadTransfer = 400 "bad_transfer": "The body is not a transfer of leadership.",
    BadFault = 400 "bad_fault": "The body is not a fault.",
    BadBackup = 400 "bad_backup": "The body is not a piece of a backup.",
    BadNode = 400 "bad_node": "The id of a node is not valid.",
    BadUrl = 400 "bad_url": "The URL of a node is not valid.",
    BadMembers = 400 "bad_members": "The membership would not be valid.",
    FutureRevision = 400 "future_revision": "There is no such revision yet.",
    BrokenBody = 400 "broken_body": "The connection broke during the body.",
    WrongNode = 400 "wrong_node": "The request is for another node.",
    UnknownNode = 400 "unknown_node": "A fault names a node that does not exist.",
    NotHere = 400 "not_here": "Only `raftwerk play` can inject this fault.",
    Inapplicable = 400 "not_possible": "The request names a node or a mode that this cluster does not have.",
    NotVoter = 400 "not_voter": "A learner cannot lead.",
    UnreadableEvent = 400 "answer_too_large": "An event of a watch over ranges is too long, or cannot be read.",
    Unauthenticated = 401 "unauthenticated": "Credentials are missing or wrong.",
    Denied = 403 "denied": "The user lacks the right.",
    ForeignHost = 403 "foreign_host": "The node does not have the name in the `Host` header.",
    ForeignOrigin = 403 "foreign_origin": "A page of another server has sent the request.",
    Forbidden = 403 "forbidden": "What `raftwerk play` calls the last two.",
    NodesOnly = 403 "nodes_only": "Only another node may send this.",
    ChaosDisabled = 403 "chaos_disabled": "Faults need `--enable-chaos`.",
    NotFound = 404 "not_found": "There is no such key.",
    NoSuchPath = 404 "no_such_path": "There is no such route.",
    NoSuchNode = 404 "no_such_node": "There is no such node.",
    NoSuchRange = 404 "no_such_range": "There is no such range.",
    UnknownMember = 404 "unknown_member": "There is no such member.",
    UnknownLease = 404 "unknown_lease": "The lease has ended.",
    NoSuchSession = 404 "unknown_session": "The session to be closed does not exist.",
    WrongMethod = 405 "wrong_method": "The route has other methods.",
    SlowBody = 408 "slow_body": "The body did not arrive in time.",
    UnknownSession = 409 "unknown_session": "The session of a write has ended.",
    StaleSequence = 409 "stale_sequence": "The session has reached a later write.",
    NotPossible = 409 "not_possible": "The present state does not allow the change.",
    NoLongerVoter = 409 "not_voter": "The target of a transfer was demoted or removed meanwhile.",
    AcrossRanges = 409 "across_ranges": "The request needs one revision, and spans two ranges.",
    WrongRange = 409 "wrong_range": "The keys are in a range that the request has to name.",
    ChangePending = 409 "change_pending": "Another membership change is in progress.",
    SilentMember = 409 "silent_member": "The learner does not answer the leader.",
    NotCaughtUp = 409 "not_caught_up": "The learner is too slow.",
    CalledOff = 409 "called_off": "The learner was demoted or removed before it could vote.",
    TooOld = 409 "too_old": "A member runs a version that does not understand the request.",
    IdInUse = 409 "id_in_use": "Another node has this id.",
    IdUsed = 409 "id_used": "An earlier member had this id.",
    NoLivingMajority = 409 "no_living_majority": "The cluster would stop after the change.",
    Refused = 409 "refused": "`raftwerk play` cannot inject the fault now.",
    OtherCluster = 409 "other_cluster": "The request is for another cluster.",
    NotEmpty = 409 "not_empty": "A whole backup is restored only to a cluster without keys and other ranges.",
    Compacted = 410 "compacted": "The revision is too old.",
    PreconditionFailed = 412 "precondition_failed": "The condition of a write does not hold.",
    TooLarge = 413 "too_large": "A body or a command is too long.",
    UriTooLong = 414 "uri_too_long": "The URL is too long.",
    NotLeader = 421 "not_leader": "A forwarded request has reached a node that does not lead.",
    WebsocketNeeded = 426 "websocket_needed": "The route is a WebSocket.",
    HeadTooLarge = 431 "head_too_large": "There are too many headers, or too long ones.",
    Internal = 500 "internal": "A bug.",
    Failed = 500 "failed": "A process of `raftwerk play` did not start or end.",
    AnswerTooLarge = 502 "answer_too_large": "The answer of another node is too long to be passed on.",
    NotEverywhere = 502 "not_everywhere": "Some nodes did not inject the fault.",
    RelayFailed = 502 "unreachable": "The node whose stream was asked for does not answer.",
    RefusedByNode = 502 "refused": "A node of `raftwerk play` has refused the fault.",
    NoAnswer = 502 "no_answer": "A node of `raftwerk play` did not answer.",
    Unreachable = 503 "unreachable": "The chosen node does not answer.",
    NoLeader = 503 "no_leader": "No leader is known, or it cannot be reached.",
    LeaderLost = 503 "leader_lost": "The leader changed during the request.",
    Lost = 503 "lost": "Another leader has overwritten the entry of the write.",
    Transferring = 503 "transferring": "Leadership is being transferred.",
    OldMap = 503 "old_map": "The request was routed by a map of ranges that is no longer true.",
    NoMajority = 503 "no_majority": "Too few voters answered a read in time.",
    NotReady = 503 "not_ready": "The leader was only just elected, or the node has not caught up.",
    NoTarget = 503 "no_target": "No other voter can take over.",
    TimeLimit = 503 "time_limit": "The target of a transfer did not take over in time.",
    Suspect = 503 "suspect": "The log of the target of a transfer is damaged.",
    Overloaded = 503 "overloaded": "The node has reached one of its limits.",
    Damaged = 503 "damaged": "The write was damaged in memory.",
    Starting = 503 "starting": "The node does not know yet what is committed.",
    Unhealthy = 503 "unhealthy": "The event loop does not answer.",
    NoSpace = 503 "no_space": "The disk or the memory is full, or the quota is reached.",
    Corrupt = 503 "corrupt": "The alarm CORRUPT is raised.",
    Restoring = 503 "restoring": "A backup is being restored, so nothing can be written.",
    Fenced = 503 "fenced": "The node has stopped because of an error.",
    Stopping = 503 "stopping": "The node is stopping.",
    Removed = 503 "removed": "The node was removed from the cluster.",
    EmptyDisk = 503 "empty_disk": "The node has lost its data.",
    WaitingForMembers = 503 "waiting_for_members": "The node is new, and not all initial members have connected yet.",
    NoNode = 503 "no_node": "No node of `raftwerk play` runs.",
    NodeDown = 503 "node_down": "The chosen node of `raftwerk play` does not run.",
    TooManyPages = 503 "too_many_pages": "Too many pages of `raftwerk play` are open.",
    OutcomeUnknown = 504 "outcome_unknown": "A write or a change may or may not happen.",
    Timeout = 504 "timeout": "A read could not be proven fresh in time.",
}

impl ErrorKind {
    /// Whether the request may have been executed, or may still be. After every other kind, this
    /// attempt certainly had no effect.
    #[must_use]
    pub fn may_have_executed(self) -> bool {
        matches!(self.status(), 500 | 504)
    }

    /// Whether the request had no effect, and the next leader may serve it.
    #[must_use]
    pub fn is_for_next_leader(self) -> bool {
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

    /// Whether the node takes no part in the cluster.
    #[must_use]
    pub fn is_outside(self) -> bool {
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

    /// The kind that its status and name stand for.
    #[must_use]
    pub fn error_kind(&self) -> ErrorKind {
        let mut all = ErrorKind::ALL.iter().copied();
        all.find(|kind| kind.status() == self.status && kind.name() == self.kind)
            .unwrap_or(ErrorKind::Unrecognized(self.status))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_arrives_as_itself_and_none_that_is_retried_may_have_executed() {
        for &kind in ErrorKind::ALL {
            assert_eq!(Problem::new(kind, "").error_kind(), kind);
            let is_retried = kind.is_for_next_leader() || kind.is_transient();
            assert!(!(is_retried && kind.may_have_executed()), "{kind:?}");
        }
    }

    #[test]
    fn a_kind_of_a_newer_version_is_judged_by_its_status() {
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

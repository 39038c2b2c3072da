//! The JSON bodies and header names of the HTTP client API.
//!
//! `PUT` and `GET /v1/kv/{key}` carry values as raw bytes. Lists, status and errors are JSON, in
//! which a key or value that is not valid text also appears in base64.

pub mod console;
pub mod health;

use crate::ids::NodeId;
use raftwerk_core::ReadPath;
use serde::{Deserialize, Serialize};

/// The key's mod revision for `GET`, or the store revision for a write.
pub const HEADER_REVISION: &str = "raftwerk-revision";
/// The responding node.
pub const HEADER_NODE: &str = "raftwerk-node";
/// The responding node's term.
pub const HEADER_TERM: &str = "raftwerk-term";
/// For stale reads: the response includes every write that completed at least this many
/// milliseconds ago. Omitted if unknown.
pub const HEADER_AGE: &str = "raftwerk-age-ms";
/// For watches and leases: the cluster ID. Any other cluster rejects a request that carries it.
pub const HEADER_CLUSTER: &str = "raftwerk-cluster";
/// For granted and renewed leases: a token that is valid only for that lease, and survives a password change, unless it stems from the password of `root`.
pub const HEADER_LEASE_TOKEN: &str = "raftwerk-lease-token";
/// For backups: the number of possibly committed log entries that the backup omits.
pub const HEADER_OMITTED: &str = "raftwerk-omitted-entries";
/// The ID of the unfinished restore.
pub const HEADER_RESTORE: &str = "raftwerk-restore";
/// Session of an exactly-once request.
pub const HEADER_SESSION: &str = "raftwerk-session";
/// Sequence number inside the session, from 1.
pub const HEADER_SEQUENCE: &str = "raftwerk-sequence";
/// Set on a forwarded request, so that it is forwarded only once.
pub const HEADER_FORWARDED: &str = "raftwerk-forwarded";
/// Without TLS, proves that a node has forwarded or relayed a request.
pub const HEADER_PROOF: &str = "raftwerk-proof";
/// As the `Accept` header of a list: a value that is not valid text is sent only in base64. Unlike
/// a `Raftwerk-` header, this needs no CORS preflight.
pub const JSON_WITH_BASE64: &str = "application/json; binary=base64";

/// Read consistency, selected with `?read=`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum ReadMode {
    /// ReadIndex at the leader; the default.
    #[default]
    Leader,
    /// ReadIndex at the leader, with the read served by the receiving node.
    Follower,
    /// The receiving node's applied state. Not linearizable.
    Stale,
    /// Confirmed by a quorum without the leader, and served by the receiving node.
    Quorum,
    /// Served under the leader lease. Requires `--lease-reads`.
    Lease,
}

impl ReadMode {
    /// Every mode, the default first.
    pub const ALL: [ReadMode; 5] = [
        ReadMode::Leader,
        ReadMode::Lease,
        ReadMode::Follower,
        ReadMode::Quorum,
        ReadMode::Stale,
    ];

    /// The mode names, for error messages.
    pub const NAMES: &str = "leader, lease, follower, quorum or stale";

    /// Its name in a URL.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            ReadMode::Leader => "leader",
            ReadMode::Follower => "follower",
            ReadMode::Stale => "stale",
            ReadMode::Quorum => "quorum",
            ReadMode::Lease => "lease",
        }
    }

    /// The core's read path, or `None` for a stale read, which bypasses the core.
    #[must_use]
    pub fn path(self) -> Option<ReadPath> {
        match self {
            ReadMode::Leader => Some(ReadPath::Leader),
            ReadMode::Follower => Some(ReadPath::Follower),
            ReadMode::Quorum => Some(ReadPath::Quorum),
            ReadMode::Lease => Some(ReadPath::Lease),
            ReadMode::Stale => None,
        }
    }

    /// Parses a mode name.
    #[must_use]
    pub fn parse(name: &str) -> Option<ReadMode> {
        let mut modes = ReadMode::ALL.iter().copied();
        modes.find(|mode| mode.name() == name)
    }
}

/// A key-value pair with its metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Item {
    /// The key as text.
    pub key: String,
    /// Key in base64, if it is not valid text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
    /// The value as text.
    pub value: String,
    /// Value in base64, if it is not valid text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// Whether `key` or `value` is inexact. If so, use the base64 field.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lossy: bool,
    /// Revision at which the key was created.
    pub create_revision: u64,
    /// Revision at which the key was last modified.
    pub mod_revision: u64,
    /// Number of writes since the key was created.
    pub version: u64,
    /// ID of the attached lease, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<i64>,
}

/// Response to `PUT` and `DELETE`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Written))]
pub struct WriteResult {
    /// Store revision after the write.
    pub revision: u64,
    /// Previous key-value pair, if requested with `?prev`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<Item>,
    /// For `DELETE`, whether the key existed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deleted: Option<bool>,
}

/// Response to `GET /v1/kv?prefix=`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ListPage {
    /// Keys in order.
    pub items: Vec<Item>,
    /// Whether more keys follow.
    pub more: bool,
    /// Cursor for the next page. Pass it as `?next=`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// Revision of the store; 0 if the prefix spans several ranges.
    pub revision: u64,
    /// Revision at which each range was read, if the prefix spans several.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub revisions: Vec<RangeRevision>,
}

/// A revision of one range.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RangeRevision {
    /// Range name.
    pub range: String,
    /// Store revision.
    pub revision: u64,
}

/// Response to `POST /v1/sessions`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SessionOpened {
    /// Session ID for the `Raftwerk-Session` header.
    pub session: u64,
}

/// A membership change with its `force` flag.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeRequest {
    /// The change.
    #[serde(flatten)]
    pub change: MemberChange,
    /// Proceed even if the change loses quorum.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

/// An error: `application/problem+json`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Problem {
    /// HTTP status.
    pub status: u16,
    /// Short name, such as `no_leader` or `outcome_unknown`.
    pub kind: String,
    /// Human-readable cause and remedy. The wording may change.
    pub detail: String,
    /// The current leader, if relevant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// The key's current revision, if a condition failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// For `wrong_range`, the range that owns the keys. Absent if the keys migrated out of the
    /// requested range.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub range: Option<String>,
    /// For `not_everywhere`, the nodes that did not confirm the fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<Box<[u64]>>,
}

/// Response to `GET /v1/cluster`: one node's view of itself and the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Status {
    /// Cluster ID in hexadecimal.
    pub cluster: String,
    /// ID of the responding node.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub node: NodeId,
    /// The caller's user name. Only reported to the console, which sends `X-Requested-With`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Raft role: `follower`, `pre_candidate`, `candidate` or `leader`.
    pub role: String,
    /// Current term.
    pub term: u64,
    /// ID of the leader known to this node.
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub leader: Option<NodeId>,
    /// Last log index.
    pub last: u64,
    /// Commit index.
    pub commit: u64,
    /// Applied index.
    pub applied: u64,
    /// Store revision.
    pub revision: u64,
    /// Raftwerk version.
    pub version: String,
    /// Lowest known feature level among the members.
    #[serde(default)]
    pub level: u8,
    /// Result of the WAL checksum verification at startup: `clean`, or a description of what was
    /// truncated.
    #[serde(default)]
    pub disk: String,
    /// Whether the disk is full. A leader with a full disk rejects client writes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disk_full: bool,
    /// Whether the node has reached its memory limit, which makes the cluster reject new data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub memory_full: bool,
    /// Whether the data directory is gone, or has missing files that cannot be rewritten.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disk_gone: bool,
    /// Description of lost log data. Until it is recovered, the node does not vote or confirm
    /// quorum reads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suspect: Option<String>,
    /// Members and their addresses.
    pub members: Vec<MemberStatus>,
    /// IDs of the initial members.
    #[serde(rename = "founders", default)]
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<u64>))]
    pub initial_members: Vec<NodeId>,
    /// Whether this node was removed from the cluster.
    #[serde(default)]
    pub removed: bool,
    /// Why the node is not participating in the cluster, and the remedy.
    #[serde(rename = "outside", default, skip_serializing_if = "Option::is_none")]
    pub exclusion: Option<String>,
    /// Warning that the node is reachable over the network without TLS or authentication.
    #[serde(rename = "unguarded", default, skip_serializing_if = "Option::is_none")]
    pub insecure_warning: Option<String>,
    /// One warning per expired or expiring certificate.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expiring: Vec<String>,
    /// Ranges with no recent report from a leader.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub leaderless_ranges: Vec<String>,
    /// Cause and remedy for each range that needs operator intervention.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub range_advice: Vec<String>,
    /// Health problems known to this node, most severe first. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<health::HealthProblem>,
    /// The earlier number of voters, if a `--bootstrap` cluster has shrunk by itself and not grown back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shrunk_from: Option<usize>,
    /// All member IDs ever used, as inclusive intervals. These cannot be reused.
    #[serde(default)]
    pub used_ids: Vec<[u64; 2]>,
    /// Whether the cluster was created with `--bootstrap`, and so replaces dead members by itself.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub self_healing: bool,
}

impl Status {
    /// The number of members that vote.
    #[must_use]
    pub fn voter_count(&self) -> usize {
        let members = self.members.iter();
        members.filter(|member| member.kind == "voter").count()
    }
}

/// Body of `POST /v1/cluster/members`. All changes are idempotent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "do", rename_all = "snake_case", deny_unknown_fields)]
pub enum MemberChange {
    /// Add a node as a learner.
    Add {
        /// Node ID. IDs cannot be reused.
        #[cfg_attr(feature = "openapi", schema(value_type = u64))]
        id: NodeId,
        /// Peer URL.
        url: String,
    },
    /// Promote a learner to voter once it has caught up.
    Promote {
        /// ID of the learner.
        #[cfg_attr(feature = "openapi", schema(value_type = u64))]
        id: NodeId,
    },
    /// Demote a voter to learner.
    Demote {
        /// ID of the voter.
        #[cfg_attr(feature = "openapi", schema(value_type = u64))]
        id: NodeId,
    },
    /// Remove a voter or learner.
    Remove {
        /// ID of the member.
        #[cfg_attr(feature = "openapi", schema(value_type = u64))]
        id: NodeId,
    },
    /// Promote a learner and remove a voter in one change.
    Replace {
        /// ID of the voter.
        #[cfg_attr(feature = "openapi", schema(value_type = u64))]
        id: NodeId,
        /// ID of the learner.
        #[cfg_attr(feature = "openapi", schema(value_type = u64))]
        by: NodeId,
    },
}

/// Response to `GET` and `POST /v1/cluster/members`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MemberList {
    /// The leader, if one is known.
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub leader: Option<NodeId>,
    /// Current members.
    pub members: Vec<MemberStatus>,
}

/// Body of `POST /v1/cluster/transfer`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct TransferTo {
    /// ID of the new leader. Defaults to the most up-to-date voter.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub to: Option<NodeId>,
}

/// Response to `POST /v1/cluster/transfer`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Transferred {
    /// The new leader.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub leader: NodeId,
}

/// A member as seen by the responding node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MemberStatus {
    /// Node ID.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub id: NodeId,
    /// Peer URL.
    pub url: String,
    /// `voter`, `learner`, or `outgoing` for a voter that is leaving through joint consensus.
    pub kind: String,
    /// Whether the responding node is connected to this member.
    pub connected: bool,
    /// The most recent connection or replication error.
    #[serde(rename = "trouble", default, skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
    /// Feature level, or 0 if the responding node has never connected to this member.
    #[serde(default)]
    pub level: u8,
}

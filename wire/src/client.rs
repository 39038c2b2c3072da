//! The client API over HTTP: JSON bodies, header names, error forms.
//!
//! Values travel as raw bytes in `PUT` and `GET /v1/kv/{key}`; JSON appears in lists, in
//! `status` and in errors. Keys and values are bytes and JSON is text, so bytes that are not the
//! text itself travel in base64 beside it.

use raftwerk_core::ReadPath;
use serde::{Deserialize, Serialize};

/// Revision of the answer (mod revision for `GET`, store revision for writes).
pub const HEADER_REVISION: &str = "raftwerk-revision";
/// The node that answered.
pub const HEADER_NODE: &str = "raftwerk-node";
/// The term in which it answered.
pub const HEADER_TERM: &str = "raftwerk-term";
/// For stale reads: the answer covers everything that was finished so many milliseconds ago. It
/// is not sent when that is not known.
pub const HEADER_AGE: &str = "raftwerk-age-ms";
/// For watches and leases: the id of the cluster. Only that cluster serves a request that has it.
pub const HEADER_CLUSTER: &str = "raftwerk-cluster";
/// For backups: how many entries in the log of the node are not in it, although they may be committed.
pub const HEADER_OMITTED: &str = "raftwerk-omitted-entries";
/// The id of the restore that is not finished.
pub const HEADER_RESTORE: &str = "raftwerk-restore";
/// Session of an exactly-once request.
pub const HEADER_SESSION: &str = "raftwerk-session";
/// Sequence number inside the session, from 1.
pub const HEADER_SEQUENCE: &str = "raftwerk-sequence";
/// Set on a forwarded request, so that it is forwarded only once.
pub const HEADER_FORWARDED: &str = "raftwerk-forwarded";

/// How fresh a read must be: `?read=`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum ReadMode {
    /// ReadIndex at the leader; the default.
    #[default]
    Leader,
    /// ReadIndex through the node asked, which serves the read itself.
    Follower,
    /// What the node asked has applied, with its age. Not linearizable.
    Stale,
    /// From a majority of the voters, without the leader; the node asked serves the read.
    Quorum,
    /// From the leader's lease, where leases are switched on.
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

    /// Their names, for a sentence.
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

    /// How the core serves it; stale reads do not need the core.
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

    /// Reads a name; `None` when this version does not know it.
    #[must_use]
    pub fn parse(name: &str) -> Option<ReadMode> {
        let mut modes = ReadMode::ALL.iter().copied();
        modes.find(|mode| mode.name() == name)
    }
}

/// One key in JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Item {
    /// The key as text.
    pub key: String,
    /// The key in base64, if it is not the text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
    /// The value as text.
    pub value: String,
    /// The value in base64, if it is not the text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// Set when key or value is not the text.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lossy: bool,
    /// Revision that created it.
    pub create_revision: u64,
    /// Revision that last changed it.
    pub mod_revision: u64,
    /// Changes since it was created.
    pub version: u64,
    /// The lease that removes it when it ends, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<i64>,
}

/// Answer of `PUT` and `DELETE`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Written))]
pub struct WriteResult {
    /// Revision of the store after it.
    pub revision: u64,
    /// What was there before, if asked for with `?prev`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<Item>,
    /// For `DELETE`: whether something was there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deleted: Option<bool>,
}

/// Answer of `GET /v1/kv?prefix=`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ListPage {
    /// Keys in order.
    pub items: Vec<Item>,
    /// More follow.
    pub more: bool,
    /// Where the next page begins, if more follow: ask for it with `?next=`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// Revision of the store; 0 if the prefix spans several ranges.
    pub revision: u64,
    /// Then: the revision at which each range of this page was read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub revisions: Vec<RangeRevision>,
}

/// A revision of one range.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RangeRevision {
    /// The range.
    pub range: String,
    /// Its revision.
    pub revision: u64,
}

/// Answer of `POST /v1/sessions`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SessionOpened {
    /// Its id, for the header.
    pub session: u64,
}

/// A membership change, and whether to make it even if the cluster would stop. Nodes of earlier
/// versions refuse a body that names `force`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeRequest {
    /// The change.
    #[serde(flatten)]
    pub change: MemberChange,
    /// Make it even if too few of the voters after it answer.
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
    /// What is wrong and what to do.
    pub detail: String,
    /// The leader, where that helps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// Revision the key has, for a failed comparison.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// With `wrong_range`: the range that has the keys, unless the refusal is that of a range which gave them away.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub range: Option<String>,
}

/// Answer of `GET /v1/cluster`: what this node says about itself and its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Status {
    /// Cluster id in hexadecimal.
    pub cluster: String,
    /// The node that answers.
    pub node: u64,
    /// Its role: `follower`, `pre_candidate`, `candidate` or `leader`.
    pub role: String,
    /// Its term.
    pub term: u64,
    /// The leader it believes in.
    pub leader: Option<u64>,
    /// Last index in its log.
    pub last: u64,
    /// Commit index it knows.
    pub commit: u64,
    /// Applied index.
    pub applied: u64,
    /// Revision of its store.
    pub revision: u64,
    /// Version of the program.
    pub version: String,
    /// The lowest feature level that is known of a member: a leader writes nothing that needs a higher
    /// one.
    #[serde(default)]
    pub level: u8,
    /// What the checksums said about its log when it started: `clean`, or what was cut off.
    #[serde(default)]
    pub disk: String,
    /// Its disk is full: as leader it takes no writes of clients.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disk_full: bool,
    /// Its memory is full: the cluster takes no more data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub memory_full: bool,
    /// Its data directory was removed or renamed while it runs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disk_gone: bool,
    /// What its log has lost, in words, until it has everything again: meanwhile the node is
    /// silent in votes and quorum reads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suspect: Option<String>,
    /// Members and where each is reached.
    pub members: Vec<MemberStatus>,
    /// Ids of the first members; a node that joins takes them over.
    #[serde(default)]
    pub founders: Vec<u64>,
    /// It knows that it was removed from the cluster, and takes part in nothing.
    #[serde(default)]
    pub removed: bool,
    /// Why it takes no part in the cluster, in words, and what to do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outside: Option<String>,
    /// A warning, in words: other machines can reach it, and it lacks TLS or users.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unguarded: Option<String>,
    /// A warning, in words, for each of its certificates that expires soon or has expired.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expiring: Vec<String>,
    /// The ranges whose leader it has not heard lately.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub leaderless_ranges: Vec<String>,
    /// For each range that cannot work without an operator: why not, and what to do.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub range_advice: Vec<String>,
    /// Ids that members ever had, as ranges, each from its first to its last id. A new node gets
    /// another one.
    #[serde(default)]
    pub used_ids: Vec<[u64; 2]>,
}

/// Body of `POST /v1/cluster/members`. Each may be asked for twice.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "do", rename_all = "snake_case", deny_unknown_fields)]
pub enum MemberChange {
    /// A new node enters as a learner.
    Add {
        /// Its id, which was never used before.
        id: u64,
        /// Where it is reached.
        url: String,
    },
    /// A learner becomes a voter, once it keeps up.
    Promote {
        /// The learner.
        id: u64,
    },
    /// A voter becomes a learner.
    Demote {
        /// The voter.
        id: u64,
    },
    /// A voter or learner leaves.
    Remove {
        /// The member.
        id: u64,
    },
    /// A learner takes the place of a voter, which leaves.
    Replace {
        /// The voter.
        id: u64,
        /// The learner.
        by: u64,
    },
}

/// Answer of `GET` and `POST /v1/cluster/members`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MemberList {
    /// The leader, if one is known.
    pub leader: Option<u64>,
    /// The members in force.
    pub members: Vec<MemberStatus>,
}

/// Body of `POST /v1/cluster/transfer`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct TransferTo {
    /// The node that shall lead. Without it, the leader picks the best one.
    #[serde(default)]
    pub to: Option<u64>,
}

/// Answer of `POST /v1/cluster/transfer`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Transferred {
    /// The new leader.
    pub leader: u64,
}

/// One member as the answering node knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MemberStatus {
    /// Its id.
    pub id: u64,
    /// Where it is reached.
    pub url: String,
    /// `voter`, `learner`, or `outgoing`: a voter that a joint change leaves behind.
    pub kind: String,
    /// Whether the answering node has a connection to it.
    pub connected: bool,
    /// Why not, or what was last wrong with it, in words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<String>,
    /// Its feature level: what its version understands. 0: the answering node has never met it.
    #[serde(default)]
    pub level: u8,
}

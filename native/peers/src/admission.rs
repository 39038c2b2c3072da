//! Decides whether a node with a new data directory may take part in its cluster (trap D9).
//!
//! A new directory looks the same in two cases: the cluster begins, or this node has lost its data
//! (the directory was emptied, or the node was started from the wrong folder). In the second case,
//! two such nodes of three would elect each other and serve an empty store. The disks that the
//! other nodes remember distinguish the cases: a node that has met this one with another disk
//! refuses its greeting. So this node ignores all Raft messages, and therefore neither votes nor
//! leads, until every node has greeted it that could know better:
//!
//! - All other first members, since this node may have formed a majority with any of them before.
//! - No node, if its term shows that it took part before, or if it joins: then it has no members,
//!   and only a leader that accepts its greeting can name some.
//!
//! That is not enough if the cluster has grown: nodes that joined later know this one, but it does
//! not know them. They connect to it within two heartbeats, before its first election, and say that
//! it lost its data. A node that believes that stops voting, leading and serving for good, and
//! `forgot.json` records which nodes said it. It believes
//!
//! - every node, in the first minute of a life that starts with a log in which it has promised
//!   nothing;
//! - a leader at any time, since that speaks for a majority. So a second cluster, which began while
//!   all nodes that knew better were down, ends when they are back.
//!
//! At other times a node may be wrong: it may be left over from an earlier cluster, or it may first
//! have met a node that was started with this one's id by mistake.

use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;
use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// For this long a new node believes every other node.
const NEW: Duration = Duration::from_secs(60);

/// Part of the reason with which a node refuses another one because of its disk. Nodes of every
/// version look for these words, so they must not change.
const EMPTY_DISK: &str = "came back with an empty disk";

/// What to do with a node that was removed.
pub const REMOVED: &str = "this node was removed from the cluster and no longer takes part in it; \
                           stop it. To use this machine again, start a new node on it, with an id \
                           that was never used, an empty --data and --join";

/// The reason for refusing a node that was met with another disk.
pub fn refusal(peer: u64) -> String {
    format!(
        "node {peer} {EMPTY_DISK}; it may have forgotten a vote. Remove it and add it under a new id"
    )
}

/// Why a node does not take part in its cluster, and serves no requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outside {
    /// It was removed.
    Removed,
    /// It has lost its data.
    EmptyDisk {
        /// These nodes have met it with another disk.
        by: Vec<u64>,
        /// The file that keeps it out.
        note: PathBuf,
    },
    /// Its directory is new, and these first members have not greeted it yet.
    Waiting(Vec<u64>),
}

impl Outside {
    /// The error for a request to this node.
    #[must_use]
    pub fn error(&self) -> ApiError {
        let kind = match self {
            Outside::Removed => ErrorKind::Removed,
            Outside::EmptyDisk { .. } => ErrorKind::EmptyDisk,
            Outside::Waiting(_) => ErrorKind::WaitingForMembers,
        };
        ApiError::new(kind, format!("{self}. Nothing was done; ask another node"))
    }
}

impl fmt::Display for Outside {
    /// What happened, and what to do.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes = |ids: &[u64]| {
            let ids: Vec<String> = ids.iter().map(u64::to_string).collect();
            let name = if ids.len() == 1 { "node" } else { "nodes" };
            format!("{name} {}", ids.join(", "))
        };
        match self {
            Outside::Removed => f.write_str(REMOVED),
            Outside::EmptyDisk { by, note } => write!(
                f,
                "this node takes no part in the cluster: its data directory was empty when it \
                 started, but {} met it with other data before. If --data was wrong, start the \
                 node with the right one. If the data is lost, remove this node from the cluster, \
                 and start a new one with an id that was never used, an empty --data and --join. \
                 Only if that cluster is no longer needed: stop its nodes, delete {} and start \
                 this node again",
                nodes(by),
                note.display()
            ),
            Outside::Waiting(silent) => write!(
                f,
                "this node does not take part in the cluster yet: its data directory is new, so \
                 every other first member must first confirm that it has not met this node with \
                 other data. This node waits for {}: start the ones that are down; `raftwerk \
                 status` shows which cannot be reached. If one is gone for good and the cluster \
                 runs, remove this node too, and start a new one with an id that was never used \
                 and --join",
                nodes(silent)
            ),
        }
    }
}

/// Whether this node may take part.
#[derive(Debug, Default)]
pub struct Admission {
    /// Whether it ignores Raft messages.
    closed: AtomicBool,
    greetings: Mutex<Greetings>,
    /// A message has arrived that is only sent once a cluster has begun.
    begun: AtomicBool,
    removed: AtomicBool,
}

/// What other nodes have said about this one.
#[derive(Debug, Default)]
struct Greetings {
    /// Nodes that still have to greet it.
    missing: BTreeSet<u64>,
    /// Nodes that say that it lost its data.
    forgot: BTreeSet<u64>,
    /// When this life began, if the node had promised nothing before.
    new: Option<Instant>,
}

impl Admission {
    /// Begins a life of the node. These nodes must greet it first; if there are none it takes part
    /// at once. `new`: when this life began, if the node has promised nothing before.
    pub fn ask(&self, nodes: &[u64], new: Option<Instant>) {
        let mut greetings = self.greetings();
        greetings.missing = nodes.iter().copied().collect();
        greetings.new = new;
        let waits = !nodes.is_empty() || !greetings.forgot.is_empty();
        self.closed.store(waits, SeqCst);
    }

    /// Whether it accepts Raft messages.
    pub fn is_open(&self) -> bool {
        !self.closed.load(SeqCst)
    }

    /// Whether a peer may come with another disk than the one with which it was first met. Until
    /// the cluster has begun no node can have lost anything, and a first start that went wrong at
    /// one node can be repeated there.
    pub(crate) fn forgives(&self) -> bool {
        !self.begun.load(SeqCst) && !self.greetings().missing.is_empty()
    }

    /// Notes that a message has arrived that is only sent once a cluster has begun.
    pub(crate) fn note_begun(&self) {
        self.begun.store(true, SeqCst);
    }

    /// Notes whether the node was removed. It goes on answering for itself all the same.
    pub fn note_removed(&self, removed: bool) {
        self.removed.store(removed, SeqCst);
    }

    /// Notes that a node has greeted this one, so it does not remember it with another disk.
    /// Returns whether this node takes part from now on.
    pub fn greeted(&self, node: u64) -> bool {
        let mut greetings = self.greetings();
        greetings.missing.remove(&node);
        let waits = !greetings.missing.is_empty() || !greetings.forgot.is_empty();
        !waits && self.closed.swap(false, SeqCst)
    }

    /// Notes that a node, which may lead, says that it has met this one with another disk. Returns
    /// whether this node believes that and did not know it.
    pub(crate) fn note_forgot(&self, by: u64, leads: bool) -> bool {
        let mut greetings = self.greetings();
        let is_new = greetings.new.is_some_and(|since| since.elapsed() < NEW);
        let news = (leads || is_new) && greetings.forgot.insert(by);
        if news {
            self.closed.store(true, SeqCst);
        }
        news
    }

    /// Restores the nodes that said so in an earlier life.
    pub(crate) fn recall_forgot(&self, by: Vec<u64>) {
        self.greetings().forgot.extend(by);
    }

    /// The nodes that say that this one lost its data.
    pub fn forgot(&self) -> Vec<u64> {
        self.greetings().forgot.iter().copied().collect()
    }

    /// Whether the node stays out because it has lost its data.
    pub fn has_forgotten(&self) -> bool {
        !self.is_open() && !self.forgot().is_empty()
    }

    /// Why the node does not take part; `None` if it does. `note` names the file that keeps out a
    /// node that has lost its data.
    pub fn outside(&self, note: impl FnOnce() -> PathBuf) -> Option<Outside> {
        if self.removed.load(SeqCst) {
            return Some(Outside::Removed);
        }
        if self.is_open() {
            return None;
        }
        let by = self.forgot();
        Some(if by.is_empty() {
            Outside::Waiting(self.greetings().missing.iter().copied().collect())
        } else {
            Outside::EmptyDisk { by, note: note() }
        })
    }

    fn greetings(&self) -> MutexGuard<'_, Greetings> {
        self.greetings
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether this is the reason for refusing node `me` because of its disk.
pub(crate) fn says_forgot(why: &str, me: u64) -> bool {
    why.starts_with(&format!("node {me} {EMPTY_DISK}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_node_waits_for_all_who_would_know_an_earlier_one() {
        let admission = Admission::default();
        assert!(admission.is_open() && !admission.forgives());
        admission.ask(&[1, 3], None);
        assert!(!admission.is_open() && admission.forgives());
        assert!(
            !admission.greeted(3) && !admission.greeted(4),
            "1 is missing"
        );
        assert!(!admission.is_open());
        admission.note_begun();
        assert!(
            !admission.forgives(),
            "somebody may have promised something"
        );
        assert!(admission.greeted(1) && admission.is_open());
        assert!(!admission.greeted(1), "said once");
        admission.ask(&[], None);
        assert!(admission.is_open());
    }

    #[test]
    fn a_node_that_forgot_stays_out_whoever_greets_it() {
        let admission = Admission::default();
        admission.ask(&[2], Some(Instant::now()));
        assert!(admission.note_forgot(3, false) && !admission.note_forgot(3, false));
        assert!(!admission.greeted(2) && !admission.is_open());

        let later = Admission::default();
        later.recall_forgot(admission.forgot());
        later.ask(&[], None);
        assert!(!later.is_open() && !later.greeted(2));
        assert!(!later.forgives(), "what it knows of others still counts");
    }

    /// Node 4 may be left over from an earlier cluster.
    #[test]
    fn only_a_leader_can_shut_out_a_node_that_has_lived() {
        let before = Instant::now().checked_sub(NEW);
        for new in [None, before] {
            let admission = Admission::default();
            admission.ask(&[], new);
            assert!(!admission.note_forgot(4, false) && admission.is_open());
            assert!(admission.note_forgot(4, true) && !admission.is_open());
        }
    }

    /// Nodes of the released version use these words.
    #[test]
    fn the_words_of_a_refusal_stay() {
        let said = "node 2 came back with an empty disk; it may have forgotten a vote. Remove it \
                    and add it under a new id";
        assert_eq!(refusal(2), said);
        assert!(says_forgot(said, 2) && !says_forgot(said, 3));
    }
}

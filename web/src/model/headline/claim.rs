//! What a headline can claim, and its wording.

use crate::base::text::t;
use crate::model::entry::label;
use crate::model::narration::{join, node_list};
use crate::model::reading::SentenceKind;
use raftwerk_wire::view::EntryView;

/// Why a node timed out although its leader was healthy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeoutReason {
    /// The user fired its timer.
    Forced,
    /// It reached no majority at the time. It may have reached some nodes, so it was not "cut off".
    NoMajority,
    /// The link from the leader was cut.
    LinkCut,
    /// Nothing more is known.
    NoHeartbeat,
}

/// A statement about the cluster now. A prediction assumes that the user changes nothing.
#[derive(Clone, Debug, PartialEq)]
pub enum Claim {
    LeaderUnknown,
    NoLeader,
    TooFewRunning,
    NoSideHasMajority,
    /// A prediction.
    NothingCommits,
    PreVote {
        nodes: Vec<u64>,
    },
    Election {
        nodes: Vec<u64>,
        term: u64,
    },
    LeaderCrashed {
        node: u64,
    },
    LeaderFrozen {
        node: u64,
    },
    TimersRun,
    VotesNeeded {
        needed: usize,
        all: usize,
    },
    /// The nodes have crashed or halted.
    Down {
        nodes: Vec<u64>,
    },
    Frozen {
        nodes: Vec<u64>,
    },
    /// These nodes reach neither the leader nor any node that it reaches.
    CutOff {
        leader: u64,
        nodes: Vec<u64>,
    },
    /// No message passes between the leader and these nodes, but they reach one of its followers.
    LinkCut {
        leader: u64,
        nodes: Vec<u64>,
    },
    /// Messages between the leader and these nodes pass in one direction only.
    OneWay {
        leader: u64,
        nodes: Vec<u64>,
    },
    Leads {
        node: u64,
        term: u64,
    },
    /// Predicts that the term gets no leader.
    SplitVote {
        term: u64,
    },
    NextTerm {
        term: u64,
    },
    /// The mean round trip to a majority exceeds the shortest election timeout. Both are microseconds.
    SlowNetwork {
        round_trip: u64,
        timeout: u64,
    },
    /// `old` stepped down although it reaches a majority. It may have won again.
    Unseated {
        old: u64,
        node: u64,
        term: u64,
    },
    /// `by` timed out, and the term that it began deposed `old`.
    Disrupted {
        old: u64,
        by: u64,
        reason: TimeoutReason,
    },
    /// The loss rate of the worst link, and whether all links have it.
    MessageLoss {
        per_million: u32,
        is_everywhere: bool,
    },
    /// `node` has sent a client to `to`.
    Redirected {
        node: u64,
        to: u64,
    },
    /// `node` was elected after `old` had stopped.
    TookOver {
        old: u64,
        node: u64,
    },
    /// A client waits for a write that `node` will never acknowledge.
    RequestLost {
        node: u64,
        label: String,
    },
    Committed {
        node: u64,
        term: u64,
        entry: EntryView,
    },
    Replicating {
        node: u64,
        term: u64,
        entry: EntryView,
    },
    EarlierTerm {
        entry: EntryView,
        term: u64,
    },
    /// `count` of the `all` voters of leader `node` store the entry.
    UncommittedMajority {
        node: u64,
        entry: EntryView,
        count: usize,
        all: usize,
    },
    /// The leader's messages reach only `others` running nodes.
    Reaches {
        node: u64,
        others: usize,
    },
    /// The leader's messages reach more voters than the `others` that can respond.
    Unanswered {
        node: u64,
        others: usize,
    },
    CommitNeeds {
        node: u64,
        needed: usize,
        all: usize,
    },
    Challenged {
        node: u64,
        candidate: u64,
    },
    /// A prediction.
    CannotCommit {
        node: u64,
        entry: EntryView,
    },
    NoMajority {
        node: u64,
    },
    SameTerm {
        node: u64,
        other: u64,
        term: u64,
    },
    /// `node` has the highest term of `count` leaders.
    Leaders {
        count: usize,
        node: u64,
    },
    /// A prediction.
    OnlyOneCommits {
        count: usize,
        node: u64,
    },
    /// A prediction.
    NoneCommits {
        count: usize,
    },
    HasCommitted {
        node: u64,
        entry: EntryView,
    },
    Stale {
        node: u64,
        term: u64,
    },
    /// Predicts that `holder` deletes the entry. `deposed` has just stepped down.
    WillOverwrite {
        node: u64,
        term: u64,
        entry: EntryView,
        holder: u64,
        deposed: Option<u64>,
    },
    /// The leader has a committed entry at `index`, and `holder` has another.
    LogsDiffer {
        node: u64,
        term: u64,
        holder: u64,
        index: u64,
    },
    Replaced {
        nodes: Vec<u64>,
        lost: Vec<EntryView>,
        node: u64,
    },
    NeverCommitted {
        lost: Vec<EntryView>,
    },
    /// The write `entry` is committed, and the writes to its key in `lost` have been overwritten.
    Survived {
        entry: EntryView,
        lost: Vec<EntryView>,
    },
    /// The write is committed, and no rule is broken.
    Durable {
        entry: EntryView,
    },
    Deposed {
        old: u64,
        node: u64,
        term: u64,
    },
}

impl Claim {
    #[must_use]
    pub fn kind(&self) -> SentenceKind {
        use Claim::*;
        let is_surprise = matches!(
            self,
            SplitVote { .. }
                | SlowNetwork { .. }
                | Unseated { .. }
                | Disrupted { .. }
                | RequestLost { .. }
                | UncommittedMajority { .. }
                | CannotCommit { .. }
                | SameTerm { .. }
                | Leaders { .. }
                | OnlyOneCommits { .. }
                | NoneCommits { .. }
                | WillOverwrite { .. }
                | Replaced { .. }
                | Survived { .. }
        );
        SentenceKind::of_variant(self).surprising_if(is_surprise)
    }

    /// The claim in the reader's language.
    #[must_use]
    pub fn text(&self) -> String {
        let leaders = |count: &usize| match count {
            2 => t!("headline.two").to_string(),
            more => more.to_string(),
        };
        match self {
            Claim::LeaderUnknown => t!("bar.leader-unknown").to_string(),
            Claim::NoLeader => t!("bar.no-leader").to_string(),
            Claim::TooFewRunning => t!("headline.too_few").to_string(),
            Claim::NoSideHasMajority => t!("headline.no_side").to_string(),
            Claim::NothingCommits => t!("headline.stalled").to_string(),
            Claim::PreVote { nodes } => t!(
                "headline.pre_vote",
                nodes = node_list(nodes),
                count = nodes.len()
            ),
            Claim::Election { nodes, term } => t!(
                "headline.election",
                nodes = node_list(nodes),
                count = nodes.len(),
                term
            ),
            Claim::LeaderCrashed { node } => t!("headline.leader_crashed", node),
            Claim::LeaderFrozen { node } => t!("headline.leader_frozen", node),
            Claim::TimersRun => t!("headline.timers").to_string(),
            Claim::VotesNeeded { needed, all } => t!("headline.votes_needed", needed, all),
            Claim::Down { nodes } => t!(
                "headline.down",
                nodes = node_list(nodes),
                count = nodes.len()
            ),
            Claim::Frozen { nodes } => t!(
                "headline.frozen",
                nodes = node_list(nodes),
                count = nodes.len()
            ),
            Claim::CutOff { nodes, .. } => t!(
                "headline.cut_off",
                nodes = node_list(nodes),
                count = nodes.len()
            ),
            Claim::LinkCut { leader, nodes } => t!(
                "headline.link_cut",
                leader,
                nodes = node_list(nodes),
                count = nodes.len()
            ),
            Claim::OneWay { nodes, .. } => t!(
                "headline.one_way",
                nodes = node_list(nodes),
                count = nodes.len()
            ),
            Claim::Leads { node, term } => t!("bar.leader", id = node, term),
            Claim::SplitVote { term } => t!("headline.split_vote", term),
            Claim::NextTerm { term } => t!("headline.next_term", term),
            Claim::SlowNetwork {
                round_trip,
                timeout,
            } => t!(
                "headline.slow_network",
                round_trip = round_trip / 1_000,
                timeout = timeout / 1_000
            ),
            Claim::Unseated { old, node, .. } if old == node => t!("headline.reelected", node),
            Claim::Unseated { node, .. } => t!("headline.unseated", node),
            Claim::Disrupted { old, by, reason } => {
                let cause = match reason {
                    TimeoutReason::Forced => t!("headline.disrupted_forced", old, by),
                    TimeoutReason::NoMajority => t!("headline.disrupted_minority", old, by),
                    TimeoutReason::LinkCut => t!("headline.disrupted_link", old, by),
                    TimeoutReason::NoHeartbeat => t!("headline.disrupted", old, by),
                };
                format!("{cause} {}", t!("headline.pre_vote_helps"))
            }
            Claim::MessageLoss {
                per_million,
                is_everywhere: true,
            } => t!("headline.message_loss", percent = per_million / 10_000),
            Claim::MessageLoss { per_million, .. } => {
                t!("headline.link_loss", percent = per_million / 10_000)
            }
            Claim::Redirected { node, to } => t!("headline.redirected", node, to),
            Claim::TookOver { node, .. } => t!("headline.took_over", node),
            Claim::RequestLost { node, label } => t!("headline.request_lost", node, label),
            Claim::Committed { node, term, entry } => {
                t!("headline.committed", node, term, entry = label(entry))
            }
            Claim::Replicating { node, term, entry } => {
                t!("headline.replicating", node, term, entry = label(entry))
            }
            Claim::EarlierTerm { entry, term } => {
                t!("headline.earlier_term", entry = label(entry), term)
            }
            Claim::UncommittedMajority {
                entry, count, all, ..
            } => t!(
                "headline.uncommitted_majority",
                entry = label(entry),
                count,
                all
            ),
            Claim::Reaches { node, others: 0 } => t!("headline.alone", node),
            Claim::Reaches { node, others } => t!("headline.reaches", node, others),
            Claim::Unanswered { node, others: 0 } => t!("headline.unanswered", node),
            Claim::Unanswered { node, others } => t!("headline.few_responses", node, others),
            Claim::CommitNeeds { needed, all, .. } => t!("headline.commit_needs", needed, all),
            Claim::Challenged { node, candidate } => t!("headline.challenged", node, candidate),
            Claim::CannotCommit { node, entry } => {
                t!("headline.stuck_entry", node, entry = label(entry))
            }
            Claim::NoMajority { node } => t!("headline.stuck", node),
            Claim::SameTerm { node, other, term } => t!("headline.same_term", node, other, term),
            Claim::Leaders { count, node } => t!("headline.leaders", count = leaders(count), node),
            Claim::OnlyOneCommits { count, node } => {
                t!("headline.two_leaders", count = leaders(count), node)
            }
            Claim::NoneCommits { count } => t!("headline.two_stuck", count = leaders(count)),
            Claim::HasCommitted { node, entry } => {
                t!("headline.has_committed", node, entry = label(entry))
            }
            Claim::Stale { node, term } => t!("headline.stale", node, term),
            Claim::WillOverwrite {
                entry,
                deposed: Some(node),
                ..
            } => t!("headline.deposed_entry", node, entry = label(entry)),
            Claim::WillOverwrite {
                node, term, entry, ..
            } => t!("headline.will_overwrite", node, term, entry = label(entry)),
            Claim::LogsDiffer {
                node, term, index, ..
            } => t!("headline.conflict", node, term, index),
            Claim::Replaced { lost, node, .. } => {
                t!(
                    "headline.overwritten",
                    lost = labels(lost),
                    count = lost.len(),
                    node
                )
            }
            Claim::NeverCommitted { lost } => {
                t!(
                    "headline.never_committed",
                    lost = labels(lost),
                    count = lost.len()
                )
            }
            Claim::Survived { entry, lost } => {
                t!(
                    "headline.survived",
                    entry = label(entry),
                    lost = labels(lost)
                )
            }
            Claim::Durable { entry } => t!("headline.durable", entry = label(entry)),
            Claim::Deposed { old, node, term } => t!("headline.deposed", old, node, term),
        }
    }
}

/// Names a few writes, or the ends of a longer series, which would not fit in a headline.
fn labels(writes: &[EntryView]) -> String {
    match writes {
        [first, _, _, .., last] => t!("headline.series", first = label(first), last = label(last)),
        _ => join(
            writes
                .iter()
                .map(|write| label(write).to_string())
                .collect(),
        ),
    }
}

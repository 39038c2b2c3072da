//! Maps trace events to the rules of Figure 2. Every value comes from the run.

use crate::base::text::t;
use crate::model::nodes::newest_leader;
use raftwerk_core::trace::{
    CommitReason, Event, FollowerReason, IgnoreReason, Kind, Role, VoteRefusal,
};
use raftwerk_core::{NodeId, Term};
use raftwerk_wire::explain::explain;
use raftwerk_wire::view::{ClusterView, EventView};

/// How long a rule stays highlighted before the heartbeat rule replaces it (microseconds).
const MIN_DISPLAY_TIME: u64 = 100_000;

/// The rules that fired in the latest step that fired any, optionally on one node only.
pub fn latest(view: &ClusterView, events: &[EventView], node: Option<u64>) -> Vec<RuleHighlight> {
    let leader = newest_leader(view).filter(|leader| node.is_none_or(|node| node == leader.id));
    // Walk backward through the steps. `start` is the index of the current step's first event.
    let mut start = events.len();
    for step in events
        .chunk_by(|a, b| (a.step, a.event.node) == (b.step, b.event.node))
        .rev()
    {
        start -= step.len();
        let first = &step[0].event;
        // This step and all earlier ones are old, so show the leader's heartbeats instead. Without
        // a leader there are no heartbeats, and the last rule stays however old it is.
        if leader.is_some() && view.now.saturating_sub(first.at.0) > MIN_DISPLAY_TIME {
            break;
        }
        if node.is_some_and(|node| node != first.node.0) {
            continue;
        }
        // With pre-vote, a timeout does not make the node a candidate, so Figure 2's timeout rule
        // does not apply. Skip the events of this step that precede the pre-vote.
        let pre_vote = step
            .iter()
            .position(|view| matches!(view.event.kind, Kind::StartedPreVote { .. }));
        let step = &step[pre_vote.unwrap_or(0)..];
        let highlights = Vec::from_iter(
            step.iter()
                .filter_map(|view| rule_of(view, &events[..start])),
        );
        if !highlights.is_empty() {
            return highlights;
        }
    }
    // If no rule fired recently, show the leader's heartbeat rule. Heartbeats leave no trace events.
    Vec::from_iter(leader.map(|leader| RuleHighlight {
        rule: "Leaders 1".to_string(),
        detail: t!(
            "figure2.heartbeat",
            node = leader.id,
            term = leader.term,
            commit = leader.commit
        ),
        broken: false,
    }))
}

/// Every rule that fired, newest first, optionally on one node only.
pub fn history(
    events: &[EventView],
    node: Option<u64>,
) -> impl Iterator<Item = (&EventView, RuleHighlight)> {
    let wanted = events
        .iter()
        .enumerate()
        .rev()
        .filter(move |(_, view)| node.is_none_or(|node| node == view.event.node.0));
    wanted.filter_map(|(at, view)| {
        // Skip a timeout that leads to a pre-vote, because it does not make the node a candidate.
        let next = events.get(at + 1).map(|next| &next.event.kind);
        let is_pre_vote = matches!(next, Some(Kind::StartedPreVote { .. }));
        Some((view, rule_of(view, &events[..at]).filter(|_| !is_pre_vote)?))
    })
}

/// The Figure 2 rule that an event applied, with its values. `earlier` holds the preceding events.
pub fn rule_of(
    EventView { event, cause, .. }: &EventView,
    earlier: &[EventView],
) -> Option<RuleHighlight> {
    // `explain` gives a one-sentence summary, and the comparison that decided the outcome.
    let node = event.node;
    let term = event.term;
    let summary = || explain(event).what;
    let comparison = || explain(event).compared.unwrap_or_default();
    let summary_and_comparison = || format!("{} {}", summary(), comparison());
    let (rule, detail) = match &event.kind {
        Kind::Booted { .. } => ("Persistent state", summary()),
        Kind::Applying { to, .. } => ("All Servers 1", format!("{node}: lastApplied = {to}")),
        Kind::BecameFollower {
            reason: FollowerReason::HigherTerm { mine, theirs, .. },
            ..
        } => (
            "All Servers 2",
            format!("{node}: currentTerm {mine} → {theirs}"),
        ),
        // A candidate has received an AppendEntries from the leader of its term.
        Kind::BecameFollower {
            was: Role::Candidate,
            reason: FollowerReason::LeaderSpoke { .. },
        } => ("Candidates 3", summary()),
        Kind::FoundLeader { .. } => ("Followers 1", summary()),
        Kind::ElectionTimedOut { .. } if was_candidate(event, earlier) => {
            ("Candidates 4", summary())
        }
        Kind::ElectionTimedOut { .. } => ("Followers 2", summary()),
        Kind::StartedElection { last, .. } => (
            "Candidates 1",
            format!(
                "{node}: currentTerm = {term}, votedFor = {node}, lastLogIndex = {}, lastLogTerm = {}",
                last.index, last.term
            ),
        ),
        // A candidate has counted another node's vote, but has no majority yet. `pre` marks a
        // pre-vote.
        Kind::CountedVote {
            pre: false,
            from,
            yes,
            need,
            ..
        } if yes < need && *from != node => ("Candidates 2", summary_and_comparison()),
        Kind::BecameLeader { .. } => ("Candidates 2", summary()),
        Kind::GrantedVote { pre: false, to, .. } => (
            "RequestVote 2",
            format!("{node}: votedFor = {to}. {}", comparison()),
        ),
        Kind::RefusedVote {
            pre: false, reason, ..
        } => match reason {
            VoteRefusal::OlderTerm { .. } => ("RequestVote 1", summary()),
            VoteRefusal::VotedFor(_) | VoteRefusal::LogBehind { .. } | VoteRefusal::Leading => {
                ("RequestVote 2", summary_and_comparison())
            }
            _ => (t!("figure2.extension"), summary()),
        },
        Kind::Ignored {
            from,
            reason: IgnoreReason::StaleTerm { theirs, .. },
        } => (
            stale_rule(*from, *theirs, *cause, earlier)?,
            format!("{from} → {node}: {}", comparison()),
        ),
        // A failed consistency check, a truncation of conflicting entries, and an append.
        Kind::RefusedAppend { .. } => ("AppendEntries 2", comparison()),
        Kind::CutLog { .. } => ("AppendEntries 3", summary_and_comparison()),
        Kind::AcceptedAppend { .. } => ("AppendEntries 4", summary_and_comparison()),
        Kind::Committed {
            from,
            to,
            reason: CommitReason::Leader(_),
        } => (
            "AppendEntries 5",
            format!("{node}: commitIndex {from} → {to}"),
        ),
        Kind::AppendedCommand { .. } => ("Leaders 2", summary()),
        Kind::Matched { peer, to } => ("Leaders 3", format!("{node}: matchIndex[{peer}] = {to}")),
        // The leader has lowered nextIndex after a rejection.
        Kind::Backtracked { .. } => ("Leaders 3", summary()),
        Kind::Committed {
            from,
            to,
            reason: CommitReason::Quorum { .. },
        } => (
            "Leaders 4",
            format!("{node}: commitIndex {from} → {to}. {}", comparison()),
        ),
        // A majority has the entry, but it is from an earlier term (section 5.4.2).
        Kind::CommitWithheld { .. } => ("Leaders 4", summary()),
        // The initial configuration has term 0 and is not the result of any rule.
        Kind::MembershipInForce { id, .. } | Kind::MembershipCommitted { id } if id.term.0 == 0 => {
            return None;
        }
        // Other notable events come from extensions, such as pre-vote or snapshots.
        kind if kind.is_landmark() => (t!("figure2.extension"), summary()),
        _ => return None,
    };
    Some(RuleHighlight {
        rule: rule.to_string(),
        detail,
        broken: false,
    })
}

/// Whether the node was a candidate when it timed out. The trace does not record the role, so this
/// looks for the node's last change of role.
fn was_candidate(event: &Event, earlier: &[EventView]) -> bool {
    let mut node_events = earlier
        .iter()
        .rev()
        .filter(|view| view.event.node == event.node);
    node_events.find_map(|view| match view.event.kind {
        Kind::StartedElection { .. } => Some(true),
        Kind::BecameFollower { .. } | Kind::Booted { .. } | Kind::StartedPreVote { .. } => {
            Some(false)
        }
        _ => None,
    }) == Some(true)
}

/// The rule that rejected a message of the stale `term`. The trace does not record the message's
/// type, so this infers it from the sender's role in that term. `cause` is the ID of the event that
/// sent it.
fn stale_rule(
    sender: NodeId,
    term: Term,
    cause: Option<u64>,
    earlier: &[EventView],
) -> Option<&'static str> {
    // If the sender was responding to a request, the stale message is a response. Figure 2 has no
    // rule for stale responses.
    let sending_event = earlier.iter().rfind(|view| Some(view.id) == cause);
    if sending_event.is_some_and(|view| {
        matches!(
            view.event.kind,
            Kind::RefusedVote { .. } | Kind::GrantedVote { .. } | Kind::Ignored { .. }
        )
    }) {
        return None;
    }
    let events = earlier.iter().rev().map(|view| &view.event);
    events
        .filter(|event| event.term == term)
        .find_map(|event| match event.kind {
            Kind::AcceptedAppend { leader, .. } if leader == sender => Some("AppendEntries 1"),
            Kind::BecameLeader { .. } if event.node == sender => Some("AppendEntries 1"),
            Kind::StartedElection { .. } if event.node == sender => Some("RequestVote 1"),
            _ => None,
        })
}

/// A rule's name, the sections that the figure cites for it, and its catalog key.
pub type Rule = (&'static str, &'static str, &'static str);

/// The figure's boxes. Rules are numbered by their position in the box, as in `raftwerk check`.
pub const BOXES: [(&str, &[Rule]); 7] = [
    (
        "figure2.state",
        &[
            ("Persistent state", "", "figure2.persistent_state"),
            ("State", "", "figure2.volatile_state"),
            ("Arguments", "", "figure2.arguments"),
        ],
    ),
    (
        "figure2.request_vote",
        &[
            ("RequestVote 1", "5.1", "figure2.requestvote_1"),
            ("RequestVote 2", "5.2, 5.4", "figure2.requestvote_2"),
        ],
    ),
    (
        "figure2.append_entries",
        &[
            ("AppendEntries 1", "5.1", "figure2.appendentries_1"),
            ("AppendEntries 2", "5.3", "figure2.appendentries_2"),
            ("AppendEntries 3", "5.3", "figure2.appendentries_3"),
            ("AppendEntries 4", "", "figure2.appendentries_4"),
            ("AppendEntries 5", "", "figure2.appendentries_5"),
        ],
    ),
    (
        "figure2.all_servers",
        &[
            ("All Servers 1", "5.3", "figure2.all_servers_1"),
            ("All Servers 2", "5.1", "figure2.all_servers_2"),
        ],
    ),
    (
        "figure2.followers",
        &[
            ("Followers 1", "5.2", "figure2.followers_1"),
            ("Followers 2", "5.2", "figure2.followers_2"),
        ],
    ),
    (
        "figure2.candidates",
        &[
            ("Candidates 1", "5.2", "figure2.candidates_1"),
            ("Candidates 2", "5.2", "figure2.candidates_2"),
            ("Candidates 3", "5.2", "figure2.candidates_3"),
            ("Candidates 4", "5.2", "figure2.candidates_4"),
        ],
    ),
    (
        "figure2.leaders",
        &[
            ("Leaders 1", "5.2", "figure2.leaders_1"),
            ("Leaders 2", "5.3", "figure2.leaders_2"),
            ("Leaders 3", "5.3", "figure2.leaders_3"),
            ("Leaders 4", "5.3, 5.4", "figure2.leaders_4"),
        ],
    ),
];

/// A rule to highlight.
#[derive(Clone, Debug, PartialEq)]
pub struct RuleHighlight {
    /// The rule's name, such as `AppendEntries 3`. If Figure 2 has no such rule, the name is shown
    /// only above the figure.
    pub rule: String,
    /// The values that it was applied to.
    pub detail: String,
    /// Whether it was violated.
    pub broken: bool,
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_sim::scenario::{Advance, Lesson};

    /// Plays a lesson to its end, and collects the rules that fire.
    fn highlights_of(id: &str) -> Vec<RuleHighlight> {
        let (mut lesson, mut history) =
            Lesson::begin(crate::model::lessons::find(id).unwrap()).unwrap();
        let mut highlights = Vec::new();
        // `Uncontrolled` means that the lesson's script has ended.
        while lesson.advance(&mut history, u64::MAX) != Advance::Uncontrolled {
            // Take the reader's part, if the lesson is waiting for an action.
            lesson.perform_task();
            highlights.extend(latest(
                &history.view(history.now()),
                &history.recent_events(200),
                None,
            ));
        }
        highlights
    }

    /// The rules that fire in a three-node cluster in which these nodes time out at time 0.
    fn election(nodes: &[u64]) -> Vec<RuleHighlight> {
        let mut setup = raftwerk_sim::Setup::playground(3, 1);
        // The Figure 8 lesson runs plain Raft, without extensions such as pre-vote.
        setup.switches = crate::model::lessons::find("figure-8")
            .unwrap()
            .setup()
            .unwrap()
            .switches;
        let mut history = raftwerk_sim::History::new(setup);
        let mut highlights = Vec::new();
        for &node in nodes {
            history.act(raftwerk_sim::Action::TimeOut(node), 0).unwrap();
        }
        // Cut the link between nodes 2 and 3. Node 2 then gets only one rejection, and stays a
        // candidate until it receives an AppendEntries from the winner.
        history
            .act(raftwerk_sim::Action::Cut { from: 3, to: 2 }, 0)
            .unwrap();
        history
            .act(raftwerk_sim::Action::Cut { from: 2, to: 3 }, 0)
            .unwrap();
        // Play the first half second, one event at a time.
        let end_micros = 500_000;
        while history.run_until(end_micros, 1) > 0 {
            highlights.extend(latest(
                &history.view(history.now()),
                &history.recent_events(200),
                None,
            ));
        }
        highlights
    }

    /// Together, a few lessons and two contested elections must exercise every rule of Figure 2.
    #[test]
    fn the_lessons_fire_the_rules_of_the_figure() {
        let lessons = [
            "figure-8",
            "two-leaders",
            "split-vote",
            "cried-term",
            "long-log-high-term",
        ];
        let highlights = [
            lessons.map(highlights_of).concat(),
            // Node 2 times out twice, so it restarts its election as a candidate.
            election(&[1, 2, 2]),
            election(&[1, 2]),
        ]
        .concat();
        // Every rule must fire somewhere, except the two that only describe fields.
        let rules = BOXES.iter().flat_map(|(_, rules)| *rules);
        let unseen = rules
            .map(|(name, _, _)| *name)
            .filter(|name| highlights.iter().all(|highlight| highlight.rule != *name));
        assert_eq!(Vec::from_iter(unseen), ["State", "Arguments"]);
        let denied = |highlight: &RuleHighlight| {
            highlight.rule == "RequestVote 2"
                && highlight.detail.contains("lastLogTerm 1 (S1) < 2 (S3)")
        };
        assert!(highlights.iter().any(denied));
    }

    #[test]
    fn pre_votes_are_not_attributed_to_the_figure() {
        let mut highlights = highlights_of("pre-vote");
        highlights.retain(|highlight| highlight.detail.contains("pre-vote"));
        assert!(!highlights.is_empty());
        assert!(
            highlights
                .iter()
                .all(|highlight| highlight.rule == "Not in Figure 2")
        );
    }
}

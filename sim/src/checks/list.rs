//! The checks by name, each with the catalog key of its statement.

/// Every invariant that the simulator checks. `sim/text/checks.txt` states what each requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Check {
    Node,
    NoHoles,
    DrainOrder,
    DurableFirst,
    Monotonic,
    OneVote,
    Campaign,
    CompleteLog,
    Elected,
    ElectionTimer,
    QuietPeriod,
    FitToLead,
    LeadershipTransfer,
    Backtracking,
    BoundedLog,
    ElectionSafety,
    AppendOnly,
    LogMatching,
    LeaderCompleteness,
    CommitRule,
    CommittedStays,
    MajorityOnDisk,
    Members,
    SameState,
    Snapshots,
    Acknowledged,
    SessionResponses,
    FreshReads,
    OneLease,
    Linearizable,
    History,
    Refinement,
    Files,
    ApplyLimit,
    Tickets,
    Progress,
    Availability,
}

impl Check {
    /// Looks up a check by name.
    pub fn named(name: &str) -> Check {
        let found = ALL.iter().find(|(_, known, _)| *known == name);
        found.expect("every check is listed").0
    }

    /// Whether the check is built into every world, running after each event or after healing.
    pub fn is_built_in(self) -> bool {
        !matches!(
            self,
            Check::History | Check::Refinement | Check::Files | Check::ApplyLimit
        )
    }
}

/// Every check, as (check, name, catalog key of its statement). Saved runs, lessons and reports
/// identify a check by its name, so names never change. The UI shows a title from the catalog.
pub(super) const ALL: [(Check, &str, &str); 37] = [
    (Check::Node, "Node invariants", "check.node"),
    (Check::NoHoles, "No holes", "check.no_holes"),
    (Check::DrainOrder, "Drain order", "check.drain_order"),
    (
        Check::DurableFirst,
        "On disk before sent",
        "check.durable_first",
    ),
    (Check::Monotonic, "Monotonic terms", "check.monotonic"),
    (Check::OneVote, "One vote per term", "check.one_vote"),
    (
        Check::Campaign,
        "Only voters in elections",
        "check.campaign",
    ),
    (
        Check::CompleteLog,
        "Votes for complete logs",
        "check.complete_log",
    ),
    (Check::Elected, "Elected by a majority", "check.elected"),
    (
        Check::ElectionTimer,
        "Election timer",
        "check.election_timer",
    ),
    (Check::QuietPeriod, "Silence kept", "check.silence"),
    (Check::FitToLead, "Fit to lead", "check.fit_to_lead"),
    (Check::LeadershipTransfer, "Handing over", "check.handover"),
    (Check::Backtracking, "Looking back", "check.looking_back"),
    (Check::BoundedLog, "Bounded log", "check.bounded_log"),
    (
        Check::ElectionSafety,
        "Election safety",
        "check.election_safety",
    ),
    (Check::AppendOnly, "Leader append-only", "check.append_only"),
    (Check::LogMatching, "Log matching", "check.log_matching"),
    (
        Check::LeaderCompleteness,
        "Leader completeness",
        "check.leader_completeness",
    ),
    (Check::CommitRule, "Commit rule", "check.commit_rule"),
    (
        Check::CommittedStays,
        "Committed entries stay",
        "check.committed_stays",
    ),
    (
        Check::MajorityOnDisk,
        "Committed on a majority of disks",
        "check.majority_on_disk",
    ),
    (
        Check::Members,
        "Members one step at a time",
        "check.members",
    ),
    (Check::SameState, "State machine safety", "check.same_state"),
    (
        Check::Snapshots,
        "Snapshots hold the past",
        "check.snapshots",
    ),
    (
        Check::Acknowledged,
        "Acknowledged writes survive",
        "check.acknowledged",
    ),
    (
        Check::SessionResponses,
        "Session answers identical",
        "check.session_answers",
    ),
    (Check::FreshReads, "Read freshness", "check.fresh_reads"),
    (Check::OneLease, "One lease at a time", "check.one_lease"),
    (
        Check::Linearizable,
        "Linearizable answers",
        "check.linearizable",
    ),
    (Check::History, "Linearizable history", "check.history"),
    (
        Check::Refinement,
        "Refinement of Figure 2",
        "check.refinement",
    ),
    (Check::Files, "Synced data survives", "check.files"),
    (Check::ApplyLimit, "Short turns", "check.turns"),
    (Check::Tickets, "Every ticket ends once", "check.tickets"),
    (Check::Progress, "Progress after healing", "check.progress"),
    (Check::Availability, "Availability", "check.availability"),
];

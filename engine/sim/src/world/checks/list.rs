//! The checks by name, each with the catalog key of its statement.

/// Every invariant that the simulator checks. `engine/sim/text/checks.txt` states what each requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Check {
    /// The core's own consistency check, `Raft::check`, passes.
    Node,
    /// A log has no gaps.
    NoHoles,
    /// The core emits a batch of outputs in the documented order, disk writes first.
    DrainOrder,
    /// A vote or acknowledgement is on disk before it is sent.
    DurableFirst,
    /// currentTerm, commitIndex and lastApplied never decrease.
    Monotonic,
    /// A node votes at most once per term, even across crashes.
    OneVote,
    /// Only nodes that the membership allows campaign or vote.
    Campaign,
    /// A node votes only for a candidate whose log is at least as up to date as its own.
    CompleteLog,
    /// A new leader has the votes of a quorum.
    Elected,
    /// Only a message from the leader or a granted vote resets the election timer.
    ElectionTimer,
    /// With leader leases, a node neither votes nor campaigns for an election timeout after it last
    /// heard from its leader.
    QuietPeriod,
    /// A leader steps down if it loses contact with a quorum or its disk stalls.
    LeaderStepsDown,
    /// TimeoutNow goes to an up-to-date voter, and no proposal is accepted during the transfer.
    LeadershipTransfer,
    /// After an AppendEntries rejection, nextIndex skips back as far as the follower's hint allows.
    Backtracking,
    /// A leader's uncommitted entries stay within the size limit.
    BoundedLog,
    /// At most one leader per term (paper Figure 3, like the next three).
    ElectionSafety,
    AppendOnly,
    LogMatching,
    LeaderCompleteness,
    /// A leader commits only entries of its own term directly (paper 5.4.2).
    CommitRule,
    /// A committed entry is never replaced.
    CommittedStays,
    /// A committed entry is on a quorum of disks.
    MajorityOnDisk,
    /// The membership follows the log and changes one safe step at a time.
    Members,
    /// All state machines are equal at the same index (State Machine Safety).
    SameState,
    /// A snapshot holds exactly the state at its last index.
    Snapshots,
    /// An acknowledged write is committed and stays committed.
    Acknowledged,
    /// A retried request gets the same response as the first attempt.
    SessionResponses,
    /// A read reflects every operation that completed before it began.
    FreshReads,
    /// At most one node holds a leader lease at a time.
    OneLease,
    /// Every response matches the reference store.
    Linearizable,
    /// External check: the clients' history is linearizable.
    History,
    /// External check: the trace follows the rules of the paper's Figure 2.
    Refinement,
    /// External check: the real WAL recovers all synced data.
    Files,
    /// External check: one loop iteration applies a bounded amount of work.
    ApplyLimit,
    /// Every request that the core accepts, identified by its *ticket*, is resolved exactly once.
    Tickets,
    /// The cluster makes progress once all faults have ended.
    Progress,
    /// The cluster keeps serving during faults that it should tolerate.
    Availability,
}

/// Whether a replay of a run's actions repeats a failure of this check. The other failures, and
/// panics, are reported by the tool that drives the run.
pub(crate) fn is_found_by_replay(name: &str) -> bool {
    let needs_healing = [Check::Tickets, Check::Progress, Check::Availability];
    ALL.iter().any(|(check, known, _)| {
        *known == name && check.is_built_in() && !needs_healing.contains(check)
    })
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

/// Every check, as (check, name, catalog key of its statement). The names are opaque IDs that saved
/// runs, lessons and reports store, so they never change. The variants of [`Check`] describe the
/// rules, and the UI shows a title from the catalog.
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
    (Check::LeaderStepsDown, "Fit to lead", "check.fit_to_lead"),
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

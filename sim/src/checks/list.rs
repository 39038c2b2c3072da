//! The checks by name, each with its statement.

/// Every check.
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
    Silence,
    FitToLead,
    Handover,
    LookingBack,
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
    SessionAnswers,
    FreshReads,
    OneLease,
    Linearizable,
    History,
    Refinement,
    Watches,
    Leases,
    Files,
    Turns,
    Tickets,
    Progress,
    Availability,
}

impl Check {
    /// The check of a violation.
    pub fn named(name: &str) -> Check {
        let found = ALL.iter().find(|(_, known, _)| *known == name);
        found.expect("every check is listed").0
    }

    /// Whether it applies to every world, after every event or when a run is healed.
    pub fn is_everywhere(self) -> bool {
        !matches!(
            self,
            Check::History
                | Check::Refinement
                | Check::Watches
                | Check::Leases
                | Check::Files
                | Check::Turns
        )
    }
}

/// Every check with its name and its statement.
pub(super) const ALL: [(Check, &str, &str); 39] = [
    (
        Check::Node,
        "Node invariants",
        "Each node's own numbers fit together after every input.",
    ),
    (
        Check::NoHoles,
        "No holes",
        "A log has an entry at each of its positions, in their order.",
    ),
    (
        Check::DrainOrder,
        "Drain order",
        "A node hands out its write first, then messages, snapshots to send and to load, entries to \
         apply, answers and notices.",
    ),
    (
        Check::DurableFirst,
        "On disk before sent",
        "A vote, a candidacy or an acknowledgement leaves only when the disk holds what it \
         promises.",
    ),
    (
        Check::Monotonic,
        "Monotonic terms",
        "Term, commit index and applied index of a node never fall; across a restart the term \
         never falls below the disk's, nor below one in which the node has voted.",
    ),
    (
        Check::OneVote,
        "One vote per term",
        "A node never changes its vote within a term, not even through a crash.",
    ),
    (
        Check::Campaign,
        "Only voters in elections",
        "A candidate is a voter of the membership that it knows to be committed, or a learner \
         whose log blocks an election. A node that knows no members does not vote.",
    ),
    (
        Check::CompleteLog,
        "Votes for complete logs",
        "A node votes, and repeats its vote, only for a log that is at least as complete as its \
         own.",
    ),
    (
        Check::Elected,
        "Elected by a majority",
        "A leader has the votes of a majority of every half of its members, in its term.",
    ),
    (
        Check::ElectionTimer,
        "Election timer",
        "A node restarts its election timer whenever it hears the leader of its term, votes or \
         campaigns, and for no other reason.",
    ),
    (
        Check::Silence,
        "Silence kept",
        "With leases on, a node that heard its leader, voted or started neither votes for another \
         node nor campaigns for one election timeout of its own clock, unless a leader hands \
         over.",
    ),
    (
        Check::FitToLead,
        "Fit to lead",
        "A leader whose disk has hung for an election timeout hands over; one that has not heard \
         a majority of every half of its members for that long steps down.",
    ),
    (
        Check::Handover,
        "Handing over",
        "Leadership is handed only to a voter that has the whole log, and the leader accepts no \
         requests meanwhile.",
    ),
    (
        Check::LookingBack,
        "Looking back",
        "A leader goes back in a peer's log only when its last probe was refused, and never to an \
         entry newer than the one that the peer has there.",
    ),
    (
        Check::BoundedLog,
        "Bounded log",
        "A leader accepts no command while too many bytes wait to be committed.",
    ),
    (
        Check::ElectionSafety,
        "Election safety",
        "A term has at most one leader.",
    ),
    (
        Check::AppendOnly,
        "Leader append-only",
        "A leader never removes or replaces an entry of its log.",
    ),
    (
        Check::LogMatching,
        "Log matching",
        "Two logs that hold the same term at an index are equal up to that index.",
    ),
    (
        Check::LeaderCompleteness,
        "Leader completeness",
        "A leader's log holds every entry committed in an earlier term.",
    ),
    (
        Check::CommitRule,
        "Commit rule",
        "A leader commits by counting copies of entries of its own term only.",
    ),
    (
        Check::CommittedStays,
        "Committed entries stay",
        "What is committed at an index is the same on every node and for ever.",
    ),
    (
        Check::MajorityOnDisk,
        "Committed on a majority of disks",
        "When an entry becomes committed, the disks of a majority hold it.",
    ),
    (
        Check::Members,
        "Members one step at a time",
        "The members in force are those of the newest entry that names any; a leader changes them \
         only by a step that keeps majorities in touch, when the last change and an entry of its \
         own term are committed, and a new voter has the log first and keeps up with it; a node \
         that learns of its removal is removed for good.",
    ),
    (
        Check::SameState,
        "State machine safety",
        "After the same index every state machine is the same.",
    ),
    (
        Check::Snapshots,
        "Snapshots hold the past",
        "A snapshot holds exactly the state, the members and the sessions of the index it names, \
         and that is committed; it replaces no entry that the state machine is still applying.",
    ),
    (
        Check::Acknowledged,
        "Acknowledged writes survive",
        "A write that was reported as done stays in the committed log.",
    ),
    (
        Check::SessionAnswers,
        "Session answers identical",
        "A request of a session has one answer, however often it is sent.",
    ),
    (
        Check::FreshReads,
        "Read freshness",
        "A fresh read covers everything that was finished when it began; a read that reports its \
         age covers everything that was finished that long ago.",
    ),
    (
        Check::OneLease,
        "One lease at a time",
        "At every moment at most one node believes that it may serve reads from a lease, and no \
         answer relies on an expired lease.",
    ),
    (
        Check::Linearizable,
        "Linearizable answers",
        "Every answer is the one that the operations give one after the other, in the order of \
         the log, and none takes effect before it began.",
    ),
    (
        Check::History,
        "Linearizable history",
        "The answers about each key have an order in which a single store would have given them; \
         checked at the end of a storm.",
    ),
    (
        Check::Refinement,
        "Refinement of Figure 2",
        "Every event of a node's trace is allowed by a machine written from the paper; checked in \
         some storms.",
    ),
    (
        Check::Watches,
        "Complete watches",
        "A watch returns every change once, in order; checked in some storms.",
    ),
    (
        Check::Leases,
        "Leases keep their time",
        "A lease ends neither early nor much too late, and a lock has one holder; checked in some \
         storms.",
    ),
    (
        Check::Files,
        "Synced data survives",
        "The server's files keep what was synced or recorded; checked in some storms.",
    ),
    (
        Check::Turns,
        "Short turns",
        "The store touches only so many keys before Raft goes on; checked in some storms.",
    ),
    (
        Check::Tickets,
        "Every ticket ends once",
        "Every request that a node accepted ends exactly once; only a crash may end it silently.",
    ),
    (
        Check::Progress,
        "Progress after healing",
        "When faults end, every node soon catches up, and a new write is soon applied on every \
         node.",
    ),
    (
        Check::Availability,
        "Availability",
        "In a calm world a leader is soon elected and stays, accepts writes and brings every node \
         up to date; a leader that cannot lead soon steps down.",
    ),
];

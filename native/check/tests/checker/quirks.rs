//! The ways in which the model can deviate from Figure 2: legal variants, and bugs with their rules.

use raftwerk_check::{Advisory, Stage};

/// Defines [`Quirk`] and one table for each group of quirks.
macro_rules! quirks {
    (
        variants { $($variant:ident,)* }
        advisories { $($advisory:ident,)* }
        bugs { $($bug:ident => $rule:literal,)* }
        optional_bugs { $($optional:ident in $stage:ident => $optional_rule:literal,)* }
    ) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Quirk {
            $($variant,)* $($advisory,)* $($bug,)* $($optional,)*
            /// A bug only in combination with a variant that sends part of the missing entries.
            CommitsUpToOwnLength,
            /// Bugs only if the leader can back up past the start of a follower's stale entries.
            AcknowledgesWholeLogWithEntries,
            AcknowledgesLogAfterSnapshot,
            /// A bug that random runs rarely expose.
            AcknowledgesRejectedSnapshot,
        }

        /// Designs that pass even with `--strict`.
        pub const VARIANTS: &[Quirk] = &[$(Quirk::$variant,)*];
        /// Designs that pass with the advisory of the same name.
        pub const ADVISORIES: &[(Quirk, Advisory)] = &[$((Quirk::$advisory, Advisory::$advisory),)*];
        /// Bugs that the default check finds, and the rule that it names.
        pub const BUGS: &[(Quirk, &str)] = &[$((Quirk::$bug, $rule),)*];
        /// Bugs that only an optional stage finds.
        pub const OPTIONAL_BUGS: &[(Quirk, Stage, &str)] =
            &[$((Quirk::$optional, Stage::$stage, $optional_rule),)*];
    };
}

// Each bug is followed by the rule that the checker must name. "Leaders 4" is the fourth item under
// "Leaders" in Figure 2 of the Raft paper.
quirks! {
    variants {
        // A new leader appends an empty entry.
        NoOp,
        PreVote,
        CheckQuorum,
        FastBacktracking,
        Batching,
        OneEntryPerRequest,
        Pipelining,
        EmptyHeartbeats,
        // A follower passes client requests on to the leader.
        Forwarding,
        // Log indexes start at 0, or at 2.
        FirstIndex0,
        FirstIndex2,
        // A node that knows a leader ignores candidates.
        StickyLeader,
        // A node does not respond to a candidate that it refuses.
        SilentRefusals,
        // A node resets its election timer whenever it adopts a higher term.
        ResetOnNewTerm,
        // A follower truncates its log already when the request's previous entry conflicts.
        DeleteConflictingPrev,
        // A delayed request may lower a follower's commit index.
        FallingCommit,
        // A follower may commit beyond the request's entries, if its log ends in this term.
        EagerCommit,
        // `leader_commit` is capped at the follower's matchIndex.
        CappedLeaderCommit,
        // A node saves only in steps in which it sends something.
        LazySave,
        ReadIndex,
        NoMatchIndexField,
        // `match_index` points one past the last matching entry.
        ExclusiveMatchIndex,
        RejectsUntilNoOpCommits,
        AppendsOnHeartbeat,
        RetriesOnHeartbeat,
        // A rejection of a request from the leader's earlier term also lowers nextIndex.
        BacksUpOnOldRejection,
        CompactsUnprompted,
        CommitRestartsAtZero,
    }
    advisories {
        IgnoresOldLeader,
        AcknowledgesCommitIndex,
        CommitsEntryOnAllNodes,
        SendsBeforeSave,
        SendsWholeLog,
    }
    bugs {
        IgnoresTermInResponses => "All Servers 2",
        KeepsRoleInNewTerm => "All Servers 2",
        VotesForOldTerm => "RequestVote 1",
        VotesTwice => "RequestVote 2",
        ComparesLogsByLength => "RequestVote 2",
        DemandsLongerLog => "RequestVote 2",
        SkipsLogComparison => "RequestVote 2",
        KeepsVoteInNewTerm => "RequestVote 2",
        AcceptsOldLeader => "AppendEntries 1",
        AcceptsHeartbeatsUnchecked => "AppendEntries 2",
        IgnoresPrevTerm => "AppendEntries 2",
        AlwaysTruncates => "AppendEntries 3",
        NeverTruncates => "AppendEntries 3",
        AppendsDuplicates => "AppendEntries 4",
        CommitsWholeLog => "AppendEntries 5",
        FollowerNeverCommits => "AppendEntries 5",
        ResetsOnRefusal => "Followers 2",
        ResetsForOldLeader => "Followers 2",
        NoResetOnVote => "Followers 2",
        NoResetOnAppend => "Followers 2",
        NoSelfVote => "Candidates 1",
        CountsDuplicateVotes => "Candidates 2",
        CountsOldVotes => "Candidates 2",
        HalfIsMajority => "Candidates 2",
        CandidateNeverYields => "Candidates 3",
        CandidateNeverRetries => "Candidates 4",
        NoHeartbeats => "Leaders 1",
        RespondsBeforeCommit => "Leaders 2",
        NeverResponds => "Leaders 2",
        NeverLowersNextIndex => "Leaders 3",
        CommitsOldTerms => "Leaders 4",
        CountsOldAcknowledgments => "Leaders 4",
        KeepsMatchIndex => "Leaders 4",
        MatchesOwnLength => "Leaders 4",
        WaitsForAllNodes => "Leaders 4",
        WrongLastLogTerm => "Arguments",
        NeverAnnouncesCommit => "Arguments",
        ClearsVoteOnAppend => "State",
        VoteNotSaved => "Persistent state",
        SavesDefaultsOnInit => "Persistent state",
        LogNotSaved => "Persistent state",
        ReadsLocally => "Fresh reads",
        LeaderDropsUncommitted => "Leader Append-Only",
        AlwaysResigns => "Progress",
        KeepsOldVotes => "Candidates 2",
        CandidateYieldsToOldLeader => "Candidates 3",
        DelaysFirstHeartbeat => "Leaders 1",
        KeepsPendingRequests => "Leaders 2",
        CountsOldAcknowledgmentsWithinLog => "Leaders 4",
        CountsOldAcknowledgmentsInSequence => "Leaders 4",
        ReadIndexCountsOldTerms => "Fresh reads",
        AcknowledgesWholeLog => "Match index",
        VoteSavedOnlyWithTerm => "Persistent state",
        LogSavedOnlyIfResized => "Persistent state",
        ReadIndexCountsOldResponses => "Fresh reads",
        ReadIndexCountsDuplicates => "Fresh reads",
        ReadIndexBeforeCommit => "Fresh reads",
        IgnoresReads => "Read progress",
    }
    optional_bugs {
        // Each row is a bug, the optional stage that finds it, and the rule that must fail.
        WaitsForVoteResponse in SingleNode => "Candidates 2",
        CommitsOnlyOnResponses in SingleNode => "Leaders 4",
        AppliesRetries in Retries => "Exactly once",
        DetectsOnlyLatestRetry in Retries => "Exactly once",
        IgnoresRetries in Retries => "Exactly once",
        OnlyLeaderKeepsSessions in Retries => "Exactly once",
        DeduplicatesWhenAppending in Retries => "Exactly once",
        IgnoresCompact in Snapshots => "Snapshots",
        WrongSnapshotTerm in Snapshots => "Snapshots",
        InstallsOldSnapshot in Snapshots => "Snapshots",
        InstallDiscardsLog in Snapshots => "InstallSnapshot",
        InstallKeepsConflicts in Snapshots => "InstallSnapshot",
        InstallSkipsData in Snapshots => "Fresh reads",
        SnapshotDataNotRestored in Snapshots => "Fresh reads",
        SnapshotDataNotSavedAgain in Snapshots => "Fresh reads",
        NeverSendsSnapshot in Snapshots => "Leaders 3",
        LateSnapshotRollsBack in Snapshots => "Fresh reads",
        InstallSkipsNextEntry in Snapshots => "Fresh reads",
        InstalledDataNotKept in Snapshots => "Fresh reads",
        CreditsCurrentSnapshot in Snapshots => "Leaders 3",
        RejectsCompactedPrev in Snapshots => "Leaders 3",
        SilentOnOldSnapshot in Snapshots => "Leaders 3",
        SnapshotOmitsSessions in SnapshotRetries => "Exactly once",
        LateSnapshotRollsBackSessions in SnapshotRetries => "Exactly once",
    }
}

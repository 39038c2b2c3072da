//! The ways in which the model can deviate from Figure 2: legal variants, and bugs with their rules.

macro_rules! quirks {
    (variants { $($variant:ident,)* } bugs { $($bug:ident => $rule:literal,)* }) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Quirk { $($variant,)* $($bug,)* }

        pub const VARIANTS: &[Quirk] = &[$(Quirk::$variant,)*];
        pub const BUGS: &[(Quirk, &str)] = &[$((Quirk::$bug, $rule),)*];
    };
}

quirks! {
    variants {
        NoOp,
        PreVote,
        CheckQuorum,
        FastBacktracking,
        Batching,
        OneEntryPerRequest,
        Pipelining,
        EmptyHeartbeats,
        Forwarding,
        FirstIndex0,
        FirstIndex2,
        StickyLeader,
        SilentRefusals,
        ResetOnNewTerm,
        DeleteConflictingPrev,
        FallingCommit,
        EagerCommit,
        CappedLeaderCommit,
        LazySave,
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
        LogNotSaved => "Persistent state",
        ReadsLocally => "Fresh reads",
        LeaderDropsUncommitted => "Leader Append-Only",
        AlwaysResigns => "Progress",
    }
}

//! The name, statement and lesson of each rule. Numbers count the items in each box of Figure 2.

use std::fmt;

/// Defines [`Rule`] from a table. Each row has the variant, its name, its lesson and its statement,
/// and rows are grouped by their source in the paper.
macro_rules! rules {
    ($($source:literal { $($rule:ident $name:literal $lesson:literal $statement:literal,)* })*) => {
        /// A rule that the checker enforces.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Rule {
            $($(#[doc = $statement] $rule,)*)*
        }

        impl Rule {
            /// All rules.
            pub const ALL: &[Rule] = &[$($(Rule::$rule,)*)*];

            /// The name in reports and for `--allow`.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self { $($(Rule::$rule => $name,)*)* }
            }

            /// Where the paper states the rule.
            #[must_use]
            pub fn source(self) -> &'static str {
                match self { $($(Rule::$rule => $source,)*)* }
            }

            /// The URL query of the matching lesson in the web UI.
            #[must_use]
            pub fn lesson(self) -> &'static str {
                match self { $($(Rule::$rule => $lesson,)*)* }
            }

            /// The source, name and statement as one sentence.
            #[must_use]
            pub fn headline(self) -> &'static str {
                match self { $($(Rule::$rule => concat!($source, ", ", $name, ": ", $statement),)*)* }
            }
        }
    };
}

// Each row has the variant, the name in reports, the URL query of a lesson in the web UI, and the
// statement. "Leaders 4" is the fourth item under "Leaders" in Figure 2 of the Raft paper.
rules! {
    "Figure 2" {
        AdoptHigherTerm "All Servers 2" "lesson=two-leaders"
            "on a higher term in any request or response, adopt it and become a follower.",
        RefuseOldCandidate "RequestVote 1" "lesson=cold-start"
            "refuse a candidate from an earlier term.",
        VoteOnceIfUpToDate "RequestVote 2" "lesson=vote-once"
            "vote for one candidate per term, if its log is at least as up-to-date.",
        RejectOldLeader "AppendEntries 1" "lesson=two-leaders"
            "reject a leader from an earlier term.",
        ConsistencyCheck "AppendEntries 2" "lesson=figure-7"
            "reply false if the log lacks the previous entry, and true otherwise.",
        DeleteOnlyConflicts "AppendEntries 3" "break=r1-cut-all"
            "delete entries only if they conflict.",
        AppendNewEntries "AppendEntries 4" "lesson=old-letter"
            "append the entries that are not already in the log.",
        FollowerCommit "AppendEntries 5" "lesson=lagging-commit"
            "advance commitIndex to min(leaderCommit, index of the last new entry).",
        ElectionTimer "Followers 2" "lesson=leader-crash"
            "start an election after a timeout without hearing the current leader or granting a vote.",
        StartElection "Candidates 1" "lesson=cold-start"
            "increment the term, vote for yourself and send RequestVote to all other nodes.",
        WinWithMajority "Candidates 2" "lesson=cold-start"
            "become leader when a majority has voted for you in this term.",
        YieldToLeader "Candidates 3" "lesson=split-vote"
            "become a follower on AppendEntries from the new leader.",
        RetryElection "Candidates 4" "lesson=split-vote"
            "start a new election when the timer fires again.",
        SendHeartbeats "Leaders 1" "lesson=leader-crash"
            "send heartbeats to every other node, upon election and then periodically.",
        AppendAndRespond "Leaders 2" "lesson=one-write"
            "append a client's command, and respond once it is committed and applied.",
        ReplicateEntries "Leaders 3" "lesson=probe-and-replicate"
            "send entries from nextIndex on; after a rejection, lower nextIndex and retry.",
        LeaderCommit "Leaders 4" "break=r13-old-term"
            "commit an entry when a majority has it and it is from the current term.",
        Arguments "Arguments" "lesson=one-write"
            "the fields of a message describe the sender's state.",
        MatchIndex "Match index" "lesson=probe-and-replicate"
            "a follower acknowledges only entries that match the leader's.",
        State "State" "lesson=vote-once"
            "currentTerm, votedFor, the log and commitIndex change only as the rules say.",
        PersistentState "Persistent state" "lesson=crash-forgets"
            "save currentTerm, votedFor and the log before sending a message.",
    }
    "Section 8" {
        FreshReads "Fresh reads" "break=l4-no-round"
            "a read returns committed data that is no older than any earlier response.",
        ReadProgress "Read progress" "lesson=read-index"
            "a leader that can reach a majority responds to reads.",
        ExactlyOnce "Exactly once" "break=c1-no-sessions"
            "a retried command is acknowledged again, but applied only once.",
    }
    "Section 7" {
        Snapshots "Snapshots" "lesson=slow-follower"
            "a snapshot replaces a committed prefix of the log, and nothing else.",
    }
    "Figure 13" {
        InstallSnapshot "InstallSnapshot" "lesson=conflicting-snapshot"
            "keep the log if it has the snapshot's last entry, and otherwise replace it.",
    }
    "Figure 3" {
        ElectionSafety "Election Safety" "lesson=vote-once"
            "at most one leader is elected in a term.",
        LeaderAppendOnly "Leader Append-Only" "lesson=figure-7"
            "a leader never overwrites or deletes its own entries.",
        LogMatching "Log Matching" "lesson=figure-7"
            "logs that share an entry's index and term are identical up to that entry.",
        LeaderCompleteness "Leader Completeness" "break=e5-no-check"
            "a leader has every entry that was committed in an earlier term.",
        StateMachineSafety "State Machine Safety" "lesson=figure-8"
            "nodes never commit different entries at the same index.",
    }
    "Section 5.2" {
        Progress "Progress" "lesson=split-vote"
            "a connected majority elects a leader and keeps it.",
    }
}

/// A name that matches no rule. Its message lists the valid names.
#[derive(Clone, Copy, Debug)]
pub struct UnknownRule;

impl fmt::Display for UnknownRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = Vec::from_iter(Rule::ALL.iter().map(|rule| rule.name()));
        write!(f, "expected one of: {}", names.join(", "))
    }
}

impl std::error::Error for UnknownRule {}

impl Rule {
    /// Finds the rules with this name: one rule, all rules of a box in Figure 2 such as
    /// `AppendEntries`, or all rules of a figure. Case and punctuation do not matter.
    pub fn matching(name: &str) -> Result<Vec<Rule>, UnknownRule> {
        let simplify = |text: &str| {
            text.to_lowercase()
                .replace(|c: char| !c.is_alphanumeric(), "")
        };
        let mut rules = Rule::ALL.to_vec();
        rules.retain(|rule| {
            // For "Leaders 4" from "Figure 2", the accepted names are "Leaders 4", "Leaders",
            // "Figure 2" and "Figure 2, Leaders 4".
            let without_number = rule.name().trim_end_matches(char::is_numeric);
            let with_source = [rule.source(), rule.name()].concat();
            [rule.name(), without_number, rule.source(), &with_source]
                .map(simplify)
                .contains(&simplify(name))
        });
        if rules.is_empty() {
            return Err(UnknownRule);
        }
        Ok(rules)
    }
}

//! Every event kind has a well-formed explanation that names its node.

mod kinds;

use super::*;
use kinds::*;
use raftwerk_core::trace::{Cause, Timer};
use raftwerk_core::{Ticket, Time, WriteSeq};

/// Explains an event of this kind on node S3 in term 4.
fn explained(kind: Kind) -> Explanation {
    explain(&Event {
        node: NodeId(3),
        at: Time(1_284_000),
        term: Term(4),
        cause: Cause::Boot,
        kind,
    })
}

/// Each explanation names its node, cites a source, and has no unfilled placeholder.
#[test]
fn every_kind_has_a_well_formed_explanation() {
    let all = [
        election_kinds(),
        log_kinds(),
        read_kinds(),
        transfer_kinds(),
        membership_kinds(),
        failure_kinds(),
        snapshot_kinds(),
    ]
    .concat();
    for kind in all {
        let explanation = explained(kind.clone());
        assert!(
            explanation.what.contains("S3"),
            "{kind:?}: {}",
            explanation.what
        );
        assert!(explanation.what.ends_with('.'), "{}", explanation.what);
        let sources = ["Raft paper", "Raft thesis", "HotCloud 2017"];
        assert!(
            sources
                .iter()
                .any(|source| explanation.rule.contains(source))
        );
        assert!(explanation.rule.ends_with('.'), "{}", explanation.rule);
        let text = format!(
            "{} {:?} {}",
            explanation.what, explanation.compared, explanation.rule
        );
        assert!(!text.contains('!'), "{text}");
        assert!(!text.contains("  "), "{text}");
        assert!(!explanation.what.contains('{'), "{}", explanation.what);
    }
}

/// S3 rejects S5's vote request, and the explanation compares both logs' last terms. `theirs` and
/// `mine` are the last entries of S5 and S3, as `id(term, index)`.
#[test]
fn denied_vote_shows_both_logs() {
    let reason = VoteRefusal::LogBehind {
        theirs: id(3, 7),
        mine: id(4, 9),
    };
    let explanation = explained(Kind::RefusedVote {
        to: NodeId(5),
        pre: false,
        proposed: Term(4),
        reason,
    });
    assert_eq!(
        explanation.what,
        "S5 requests S3's vote in term 4. S3 denies it: S5's log is less up to date."
    );
    assert_eq!(
        explanation.compared.as_deref(),
        Some("lastLogTerm 3 (S5) < 4 (S3); length does not matter")
    );
    assert!(
        explanation.rule.ends_with("Raft paper, section 5.4.1."),
        "{}",
        explanation.rule
    );
}

#[test]
fn a_commit_names_every_voter() {
    let matched = vec![
        (NodeId(1), Index(8)),
        (NodeId(2), Index(8)),
        (NodeId(3), Index(6)),
    ];
    let reason = CommitReason::Quorum { matched };
    let explanation = explained(Kind::Committed {
        from: Index(7),
        to: Index(8),
        reason,
    });
    assert_eq!(
        explanation.what,
        "S3 commits entry 8: a majority has it on disk."
    );
    assert_eq!(
        explanation.compared.as_deref(),
        Some("matchIndex: S1 8, S2 8, S3 6. Entry 8 is on 2 of 3")
    );
}

/// In a short citation, `P` is the Raft paper and `T` the thesis.
#[test]
fn sections_are_spelled_out() {
    assert_eq!(section("P5.4.1"), "Raft paper, section 5.4.1");
    assert_eq!(
        section("P5.3, P5.4.2"),
        "Raft paper, sections 5.3 and 5.4.2"
    );
    assert_eq!(
        section("P8, T6.4"),
        "Raft paper, section 8; Raft thesis, section 6.4"
    );
    assert_eq!(
        section("P figure 2, T3.8"),
        "Raft paper, figure 2; Raft thesis, section 3.8"
    );
}

/// Rules that Raftwerk adds to Raft say so, and the others cite only their source.
#[test]
fn our_own_rules_are_not_attributed_to_the_paper() {
    let rule = |reason| {
        explained(Kind::BecameFollower {
            was: Role::Candidate,
            reason,
        })
        .rule
    };
    assert!(rule(FollowerReason::VoteLost).contains("Specific to Raftwerk"));
    assert!(rule(FollowerReason::Started).ends_with("follower. Raft paper, section 5.2."));
    // The node halts because it has lost its data.
    let reason = raftwerk_core::Fence::Forgot;
    assert!(
        explained(Kind::Fenced { why: reason })
            .rule
            .ends_with("vote. Raft thesis, section 3.8.")
    );
    assert_eq!(section("FAST 2018"), "Alagappan et al., FAST 2018");
}

#[test]
fn every_cause_has_text() {
    for sample in [
        Cause::Boot,
        Cause::Timer(Timer::Election),
        Cause::Timer(Timer::ReadRetry),
        Cause::Timer(Timer::ReadMark),
        Cause::Timer(Timer::Transfer),
        Cause::Message { from: NodeId(1) },
        Cause::Client(Ticket(1)),
        Cause::Disk(WriteSeq(1)),
        Cause::Applied(Index(1)),
        Cause::Link(NodeId(1)),
        Cause::Snapshot(id(3, 40)),
    ] {
        // The exact wording is not checked, only that it is more than a stub.
        assert!(cause(&sample).len() > 5);
    }
}

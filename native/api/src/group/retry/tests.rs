//! When a read that any node can serve is tried again, with a core that gives scripted answers.

use super::*;
use raftwerk_channels::inbox::answer::QueryResult;
use raftwerk_channels::leadership::Leadership;
use raftwerk_core::{NodeId, Term};
use std::cell::RefCell;
use tokio::sync::watch;

fn found() -> Result<ReadOutcome, ApiError> {
    Ok(ReadOutcome::Served(ReadResult {
        result: QueryResult::Item(None),
        revision: 7,
        term: 1,
        age_ms: None,
    }))
}

const NO_LEADER: Refusal = Refusal::NotLeader {
    hint: None,
    term: Term(1),
};

/// How it ends, and how many of the core's answers were left.
async fn asked(
    news: &watch::Sender<Leadership>,
    says: Vec<Result<ReadOutcome, ApiError>>,
) -> (Result<u64, ErrorKind>, usize) {
    let says = RefCell::new(says.into_iter());
    let look = || {
        let said = says.borrow_mut().next();
        async { said.expect("asked no more often than it takes") }
    };
    let ended = again(news.subscribe(), look).await;
    let ended = ended.map(|found| found.revision);
    (ended.map_err(|error| error.kind()), says.take().count())
}

#[tokio::test]
async fn a_read_without_its_answer_is_asked_for_again_without_a_new_leader() {
    let (news, _) = watch::channel(Leadership {
        term: 1,
        leader: Some(2),
    });
    let no = |why| Ok(ReadOutcome::Refused(why));
    for why in [Refusal::TimedOut, Refusal::LeaderLost] {
        let says = vec![no(why), no(why), found()];
        assert_eq!(asked(&news, says).await, (Ok(7), 0), "{why:?}");
    }
    let says = vec![no(Refusal::Overloaded), found()];
    assert_eq!(asked(&news, says).await, (Err(ErrorKind::Overloaded), 1));
    let says = vec![no(Refusal::TimedOut), no(Refusal::Fenced), found()];
    assert_eq!(asked(&news, says).await, (Err(ErrorKind::Fenced), 1));
}

#[tokio::test]
async fn a_node_that_is_not_a_member_sends_the_client_to_another_one() {
    let (news, _) = watch::channel(Leadership {
        term: 1,
        leader: Some(2),
    });
    let says = vec![Ok(ReadOutcome::Refused(Refusal::UnknownMember)), found()];
    assert_eq!(asked(&news, says).await, (Err(ErrorKind::Removed), 1));
}

#[tokio::test]
async fn the_same_leader_may_be_back_and_who_had_none_to_begin_with_waits_less() {
    let (news, _) = watch::channel(Leadership {
        term: 1,
        leader: None,
    });
    let no = |why| Ok(ReadOutcome::Refused(why));
    let says = vec![no(NO_LEADER), found()];
    assert_eq!(asked(&news, says).await, (Err(ErrorKind::NoLeader), 1));
    let says = vec![no(Refusal::LeaderLost), no(NO_LEADER), found()];
    let back = async {
        tokio::task::yield_now().await;
        news.send_replace(Leadership {
            term: 1,
            leader: Some(NodeId(2).0),
        });
    };
    let (ended, ()) = tokio::join!(asked(&news, says), back);
    assert_eq!(ended, (Ok(7), 0));
}

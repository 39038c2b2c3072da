//! Reads: which node serves them, and when they are tried again.
//!
//! Reads of the leader's store (`read=leader` and `read=lease`) follow the rule in
//! [`forward`](super::forward), like every request for the leader. This node serves all others from
//! its own store, and never forwards them. Its core gives up such a read if the leader that it
//! asked is lost meanwhile, or if no majority answers in time. The read may still succeed, so it is
//! tried again until [`FORWARD`] after it arrived:
//!
//! - at once, since a quorum read needs no leader, and a leader of the *same* term may be known
//!   again: a node that missed a few heartbeats loses its leader without any election;
//! - when a leader is known again, if there was none. If none was known when the read arrived, this
//!   waits only for [`LEADERLESS`].

use super::forward::{Attempt, ServedBy, refused, trouble};
use super::{ApiCall, Server};
use crate::inbox::answer::{ReadOutcome, ReadResult};
use crate::inbox::{Query, Request};
use crate::leadership::{self, Leaderships};
use crate::limits::{FORWARD, LEADERLESS, REQUEST};
use crate::problem::Trouble;
use raftwerk_core::{ReadPath, Refusal};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

impl Server {
    /// Reads; `path` says how the result is proven fresh.
    ///
    /// # Errors
    /// What happened instead.
    pub(super) async fn read(
        &self,
        call: &ApiCall,
        path: Option<ReadPath>,
        what: Query,
    ) -> Result<ServedBy<ReadResult>, Trouble> {
        self.takes_part(call)?;
        if !matches!(path, Some(ReadPath::Leader | ReadPath::Lease)) {
            let look = || self.look(path, what.clone());
            return again(self.leader.clone(), look)
                .await
                .map(ServedBy::ThisNode);
        }
        let until = Instant::now() + REQUEST;
        let here = || async {
            match timeout_at(until, self.look(path, what.clone())).await {
                Ok(Ok(ReadOutcome::Served(found))) => Attempt::Answered(Ok(found)),
                Ok(Ok(ReadOutcome::Refused(why))) => refused(why),
                Ok(Ok(ReadOutcome::Starting)) => Attempt::Answered(Err(Trouble::starting())),
                Ok(Err(trouble)) => Attempt::Answered(Err(trouble)),
                Err(_) => Attempt::Unknown(Trouble::read_timeout()),
            }
        };
        self.at_leader(call, here).await
    }

    /// One attempt of a read at this node's core.
    async fn look(&self, path: Option<ReadPath>, what: Query) -> Result<ReadOutcome, Trouble> {
        let (reply, answer) = oneshot::channel();
        self.enqueue(Request::Read { path, what, reply })?;
        answer.await.map_err(|_| Trouble::stopping())
    }
}

/// The parameter `read` of a request that is never forwarded; `what` names the request.
pub(super) fn own_path(
    query: &super::query::Query,
    what: &str,
) -> Result<Option<ReadPath>, Trouble> {
    Ok(match query.text("read")? {
        None | Some("follower") => Some(ReadPath::Follower),
        Some("quorum") => Some(ReadPath::Quorum),
        Some("stale") => None,
        Some(other) => {
            let why = format!(
                "read must be follower, quorum or stale for {what}, not {other:?}: the node that \
                 gets the request reads its own store"
            );
            return Err(Trouble::bad("bad_parameter", why));
        }
    })
}

/// Repeats a read that only this node can serve; `look` is one attempt at its core.
async fn again<F: Future<Output = Result<ReadOutcome, Trouble>>>(
    mut news: Leaderships,
    look: impl Fn() -> F,
) -> Result<ReadResult, Trouble> {
    let (until, soon) = (Instant::now() + FORWARD, Instant::now() + LEADERLESS);
    // Why the last attempt ended without an answer.
    let mut ended = None;
    loop {
        let why = match timeout_at(until, look()).await {
            Ok(Ok(ReadOutcome::Served(found))) => return Ok(found),
            Ok(Ok(ReadOutcome::Refused(why))) => why,
            Ok(Ok(ReadOutcome::Starting)) => return Err(Trouble::starting()),
            Ok(Err(trouble)) => return Err(trouble),
            Err(_) => return Err(ended.unwrap_or_else(Trouble::read_timeout)),
        };
        match why {
            Refusal::LeaderLost | Refusal::TimedOut => {}
            Refusal::NotLeader { .. } => {
                let end = if ended.is_some() { until } else { soon };
                let known = timeout_at(end, leadership::any(&mut news)).await;
                known.map_err(|_| trouble(why))?;
            }
            _ => return Err(trouble(why)),
        }
        ended = Some(trouble(why));
    }
}

#[cfg(test)]
mod tests;

//! Writes and questions about leases from any node: by the rule of `forward`, as `crate::forwarding`.

use super::forward::{Attempt, CONNECT, Rule, meaning, overtaken, unreachable};
use super::{Server, closed};
use crate::access::Caller;
use crate::client::{ClientError, Limits};
use crate::forwarding::{self, ForwardedRequest, Reply};
use crate::inbox::Query;
use crate::inbox::answer::{AppliedWrite, QueryResult};
use crate::limits::{FORWARD, REQUEST};
use crate::problem::{ApiError, ErrorKind};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use raftwerk_core::{Payload, ReadPath};
use raftwerk_kv::{Answer, Command, Request};
use raftwerk_net::limits::{FORWARDED_BATCH, FORWARDED_REPLY_BYTES, FORWARDED_REQUESTS};
use raftwerk_wire::frame::MAX_FRAME_BYTES;
use std::pin::pin;
use std::sync::atomic::Ordering::Relaxed;
use tokio::time::{Instant, sleep_until};

impl Server {
    /// Executes a valid command, and waits until this node has applied it, too.
    ///
    /// # Errors
    /// What happened instead, and whether the write may still happen.
    pub async fn execute(&self, command: Command) -> Result<Answer, ApiError> {
        let applied = self
            .submit(Request::from(command).encode().into(), false)
            .await?;
        self.catch_up().await;
        Ok(applied.answer)
    }

    /// Puts an encoded request into the log, at most once.
    pub(super) async fn submit(
        &self,
        request: Payload,
        anonymous: bool,
    ) -> Result<AppliedWrite, ApiError> {
        let until = Instant::now() + REQUEST;
        let here = || self.propose(request.clone(), until);
        let there =
            |leader, term, until| self.propose_at(leader, term, until, request.clone(), anonymous);
        self.by_rule(Rule::ONCE, here, there).await
    }

    /// An attempt of a write at another node.
    pub(super) async fn propose_at(
        &self,
        leader: u64,
        term: u64,
        until: Instant,
        request: Payload,
        anonymous: bool,
    ) -> Attempt<AppliedWrite> {
        let command = Bytes::from_owner(request);
        let sent = self.send(
            leader,
            term,
            until,
            ForwardedRequest {
                command,
                anonymous,
                ..ForwardedRequest::default()
            },
        );
        sent.await.and_then(
            |Reply {
                 answer,
                 term,
                 index,
                 ..
             }| {
                self.acknowledged.fetch_max(index, Relaxed);
                let broken =
                    |_| ApiError::outcome_unknown("the answer of the leader cannot be read");
                let answer = Answer::decode(&answer).map_err(broken)?;
                Ok(AppliedWrite {
                    answer,
                    term,
                    index,
                    leader,
                })
            },
        )
    }

    /// The revision of the leader, and the seconds that a lease has left there, if it exists.
    pub(super) async fn lease_time(
        &self,
        lease: i64,
        renew: bool,
    ) -> Result<(u64, Option<u64>), ApiError> {
        let request = || ForwardedRequest {
            lease,
            renew,
            ..ForwardedRequest::default()
        };
        let there = |leader, term, until| self.send(leader, term, until, request());
        let reply = self
            .by_rule(Rule::REPEATABLE, || self.run(request()), there)
            .await?;
        Ok((reply.revision, reply.seconds))
    }

    /// An attempt at another node, given up when a leader of a later term than `term` is known.
    async fn send(
        &self,
        leader: u64,
        term: u64,
        until: Instant,
        request: ForwardedRequest,
    ) -> Attempt<Reply> {
        self.metrics.forwarded.inc();
        let open = || {
            let (client, url) = (self.client.clone(), self.address(leader));
            async move {
                let not_sent = |why: &str| ClientError::NotSent(format!("node {leader} {why}"));
                let url = url.ok_or_else(|| not_sent("has no known address"))?;
                let limits = Limits {
                    connect: CONNECT,
                    total: FORWARD,
                    ..Limits::default()
                };
                let opened = client.upgrade(&url, forwarding::PATH, forwarding::PROTOCOL, limits);
                opened.await?.ok_or_else(|| not_sent("has to be upgraded"))
            }
        };
        let (uplink, group) = (self.uplink(leader), self.group());
        let (request, epoch) = (
            ForwardedRequest { group, ..request },
            self.main().leader.borrow().term,
        );
        let unknown = |why| Attempt::Unknown(ApiError::outcome_unknown(why));
        tokio::select! {
            biased;
            reply = uplink.forwarder.send(epoch, request, open) => match reply {
                Ok(Reply { problem: Some(json), .. }) => match serde_json::from_str(&json) {
                    Ok(problem) => meaning(problem),
                    Err(_) => unknown("the answer of the leader cannot be read"),
                },
                Ok(reply) => Attempt::Answered(Ok(reply)),
                Err(ClientError::NotSent(why)) => unreachable(&why),
                Err(_) => unknown("the request was sent to the leader, and no answer came back"),
            },
            () = overtaken(self.leader.clone(), term) => unknown("a newer leader was elected meanwhile"),
            () = sleep_until(until) => {
                uplink.forwarder.distrust();
                unknown("the leader did not answer within the time limit")
            }
        }
    }

    /// Serves the forwarded requests of another node until it or this one stops.
    pub(super) async fn reply_to_all(&self, upgrade: OnUpgrade) -> Option<()> {
        let (reader, mut writer) = tokio::io::split(TokioIo::new(upgrade.await.ok()?));
        let replies = forwarding::messages(reader, MAX_FRAME_BYTES)
            .take_until(closed(self))
            .map(|request| self.reply(request))
            .buffer_unordered(FORWARDED_REQUESTS as usize)
            .chain(stream::iter([Reply::default()]));
        let mut batches = pin!(replies.ready_chunks(FORWARDED_BATCH));
        loop {
            forwarding::write(&mut writer, &forwarding::encode(batches.next().await?)).await?;
        }
    }

    async fn reply(&self, request: ForwardedRequest) -> Reply {
        let id = request.id;
        let range = self.replica_server(request.group);
        let attempt = if request.group != 0 && range.is_none() {
            Attempt::NotExecuted(ApiError::not_leader())
        } else {
            range.as_deref().unwrap_or(self).run(request).await
        };
        let error = match attempt {
            Attempt::Answered(Ok(reply)) if reply.answer.len() < FORWARDED_REPLY_BYTES / 2 => {
                return Reply { id, ..reply };
            }
            Attempt::Answered(Ok(_)) => {
                ApiError::outcome_unknown("the answer is too large to be passed on")
            }
            Attempt::NotLeader { .. } => ApiError::not_leader(),
            Attempt::Answered(Err(error))
            | Attempt::NotExecuted(error)
            | Attempt::Unknown(error) => error,
        };
        Reply {
            id,
            problem: Some(error.json()),
            ..Reply::default()
        }
    }

    /// An attempt at this node's core.
    async fn run(&self, request: ForwardedRequest) -> Attempt<Reply> {
        let until = Instant::now() + REQUEST;
        if request.anonymous
            && let Err(error) = self.authorize(&Caller::Anonymous, |_| Ok(()))
        {
            return Attempt::Answered(Err(error.into()));
        }
        if request.command.is_empty() {
            return Box::pin(self.count_lease(request, until)).await;
        }
        // An entry that the members cannot read would stop them all.
        if let Err(why) = Request::decode(&request.command) {
            let why = format!("the leader cannot read this write: {why}. Nothing was done");
            return Attempt::Answered(Err(ApiError::new(ErrorKind::Damaged, why)));
        }
        let command = request.command[..].into();
        drop(request);
        self.propose(command, until).await.map(|applied| Reply {
            answer: applied.answer.encode().into(),
            term: applied.term,
            index: applied.index,
            ..Reply::default()
        })
    }

    async fn count_lease(&self, request: ForwardedRequest, until: Instant) -> Attempt<Reply> {
        let query = if request.renew {
            Query::KeepAlive
        } else {
            Query::Lease
        };
        let read = self.read_as_leader(Some(ReadPath::Leader), query(request.lease), until);
        read.await.and_then(|found| {
            let seconds = match found.result {
                QueryResult::Kept(lease) => lease.map(|lease| lease.seconds),
                QueryResult::Lease(state) => state.map(|state| state.seconds_left),
                _ => return Err(ApiError::wrong_result()),
            };
            Ok(Reply {
                seconds,
                revision: found.revision,
                ..Reply::default()
            })
        })
    }
}

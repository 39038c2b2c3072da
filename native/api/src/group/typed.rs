//! Forwards writes and questions about leases as typed messages (`raftwerk_net::forwarding`), and executes
//! those of other nodes.

use super::Group;
use super::forward::{CONNECT, meaning, unreachable};
use super::retry::{Attempt, Rule, overtaken};
use crate::limits::{FORWARD, REQUEST};
use bytes::Bytes;
use raftwerk_channels::inbox::Query;
use raftwerk_channels::inbox::answer::QueryResult;
use raftwerk_core::{Payload, ReadPath};
use raftwerk_kv::{Answer, Request, SETTINGS_VERSION};
use raftwerk_net::client::{ClientError, Limits};
use raftwerk_net::forwarding::{self, ForwardedRequest, Reply};
use raftwerk_net::problem::ApiError;
use raftwerk_node::AppliedWrite;
use raftwerk_node::access::Caller;
use raftwerk_wire::problem::ErrorKind;
use std::sync::atomic::Ordering::Relaxed;
use tokio::time::{Instant, sleep_until};

impl Group {
    /// An attempt of a write at another node.
    pub async fn propose_at(
        &self,
        leader: u64,
        term: u64,
        until: Instant,
        request: Payload,
        anonymous: bool,
    ) -> Attempt<AppliedWrite> {
        // That leader would take it for damaged.
        let needed = Request::version_of(&request);
        if needed > SETTINGS_VERSION
            && self
                .node
                .peers
                .level(leader)
                .is_some_and(|level| level < needed)
        {
            return Attempt::Answered(Err(super::local::too_old(leader)));
        }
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
    pub async fn lease_time(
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
        self.count_forwarded();
        let open = || {
            let (client, url) = (self.node.peers.client.clone(), self.node.address(leader));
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
        let (uplink, group) = (self.node.uplink(leader), self.number());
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

    /// An attempt at this node's core.
    pub async fn run(&self, request: ForwardedRequest) -> Attempt<Reply> {
        let until = Instant::now() + REQUEST;
        if request.anonymous
            && let Err(error) = self.node.authorize(&Caller::Anonymous, |_| Ok(()))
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

//! Single attempts at another node, each one message of `crate::forwarding`. That node executes it in
//! `crate::forwarded`.

use super::retry::{Attempt, Failure, Kind};
use super::{Group, Origin, Served};
use crate::forwarding::{ForwardedRequest, Head, Operation, Reply};
use crate::limits::{CONNECT, FORWARD};
use bytes::Bytes;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use prost::Message;
use raftwerk_core::{Payload, Refusal};
use raftwerk_kv::{Answer, Request};
use raftwerk_net::client::{ClientError, Limits};
use raftwerk_net::limits::BUDGET_SMALL;
use raftwerk_net::listener::{FORWARDING_PATH, FORWARDING_PROTOCOL};
use raftwerk_net::problem::ApiError;
use raftwerk_node::AppliedWrite;
use raftwerk_node::admission::MIN_PEER_LEVEL;
use raftwerk_node::forward::Outcome;
use raftwerk_wire::client::Problem;
use raftwerk_wire::frame::MAX_FRAME_BYTES;
use raftwerk_wire::problem::ErrorKind;
use serde::de::DeserializeOwned;
use std::sync::atomic::Ordering::Relaxed;

const UNREADABLE: &str = "cannot decode the leader's response";

impl Group {
    /// A write that this node has checked, and whose answer comes back whole.
    pub async fn propose_at(
        &self,
        leader: u64,
        origin: Origin<'_>,
        command: Payload,
    ) -> Attempt<AppliedWrite> {
        // An older leader would report a request format that it does not know as corruption.
        let level = self.node.peers.levels.of(leader).unwrap_or_default();
        if Request::version_of(&command) > level.max(MIN_PEER_LEVEL) {
            let why = format!(
                "node {leader} runs an older version that does not support this request. Nothing \
                 was done: upgrade it first"
            );
            return Err(ApiError::new(ErrorKind::TooOld, why).into());
        }
        let request = ForwardedRequest {
            command: Bytes::from_owner(command),
            anonymous: origin.caller.is_anonymous(),
            ..ForwardedRequest::default()
        };
        let reply = self.send(leader, origin, Kind::Write, None, request);
        self.applied_at(leader, reply.await?)
    }

    /// The write of a reply.
    pub(super) fn applied_at(&self, leader: u64, reply: Reply) -> Attempt<AppliedWrite> {
        self.acknowledged.fetch_max(reply.index, Relaxed);
        let answer = Answer::decode(&reply.answer);
        Ok(AppliedWrite {
            answer: answer.map_err(|_| Kind::Write.unanswered(UNREADABLE))?,
            term: reply.term,
            index: reply.index,
            leader,
        })
    }

    /// An operation whose result is JSON.
    pub async fn ask_at<T: DeserializeOwned>(
        &self,
        node: u64,
        origin: Origin<'_>,
        kind: Kind,
        operation: &Operation,
    ) -> Attempt<Served<T>> {
        let reply = self.perform_at(node, origin, kind, operation, Bytes::new());
        let reply = reply.await?;
        let result = serde_json::from_slice(&reply.answer);
        Ok(reply.served(node, result.map_err(|_| kind.unanswered(UNREADABLE))?))
    }

    /// Any operation, with the encoded request of the store that it may have.
    pub async fn perform_at(
        &self,
        node: u64,
        origin: Origin<'_>,
        kind: Kind,
        operation: &Operation,
        payload: Bytes,
    ) -> Attempt<Reply> {
        let request = ForwardedRequest {
            head: self.head(origin, operation),
            payload,
            ..ForwardedRequest::default()
        };
        // It would end the connection. The id and the group are still to be added.
        if request.encoded_len() + 32 > MAX_FRAME_BYTES {
            return Err(super::error(Refusal::TooLarge).into());
        }
        self.send(node, origin, kind, Some(operation), request)
            .await
    }

    fn head(&self, origin: Origin, operation: &Operation) -> Bytes {
        let settings = &self.node.local_settings;
        let head = Head {
            caller: origin.caller.clone(),
            settings: settings.may_need_users().then(|| settings.get().revision),
            names_range: origin.names_range,
            operation,
        };
        serde_json::to_vec(&head)
            .expect("all keys are texts")
            .into()
    }

    /// A new connection for forwarded requests.
    fn connect(
        &self,
        node: u64,
    ) -> impl Future<Output = Result<TokioIo<Upgraded>, ClientError>> + use<> {
        let (client, url) = (self.node.peers.client.clone(), self.node.address(node));
        async move {
            let not_sent = |why: &str| ClientError::NotSent(format!("node {node} {why}"));
            let url = url.ok_or_else(|| not_sent("has no known address"))?;
            let limits = Limits {
                connect: CONNECT,
                total: FORWARD,
                ..Limits::default()
            };
            let opened = client.upgrade(&url, FORWARDING_PATH, FORWARDING_PROTOCOL, limits);
            opened.await.map(TokioIo::new)
        }
    }

    pub(super) async fn send(
        &self,
        node: u64,
        origin: Origin<'_>,
        kind: Kind,
        operation: Option<&Operation>,
        request: ForwardedRequest,
    ) -> Attempt<Reply> {
        let (connections, group) = (self.node.connections_to(node), self.number());
        let term = self.main().leader.borrow().term;
        let request = ForwardedRequest { group, ..request };
        let is_long = origin.has_long_answer || request.encoded_len() > BUDGET_SMALL;
        if let Some(own) = &self.replica {
            own.metrics.forwarded.inc();
        }
        let reply = connections
            .forwarder(operation, is_long)
            .send(term, request, || self.connect(node))
            .await;
        let reply = reply.map_err(|why| Failure::of_client(kind, why))?;
        match reply.problem.as_deref().map(serde_json::from_str) {
            None => Ok(reply),
            Some(Ok(problem)) => Err(Failure::reported(problem)),
            Some(Err(_)) => Err(kind.unanswered(UNREADABLE)),
        }
    }
}

impl Failure {
    /// Another node has answered with an error.
    pub fn reported(problem: Problem) -> Failure {
        let error = ApiError::from_problem(problem);
        Failure::new(Outcome::of_reported(error.kind()), error)
    }

    /// A stream has not begun at another node.
    pub fn unreachable() -> Failure {
        Failure::new(Outcome::NotExecuted, ApiError::no_leader())
    }

    /// Another node has not answered.
    pub fn of_client(kind: Kind, error: ClientError) -> Failure {
        match error {
            ClientError::NotSent(why) | ClientError::Invalid(why) => {
                let why = format!("cannot reach the leader ({why}). Nothing was done; try again");
                Failure::new(
                    Outcome::NotExecuted,
                    ApiError::new(ErrorKind::NoLeader, why),
                )
            }
            ClientError::Unknown(why) => kind.unanswered(&format!(
                "the request was sent to the leader, but no response arrived ({why})"
            )),
            ClientError::TooLarge { .. } => {
                ApiError::new(ErrorKind::AnswerTooLarge, error.to_string()).into()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_unknown_is_named_and_only_what_was_not_sent_is_known() {
        let why = || "why".to_string();
        for (kind, words) in [
            (Kind::Write, "the write may"),
            (Kind::Change, "the change may"),
            (Kind::LeaderRead, "Nothing was changed"),
        ] {
            let failure = Failure::of_client(kind, ClientError::Unknown(why()));
            assert_eq!(failure.outcome, Outcome::Unknown);
            assert!(failure.error.problem().detail.contains(words), "{words}");
            let failure = Failure::of_client(kind, ClientError::NotSent(why()));
            assert_eq!(failure.outcome, Outcome::NotExecuted);
        }
    }
}

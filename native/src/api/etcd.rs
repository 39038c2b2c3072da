//! The etcd v3 API, over gRPC and as JSON (`gateway`). It has no state of its own, and any node
//! serves any request.
//!
//! `methods` lists what is served; the messages are made from `native/proto`. Every method reaches
//! the store through [`Call`].

mod auth;
mod cluster;
mod errors;
pub(super) mod gateway;
mod kv;
mod lease;
mod lock;
mod maintenance;
mod methods;
pub(super) mod probes;
mod profile;
mod proxy;
mod range;
mod requests;
mod responses;
mod watch;

#[allow(clippy::all, dead_code, reason = "generated code")]
pub(crate) mod proto {
    include!(concat!(env!("OUT_DIR"), "/proto.rs"));
}

pub(super) use profile::Profile;

use super::Server;

use crate::access::Caller;
use crate::grpc::{Head, Messages, Status};
use crate::inbox::Query;
use crate::inbox::answer::QueryResult;
use crate::limits::{ETCD_PATIENCE, LIST_MAX, RETRY_DELAY};
use crate::problem::ApiError;
use crate::tls::Remote;
use crate::watches::{WatchRefusal, Watcher};
use proto::etcdserverpb as pb;
use raftwerk_kv::{Answer, Command, Compacted, Detail, Keys, Range, RangeResult};
use raftwerk_kv::{Request, Store, Transaction, Watch};
use raftwerk_wire::ranges::keys_of;
use std::sync::Arc;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

/// The default of `--etcd-version`. Kubernetes asks for the progress of watches from 3.5.13 on.
pub(super) const VERSION: &str = "3.5.21";

/// The responses to a call over gRPC.
pub(super) fn call(
    server: Arc<Server>,
    head: Head,
    remote: &Arc<Remote>,
    requests: Messages,
) -> Messages {
    let call = Call::new(server, head, Some(Arc::clone(remote)));
    methods::run(call.at_port(remote.port), requests)
}

/// One call of a method.
#[derive(Clone)]
struct Call {
    server: Arc<Server>,
    head: Head,
    /// Its certificate may name a user. `None` in the gateway, where etcd ignores that name, too.
    remote: Option<Arc<Remote>>,
    caller: Caller,
    /// The port of the listener, if that has chosen the range.
    range_port: Option<u16>,
}

impl Call {
    fn new(server: Arc<Server>, head: Head, remote: Option<Arc<Remote>>) -> Call {
        Call {
            server,
            head,
            remote,
            caller: Caller::Anonymous,
            range_port: None,
        }
    }

    /// The header of a response.
    fn header(&self, revision: u64) -> Option<pb::ResponseHeader> {
        Some(pb::ResponseHeader {
            cluster_id: self.server.short_cluster_id,
            member_id: self.server.id,
            revision: revision.cast_signed(),
            raft_term: self.server.leader.borrow().term,
        })
    }

    /// The revision of this node's store after the last turn of its loop.
    fn revision(&self) -> u64 {
        self.server.inbox.progress().revision()
    }

    fn has_leader(&self) -> bool {
        self.server.leader.borrow().leader.is_some()
    }

    /// Whether this node is a learner, and not just on its way to becoming a voter. Where the cluster
    /// chooses its learners by itself, clients cannot avoid them, so they serve everything.
    fn at_learner(&self) -> bool {
        let Server { id, inbox, .. } = &*self.server;
        inbox.progress().is_learner()
            && !self.names_range()
            && self.server.placer.floor().is_none()
            && !self
                .server
                .settings()
                .members
                .get(id)
                .is_some_and(|own| own.promote)
    }

    /// Executes a command. What the store refuses is an error.
    async fn write(&self, command: Command) -> Result<Answer, Status> {
        command.validate().map_err(errors::invalid)?;
        self.server.check_claims(|| keys_of(&command))?;
        self.server
            .check_command::<Status>(&self.caller, &command)
            .await?;
        let request: raftwerk_core::Payload =
            Request::from(command).encode_with(Detail::Revisions).into();
        self.server.check_alarms(&request).await?;
        let anonymous = self.caller.is_anonymous();
        let applied = self.retry_during_election(|| self.server.submit(request.clone(), anonymous));
        match applied.await?.answer {
            Answer::Refused(error) => Err(errors::refused(error)),
            answer => Ok(answer),
        }
    }

    /// A copy of the store; if `fresh`, it has every write that ended before this call.
    async fn store(&self, fresh: bool) -> Result<Store, Status> {
        let store = self
            .retry_during_election(|| self.server.store(fresh))
            .await?;
        self.check_again()?;
        Ok(store)
    }

    /// Reads keys. Returns them behind the revision of the store.
    async fn range(&self, range: Range, fresh: bool) -> Result<(u64, RangeResult), Status> {
        let store = self.store(fresh).await?;
        self.may_read(&range.keys)?;
        self.check_range(&range.keys)?;
        let revision = store.revision();
        let count = || {
            let count_only = true;
            store.read(&Range {
                count_only,
                ..Range::of(range.keys.clone())
            })
        };
        let found = if matches!(range.keys, Keys::One(_))
            || (range.revision == 0 && count().map_err(errors::refused)?.count <= LIST_MAX as u64)
        {
            store.read(&range)
        } else {
            spawn_blocking(move || store.read(&range)).await?
        };
        Ok((revision, found.map_err(errors::refused)?))
    }

    /// Executes a transaction; one that only reads needs no entry in the log.
    async fn transact(&self, transaction: Transaction, fresh: bool) -> Result<Answer, Status> {
        if !transaction.only_reads() {
            return self.write(Command::Transaction(transaction)).await;
        }
        transaction.validate().map_err(errors::invalid)?;
        let store = self.store(fresh).await?;
        self.server.authorize(&self.caller, |rights| {
            rights.transaction(&transaction, &store)
        })?;
        for keys in keys_of(&Command::Transaction(transaction.clone())) {
            self.check_range(&keys)?;
        }
        spawn_blocking(move || store.look(transaction))
            .await?
            .map_err(errors::refused)
    }

    /// Opens a watch. Returns it behind the revision of the store.
    async fn watch(
        &self,
        watch: Watch,
        from_now: bool,
    ) -> Result<(u64, Result<Watcher, Compacted>), Status> {
        self.may_read(&watch.keys)?;
        self.check_range(&watch.keys)?;
        let query = Query::Watch { watch, from_now };
        let found = self
            .retry_during_election(|| self.server.read_here(false, query.clone()))
            .await?;
        let watcher = match found.result {
            QueryResult::Watcher(Ok(watcher)) => Ok(watcher),
            QueryResult::Watcher(Err(WatchRefusal::Compacted(compacted))) => Err(compacted),
            QueryResult::Watcher(Err(WatchRefusal::TooMany(_))) => return Err(errors::BUSY),
            _ => return Err(errors::WRONG_ANSWER),
        };
        Ok((found.revision, watcher))
    }

    /// Repeats what was not executed. The clients of etcd never repeat a write: they expect the
    /// server to wait for an election.
    async fn retry_during_election<T, F: Future<Output = Result<T, ApiError>>>(
        &self,
        attempt: impl Fn() -> F,
    ) -> Result<T, Status> {
        let began = Instant::now();
        loop {
            let error = match attempt().await {
                Ok(done) => return Ok(done),
                Err(error) => error,
            };
            if !error.kind().is_transient() || began.elapsed() >= ETCD_PATIENCE {
                return Err(error.into());
            }
            if self.head.needs_leader && !self.has_leader() {
                return Err(errors::NO_LEADER);
            }
            sleep(RETRY_DELAY / 10).await;
        }
    }
}

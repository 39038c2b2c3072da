//! The etcd v3 API, over gRPC and as JSON (`gateway`). It has no state of its own, and any node
//! serves any request.
//!
//! `methods` lists what is served; the messages are made from `native/api/proto`. Every method reaches
//! the store through [`Call`].

mod auth;
mod cluster;
mod encode;
mod errors;
pub(super) mod gateway;
mod kv;
mod lease;
mod list;
mod lock;
mod maintenance;
mod memory;
mod methods;
pub(super) mod probes;
mod profile;
pub(super) mod proxy;

mod range;
mod range_stream;
mod requests;
mod responses;
pub mod snapshot;
mod watch;
mod write_size;

/// The messages of the etcd API.
#[allow(clippy::all, dead_code, missing_docs, reason = "generated code")]
pub mod proto {
    include!("../proto/generated/proto.rs");
}

pub(super) use profile::{Profile, keep_member_list};

use super::checks::Users;
use super::group::{Group, Origin, Rerouting, Served, store_of};
use super::groups::Groups;
use super::{ApiOptions, NodeInfo};
use crate::limits::{LEADERLESS, LOCK_CALLS};
use errors::RequestError;
use proto::etcdserverpb as pb;
use raftwerk_channels::inbox::Query;
use raftwerk_channels::inbox::answer::QueryResult;
use raftwerk_channels::watches::Watcher;
use raftwerk_kv::{
    Answer, Command, Compacted, Detail, Keys, Limits, Range, RangeResult, Request, Store,
    StoreError, Transaction, Watch, keys_of,
};
use raftwerk_net::budget::Part;
use raftwerk_net::grpc::{Head, Messages, Responses, Status};
use raftwerk_net::limits::GRPC_STREAMS;
use raftwerk_net::problem::ApiError;
use raftwerk_net::tls::Remote;
use raftwerk_node::access::Caller;
use raftwerk_node::forward::Patience;
use raftwerk_node::watches::WatchRefusal;
use raftwerk_wire::access::AccessError;
use raftwerk_wire::problem::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// The default of `--etcd-version`. Kubernetes asks for the progress of watches from 3.5.13 on,
/// and kubeadm refuses an external etcd before 3.5.24.
const VERSION: &str = "3.5.24";

/// What the calls of the etcd API share.
pub(super) struct Etcd {
    groups: Arc<Groups>,
    users: Arc<Users>,
    /// The id of the cluster in the 64 bits of this API.
    cluster_id: u64,
    /// The version that is reported to clients.
    pub version: String,
    /// The ports of `--etcd-range`, with their ranges.
    range_ports: Vec<(u16, String)>,
    /// The cluster chooses its learners by itself.
    scales: bool,
    /// Calls in progress on a gRPC connection. As in etcd, the gateway counts as one connection.
    pub most_streams: usize,
    gateway_streams: Arc<Semaphore>,
    /// How large a request may be: as a whole, it is no longer than the longest value.
    pub limits: Limits,
    /// A call for a lock holds a permit until its key is granted or removed.
    lock_calls: Arc<Semaphore>,
    last_lock_call: AtomicU64,
}

impl Etcd {
    pub fn new(
        groups: Arc<Groups>,
        users: Arc<Users>,
        options: &ApiOptions,
        info: &NodeInfo,
    ) -> Etcd {
        let most_streams = options
            .max_concurrent_streams
            .map_or(GRPC_STREAMS, |most| GRPC_STREAMS.min(most as usize));
        Etcd {
            groups,
            users,
            cluster_id: (info.cluster.0 ^ (info.cluster.0 >> 64)) as u64,
            version: options.etcd_version.clone().unwrap_or(VERSION.into()),
            range_ports: options.etcd_range.clone(),
            scales: info.scales,
            most_streams,
            limits: options.bounds.request_limits(),
            gateway_streams: Arc::new(Semaphore::new(most_streams)),
            lock_calls: Arc::new(Semaphore::new(LOCK_CALLS as usize)),
            last_lock_call: AtomicU64::new(0),
        }
    }

    /// Gives the calls that a stopping node has ended a moment to remove their keys.
    pub(crate) async fn finish_lock_cleanups(&self) {
        let _ = timeout(LEADERLESS, self.lock_calls.acquire_many(LOCK_CALLS)).await;
    }
}

/// The responses to a call over gRPC.
pub(super) fn call(
    etcd: Arc<Etcd>,
    head: Head,
    remote: &Arc<Remote>,
    requests: Messages,
) -> Responses {
    let call = Call::new(etcd, head, Some(Arc::clone(remote)));
    methods::run(call.at_port(remote.port), requests)
}

/// One call of a method.
#[derive(Clone)]
struct Call {
    etcd: Arc<Etcd>,
    /// The group that it sees as the whole store.
    group: Arc<Group>,
    head: Head,
    /// Its certificate may name a user.
    remote: Option<Arc<Remote>>,
    /// It has come through the gateway, where etcd ignores that name, too.
    is_json: bool,
    caller: Caller,
    /// The port of the listener, if that has chosen the range.
    range_port: Option<u16>,
}

impl Call {
    fn new(etcd: Arc<Etcd>, head: Head, remote: Option<Arc<Remote>>) -> Call {
        Call {
            group: Arc::clone(&etcd.groups.main),
            etcd,
            head,
            remote,
            is_json: false,
            caller: Caller::Anonymous,
            range_port: None,
        }
    }

    /// Where its client is.
    fn address(&self) -> Option<std::net::IpAddr> {
        self.remote.as_ref().map(|remote| remote.address.ip())
    }

    /// The header of a response.
    fn header(&self, revision: u64) -> Option<pb::ResponseHeader> {
        Some(pb::ResponseHeader {
            cluster_id: self.etcd.cluster_id,
            member_id: self.group.node.id,
            revision: revision.cast_signed(),
            raft_term: self.group.leader.borrow().term,
        })
    }

    /// The revision of this node's store after the last turn of its loop.
    fn revision(&self) -> u64 {
        self.group.local().inbox.progress().revision()
    }

    fn has_leader(&self) -> bool {
        self.group.leader.borrow().leader.is_some()
    }

    /// Whether this node is a learner, and not just on its way to becoming a voter. Where the cluster
    /// chooses its learners by itself, clients cannot avoid them, so they serve everything.
    fn at_learner(&self) -> bool {
        !self.names_range()
            && self.group.local().inbox.progress().is_learner()
            && !self.etcd.scales
            && !self
                .group
                .node
                .settings()
                .members
                .get(&self.group.node.id)
                .is_some_and(|own| own.promote)
    }

    /// Executes a command. What the store refuses is an error.
    async fn write(&self, command: Command) -> Result<Answer, RequestError> {
        Ok(self.write_counted(command).await?.0)
    }

    /// The same, with the memory for a response that has the keys of the answer.
    async fn write_counted(&self, command: Command) -> Result<(Answer, Part), RequestError> {
        command
            .validate_within(self.etcd.limits)
            .map_err(errors::invalid)?;
        self.group.check_claims(|| keys_of(&command))?;
        let (group, caller) = (&self.group, &self.caller);
        group
            .check_command::<RequestError>(caller, &command)
            .await?;
        group.check_sibling_write(&command).await?;
        let check = || self.etcd.groups.check_copies(group, caller, &command);
        lease::past_hand_over(self, check).await?;
        let part = match &command {
            Command::Transaction(transaction) => memory::for_write(self, transaction).await?,
            _ => Part::default(),
        };
        // The caller may have lost its rights while it waited for that memory.
        if part.is_counted() {
            Box::pin(group.check_command::<RequestError>(caller, &command)).await?;
        }
        let entry: raftwerk_core::Payload =
            Request::from(command).encode_with(Detail::Revisions).into();
        let mut rerouting = Rerouting::until(self.head.deadline);
        let applied = loop {
            let origin = Origin {
                has_long_answer: part.is_counted(),
                ..self.origin()
            };
            let applied = self.group.write(origin, entry.clone()).await;
            let is_sealed = applied
                .as_ref()
                .is_err_and(|why| why.kind() == ErrorKind::OldMap);
            if !is_sealed || !rerouting.wait(&self.group).await {
                break applied;
            }
            let keys = || Request::decode(&entry).map_or(Vec::new(), |it| keys_of(&it.command));
            self.group.check_claims(keys)?;
        };
        match applied.map_err(|error| self.error(error))?.answer {
            Answer::Refused(error) => Err(RequestError::Refused(error)),
            answer => Ok((answer, part.of_write(true))),
        }
    }

    /// A copy of the store; if `fresh`, it has every write that ended before this call.
    async fn store(&self, fresh: bool) -> Result<Store, Status> {
        let store = store_of(self.read(fresh, Query::All).await?.result)?;
        self.check_again()?;
        Ok(store)
    }

    /// The same, if it has these keys. While they are being handed over, it waits for the outcome.
    async fn store_with(&self, keys: &[Keys], fresh: bool) -> Result<Store, Status> {
        let mut rerouting = Rerouting::until(self.head.deadline);
        loop {
            let store = self.store(fresh).await?;
            match keys.iter().try_for_each(|keys| store.check_keys(keys)) {
                Ok(()) => return Ok(store),
                Err(StoreError::Sealed) if rerouting.wait(&self.group).await => {}
                Err(_) if self.is_probe(&keys[0]) => {
                    return Err(AccessError::Denied(String::new()).into());
                }
                Err(why) => return Err(errors::refused(why)),
            }
        }
    }

    /// The same, if the caller may read these keys in it.
    async fn store_for(&self, keys: &Keys, fresh: bool) -> Result<Store, Status> {
        let store = self.store_with(std::slice::from_ref(keys), fresh).await?;
        self.may_read(keys)?;
        self.check_range(keys)?;
        if !self.is_probe(keys) {
            self.group.check_sibling_read(keys).await?;
        }
        Ok(store)
    }

    /// Reads a few keys. Returns them behind the revision of the store.
    async fn range(&self, range: Range, fresh: bool) -> Result<(u64, RangeResult), Status> {
        let store = self.store_for(&range.keys, fresh).await?;
        Ok((store.revision(), list::read(store, range).await?.0))
    }

    /// Executes a transaction; one that only reads needs no entry in the log.
    async fn transact(
        &self,
        transaction: Transaction,
        fresh: bool,
    ) -> Result<(Answer, Part), Status> {
        if !transaction.only_reads() {
            return Ok(self
                .write_counted(Command::Transaction(transaction))
                .await?);
        }
        transaction
            .validate_within(self.etcd.limits)
            .map_err(errors::invalid)?;
        let all = keys_of(&Command::Transaction(transaction.clone()));
        let store = self.store_with(&all, fresh).await?;
        self.group.node.authorize(&self.caller, |rights| {
            rights.transaction(&transaction, &store)
        })?;
        for keys in &all {
            self.check_range(keys)?;
            self.group.check_sibling_read(keys).await?;
        }
        let part = memory::for_transaction(&transaction, &store, false).await?;
        let (answer, part) = memory::apart(part, move || store.look(transaction)).await?;
        Ok((answer.map_err(errors::refused)?, part))
    }

    /// Opens a watch. Returns it behind the revision of the store.
    async fn watch(
        &self,
        watch: Watch,
        from_now: bool,
    ) -> Result<(u64, Result<Watcher, Compacted>), Status> {
        watch.keys.validate().map_err(errors::invalid)?;
        self.may_read(&watch.keys)?;
        self.check_range(&watch.keys)?;
        if self.group.range.is_some() || self.group.node.settings().ranges.hand_overs > 0 {
            self.store_for(&watch.keys, false).await?;
        }
        let found = self.read(false, Query::Watch { watch, from_now }).await?;
        let watcher = match found.result {
            QueryResult::Watcher(Ok(watcher)) => Ok(watcher),
            QueryResult::Watcher(Err(WatchRefusal::Compacted(compacted))) => Err(compacted),
            QueryResult::Watcher(Err(WatchRefusal::TooMany(_))) => return Err(errors::BUSY),
            _ => return Err(errors::WRONG_ANSWER),
        };
        Ok((found.revision, watcher))
    }

    /// See [`Group::read_here`].
    async fn read(&self, fresh: bool, what: Query) -> Result<Served<QueryResult>, Status> {
        let found = self.group.read_here(self.origin(), fresh, what).await;
        found.map_err(|error| self.status(error))
    }

    fn origin(&self) -> Origin<'_> {
        Origin {
            caller: &self.caller,
            patience: if self.head.needs_leader {
                Patience::WithLeader
            } else {
                Patience::Election
            },
            ..Origin::NODE
        }
    }

    /// The same error, except that a client that has asked not to wait for a leader is told if there is
    /// none.
    fn error(&self, error: ApiError) -> RequestError {
        if self.head.needs_leader && error.kind().is_transient() && !self.has_leader() {
            return errors::NO_LEADER.into();
        }
        error.into()
    }

    /// [`Call::error`] in the words of etcd.
    fn status(&self, error: ApiError) -> Status {
        self.error(error).into()
    }
}

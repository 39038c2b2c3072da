//! The etcd v3 API, over gRPC and as JSON (`gateway`). It has no state of its own, and any node
//! serves any request.
//!
//! `methods` lists the supported methods. The messages are generated from `native/api/proto`. Every
//! method reaches the store through [`EtcdCall`].

mod audit;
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
mod methods;
pub(super) mod probes;
mod profile;
mod proxy;

mod range;
mod range_stream;
mod requests;
mod responses;
pub mod snapshot;
mod watch;

/// The messages of the etcd API.
#[allow(clippy::all, dead_code, missing_docs, reason = "generated code")]
pub mod proto {
    include!("../proto/generated/proto.rs");
}

pub(super) use methods::Method;
pub(super) use profile::{Profile, maintain_member_list};

use super::service::{
    ChangeSettings, CopyStore, Get, LargeWrite, Operation, ReadTransaction, Requester, Scan,
    Subscribe, Subscription, Write, read_keys,
};
use crate::auth::login::Credentials;
use crate::limits::{LEADERLESS_TIMEOUT, LOCK_CALLS};
use crate::options::{ApiOptions, NodeInfo};
use crate::service::group::{GroupHandle, RequestContext};
use crate::service::groups::{GroupRouter, Scope};
use crate::service::users::{RequiredAccess, Users};
use errors::EtcdError;
use futures_util::{StreamExt, stream};
use proto::etcdserverpb as pb;
use raftwerk_core::ReadPath;
use raftwerk_kv::{
    Command, CommandResult, Compacted, Detail, Keys, Range, RangeResult, Store, Transaction, Watch,
    keys_of,
};
use raftwerk_net::grpc::{CallHeaders, Code, Messages, Responses, Status};
use raftwerk_net::limits::GRPC_STREAMS;
use raftwerk_net::pace::Memory;
use raftwerk_net::problem::ApiError;
use raftwerk_net::tls::Remote;
use raftwerk_node::access::Caller;
use raftwerk_node::forward::RetryWindow;
use raftwerk_node::settings::Settings;
use raftwerk_wire::access::AccessError;
use raftwerk_wire::problem::ErrorKind;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// The default of `--etcd-version`. kubeadm, and Go's client with `RejectOldCluster`, refuse a
/// version that is too old. Before raising it, check which features clients select by version.
const VERSION: &str = "3.7.0";

/// State shared by all etcd API calls.
pub(super) struct Etcd {
    groups: Arc<GroupRouter>,
    users: Arc<Users>,
    /// The cluster ID, folded to etcd's 64 bits.
    cluster_id: u64,
    /// The version that is reported to clients.
    pub version: String,
    /// Raftwerk's own version, for the metrics.
    pub server_version: &'static str,
    /// The listeners of `--etcd-range`: each port, with the name of the range that it serves.
    range_ports: Vec<(u16, String)>,
    /// The maximum concurrent calls per gRPC connection. As in etcd, the gateway counts as one
    /// connection.
    pub max_streams: usize,
    gateway_streams: Arc<Semaphore>,
    /// Limits the calls that wait for a lock. Each holds a permit until it gets the lock, or until
    /// its key has been removed from the lock's queue.
    lock_calls: Arc<Semaphore>,
    next_lock_call: AtomicU64,
}

impl Etcd {
    pub fn new(
        groups: Arc<GroupRouter>,
        users: Arc<Users>,
        options: &ApiOptions,
        info: &NodeInfo,
    ) -> Etcd {
        let max_streams = options
            .max_concurrent_streams
            .map_or(GRPC_STREAMS, |limit| GRPC_STREAMS.min(limit as usize));
        Etcd {
            groups,
            users,
            cluster_id: (info.cluster.0 ^ (info.cluster.0 >> 64)) as u64,
            version: options.etcd_version.clone().unwrap_or(VERSION.into()),
            server_version: info.version,
            range_ports: options.etcd_range.clone(),
            max_streams,
            gateway_streams: Arc::new(Semaphore::new(max_streams)),
            lock_calls: Arc::new(Semaphore::new(LOCK_CALLS as usize)),
            next_lock_call: AtomicU64::new(0),
        }
    }

    /// The name of the range that `--etcd-range` assigns to a port.
    fn range_of_port(&self, port: u16) -> Option<&str> {
        let listener = self.range_ports.iter().find(|(other, _)| *other == port);
        listener.map(|(_, name)| name.as_str())
    }

    pub(crate) fn lock_call_count(&self) -> usize {
        LOCK_CALLS as usize - self.lock_calls.available_permits()
    }

    /// On shutdown, waits briefly until the cancelled lock calls have removed their keys. Each
    /// releases its permit when it is done, so this waits for all permits.
    pub(crate) async fn finish_lock_cleanups(&self) {
        let _ = timeout(LEADERLESS_TIMEOUT, self.lock_calls.acquire_many(LOCK_CALLS)).await;
    }
}

/// The gRPC paths of all methods, for the test of their permissions.
#[doc(hidden)]
pub fn method_paths() -> impl Iterator<Item = &'static str> {
    methods::METHODS.iter().map(|method| method.path)
}

/// Starts a gRPC call, and returns its response stream.
pub(super) fn call(
    etcd: Arc<Etcd>,
    head: CallHeaders,
    remote: &Arc<Remote>,
    requests: Messages,
) -> Responses {
    let Some(method) = Method::find(&head.path) else {
        let message = format!("unknown method {}", head.path.escape_ascii());
        return stream::iter([Err(Code::Unimplemented.with_message(message))]).boxed();
    };
    let call = EtcdCall::new(etcd, method, head, Some(Arc::clone(remote)));
    methods::run(call.select_range(remote.port), requests)
}

/// The context of one etcd API call.
#[derive(Clone)]
struct EtcdCall {
    etcd: Arc<Etcd>,
    /// The group that the call sees as the whole store.
    group: Arc<GroupHandle>,
    method: &'static Method,
    head: CallHeaders,
    /// The connection, whose client certificate may name a user.
    remote: Option<Arc<Remote>>,
    /// The call came through the JSON gateway, where etcd ignores the certificate's name.
    is_from_gateway: bool,
    caller: Caller,
    /// The revision of the users and roles that identified the caller, if they may be outdated.
    unconfirmed_settings: Option<u64>,
    /// The listener's port, if `--etcd-range` selected the range.
    range_port: Option<u16>,
}

impl EtcdCall {
    fn new(
        etcd: Arc<Etcd>,
        method: &'static Method,
        head: CallHeaders,
        remote: Option<Arc<Remote>>,
    ) -> EtcdCall {
        EtcdCall {
            group: Arc::clone(&etcd.groups.main),
            etcd,
            method,
            head,
            remote,
            is_from_gateway: false,
            caller: Caller::Anonymous,
            unconfirmed_settings: None,
            range_port: None,
        }
    }

    /// Counts a request message for its client, unless the node that proxies the call does.
    fn count_request(&self) {
        if !self.head.forwarded {
            self.group
                .node
                .clients
                .count_request(&self.caller, self.address());
        }
    }

    /// Whether the call counts toward the fixed limits on calls. Streams that never end would use
    /// them up, so memory limits those instead, while there is plenty.
    fn needs_permit(&self) -> bool {
        self.method.endless().is_none() || !Memory::current().is_plentiful()
    }

    /// The header of a response.
    fn header(&self, revision: u64) -> Option<pb::ResponseHeader> {
        Some(pb::ResponseHeader {
            cluster_id: self.etcd.cluster_id,
            member_id: self.group.node.id.0,
            revision: revision.cast_signed(),
            raft_term: self.group.leader.borrow().term,
        })
    }

    /// The header of a membership response, in which etcd leaves the revision at 0.
    fn header_without_revision(&self) -> Option<pb::ResponseHeader> {
        self.header(0)
    }

    /// The local store's revision, as of the event loop's last iteration.
    fn revision(&self) -> u64 {
        self.group.local().inbox.progress().revision()
    }

    fn has_leader(&self) -> bool {
        self.group.leader.borrow().leader.is_some() || self.group.relay().is_some()
    }

    /// Whether this node reports itself as a learner. etcd's tools try to promote such a node. So a
    /// learner is reported as a voter if the cluster will promote it by itself: in a range, in a
    /// cluster that scales automatically, or if the member was added as a voter.
    fn reports_as_learner(&self) -> bool {
        !self.names_range()
            && self.group.local().inbox.progress().is_learner()
            && !self.group.node.autoscales()
            && !self
                .group
                .node
                .settings()
                .members
                .get(&self.group.node.id)
                .is_some_and(|member| member.promote)
    }

    /// Executes an operation in this call's group.
    async fn submit<O: Operation>(&self, operation: &O) -> Result<O::Reply, EtcdError> {
        let result = self.etcd.groups.request(self, operation).await;
        let (_, reply) = result.map_err(|error| self.error(error))?;
        Ok(reply)
    }

    async fn change_settings<T: Send>(
        &self,
        change: impl Fn(&mut Settings) -> Result<T, Status> + Sync,
    ) -> Result<T, Status> {
        self.submit(&ChangeSettings(&change)).await?
    }

    /// Executes a command. A rejection by the store is an error.
    async fn write(&self, command: Command) -> Result<CommandResult, EtcdError> {
        command
            .validate_within(self.group.node.request_limits)
            .map_err(errors::invalid)?;
        let write = Write::new(command, Detail::Revisions);
        // If the cost of a transaction depends on the data, estimate it first, and reject a
        // transaction that is too expensive.
        let applied = match LargeWrite::of(&write, &self.group) {
            Some(large) => self.submit(&large).await?.map_err(Status::from)?,
            None => self.submit(&write).await?,
        };
        match applied.result {
            CommandResult::Rejected(error) => Err(EtcdError::Rejected(error)),
            result => Ok(result),
        }
    }

    /// A copy of the store. If `linearizable`, it includes every write that completed before this call.
    async fn store(&self, linearizable: bool) -> Result<Store, Status> {
        Ok(self
            .submit(&CopyStore {
                linearizable,
                is_public: self.method.access == RequiredAccess::Public,
            })
            .await?)
    }

    /// A copy of the store that includes every write that completed before this call.
    fn linearizable_store(&self) -> impl Future<Output = Result<Store, Status>> {
        self.store(/* linearizable */ true)
    }

    /// A copy of the store that may lack recent writes.
    fn stale_store(&self) -> impl Future<Output = Result<Store, Status>> {
        self.store(/* linearizable */ false)
    }

    /// Builds the operation that copies the store for a read of `keys`.
    async fn scan_operation(&self, keys: Vec<Keys>, linearizable: bool) -> Scan {
        Scan {
            path: self.group.local_path(linearizable).await,
            range_check: self.range_check(),
            is_probe: keys.first().is_some_and(|keys| self.is_health_probe(keys)),
            keys,
        }
    }

    /// A copy of the store, if it has these keys and the caller may read them. Unless
    /// `linearizable` is set, the copy may be stale.
    async fn scan(&self, keys: Vec<Keys>, linearizable: bool) -> Result<Store, Status> {
        let scan = self.scan_operation(keys, linearizable).await;
        let store = self.submit(&scan).await.map_err(|error| match error {
            // `etcdctl endpoint health` reads the key `health`, which may belong to another range.
            // It treats "permission denied" as healthy, so return that error instead.
            EtcdError::Node(err)
                if scan.is_probe
                    && matches!(err.kind(), ErrorKind::WrongRange | ErrorKind::OldMap) =>
            {
                AccessError::Denied(String::new()).into()
            }
            error => error,
        })?;
        Ok(store)
    }

    /// Reads a key or an interval. Returns the revision of the store, and the keys.
    async fn range(&self, range: Range, linearizable: bool) -> Result<(u64, RangeResult), Status> {
        // An interval is read from a copy of the store. So is the key of `etcdctl endpoint health`,
        // because `scan` handles its errors specially. The box keeps the future small for the
        // common read of one key.
        if !matches!(range.keys, Keys::One(_)) || self.is_health_probe(&range.keys) {
            return Box::pin(async {
                let store = self.scan(vec![range.keys.clone()], linearizable).await?;
                Ok((
                    store.revision(),
                    read_keys(store, range).await?.map_err(errors::rejected)?,
                ))
            })
            .await;
        }
        let get = Get {
            path: self.group.local_path(linearizable).await,
            range,
            range_check: self.range_check(),
        };
        let found = self.submit(&get).await?;
        Ok((found.revision, found.result.map_err(errors::rejected)?))
    }

    /// Executes a transaction. A read-only one bypasses the log.
    async fn transact(
        &self,
        transaction: Transaction,
        linearizable: bool,
    ) -> Result<CommandResult, Status> {
        if !transaction.is_read_only() {
            return Ok(self.write(Command::Transaction(transaction)).await?);
        }
        transaction
            .validate_within(self.group.node.request_limits)
            .map_err(errors::invalid)?;
        let keys = keys_of(&Command::Transaction(transaction.clone()));
        let scan = self.scan_operation(keys, linearizable).await;
        match self
            .submit(&ReadTransaction { scan, transaction })
            .await??
        {
            CommandResult::Rejected(error) => Err(errors::rejected(error)),
            result => Ok(result),
        }
    }

    /// Opens a watch. If `from_now` is set, it gets only the events after the store's current
    /// revision. Returns that revision, and either the subscription or the compaction that has
    /// discarded the watch's start revision.
    async fn watch(
        &self,
        watch: Watch,
        from_now: bool,
        stream_bytes: u64,
        is_reopened: bool,
    ) -> Result<(u64, Result<Subscription, Compacted>), Status> {
        watch.keys.validate().map_err(errors::invalid)?;
        // The watch opens on the local replica as it is, but permissions must be up to date.
        let path = self.group.local_path(/* linearizable */ false).await;
        let range_check = self.range_check();
        let found = self
            .submit(&Subscribe {
                path,
                permission_path: Some(ReadPath::Follower),
                watch,
                from_now,
                range_check,
                stream_bytes,
                is_reopened,
                address: self.address(),
            })
            .await?;
        Ok((found.revision, found.result))
    }

    /// Adapts an error to what etcd clients expect. A client that requires a leader gets "no
    /// leader" instead of a transient error.
    fn error(&self, error: ApiError) -> EtcdError {
        if self.head.needs_leader && error.kind().is_transient() && !self.has_leader() {
            return errors::NO_LEADER.into();
        }
        // etcd clients log in again only after an "invalid auth token" error, so return that to any
        // client that presented credentials.
        if error.kind() == ErrorKind::Unauthenticated
            && !(self.caller.is_anonymous() && self.head.token.is_empty())
        {
            return AccessError::BadToken.into();
        }
        error.into()
    }

    /// [`EtcdCall::error`] as a gRPC status.
    fn status(&self, error: ApiError) -> Status {
        self.error(error).into()
    }
}

impl Requester for EtcdCall {
    fn origin(&self) -> RequestContext<'_> {
        RequestContext {
            caller: &self.caller,
            unconfirmed_settings: self.unconfirmed_settings,
            deadline: self.head.deadline,
            retry_window: if self.head.needs_leader {
                RetryWindow::WithLeader
            } else {
                RetryWindow::Election
            },
            // The other fields keep their defaults. In particular, `has_explicit_range` is true,
            // because an etcd call is never routed by key.
            ..RequestContext::NODE
        }
    }

    fn scope(&self) -> Scope<'_> {
        Scope::Group(&self.group)
    }

    fn credentials(&self) -> Credentials {
        // As in etcd, a client certificate identifies a user only over gRPC, not at the gateway.
        let remote = self.remote.as_ref().filter(|_| !self.is_from_gateway);
        let name = remote.and_then(|remote| remote.common_name.as_deref());
        Credentials::new(Some(&self.head.token), name, self.address())
    }

    fn address(&self) -> Option<IpAddr> {
        self.remote.as_ref().map(|remote| remote.address.ip())
    }
}

//! The table of etcd methods, and the admission, deadlines and metrics common to all calls.

use super::audit::Audit;
use super::encode::{Encode, encode};
use super::errors::{BUSY, NO_LEADER, STOPPED, TOO_LARGE};
use super::{
    EtcdCall, audit, auth, cluster, kv, lease, list, lock, maintenance, probes, range,
    range_stream, watch,
};
use crate::encoding::decoding;
use crate::limits::ETCD_LEADERLESS_TIMEOUT;
use crate::service::group::GroupHandle;
use crate::service::users::RequiredAccess;
use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt, TryStreamExt};
use prost::Message;
use raftwerk_net::budget::response::Account;
use raftwerk_net::grpc::{Code, Messages, Responses, Status, deadline};
use raftwerk_net::rejections::Limit;
use raftwerk_net::streaming::Endless;
use raftwerk_wire::routes::Ports;
use std::sync::Arc;
use std::task::{Poll, ready};
use std::time::{Duration, Instant};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{sleep, timeout};

/// A method of the API, with its policy. As for an HTTP route, no column has a default.
pub struct Method {
    /// The gRPC path.
    pub path: &'static str,
    /// The gateway path under `/v3/`, or empty if there is none.
    pub gateway: &'static str,
    pub(super) access: RequiredAccess,
    pub users: Freshness,
    pub ports: Ports,
    pub group: Group,
    pub kind: Kind,
    pub proxied: Proxied,
    pub(super) audit: Audit,
    pub(super) run: fn(EtcdCall, Messages) -> Responses,
}

/// How current the node's copy of the users must be.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Freshness {
    /// A read of `main` updates it first.
    Read,
    /// Like `Read`, but the stream opens for anyone. etcd clients expect an error for each watch
    /// that they create, not for the stream.
    PerWatch,
    /// The call's own read or write detects an outdated copy.
    Late,
    /// Like `Late`, except in a range. There each page of the stream would have to confirm the users
    /// and authenticate the caller again.
    LateInMain,
}

/// Where a call runs if its client has selected a range.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Group {
    Selected,
    /// In `main`, because it concerns the whole cluster.
    Main,
    /// At the local replica, even if other calls bypass it.
    Replica,
    /// Key migrations can copy a lease to several groups, and any of those can serve the call.
    Lease,
}

/// How long a call lasts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Plain,
    /// A key or lease call, whose latency is recorded.
    Timed,
    /// It waits for a lock or acts on one, so it ends as soon as its client half-closes.
    Lock,
    /// A watch, which also ends then.
    Watch,
    /// Any other stream that clients keep open for as long as they run.
    Endless,
}

/// How a call is treated while another node serves it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Proxied {
    /// It is interrupted when this node stops.
    Stop,
    /// A stopping node lets it finish.
    Finish,
    /// Like `Finish`, and a slow client gets more time to read the response. Losing that would hide
    /// that the write was executed.
    Write,
}

impl Method {
    /// The method of a gRPC path, which may start with a range.
    pub fn find(path: &[u8]) -> Option<&'static Method> {
        let path = range::split(path).map_or(path, |(_, rest)| rest);
        METHODS.iter().find(|method| path == method.path.as_bytes())
    }

    pub fn endless(&self) -> Option<Endless> {
        match self.kind {
            Kind::Watch => Some(Endless::Watch),
            Kind::Endless => Some(Endless::Other),
            Kind::Plain | Kind::Timed | Kind::Lock => None,
        }
    }
}

/// The decoded messages of a client's stream.
pub type Requests<Q> = BoxStream<'static, Result<Q, Status>>;

/// Builds [`METHODS`]. Each line has the fields of a [`Method`], and ends with the handler inside the
/// adapter for its kind of call.
macro_rules! methods {
    ($($path:literal $gateway:literal $access:ident $users:ident $ports:ident $group:ident $kind:ident
       $proxied:ident $audit:ident$(($describe:ident))?, $form:ident($handler:expr);)*) => {
        /// All methods. Lookup is linear, so frequent ones come first.
        pub const METHODS: &[Method] = &[$(Method {
            path: $path,
            gateway: $gateway,
            access: RequiredAccess::$access,
            users: Freshness::$users,
            ports: Ports::$ports,
            group: Group::$group,
            kind: Kind::$kind,
            proxied: Proxied::$proxied,
            audit: Audit::$audit$((audit::$describe))?,
            run: |call, requests| $form(call, requests, $handler),
        }),*];
    };
}

methods! {
//  path                                      gateway                           access users      ports  group    kind    proxied audit                   handler
    "/etcdserverpb.KV/Range"                  "kv/range"                        User   Late       Client Selected Timed   Finish  No,                     unary(list::range);
    "/etcdserverpb.KV/Put"                    "kv/put"                          User   Late       Client Selected Timed   Write   ByKey(PUT),             unary(kv::put);
    "/etcdserverpb.KV/Txn"                    "kv/txn"                          User   Late       Client Selected Timed   Write   ByKey(TXN),             unary_txn(kv::txn);
    "/etcdserverpb.KV/DeleteRange"            "kv/deleterange"                  User   Late       Client Selected Timed   Write   ByKey(DELETE),          unary(kv::delete);
    "/etcdserverpb.KV/Compact"                "kv/compaction"                   User   Read       Client Selected Timed   Finish  Always(COMPACT),        unary(kv::compact);
    "/etcdserverpb.KV/RangeStream"            ""                                User   LateInMain Client Selected Plain   Finish  No,                     server_streaming(range_stream::range_stream);
    "/etcdserverpb.Watch/Watch"               "watch"                           User   PerWatch   Client Selected Watch   Stop    No,                     bidi_streaming(watch::watch);
    "/etcdserverpb.Lease/LeaseGrant"          "lease/grant"                     User   Read       Client Selected Timed   Stop    No,                     unary(lease::grant);
    "/etcdserverpb.Lease/LeaseRevoke"         "lease/revoke"                    User   Read       Client Lease    Timed   Stop    ByKey(REVOKE),          unary(lease::revoke);
    "/etcdserverpb.Lease/LeaseKeepAlive"      "lease/keepalive"                 User   Read       Client Lease    Endless Stop    No,                     bidi_streaming(lease::keep_alive);
    "/etcdserverpb.Lease/LeaseTimeToLive"     "lease/timetolive"                User   Read       Client Selected Timed   Stop    No,                     unary(lease::time_to_live);
    "/etcdserverpb.Lease/LeaseLeases"         "lease/leases"                    Root   Read       Client Selected Timed   Stop    No,                     unary(lease::list);
    "/etcdserverpb.Cluster/MemberList"        "cluster/member/list"             Public Read       Client Main     Plain   Stop    No,                     unary(cluster::list);
    "/etcdserverpb.Cluster/MemberAdd"         "cluster/member/add"              Root   Read       Client Main     Plain   Stop    Always(ADD_MEMBER),     unary(cluster::add);
    "/etcdserverpb.Cluster/MemberRemove"      "cluster/member/remove"           Root   Read       Client Main     Plain   Stop    Always(REMOVE_MEMBER),  unary(cluster::remove);
    "/etcdserverpb.Cluster/MemberUpdate"      "cluster/member/update"           Root   Read       Client Main     Plain   Stop    Always(UPDATE_MEMBER),  unary(cluster::update);
    "/etcdserverpb.Cluster/MemberPromote"     "cluster/member/promote"          Root   Read       Client Main     Plain   Stop    Always(PROMOTE_MEMBER), unary(cluster::promote);
    "/etcdserverpb.Maintenance/Status"        "maintenance/status"              Public Read       Client Replica  Plain   Stop    No,                     unary(maintenance::status);
    "/etcdserverpb.Maintenance/Alarm"         "maintenance/alarm"               User   Read       Client Main     Plain   Stop    Always(ALARM),          unary(maintenance::alarm);
    "/etcdserverpb.Maintenance/Defragment"    "maintenance/defragment"          Root   Read       Client Selected Plain   Stop    No,                     unary(maintenance::defragment);
    "/etcdserverpb.Maintenance/Hash"          "maintenance/hash"                Root   Read       Client Replica  Plain   Stop    No,                     unary(maintenance::hash);
    "/etcdserverpb.Maintenance/HashKV"        "maintenance/hashkv"              Root   Read       Client Replica  Plain   Stop    No,                     unary(maintenance::hash_kv);
    "/etcdserverpb.Maintenance/Snapshot"      "maintenance/snapshot"            Root   Read       Client Selected Plain   Stop    Always(SNAPSHOT),       server_streaming(maintenance::snapshot);
    "/etcdserverpb.Maintenance/MoveLeader"    "maintenance/transfer-leadership" Root   Read       Client Main     Plain   Stop    Always(MOVE_LEADER),    unary(maintenance::move_leader);
    "/etcdserverpb.Auth/Authenticate"         "auth/authenticate"               Public Read       Client Main     Plain   Stop    No,                     unary(auth::authenticate);
    "/etcdserverpb.Auth/AuthEnable"           "auth/enable"                     Root   Read       Client Main     Plain   Stop    Always(ENABLE),         unary(auth::enable);
    "/etcdserverpb.Auth/AuthDisable"          "auth/disable"                    Root   Read       Client Main     Plain   Stop    Always(DISABLE),        unary(auth::disable);
    "/etcdserverpb.Auth/AuthStatus"           "auth/status"                     Public Read       Client Main     Plain   Stop    No,                     unary(auth::status);
    "/etcdserverpb.Auth/UserAdd"              "auth/user/add"                   Root   Read       Client Main     Plain   Stop    Always(ADD_USER),       unary(auth::add_user);
    "/etcdserverpb.Auth/UserGet"              "auth/user/get"                   User   Read       Client Main     Plain   Stop    No,                     unary(auth::user);
    "/etcdserverpb.Auth/UserList"             "auth/user/list"                  Root   Read       Client Main     Plain   Stop    No,                     unary(auth::users);
    "/etcdserverpb.Auth/UserDelete"           "auth/user/delete"                Root   Read       Client Main     Plain   Stop    Always(DELETE_USER),    unary(auth::delete_user);
    "/etcdserverpb.Auth/UserChangePassword"   "auth/user/changepw"              Root   Read       Client Main     Plain   Stop    Always(SET_PASSWORD),   unary(auth::set_password);
    "/etcdserverpb.Auth/UserGrantRole"        "auth/user/grant"                 Root   Read       Client Main     Plain   Stop    Always(GRANT_ROLE),     unary(auth::grant_role);
    "/etcdserverpb.Auth/UserRevokeRole"       "auth/user/revoke"                Root   Read       Client Main     Plain   Stop    Always(REVOKE_ROLE),    unary(auth::revoke_role);
    "/etcdserverpb.Auth/RoleAdd"              "auth/role/add"                   Root   Read       Client Main     Plain   Stop    Always(ADD_ROLE),       unary(auth::add_role);
    "/etcdserverpb.Auth/RoleGet"              "auth/role/get"                   User   Read       Client Main     Plain   Stop    No,                     unary(auth::role);
    "/etcdserverpb.Auth/RoleList"             "auth/role/list"                  Root   Read       Client Main     Plain   Stop    No,                     unary(auth::roles);
    "/etcdserverpb.Auth/RoleDelete"           "auth/role/delete"                Root   Read       Client Main     Plain   Stop    Always(DELETE_ROLE),    unary(auth::delete_role);
    "/etcdserverpb.Auth/RoleGrantPermission"  "auth/role/grant"                 Root   Read       Client Main     Plain   Stop    Always(PERMIT),         unary(auth::permit);
    "/etcdserverpb.Auth/RoleRevokePermission" "auth/role/revoke"                Root   Read       Client Main     Plain   Stop    Always(FORBID),         unary(auth::forbid);
    "/v3lockpb.Lock/Lock"                     "lock/lock"                       User   Read       Client Selected Lock    Stop    ByKey(LOCK),            long_unary(lock::lock);
    "/v3lockpb.Lock/Unlock"                   "lock/unlock"                     User   Read       Client Selected Lock    Stop    ByKey(UNLOCK),          unary(lock::unlock);
    "/v3electionpb.Election/Campaign"         "election/campaign"               User   Read       Client Selected Lock    Stop    ByKey(CAMPAIGN),        long_unary(lock::campaign);
    "/v3electionpb.Election/Proclaim"         "election/proclaim"               User   Read       Client Selected Lock    Stop    ByKey(PROCLAIM),        unary(lock::proclaim);
    "/v3electionpb.Election/Leader"           "election/leader"                 User   Read       Client Selected Plain   Stop    No,                     unary(lock::leader);
    "/v3electionpb.Election/Observe"          "election/observe"                User   Read       Client Selected Watch   Stop    No,                     server_streaming(lock::observe);
    "/v3electionpb.Election/Resign"           "election/resign"                 User   Read       Client Selected Lock    Stop    ByKey(RESIGN),          unary(lock::resign);
    "/grpc.health.v1.Health/Check"            ""                                Public Read       Peer   Main     Plain   Stop    No,                     unary(probes::check);
    "/grpc.health.v1.Health/List"             ""                                Public Read       Peer   Main     Plain   Stop    No,                     unary(probes::list);
    "/grpc.health.v1.Health/Watch"            ""                                Public Read       Peer   Main     Endless Stop    No,                     server_streaming(probes::watch);
}

/// Status codes that count as server failures.
const SERVER_FAILURES: [Code; 5] = [
    Code::DataLoss,
    Code::DeadlineExceeded,
    Code::Internal,
    Code::ResourceExhausted,
    Code::Unavailable,
];

/// On shutdown, a watch stream has this long to send its final progress notifications and end itself.
const WATCH_DRAIN: Duration = Duration::from_millis(500);

/// Records a call's metrics when dropped, because a cancelled call never runs to completion.
struct RunningCall {
    main: Arc<GroupHandle>,
    path: &'static str,
    /// The error code to record, or `None` for success. It is `Canceled` until the call has ended.
    code: Option<Code>,
    /// When the call started, if its latency is recorded.
    started: Option<Instant>,
    _permit: Option<OwnedSemaphorePermit>,
}

impl Drop for RunningCall {
    fn drop(&mut self) {
        let calls = &self.main.local().metrics.calls;
        calls.count(self.path, self.code);
        if let Some(started) = self.started {
            let failed = self
                .code
                .is_some_and(|code| SERVER_FAILURES.contains(&code));
            let took = started.elapsed();
            self.main.node.activity.record_request(took, failed);
            calls.time(self.path, took);
        }
    }
}

/// Runs a call, and returns its response stream.
pub fn run(call: EtcdCall, requests: Messages) -> Responses {
    let main = &call.etcd.groups.main;
    if !call.head.needs_leader || main.local().inbox.progress().has_seen_leader() {
        return dispatch(call, requests);
    }
    // The client requires a leader, and this node has not seen one since it started. etcd accepts
    // no calls before its first election, so its clients do not expect "no leader" at this point
    // and would give up. Wait briefly for the election.
    let mut leaders = main.leader.clone();
    let delayed = async move {
        let elected = raftwerk_channels::leadership::wait_for_leader(&mut leaders);
        let _ = timeout(ETCD_LEADERLESS_TIMEOUT, elected).await;
        dispatch(call, requests)
    };
    stream::once(delayed).flatten().boxed()
}

/// Authenticates the caller, selects the range, and applies the deadline and
/// metrics.
fn dispatch(mut call: EtcdCall, requests: Messages) -> Responses {
    let reject = |status| stream::iter([Err(status)]).boxed();
    let method = call.method;
    let main = Arc::clone(&call.etcd.groups.main);
    let calls = &main.node.permits.etcd_calls;
    let permit = call
        .needs_permit()
        .then(|| Arc::clone(calls).try_acquire_owned())
        .transpose();
    let deadline = call.head.deadline;
    // Latency is recorded only at the client's node.
    let started = (method.kind == Kind::Timed && !call.head.forwarded).then(Instant::now);
    // `call.group` is still `main` here. For a call that names a range, `run_in_range` checks for a
    // leader once it has found that range.
    let responses = if permit.is_err() {
        main.node.permits.capacity.connections.report();
        Limit::Requests.record();
        reject(BUSY)
    } else if call.head.needs_leader && !call.has_leader() && !call.names_range() {
        reject(NO_LEADER)
    } else if let Some(describe) = audit::select(&call) {
        let audited = async move {
            let admitted = authenticate(call.clone()).await;
            audit::run(call, admitted, describe, requests).await
        };
        stream::once(audited).try_flatten().boxed()
    } else if (call.group.node.local_settings.may_require_auth() && !auth::recognize(&mut call))
        || call.names_range()
    {
        // The slow path, for a call that has to wait before it can run. Either the call's range
        // must be looked up, or `recognize` could not set the caller from the local copy of the
        // users.
        let admitted = async move {
            let call = authenticate(call).await?;
            call.run_in_range(requests).await
        };
        stream::once(admitted).try_flatten().boxed()
    } else {
        (method.run)(call, requests)
    };
    let mut responses = deadline::limit(deadline, responses);
    main.local().metrics.calls.start(method.path);
    let mut running = Some(RunningCall {
        main,
        path: method.path,
        code: Some(Code::Canceled),
        started,
        _permit: permit.ok().flatten(),
    });
    // The account tracks the memory that the handler reserves for its responses.
    let mut account = Account::default();
    let counted = stream::poll_fn(move |context| {
        let Some(call) = &mut running else {
            return Poll::Ready(None);
        };
        let response = ready!(account.enter(|| responses.poll_next_unpin(context)));
        call.code = match &response {
            Some(Ok(message)) => {
                let calls = &call.main.local().metrics.calls;
                calls.sent_bytes.inc_by(message.length() as u64);
                return Poll::Ready(response);
            }
            Some(Err(status)) => Some(status.code),
            None => None,
        };
        // The call has ended. Dropping this records its metrics and releases its permit.
        running = None;
        Poll::Ready(response)
    });
    counted.boxed()
}

/// Identifies the caller, unless authentication is disabled or that is already done.
async fn authenticate(mut call: EtcdCall) -> Result<EtcdCall, Status> {
    if call.group.node.local_settings.may_require_auth() && !auth::recognize(&mut call) {
        return auth::admit(call).await;
    }
    Ok(call)
}

/// Adapts a handler with one request and one prompt response.
fn unary<Q, R, F>(call: EtcdCall, requests: Messages, handler: fn(EtcdCall, Q) -> F) -> Responses
where
    Q: Message + Default + 'static,
    R: Encode,
    F: Future<Output = Result<R, Status>> + Send + 'static,
{
    let response = async move {
        // Keep `request`, and so its memory reservation, until it has been executed.
        let request = first_request(requests).await?;
        let decoded = decode(&call, request.clone())?;
        let response = handler(call, decoded).await?;
        drop(request);
        encode(response).await
    };
    stream::once(response).boxed()
}

/// Like [`unary`], but decodes and converts a large request in the background. A transaction may
/// have very many operations, so that can take long.
fn unary_txn<R, F>(
    call: EtcdCall,
    requests: Messages,
    handler: fn(EtcdCall, kv::TxnRequest) -> F,
) -> Responses
where
    R: Encode,
    F: Future<Output = Result<R, Status>> + Send + 'static,
{
    let response = async move {
        let request = first_request(requests).await?;
        count_request(&call, &request);
        let limit = call.group.node.request_limits.value_bytes;
        let bytes = request.clone();
        let convert = move || kv::convert_txn(&decode_within(limit, bytes)?);
        let decoded = decoding::decode(request.len(), convert).await??;
        let response = handler(call, decoded).await?;
        drop(request);
        encode(response).await
    };
    stream::once(response).boxed()
}

/// Adapts a handler whose single response may take arbitrarily long. The request's memory is
/// released as soon as the handler drops it.
fn long_unary<Q, R, F>(
    call: EtcdCall,
    requests: Messages,
    handler: fn(EtcdCall, Q) -> F,
) -> Responses
where
    Q: Message + Default + 'static,
    R: Encode,
    F: Future<Output = Result<R, Status>> + Send + 'static,
{
    let handler_call = call.clone();
    let response = async move {
        let decoded = decode(&handler_call, first_request(requests).await?)?;
        encode(handler(handler_call, decoded).await?).await
    };
    interruptible(call, stream::once(response).boxed())
}

/// Adapts a handler with one request and a stream of responses.
fn server_streaming<Q, R, S>(
    call: EtcdCall,
    requests: Messages,
    handler: fn(EtcdCall, Q) -> S,
) -> Responses
where
    Q: Message + Default + 'static,
    R: Encode,
    S: Stream<Item = Result<R, Status>> + Send + 'static,
{
    let handler_call = call.clone();
    let started = async move {
        decode(&handler_call, first_request(requests).await?)
            .map(|request| handler(handler_call, request))
    };
    let responses = stream::once(started).try_flatten();
    interruptible(call, responses.and_then(encode).boxed())
}

/// Adapts a bidirectional streaming handler.
fn bidi_streaming<Q, R, S>(
    call: EtcdCall,
    requests: Messages,
    handler: fn(EtcdCall, Requests<Q>) -> S,
) -> Responses
where
    Q: Message + Default + 'static,
    R: Encode,
    S: Stream<Item = Result<R, Status>> + Send + 'static,
{
    let handler_call = call.clone();
    let requests = requests
        .map(move |request| decode(&handler_call, request?))
        .fuse()
        .boxed();
    let responses = handler(call.clone(), requests);
    interruptible(call, responses.and_then(encode).boxed())
}

/// Ends a long-running call when its client should use another node: this node or its replica is
/// stopping, the node is excluded from its cluster, or the client requires a leader and there is none.
pub fn interruptible(call: EtcdCall, responses: Responses) -> Responses {
    let end = async move {
        let closed = async {
            call.required_group().closed().await;
            // Let a local watch stream send its last responses and end by itself.
            if call.head.path.ends_with(b".Watch/Watch") && call.group.has_local_replica() {
                sleep(WATCH_DRAIN).await;
            }
        };
        tokio::select! {
            () = closed => STOPPED,
            () = call.group.node.excluded() => STOPPED,
            // Clients reconnect after this status, and their new call bypasses the replica.
            () = call.required_group().cut_off() => STOPPED,
            () = leaderless(&call), if call.head.needs_leader => NO_LEADER,
        }
    };
    until(end, responses)
}

/// Forwards `responses` until `end` yields an error, which takes precedence.
pub fn until(
    end: impl Future<Output = Status> + Send + 'static,
    mut responses: Responses,
) -> Responses {
    let mut end = Box::pin(end);
    let responses = stream::poll_fn(move |context| match end.as_mut().poll(context) {
        Poll::Ready(status) => Poll::Ready(Some(Err(status))),
        Poll::Pending => responses.poll_next_unpin(context),
    });
    responses.boxed()
}

/// Returns when this node has been without a leader for longer than an election takes.
async fn leaderless(call: &EtcdCall) {
    let mut leaders = call.required_group().leader.clone();
    while leaders
        .wait_for(|leadership| leadership.leader.is_none())
        .await
        .is_ok()
    {
        if timeout(
            ETCD_LEADERLESS_TIMEOUT,
            raftwerk_channels::leadership::wait_for_leader(&mut leaders),
        )
        .await
        .is_err()
            && call.required_group().relay().is_none()
        {
            return;
        }
    }
}

pub async fn first_request(mut requests: Messages) -> Result<Bytes, Status> {
    let missing = Code::Internal.with_static("the call has no request");
    requests.next().await.ok_or(missing)?
}

fn count_request(call: &EtcdCall, request: &[u8]) {
    let calls = &call.etcd.groups.main.local().metrics.calls;
    calls.received_bytes.inc_by(request.len() as u64);
    call.count_request();
}

fn decode<Q: Message + Default>(call: &EtcdCall, request: Bytes) -> Result<Q, Status> {
    count_request(call, &request);
    decode_within(call.group.node.request_limits.value_bytes, request)
}

fn decode_within<Q: Message + Default>(max_bytes: usize, request: Bytes) -> Result<Q, Status> {
    if request.len() > max_bytes {
        return Err(Limit::RequestSize.reject(TOO_LARGE));
    }
    Q::decode(request).map_err(|error| Code::InvalidArgument.with_message(error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_change_that_needs_root_is_audited() {
        let for_root = METHODS
            .iter()
            .filter(|method| method.access == RequiredAccess::Root);
        let omitted = for_root.filter(|method| !matches!(method.audit, Audit::Always(_)));
        let names = Vec::from_iter(omitted.filter_map(|method| method.path.rsplit('/').next()));
        // These change nothing.
        assert_eq!(
            names,
            [
                "LeaseLeases",
                "Defragment",
                "Hash",
                "HashKV",
                "UserList",
                "RoleList"
            ]
        );
    }
}

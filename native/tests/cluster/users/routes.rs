//! Every HTTP route and etcd method, with what it requires of its caller.

use crate::common::grpc::{pb, watch_key_request};
use prost::Message;
use raftwerk_api::etcd::proto::{v3electionpb as election, v3lockpb as lock};

/// What a request requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needs {
    /// Nothing, or only the certificate or key of a node.
    Nothing,
    /// Like `Permission`, but the node decides from the permissions that it has applied, however
    /// old they are. These requests inspect or control the node, and must work while it is
    /// isolated.
    PermissionByLocalState,
    /// Any user.
    User,
    /// Permission for a key, or the `root` role.
    Permission,
    /// Like `Permission`, but the request reads only local state. A lagging node still serves it to
    /// anyone, until that node has applied the entry that enables authentication.
    PermissionOnceAuthApplied,
    /// Permission for the keys of a lease.
    LeaseKeys,
}

use Needs::*;

/// The read modes that any replica serves, and all linearizable modes. `stale` is left out because
/// it may use stale permissions.
const LOCAL_MODES: &[&str] = &["follower", "quorum"];
const ALL_MODES: &[&str] = &["leader", "lease", "follower", "quorum"];
const NO_READ_MODES: &[&str] = &[];

/// A route that needs `Nothing` is never tested for a rejection, so it has no sample request.
const NO_SAMPLE: &str = "";

/// Each entry is a route, a sample request, its read modes and its requirement. `KEY` and `LEASE`
/// are placeholders, and a body follows the path after a space.
#[rustfmt::skip]
pub const ROUTES: &[(&str, &str, &[&str], Needs)] = &[
    ("GET /v1/kv", "/v1/kv?prefix=KEY&read=", ALL_MODES, Permission),
    ("GET /v1/kv/{*key}", "/v1/kv/KEY?read=", ALL_MODES, Permission),
    ("GET /v1/kv/{*key}", "/v1/kv/KEY?node=2&read=", ALL_MODES, Permission),
    ("PUT /v1/kv/{*key}", "/v1/kv/KEY", NO_READ_MODES, Permission),
    ("PUT /v1/kv/{*key}", "/v1/kv/KEY?lease=LEASE", NO_READ_MODES, LeaseKeys),
    ("DELETE /v1/kv/{*key}", "/v1/kv/KEY", NO_READ_MODES, Permission),
    ("ANY /v1/kv/", NO_SAMPLE, NO_READ_MODES, Nothing),
    // Any user may browse, because the response omits the keys that the user must not read.
    ("GET /v1/browse", "/v1/browse?prefix=KEY&read=", LOCAL_MODES, User),
    ("GET /v1/versions", "/v1/versions?key=KEY&read=", LOCAL_MODES, Permission),
    ("POST /v1/txn", r#"/v1/txn {"then":[{"do":"get","key":"KEY"}]}"#, NO_READ_MODES, Permission),
    ("POST /v1/txn", r#"/v1/txn {"then":[{"do":"put","key":"KEY","value":"","lease":LEASE}]}"#, NO_READ_MODES, LeaseKeys),
    ("GET /v1/leases", "/v1/leases", NO_READ_MODES, Permission),
    ("POST /v1/leases", r#"/v1/leases {"seconds":60}"#, NO_READ_MODES, User),
    ("GET /v1/leases/{id}", "/v1/leases/LEASE", NO_READ_MODES, LeaseKeys),
    ("POST /v1/leases/{id}", "/v1/leases/LEASE", NO_READ_MODES, LeaseKeys),
    ("DELETE /v1/leases/{id}", "/v1/leases/LEASE", NO_READ_MODES, LeaseKeys),
    ("GET /v1/watch", "/v1/watch?key=KEY&follow=false&read=", LOCAL_MODES, Permission),
    ("GET /v1/backup", "/v1/backup?prefix=KEY&read=", LOCAL_MODES, Permission),
    ("POST /v1/restore", "/v1/restore?do=find", NO_READ_MODES, Permission),
    ("POST /v1/compact", "/v1/compact", NO_READ_MODES, Permission),
    ("GET /v1/alarms", "/v1/alarms", NO_READ_MODES, Permission),
    ("DELETE /v1/alarms", "/v1/alarms", NO_READ_MODES, Permission),
    ("POST /v1/sessions", "/v1/sessions", NO_READ_MODES, User),
    ("DELETE /v1/sessions/{id}", "/v1/sessions/1", NO_READ_MODES, User),
    ("POST /v1/tokens", NO_SAMPLE, NO_READ_MODES, Nothing),
    ("GET /v1/access", "/v1/access", NO_READ_MODES, Permission),
    ("POST /v1/access", r#"/v1/access {"do":"add_role","role":"new"}"#, NO_READ_MODES, Permission),
    ("POST /v1/access/apply", r#"/v1/access/apply {"users":{},"roles":{"new":[]}}"#, NO_READ_MODES, Permission),
    ("GET /v1/cluster", NO_SAMPLE, NO_READ_MODES, Nothing),
    ("GET /v1/cluster/members", "/v1/cluster/members", NO_READ_MODES, PermissionByLocalState),
    ("POST /v1/cluster/members", r#"/v1/cluster/members {"do":"demote","id":2}"#, NO_READ_MODES, Permission),
    ("DELETE /v1/cluster/members/{id}", "/v1/cluster/members/2?force=true", NO_READ_MODES, Permission),
    ("POST /v1/cluster/transfer", "/v1/cluster/transfer", NO_READ_MODES, Permission),
    ("POST /v1/cluster/ids", NO_SAMPLE, NO_READ_MODES, Nothing),
    ("GET /v1/cluster/figures", NO_SAMPLE, NO_READ_MODES, Nothing),
    ("GET /v1/cluster/console", NO_SAMPLE, NO_READ_MODES, Nothing),
    ("GET /v1/ranges", "/v1/ranges", NO_READ_MODES, PermissionByLocalState),
    ("POST /v1/ranges", r#"/v1/ranges {"do":"add","name":"z","from":"z","to":""}"#, NO_READ_MODES, Permission),
    ("POST /v1/ranges/plan", r#"/v1/ranges/plan {"do":"remove","name":"r"}"#, NO_READ_MODES, Permission),
    ("GET /v1/observe", "/v1/observe", NO_READ_MODES, PermissionByLocalState),
    ("GET /v1/past", "/v1/past", NO_READ_MODES, PermissionByLocalState),
    ("GET /v1/figures", "/v1/figures", NO_READ_MODES, PermissionByLocalState),
    ("GET /v1/top", "/v1/top", NO_READ_MODES, PermissionByLocalState),
    ("POST /v1/chaos", r#"/v1/chaos {"fault":"heal"}"#, NO_READ_MODES, PermissionByLocalState),
    ("GET /v1/peer", NO_SAMPLE, NO_READ_MODES, Nothing),
    ("GET /v1/openapi.json", NO_SAMPLE, NO_READ_MODES, Nothing),
    ("GET /metrics", NO_SAMPLE, NO_READ_MODES, Nothing),
    ("GET /healthz", NO_SAMPLE, NO_READ_MODES, Nothing),
    ("GET /readyz", NO_SAMPLE, NO_READ_MODES, Nothing),
    ("GET /livez", NO_SAMPLE, NO_READ_MODES, Nothing),
    ("GET /livez/serializable_read", NO_SAMPLE, NO_READ_MODES, Nothing),
    ("GET /readyz/{check}", NO_SAMPLE, NO_READ_MODES, Nothing),
    ("GET /health", NO_SAMPLE, NO_READ_MODES, Nothing),
    ("GET /version", NO_SAMPLE, NO_READ_MODES, Nothing),
    ("GET /ranges/{range}/version", NO_SAMPLE, NO_READ_MODES, Nothing),
    // The gateway runs the etcd methods below.
    ("POST /v3/{*method}", r#"/v3/lease/revoke {"ID":LEASE}"#, NO_READ_MODES, LeaseKeys),
    ("POST /v3beta/{*method}", r#"/v3beta/lease/revoke {"ID":LEASE}"#, NO_READ_MODES, LeaseKeys),
    ("POST /ranges/{range}/v3/{*method}", r#"/ranges/r/v3/kv/range {"key":"cg=="}"#, NO_READ_MODES, Permission),
];

/// The routes that operate on the keys of one Raft group. A request to them can select a range (a
/// shard) with the `raftwerk-range` header.
#[rustfmt::skip]
pub const STORE_ROUTES: [&str; 13] = [
    "/v1/kv", "/v1/browse", "/v1/versions", "/v1/txn", "/v1/leases", "/v1/watch", "/v1/backup", "/v1/restore",
    "/v1/compact", "/v1/sessions", "/v1/cluster/transfer", "/v3/", "/v3beta/",
];

/// Lists each etcd method, with an encoded sample request for `key` or `lease`, and what it
/// requires of the caller. `KV/Range` is etcd's name for a read, and has nothing to do with shards.
#[rustfmt::skip]
pub fn methods(key: &'static str, lease: i64) -> Vec<(&'static str, Vec<u8>, Needs)> {
    use pb::request_op::Request::{RequestPut, RequestRange};
    fn bytes(message: impl Message) -> Vec<u8> {
        message.encode_to_vec()
    }
    let read = || pb::RangeRequest { key: key.into(), ..Default::default() };
    let put = |lease| pb::PutRequest { key: key.into(), lease, ..Default::default() };
    let txn = |request| bytes(pb::TxnRequest { success: vec![pb::RequestOp { request: Some(request) }], ..Default::default() });
    let leader_key = || Some(election::LeaderKey { name: key.into(), key: key.into(), rev: 1, lease });
    let leader_request = || bytes(election::LeaderRequest { name: key.into() });
    let permission = raftwerk_api::etcd::proto::authpb::Permission { key: key.into(), ..Default::default() };
    let no_lease = 0;
    let mut all = vec![
        ("KV/Range", bytes(read()), Permission),
        ("KV/Range", bytes(pb::RangeRequest { range_end: format!("{key}~").into(), ..read() }), Permission),
        ("KV/RangeStream", bytes(read()), Permission),
        ("KV/Put", bytes(put(no_lease)), Permission),
        ("KV/Put", bytes(put(lease)), LeaseKeys),
        ("KV/Txn", txn(RequestRange(read())), Permission),
        ("KV/Txn", txn(RequestPut(put(lease))), LeaseKeys),
        ("KV/DeleteRange", bytes(pb::DeleteRangeRequest { key: key.into(), ..Default::default() }), Permission),
        ("Watch/Watch", bytes(watch_key_request(key)), PermissionOnceAuthApplied),
        ("Lease/LeaseGrant", bytes(pb::LeaseGrantRequest { ttl: 60, id: 0 }), User),
        ("Lease/LeaseRevoke", bytes(pb::LeaseRevokeRequest { id: lease }), LeaseKeys),
        ("Lease/LeaseKeepAlive", bytes(pb::LeaseKeepAliveRequest { id: lease }), LeaseKeys),
        ("Lease/LeaseTimeToLive", bytes(pb::LeaseTimeToLiveRequest { id: lease, keys: false }), User),
        ("Lease/LeaseTimeToLive", bytes(pb::LeaseTimeToLiveRequest { id: lease, keys: true }), LeaseKeys),
        ("Lock/Lock", bytes(lock::LockRequest { name: key.into(), lease }), LeaseKeys),
        ("Lock/Unlock", bytes(lock::UnlockRequest { key: key.into() }), Permission),
        ("Election/Campaign", bytes(election::CampaignRequest { name: key.into(), lease, ..Default::default() }), LeaseKeys),
        ("Election/Proclaim", bytes(election::ProclaimRequest { leader: leader_key(), ..Default::default() }), LeaseKeys),
        ("Election/Resign", bytes(election::ResignRequest { leader: leader_key() }), Permission),
        ("Election/Leader", leader_request(), Permission),
        ("Election/Observe", leader_request(), Permission),
        ("Auth/RoleGrantPermission", bytes(pb::AuthRoleGrantPermissionRequest { name: "own".into(), perm: Some(permission) }), Permission),
    ];
    // These methods are sent an empty request message. They are grouped by their requirement.
    for (needs, methods) in [
        (Nothing, "Health/Check Health/List Health/Watch Auth/Authenticate Auth/AuthStatus Cluster/MemberList Maintenance/Status"),
        (User, "Maintenance/Alarm"),
        (PermissionOnceAuthApplied, "Maintenance/Defragment Maintenance/Hash Maintenance/HashKV Maintenance/MoveLeader"),
        (Permission, "KV/Compact Lease/LeaseLeases Maintenance/Snapshot Cluster/MemberAdd Cluster/MemberRemove \
            Cluster/MemberUpdate Cluster/MemberPromote Auth/AuthEnable Auth/AuthDisable Auth/UserAdd Auth/UserGet \
            Auth/UserList Auth/UserDelete Auth/UserChangePassword Auth/UserGrantRole Auth/UserRevokeRole Auth/RoleAdd \
            Auth/RoleGet Auth/RoleList Auth/RoleDelete Auth/RoleRevokePermission"),
    ] {
        all.extend(methods.split_whitespace().map(|method| (method, Vec::new(), needs)));
    }
    all
}

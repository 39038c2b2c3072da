//! No request is authorized by outdated state, at a node that lags in `main` or in a range.

use super::routes::{Needs, ROUTES, STORE_ROUTES, methods};
use super::{ADA, ANONYMOUS, ROOT, send_as, send_ok};
use crate::common::grpc::{pb, response, watch_key_request};
use crate::common::{Client, Cluster, TIMEOUT, wait_for, wait_until};
use futures_util::future::join_all;
use prost::Message;
use raftwerk_net::client::channel::CallError;
use raftwerk_net::grpc::Code;
use raftwerk_server::options::NodeOptions;
use raftwerk_wire::routes::Route;
use serde_json::json;
use std::assert_matches;
use std::cell::Cell;
use std::collections::BTreeSet;
use tokio::time::timeout;

/// The node that misses messages. Its long election timeout keeps it following its leaders.
pub const LAGGING_NODE: u64 = 3;
/// In each group, this lease has the group's `secret` key attached.
const LEASE: i64 = 7;

/// A group, with the node that leads it.
pub struct Group {
    pub name: &'static str,
    leader: u64,
    /// Bob may use the keys with this prefix.
    pub allowed_prefix: &'static str,
    /// A key that Bob may not use.
    secret: &'static str,
}

pub const GROUPS: [Group; 2] = [
    Group {
        name: "main",
        leader: 1,
        allowed_prefix: "m/own",
        secret: "m/secret",
    },
    Group {
        name: "r",
        leader: 2,
        allowed_prefix: "r/own",
        secret: "r/secret",
    },
];

impl Group {
    pub fn client(&self, cluster: &Cluster, node: u64, user: &str) -> Client {
        let headers = [("authorization", user), ("raftwerk-range", self.name)];
        cluster.client(node).with_headers(&headers)
    }

    /// Sends a request as root to the leader.
    pub async fn send_as_root(&self, cluster: &Cluster, method: &str, path: &str, body: &str) {
        let client = self.client(cluster, self.leader, ROOT);
        let response = client.send(method.parse().unwrap(), path, body).await;
        assert!(response.status.is_success(), "{path}: {response:?}");
    }

    pub async fn grant_lease(&self, cluster: &Cluster, id: i64) {
        let lease = json!({"seconds": 3_600, "id": id}).to_string();
        self.send_as_root(cluster, "POST", "/v1/leases", &lease)
            .await;
    }

    async fn attach_secret(&self, cluster: &Cluster, lease: i64) {
        let path = format!("/v1/kv/{}?lease={lease}", self.secret);
        self.send_as_root(cluster, "PUT", &path, "").await;
    }

    /// Waits until [`LAGGING_NODE`] has caught up in both groups, and then drops the messages that
    /// this group's leader sends to that node.
    async fn cut_off_lagging_node(&self, cluster: &Cluster) {
        for group in &GROUPS {
            let client = group.client(cluster, LAGGING_NODE, ROOT);
            let path = format!("/v1/kv?prefix={}&read=follower", group.allowed_prefix);
            wait_until(|| client.get(&path), |response| response.status == 200).await;
        }
        let cut = json!({"fault": "cut", "from": self.leader, "to": LAGGING_NODE});
        send_ok(cluster, self.leader, ROOT, &format!("POST /v1/chaos {cut}")).await;
    }

    /// Restores the leader's link to [`LAGGING_NODE`], but only after `count` requests have reached
    /// that node, so that they arrive while its permissions are out of date. A request has arrived
    /// if it is counted in `finished`, or is waiting in one of the node's replicas.
    async fn heal(&self, cluster: &Cluster, count: u64, finished: &Cell<u64>) {
        wait_for("all requests have reached the lagging node", async || {
            let in_range = cluster
                .range_metric(LAGGING_NODE, "r", "open_requests")
                .await;
            finished.get()
                + cluster.metric(LAGGING_NODE, "open_requests").await
                + in_range.unwrap_or(0)
                >= count
        })
        .await;
        send_ok(
            cluster,
            self.leader,
            ROOT,
            r#"POST /v1/chaos {"fault":"heal"}"#,
        )
        .await;
    }
}

/// Changes users, roles or permissions, as root at node 1.
pub async fn change_access(cluster: &Cluster, change: serde_json::Value) {
    send_ok(cluster, 1, ROOT, &format!("POST /v1/access {change}")).await;
}

/// Starts three nodes with the [`GROUPS`] and three users, but does not enable authentication. Root
/// and Ada have the `root` role. Bob has the role `own`, which covers each group's
/// `allowed_prefix`.
pub async fn sharded() -> Cluster {
    sharded_with(|_| ()).await
}

/// Like [`sharded`], with extra node options. Each group gets its leader and a lease on its secret
/// key.
pub async fn sharded_with(configure: impl Fn(&mut NodeOptions)) -> Cluster {
    let mut cluster = Cluster::new(3);
    // The lagging node's long election timeout keeps it following its leaders while it is cut off.
    for (id, timeout_ms) in [(1, 1_500), (2, 1_500), (LAGGING_NODE, 30_000)] {
        let mut options = cluster.options(id);
        options.election_ms_min = Some(timeout_ms);
        options.election_ms_max = Some(2 * timeout_ms);
        options.api.lease_reads = true;
        configure(&mut options);
        cluster.start_with(options);
    }
    cluster.leader().await;
    send_ok(
        &cluster,
        1,
        ANONYMOUS,
        r#"POST /v1/ranges {"do":"add","name":"r","from":"r","to":"s"}"#,
    )
    .await;
    for group in &GROUPS {
        let client = group.client(&cluster, 1, ANONYMOUS);
        let to = json!({"to": group.leader}).to_string();
        wait_until(
            || client.post("/v1/cluster/transfer", &to),
            |response| response.status == 200,
        )
        .await;
        group.grant_lease(&cluster, LEASE).await;
        group.attach_secret(&cluster, LEASE).await;
    }
    change_access(&cluster, json!({"do": "add_role", "role": "own"})).await;
    for group in &GROUPS {
        let permit = json!({"do": "permit", "role": "own", "right": "readwrite", "key": group.allowed_prefix, "prefix": true});
        change_access(&cluster, permit).await;
    }
    for (user, role) in [("root", "root"), ("ada", "root"), ("bob", "own")] {
        change_access(
            &cluster,
            json!({"do": "add_user", "user": user, "password": "pw"}),
        )
        .await;
        change_access(&cluster, json!({"do": "grant", "user": user, "role": role})).await;
    }
    cluster
}

/// Logs in at the lagging node, and returns the value for an `Authorization` header.
pub async fn log_in(cluster: &Cluster, user: &str) -> String {
    let request = format!(
        "POST /v1/tokens {}",
        json!({"user": user, "password": "pw"})
    );
    let token = send_ok(cluster, LAGGING_NODE, ANONYMOUS, &request).await;
    format!("Bearer {}", token["token"].as_str().unwrap())
}

#[derive(Debug)]
enum Request {
    /// The method, target and body.
    Http(&'static str, String, String),
    /// The path and the message.
    Grpc(&'static str, Vec<u8>),
}

#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Rejected,
    Unavailable,
    Other(String),
}

impl Outcome {
    /// The etcd API varies its codes, so only the text identifies an error.
    fn of_text(text: String) -> Outcome {
        let rejections = [
            "permission denied",
            "invalid auth token",
            "user name is empty",
        ];
        if rejections.iter().any(|needle| text.contains(needle)) {
            Outcome::Rejected
        } else if text.contains("timed out") || text.contains("no leader") {
            Outcome::Unavailable
        } else {
            Outcome::Other(text)
        }
    }
}

impl Request {
    async fn send(&self, client: &Client) -> Outcome {
        match self {
            Request::Http(method, target, body) => {
                let response = client.send(method.parse().unwrap(), target, body).await;
                match response.status.as_u16() {
                    401 | 403 => Outcome::Rejected,
                    503 | 504 => Outcome::Unavailable,
                    _ => Outcome::of_text(format!("{} {:?}", response.status, response.body)),
                }
            }
            Request::Grpc(path, message) => {
                let method = path.trim_start_matches('/');
                let (requests, mut responses) = client.try_grpc(method).await.unwrap();
                requests.finish(Some(message));
                match timeout(TIMEOUT, responses.next()).await.unwrap() {
                    Err(CallError::Status(status)) if status.code == Code::Unavailable => {
                        Outcome::Unavailable
                    }
                    // A watch reports its rejection in a response message, not as a gRPC status.
                    result => Outcome::of_text(format!("{result:?}")),
                }
            }
        }
    }
}

/// Every request with one of these requirements, in every group and read mode.
fn requests(
    cluster: &Cluster,
    user: &str,
    lease: i64,
    selected: &[Needs],
) -> Vec<(Client, Request)> {
    // Fill in the placeholders of each sample request, and add the matching etcd calls.
    let mut all = Vec::new();
    for group in &GROUPS {
        let client = group.client(cluster, LAGGING_NODE, user);
        for (route, request, modes, _) in
            ROUTES.iter().filter(|(.., needs)| selected.contains(needs))
        {
            let request = request
                .replace("KEY", group.allowed_prefix)
                .replace("LEASE", &lease.to_string());
            let (target, body) = request.split_once(' ').unwrap_or((&request, ""));
            let mut client = client.clone();
            if !STORE_ROUTES.iter().any(|prefix| target.starts_with(prefix)) {
                client.headers.remove("raftwerk-range");
            }
            let method = route.split(' ').next().unwrap();
            // A target that has read modes ends with `read=`. Any other target is sent once.
            for mode in if modes.is_empty() { &[""][..] } else { modes } {
                all.push((
                    client.clone(),
                    Request::Http(method, format!("{target}{mode}"), body.into()),
                ));
            }
        }
        for (method, message, needs) in methods(group.allowed_prefix, lease) {
            if selected.contains(&needs) {
                all.push((client.clone(), Request::Grpc(path_of(method), message)));
            }
        }
    }
    all
}

fn path_of(method: &str) -> &'static str {
    let mut paths = raftwerk_api::etcd::method_paths();
    paths
        .find(|path| path.ends_with(&format!(".{method}")))
        .expect(method)
}

/// Sends the requests to [`LAGGING_NODE`] while that node is cut off from the leader of the group
/// `lagging`. Then restores the link, and asserts that every request is rejected.
async fn assert_rejected(
    cluster: &Cluster,
    lagging: &Group,
    requests: &[(Client, Request)],
    when: &str,
) {
    let finished = Cell::new(0);
    let outcomes = join_all(requests.iter().map(async |(client, request)| {
        let mut outcome = request.send(client).await;
        finished.set(finished.get() + 1);
        // A node that cannot confirm the state in time may say so instead.
        if outcome == Outcome::Unavailable {
            outcome = wait_until(
                || request.send(client),
                |outcome| *outcome != Outcome::Unavailable,
            )
            .await;
        }
        let group = client.headers.get("raftwerk-range");
        (outcome != Outcome::Rejected).then(|| format!("{request:?} in {group:?}: {outcome:?}"))
    }));
    let healed = lagging.heal(cluster, requests.len() as u64, &finished);
    let (outcomes, ()) = tokio::join!(outcomes, healed);
    let not_rejected = Vec::from_iter(outcomes.into_iter().flatten());
    assert!(
        not_rejected.is_empty(),
        "{when}:\n{}",
        not_rejected.join("\n")
    );
}

/// Fails if the server has a route or an etcd method that this test's tables omit.
fn assert_all_are_listed() {
    use Route::{
        File, Forwarding, GatewayLease, GatewayRenewal, GatewayStatus, GatewayTxn, Page, Poll,
        Unknown,
    };
    // These hold no data, or share the gateway's handler.
    #[rustfmt::skip]
    let exempt = [Page, Poll, File, Unknown, Forwarding, GatewayLease, GatewayRenewal, GatewayStatus, GatewayTxn];
    let requests = ROUTES
        .iter()
        .filter_map(|(route, ..)| route.split_once(' '));
    let listed = Vec::from_iter(requests.map(|(method, path)| Route::of(method, path)));
    for route in Route::ALL {
        assert!(
            listed.contains(route) || exempt.contains(route),
            "add {route:?} to ROUTES"
        );
    }
    let listed = BTreeSet::from_iter(methods("k", 1).iter().map(|(method, ..)| path_of(method)));
    let missing = raftwerk_api::etcd::method_paths().filter(|path| !listed.contains(path));
    assert_eq!(
        Vec::from_iter(missing),
        Vec::<&str>::new(),
        "update `methods`"
    );
}

/// Each round cuts the lagging node off, withdraws a permission elsewhere, and sends that node
/// every request that needed the permission.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_route_or_method_is_authorized_by_outdated_state() {
    use Needs::{LeaseKeys, Permission, PermissionByLocalState, PermissionOnceAuthApplied, User};
    let cluster = &sharded().await;
    let main = &GROUPS[0];
    assert_all_are_listed();

    main.cut_off_lagging_node(cluster).await;
    change_access(cluster, json!({"do": "enable"})).await;
    let anonymous = requests(cluster, ANONYMOUS, LEASE, &[User, Permission, LeaseKeys]);
    assert_rejected(cluster, main, &anonymous, "authentication was enabled").await;

    let ada = log_in(cluster, "ada").await;
    main.cut_off_lagging_node(cluster).await;
    change_access(
        cluster,
        json!({"do": "revoke", "user": "ada", "role": "root"}),
    )
    .await;
    let restricted = requests(
        cluster,
        &ada,
        LEASE,
        &[Permission, PermissionOnceAuthApplied, LeaseKeys],
    );
    assert_rejected(cluster, main, &restricted, "the role was revoked").await;

    change_access(
        cluster,
        json!({"do": "grant", "user": "ada", "role": "root"}),
    )
    .await;
    main.cut_off_lagging_node(cluster).await;
    change_access(cluster, json!({"do": "delete_user", "user": "ada"})).await;
    let all = requests(
        cluster,
        &ada,
        LEASE,
        &[User, Permission, PermissionOnceAuthApplied, LeaseKeys],
    );
    assert_rejected(cluster, main, &all, "the user was deleted").await;

    // An isolated node authorizes diagnostic routes from its local state. They need the root role,
    // which none of these three clients has.
    let bob = log_in(cluster, "bob").await;
    main.cut_off_lagging_node(cluster).await;
    let diagnostics = [ANONYMOUS, &ada, &bob]
        .map(|user| requests(cluster, user, LEASE, &[PermissionByLocalState]));
    let diagnostics = Vec::from_iter(diagnostics.into_iter().flatten());
    send_ok(cluster, LAGGING_NODE, ROOT, "GET /v1/ranges").await;
    assert_rejected(cluster, main, &diagnostics, "the node was cut off").await;

    // A user may use a lease only with permission for all its keys. Root attaches a key that Bob
    // may not use, so the lagging node must reject Bob's requests with that lease, although it has
    // missed the write.
    for (lagging, lease) in GROUPS.iter().zip(LEASE + 1..) {
        lagging.grant_lease(cluster, lease).await;
        lagging.cut_off_lagging_node(cluster).await;
        lagging.attach_secret(cluster, lease).await;
        let mut with_lease = requests(cluster, &bob, lease, &[LeaseKeys]);
        with_lease.retain(|(client, _)| client.headers["raftwerk-range"] == lagging.name);
        assert_rejected(cluster, lagging, &with_lease, "the lease got a key").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn open_streams_of_a_range_stop_at_a_revocation_that_their_node_has_missed() {
    let cluster = &sharded().await;
    let [main, range] = &GROUPS;
    change_access(cluster, json!({"do": "enable"})).await;
    // At the lagging node, Bob opens a watch on each API and a lease renewal stream.
    let bob = range.client(cluster, LAGGING_NODE, &log_in(cluster, "bob").await);
    range.grant_lease(cluster, 8).await;
    range
        .send_as_root(cluster, "PUT", "/v1/kv/r/own?lease=8", "old")
        .await;
    let mut http = bob.watch("key=r/own").await;
    let mut etcd = bob
        .grpc("etcdserverpb.Watch/Watch", watch_key_request("r/own"))
        .await;
    assert!(!response::<pb::WatchResponse>(&mut etcd).await.canceled);
    let (mut renewals, mut renewed) = bob
        .try_grpc("etcdserverpb.Lease/LeaseKeepAlive")
        .await
        .unwrap();
    let renewal = pb::LeaseKeepAliveRequest { id: 8 }.encode_to_vec();
    renewals.send(&renewal).await;
    assert!(
        response::<pb::LeaseKeepAliveResponse>(&mut renewed)
            .await
            .ttl
            > 0
    );

    // The node misses the revocation in `main`, but still receives the range's next write.
    main.cut_off_lagging_node(cluster).await;
    change_access(
        cluster,
        json!({"do": "revoke", "user": "bob", "role": "own"}),
    )
    .await;
    range
        .send_as_root(cluster, "PUT", "/v1/kv/r/own?lease=8", "hidden")
        .await;
    renewals.send(&renewal).await;
    // To check Bob's permission, the watches share one read of `main`, and the renewal makes
    // another.
    let waiting_reads = 2;
    let none_finished = Cell::new(0);
    main.heal(cluster, waiting_reads, &none_finished).await;

    while let Some(chunk) = http.next().await.unwrap() {
        assert!(!String::from_utf8_lossy(&chunk).contains("hidden"));
    }
    let cancelled: pb::WatchResponse = response(&mut etcd).await;
    assert!(
        cancelled.canceled && cancelled.events.is_empty(),
        "{cancelled:?}"
    );
    assert_eq!(
        Outcome::of_text(format!("{:?}", renewed.next().await)),
        Outcome::Rejected
    );
}

/// A request that needs other nodes fails with an old password, even at a node that missed the
/// change.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lagging_node_does_not_pass_an_old_password_on() {
    let cluster = &sharded().await;
    let main = &GROUPS[0];
    change_access(cluster, json!({"do": "enable"})).await;
    // This request changes nothing, because that link is not cut. It is useful here because the
    // receiving node must forward it to another node, with Ada's credentials.
    let fault = r#"POST /v1/chaos?everywhere=true {"fault":"restore","from":2,"to":1}"#;
    main.cut_off_lagging_node(cluster).await;
    send_ok(cluster, LAGGING_NODE, ADA, fault).await;
    change_access(
        cluster,
        json!({"do": "set_password", "user": "ada", "password": "new"}),
    )
    .await;
    let response = send_as(cluster, LAGGING_NODE, ADA, fault).await;
    assert!(!response.status.is_success(), "{response:?}");
}

/// The lagging node misses the change in `main` and catches up on the range by snapshot. It must
/// still not serve an anonymous linearizable read.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_of_a_range_does_not_hide_that_authentication_was_enabled() {
    let cluster = &sharded_with(|options| {
        options.snapshot_entries = Some(10);
        options.snapshot_keep = Some(0);
    })
    .await;
    let [main, range] = &GROUPS;
    main.cut_off_lagging_node(cluster).await;
    // Cut the lagging node (3) off from the range's leader (2) as well.
    send_ok(
        cluster,
        2,
        ANONYMOUS,
        r#"POST /v1/chaos {"fault":"cut","from":2,"to":3}"#,
    )
    .await;
    change_access(cluster, json!({"do": "enable"})).await;
    // The range's leader takes snapshots meanwhile, and discards the entries that node 3 lacks.
    for _ in 0..50 {
        range
            .send_as_root(cluster, "PUT", "/v1/kv/r/new", "hidden")
            .await;
    }
    // Restore only the link from the range's leader. Node 3 remains cut off from the leader of
    // `main`.
    send_ok(
        cluster,
        2,
        ROOT,
        r#"POST /v1/chaos {"fault":"restore","from":2,"to":3}"#,
    )
    .await;
    let anonymous = range.client(cluster, LAGGING_NODE, ANONYMOUS);
    // Node 3 responds with 404 until it has installed the range's snapshot.
    wait_until(
        || anonymous.get("/v1/kv/r/new?read=stale"),
        |response| response.status != 404,
    )
    .await;
    let response = anonymous.get("/v1/kv/r/new?read=follower").await;
    assert_matches!(response.status.as_u16(), 401 | 503, "{response:?}");
}

/// The range's leader is cut off from the leader of `main`. Once `enable` has returned, it must no
/// longer serve anonymous reads.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn enabling_waits_for_a_range_that_it_cannot_reach() {
    // A node that loses contact with `main` stops serving its ranges after a delay that depends on
    // the election timeout. These are the longest timeouts for which that delay is ten seconds.
    let cluster = &sharded_with(|options| {
        options.election_ms_min = Some(800);
        options.election_ms_max = Some(1_000);
    })
    .await;
    let [_main, range] = &GROUPS;
    let anonymous = range.client(cluster, LAGGING_NODE, ANONYMOUS);
    let transfer = || anonymous.post("/v1/cluster/transfer", r#"{"to":3}"#);
    // Make the lagging node the range's leader, and cut its links to node 1, which leads `main`.
    wait_until(transfer, |response| response.status == 200).await;
    for (from, to) in [(1, LAGGING_NODE), (LAGGING_NODE, 1)] {
        let cut = json!({"fault": "cut", "from": from, "to": to});
        cluster.chaos(from, &cut.to_string()).await;
    }
    let read = || anonymous.get("/v1/kv/r/secret");
    wait_until(read, |response| response.status == 200).await;
    change_access(cluster, json!({"do": "enable"})).await;
    let response = read().await;
    assert_matches!(response.status.as_u16(), 401 | 503 | 504, "{response:?}");
}

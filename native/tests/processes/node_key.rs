//! With authentication and no TLS, nodes prove that they are nodes, and nobody else can.

use crate::commands::tls::authority::Authority;
use crate::common::members::STABLE_TIMING;
use crate::common::{Cluster, TIMEOUT, wait_for};
use futures_util::{SinkExt, StreamExt};
use raftwerk_core::ClusterId;
use raftwerk_disk::identity::{JOINING_FILE, NODE_KEY_FILE};
use raftwerk_launcher::Process;
use raftwerk_wire::client::Status;
use raftwerk_wire::frame::{PeerHello, initial_members_checksum};
use raftwerk_wire::ids::NodeId;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;

const SUCCESS: &str = "status: 0";
const ROOT: &str = "--user root:heron17";
const FORWARDING: &str = "-H connection:upgrade -H upgrade:raftwerk-propose";
const WEBSOCKET: &str = "-H connection:upgrade -H upgrade:websocket -H sec-websocket-version:13 \
                         -H sec-websocket-key:AAAAAAAAAAAAAAAAAAAAAA==";

/// Enables authentication through node 1, and waits for `text` in the output.
pub fn protect(cluster: &Cluster, text: &str) {
    fs::write(cluster.directory().join("password"), "heron17").unwrap();
    cluster.expect_change("access init password --endpoint @1", text);
}

/// Repeats a command as root until its output contains `text`.
pub fn as_root(cluster: &Cluster, node: u64, line: &str, text: &str) {
    cluster.expect_cli(&format!("{line} {ROOT} --endpoint @{node}"), text);
}

/// Waits until each node serves a write and a read.
pub fn expect_service(cluster: &Cluster, value: &str) {
    for node in cluster.ids() {
        as_root(cluster, node, &format!("put key {value}"), SUCCESS);
        as_root(cluster, node, "get key", value);
    }
}

/// Waits until a node turns away a client that poses as a node.
pub fn expect_closed(cluster: &Cluster, node: u64) {
    for request in [
        format!("v1/propose {FORWARDING}"),
        format!("v1/peer {WEBSOCKET}"),
        "v1/cluster/figures".to_string(),
        "v1/kv/key -H raftwerk-forwarded:1 -H raftwerk-proof:1".to_string(),
    ] {
        cluster.expect_curl(&format!("http://@{node}/{request}"), "nodes_only");
    }
}

/// Waits until the keyring in `directory` says that nodes 1 to `last` have a key.
pub async fn wait_for_keys(directory: &Path, last: u64) {
    let knows_all = async || {
        let keyring = fs::read_to_string(directory.join(NODE_KEY_FILE)).unwrap();
        keyring.contains(&format!(r#""holders":[[1,{last}]]"#))
    };
    wait_for("the nodes have exchanged keys", knows_all).await;
}

/// Three nodes, each of which has the keys of all.
async fn three_nodes(flags: &[&str]) -> Cluster {
    let cluster = Cluster::start(3, &[&STABLE_TIMING, flags].concat());
    cluster.leader().await;
    for node in cluster.ids() {
        wait_for_keys(&cluster.data(node), 3).await;
    }
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn client_cannot_act_as_a_node() {
    let cluster = three_nodes(&["--audit-prefixes", "shop/"]).await;
    protect(&cluster, &format!("node 3 at {}", cluster.url(3)));
    expect_service(&cluster, "hunter2");
    cluster
        .ids()
        .into_iter()
        .for_each(|node| expect_closed(&cluster, node));
    // Five zero bytes are an empty gRPC message.
    fs::write(cluster.directory().join("empty"), [0; 5]).unwrap();
    let call = "--http2-prior-knowledge -H content-type:application/grpc --data-binary @empty";
    let line = format!("{call} -H raftwerk-forwarded:1 http://@1/etcdserverpb.KV/Txn");
    cluster.expect_curl(&line, "only nodes may send");

    // Only a node's mark keeps a write out of the audit log.
    let login = [("authorization", "Basic cm9vdDpoZXJvbjE3")];
    let root = cluster.client(1).with_headers(&login);
    let forger = cluster
        .client(2)
        .with_headers(&[login[0], ("via", "1.1 raftwerk")]);
    assert_eq!(root.put("/v1/kv/shop/relayed?node=2", "").await.status, 200);
    assert_eq!(forger.put("/v1/kv/shop/forged", "").await.status, 200);
    cluster.expect_log(1, "shop/relayed");
    cluster.expect_log(2, "shop/forged");
    assert!(!cluster.log(2).contains("shop/relayed"));
}

#[tokio::test(flavor = "multi_thread")]
async fn key_stays_in_its_file() {
    let cluster = three_nodes(&["--log-level", "debug"]).await;
    protect(&cluster, SUCCESS);
    let file = cluster.data(1).join(NODE_KEY_FILE);
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    as_root(&cluster, 1, "backup saved", SUCCESS);
    let mut outputs = vec![fs::read(cluster.directory().join("saved")).unwrap()];
    outputs.extend([1, 2, 3].map(|node| cluster.log(node).into_bytes()));
    for path in [
        "v1/cluster",
        "v1/figures",
        "v1/past",
        "v1/access",
        "metrics",
    ] {
        let response = cluster.curl(&format!("-u root:heron17 http://@1/{path}"));
        assert!(response.contains("200 OK"), "{response}");
        outputs.push(response.into_bytes());
    }
    let keyring: serde_json::Value = serde_json::from_slice(&fs::read(file).unwrap()).unwrap();
    let keys: [[u8; 32]; 3] = serde_json::from_value(keyring["keys"].clone()).unwrap();
    for key in keys {
        let hex = String::from_iter(key.map(|byte| format!("{byte:02x}")));
        let forms = [
            format!("{key:?}"),
            serde_json::to_string(&key).unwrap(),
            hex,
        ];
        for form in forms.iter().map(String::as_bytes).chain([&key[..]]) {
            let has_key = |output: &Vec<u8>| output.windows(form.len()).any(|part| part == form);
            assert!(!outputs.iter().any(has_key));
        }
    }
}

/// Both nodes are needed for a quorum, so each write shows that they can reach each other.
#[test]
fn protected_cluster_migrates_to_tls_one_node_at_a_time() {
    let cluster = Cluster::reserve_addresses(2);
    Authority::new(cluster.directory(), "ca").sign("peer");
    let launch = |id, listen: &str| {
        cluster.launch_node(id, &format!("--initial-cluster 1=@1,2=@2 {listen}"))
    };
    let mut nodes = Vec::from([1, 2].map(|id| launch(id, &format!("--listen @{id}"))));
    cluster.expect_cli("status --check --endpoint @1", SUCCESS);
    protect(&cluster, SUCCESS);
    let files = "--peer-cert peer.pem --peer-key peer.key --peer-ca ca.pem";
    for listen in ["--tls-migration --listen ", "--listen https://"] {
        for id in [1, 2] {
            drop(nodes.remove(0));
            nodes.push(launch(id, &format!("{files} {listen}@{id}")));
            let client = format!("{ROOT} --cacert ca.pem --endpoint https://@{id}");
            cluster.expect_cli(&format!("put key {id} {client}"), SUCCESS);
            cluster.expect_cli(&format!("status --check {client}"), SUCCESS);
            if id == 1 {
                as_root(&cluster, 2, "get key", "1");
                expect_closed(&cluster, 2);
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn enabling_authentication_ends_connections_without_a_proof() {
    let cluster = Cluster::start(1, &[]);
    cluster.leader().await;
    let old_node = cluster
        .client(1)
        .with_headers(&[("raftwerk-version", "0.11.0")]);
    let mut link = old_node.websocket("/v1/peer").await;
    let hello = PeerHello {
        cluster: ClusterId(u128::from_str_radix(&cluster.cluster, 16).unwrap()),
        node: NodeId(9),
        boot: 1,
        disk: 1,
        to: NodeId(1),
        initial_members_checksum: initial_members_checksum([NodeId(1)]),
        url: cluster.url(1),
    };
    link.send(Message::binary(hello.encode())).await.unwrap();
    assert!(link.next().await.unwrap().unwrap().is_binary());
    let mut tunnel = cluster.client(1).tcp().await;
    let request = "GET /v1/propose HTTP/1.1\r\nhost: localhost\r\nconnection: upgrade\r\n\
                   upgrade: raftwerk-propose\r\n\r\n";
    tunnel.write_all(request.as_bytes()).await.unwrap();
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(tunnel.read_u8().await.unwrap());
    }
    assert!(head.starts_with(b"HTTP/1.1 101"));

    let closed = async {
        loop {
            // Without pings, the node would close the connection for its silence.
            link.send(Message::Ping(Vec::new().into())).await.unwrap();
            if let Message::Close(Some(close)) = link.next().await.unwrap().unwrap() {
                return close.reason;
            }
            tokio::time::sleep(TIMEOUT / 1_000).await;
        }
    };
    let reason = std::thread::scope(|scope| {
        scope.spawn(|| protect(&cluster, SUCCESS));
        let runtime = tokio::runtime::Handle::current();
        tokio::task::block_in_place(|| runtime.block_on(timeout(TIMEOUT, closed)))
    });
    assert_eq!(reason.unwrap(), "nodes must now prove themselves");
    // A request with the ID 1. The only response is the empty one, which says that nothing was done.
    tunnel.write_all(&[0, 0, 0, 2, 8, 1]).await.unwrap();
    assert_eq!(tunnel.read_u32().await.unwrap(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn member_that_missed_authentication_moves_and_is_rolled_back() {
    let mut cluster = three_nodes(&[]).await;
    cluster.kill(3);
    protect(&cluster, SUCCESS);
    // Alone, it cannot know what it has missed.
    cluster.kill(1);
    cluster.kill(2);
    cluster.restart(3);
    cluster.expect_curl(&format!("http://@3/v1/propose {FORWARDING}"), "nodes_only");
    cluster.kill(3);
    cluster.change_port(3);
    cluster
        .ids()
        .into_iter()
        .for_each(|node| cluster.restart(node));
    expect_service(&cluster, "moved");
    expect_closed(&cluster, 3);

    // As on a disk image from before the upgrade to this release.
    cluster.kill(3);
    let file = cluster.data(3).join(NODE_KEY_FILE);
    fs::remove_file(&file).unwrap();
    cluster.restart(3);
    cluster.expect_log(3, "it lacks the node key");
    as_root(&cluster, 3, "status", "copy node-key.json");
    as_root(
        &cluster,
        1,
        "status",
        "node 3 has not proved that it is a member",
    );
    cluster.kill(3);
    fs::copy(cluster.data(1).join(NODE_KEY_FILE), &file).unwrap();
    cluster.restart(3);
    expect_service(&cluster, "copied");
}

#[tokio::test(flavor = "multi_thread")]
async fn replaced_disk_learns_of_its_loss_and_a_new_node_needs_root() {
    let mut cluster = three_nodes(&[]).await;
    protect(&cluster, SUCCESS);
    expect_service(&cluster, "first");
    cluster.kill(3);
    fs::remove_dir_all(cluster.data(3)).unwrap();
    cluster.restart(3);
    let has_noticed = async || cluster.data(3).join("forgot.json").exists();
    wait_for("node 3 learns of its loss", has_noticed).await;
    cluster.kill(3);
    cluster.removed.push(3);
    let node = cluster.join(1);
    cluster.expect_log(node, "root must run `raftwerk member add 4");
    expect_closed(&cluster, node);
    let keyring = fs::read_to_string(cluster.data(node).join(NODE_KEY_FILE)).unwrap();
    assert!(keyring.contains(r#""keys":[]"#), "{keyring}");
    as_root(&cluster, 2, "member add 4 @4", SUCCESS);
    expect_service(&cluster, "joined");
}

#[tokio::test(flavor = "multi_thread")]
async fn impostor_at_a_dead_members_address_gets_nothing() {
    let mut cluster = three_nodes(&[]).await;
    protect(&cluster, SUCCESS);
    expect_service(&cluster, "hunter2");
    let keys = fs::read(cluster.data(1).join(NODE_KEY_FILE)).unwrap();
    // It even has the member's disk ID, and accepts anyone.
    cluster.kill(3);
    fs::remove_file(cluster.data(3).join(NODE_KEY_FILE)).unwrap();
    cluster.flags.push("--trusted-network".to_string());
    cluster.restart(3);
    as_root(&cluster, 1, "put later secret", SUCCESS);
    as_root(
        &cluster,
        1,
        "status",
        "node 3 has not proved that it is a member",
    );
    cluster.expect_curl(
        "-u root:heron17 http://@1/v1/kv/key?node=3",
        "has not proved",
    );
    cluster.expect_log(3, "it lacks the node key");
    cluster.expect_curl("-u root:heron17 http://@3/v1/kv/later?read=stale", "404");
    assert_eq!(fs::read(cluster.data(1).join(NODE_KEY_FILE)).unwrap(), keys);
}

/// Nodes 1 and 2, with the README's flags and authentication.
fn protected_pair(cluster: &Cluster) -> [Process; 2] {
    let first = cluster.launch(1, "node --data n1 --listen @1 --bootstrap");
    let second = cluster.launch(2, "node --data n2 --listen @2 --join @1");
    cluster.expect_log(2, "joined the cluster");
    protect(cluster, SUCCESS);
    as_root(cluster, 2, "put key value", SUCCESS);
    [first, second]
}

#[test]
fn removed_node_believes_its_leader() {
    let cluster = Cluster::reserve_addresses(2);
    let _nodes = protected_pair(&cluster);
    as_root(&cluster, 1, "member remove 2", SUCCESS);
    cluster.expect_log(2, "root must run `raftwerk member add 3");
    let state = fs::read_to_string(cluster.directory().join("n2").join(JOINING_FILE)).unwrap();
    assert!(state.contains("is_protected"), "{state}");
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_without_a_key_believes_its_removal_only_on_a_trusted_network() {
    // A copy rejoins only at the address of its original.
    const COPY: &str = "node --data n3 --listen @2 --join @1";
    let cluster = Cluster::reserve_addresses(3);
    let [_first, second] = protected_pair(&cluster);
    let state = cluster.directory().join("n2").join(JOINING_FILE);
    let is_recorded = async || fs::read_to_string(&state).unwrap().contains("is_protected");
    wait_for("node 2 records that it needs proofs", is_recorded).await;
    // This may fail for a temporary file, which the copy does not need.
    cluster.command_line("cp", "-a n2 n3").output().unwrap();
    let rejected = cluster.spawn(3, "node --data n3 --listen @3");
    cluster.expect_log(3, "this data directory was copied");
    drop(rejected);
    fs::remove_file(cluster.directory().join("n3").join(NODE_KEY_FILE)).unwrap();
    drop(second);
    as_root(&cluster, 1, "member remove 2", SUCCESS);

    let waiting = cluster.spawn(3, COPY);
    cluster.expect_log(3, "If the node key was replaced or lost");
    drop(waiting);
    let _trusting = cluster.spawn(3, &format!("{COPY} --trusted-network"));
    cluster.expect_log(3, "root must run `raftwerk member add");
}

#[tokio::test(flavor = "multi_thread")]
async fn impostor_cannot_report_a_removal_or_use_up_the_ids() {
    let cluster = Cluster::reserve_addresses(3);
    let [first, second] = protected_pair(&cluster);
    let mut status: Status = cluster.client(1).try_json("/v1/cluster").await.unwrap();
    status.members.truncate(1);
    status.commit = status.last;
    let used_ids = std::mem::replace(&mut status.used_ids, vec![[1, 1 << 50]]);
    drop(first);
    let address = cluster.expand("@1");
    report_removal(&address, &status).await;
    let own: Status = cluster.client(2).try_json("/v1/cluster").await.unwrap();
    assert_eq!(own.used_ids, used_ids);

    // A node that has moved asks its peers before it runs.
    drop(second);
    let _moved = cluster.launch(3, "node --data n2 --listen @3 --join @1");
    report_removal(&address, &status).await;
}

/// Responds with `status` at `address`, until a node has twice demanded a proof.
async fn report_removal(address: &str, status: &Status) {
    let body = serde_json::to_string(status).unwrap();
    let impostor = TcpListener::bind(address).await.unwrap();
    let mut demands = 0;
    while demands < 2 {
        let (mut stream, _) = timeout(TIMEOUT, impostor.accept()).await.unwrap().unwrap();
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n")
            && let Ok(byte) = stream.read_u8().await
        {
            head.push(byte);
        }
        let head = String::from_utf8_lossy_owned(head);
        // That is the last step before the node archives its data.
        assert!(!head.starts_with("GET /readyz"), "it believes the status");
        demands += u32::from(head.contains(r#""purpose":"keys""#));
        let length = body.len();
        let response = format!(
            "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}"
        );
        let _ = stream.write_all(response.as_bytes()).await;
    }
}

/// The manual's way to replace the key, and then to recover from one node.
#[tokio::test(flavor = "multi_thread")]
async fn key_is_replaced_and_the_cluster_is_recovered() {
    let mut cluster = three_nodes(&[]).await;
    protect(&cluster, SUCCESS);
    expect_service(&cluster, "first");
    for node in cluster.ids() {
        cluster.kill(node);
        fs::remove_file(cluster.data(node).join(NODE_KEY_FILE)).unwrap();
    }
    cluster
        .ids()
        .into_iter()
        .for_each(|node| cluster.restart(node));
    expect_service(&cluster, "second");
    cluster
        .ids()
        .into_iter()
        .for_each(|node| cluster.kill(node));

    cluster.expect_cli("recover node-3 --yes", SUCCESS);
    let _first = cluster.launch(3, "node --data node-3 --listen @3");
    let _second = cluster.launch(1, "node --data new --listen @1 --join @3");
    cluster.expect_log(1, "root must run");
    let log = cluster.log(1);
    let (_, advice) = log.split_once("root must run `raftwerk ").unwrap();
    as_root(&cluster, 3, advice.split_once('`').unwrap().0, SUCCESS);
    as_root(&cluster, 1, "get key", "second");
    expect_closed(&cluster, 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_users_protect_the_nodes() {
    let source = Cluster::start(1, &[]);
    protect(&source, SUCCESS);
    expect_service(&source, "saved");
    let file = source.directory().join("backup").display().to_string();
    as_root(&source, 1, &format!("backup {file}"), SUCCESS);
    let cluster = three_nodes(&[]).await;
    cluster.expect_change(&format!("restore {file} --endpoint @1"), SUCCESS);
    expect_service(&cluster, "restored");
    expect_closed(&cluster, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn trusted_network_accepts_nodes_without_a_proof_and_warns() {
    let cluster = Cluster::start(1, &["--trusted-network"]);
    protect(&cluster, SUCCESS);
    cluster.expect_curl("http://@1/v1/cluster/figures", "200 OK");
    as_root(&cluster, 1, "status", "because it has --trusted-network");
}

//! With authentication enabled, the supervisor reveals no more than a node.

use super::routes::{Needs, ROUTES};
use super::supervisor::Supervisor;
use crate::common::{Client, TIMEOUT, wait_for};
use base64::prelude::{BASE64_STANDARD, Engine};
use futures_util::StreamExt;
use tokio::time::timeout;

/// The only route of the table that is more open than on a node.
const FAULTS: &str = "POST /v1/chaos";
const SECRET: &str = "s3cr3t";

fn as_root(play: &Supervisor, lines: &[&str]) {
    for line in lines {
        let line = format!("{line} --user root:pw --timeout 60");
        play.cli_ok(&Vec::from_iter(line.split(' ')));
    }
}

/// Enables authentication, with a user `ada` who has no permissions, and writes the secret.
fn protect(play: &Supervisor) {
    let put = format!("put pin {SECRET}");
    as_root(
        play,
        &[
            "access add-user root pw",
            "access grant root root",
            "access add-user ada pw",
            "access enable",
            &put,
        ],
    );
}

fn client_of(play: &Supervisor, login: &str) -> Client {
    let login = format!("Basic {}", BASE64_STANDARD.encode(login));
    play.client().with_headers(&[("authorization", login)])
}

async fn wait_until_recorded(client: &Client) {
    wait_for("the recording has the secret", async || {
        let past = client.get("/v1/past").await;
        String::from_utf8_lossy(&past.body).contains(SECRET)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn routes_require_the_same_permissions_as_on_a_node() {
    let dir = tempfile::tempdir().unwrap();
    let play = Supervisor::start(dir.path(), 3);
    protect(&play);
    wait_until_recorded(&client_of(&play, "root:pw")).await;
    for (route, sample, modes, needs) in ROUTES {
        let (method, _) = route.split_once(' ').unwrap();
        let sample =
            sample.replace("KEY", "pin").replace("LEASE", "1") + modes.first().unwrap_or(&"");
        let (path, body) = sample.split_once(' ').unwrap_or((&sample, ""));
        let (anonymous, unprivileged) = match needs {
            Needs::Nothing => continue,
            _ if *route == FAULTS => (200, None),
            // The supervisor has no etcd gateway.
            _ if !path.starts_with("/v1/") => (405, None),
            Needs::User | Needs::LeaseKeys => (401, None),
            _ => (401, Some(403)),
        };
        let send = |client: Client| client.send(method.parse().unwrap(), path, body);
        assert_eq!(send(play.client()).await.status, anonymous, "{route}");
        if let Some(status) = unprivileged {
            assert_eq!(
                send(client_of(&play, "ada:pw")).await.status,
                status,
                "{route}"
            );
        }
    }
    assert_eq!(play.client().get("/?mode=live").await.status, 401);
    assert_ne!(play.client().get("/").await.status, 401);
}

#[tokio::test(flavor = "multi_thread")]
async fn open_streams_end_when_authentication_is_enabled() {
    let dir = tempfile::tempdir().unwrap();
    let play = Supervisor::start(dir.path(), 1);
    let mut streams = Vec::new();
    for path in ["/v1/observe", "/v1/observe?range=main"] {
        let mut stream = play.client().websocket(path).await;
        assert!(stream.next().await.unwrap().unwrap().is_text());
        streams.push(stream);
    }
    protect(&play);
    for stream in streams {
        let messages = timeout(TIMEOUT, stream.collect::<Vec<_>>()).await.unwrap();
        for text in messages.iter().flatten().map(ToString::to_string) {
            assert!(
                !text.contains(SECRET) && !text.contains("enabled_revision"),
                "{text}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn open_streams_end_when_their_password_changes() {
    let dir = tempfile::tempdir().unwrap();
    let play = Supervisor::start(dir.path(), 1);
    protect(&play);
    let root = client_of(&play, "root:pw");
    wait_until_recorded(&root).await;
    let mut streams = Vec::new();
    for path in ["/v1/observe", "/v1/observe?range=main"] {
        let mut stream = root.websocket(path).await;
        assert!(stream.next().await.unwrap().unwrap().is_text());
        streams.push(stream);
    }
    let change = r#"{"do":"set_password","user":"root","password":"new"}"#;
    assert_eq!(root.post("/v1/access", change).await.status, 204);
    for stream in streams {
        timeout(TIMEOUT, stream.count()).await.unwrap();
    }
    assert_eq!(root.get("/v1/observe").await.status, 401);
}

/// Node 3 never learns that authentication is enabled, and is the only one to return.
#[tokio::test(flavor = "multi_thread")]
async fn recording_stays_protected_without_an_up_to_date_node() {
    let dir = tempfile::tempdir().unwrap();
    let play = Supervisor::start(dir.path(), 3);
    for node in 1..=3 {
        let path = format!("/readyz?node={node}");
        wait_for("the node is ready", async || {
            play.client().get(&path).await.status == 200
        })
        .await;
    }
    play.fault("crash", 3).await;
    protect(&play);
    let root = client_of(&play, "root:pw");
    wait_until_recorded(&root).await;
    for (action, node) in [("crash", 1), ("crash", 2), ("restart", 3)] {
        play.fault(action, node).await;
        assert_eq!(play.client().get("/v1/past").await.status, 401);
        assert_eq!(
            client_of(&play, "root:wrong").get("/v1/past").await.status,
            401
        );
        assert_eq!(root.get("/v1/past").await.status, 200);
        let mut stream = root.websocket("/v1/observe").await;
        assert!(stream.next().await.unwrap().unwrap().is_text());
    }
}

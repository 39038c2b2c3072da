//! A node without a replica forwards etcd calls, watches and backups with the caller's permissions.

use super::non_replica_node;
use crate::common::Cluster;
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

/// Larger than the flow control window of a proxied stream.
const VALUE_BYTES: usize = 300_000;

impl Cluster {
    async fn gateway(&self, node: u64, path: &str, token: Option<&str>, body: Value) -> Value {
        let token = Vec::from_iter(token.map(|token| ("authorization", token.to_string())));
        let body = body.to_string();
        let response = self
            .client(node)
            .with_headers(&token)
            .post(path, &body)
            .await;
        serde_json::from_slice(&response.body).unwrap()
    }

    /// Enables authentication with the users `root` and `app`, whose passwords are their names.
    /// `app` can access the key `b`.
    pub(super) async fn enable_users(&self) {
        let permission = json!({"permType": "READWRITE", "key": "Yg=="});
        for (path, body) in [
            ("user/add", json!({"name": "root", "password": "root"})),
            ("user/grant", json!({"user": "root", "role": "root"})),
            ("user/add", json!({"name": "app", "password": "app"})),
            ("role/add", json!({"name": "app"})),
            ("role/grant", json!({"name": "app", "perm": permission})),
            ("user/grant", json!({"user": "app", "role": "app"})),
            ("enable", json!({})),
        ] {
            let response = self
                .gateway(1, &format!("/v3/auth/{path}"), None, body)
                .await;
            assert_eq!(response["code"], Value::Null, "{path}: {response}");
        }
    }

    /// Exercises each kind of forwarded stream for the range `low` through `node`.
    pub(super) async fn check_streams(&self, node: u64) {
        let login = json!({"name": "app", "password": "app"});
        let login = self
            .gateway(node, "/v3/auth/authenticate", None, login)
            .await;
        let call = async |method: &str, body| {
            let path = format!("/ranges/low/v3/{method}");
            self.gateway(node, &path, login["token"].as_str(), body)
                .await
        };
        let text = "v".repeat(VALUE_BYTES);
        let value = BASE64_STANDARD.encode(&text);
        let put = call("kv/put", json!({"key": "Yg==", "value": value})).await;
        let revision = put["header"]["revision"]
            .as_str()
            .unwrap_or_else(|| panic!("{put}"));
        let found = call("kv/range", json!({"key": "Yg=="})).await;
        assert!(found["kvs"][0]["value"] == value, "{}", found["message"]);
        for (method, body) in [
            ("kv/put", json!({"key": "Yw=="})),
            ("maintenance/hashkv", json!({})),
        ] {
            let rejected = call(method, body).await;
            assert_eq!(
                rejected["message"], "etcdserver: permission denied",
                "{method}"
            );
        }

        let watch = |key| {
            let line = format!("watch {key} --from {revision} --no-follow --user app:app");
            self.run(node, &line)
        };
        assert!(watch("b").unwrap() == format!("low:{revision}\tput\tb\t{text}\n"));
        watch("c").unwrap_err();

        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("backup");
        let backup = |user| {
            let line = format!("backup {} --range low --user {user}:{user}", file.display());
            self.run(node, &line)
        };
        backup("app").unwrap_err();
        backup("root").unwrap();
        let (_, keys) = &crate::common::backup::stores(&file)[0];
        assert!(keys.len() == 1 && *keys[0].value == *text.as_bytes());
    }
}

#[tokio::test]
async fn large_forwarded_responses_are_complete_and_authorized() {
    let (cluster, view) = Cluster::sharded().await;
    cluster.enable_users().await;
    cluster.check_streams(non_replica_node(&view, "low")).await;
}

//! A cluster with the keys that `bench interfaces` reads, and the clients that reach it.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use raftwerk_launcher::Port;
use serde_json::{Value, json};

use crate::bench::cluster::{Cluster, Servers, System, flush_page_cache, request_with_headers};
use crate::workspace::command_line;

/// The default limit of both systems.
pub const PUTS_PER_TXN: usize = 128;

/// A [`Port`] holds its UDP port on 127.0.0.1 as a lock, so DNS needs another address.
const DNS_HOST: &str = "127.0.0.2";

const TIMEOUT: Duration = Duration::from_secs(10);

/// Every value ends with this text, which all output formats except base64 leave unchanged.
pub const MARKER: &str = "end-of-value";

/// Numbered keys with a common prefix and the same value.
pub struct Keys {
    pub prefix: &'static str,
    pub count: usize,
    pub value: Vec<u8>,
}

impl Keys {
    fn new(prefix: &'static str, count: usize, content: impl Iterator<Item = u8>) -> Keys {
        let value = Vec::from_iter(content.chain(MARKER.bytes()));
        Keys {
            prefix,
            count,
            value,
        }
    }

    pub fn key(&self, index: usize) -> String {
        format!("{}{index:08}", self.prefix)
    }
}

pub struct Store<'a> {
    etcdctl: &'a Path,
    raftwerk: PathBuf,
    pub system: System,
    pub cluster: Cluster,
    pub text: Keys,
    pub binary: Keys,
    pub backup_file: PathBuf,
    dns_port: Port,
    /// The token that HTTP requests send, once authentication is enabled.
    token: Option<String>,
}

impl<'a> Store<'a> {
    /// Starts a cluster with `keys` text values, and a tenth as many binary values and DNS records.
    pub fn start(
        etcdctl: &'a Path,
        servers: &Servers,
        system: System,
        nodes: usize,
        keys: usize,
    ) -> Result<Store<'a>> {
        let dns_port = Port::for_node();
        let dns = format!("--dns={DNS_HOST}:{}", dns_port.number);
        let flags = (system == System::Raftwerk && nodes == 1).then_some(dns.as_str());
        // The high bytes of a linear congruential generator stand in for compressed data.
        let mut state = 1_u32;
        let random = std::iter::repeat_with(|| {
            state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            state.to_be_bytes()[0]
        });
        let letters = (b'a'..=b'z').cycle();
        let store = Store {
            etcdctl,
            raftwerk: servers.raftwerk.clone(),
            system,
            cluster: servers.start_with(system, nodes, None, flags.as_slice())?,
            text: Keys::new("text/", keys, letters.take(100 - MARKER.len())),
            binary: Keys::new("binary/", keys / 10, random.take(2_000 - MARKER.len())),
            backup_file: servers.data_dir.join(format!("{system:?}.backup")),
            dns_port,
            token: None,
        };
        for keys in [&store.text, &store.binary] {
            store.put_all(keys.count, |index| keys.key(index), &keys.value)?;
        }
        let record = |index| format!("/skydns/com/example/hosts/h{index}");
        store.put_all(keys / 10, record, br#"{"host":"10.0.0.1"}"#)?;
        store.wait_until_quiet()?;
        Ok(store)
    }

    /// Adds `users` users, enables authentication, and logs in as a user whose role has `permissions`
    /// prefixes. Returns the last prefix, which a scan of the permissions would find last.
    pub fn log_in_among(&mut self, users: usize, permissions: usize) -> Result<String> {
        let auth = |path: &str, body: Value| self.post(&format!("/v3/auth/{path}"), &body);
        let login = |name| json!({"name": name, "password": "secret"});
        for name in ["root", "app"] {
            auth("user/add", login(name))?;
            auth("role/add", json!({"name": name}))?;
            auth("user/grant", json!({"user": name, "role": name}))?;
        }
        let tenant = |index| format!("tenants/{index:05}");
        for index in 1..=permissions {
            let [key, end] = ["/", "0"].map(|last| base64(tenant(index) + last));
            let permission = json!({"permType": "READWRITE", "key": key, "range_end": end});
            auth("role/grant", json!({"name": "app", "perm": permission}))?;
        }
        // The other users have no password, whose hashing would take minutes.
        for index in 2..users {
            let name = format!("user-{index:05}");
            auth(
                "user/add",
                json!({"name": name, "options": {"no_password": true}}),
            )?;
        }
        auth("enable", json!({}))?;
        let response: Value = serde_json::from_str(&auth("authenticate", login("app"))?)?;
        let token = response["token"]
            .as_str()
            .context("the login has no token")?;
        self.token = Some(token.to_owned());
        self.wait_until_quiet()?;
        Ok(tenant(permissions) + "/")
    }

    /// Waits for work that earlier writes have started, such as a snapshot.
    pub fn wait_until_quiet(&self) -> Result<()> {
        flush_page_cache()?;
        for _ in 0..120 {
            let before = self.cluster.cpu_micros()?;
            sleep(Duration::from_millis(500));
            if self.cluster.cpu_micros()? - before <= 50_000.0 {
                return Ok(());
            }
        }
        bail!(
            "{:?} is still busy a minute after its last write",
            self.system
        )
    }

    /// Writes `count` keys through the gateway, in transactions of the maximum size.
    pub fn put_all(&self, count: usize, key: impl Fn(usize) -> String, value: &[u8]) -> Result<()> {
        let value = base64(value);
        for first in (0..count).step_by(PUTS_PER_TXN) {
            let put = |index| json!({"request_put": {"key": base64(key(index)), "value": value}});
            let puts = Vec::from_iter((first..count.min(first + PUTS_PER_TXN)).map(put));
            let response = self.post("/v3/kv/txn", &json!({"success": puts}))?;
            expect(&response, "response_put", puts.len())?;
        }
        Ok(())
    }

    pub fn request(&self, line: &str, body: &str) -> Result<String> {
        let token = self.token.as_ref();
        let headers = token.map_or_default(|token| format!("Authorization: {token}\r\n"));
        request_with_headers(&self.cluster.addresses[0], line, &headers, body, TIMEOUT)
    }

    pub fn post(&self, path: &str, body: &Value) -> Result<String> {
        self.request(&format!("POST {path}"), &body.to_string())
    }

    /// Picks what applies to this store's system.
    pub fn either<T>(&self, raftwerk: T, etcd: T) -> T {
        if self.system == System::Etcd {
            etcd
        } else {
            raftwerk
        }
    }

    /// `raftwerk` or `etcdctl`, with the arguments for that program.
    pub fn cli(&self, raftwerk_args: &str, etcdctl_args: &str) -> Command {
        let mut command = Command::new(self.either(self.raftwerk.as_path(), self.etcdctl));
        command.arg(self.either("--endpoint", "--endpoints"));
        command.arg(self.cluster.endpoints());
        command.args(self.either(raftwerk_args, etcdctl_args).split(' '));
        command
    }

    pub fn dig(&self) -> Command {
        let mut dig = Command::new("dig");
        dig.arg(format!("@{DNS_HOST}"));
        dig.args(["-p", &self.dns_port.number.to_string(), "+tries=1"]);
        dig
    }
}

pub fn base64(bytes: impl AsRef<[u8]>) -> String {
    BASE64_STANDARD.encode(bytes)
}

/// Runs a client, and returns its standard output. Fails if the client does.
pub fn output(client: &mut Command) -> Result<String> {
    let output = client.output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(
        output.status.success(),
        "`{}` failed: {errors}",
        command_line(client)
    );
    Ok(String::from_utf8_lossy_owned(output.stdout))
}

/// Checks that a response contains `text` exactly `count` times.
pub fn expect(response: &str, text: &str, count: usize) -> Result<()> {
    let found = response.matches(text).count();
    ensure!(
        found == count,
        "expected `{text:.40}` {count} times, found {found}: {response:.300}"
    );
    Ok(())
}

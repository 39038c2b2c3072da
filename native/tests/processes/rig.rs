//! A cluster of `raftwerk node` processes on loopback, each with its own directory.

use hyper::http::{HeaderMap, HeaderName, HeaderValue, Method};
use raftwerk_net::client::{Client, ClientError, Limits, Response};
use raftwerk_wire::client::{Problem, Status};
use rustix::process::{Pid, Signal, kill_process};
use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};

const PROGRAM: &str = env!("CARGO_BIN_EXE_raftwerk");
/// Longest wait for anything.
pub const BOUND: Duration = Duration::from_secs(60);
/// Ports are taken from here on: below those that the system gives to outgoing connections, so
/// that nobody takes the port of a node that is down.
const FIRST_PORT: u16 = 21_000;
const PORTS: u16 = 9_000;

/// The processes; all are killed when it is dropped.
pub struct Fleet {
    place: tempfile::TempDir,
    ports: Vec<u16>,
    children: Vec<Option<Child>>,
    /// So many are first members; the others join.
    pub first: usize,
    /// Through whom they do.
    pub through: String,
    /// Another one for each fleet: one of another test that takes the port of a node that is down
    /// must not be taken for that node.
    pub cluster: String,
    /// What nodes run that do not run the program of this build.
    pub programs: BTreeMap<u64, String>,
    /// Where the others reach nodes that are behind something.
    pub behind: BTreeMap<u64, String>,
    /// How many files each of them may open, as `ulimit` takes it, where that is less than usual.
    pub files: Option<String>,
    /// Further flags of the nodes that are started from now on.
    pub flags: Vec<String>,
    /// Nodes that have left for good.
    pub gone: Vec<u64>,
    /// Keeps connections open.
    pub client: Client,
}

impl Fleet {
    /// Starts so many nodes with these further flags.
    pub fn start(count: usize, flags: &[&str]) -> Fleet {
        let mut fleet = Fleet::down(count, flags);
        for id in fleet.ids() {
            fleet.restart(id);
        }
        fleet
    }

    /// The same, before any of them is started.
    pub fn down(count: usize, flags: &[&str]) -> Fleet {
        let ports = ports(count);
        Fleet {
            place: tempfile::tempdir().unwrap(),
            children: (0..count).map(|_| None).collect(),
            first: count,
            through: String::new(),
            cluster: format!("{:x}{:04x}", std::process::id(), ports[0]),
            programs: BTreeMap::new(),
            behind: BTreeMap::new(),
            files: None,
            gone: Vec::new(),
            flags: flags.iter().map(ToString::to_string).collect(),
            client: Client::default(),
            ports,
        }
    }

    /// Starts one more node, which joins through another.
    pub fn join(&mut self, through: u64) -> u64 {
        let (id, url) = (self.ports.len() as u64 + 1, self.url(through));
        self.ports.extend(ports(1));
        self.children.push(None);
        self.through = url;
        self.restart(id);
        id
    }

    pub fn ids(&self) -> Vec<u64> {
        (1..=self.ports.len() as u64)
            .filter(|id| !self.gone.contains(id))
            .collect()
    }

    /// What a node runs.
    pub fn program(&self, id: u64) -> &str {
        self.programs.get(&id).map_or(PROGRAM, String::as_str)
    }

    pub fn url(&self, id: u64) -> String {
        format!("http://127.0.0.1:{}", self.ports[id as usize - 1])
    }

    pub fn data(&self, id: u64) -> PathBuf {
        self.place.path().join(format!("node-{id}"))
    }

    /// Starts a node that is down, on the data it has.
    pub fn restart(&mut self, id: u64) {
        let seen = |id| self.behind.get(&id).cloned().unwrap_or(self.url(id));
        let first = (1..=self.first as u64).map(|id| format!("{id}={}", seen(id)));
        let members: Vec<String> = first.collect();
        let place = if id <= self.first as u64 {
            ["--initial-cluster".to_string(), members.join(",")].to_vec()
        } else {
            let (own, through) = (self.url(id), self.through.clone());
            [
                "--advertise".to_string(),
                own,
                "--join".to_string(),
                through,
            ]
            .to_vec()
        };
        let log = std::fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.place.path().join(format!("node-{id}.log")))
            .unwrap();
        let mut command = match &self.files {
            None => Command::new(self.program(id)),
            Some(files) => {
                let mut shell = Command::new("sh");
                let limited = format!("ulimit {files} && exec \"$0\" \"$@\"");
                shell.args(["-c", &limited, self.program(id)]);
                shell
            }
        };
        command
            .args(["node", "--exit-with-parent", "--cluster", &self.cluster])
            .args(["--id", &id.to_string()])
            .args(["--listen", &self.url(id)["http://".len()..]])
            .args(place)
            .args(&self.flags)
            .arg("--data")
            .arg(self.data(id))
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(log);
        let slot = &mut self.children[id as usize - 1];
        assert!(slot.is_none(), "node {id} runs");
        *slot = Some(command.spawn().unwrap());
    }

    /// A node that is down gets another address.
    pub fn move_away(&mut self, id: u64) {
        assert!(self.children[id as usize - 1].is_none(), "node {id} runs");
        self.ports[id as usize - 1] = ports(1)[0];
    }

    /// kill -9, and waits until it is gone.
    pub fn kill(&mut self, id: u64) {
        let mut child = self.children[id as usize - 1].take().unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
    }

    /// The process of a node that runs.
    pub fn pid(&self, id: u64) -> u32 {
        self.children[id as usize - 1].as_ref().unwrap().id()
    }

    pub fn signal(&self, id: u64, signal: Signal) {
        let pid = Pid::from_raw(i32::try_from(self.pid(id)).unwrap()).unwrap();
        kill_process(pid, signal).unwrap();
    }

    /// How many files and sockets a node has open.
    pub fn open_files(&self, id: u64) -> usize {
        let files = std::fs::read_dir(format!("/proc/{}/fd", self.pid(id)));
        files.unwrap().count()
    }

    /// Memory that a node uses, in bytes.
    pub fn memory(&self, id: u64) -> usize {
        let text = std::fs::read_to_string(format!("/proc/{}/status", self.pid(id))).unwrap();
        let line = text.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let number = line.unwrap().split_whitespace().next();
        number.unwrap().parse::<usize>().unwrap() << 10
    }

    pub async fn send(
        &self,
        id: u64,
        method: Method,
        path: &str,
        headers: &[(&'static str, String)],
        body: &str,
    ) -> Result<Response, ClientError> {
        ask(&self.client, &self.url(id), method, path, headers, body).await
    }

    pub async fn status(&self, id: u64) -> Option<Status> {
        let answer = self.send(id, Method::GET, "/v1/cluster", &[], "").await;
        serde_json::from_slice(&answer.ok()?.body).ok()
    }

    /// One of the numbers that a node reports; `None`: it does not answer.
    pub async fn metric(&self, id: u64, name: &str) -> Option<u64> {
        let answer = self.send(id, Method::GET, "/metrics", &[], "").await.ok()?;
        let text = String::from_utf8(answer.body.to_vec()).unwrap();
        let start = format!("raftwerk_{name}{{node=\"{id}\"}} ");
        let line = text.lines().find_map(|line| line.strip_prefix(&start));
        Some(line.unwrap().parse().unwrap())
    }

    /// Waits until a node ends by itself; gives the end of what it said.
    pub async fn last_words(&mut self, id: u64) -> String {
        self.end_of(id).await.1
    }

    /// The same, with its exit status.
    pub async fn end_of(&mut self, id: u64) -> (Option<i32>, String) {
        let end = Instant::now() + BOUND;
        let child = self.children[id as usize - 1].as_mut().unwrap();
        let status = loop {
            if let Some(status) = child.try_wait().unwrap() {
                break status.code();
            }
            assert!(Instant::now() < end, "node {id} goes on");
            tokio::time::sleep(Duration::from_millis(5)).await;
        };
        self.children[id as usize - 1] = None;
        let log = self.place.path().join(format!("node-{id}.log"));
        let text = std::fs::read_to_string(log).unwrap();
        let last = text.lines().next_back().unwrap_or_default();
        (status, last.to_string())
    }

    /// The leader that some node believes in at this moment.
    pub async fn believed_leader(&self) -> Option<u64> {
        for id in self.ids() {
            if let Some(said) = self.status(id).await {
                return said.leader;
            }
        }
        None
    }

    /// What a node that was just started says about its log.
    pub async fn condition_of(&mut self, id: u64) -> String {
        let end = Instant::now() + BOUND;
        loop {
            if let Some(said) = self.status(id).await {
                return said.disk;
            }
            let child = self.children[id as usize - 1].as_mut().unwrap();
            let ended = child.try_wait().unwrap();
            assert!(ended.is_none(), "node {id} does not start: {ended:?}");
            assert!(Instant::now() < end, "node {id} does not answer");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    /// The leader that all these nodes follow.
    pub async fn leader_of(&self, nodes: &[u64]) -> u64 {
        let end = Instant::now() + BOUND;
        loop {
            let mut leaders = Vec::new();
            for id in nodes {
                leaders.push(self.status(*id).await.and_then(|said| said.leader));
            }
            if let Some(leader) = leaders[0]
                && leaders.iter().all(|other| *other == leaders[0])
                && nodes.contains(&leader)
            {
                return leader;
            }
            assert!(Instant::now() < end, "no leader: {leaders:?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

/// Sends one request.
pub async fn ask(
    client: &Client,
    url: &str,
    method: Method,
    path: &str,
    headers: &[(&'static str, String)],
    body: &str,
) -> Result<Response, ClientError> {
    let pairs = headers.iter().map(|(name, value)| {
        let value = HeaderValue::from_str(value).unwrap();
        (HeaderName::from_static(name), value)
    });
    let headers = HeaderMap::from_iter(pairs);
    let (url, body) = (format!("{url}{path}"), body.to_string());
    client
        .request(method, &url, headers, body, Limits::default())
        .await
}

impl Drop for Fleet {
    fn drop(&mut self) {
        for child in self.children.iter_mut().flatten() {
            // It may have ended already.
            let _ = child.kill();
            let _ = child.wait();
        }
        if std::thread::panicking() {
            for id in self.ids() {
                let log = self.place.path().join(format!("node-{id}.log"));
                let text = std::fs::read_to_string(log).unwrap_or_default();
                let lines: Vec<&str> = text.lines().collect();
                let from = lines.len().saturating_sub(30);
                eprintln!("--- node {id}\n{}", lines[from..].join("\n"));
            }
        }
    }
}

/// Waits until so many connections to the frozen process at `url` each hold at least `bytes` that it has
/// not read: their requests have been sent, and wait for it.
pub async fn until_unread(url: &str, connections: usize, bytes: usize) {
    let port: u16 = url.rsplit(':').next().unwrap().parse().unwrap();
    let local = format!(":{port:04X}");
    let waits = |line: &&str| {
        // The columns are: number, local address, remote address, state, unsent:unread.
        let columns: Vec<&str> = line.split_whitespace().collect();
        let unread = columns[4].rsplit(':').next().unwrap();
        let is_established = columns[3] == "01";
        columns[1].ends_with(&local)
            && is_established
            && usize::from_str_radix(unread, 16).unwrap() >= bytes
    };
    let end = Instant::now() + BOUND;
    loop {
        let sockets = std::fs::read_to_string("/proc/net/tcp").unwrap();
        if sockets.lines().skip(1).filter(waits).count() >= connections {
            return;
        }
        assert!(Instant::now() < end, "no request waits at {url}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Free ports, none of them given out twice in this process.
fn ports(count: usize) -> Vec<u16> {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    // Those of two processes begin far from each other.
    let start = std::process::id().wrapping_mul(997) % u32::from(PORTS);
    let start = u16::try_from(start).unwrap();
    let mut found = Vec::new();
    for _ in 0..PORTS {
        if found.len() == count {
            break;
        }
        let place = (start + NEXT.fetch_add(1, Ordering::Relaxed)) % PORTS;
        let port = FIRST_PORT + place;
        if TcpListener::bind(("127.0.0.1", port)).is_ok() {
            found.push(port);
        }
    }
    assert_eq!(found.len(), count, "no free ports");
    found
}

/// The error in an answer.
pub fn problem(answer: &Response) -> Problem {
    serde_json::from_slice(&answer.body).unwrap_or_else(|_| panic!("no problem: {answer:?}"))
}

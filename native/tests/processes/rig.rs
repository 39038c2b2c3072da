//! A cluster of processes of this build, and the requests that tests send to its nodes.

pub use crate::wait::{BOUND, wait_for};
use hyper::http::{HeaderMap, HeaderName, HeaderValue, Method};
use raftwerk_launcher::Cluster;
use raftwerk_net::client::{Client, ClientError, Limits, Response};
use raftwerk_wire::client::{Problem, Status};
use std::ops::{Deref, DerefMut};
use std::time::{Duration, Instant};

pub const PROGRAM: &str = env!("CARGO_BIN_EXE_raftwerk");

/// A [`Cluster`], and a client of its nodes.
pub struct Fleet {
    nodes: Cluster,
    /// Keeps connections open.
    pub client: Client,
}

impl Deref for Fleet {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.nodes
    }
}

impl DerefMut for Fleet {
    fn deref_mut(&mut self) -> &mut Cluster {
        &mut self.nodes
    }
}

impl Fleet {
    /// Starts so many nodes with these further flags.
    pub fn start(count: usize, flags: &[&str]) -> Fleet {
        let (nodes, client) = (Cluster::start(PROGRAM, count, flags), Client::default());
        Fleet { nodes, client }
    }

    /// The same, before any of them is started.
    pub fn down(count: usize, flags: &[&str]) -> Fleet {
        let (nodes, client) = (Cluster::down(PROGRAM, count, flags), Client::default());
        Fleet { nodes, client }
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
        let series = format!("raftwerk_{name}{{node=\"{id}\"}} ");
        Some(self.series(id, &series).await?.unwrap())
    }

    /// The same for a range; `None` also if the node has no such number.
    pub async fn range_metric(&self, id: u64, range: &str, name: &str) -> Option<u64> {
        let series = format!("raftwerk_range_{name}{{node=\"{id}\",range=\"{range}\"}} ");
        self.series(id, &series).await?
    }

    async fn series(&self, id: u64, start: &str) -> Option<Option<u64>> {
        let answer = self.send(id, Method::GET, "/metrics", &[], "").await.ok()?;
        let text = String::from_utf8(answer.body.to_vec()).unwrap();
        let line = text.lines().find_map(|line| line.strip_prefix(start));
        Some(line.map(|number| number.parse().unwrap()))
    }

    /// Waits until a node ends by itself; gives the end of what it said.
    pub async fn last_words(&mut self, id: u64) -> String {
        self.end_of(id).await.1
    }

    /// The same, with its exit status.
    pub async fn end_of(&mut self, id: u64) -> (Option<i32>, String) {
        wait_for(&format!("node {id} ends"), async || !self.runs(id)).await;
        let process = self.process(id);
        let last = process.output().lines().next_back().map(str::to_string);
        let status = process.ended().unwrap().unwrap();
        (status.code(), last.unwrap_or_default())
    }

    /// What a node that was just started says about its log.
    pub async fn condition_of(&mut self, id: u64) -> String {
        let end = Instant::now() + BOUND;
        loop {
            if let Some(said) = self.status(id).await {
                return said.disk;
            }
            self.process(id).must_run().unwrap();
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

/// As [`wait_for`], for tests that block; returns what was found.
pub fn until<T>(what: &str, mut found: impl FnMut() -> Option<T>) -> T {
    let end = Instant::now() + BOUND;
    loop {
        if let Some(found) = found() {
            return found;
        }
        assert!(Instant::now() < end, "waited in vain for: {what}");
        std::thread::sleep(Duration::from_millis(50));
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
    let all_wait = async || {
        let sockets = std::fs::read_to_string("/proc/net/tcp").unwrap();
        sockets.lines().skip(1).filter(waits).count() >= connections
    };
    wait_for(&format!("requests wait at {url}"), all_wait).await;
}

/// The error in an answer.
pub fn problem(answer: &Response) -> Problem {
    serde_json::from_slice(&answer.body).unwrap_or_else(|_| panic!("no problem: {answer:?}"))
}

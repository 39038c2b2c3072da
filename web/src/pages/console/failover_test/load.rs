//! The failover test's workload: sequential writes, which are then read back and deleted.
//!
//! The writes use a session, so a write with an unknown outcome can be retried and is applied once.
//! The keys are attached to a lease, so they expire even if the browser tab is closed. Each
//! response names the leader that sent it, which is how the workload detects a leader change.

use crate::base::browser::real_now;
use crate::base::handle::Handle;
use crate::base::text::t;
use crate::source::live::http::send_with;
use crate::source::live::requests::{Reply, Request, describe_problem, encode};
use raftwerk_wire::client::{HEADER_SEQUENCE, HEADER_SESSION, ListPage};
use raftwerk_wire::ranges::HEADER_RANGE;
use wasm_bindgen_futures::JsFuture;

/// The test keys' prefix. The dot sorts before letters and digits, and so outside most ranges.
pub const PREFIX: &str = ".raftwerk-load/";
/// The minimum time between writes.
const WRITE_INTERVAL_MS: f64 = 20.0;
/// The delay before a failed write is retried.
const WRITE_RETRY_DELAY_MS: f64 = 50.0;
/// How long the workload runs if the leader never changes.
const MAX_DURATION_MS: f64 = 120_000.0;
/// How long the workload continues after an outage has ended.
const RUN_AFTER_OUTAGE_MS: f64 = 4_000.0;
/// The TTL of the test keys' lease.
pub const LEASE_MINUTES: u64 = 5;
/// How many times a read is attempted, and the delay between attempts.
const MAX_READ_ATTEMPTS: usize = 20;
const READ_RETRY_DELAY_MS: f64 = 500.0;

/// The progress of a failover test.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Phase {
    /// Not started.
    #[default]
    Idle,
    /// Writing keys.
    Writing,
    /// Finishing the last write, or reading the keys back.
    Checking,
    /// The keys have been read back.
    Checked {
        /// The numbers of the acknowledged writes that were lost or changed.
        missing: Vec<usize>,
        /// Whether the test deleted its keys. Otherwise they remain until their lease expires.
        is_cleaned_up: bool,
    },
    /// The test ended without a result, for this reason.
    Failed(String),
}

/// A leader change, as observed by the workload.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct WriteOutage {
    /// The old leader and the new one.
    pub leaders: (u64, u64),
    /// When the first write that the new leader acknowledged was sent, and when it was
    /// acknowledged.
    pub from: f64,
    pub to: f64,
}

/// The state of one failover test. Times are milliseconds since page load.
#[derive(Debug, Default)]
pub struct LoadRun {
    pub phase: Phase,
    /// When each write was acknowledged; at most `MAX_DURATION_MS / WRITE_INTERVAL_MS`.
    pub acknowledged: Vec<f64>,
    /// The node that acknowledged the last write.
    pub leader: Option<u64>,
    /// The node that the test killed.
    pub killed: Option<u64>,
    pub outage: Option<WriteOutage>,
    /// The error of the last write, if it failed.
    pub last_error: Option<String>,
    /// When the load ended.
    pub ended: Option<f64>,
}

impl LoadRun {
    /// Records an acknowledged write, and an outage if the leader has changed.
    fn acknowledge(&mut self, sent: f64, now: f64, leader: Option<u64>) {
        if let Some(leaders) = self.leader.zip(leader).filter(|(old, new)| old != new) {
            let from = sent;
            let to = now;
            // If the leader changes several times, keep the longest outage.
            if self
                .outage
                .is_none_or(|outage| outage.to - outage.from < to - from)
            {
                self.outage = Some(WriteOutage { leaders, from, to });
            }
        }
        self.acknowledged.push(now);
        self.leader = leader;
        self.last_error = None;
    }

    /// Whether to keep writing. The test runs for `MAX_DURATION_MS`, or until
    /// `RUN_AFTER_OUTAGE_MS` after a leader change, but never for longer than their sum.
    fn should_continue(&self, started_at: f64, now: f64) -> bool {
        let end = self.outage.map_or(started_at + MAX_DURATION_MS, |outage| {
            outage.to + RUN_AFTER_OUTAGE_MS
        });
        self.phase == Phase::Writing
            && now < end.min(started_at + MAX_DURATION_MS + RUN_AFTER_OUTAGE_MS)
    }
}

/// Starts a test. `range` owns the keys under [`PREFIX`], or is `None` for `main`.
pub fn begin(state: Handle<LoadRun>, range: Option<String>) {
    state.replace(LoadRun {
        phase: Phase::Writing,
        ..LoadRun::default()
    });
    wasm_bindgen_futures::spawn_local(async move {
        let load = Load { state, range };
        let phase = load.run().await.unwrap_or_else(Phase::Failed);
        load.state.borrow_mut().phase = phase;
    });
}

struct Load {
    state: Handle<LoadRun>,
    range: Option<String>,
}

impl Load {
    /// Writes, verifies and cleans up. Returns the final phase.
    async fn run(&self) -> Result<Phase, String> {
        let start_error = |err| t!("drill.not_started", why = err);
        let lease = format!("{{\"seconds\":{}}}", 60 * LEASE_MINUTES);
        let lease = self
            .create_resource("leases", Some(lease))
            .await
            .map_err(start_error)?;
        let session = self
            .create_resource("sessions", None)
            .await
            .map_err(start_error)?;
        let prefix = format!("{PREFIX}{lease}/");
        self.write(&prefix, &lease, &session).await;
        self.state.borrow_mut().phase = Phase::Checking;
        self.state.borrow_mut().ended = Some(real_now());
        let count = self.state.borrow().acknowledged.len();
        let missing = self.read_back(&prefix, count).await;
        // Revoking the lease deletes the keys. A 404 means that it had expired, so missing keys
        // prove nothing.
        let revoked = self
            .send("DELETE", format!("leases/{lease}"), None, &[])
            .await;
        let _ = self
            .send("DELETE", format!("sessions/{session}"), None, &[])
            .await;
        let revoke_status = revoked.ok().map(|reply| reply.status);
        match missing {
            _ if count == 0 => Err(t!("drill.no_writes").to_string()),
            _ if revoke_status == Some(404) => Err(t!("drill.lease_expired").into()),
            Ok(missing) => Ok(Phase::Checked {
                missing,
                is_cleaned_up: revoke_status == Some(204),
            }),
            Err(err) => Err(t!("drill.not_verified", why = err)),
        }
    }

    /// Writes numbered keys until the test ends or a write fails with an error that cannot be
    /// retried.
    async fn write(&self, prefix: &str, lease: &str, session: &str) {
        let started_at = real_now();
        let mut number = 1_usize;
        let mut sent = started_at;
        while self.state.borrow().should_continue(started_at, real_now()) {
            let path = format!("kv/{prefix}{number}?lease={lease}");
            let value = number.to_string();
            // The session and sequence number let the cluster apply a retried write only once.
            let headers = [(HEADER_SESSION, session), (HEADER_SEQUENCE, &value)];
            match self.send("PUT", path, Some(value.clone()), &headers).await {
                Ok(reply) if reply.status == 200 => {
                    let leader = reply.node.and_then(|node| node.parse().ok());
                    self.state
                        .borrow_mut()
                        .acknowledge(sent, real_now(), leader);
                    // Only sleep if there is time left. On a busy page, even a timer with no delay
                    // takes a whole frame.
                    if real_now() < sent + WRITE_INTERVAL_MS {
                        sleep(sent + WRITE_INTERVAL_MS - real_now()).await;
                    }
                    number += 1;
                    sent = real_now();
                }
                other => {
                    let is_final = other.as_ref().is_ok_and(|reply| reply.status < 500);
                    let err = other.map_or_else(|err| err, |reply| describe_problem(&reply));
                    self.state.borrow_mut().last_error = Some(err);
                    if is_final {
                        return;
                    }
                    sleep(WRITE_RETRY_DELAY_MS).await;
                }
            }
        }
    }

    /// Returns the numbers of the writes that a linearizable read finds missing or changed.
    async fn read_back(&self, prefix: &str, count: usize) -> Result<Vec<usize>, String> {
        // Indexed by write number, which starts at 1.
        let mut found = vec![false; count + 1];
        let mut next = String::new();
        loop {
            let path = format!("kv?prefix={}&limit=1000{next}", encode(prefix));
            let page = self.send_with_retries("GET", path, None).await?;
            let page: ListPage = serde_json::from_str(&page).map_err(|_| "reload the page")?;
            for item in page.items {
                // A write is intact if its value equals the number at the end of its key.
                let number = item
                    .key
                    .strip_prefix(prefix)
                    .filter(|number| *number == item.value);
                let number = number.and_then(|number| number.parse::<usize>().ok());
                if let Some(found) = number.and_then(|number| found.get_mut(number)) {
                    *found = true;
                }
            }
            match page.next {
                Some(cursor) => next = format!("&next={cursor}"),
                None => return Ok((1..=count).filter(|number| !found[*number]).collect()),
            }
        }
    }

    /// Creates a lease or a session, and returns its ID, which is the first number in the response.
    async fn create_resource(&self, route: &str, body: Option<String>) -> Result<String, String> {
        let response = self
            .send_with_retries("POST", route.to_string(), body)
            .await?;
        let mut numbers = response.split(|letter: char| !letter.is_ascii_digit());
        let id = numbers.find(|digits| !digits.is_empty());
        Ok(id.ok_or("reload the page")?.to_string())
    }

    /// Returns the body of a successful response. Reads are retried while the cluster is
    /// unavailable.
    async fn send_with_retries(
        &self,
        method: &'static str,
        path: String,
        body: Option<String>,
    ) -> Result<String, String> {
        let mut err = String::new();
        for _ in 0..MAX_READ_ATTEMPTS {
            err = match self.send(method, path.clone(), body.clone(), &[]).await {
                Ok(reply) if reply.status < 300 => return Ok(reply.body),
                Ok(reply) if reply.status < 500 => return Err(describe_problem(&reply)),
                other => other.map_or_else(|err| err, |reply| describe_problem(&reply)),
            };
            if method != "GET" {
                break;
            }
            sleep(READ_RETRY_DELAY_MS).await;
        }
        Err(err)
    }

    async fn send(
        &self,
        method: &'static str,
        path: String,
        body: Option<String>,
        headers: &[(&str, &str)],
    ) -> Result<Reply, String> {
        let mut headers = headers.to_vec();
        headers.extend(self.range.as_deref().map(|range| (HEADER_RANGE, range)));
        let path = format!("v1/{path}");
        let request = Request { method, path, body };
        let body = request.body.as_deref().map(str::as_bytes);
        Ok(send_with(&request, &headers, body).await?)
    }
}

async fn sleep(millis: f64) {
    let promise = js_sys::Promise::new(&mut |done, _| {
        if let Some(window) = web_sys::window() {
            let _ =
                window.set_timeout_with_callback_and_timeout_and_arguments_0(&done, millis as i32);
        }
    });
    let _ = JsFuture::from(promise).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outage_spans_the_first_write_to_the_new_leader() {
        let mut run = LoadRun {
            phase: Phase::Writing,
            ..LoadRun::default()
        };
        // The arguments are the send time, the acknowledgment time and the acknowledging leader.
        run.acknowledge(0.0, 900.0, Some(3));
        assert_eq!(run.outage, None, "a slow write is not a leader change");
        run.acknowledge(920.0, 1_300.0, Some(1));
        run.acknowledge(1_320.0, 1_330.0, Some(2));
        let outage = run.outage.unwrap();
        assert_eq!((outage.leaders, outage.to - outage.from), ((3, 1), 380.0));
        // The outage ended at 1,300 ms, and the workload continues for four more seconds.
        assert!(run.should_continue(0.0, 5_000.0) && !run.should_continue(0.0, 5_400.0));
    }
}

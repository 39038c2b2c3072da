//! The load of the drill: one write after the other, then all of them read back and deleted.
//!
//! The writes have a session, so one whose outcome is unknown is sent again, and happens once. They have
//! a lease, so they go away even if the page is closed. Each answer names the leader that gave it: that
//! is how the load sees a change of leader, whatever has caused it.

use crate::live::http::send_with;
use crate::live::requests::{Reply, Request, describe_problem, encode};
use crate::playground::driver::real_now;
use crate::text::t;
use raftwerk_wire::client::{HEADER_SEQUENCE, HEADER_SESSION, ListPage};
use raftwerk_wire::ranges::HEADER_RANGE;
use std::cell::RefCell;
use wasm_bindgen_futures::JsFuture;

/// Where the keys are. The dot keeps them below letters and digits, and so outside most ranges.
pub const PREFIX: &str = ".raftwerk-load/";
/// From one write to the next (milliseconds).
const PACE: f64 = 20.0;
/// Before a write that has failed is sent again (milliseconds).
const AGAIN: f64 = 50.0;
/// The load ends after this time, or so long after writes have returned (milliseconds).
const LONGEST: f64 = 120_000.0;
const AFTERWARDS: f64 = 4_000.0;
/// The lease of the keys.
pub const LEASE_MINUTES: u64 = 5;
/// How often a page of keys is asked for, and the pause between two tries.
const TRIES: (usize, f64) = (20, 500.0);

thread_local! {
    /// The drill goes on while another page of Live is shown.
    pub static RUN: RefCell<LoadRun> = RefCell::default();
}

/// How far the drill is.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Phase {
    /// It has not begun.
    #[default]
    Idle,
    /// The page writes.
    Writing,
    /// It is to stop, or reads back.
    Checking,
    /// The numbers of the acknowledged writes that are missing, and whether the keys were deleted.
    Checked(Vec<usize>, bool),
    /// Why there is no result.
    Failed(String),
}

/// A change of leader, as the writes saw it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct WriteOutage {
    /// The old leader and the new one.
    pub leaders: (u64, u64),
    /// When the write was sent that only the new one acknowledged, and when it did.
    pub from: f64,
    pub to: f64,
}

/// One drill. Times are milliseconds of the page.
#[derive(Debug, Default)]
pub struct LoadRun {
    pub phase: Phase,
    /// When each write was acknowledged; at most `LONGEST / PACE`.
    pub acknowledged: Vec<f64>,
    /// The node that acknowledged the last one.
    pub leader: Option<u64>,
    /// The node that the page has killed.
    pub killed: Option<u64>,
    pub outage: Option<WriteOutage>,
    /// Why the last write has not succeeded.
    pub last_error: Option<String>,
    /// When the load ended.
    pub ended: Option<f64>,
}

impl LoadRun {
    fn acknowledge(&mut self, sent: f64, now: f64, leader: Option<u64>) {
        if let Some(leaders) = self.leader.zip(leader).filter(|(old, new)| old != new) {
            let (from, to) = (sent, now);
            // Of several changes, the one that cost most.
            if self
                .outage
                .is_none_or(|pause| pause.to - pause.from < to - from)
            {
                self.outage = Some(WriteOutage { leaders, from, to });
            }
        }
        self.acknowledged.push(now);
        (self.leader, self.last_error) = (leader, None);
    }

    fn goes_on(&self, began: f64, now: f64) -> bool {
        let end = self
            .outage
            .map_or(began + LONGEST, |pause| pause.to + AFTERWARDS);
        self.phase == Phase::Writing && now < end.min(began + LONGEST + AFTERWARDS)
    }
}

/// Begins a drill. `range` has the keys of [`PREFIX`], unless `main` does.
pub fn begin(range: Option<String>) {
    RUN.set(LoadRun {
        phase: Phase::Writing,
        ..LoadRun::default()
    });
    wasm_bindgen_futures::spawn_local(async move {
        let phase = Load { range }.run().await.unwrap_or_else(Phase::Failed);
        RUN.with_borrow_mut(|run| run.phase = phase);
    });
}

struct Load {
    range: Option<String>,
}

impl Load {
    async fn run(&self) -> Result<Phase, String> {
        let not_begun = |why| t!("drill.not_started", why);
        let lease = format!("{{\"seconds\":{}}}", 60 * LEASE_MINUTES);
        let lease = self.open("leases", Some(lease)).await.map_err(not_begun)?;
        let session = self.open("sessions", None).await.map_err(not_begun)?;
        let folder = format!("{PREFIX}{lease}/");
        self.write(&folder, &lease, &session).await;
        let count = RUN.with_borrow_mut(|run| {
            (run.phase, run.ended) = (Phase::Checking, Some(real_now()));
            run.acknowledged.len()
        });
        let missing = self.read_back(&folder, count).await;
        let deleted = self
            .send("DELETE", format!("leases/{lease}"), None, &[])
            .await;
        let _ = self
            .send("DELETE", format!("sessions/{session}"), None, &[])
            .await;
        let deleted = deleted.map_or(0, |reply| reply.status);
        match missing {
            _ if count == 0 => Err(t!("drill.no_writes").to_string()),
            _ if deleted == 404 => Err(t!("drill.lease_expired").into()),
            Ok(missing) => Ok(Phase::Checked(missing, deleted == 204)),
            Err(why) => Err(t!("drill.not_verified", why)),
        }
    }

    /// Writes until it is time to stop, or a write is refused for good.
    async fn write(&self, folder: &str, lease: &str, session: &str) {
        let (began, mut number) = (real_now(), 1_usize);
        let mut sent = began;
        while RUN.with_borrow(|run| run.goes_on(began, real_now())) {
            let (path, value) = (
                format!("kv/{folder}{number}?lease={lease}"),
                number.to_string(),
            );
            let headers = [(HEADER_SESSION, session), (HEADER_SEQUENCE, &value)];
            match self.send("PUT", path, Some(value.clone()), &headers).await {
                Ok(reply) if reply.status == 200 => {
                    let leader = reply.node.and_then(|node| node.parse().ok());
                    RUN.with_borrow_mut(|run| run.acknowledge(sent, real_now(), leader));
                    // On a busy page, even a timer without delay takes a frame.
                    if real_now() < sent + PACE {
                        sleep(sent + PACE - real_now()).await;
                    }
                    (number, sent) = (number + 1, real_now());
                }
                other => {
                    let is_final = other.as_ref().is_ok_and(|reply| reply.status < 500);
                    let why = other.map_or_else(|why| why, |reply| describe_problem(&reply));
                    RUN.with_borrow_mut(|run| run.last_error = Some(why));
                    if is_final {
                        return;
                    }
                    sleep(AGAIN).await;
                }
            }
        }
    }

    /// The numbers of the writes that a linearizable read does not find with their value.
    async fn read_back(&self, folder: &str, count: usize) -> Result<Vec<usize>, String> {
        let (mut found, mut next) = (vec![false; count + 1], String::new());
        loop {
            let path = format!("kv?prefix={}&limit=1000{next}", encode(folder));
            let page = self.insist("GET", path, None).await?;
            let page: ListPage = serde_json::from_str(&page).map_err(|_| "reload the page")?;
            for item in page.items {
                let number = item
                    .key
                    .strip_prefix(folder)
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

    /// Opens a lease or a session. Its id is the first number of the answer.
    async fn open(&self, route: &str, body: Option<String>) -> Result<String, String> {
        let answer = self.insist("POST", route.to_string(), body).await?;
        let mut numbers = answer.split(|letter: char| !letter.is_ascii_digit());
        let id = numbers.find(|digits| !digits.is_empty());
        Ok(id.ok_or("reload the page")?.to_string())
    }

    /// The body of a successful answer. A read waits for a cluster that has no leader just now.
    async fn insist(
        &self,
        method: &'static str,
        path: String,
        body: Option<String>,
    ) -> Result<String, String> {
        let mut why = String::new();
        for _ in 0..TRIES.0 {
            why = match self.send(method, path.clone(), body.clone(), &[]).await {
                Ok(reply) if reply.status < 300 => return Ok(reply.body),
                Ok(reply) if reply.status < 500 => return Err(describe_problem(&reply)),
                other => other.map_or_else(|why| why, |reply| describe_problem(&reply)),
            };
            if method != "GET" {
                break;
            }
            sleep(TRIES.1).await;
        }
        Err(why)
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
    fn the_pause_is_the_wait_of_the_write_that_the_new_leader_acknowledged() {
        let mut run = LoadRun {
            phase: Phase::Writing,
            ..LoadRun::default()
        };
        run.acknowledge(0.0, 900.0, Some(3));
        assert_eq!(
            run.outage, None,
            "a slow write alone is no change of leader"
        );
        run.acknowledge(920.0, 1_300.0, Some(1));
        run.acknowledge(1_320.0, 1_330.0, Some(2));
        let pause = run.outage.unwrap();
        assert_eq!((pause.leaders, pause.to - pause.from), ((3, 1), 380.0));
        assert!(run.goes_on(0.0, 5_000.0) && !run.goes_on(0.0, 5_400.0));
    }
}

//! Finds a key for Write to suggest that holds none of the user's data: `demo/x`, `demo/x2` and so on.

use super::http::send;
use super::requests::{Request, encode};
use crate::base::browser::{real_now, store, stored};
use crate::model::cluster::Capabilities;
use raftwerk_sim::Op;
use raftwerk_wire::client::ListPage;
use std::cell::Cell;
use std::rc::Rc;

/// The browser's last writes to a suggested key, as lines of `key=value`. Write may replace its own value.
const STORED_WRITES: &str = "raftwerk-demo-write";
/// A write can fail, so the key may still have the value of an earlier one.
const MAX_STORED_WRITES: usize = 32;
const RETRY_DELAY_MS: f64 = 1_000.0;
/// At most this many keys are checked.
const MAX_KEYS: u32 = 20;

thread_local! {
    /// Numbers the key until the cluster has confirmed a free one.
    static RANDOM_NUMBER: u32 = 10_000 + (js_sys::Math::random() * 90_000.0) as u32;
}

#[derive(Default)]
pub struct DemoKeyCheck {
    key: Option<String>,
    state: Rc<Cell<State>>,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum State {
    #[default]
    Unchecked,
    Checking,
    Failed {
        retry_at: f64,
    },
    /// The key with this number is absent, or has a value that this browser wrote.
    Free(u32),
    AllTaken,
}

impl DemoKeyCheck {
    /// What to append to `key`.
    #[must_use]
    pub fn suffix(&self, key: &str) -> String {
        suffix(match self.state.get() {
            State::Free(number) if self.key.as_deref() == Some(key) => number,
            _ => RANDOM_NUMBER.with(|number| *number),
        })
    }

    /// Checks a key once each time that it appears on the stage.
    pub fn poll(&mut self, key: Option<String>) {
        if self.key != key {
            self.key.clone_from(&key);
            // A pending response goes to the old cell.
            self.state = Rc::default();
        }
        let is_due = match self.state.get() {
            State::Failed { retry_at } => retry_at <= real_now(),
            state => state == State::Unchecked,
        };
        if let Some(key) = key.filter(|_| is_due) {
            let state = self.state.clone();
            state.set(State::Checking);
            wasm_bindgen_futures::spawn_local(async move {
                let result = find_free(&key).await;
                let retry_at = real_now() + RETRY_DELAY_MS;
                state.set(result.unwrap_or(State::Failed { retry_at }));
            });
        }
    }
}

pub fn remember_write(op: &Op) {
    if let Op::Put { key, value } = op
        && key
            .trim_end_matches(|c: char| c.is_ascii_digit())
            .ends_with(Capabilities::LIVE.demo_key)
    {
        let earlier = stored(STORED_WRITES).unwrap_or_default();
        let earlier = Vec::from_iter(earlier.lines().take(MAX_STORED_WRITES - 1)).join("\n");
        store(STORED_WRITES, Some(&format!("{key}={value}\n{earlier}")));
    }
}

fn suffix(number: u32) -> String {
    match number {
        1 => String::new(),
        _ => number.to_string(),
    }
}

/// `None` if a request fails.
async fn find_free(key: &str) -> Option<State> {
    for number in 1..=MAX_KEYS {
        if !is_taken(&format!("{key}{}", suffix(number))).await? {
            return Some(State::Free(number));
        }
    }
    Some(State::AllTaken)
}

async fn is_taken(key: &str) -> Option<bool> {
    // Browsers log the 404 of a missing key as an error, so list it instead.
    let request = Request {
        method: "GET",
        path: format!("v1/kv?prefix={}&limit=1&read=stale", encode(key)),
        body: None,
    };
    let reply = send(&request)
        .await
        .ok()
        .filter(|reply| reply.status == 200)?;
    let page: ListPage = serde_json::from_str(&reply.body).ok()?;
    let own = stored(STORED_WRITES).unwrap_or_default();
    let mut items = page.items.iter();
    Some(items.any(|item| {
        item.key == key
            && own
                .lines()
                .all(|line| line != format!("{key}={}", item.value))
    }))
}

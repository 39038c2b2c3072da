//! Finds a key for Write to suggest that holds none of the user's data: `demo/x`, `demo/x2` and so on.

use super::http::send;
use super::requests::{Request, encode};
use super::{Live, endpoint};
use crate::base::browser::{real_now, store, stored};
use crate::model::cluster::Capabilities;
use crate::model::nodes::newest_leader;
use raftwerk_sim::Op;
use raftwerk_wire::client::ListPage;
use raftwerk_wire::view::ClusterView;
use std::cell::{Cell, RefCell};
use std::rc::Rc;

/// The browser's last writes to a suggested key, as lines of `key=value`. Write may replace its own value.
pub(super) const STORED_WRITES: &str = "raftwerk-demo-write";
/// A write can fail, so the key may still have the value of an earlier one.
const MAX_STORED_WRITES: usize = 32;
const RETRY_DELAY_MS: f64 = 1_000.0;
/// At most this many keys are checked.
const MAX_KEYS: u32 = 20;

thread_local! {
    /// Numbers the key until the cluster has confirmed a free one.
    static RANDOM_NUMBER: u32 = 10_000 + (js_sys::Math::random() * 90_000.0) as u32;
    /// Takes the place of [`STORED_WRITES`] for a signed-in user, whose data must not outlast the login.
    static PRIVATE_WRITES: RefCell<String> = RefCell::default();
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
    pub fn poll(&mut self, key: Option<String>, live: Option<&Live>) {
        let present = || live.map_or_default(Live::present);
        if let Some(key) = self.start_check(key, present, real_now()) {
            let state = self.state.clone();
            wasm_bindgen_futures::spawn_local(async move {
                let result = find_free(&key).await;
                let retry_at = real_now() + RETRY_DELAY_MS;
                state.set(result.unwrap_or(State::Failed { retry_at }));
            });
        }
    }

    /// Returns the key if its check starts now.
    fn start_check(
        &mut self,
        key: Option<String>,
        present: impl FnOnce() -> ClusterView,
        now: f64,
    ) -> Option<String> {
        if self.key != key {
            self.key.clone_from(&key);
            // A pending response goes to the old cell.
            self.state = Rc::default();
        }
        let is_due = match self.state.get() {
            State::Failed { retry_at } => retry_at <= now,
            state => state == State::Unchecked,
        };
        // Without a leader the read would fail, and the browser would log an error for each attempt.
        let key = key.filter(|_| is_due && newest_leader(&present()).is_some())?;
        self.state.set(State::Checking);
        Some(key)
    }
}

pub fn remember_write(op: &Op) {
    if let Op::Put { key, value } = op
        && key
            .trim_end_matches(|c: char| c.is_ascii_digit())
            .ends_with(Capabilities::LIVE.demo_key)
    {
        let writes = with_write(&own_writes(), key, value);
        if endpoint::is_anonymous() {
            store(STORED_WRITES, Some(&writes));
        } else {
            PRIVATE_WRITES.set(writes);
        }
    }
}

fn own_writes() -> String {
    if endpoint::is_anonymous() {
        stored(STORED_WRITES).unwrap_or_default()
    } else {
        PRIVATE_WRITES.with_borrow(String::clone)
    }
}

/// Prepends a write. At the limit, an overwritten value goes before the last value of any key.
fn with_write(earlier: &str, key: &str, value: &str) -> String {
    let all = format!("{key}={value}\n{earlier}");
    let mut lines = Vec::from_iter(all.lines());
    while lines.len() > MAX_STORED_WRITES {
        let keys = Vec::from_iter(lines.iter().map(|line| line.split('=').next()));
        let overwritten = (0..keys.len()).rfind(|index| keys[..*index].contains(&keys[*index]));
        lines.remove(overwritten.unwrap_or(keys.len() - 1));
    }
    lines.join("\n")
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
    // Browsers log the 404 of a missing key as an error, so list it instead. A stale read
    // could miss the user's value, and a node that has just started rejects it.
    let request = Request {
        method: "GET",
        path: format!("v1/kv?prefix={}&limit=1", encode(key)),
        body: None,
    };
    let reply = send(&request)
        .await
        .ok()
        .filter(|reply| reply.status == 200)?;
    let page: ListPage = serde_json::from_str(&reply.body).ok()?;
    let own = own_writes();
    let mut items = page.items.iter();
    Some(items.any(|item| {
        item.key == key
            && own
                .lines()
                .all(|line| line != format!("{key}={}", item.value))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::entry::tests::running;
    use raftwerk_core::trace::Role;
    use raftwerk_wire::view::{NodeCondition, NodeView};

    fn cluster(role: Role) -> ClusterView {
        let node = NodeView {
            role,
            ..NodeView::default()
        };
        ClusterView {
            nodes: vec![running(node)],
            ..ClusterView::default()
        }
    }

    fn starts(check: &mut DemoKeyCheck, view: &ClusterView) -> bool {
        let key = Some("demo/x".to_string());
        check
            .start_check(key, || view.clone(), RETRY_DELAY_MS)
            .is_some()
    }

    #[test]
    fn checks_and_retries_wait_for_a_running_leader() {
        let led = cluster(Role::Leader);
        let mut crashed = led.clone();
        crashed.nodes[0].condition = NodeCondition::Crashed;
        let mut check = DemoKeyCheck::default();
        for _ in 0..2 {
            for view in [
                &cluster(Role::Follower),
                &cluster(Role::Candidate),
                &crashed,
            ] {
                assert!(!starts(&mut check, view));
            }
            assert!(!starts(&mut check, &ClusterView::default()));
            assert!(starts(&mut check, &led));
            assert!(!starts(&mut check, &led));
            check.state.set(State::Failed { retry_at: 0.0 });
        }
    }

    #[test]
    fn a_free_key_outlasts_an_election() {
        let mut check = DemoKeyCheck::default();
        assert!(starts(&mut check, &cluster(Role::Leader)));
        check.state.set(State::Free(2));
        assert!(!starts(&mut check, &cluster(Role::Candidate)));
        assert!(!starts(&mut check, &cluster(Role::Leader)));
        assert_eq!(check.suffix("demo/x"), "2");
    }

    #[test]
    fn last_write_to_a_key_outlives_many_writes_to_another() {
        let mut stored = with_write("", "users/demo/x", "1");
        for value in 0..=100 {
            stored = with_write(&stored, "demo/x", &value.to_string());
        }
        assert_eq!(stored.lines().count(), MAX_STORED_WRITES);
        assert!(stored.starts_with("demo/x=100\ndemo/x=99\n"));
        assert!(stored.ends_with("\nusers/demo/x=1"));
    }
}

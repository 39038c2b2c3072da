//! What the nodes have measured. The page asks once a second for as long as somebody looks, and only
//! for the seconds that it lacks.

use crate::app::action::Action;
use crate::app::host::Host;
use crate::live::http::send;
use crate::live::requests::{Request, describe_problem};
use crate::live::{Live, browser_now};
use crate::panels::panel::format_coarse;
use crate::playground::driver::real_now;
use crate::text::t;
use raftwerk_wire::metrics::{ClusterMetrics, HISTORY_SECONDS, MetricsSample};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use wasm_bindgen_futures::JsFuture;
use web_sys::Response;
use yew::prelude::*;

/// From one request to the next (milliseconds).
const PAUSE: f64 = 1_000.0;
/// How often a user without the root role checks that their login is still valid (milliseconds).
const LOGIN_CHECK: f64 = 10_000.0;
/// So many seconds are asked for again: a node may have been late with them.
const AGAIN: u64 = 4;
/// Figures of this age are no longer those of now (microseconds).
const OLD: u64 = 5_000_000;

thread_local! {
    static KNOWN: RefCell<Rc<CachedStats>> = RefCell::default();
    /// When to ask again.
    static DUE: Cell<f64> = const { Cell::new(0.0) };
}

/// What the user's credentials allow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Access {
    /// Everything. This is also the case without authentication.
    #[default]
    Root,
    /// The user is valid, but lacks the root role.
    KeysOnly,
    /// The server no longer accepts them.
    Expired,
}

/// What the server has answered.
#[derive(Clone, Debug, Default)]
pub struct CachedStats {
    /// Its last answer, with the seconds of those before.
    pub stats: Option<ClusterMetrics>,
    /// Why the last request failed.
    pub error: Option<String>,
    pub access: Access,
    /// When that answer arrived, on the clock of the timeline.
    arrived: u64,
    /// That clock less the clock of the cluster (microseconds).
    offset: i64,
}

impl CachedStats {
    /// The signed-in user.
    #[must_use]
    pub fn user(&self) -> Option<&str> {
        self.stats
            .as_ref()?
            .user
            .as_deref()
            .filter(|_| self.access == Access::Root)
    }

    /// The statistics, unless they are too old to describe the present.
    #[must_use]
    pub fn current(&self) -> Option<&ClusterMetrics> {
        let is_current = self.access == Access::Root && self.too_old().is_none();
        self.stats.as_ref().filter(|_| is_current)
    }

    /// The middle of a second, on the clock of the timeline.
    #[must_use]
    pub fn timeline_time(&self, second: &MetricsSample) -> u64 {
        let date = second.at.saturating_mul(1_000_000).saturating_add(500_000);
        date.saturating_add_signed(self.offset)
    }

    /// The age of the figures in words, if they are no longer those of now.
    #[must_use]
    pub fn too_old(&self) -> Option<String> {
        let age = browser_now().saturating_sub(self.arrived);
        (age > OLD).then(|| format_coarse(age))
    }

    /// What is known after an answer.
    fn with(&self, mut new: ClusterMetrics, arrived: u64) -> CachedStats {
        let mut offset = (arrived as i64).wrapping_sub(new.taken.wrapping_mul(1_000) as i64);
        if let Some(old) = &self.stats {
            // The answer that was quickest says most about the two clocks, unless one was set.
            if offset.abs_diff(self.offset) < OLD {
                offset = offset.min(self.offset);
            }
            new.seconds = joined(&old.seconds, &new.seconds, new.taken / 1_000);
            for node in new.nodes.iter_mut().filter(|node| node.version.is_empty()) {
                if let Some(before) = old.nodes.iter().find(|before| before.id == node.id) {
                    (node.version, node.older) = (before.version.clone(), before.older);
                }
            }
        }
        CachedStats {
            stats: Some(new),
            error: None,
            access: Access::Root,
            arrived,
            offset,
        }
    }
}

/// The seconds of the last ten minutes. Of two accounts of one second, that with more requests is
/// from more nodes.
fn joined(old: &[MetricsSample], new: &[MetricsSample], now: u64) -> Vec<MetricsSample> {
    let is_kept = |second: &&MetricsSample| second.at <= now && now - second.at <= HISTORY_SECONDS;
    let mut all: Vec<MetricsSample> = old.iter().filter(is_kept).copied().collect();
    for second in new {
        let at = all.partition_point(|known| known.at < second.at);
        match all.get_mut(at).filter(|known| known.at == second.at) {
            Some(known) if known.requests > second.requests => {}
            Some(known) => *known = *second,
            None => all.insert(at, *second),
        }
    }
    all
}

/// The latest statistics.
#[must_use]
pub fn cached_stats() -> Rc<CachedStats> {
    KNOWN.with_borrow(Rc::clone)
}

/// Returns the latest statistics, and requests new ones if it is time.
#[must_use]
pub fn poll(live: &Live) -> Rc<CachedStats> {
    // A node may reject the event stream because of the login, and only this request reveals that.
    if DUE.get() <= real_now() && (Host::is_node() || live.status().connected_nodes > 0) {
        DUE.set(f64::INFINITY);
        wasm_bindgen_futures::spawn_local(ask(cached_stats()));
    }
    cached_stats()
}

async fn ask(known: Rc<CachedStats>) {
    let lacking = browser_now().saturating_sub(known.arrived) / 1_000_000;
    let request = Request {
        method: "GET",
        path: format!(
            "v1/figures?seconds={}",
            (lacking + AGAIN).min(HISTORY_SECONDS)
        ),
        body: None,
    };
    let mut access = known.access;
    let mut due = real_now() + PAUSE;
    let answer = match send(&request).await {
        Ok(reply) if reply.status == 200 => {
            serde_json::from_str(&reply.body).map_err(|_| t!("live.other_version").to_string())
        }
        Ok(reply) => {
            match reply.status {
                // Only a new sign-in helps, which reloads the page.
                401 => (access, due) = (Access::Expired, f64::INFINITY),
                403 => (access, due) = (Access::KeysOnly, real_now() + LOGIN_CHECK),
                404 => due = f64::INFINITY,
                _ => {}
            }
            Err(t!("console.metrics_failed", why = describe_problem(&reply)))
        }
        Err(why) => Err(t!("console.metrics_failed", why)),
    };
    KNOWN.set(Rc::new(match answer {
        Ok(figures) => known.with(figures, browser_now()),
        Err(problem) => CachedStats {
            error: Some(problem),
            access,
            ..CachedStats::clone(&known)
        },
    }));
    DUE.set(due);
}

/// A button that sends a request for which the server wants a user. The browser then asks for the
/// password, and sends it with all later requests.
pub fn sign_in(act: &Callback<Action>) -> Html {
    let act = act.clone();
    let onclick = Callback::from(move |_| {
        // Without the usual time limit, which would close the browser's dialog.
        let asked = web_sys::window().map(|window| window.fetch_with_str("v1/access"));
        let (Some(asked), act) = (asked, act.clone()) else {
            return;
        };
        wasm_bindgen_futures::spawn_local(async move {
            let answer = JsFuture::from(asked).await;
            if answer.is_ok_and(|answer| Response::from(answer).status() == 403) {
                act.emit(Action::Toast(t!("console.not_root").to_string()));
            }
        });
    });
    html! { <button class="sign-in" {onclick}>{ t!("console.sign_in") }</button> }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seconds_stay_ten_minutes_and_a_silent_node_takes_none_away() {
        let seconds = |all: &[(u64, u64)]| {
            let second = |&(at, requests)| MetricsSample {
                at,
                requests,
                ..MetricsSample::default()
            };
            Vec::from_iter(all.iter().map(second))
        };
        let old = seconds(&[(1, 5), (700, 9), (702, 1), (9_000, 1)]);
        let new = seconds(&[(700, 2), (701, 3), (702, 4), (703, 5)]);
        let expected = seconds(&[(700, 9), (701, 3), (702, 4), (703, 5)]);
        assert_eq!(joined(&old, &new, 704), expected);
    }
}

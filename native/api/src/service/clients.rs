//! What each client does on this node: its requests, its written bytes and its open watches.

mod rates;
mod watches;

pub use watches::{WatchEntry, wake_after_access_changes};

use parking_lot::Mutex;
use raftwerk_node::access::Caller;
use raftwerk_wire::top::{ClientLoad, MAX_ROWS, RATE_SECONDS};
use rates::Rates;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use watches::Watches;

/// The clients of one node.
#[derive(Default)]
pub struct Clients {
    rates: Mutex<Rates>,
    watches: Arc<Mutex<Watches>>,
}

/// A user, or the address of a caller without one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Client {
    User(Arc<str>),
    Address(IpAddr),
    /// This node itself.
    Internal,
}

impl Client {
    fn of(caller: &Caller, address: Option<IpAddr>) -> Client {
        match (caller, address) {
            (Caller::User(name, ..), _) => Client::User(name.as_str().into()),
            (_, Some(address)) => Client::Address(address),
            (_, None) => Client::Internal,
        }
    }

    fn user(&self) -> Option<&str> {
        match self {
            Client::User(name) => Some(name),
            Client::Address(_) | Client::Internal => None,
        }
    }

    /// Its entry, with nothing counted yet.
    fn load(&self) -> Option<ClientLoad> {
        let mut load = ClientLoad::default();
        match self {
            Client::User(name) => load.user = Some(name.to_string()),
            Client::Address(address) => load.address = Some(address.to_canonical().to_string()),
            Client::Internal => return None,
        }
        Some(load)
    }
}

impl Clients {
    /// Counts a request, or one message of a stream.
    pub fn count_request(&self, caller: &Caller, address: Option<IpAddr>) {
        self.rates.lock().add(
            caller, address, /* requests */ 1, /* written_bytes */ 0,
        );
    }

    pub fn count_written(&self, caller: &Caller, address: Option<IpAddr>, bytes: usize) {
        self.rates
            .lock()
            .add(caller, address, /* requests */ 0, bytes as u64);
    }

    /// Call once per second.
    pub fn end_second(&self) {
        self.rates.lock().end_second();
    }

    /// The busiest clients. Their requests and bytes are totals over [`RATE_SECONDS`], for [`merge`].
    pub fn totals(&self) -> Vec<ClientLoad> {
        let mut loads = self.rates.lock().loads();
        loads.extend(self.watches.lock().loads());
        busiest(loads, MAX_ROWS)
    }
}

/// Turns the [`Clients::totals`] of all nodes into the rates of the `limit` busiest clients.
pub fn merge(totals: Vec<ClientLoad>, limit: usize) -> Vec<ClientLoad> {
    let mut loads = busiest(totals, limit);
    for load in &mut loads {
        load.requests = load.requests.div_ceil(RATE_SECONDS);
        load.written_bytes = load.written_bytes.div_ceil(RATE_SECONDS);
    }
    loads.sort_by_key(|load| Reverse(measures(load)));
    loads
}

fn measures(load: &ClientLoad) -> [u64; 3] {
    [load.requests, load.written_bytes, load.watches]
}

/// Adds up each client's entries, and keeps the `limit` highest by each measure. A client with idle
/// watches would be missing from a list by requests.
fn busiest(loads: Vec<ClientLoad>, limit: usize) -> Vec<ClientLoad> {
    let mut sums = BTreeMap::<_, ClientLoad>::new();
    for load in loads {
        let add = |sum: &mut ClientLoad| {
            sum.requests = sum.requests.saturating_add(load.requests);
            sum.written_bytes = sum.written_bytes.saturating_add(load.written_bytes);
            sum.watches = sum.watches.saturating_add(load.watches);
        };
        let client = (load.user.clone(), load.address.clone());
        sums.entry(client).and_modify(add).or_insert(load);
    }
    let sums = Vec::from_iter(sums.into_values());
    let mut kept = BTreeSet::new();
    for measure in 0..3 {
        let value = |index: &usize| measures(&sums[*index])[measure];
        let mut ranked = Vec::from_iter((0..sums.len()).filter(|index| value(index) > 0));
        ranked.sort_by_key(|index| Reverse(value(index)));
        kept.extend(ranked.into_iter().take(limit));
    }
    kept.into_iter().map(|index| sums[index].clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_are_summed_and_the_leader_of_each_measure_is_kept() {
        let load = |user: &str, [requests, written_bytes, watches]: [u64; 3]| ClientLoad {
            user: Some(user.to_string()),
            requests,
            written_bytes,
            watches,
            ..ClientLoad::default()
        };
        let totals = vec![
            load("poller", [30, 0, 0]),
            load("quiet", [40, 5, 1]),
            load("watcher", [0, 0, 500]),
            load("writer", [1, 5_000, 0]),
            load("poller", [20, 0, 0]),
        ];
        let expected = [
            load("poller", [10, 0, 0]),
            load("writer", [1, 1_000, 0]),
            load("watcher", [0, 0, 500]),
        ];
        assert_eq!(merge(totals, 1), expected);
    }
}

//! Counts requests and written bytes by client, for the last few seconds and in bounded memory.

use super::Client;
use raftwerk_node::access::Caller;
use raftwerk_wire::top::{ClientLoad, RATE_SECONDS};
use std::borrow::Borrow;
use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;

/// The users that are counted in one second, and the addresses. At this number, the less busy half
/// is forgotten.
const MAX_CLIENTS: usize = 1_024;

/// For that choice, this many written bytes count as one request.
const BYTES_PER_REQUEST: u64 = 1 << 10;

#[derive(Default)]
pub struct Rates {
    current: Second,
    /// The last [`RATE_SECONDS`] whole seconds, newest first.
    past: VecDeque<Second>,
}

/// Users and addresses are separate, so that a lookup allocates nothing, and many addresses cannot
/// displace a user.
#[derive(Default)]
struct Second {
    users: BTreeMap<Arc<str>, Counts>,
    addresses: BTreeMap<IpAddr, Counts>,
}

#[derive(Clone, Copy)]
struct Counts {
    requests: u64,
    written_bytes: u64,
}

impl Counts {
    fn weight(&self) -> u64 {
        self.requests + self.written_bytes / BYTES_PER_REQUEST
    }
}

impl Rates {
    pub fn add(
        &mut self,
        caller: &Caller,
        address: Option<IpAddr>,
        requests: u64,
        written_bytes: u64,
    ) {
        let counts = Counts {
            requests,
            written_bytes,
        };
        let second = &mut self.current;
        match (caller, address) {
            (Caller::User(name, ..), _) => add(&mut second.users, name.as_str(), Arc::from, counts),
            (_, Some(address)) => add(&mut second.addresses, &address, |address| *address, counts),
            (_, None) => {}
        }
    }

    pub fn end_second(&mut self) {
        self.past.push_front(std::mem::take(&mut self.current));
        self.past.truncate(RATE_SECONDS as usize);
    }

    /// One entry for each client and past second.
    pub fn loads(&self) -> Vec<ClientLoad> {
        let all = self.past.iter().flat_map(|second| {
            let users = second.users.iter();
            let addresses = second.addresses.iter();
            let users = users.map(|(name, counts)| (Client::User(Arc::clone(name)), counts));
            users.chain(addresses.map(|(address, counts)| (Client::Address(*address), counts)))
        });
        let loads = all.filter_map(|(client, counts)| {
            Some(ClientLoad {
                requests: counts.requests,
                written_bytes: counts.written_bytes,
                ..client.load()?
            })
        });
        loads.collect()
    }
}

fn add<'a, K: Ord + Borrow<Q>, Q: Ord + ?Sized>(
    table: &mut BTreeMap<K, Counts>,
    client: &'a Q,
    to_owned: impl FnOnce(&'a Q) -> K,
    more: Counts,
) {
    if let Some(counts) = table.get_mut(client) {
        counts.requests += more.requests;
        counts.written_bytes += more.written_bytes;
        return;
    }
    if table.len() == MAX_CLIENTS {
        let mut weights = Vec::from_iter(table.values().map(Counts::weight));
        let (_, median, _) = weights.select_nth_unstable(MAX_CLIENTS / 2);
        table.retain(|_, counts| counts.weight() > *median);
    }
    table.insert(to_owned(client), more);
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;

    #[test]
    fn busy_client_is_counted_among_many_and_then_expires() {
        let mut rates = Rates::default();
        let mut request = |address: u32| {
            rates.add(
                &Caller::Anonymous,
                Some(Ipv4Addr::from(address).into()),
                1,
                0,
            );
        };
        for number in 1..=100_000 {
            request(number);
            if number > 50_000 && number % 10 == 0 {
                request(0);
            }
        }
        rates.end_second();
        let loads = rates.loads();
        assert!(loads.len() <= MAX_CLIENTS);
        assert_eq!(loads[0].name(), "0.0.0.0");
        assert!((4_999..=5_000).contains(&loads[0].requests));
        (0..RATE_SECONDS).for_each(|_| rates.end_second());
        assert_eq!(rates.loads(), []);
    }
}

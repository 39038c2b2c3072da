//! Logs failed logins, and each user's first login from an address. Both have a bounded rate.

use super::{Fields, Line, TARGET, admit, quoted};
use parking_lot::Mutex;
use raftwerk_net::rejections::RejectionLog;
use raftwerk_node::access::{Access, Caller};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::{Duration, Instant};
use tracing::warn;

/// The name with which the console's sign-out page replaces the browser's cached password.
const SIGNED_OUT: &str = "(signed out)";

/// The most addresses that are logged for one user in a [`PERIOD`]. It is per user, so that one
/// user cannot hide another's login.
const MAX_ADDRESSES: usize = 1_024;
const PERIOD: Duration = Duration::from_hours(1);

/// The logins that have been logged.
#[derive(Default)]
pub(crate) struct Logins {
    failures: Mutex<RejectionLog>,
    known: Mutex<BTreeMap<String, Addresses>>,
}

/// The addresses from which a user has logged in.
struct Addresses {
    /// The revision at which the user's password was set. With a new one, the list starts over.
    since: u64,
    started: Instant,
    logged: BTreeSet<IpAddr>,
}

impl Logins {
    pub fn record_failure(&self, access: &Access, name: &str, from: IpAddr) {
        if let Some(line) = self.failure(access, name, from) {
            warn!(target: TARGET, fields = line.fields, "{}", line.message);
        }
    }

    /// Every request with a password or a certificate calls this, so a known address costs only a
    /// lookup.
    pub fn record_success(&self, access: &Access, caller: &Caller, from: Option<IpAddr>) {
        if let (Caller::User(name, since, _), Some(from)) = (caller, from)
            && let Some(line) = self.success(access, name, *since, from, Instant::now)
        {
            line.log();
        }
    }

    fn failure(&self, access: &Access, name: &str, from: IpAddr) -> Option<Line> {
        // People type their password into the name field.
        let user = access.users.contains_key(name).then_some(name);
        if user.is_none() && name == SIGNED_OUT {
            return None;
        }
        let note = admit(&self.failures, from, &describe(user))?;
        Some(line(user, from, "failed", &note))
    }

    fn success(
        &self,
        access: &Access,
        name: &str,
        since: u64,
        from: IpAddr,
        now: impl Fn() -> Instant,
    ) -> Option<Line> {
        let mut known = self.known.lock();
        let is_current = match known.get(name) {
            Some(user) if user.since < since => false,
            Some(user) if user.logged.contains(&from) => return None,
            Some(user) if user.logged.len() < MAX_ADDRESSES => true,
            Some(user) if now() < user.started + PERIOD => return None,
            Some(_) | None => false,
        };
        if !is_current {
            // Forget deleted users, once there are certainly some.
            if known.len() > access.users.len() {
                known.retain(|name, _| access.users.contains_key(name));
            }
            let addresses = Addresses {
                since,
                started: now(),
                logged: BTreeSet::new(),
            };
            known.insert(name.to_string(), addresses);
        }
        let logged = &mut known.get_mut(name)?.logged;
        logged.insert(from);
        let note = match logged.len() {
            MAX_ADDRESSES => "; this user's further addresses are not logged for up to an hour",
            _ => "",
        };
        Some(line(Some(name), from, "ok", note))
    }
}

fn describe(user: Option<&str>) -> String {
    user.map_or("an unknown user".to_string(), |name| {
        format!("user {}", quoted(name))
    })
}

fn line(user: Option<&str>, address: IpAddr, result: &'static str, note: &str) -> Line {
    let fields = Fields {
        user,
        address,
        key: None,
        keys: Vec::new(),
        range: None,
        revision: None,
        result,
    };
    Line {
        message: format!(
            "audit: {} at {address}: log in: {result}{note}",
            describe(user)
        ),
        fields: fields.json(),
        // It is logged only once.
        is_reserved: result == "ok",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_node::access::Change;
    use std::net::Ipv4Addr;

    #[test]
    fn first_login_is_logged_per_user_address_and_password() {
        let logins = Logins::default();
        let mut access = Access::default();
        for name in ["ada", "bob"] {
            access.change(Change::AddUser(name.into(), None)).unwrap();
        }
        let start = Instant::now();
        let log_in = |name, since, address: usize, elapsed| {
            let from = Ipv4Addr::from_bits(address as u32).into();
            let line = logins.success(&access, name, since, from, || start + elapsed);
            line.map(|line| line.message)
        };
        let is_logged =
            |name, since, address| log_in(name, since, address, Duration::ZERO).is_some();
        let first = log_in("ada", 1, 0, Duration::ZERO);
        assert_eq!(
            first.unwrap(),
            r#"audit: user "ada" at 0.0.0.0: log in: ok"#
        );
        assert!(!is_logged("ada", 1, 0));
        assert!(is_logged("ada", 2, 0));

        let logged =
            (1..2 * MAX_ADDRESSES).filter_map(|address| log_in("ada", 2, address, Duration::ZERO));
        let logged = Vec::from_iter(logged);
        assert_eq!(logged.len(), MAX_ADDRESSES - 1);
        assert!(logged.last().unwrap().ends_with("for up to an hour"));
        assert!(is_logged("bob", 1, MAX_ADDRESSES));
        assert!(log_in("ada", 2, MAX_ADDRESSES, PERIOD).is_some());
    }

    #[test]
    fn failed_login_names_only_a_user_that_exists() {
        let mut access = Access::default();
        access.change(Change::AddUser("ada".into(), None)).unwrap();
        let logins = Logins::default();
        let line = |name| {
            logins
                .failure(&access, name, [192, 0, 2, 1].into())
                .map(|line| line.message)
        };
        assert_eq!(line(SIGNED_OUT), None);
        assert_eq!(
            line("hunter2").unwrap(),
            "audit: an unknown user at 192.0.2.1: log in: failed"
        );
        assert_eq!(line("hunter3"), None);
        assert_eq!(
            line("ada").unwrap(),
            r#"audit: user "ada" at 192.0.2.1: log in: failed; earlier attempts not logged: 1"#
        );
        assert_eq!(line("ada"), None);
    }
}

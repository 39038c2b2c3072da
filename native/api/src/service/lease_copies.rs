//! Renews and revokes *shared* leases. When leased keys migrate to another group, that group gets a
//! copy of the lease, so one lease can have copies in several groups.
//!
//! The *lease log* (`raftwerk_kv::LeaseLog`) is a table in the store of `main` that records the
//! renewals and the end of each shared lease. It decides whether the lease is alive. A request
//! visits the copies only to check permissions, and to delete their keys before the response.
//!
//! A lease that has lost a copy cannot be renewed. Its other copies expire by TTL, because its
//! holder may rely on their keys until then.
//!
//! A user without the `root` role needs permission for the keys of every copy, so each copy's
//! leader has to respond. A `LeaseTicket` orders attachments and revocations across groups.
//!
//! If a migration interferes, these functions fail with `old_map`, and the service retries.
//!
//! | file        | content                                                        |
//! |-------------|----------------------------------------------------------------|
//! | `search`    | finds the copies of a lease                                    |
//! | `renew`     | renews a shared lease                                          |
//! | `revoke`    | revokes a lease, and deletes its copies                        |
//! | `tickets`   | orders attaching a key with concurrent changes by other users  |
//! | `lease_log` | records renewals and revocations in `main`                     |

mod lease_log;
mod renew;
mod revoke;
mod search;
mod tickets;

pub use revoke::Revoked;

use super::group::RequestContext;
use raftwerk_core::Payload;
use raftwerk_kv::{Command, LeaseStep, Request, SharedLease};
use raftwerk_node::access::Caller;

/// The context of an internal step that runs with the caller's permissions instead of the node's.
fn as_user(caller: &Caller) -> RequestContext<'_> {
    RequestContext {
        caller,
        ..RequestContext::NODE
    }
}

/// The Raft log entry that applies `step` to one shared lease.
fn shared_lease_entry(step: LeaseStep, lease: SharedLease) -> Payload {
    let leases = vec![lease];
    Request::from(Command::SharedLeases { step, leases })
        .encode()
        .into()
}

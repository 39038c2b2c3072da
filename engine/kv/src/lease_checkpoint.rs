//! Lease checkpoints: how a leader tells followers about renewals and remaining TTLs.
//!
//! Checkpoints are for the hosts, which track TTLs; the store has no clock. Each is encoded as a
//! revocation in a session that cannot exist, so every version of the store ignores it and no new
//! request format is needed. A client cannot forge a checkpoint: that takes a revocation with at
//! least two lease IDs, and a client's revocation has only one.

use crate::command::{Command, Request};

/// No session has this ID, because IDs are log indexes or hashes below 2^52.
const NO_SESSION: u64 = u64::MAX;

/// The first number of the payload is the checkpoint type.
const RENEWED: i64 = 1;
const REMAINING_TTLS: i64 = 2;

/// A log entry that tells followers about lease deadlines. The leader does not log each renewal, so
/// a follower that takes over needs checkpoints to know which leases may have been renewed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaseCheckpoint {
    /// From now on, the leader may renew these leases without logging it.
    Renewed(Vec<i64>),
    /// Remaining TTLs. The leader logs another checkpoint before it renews these leases again.
    RemainingTtls {
        /// The leader's applied index when it measured the TTLs. They do not apply to a lease that
        /// is granted later with the same ID.
        applied: u64,
        /// Lease IDs with their remaining microseconds.
        times: Vec<(i64, u64)>,
    },
}

impl LeaseCheckpoint {
    /// The bytes of a log entry.
    pub fn encode(&self) -> Vec<u8> {
        // Older members must be able to skip a checkpoint, so it is disguised as a revocation in a
        // session that does not exist, which every store rejects. The list of "lease IDs" holds the
        // checkpoint type, the applied index (0 if unused), and then the data.
        let leases = match self {
            LeaseCheckpoint::Renewed(leases) => [&[RENEWED, 0], &leases[..]].concat(),
            LeaseCheckpoint::RemainingTtls { applied, times } => {
                let mut numbers = vec![REMAINING_TTLS, applied.cast_signed()];
                for (lease, remaining) in times {
                    numbers.extend([*lease, remaining.cast_signed()]);
                }
                numbers
            }
        };
        Request::tagged(NO_SESSION, 1, Command::RevokeLeases { leases }).encode()
    }

    /// Returns `None` if the entry is not a checkpoint.
    pub fn decode(entry: &[u8]) -> Option<LeaseCheckpoint> {
        match LeaseCheckpoint::payload(&Request::decode(entry).ok()?)? {
            [RENEWED, _unused_index, leases @ ..] => {
                Some(LeaseCheckpoint::Renewed(leases.to_vec()))
            }
            [REMAINING_TTLS, applied, times @ ..] => {
                let (pairs, _) = times.as_chunks();
                let times = pairs
                    .iter()
                    .map(|[lease, remaining]| (*lease, remaining.cast_unsigned()));
                Some(LeaseCheckpoint::RemainingTtls {
                    applied: applied.cast_unsigned(),
                    times: times.collect(),
                })
            }
            _ => None,
        }
    }

    /// The numbers that encode a checkpoint, or `None` if the request is not a checkpoint.
    #[must_use]
    pub fn payload(request: &Request) -> Option<&[i64]> {
        match &request.command {
            Command::RevokeLeases { leases } if request.session?.session == NO_SESSION => {
                Some(leases)
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{CommandResult, Store, TRANSACTION_VERSION};

    #[test]
    fn checkpoint_round_trips_and_changes_no_lease() {
        let mut store = Store::new();
        // The lease ID equals the type code that starts a checkpoint's list. If the store executed
        // the checkpoint as a revocation, this lease would be gone.
        let lease = RENEWED;
        let seconds = 5;
        let grant = Request::from(Command::GrantLease { lease, seconds });
        store.apply(1, 0, &grant.encode());
        let applied = 1;
        let times = vec![(lease, u64::MAX), (-7, 0)];
        let checkpoints = [
            LeaseCheckpoint::Renewed(Vec::new()),
            LeaseCheckpoint::Renewed(vec![lease, -7]),
            LeaseCheckpoint::RemainingTtls { applied, times },
        ];
        for (checkpoint, index) in checkpoints.into_iter().zip(2..) {
            let entry = checkpoint.encode();
            assert_eq!(Request::version_of(&entry), TRANSACTION_VERSION);
            assert_eq!(store.apply(index, 0, &entry), CommandResult::UnknownSession);
            assert!(store.lease(lease).is_some());
            assert_eq!(LeaseCheckpoint::decode(&entry), Some(checkpoint));
        }
    }

    #[test]
    fn revocation_is_not_a_checkpoint() {
        // A checkpoint has the session `NO_SESSION` and at least two numbers. A client could send
        // that session ID, but it can revoke only one lease at a time.
        let too_short = (NO_SESSION, vec![RENEWED]);
        let in_real_session = (5, vec![RENEWED, 0]);
        for (session, leases) in [too_short, in_real_session] {
            let revoke = Request::tagged(session, 1, Command::RevokeLeases { leases });
            assert_eq!(LeaseCheckpoint::decode(&revoke.encode()), None);
        }
    }
}

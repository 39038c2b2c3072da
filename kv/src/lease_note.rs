//! What a leader tells the other members, through the log, about the time of leases.
//!
//! A note is for the hosts, which count that time; the store has no clock. So it is a request that
//! no version of the store executes: a revocation in a session that cannot exist. Members of older
//! versions pass over it and keep the same state, which is why it needs no format of its own. No
//! client can forge one, since a client revokes one lease at a time.

use crate::command::{Command, Request};

/// The id of a session is the index of an entry, and no log gets this far.
const NO_SESSION: u64 = u64::MAX;

/// The first number of a note.
const RENEWED: i64 = 1;
const TIMES_LEFT: i64 = 2;

/// See the module.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaseNote {
    /// From here on the leader renews these leases without telling the others.
    Renewed(Vec<i64>),
    /// The leader renews these leases no more without another note.
    TimesLeft {
        /// The entry that the leader had applied. A later grant of the same id is another lease.
        applied: u64,
        /// Each lease, with the microseconds that it has left.
        times: Vec<(i64, u64)>,
    },
}

impl LeaseNote {
    /// The bytes of a log entry.
    pub fn encode(&self) -> Vec<u8> {
        let leases = match self {
            LeaseNote::Renewed(leases) => [&[RENEWED, 0], &leases[..]].concat(),
            LeaseNote::TimesLeft { applied, times } => {
                let mut numbers = vec![TIMES_LEFT, applied.cast_signed()];
                for (lease, left) in times {
                    numbers.extend([*lease, left.cast_signed()]);
                }
                numbers
            }
        };
        Request::tagged(NO_SESSION, 1, Command::RevokeLeases { leases }).encode()
    }

    /// The note in a log entry, if it is one.
    pub fn decode(entry: &[u8]) -> Option<LeaseNote> {
        match LeaseNote::numbers(&Request::decode(entry).ok()?)? {
            [RENEWED, _, leases @ ..] => Some(LeaseNote::Renewed(leases.to_vec())),
            [TIMES_LEFT, applied, times @ ..] => {
                let times = times.as_chunks().0.iter();
                let times = times.map(|[lease, left]| (*lease, left.cast_unsigned()));
                Some(LeaseNote::TimesLeft {
                    applied: applied.cast_unsigned(),
                    times: times.collect(),
                })
            }
            _ => None,
        }
    }

    /// The content of a request that is a note.
    pub(crate) fn numbers(request: &Request) -> Option<&[i64]> {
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
    use crate::{Answer, Store, TRANSACTION_VERSION};

    #[test]
    fn a_note_is_read_again_and_changes_no_lease() {
        let mut store = Store::new();
        let (lease, seconds) = (RENEWED, 5);
        let grant = Request::from(Command::GrantLease { lease, seconds });
        store.apply(1, 0, &grant.encode());
        let (applied, times) = (1, vec![(lease, u64::MAX), (-7, 0)]);
        let notes = [
            LeaseNote::Renewed(Vec::new()),
            LeaseNote::Renewed(vec![lease, -7]),
            LeaseNote::TimesLeft { applied, times },
        ];
        for (note, index) in notes.into_iter().zip(2..) {
            let entry = note.encode();
            assert_eq!(Request::version_of(&entry), TRANSACTION_VERSION);
            assert_eq!(store.apply(index, 0, &entry), Answer::UnknownSession);
            assert!(store.lease(lease).is_some());
            assert_eq!(LeaseNote::decode(&entry), Some(note));
        }
    }

    #[test]
    fn a_revocation_is_no_note() {
        for (session, leases) in [(NO_SESSION, vec![RENEWED]), (5, vec![RENEWED, 0])] {
            let revoke = Request::tagged(session, 1, Command::RevokeLeases { leases });
            assert_eq!(LeaseNote::decode(&revoke.encode()), None);
        }
    }
}

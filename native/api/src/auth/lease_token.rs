//! The scope of a lease token, which keeps a lease's work running after its user's password has
//! changed.
//!
//! A store cannot tell a lease from a later one with the same ID. So only the grant of a random ID, which never
//! recurs, returns a token that can read or delete anything. The user's current permissions always apply, too.

use raftwerk_kv::KeyValue;

/// The scope of a lease token, with the lease's ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeaseToken {
    /// Renews the lease, as an open keep-alive stream could.
    Renewal(i64),
    /// Also inspects and revokes the lease. In a lock or election, it can read and delete the
    /// lease's own key (its contender key), and list the other contenders without their values.
    Holder(i64),
}

impl LeaseToken {
    pub fn lease(self) -> i64 {
        let (LeaseToken::Renewal(lease) | LeaseToken::Holder(lease)) = self;
        lease
    }

    /// Whether the token may read this key's value.
    pub fn may_read(self, item: &KeyValue) -> bool {
        item.lease == self.lease()
    }
}

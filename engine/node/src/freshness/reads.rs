//! Decides when a read needs current users and roles, and how a node gets them.
//!
//! Users are stored in `main`, so a read of a range proves nothing about them. While authentication may be
//! enabled, a read of `main` follows it. It comes second, so that a user never gets a value that was written
//! after losing the permission.
//!
//! A node that lags in `main` may not know that authentication is enabled. It learns that from a notice in
//! the range's own log ([`Settings::authentication_notice`]), which every linearizable read includes.

use crate::access::Caller;
use crate::settings::Settings;
use raftwerk_core::ReadPath;
use raftwerk_kv::{Command, Request};
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::ranges::MAIN_GROUP;

/// What a node knows about whether authentication is enabled.
#[derive(Clone, Copy, Debug, Default)]
pub struct KnownSettings {
    /// The settings revision that the node has applied.
    pub applied: u64,
    /// The newest revision at which authentication is known to be enabled, or 0.
    pub enabled: u64,
    /// A range has installed a snapshot, and `main` has not been read since. The snapshot may have
    /// skipped the log entry (the notice) that tells the range that authentication is enabled.
    pub may_have_missed_notice: bool,
}

/// A read that a replica has served, and whose permissions have yet to be checked.
#[derive(Clone, Copy, Debug)]
pub struct ServedRead<'a> {
    /// Who has sent it.
    pub caller: &'a Caller,
    /// The group that was read.
    pub group: GroupId,
    /// `None` for a stale read, which may use stale permissions.
    pub path: Option<ReadPath>,
    /// Another step of the same request reads `main` anyway, for example at the node that forwarded
    /// it.
    pub is_confirmed_elsewhere: bool,
}

impl KnownSettings {
    /// Whether authentication is enabled in the applied settings, or in newer ones.
    #[must_use]
    pub fn may_require_auth(self) -> bool {
        // Both fields are settings revisions. `enabled` is the newest that is known to enable
        // authentication, so an applied revision above it has disabled authentication again.
        let was_ever_enabled = self.enabled > 0;
        was_ever_enabled && self.applied <= self.enabled
    }

    /// Whether this node must read `main`, which stores the users, before it lets `caller` change
    /// `group`. That is needed for an anonymous caller if authentication may be enabled, because
    /// this node's settings may lag and still allow the change.
    #[must_use]
    pub fn must_confirm_change(self, caller: &Caller, group: GroupId) -> bool {
        let may_have_missed_notice = self.may_have_missed_notice && group != MAIN_GROUP;
        caller.is_anonymous() && (self.may_require_auth() || may_have_missed_notice)
    }

    /// How to read `main`, which stores the users and roles, after a range has served `read`. That
    /// second read brings this node's settings up to date before the caller's permissions are
    /// checked. Returns `None` if it is not needed.
    #[must_use]
    pub fn settings_read(self, read: ServedRead) -> Option<ReadPath> {
        // A stale read (no path) may use stale settings, and a read of `main` has just updated
        // them.
        let path = read.path.filter(|_| read.group != MAIN_GROUP)?;
        let may_be_enabled = self.may_require_auth() || self.may_have_missed_notice;
        if !may_be_enabled || *read.caller == Caller::Supervisor {
            return None;
        }
        // A quorum read must work without a leader, so `main` is read by quorum too.
        if path == ReadPath::Quorum {
            return Some(ReadPath::Quorum);
        }
        (!read.is_confirmed_elsewhere).then_some(ReadPath::Follower)
    }
}

/// Whether the caller's permissions differ between two versions of the settings. If so, a read that
/// another node has served may have been authorized with outdated permissions, and is repeated.
#[must_use]
pub fn permissions_changed(caller: &Caller, before: &Settings, now: &Settings) -> bool {
    before.revision != now.revision
        && before.access.permissions(caller) != now.access.permissions(caller)
}

/// If a log entry writes settings with authentication enabled, returns the revision that those
/// settings get. The entry may be the change in `main`, or a notice of it in the log of a range.
#[must_use]
pub fn enabling_revision(entry: &[u8]) -> Option<u64> {
    if Request::sets_settings(entry)
        && let Command::SetSettings { expect, value } = Request::decode(entry).ok()?.command
        && Settings::enable_authentication(&value)
    {
        // The command replaces the settings of revision `expect`.
        return Some(expect.saturating_add(1));
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Authentication is enabled at settings revision 5, but this node has applied only 4. It must
    /// read `main` first if a range's log told it so, or if a snapshot may have hidden that notice.
    #[test]
    fn a_notice_or_a_snapshot_makes_a_lagging_node_read_main() {
        let mut settings = Settings {
            revision: 5,
            ..Settings::default()
        };
        settings.access.enabled = true;
        let notice = Request::from(settings.authentication_notice().unwrap()).encode();
        let lagging = KnownSettings {
            applied: 4,
            ..KnownSettings::default()
        };
        let notified = KnownSettings {
            enabled: enabling_revision(&notice).unwrap(),
            ..lagging
        };
        let restored = KnownSettings {
            may_have_missed_notice: true,
            ..lagging
        };
        let disabled_again = KnownSettings {
            applied: 6,
            ..notified
        };
        let read = ServedRead {
            caller: &Caller::Anonymous,
            group: GroupId(1),
            path: Some(ReadPath::Leader),
            is_confirmed_elsewhere: false,
        };
        // A node that is merely `lagging` has no sign of authentication, and `disabled_again` has
        // applied settings that are newer than the notice. Only the other two must read `main`,
        // which they do with ReadIndex (`Follower`).
        let follower = Some(ReadPath::Follower);
        assert_eq!(
            [lagging, notified, restored, disabled_again].map(|known| known.settings_read(read)),
            [None, follower, follower, None]
        );
        assert_eq!(
            [lagging, notified, restored, disabled_again]
                .map(|known| known.must_confirm_change(read.caller, read.group)),
            [false, true, true, false]
        );
    }
}

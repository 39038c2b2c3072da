//! Chooses the revision at which a restored or recovered store continues.
//!
//! It must exceed every revision that clients have seen, even if the same backup is restored twice. A
//! fixed increment cannot ensure that, so it comes from a clock that runs faster than a store's revision.
//! A cluster that is restored ahead of that clock records its *lead*, and passes it on to all its backups.

use super::BackupHeader;
use std::time::{Duration, SystemTime};

/// Lua formats numbers with 14 digits, so its etcd clients round revisions of this size.
const ROUNDED_BY_LUA: u64 = 100_000_000_000_000;

/// 2025-01-01 in Unix time.
const EPOCH: Duration = Duration::from_hours(482136);

/// 2026-12-01 in Unix time. It stands in for the creation time, which an etcd snapshot does not record.
const ETCD_CREATED: u64 = 1_796_083_200;

/// For an etcd snapshot, the distance by which its revision is ahead of the clock is rounded up to
/// a multiple of this, so that different snapshots of one cluster give the same result.
const ETCD_LEAD_STEP: u64 = 1 << 38;

/// If the clock is behind the store, the revision is raised by this much instead, as etcd
/// recommends.
pub const LOST_REVISIONS: u64 = 1_000_000_000;

/// Converts the time to a revision. A restored store continues at that revision, which is above all
/// that clients have seen, because the clock runs faster than a store's revision. The later variant
/// gives the higher revisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RevisionClock {
    /// 100,000 per second since 2025. Lua clients round revisions of 10^14 or more, which this
    /// clock does not reach until 2056.
    LuaSafe,
    /// Microseconds since 1970, as version 0.1 used.
    UnixMicros,
}

impl RevisionClock {
    /// The clock for a cluster whose highest revision in any group is `revision`. Key migration can
    /// carry that revision into every other group.
    #[must_use]
    pub fn covering(revision: u64) -> RevisionClock {
        match revision {
            ..ROUNDED_BY_LUA => RevisionClock::LuaSafe,
            _ => RevisionClock::UnixMicros,
        }
    }

    /// The clock for restoring a backup. A backup from version 0.1 gets `UnixMicros`, that
    /// version's clock. Version 0.1 may have restored it before, and the revision must not go back.
    #[must_use]
    pub fn for_backup(backup: &BackupHeader) -> RevisionClock {
        match backup.version.starts_with("0.1.") {
            true => RevisionClock::UnixMicros,
            false => RevisionClock::covering(backup.highest_revision()),
        }
    }

    /// The revision at which a store continues if it may have lost everything after `revision`. It
    /// is taken from this clock, so that it exceeds the lost revisions too. `lead` is how far the
    /// cluster's revision was ahead of the clock.
    #[must_use]
    pub fn after_loss(self, revision: u64, lead: u64) -> u64 {
        above(revision, self.now().saturating_add(lead))
    }

    /// The current reading.
    #[must_use]
    pub fn now(self) -> u64 {
        self.reading(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default())
    }

    /// The revision at which a store continues if it is restored from `backup` at Unix time `now`.
    /// The result is above `highest`, the highest revision that clients are known to have seen.
    #[must_use]
    pub fn after_restore(self, backup: &BackupHeader, highest: u64, now: Duration) -> u64 {
        above(
            highest,
            self.reading(now).saturating_add(self.lead_of(backup)),
        )
    }

    /// How far the backed-up cluster's revision was ahead of this clock (its *lead*). A restore
    /// adds the lead to the clock, so that a later restore still gets a higher revision.
    ///
    /// For example, a backup at revision 900 that was created when the clock read 600 has a lead of
    /// 300. It is restored at revision 1000 when the clock reads 700. The header records a lead
    /// too, and the result is never below that.
    #[must_use]
    pub fn lead_of(self, backup: &BackupHeader) -> u64 {
        // The lead that the cluster had, if the backup was created at this Unix time.
        let lead_at = |time| {
            backup
                .highest_revision()
                .saturating_sub(self.reading(Duration::from_secs(time)))
        };
        let has_creation_time = backup.created != 0;
        let is_etcd_snapshot = !has_creation_time && backup.version.is_empty();
        if is_etcd_snapshot {
            // Assume a fixed creation time, and round the lead up, so that different snapshots of
            // one cluster get the same lead.
            return lead_at(ETCD_CREATED)
                .div_ceil(ETCD_LEAD_STEP)
                .saturating_mul(ETCD_LEAD_STEP)
                .max(backup.lead);
        }
        // `created` is rounded down to a whole second, so the lead that is computed from it may be
        // too large. It replaces the header's lead only if it would be larger even for a backup
        // that was created one second later.
        if has_creation_time && lead_at(backup.created.saturating_add(1)) > backup.lead {
            lead_at(backup.created)
        } else {
            backup.lead
        }
    }

    fn reading(self, time: Duration) -> u64 {
        let reading = match self {
            RevisionClock::LuaSafe => time.saturating_sub(EPOCH).as_micros() / 10,
            RevisionClock::UnixMicros => time.as_micros(),
        };
        u64::try_from(reading).unwrap_or(u64::MAX)
    }
}

/// Returns the clock's `reading`, or `revision` plus a safety margin if the clock is behind.
fn above(revision: u64, reading: u64) -> u64 {
    if reading > revision {
        reading
    } else {
        revision.saturating_add(LOST_REVISIONS)
    }
}

impl BackupHeader {
    /// The highest revision in the backup, including its ranges.
    #[must_use]
    pub fn highest_revision(&self) -> u64 {
        let ranges = self.ranges.iter().map(|range| range.revision);
        ranges.fold(self.revision, u64::max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::SavedRange;

    const NOW: Duration = Duration::from_hours(500000);

    /// The revision at which a store that was saved at `revision` continues, if it is restored at
    /// the Unix time `now`.
    fn restored_revision(revision: u64, now: Duration) -> u64 {
        RevisionClock::covering(revision).after_restore(&BackupHeader::default(), revision, now)
    }

    #[test]
    fn repeated_restores_increase_and_stay_exact_in_lua() {
        let after = |seconds| restored_revision(7, NOW + Duration::from_secs(seconds));
        assert_eq!(after(1) - after(0), 100_000);
        // Even 29 years later, the revision is small enough that Lua clients do not round it.
        assert!(after(29 * 365 * 86_400) < ROUNDED_BY_LUA);
        // A store that is ahead of the clock is advanced by a fixed amount instead.
        for ahead in [after(1), 1 << 60] {
            assert_eq!(restored_revision(ahead, NOW), ahead + LOST_REVISIONS);
        }
    }

    /// Restoring the same backup a second later must give a higher revision, even if the backup's
    /// revision is ahead of the clock.
    #[test]
    fn repeated_restores_increase_when_backup_is_ahead_of_clock() {
        let just_ahead = restored_revision(7, NOW) + 1_000_000;
        // A creation time of 0 means that it is unknown, as in an etcd snapshot.
        for created in [0, NOW.as_secs() - 1] {
            for revision in [7, just_ahead, ROUNDED_BY_LUA / 2, 1 << 60] {
                let header = BackupHeader {
                    revision,
                    created,
                    ..BackupHeader::default()
                };
                let after = |seconds| {
                    RevisionClock::for_backup(&header).after_restore(
                        &header,
                        revision,
                        NOW + Duration::from_secs(seconds),
                    )
                };
                assert!(after(0) > revision);
                // The clock advances by at least 100,000 per second.
                assert!((0..20).all(|second| after(second + 1) >= after(second) + 100_000));
                // A revision that Lua clients can represent exactly stays that small.
                assert_eq!(after(0) < ROUNDED_BY_LUA, revision < ROUNDED_BY_LUA);
            }
        }
    }

    /// Each restore continues above the previous one, whichever of a cluster's backups it uses.
    #[test]
    fn backups_ahead_of_clock_restore_in_any_order() {
        const DAY: u64 = 86_400;
        let clock = RevisionClock::LuaSafe;
        // The cluster is three days ahead of a clock that advances by 100,000 per second.
        let lead = 100_000 * 3 * DAY;
        // The cluster adds a million revisions per day. Unlike an etcd snapshot, a native backup
        // records when it was created, and how far the cluster was ahead.
        let etcd = |day| BackupHeader {
            revision: clock.reading(NOW) + lead + day * 1_000_000,
            ..BackupHeader::default()
        };
        let native = |day| BackupHeader {
            created: NOW.as_secs() + day * DAY,
            lead,
            ..etcd(day)
        };
        // The day of each backup, in the order in which they are restored. By day 5, the clock has
        // overtaken the cluster.
        let days = [0, 1, 5, 0, 5, 1];
        for backups in [days.map(etcd), days.map(native)] {
            // Restore them on day 6, one second apart.
            let restores = backups.iter().zip(6 * DAY..).map(|(header, seconds)| {
                clock.after_restore(header, header.revision, NOW + Duration::from_secs(seconds))
            });
            assert!(restores.is_sorted_by(|previous, next| previous + 100_000 <= *next));
        }
    }

    #[test]
    fn restore_never_goes_below_older_versions_clock() {
        // A revision that version 0.1.0 could have chosen in a restore just before now.
        let earlier = NOW.as_micros() as u64 - 1;
        // Each case has the version that made the backup (empty for etcd), the revision of a range
        // in it, and whether the restore must use the clock of version 0.1.0.
        for (version, revision, uses_unix_micros) in [
            ("0.1.0", 7, true),
            ("0.4.0", earlier, true),
            ("0.4.0", 7, false),
            ("", 7, false),
        ] {
            let header = BackupHeader {
                version: version.into(),
                ranges: vec![SavedRange {
                    revision,
                    ..SavedRange::default()
                }],
                ..BackupHeader::default()
            };
            assert_eq!(
                RevisionClock::for_backup(&header).reading(NOW) > earlier,
                uses_unix_micros
            );
        }
    }
}

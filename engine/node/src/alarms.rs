//! Enforces the storage quota, etcd's alarms and the byte limits of prefixes.
//!
//! A write is checked before it is proposed, so concurrent writes may slightly exceed a limit.
//!
//! | Check | Made by | A rejection |
//! |---|---|---|
//! | Alarms, memory | The receiving node ([`check`]) | |
//! | The quota, without ranges | The receiving node | Raises an alarm, which stays until it is disarmed |
//! | The quota, with ranges | The group's leader ([`check_at_leader`]), or the receiving node if the leader runs 0.11.0 | Concerns only that group |
//! | Byte limits | The group's leader | Concerns only that prefix |

use crate::access::OverfullPrefixes;
use crate::settings::{Alarm, Settings};
use raftwerk_kv::{Command, ImportStep, Operation, Request, Store, Transaction};
use raftwerk_wire::client::Problem;
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::MAIN;

/// A node's storage and memory status.
#[derive(Clone, Copy, Debug, Default)]
pub struct SpaceStatus {
    /// With this write, the store would be larger than its quota.
    pub is_above_quota: bool,
    /// The node has reached its memory limit.
    pub is_memory_full: bool,
    /// The group's leader does not check the quota of a forwarded write.
    pub leader_skips_quota: bool,
}

/// Why a write is not proposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteRejection {
    /// An operator has raised [`Alarm::Corrupt`].
    Corrupt,
    /// The write adds data, and there is no space.
    NoSpace {
        /// This node must raise [`Alarm::NoSpace`], so that the others reject writes too.
        must_raise: bool,
    },
    /// The write adds data to a full group, in a cluster with ranges. See [`full_group`].
    GroupFull,
}

/// Checks an encoded write. Writes that add no data are allowed without space, because they may
/// free some.
///
/// # Errors
///
/// The write must not be proposed.
pub fn check(
    settings: &Settings,
    space: SpaceStatus,
    request: &[u8],
) -> Result<(), WriteRejection> {
    let is_raised = |wanted| settings.alarms.iter().any(|(_, alarm)| *alarm == wanted);
    if is_raised(Alarm::Corrupt) {
        return Err(WriteRejection::Corrupt);
    }
    let is_above_quota = space.is_above_quota && !has_ranges(settings);
    let is_full = is_raised(Alarm::NoSpace) || is_above_quota || space.is_memory_full;
    let needs_space = || Request::decode(request).is_ok_and(|request| adds_data(&request.command));
    if is_full && needs_space() {
        let must_raise = is_above_quota && !is_raised(Alarm::NoSpace);
        return Err(WriteRejection::NoSpace { must_raise });
    }
    // Otherwise the leader decides, because this node's replica may lag behind a compaction.
    if space.is_above_quota && space.leader_skips_quota && needs_space() {
        return Err(WriteRejection::GroupFull);
    }
    Ok(())
}

/// Checks an encoded write to a group that this node leads. `store` is the group's, and
/// `quota_bytes` this node's.
///
/// # Errors
///
/// The write must not be proposed.
pub fn check_at_leader(
    settings: &Settings,
    group: GroupId,
    store: &Store,
    quota_bytes: Option<u64>,
    request: &[u8],
) -> Result<OverfullPrefixes, Box<Problem>> {
    let exceeds = |quota| store.bytes() + request.len() as u64 > quota;
    let is_full = has_ranges(settings) && quota_bytes.is_some_and(exceeds);
    if !is_full && settings.access.byte_limits.is_empty() {
        return Ok(OverfullPrefixes::new());
    }
    let Ok(Request { session, command }) = Request::decode(request) else {
        return Ok(OverfullPrefixes::new());
    };
    // The retry of an executed write must get that write's result.
    if let Some(tag) = session
        && store
            .session(tag.session)
            .is_some_and(|session| tag.sequence <= session.last_sequence)
    {
        return Ok(OverfullPrefixes::new());
    }
    if is_full && adds_data(&command) {
        return Err(full_group(settings, group).into());
    }
    let checked = settings.access.check_bytes(&command, store);
    checked.map_err(|message| Problem::new(ErrorKind::OverLimit, message).into())
}

/// The error for a write to a group that has reached the quota, in a cluster with ranges.
#[must_use]
pub fn full_group(settings: &Settings, group: GroupId) -> Problem {
    let name = settings
        .ranges
        .group(group)
        .map_or(MAIN, |range| &range.name);
    let message = format!(
        "{name} has reached --quota-bytes. Nothing was done. Find its largest folders with \
         `raftwerk top`, delete keys, then run `raftwerk compact --range {name}`"
    );
    Problem::new(ErrorKind::NoSpace, message)
}

fn has_ranges(settings: &Settings) -> bool {
    !settings.ranges.ranges.is_empty()
}

fn adds_data(command: &Command) -> bool {
    match command {
        Command::Put { .. } | Command::GrantLease { .. } => true,
        Command::CompareAndSet { value, .. } => value.is_some(),
        Command::Transaction(transaction) => may_put(transaction),
        Command::Import { step, .. } => matches!(step, ImportStep::Add { .. }),
        _ => false,
    }
}

fn may_put(transaction: &Transaction) -> bool {
    let mut all = transaction.success.iter().chain(&transaction.failure);
    all.any(|operation| match operation {
        Operation::Put(_) => true,
        Operation::Transaction(inner) => may_put(inner),
        Operation::Range(_) | Operation::Delete { .. } => false,
    })
}

/// Keeps [`Alarm::NoSpace`] raised while this node's memory is full.
///
/// A replica must apply whatever its leader commits, so rejecting writes locally is not enough. An
/// alarm with another cause, or from an earlier run, is left to the operator.
#[derive(Clone, Debug, Default)]
pub struct MemoryAlarm {
    raised_by_us: bool,
}

/// A change to this node's alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AlarmChange {
    /// It adds the alarm to the settings.
    Raise,
    /// It removes the alarm, and then calls [`MemoryAlarm::disarmed`].
    Disarm,
}

impl MemoryAlarm {
    /// The change to make now, if any. A failed change is returned again.
    pub fn next_action(&mut self, is_memory_full: bool, is_raised: bool) -> Option<AlarmChange> {
        if is_memory_full && !is_raised {
            // Set before the outcome is known, because a failed change may still take effect.
            self.raised_by_us = true;
            return Some(AlarmChange::Raise);
        }
        (!is_memory_full && self.raised_by_us).then_some(AlarmChange::Disarm)
    }

    /// Call once the alarm is known to be removed.
    pub fn disarmed(&mut self) {
        self.raised_by_us = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_kv::{Keys, Put};
    use raftwerk_wire::ids::NodeId;
    use raftwerk_wire::ranges::KeyRange;

    /// A write with `operation` in the failure branch of a nested transaction.
    fn nested(operation: Operation) -> Vec<u8> {
        let in_failure_branch = |operation| Transaction {
            compares: Vec::new(),
            success: Vec::new(),
            failure: vec![operation],
        };
        let inner = Operation::Transaction(in_failure_branch(operation));
        let request = Request {
            session: None,
            command: Command::Transaction(in_failure_branch(inner)),
        };
        request.encode()
    }

    #[test]
    fn no_space_rejects_only_writes_that_add_data() {
        let put = nested(Operation::Put(Put {
            key: b"key"[..].into(),
            value: Some(b"value"[..].into()),
            lease: Some(0),
            previous: false,
        }));
        let delete = nested(Operation::Delete {
            keys: Keys::all(),
            previous: false,
        });
        let has_space = SpaceStatus::default();
        let above_quota = SpaceStatus {
            is_above_quota: true,
            ..has_space
        };
        let memory_full = SpaceStatus {
            is_memory_full: true,
            ..has_space
        };
        let rejection = |write: &[u8], alarm: Option<Alarm>, space| {
            let mut settings = Settings::default();
            let member = 2;
            settings
                .alarms
                .extend(alarm.map(|alarm| (NodeId(member), alarm)));
            check(&settings, space, write).err()
        };
        let no_space = Some(WriteRejection::NoSpace { must_raise: false });
        let no_space_and_raise = Some(WriteRejection::NoSpace { must_raise: true });
        for (alarm, space, put_rejection) in [
            (None, has_space, None),
            (None, above_quota, no_space_and_raise),
            (None, memory_full, no_space),
            (Some(Alarm::NoSpace), above_quota, no_space),
            (Some(Alarm::NoSpace), has_space, no_space),
        ] {
            assert_eq!(rejection(&put, alarm, space), put_rejection);
            assert_eq!(rejection(&delete, alarm, space), None);
        }
        for write in [&put, &delete] {
            assert_eq!(
                rejection(write, Some(Alarm::Corrupt), has_space),
                Some(WriteRejection::Corrupt)
            );
        }
    }

    #[test]
    fn with_ranges_the_leader_checks_the_quota_and_raises_no_alarm() {
        let put = Request::from(Command::put("key", "value")).encode();
        let delete = Request::from(Command::delete("key")).encode();
        let mut settings = Settings::default();
        let at_leader = |settings: &Settings, group, write: &[u8]| {
            check_at_leader(settings, GroupId(group), &Store::new(), Some(1), write)
        };
        assert!(at_leader(&settings, 0, &put).is_ok());
        settings.ranges.ranges.push(KeyRange {
            name: "logs".into(),
            group: GroupId(1),
            ..KeyRange::default()
        });
        let above_quota = SpaceStatus {
            is_above_quota: true,
            ..SpaceStatus::default()
        };
        assert_eq!(check(&settings, above_quota, &put), Ok(()));
        let with_old_leader = SpaceStatus {
            leader_skips_quota: true,
            ..above_quota
        };
        assert_eq!(
            check(&settings, with_old_leader, &put),
            Err(WriteRejection::GroupFull)
        );
        assert_eq!(check(&settings, with_old_leader, &delete), Ok(()));
        for (group, name) in [(0, "main "), (1, "logs ")] {
            assert!(
                at_leader(&settings, group, &put)
                    .unwrap_err()
                    .detail
                    .starts_with(name)
            );
            assert!(at_leader(&settings, group, &delete).is_ok());
        }
    }

    #[test]
    fn retry_of_an_executed_write_passes_a_byte_limit() {
        let mut store = Store::new();
        let put = |sequence| Request::tagged(1, sequence, Command::put("a/1", "value")).encode();
        store.apply(1, 0, &Request::from(Command::OpenSession).encode());
        store.apply(2, 0, &put(1));
        store.apply(3, 0, &Request::from(Command::delete("a/1")).encode());
        let mut settings = Settings::default();
        settings.access.byte_limits.insert("a/".into(), 0);
        let rejection =
            |sequence| check_at_leader(&settings, GroupId(0), &store, None, &put(sequence));
        assert!(rejection(1).is_ok());
        assert_eq!(rejection(2).unwrap_err().error_kind(), ErrorKind::OverLimit);
    }

    #[test]
    fn node_disarms_only_its_own_memory_alarm() {
        const MEMORY_FULL: bool = true;
        const MEMORY_FREE: bool = false;
        const RAISED: bool = true;
        const NOT_RAISED: bool = false;
        // Someone else has raised the alarm, so this node leaves it alone.
        let mut alarm = MemoryAlarm::default();
        assert_eq!(alarm.next_action(MEMORY_FULL, RAISED), None);
        assert_eq!(alarm.next_action(MEMORY_FREE, RAISED), None);
        // The memory fills up while no alarm is raised, so this node raises it.
        let raise = Some(AlarmChange::Raise);
        assert_eq!(alarm.next_action(MEMORY_FULL, NOT_RAISED), raise);
        // Memory is free again. The node disarms the alarm even before it sees the alarm raised,
        // and repeats that until it succeeds.
        let disarm = Some(AlarmChange::Disarm);
        assert_eq!(alarm.next_action(MEMORY_FREE, NOT_RAISED), disarm);
        assert_eq!(alarm.next_action(MEMORY_FREE, RAISED), disarm);
        alarm.disarmed();
        assert_eq!(alarm.next_action(MEMORY_FREE, RAISED), None);
    }
}

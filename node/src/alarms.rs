//! Which writes the quota and the alarms of etcd forbid, and when a node raises an alarm.
//!
//! The node that a client asks checks before it proposes, so concurrent writes may exceed the quota a
//! little. The alarm of the quota stays until an operator disarms it.

use crate::settings::{Alarm, Settings};
use raftwerk_kv::{Command, ImportStep, Operation, Request, Transaction};

/// What a node knows of its own space.
#[derive(Clone, Copy, Debug, Default)]
pub struct Space {
    /// With this write, the store would be larger than its quota.
    pub is_above_quota: bool,
    /// The node uses all the memory that it may.
    pub is_memory_full: bool,
}

/// Why a write is not proposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// An operator has raised [`Alarm::Corrupt`].
    Corrupt,
    /// The write adds data, and there is no space for them.
    NoSpace {
        /// This node has to raise [`Alarm::NoSpace`], so that all others refuse as well.
        must_raise: bool,
    },
}

/// Checks an encoded write. Without space, those that add no data are still allowed, since they make room.
///
/// # Errors
/// It must not be proposed.
pub fn check(settings: &Settings, space: Space, request: &[u8]) -> Result<(), Refusal> {
    let is_raised = |wanted| settings.alarms.iter().any(|(_, alarm)| *alarm == wanted);
    if is_raised(Alarm::Corrupt) {
        return Err(Refusal::Corrupt);
    }
    let is_full = is_raised(Alarm::NoSpace) || space.is_above_quota || space.is_memory_full;
    if is_full && Request::decode(request).is_ok_and(|request| adds_data(&request.command)) {
        let must_raise = space.is_above_quota && !is_raised(Alarm::NoSpace);
        return Err(Refusal::NoSpace { must_raise });
    }
    Ok(())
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

/// Keeps a node's [`Alarm::NoSpace`] raised while its memory is full.
///
/// Every replica has to apply what its leader commits, so it is not enough that this node refuses data.
/// An alarm that has another cause, or that an earlier run has raised, is left to the operator.
#[derive(Clone, Debug, Default)]
pub struct MemoryAlarm {
    is_ours: bool,
}

/// What a node does with its alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// It adds the alarm to the settings.
    Raise,
    /// It removes the alarm, and then calls [`MemoryAlarm::disarmed`].
    Disarm,
}

impl MemoryAlarm {
    /// The change that is due. One that fails is due again.
    pub fn due(&mut self, is_memory_full: bool, is_raised: bool) -> Option<Change> {
        if is_memory_full && !is_raised {
            // Even if the change fails, since it may have happened.
            self.is_ours = true;
            return Some(Change::Raise);
        }
        (!is_memory_full && self.is_ours).then_some(Change::Disarm)
    }

    /// The alarm is certainly gone.
    pub fn disarmed(&mut self) {
        self.is_ours = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_kv::{Keys, Put};

    /// A transaction that does this only in the second branch of an inner one.
    fn nested(operation: Operation) -> Vec<u8> {
        let otherwise = |operation| Transaction {
            compares: Vec::new(),
            success: Vec::new(),
            failure: vec![operation],
        };
        let inner = Operation::Transaction(otherwise(operation));
        let request = Request {
            session: None,
            command: Command::Transaction(otherwise(inner)),
        };
        request.encode()
    }

    #[test]
    fn without_space_only_writes_that_add_data_are_refused() {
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
        let verdicts = |alarm: Option<Alarm>, is_above_quota, is_memory_full| {
            let mut settings = Settings::default();
            settings.alarms.extend(alarm.map(|alarm| (2, alarm)));
            let space = Space {
                is_above_quota,
                is_memory_full,
            };
            [&put, &delete].map(|write| check(&settings, space, write).err())
        };
        let no_space = |must_raise| [Some(Refusal::NoSpace { must_raise }), None];
        assert_eq!(verdicts(None, false, false), [None, None]);
        assert_eq!(verdicts(None, true, false), no_space(true));
        assert_eq!(verdicts(None, false, true), no_space(false));
        assert_eq!(verdicts(Some(Alarm::NoSpace), true, false), no_space(false));
        assert_eq!(
            verdicts(Some(Alarm::NoSpace), false, false),
            no_space(false)
        );
        let corrupt = verdicts(Some(Alarm::Corrupt), false, false);
        assert_eq!(corrupt, [Some(Refusal::Corrupt); 2]);
    }

    #[test]
    fn a_node_disarms_only_the_alarm_that_it_has_raised_for_its_memory() {
        let mut alarm = MemoryAlarm::default();
        assert_eq!(alarm.due(true, true), None);
        assert_eq!(alarm.due(false, true), None);
        assert_eq!(alarm.due(true, false), Some(Change::Raise));
        // The outcome of that change is unknown, and the first attempt to undo it fails.
        assert_eq!(alarm.due(false, false), Some(Change::Disarm));
        assert_eq!(alarm.due(false, true), Some(Change::Disarm));
        alarm.disarmed();
        assert_eq!(alarm.due(false, true), None);
    }
}

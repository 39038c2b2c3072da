//! Fault classes and their injection counts.
//!
//! A class that is drawn but never has an effect proves nothing. So faults are counted where they
//! take effect, not where they are planned.

/// A class of faults. The discriminant indexes [`FaultCounts`], so the order matches `ALL`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    Crash,
    Freeze,
    Cut,
    Clog,
    Isolation,
    Partition,
    EarlyTimeout,
    DiskStall,
    /// A write or fsync failed.
    DiskFails,
    /// A disk's free space was limited.
    DiskFull,
    /// A write failed because the disk was full.
    NoSpace,
    /// A crash and restart within a rapid series.
    RestartBurst,
    /// A leadership transfer request within a rapid series.
    TransferBurst,
    /// A single leadership transfer request.
    Transfer,
    /// A membership change request.
    MembershipChange,
    ClockRate,
    ClockJump,
    PermanentFailure,
    /// A node lost its whole disk.
    Wiped,
    /// A membership change that replaces a wiped node.
    ReplaceWipedNode,
    /// Bit rot in a log record.
    CorruptRecord,
    MisdirectedWrite,
    LostWrite,
    /// Bit rot in currentTerm and votedFor.
    CorruptVote,
    /// A node did not start because its hard state is corrupt.
    StartRefused,
    CorruptSnapshot,
    CorruptSnapshotDetected,
    /// A node started with a corrupt log.
    StartWithCorruptLog,
    /// A node with a corrupt log has recovered every entry that it may have acknowledged.
    CorruptLogRepaired,
    MessageLost,
    MessageDuplicated,
    MessageDelayed,
    /// A message was queued on a clogged link.
    MessageClogged,
    /// A node received a message with another cluster's ID.
    ForeignMessage,
    /// A crash kept an unsynced write.
    UnsyncedWriteKept,
    /// A crash kept only part of a write.
    TornWrite,
    /// A crash kept a later write but lost an earlier one.
    ReorderedWrite,
    BusyHost,
}

/// Every class with its report label. The labels are fixed IDs that reports print and tests look
/// up; the variants of [`Class`] describe the faults.
const ALL: [(Class, &str); 38] = [
    (Class::Crash, "crash"),
    (Class::Freeze, "freeze"),
    (Class::Cut, "cut link"),
    (Class::Clog, "clogged link"),
    (Class::Isolation, "isolated node"),
    (Class::Partition, "partition"),
    (Class::EarlyTimeout, "early timeout"),
    (Class::DiskStall, "disk hangs"),
    (Class::DiskFails, "failed write"),
    (Class::DiskFull, "disk low on space"),
    (Class::NoSpace, "write without space"),
    (Class::RestartBurst, "restart in a storm of them"),
    (Class::TransferBurst, "transfer in a storm of them"),
    (Class::Transfer, "transfer"),
    (Class::MembershipChange, "other members"),
    (Class::ClockRate, "clock at another rate"),
    (Class::ClockJump, "clock jumps"),
    (Class::PermanentFailure, "dead for good"),
    (Class::Wiped, "wiped disk"),
    (Class::ReplaceWipedNode, "members after a wiped disk"),
    (Class::CorruptRecord, "rotten record"),
    (Class::MisdirectedWrite, "misdirected write"),
    (Class::LostWrite, "lost write"),
    (Class::CorruptVote, "rotten term and vote"),
    (Class::StartRefused, "no start without term and vote"),
    (Class::CorruptSnapshot, "rotten snapshot"),
    (Class::CorruptSnapshotDetected, "rotten snapshot found"),
    (Class::StartWithCorruptLog, "start with damaged log"),
    (Class::CorruptLogRepaired, "damaged log trusted again"),
    (Class::MessageLost, "lost message"),
    (Class::MessageDuplicated, "doubled message"),
    (Class::MessageDelayed, "message held up"),
    (Class::MessageClogged, "message held back by a clogged link"),
    (Class::ForeignMessage, "message of another cluster"),
    (Class::UnsyncedWriteKept, "unsynced writes kept in a crash"),
    (Class::TornWrite, "torn write"),
    (
        Class::ReorderedWrite,
        "unsynced write on disk without an earlier one",
    ),
    (Class::BusyHost, "busy host"),
];

/// Injection counts by fault class.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultCounts([u64; ALL.len()]);

impl Default for FaultCounts {
    /// All counts are zero.
    fn default() -> FaultCounts {
        FaultCounts([0; ALL.len()])
    }
}

impl FaultCounts {
    /// Iterates over (class name, count).
    pub fn by_class(&self) -> impl Iterator<Item = (&'static str, u64)> {
        ALL.iter()
            .map(|(class, name)| (*name, self.0[*class as usize]))
    }

    /// Adds other counts.
    pub fn add(&mut self, other: &FaultCounts) {
        let pairs = self.0.iter_mut().zip(other.0);
        pairs.for_each(|(sum, count)| *sum += count);
    }

    /// Counts one fault.
    pub(crate) fn count(&mut self, class: Class) {
        self.0[class as usize] += 1;
    }

    /// Counts one fault if `condition` is true, and returns `condition`.
    pub(crate) fn count_if(&mut self, class: Class, condition: bool) -> bool {
        self.0[class as usize] += u64::from(condition);
        condition
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_lists_every_class_in_order() {
        for (position, (class, name)) in ALL.iter().enumerate() {
            assert_eq!(*class as usize, position, "{name}");
            assert!(ALL.iter().filter(|(_, other)| other == name).count() == 1);
        }
    }

    #[test]
    fn injected_faults_are_counted() {
        let mut total = FaultCounts::default();
        let mut other = FaultCounts::default();
        total.count(Class::BusyHost);
        assert!(other.count_if(Class::BusyHost, true) && !other.count_if(Class::BusyHost, false));
        total.add(&other);
        let busy = total.by_class().find(|(name, _)| *name == "busy host");
        assert_eq!(busy, Some(("busy host", 2)));
        assert_eq!(total.by_class().map(|(_, count)| count).sum::<u64>(), 2);
    }
}

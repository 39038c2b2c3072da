//! Fault classes and their injection counts.
//!
//! A class that is drawn but never has an effect proves nothing. So faults are counted where they
//! take effect, not where they are planned.

use super::{AdminAction, AdminRequest, Fault};

/// A class of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    Crash,
    Freeze,
    Cut,
    Clog,
    Isolation,
    Partition,
    EarlyTimeout,
    DiskHangs,
    DiskFails,
    DiskFull,
    NoSpace,
    RestartBurst,
    TransferBurst,
    Transfer,
    Members,
    ClockRate,
    ClockJump,
    Gone,
    Wiped,
    Exchange,
    Rot,
    Misdirected,
    LostWrite,
    CorruptVote,
    Refused,
    CorruptSnapshot,
    FoundSnapshot,
    Suspect,
    Trusted,
    Lost,
    Doubled,
    HeldUp,
    HeldBack,
    Stranger,
    Kept,
    Torn,
    Reordered,
    Busy,
}

/// Every class with its name.
const ALL: [(Class, &str); 38] = [
    (Class::Crash, "crash"),
    (Class::Freeze, "freeze"),
    (Class::Cut, "cut link"),
    (Class::Clog, "clogged link"),
    (Class::Isolation, "isolated node"),
    (Class::Partition, "partition"),
    (Class::EarlyTimeout, "early timeout"),
    (Class::DiskHangs, "disk hangs"),
    (Class::DiskFails, "failed write"),
    (Class::DiskFull, "disk low on space"),
    (Class::NoSpace, "write without space"),
    (Class::RestartBurst, "restart in a storm of them"),
    (Class::TransferBurst, "transfer in a storm of them"),
    (Class::Transfer, "transfer"),
    (Class::Members, "other members"),
    (Class::ClockRate, "clock at another rate"),
    (Class::ClockJump, "clock jumps"),
    (Class::Gone, "dead for good"),
    (Class::Wiped, "wiped disk"),
    (Class::Exchange, "members after a wiped disk"),
    (Class::Rot, "rotten record"),
    (Class::Misdirected, "misdirected write"),
    (Class::LostWrite, "lost write"),
    (Class::CorruptVote, "rotten term and vote"),
    (Class::Refused, "no start without term and vote"),
    (Class::CorruptSnapshot, "rotten snapshot"),
    (Class::FoundSnapshot, "rotten snapshot found"),
    (Class::Suspect, "start with damaged log"),
    (Class::Trusted, "damaged log trusted again"),
    (Class::Lost, "lost message"),
    (Class::Doubled, "doubled message"),
    (Class::HeldUp, "message held up"),
    (Class::HeldBack, "message held back by a clogged link"),
    (Class::Stranger, "message of another cluster"),
    (Class::Kept, "unsynced writes kept in a crash"),
    (Class::Torn, "torn write"),
    (
        Class::Reordered,
        "unsynced write on disk without an earlier one",
    ),
    (Class::Busy, "busy host"),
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
    pub fn each(&self) -> impl Iterator<Item = (&'static str, u64)> {
        ALL.iter()
            .map(|(class, name)| (*name, self.0[*class as usize]))
    }

    /// Adds other counts.
    pub fn add(&mut self, other: &FaultCounts) {
        let both = self.0.iter_mut().zip(other.0);
        both.for_each(|(sum, one)| *sum += one);
    }

    /// Counts one fault.
    pub(crate) fn once(&mut self, class: Class) {
        self.0[class as usize] += 1;
    }

    /// Counts one fault if `so` is true, and returns `so`.
    pub(crate) fn if_so(&mut self, class: Class, so: bool) -> bool {
        self.0[class as usize] += u64::from(so);
        so
    }
}

impl Fault {
    /// The class of this fault.
    pub fn class(self) -> Class {
        match self {
            Fault::Crash(_) => Class::Crash,
            Fault::Freeze(_) => Class::Freeze,
            Fault::Cut(..) | Fault::CutBoth(..) => Class::Cut,
            Fault::Clog(..) => Class::Clog,
            Fault::Isolate(_) => Class::Isolation,
            Fault::Partition(_) => Class::Partition,
            Fault::TimeOut(_) => Class::EarlyTimeout,
            Fault::Stall(_) => Class::DiskHangs,
            Fault::FailDisk(_) => Class::DiskFails,
            Fault::Fill(..) => Class::DiskFull,
            Fault::Restart(_) => Class::RestartBurst,
            Fault::Urge(_) => Class::TransferBurst,
            Fault::Admin(AdminRequest {
                what: AdminAction::Transfer(_),
                ..
            }) => Class::Transfer,
            Fault::Admin(_) => Class::Members,
            Fault::Rate(..) => Class::ClockRate,
            Fault::Jump(..) => Class::ClockJump,
            Fault::Die(_) => Class::Gone,
            Fault::Wipe(_) => Class::Wiped,
            Fault::Exchange(_) => Class::Exchange,
            Fault::Rot(..) => Class::Rot,
            Fault::Misdirect(..) => Class::Misdirected,
            Fault::LoseWrite(_) => Class::LostWrite,
            Fault::RotVote(_) => Class::CorruptVote,
            Fault::RotSnapshot(_) => Class::CorruptSnapshot,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_class_has_its_place_and_its_name() {
        for (place, (class, name)) in ALL.iter().enumerate() {
            assert_eq!(*class as usize, place, "{name}");
            assert!(ALL.iter().filter(|(_, other)| other == name).count() == 1);
        }
    }

    #[test]
    fn injected_faults_are_counted() {
        let (mut one, mut other) = (FaultCounts::default(), FaultCounts::default());
        one.once(Class::Busy);
        assert!(other.if_so(Class::Busy, true) && !other.if_so(Class::Busy, false));
        one.add(&other);
        let busy = one.each().find(|(name, _)| *name == "busy host");
        assert_eq!(busy, Some(("busy host", 2)));
        assert_eq!(one.each().map(|(_, count)| count).sum::<u64>(), 2);
    }
}

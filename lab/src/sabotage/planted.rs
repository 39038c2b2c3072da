//! The faults that are planted in the crate `raftwerk-node`, for the course `service` and the storm
//! of joining, and in `raftwerk-disk`, for the course `real-log`.

use crate::joining::Check;
use raftwerk_disk::sabotage::Fault as FileFault;
use raftwerk_node::Fault;
use raftwerk_sim::Setup;

/// A fault of all nodes.
#[derive(Debug)]
pub struct Planted<F = Fault> {
    pub(crate) fault: F,
    pub(super) name: &'static str,
    pub(super) what: &'static str,
}

const fn planted<F>(fault: F, name: &'static str, what: &'static str) -> Planted<F> {
    Planted { fault, name, what }
}

/// The fault of the files that a setup names.
pub(crate) fn planted_in_files(setup: &Setup) -> Option<FileFault> {
    let mut faults = IN_FILES.iter().map(|planted| planted.fault);
    faults.find(|fault| Some(*fault as u8) == setup.planted_in_files)
}

pub(super) const IN_FILES: [Planted<FileFault>; 8] = [
    planted(
        FileFault::NoSync,
        "log-no-sync",
        "The log acknowledges a write before its sync.",
    ),
    planted(
        FileFault::NoDirectorySync,
        "log-name-unsynced",
        "The name of a new file of the log is not synced.",
    ),
    planted(
        FileFault::TrimsPastQuietGroup,
        "log-trims-quiet-group",
        "The shared log is trimmed past a quiet group.",
    ),
    planted(
        FileFault::TrimLosesVote,
        "log-trims-vote",
        "A vote is lost when the log is trimmed.",
    ),
    planted(
        FileFault::RangesUnrecorded,
        "log-applied-unrecorded",
        "What a range has applied is not recorded.",
    ),
    planted(
        FileFault::DestroyedKeepsFiles,
        "log-destroyed-keeps-files",
        "A destroyed replica keeps the files of the shared log.",
    ),
    planted(
        FileFault::TrimLosesMark,
        "log-trims-mark",
        "The mark of a destroyed replica is lost when the log is trimmed.",
    ),
    planted(
        FileFault::CopiesWithoutRoom,
        "log-copy-without-room",
        "Old entries are copied forward although the disk has no room for them, which ends the node.",
    ),
];

pub(super) const PLANTED: [Planted<Fault>; 36] = [
    planted(
        Fault::NoWaitForSync,
        "ack-before-sync",
        "A write counts as synced as soon as it is handed to the disk.",
    ),
    planted(
        Fault::WrongCaller,
        "wrong-caller",
        "Two writes that are committed together get each other's answers.",
    ),
    planted(
        Fault::ReadsBeforeApply,
        "read-before-apply",
        "A read is served before the store has reached its read point.",
    ),
    planted(
        Fault::RetriesUnknown,
        "forward-twice",
        "A write is tried again after it may have been executed.",
    ),
    planted(
        Fault::ForgetsUnknown,
        "forward-nothing-done",
        "A refusal after an attempt that may have been executed is reported as \"nothing was done\".",
    ),
    planted(
        Fault::RepliesInOrder,
        "forward-wrong-caller",
        "The reply to a forwarded request goes to the caller of its batch that has waited longest.",
    ),
    planted(
        Fault::FollowerRenews,
        "lease-follower-renews",
        "A follower answers a renewal from its own store.",
    ),
    planted(
        Fault::RenewsAfterStepDown,
        "lease-after-step-down",
        "A renewal is acknowledged after the leader has stepped down.",
    ),
    planted(
        Fault::GoneAfterStepDown,
        "lease-gone-after-step-down",
        "A leader that steps down tells a waiting renewal \"no such lease\" if its own store lacks it.",
    ),
    planted(
        Fault::OldLeaderRevokes,
        "lease-old-leader-revokes",
        "A leader that was paused or cut off has the next one end the leases that are over by its own count.",
    ),
    planted(
        Fault::LateRenewal,
        "lease-late-renewal",
        "A renewal is acknowledged although the end of the lease is in the log.",
    ),
    planted(
        Fault::RenewsBeforeNote,
        "lease-before-note",
        "The first renewal of a term is acknowledged before its note is committed.",
    ),
    planted(
        Fault::RenewsAfterTimes,
        "lease-after-times",
        "A renewal is acknowledged after the times of a hand-over were logged.",
    ),
    planted(
        Fault::RenewalsForgotten,
        "lease-renewals-forgotten",
        "A new leader counts on as if no lease had been renewed.",
    ),
    planted(
        Fault::ExpiresBeforeCatchingUp,
        "lease-expires-behind",
        "A new leader ends leases before it has applied the entries of earlier terms.",
    ),
    planted(
        Fault::SnapshotEndsLeases,
        "lease-from-snapshot",
        "A lease that comes from a snapshot has no time left.",
    ),
    planted(
        Fault::NewLeaderForgets,
        "lease-forgotten",
        "A new leader does not end the leases of earlier terms.",
    ),
    planted(
        Fault::AllBeginAgain,
        "lease-never-ends",
        "Each new leader resets every lease's TTL.",
    ),
    planted(
        Fault::HandsOverNoTimes,
        "lease-no-times",
        "A leader that hands over does not log the times that leases have left.",
    ),
    planted(
        Fault::CountsWithoutLeader,
        "lease-no-grace",
        "The time of leases runs while there is no leader.",
    ),
    planted(
        Fault::SnapshotWakesNoWatch,
        "watch-misses-snapshot",
        "The changes in a snapshot wake no watch.",
    ),
    planted(
        Fault::ProgressOvertakes,
        "watch-early-progress",
        "A watch moves to the newest revision before it reads.",
    ),
    planted(
        Fault::WatchMovesBack,
        "watch-repeats",
        "A watch that is ahead of its node, as after a reconnect, is moved back.",
    ),
    planted(
        Fault::WatchStartsEarly,
        "watch-starts-early",
        "A watch that starts in the future gets older events.",
    ),
    planted(
        Fault::CompactedDeletionLost,
        "watch-loses-deletion",
        "A watch loses the deletion at the compacted revision.",
    ),
    planted(
        Fault::HidesLostLeader,
        "watch-falls-silent",
        "A node that is cut off does not report that its leader is lost, so its watches stay open and silent.",
    ),
    planted(
        Fault::SilentGap,
        "watch-silent-gap",
        "A watch goes on behind a compaction without an error.",
    ),
    planted(
        Fault::CompactionOvertakes,
        "watch-overtaken",
        "No copy of the store is kept for watches that a compaction overtakes.",
    ),
    planted(
        Fault::NotesOncePerTurn,
        "watch-once-a-turn",
        "Watches learn of changes once a turn, so a compaction in the same turn ends them.",
    ),
    planted(
        Fault::CleansUpLaterWrite,
        "lock-late-cleanup",
        "The cleanup of an abandoned waiter removes a lock that a later call holds.",
    ),
    planted(
        Fault::CleansUpFirstKey,
        "lock-cleanup-of-holder",
        "A holder that asks again and gives up loses the lock.",
    ),
    planted(
        Fault::LocksWithoutKey,
        "lock-without-key",
        "A waiter takes the lock although its own key is gone.",
    ),
    planted(
        Fault::LocksWithoutClaim,
        "lock-without-claim",
        "A waiter takes the lock although another call, which may yet clean up, has written its key last.",
    ),
    planted(
        Fault::UnlocksAnyTurn,
        "lock-late-unlock",
        "An unlock that arrives late removes the key of the next turn.",
    ),
    planted(
        Fault::SnapshotKeepsSettings,
        "rights-miss-snapshot",
        "A node that loads a snapshot goes on with the users and roles that it had.",
    ),
    planted(
        Fault::EndlessTurn,
        "turn-without-end",
        "A turn takes any number of commands, if each of them would fit alone.",
    ),
];

/// The faults of admission, each with the check that notices it, and the first seed in which it does.
pub const JOINING: [(Planted, Check, u64); 5] = [
    (
        planted(
            Fault::FoundsBesideSilent,
            "join-second-cluster",
            "Empty nodes found a cluster although other nodes of `--join` do not answer.",
        ),
        Check::OneCluster,
        1,
    ),
    (
        planted(
            Fault::WaitsForNobody,
            "join-no-wait",
            "A first member with an empty disk takes part before the others have greeted it.",
        ),
        Check::NoVoteAfterLoss,
        6,
    ),
    (
        planted(
            Fault::AnyDisk,
            "join-new-disk",
            "A node with a new disk is admitted under its old id.",
        ),
        Check::NoVoteAfterLoss,
        2,
    ),
    (
        planted(
            Fault::UsedIdAgain,
            "join-used-id",
            "The id of a former member is given out again.",
        ),
        Check::EachIdOnce,
        0,
    ),
    (
        planted(
            Fault::AboveLowestLevel,
            "join-above-level",
            "An entry above the lowest level of the members is proposed.",
        ),
        Check::Readable,
        0,
    ),
];

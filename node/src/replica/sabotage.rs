//! Rules that a replica or a node can be made to break, to prove that the simulator's checks notice.

use super::Replica;
use crate::request::{ReadPermit, Reply, Subject};
use crate::waiting::RequestState;
use raftwerk_core::trace::Role;
use raftwerk_core::{Index, Payload, Ticket, Time};
use raftwerk_kv::{
    Answer, Change, Request, SessionTag, Store, StoreError, Watch, Watchers, keys_of,
};
use std::collections::VecDeque;

/// A broken rule. `lab/SABOTAGE.md` says which check notices each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// A request is executed as often as it is in the log (thesis 6.3).
    NoSessions,
    /// A request that is older than the last one of its session is executed (thesis 6.3).
    StaleSequence,
    /// A read is served although the leader's lease has ended meanwhile (trap L6).
    NoSecondLook,
    /// A write counts as synced as soon as it is handed to the disk.
    NoWaitForSync,
    /// Two writes that are committed together get each other's answers.
    WrongCaller,
    /// A read is served before the store has reached its read point.
    ReadsBeforeApply,
    /// A follower answers a renewal from its own store.
    FollowerRenews,
    /// A renewal is acknowledged after the leader has stepped down.
    RenewsAfterStepDown,
    /// A leader that steps down tells a waiting renewal "no such lease" if its own store lacks it.
    GoneAfterStepDown,
    /// A leader that steps down has the next one end the leases whose time is over by its own count.
    OldLeaderRevokes,
    /// A map is written although another one has come between.
    MapOverwrites,
    /// A confirmation of the map counts although `main` has not answered.
    ConfirmsWithoutAnswer,
    /// A renewal is acknowledged although the end of the lease is in the log.
    LateRenewal,
    /// The first renewal of a term is acknowledged before its note is committed.
    RenewsBeforeNote,
    /// A renewal is acknowledged after the times of a hand-over were logged.
    RenewsAfterTimes,
    /// A new leader counts on as if no lease had been renewed.
    RenewalsForgotten,
    /// A new leader ends leases before it has applied the entries of earlier terms.
    ExpiresBeforeCatchingUp,
    /// A lease that comes from a snapshot has no time left.
    SnapshotEndsLeases,
    /// A new leader does not end the leases of earlier terms.
    NewLeaderForgets,
    /// Each new leader gives every lease its whole time.
    AllBeginAgain,
    /// A leader that hands over does not log the times that leases have left.
    HandsOverNoTimes,
    /// The time of leases runs while there is no leader.
    CountsWithoutLeader,
    /// The changes in a snapshot wake no watch.
    SnapshotWakesNoWatch,
    /// A watch that is woken moves to the newest revision before it reads.
    ProgressOvertakes,
    /// A watch that is ahead of the store is moved back to it.
    WatchMovesBack,
    /// A watch that starts in the future reads from the first change that wakes it.
    WatchStartsEarly,
    /// A watch that starts at the revision of a compaction misses its deletions.
    CompactedDeletionLost,
    /// The driver does not learn that the leader is lost, so it ends no watch.
    HidesLostLeader,
    /// A watch goes on behind a compaction without an error.
    SilentGap,
    /// No copy of the store is kept for watches that a compaction overtakes.
    CompactionOvertakes,
    /// Watches are told of changes once a turn, not after each entry.
    NotesOncePerTurn,
    /// The cleanup of an abandoned waiter removes a key that a later call has written.
    CleansUpLaterWrite,
    /// An abandoned waiter removes a key that was first in the queue before it came.
    CleansUpFirstKey,
    /// A waiter with no key ahead takes the lock although its own key is gone.
    LocksWithoutKey,
    /// A waiter takes the lock although another call has written its key last.
    LocksWithoutClaim,
    /// An unlock removes the key without conditions.
    UnlocksAnyTurn,
    /// New nodes found a cluster although other nodes of `--join` do not answer.
    FoundsBesideSilent,
    /// A first member with a new disk takes part before the others have greeted it.
    WaitsForNobody,
    /// A peer is admitted with another disk than the one on which it was first met.
    AnyDisk,
    /// A leader adds a node under the id of a former member.
    UsedIdAgain,
    /// A leader proposes whatever it understands itself.
    AboveLowestLevel,
    /// `main` executes a write to the keys of a range.
    WritesByOldMap,
    /// `main` accepts a new range although it has keys there.
    RangeHidesKeys,
    /// After a restart, a node creates the replicas of its log again.
    BornAgain,
    /// The leader of a range takes steps by a map that was not confirmed.
    StepsUnconfirmed,
    /// A replica is destroyed as soon as a move begins to remove it.
    DestroysLeaving,
    /// A replica is destroyed if the map lacks it, however old that map is.
    DestroysUnknown,
    /// A write is tried again after it may have been executed (trap C3).
    RetriesUnknown,
    /// A refusal after an attempt that may have been executed is reported as "nothing was done".
    ForgetsUnknown,
    /// The reply to a forwarded request goes to the caller that has waited longest.
    RepliesInOrder,
    /// The settings in a snapshot do not replace those that the node had.
    SnapshotKeepsSettings,
    /// A turn takes any number of commands, if each of them would fit alone.
    EndlessTurn,
    /// A hand-over changes the map before its last piece is copied.
    SwitchesEarly,
    /// The target of a hand-over does not go on above the revision of the source.
    KeepsOldRevision,
    /// The source of a hand-over accepts its former keys again.
    DropsFence,
    /// A hand-over is aborted after it has changed the map.
    AbortsLate,
    /// A replica is destroyed if the map lacks its range, however old that map is.
    RetiresUnknown,
    /// A hand-over copies only the leases that have keys in its interval.
    ForgetsLeaseCopies,
    /// A range is merged although it has keys outside its bounds.
    DropsStrayKeys,
    /// A write that is repeated after its keys were sealed is refused, even if it was executed before.
    SealBeforeSession,
    /// A watch goes on although its keys were sealed.
    WatchMissesSeal,
    /// A slow watch of other keys does not find its way past a hand-over that a compaction has followed.
    EndsOtherWatches,
    /// A store that applies a write does not look whether its key is sealed.
    SealRefusesNothing,
    /// The revisions before a hand-over can still be read.
    PastOutlivesKeys,
    /// A destroyed replica leaves no mark in the log of its node.
    ForgetsDestroyed,
    /// A backup reads each group once.
    BackupOfOneRound,
    /// A backup believes that no group changes while writes are held back.
    BackupTrustsHold,
    /// A backup reads the groups without asking their leaders.
    BackupOfStaleReads,
    /// A backup does not have its map confirmed.
    BackupByOldMap,
    /// A backup during a hand-over leaves out the keys that the stores have staged.
    BackupOmitsStaged,
    /// A backup during a hand-over takes the staged keys of both groups.
    BackupKeepsAllStaged,
    /// A replica of a range goes on although its map is not confirmed.
    NeverPauses,
    /// The new group of a recovered range numbers its replicas from 1.
    RecoveryReusesIds,
    /// A recovered range goes on at the revision of the keys that it has got.
    RecoveryKeepsRevision,
    /// A range is recovered from its worst survivor.
    RecoveryFromWorst,
    /// A survivor is saved without the entries that it has not applied.
    RecoveryWithoutLog,
    /// A recovered range is not told which keys it had handed over.
    RecoveryWithoutFence,
    /// A revocation bypasses the lease log, and leaves out the last copy of its lease that it has found.
    RevocationMissesCopy,
}

/// Swaps the callers of the next two committed writes.
pub(super) fn mix_up_callers(fault: Option<Fault>, committed: &mut VecDeque<(Index, Ticket)>) {
    if broken!(fault, WrongCaller)
        && let [(_, first), (_, second), ..] = committed.make_contiguous()
    {
        std::mem::swap(first, second);
    }
}

/// Moves a watch before it reads from this store.
pub(crate) fn misplace_watch(fault: Option<Fault>, watch: &mut Watch, store: &Store) {
    match fault {
        Some(Fault::ProgressOvertakes) => watch.skip_to(store.revision()),
        Some(Fault::SilentGap) => watch.skip_to(store.compacted_revision()),
        Some(Fault::WatchMissesSeal) if store.check_keys(&watch.keys).is_err() => {
            watch.skip_to(store.compacted_revision());
        }
        // While all watches are quiet, the store is empty.
        Some(Fault::WatchMovesBack) if (2..watch.progress()).contains(&store.revision()) => {
            *watch = moved_to(watch, store.revision());
        }
        Some(Fault::CompactedDeletionLost) if is_before_compacted_deletion(watch, store) => {
            watch.skip_to(store.oldest_revision());
        }
        _ => {}
    }
}

/// Ends the wait of a watch, and moves it to the change that woke it, even if it starts later.
pub(crate) fn start_at_waking_change(waiting: &mut Watchers, id: u64, watch: &mut Watch) {
    let mut woken = moved_to(watch, 0);
    let quiet = waiting.quiet();
    waiting.resume(id, &mut woken);
    let was_woken = waiting.quiet() == quiet;
    if was_woken && (1..watch.progress()).contains(&woken.progress()) {
        *watch = woken;
    } else {
        watch.skip_to(woken.progress());
    }
}

fn moved_to(watch: &Watch, after: u64) -> Watch {
    let mut moved = Watch::new(watch.keys.clone(), after);
    (moved.puts, moved.deletes, moved.previous) = (watch.puts, watch.deletes, watch.previous);
    moved
}

/// Whether the next revision of a watch is that of the last compaction, and only deleted keys.
fn is_before_compacted_deletion(watch: &Watch, store: &Store) -> bool {
    let is_deletion = |change: &Change| matches!(change, Change::Deleted { .. });
    store.keeps_versions()
        && watch.progress() + 1 == store.oldest_revision()
        && store
            .changes_after(watch.progress(), 1)
            .is_ok_and(|next| next.items.iter().all(is_deletion))
}

impl<C> Replica<C> {
    pub(super) fn note_overdue(&mut self, leases: &[i64]) {
        if broken!(self.options.fault, OldLeaderRevokes) {
            self.overdue.extend(leases);
        }
    }

    /// The revocation that a former leader sends to the next one.
    pub(crate) fn late_revocation(&mut self, now: Time) -> Option<raftwerk_kv::Command> {
        let leads = self.raft.view().role() == raftwerk_core::trace::Role::Leader;
        if leads || !broken!(self.options.fault, OldLeaderRevokes) {
            return None;
        }
        let mut leases = std::mem::take(&mut self.overdue);
        leases.extend(self.leases.over(now));
        (!leases.is_empty()).then_some(raftwerk_kv::Command::RevokeLeases { leases })
    }

    /// Tells the core that the last write is on disk, if this replica does not wait for that.
    pub(super) fn skip_sync(&mut self, now: Time) {
        if let Some(seq) = self.unsynced.take() {
            self.raft.persisted(now, seq);
        }
    }

    /// Spoils the store after an entry, if that was a step of a hand-over.
    pub(super) fn spoil_hand_over(store: &mut Store, fault: Option<Fault>, answer: &Answer) {
        match (fault, answer) {
            (Some(Fault::SealRefusesNothing), Answer::Staged { .. }) => store.lift_seal(),
            (Some(Fault::PastOutlivesKeys), Answer::Staged { .. }) => store.deny_compaction(),
            _ => {}
        }
    }

    /// Whether this replica answers a renewal although it does not lead.
    pub(super) fn answers_for_the_leader(&self, subject: Subject) -> bool {
        broken!(self.options.fault, FollowerRenews)
            && matches!(subject, Subject::Renewal(_))
            && self.raft.view().role() != Role::Leader
    }

    /// Answers a renewal that the core has not confirmed, if the store lacks its lease.
    pub(super) fn deny_unknown_lease(&mut self, ticket: Ticket) {
        if broken!(self.options.fault, GoneAfterStepDown)
            && let Some(RequestState::Reading(Subject::Renewal(id))) = self.waiting.state(ticket)
            && self.store.lease(*id).is_none()
        {
            let (index, lease, age) = (self.applied, None, None);
            self.finish(ticket, Reply::Read(Ok(ReadPermit { index, lease, age })));
        }
    }

    /// The command as the store sees it: without its session, if this replica executes it again.
    pub(super) fn without_session(&self, command: &Payload) -> Payload {
        if self.options.fault.is_some()
            && let Ok(mut request) = Request::decode(command)
            && self.executes_again(&request)
        {
            request.session = None;
            return request.encode().as_slice().into();
        }
        command.clone()
    }

    fn executes_again(&self, request: &Request) -> bool {
        let mut sessions = self.store.sessions();
        let is_older = |tag: SessionTag| {
            let session = sessions.find(|session| session.id == tag.session);
            session.is_some_and(|session| tag.sequence < session.last_sequence)
        };
        match self.options.fault {
            Some(Fault::NoSessions) => true,
            Some(Fault::SealBeforeSession) => {
                let all = keys_of(&request.command);
                all.iter()
                    .any(|keys| self.store.check_keys(keys) == Err(StoreError::Sealed))
            }
            Some(Fault::StaleSequence) => request.session.is_some_and(is_older),
            _ => false,
        }
    }
}

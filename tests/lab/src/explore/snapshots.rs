//! Snapshots in the model checker (paper 7).
//!
//! The state machine is the list of applied entries, so a snapshot is a list of entries too. The checks can
//! therefore treat every log as complete from its first index.
//!
//! The host takes a snapshot as soon as the core requests one. A snapshot is transferred in one synthetic
//! message: an append with round [`SNAPSHOT_ROUND`] that holds all of its entries. This message can be lost, delayed
//! or duplicated like any other. On arrival, the snapshot is staged on disk. The sender's host immediately
//! reports the transfer as delivered. A restart discards staged snapshots.

use super::host::{Finding, Host};
use raftwerk_core::{
    Body, Entry, EntryBody, Index, Lane, LogId, Membership, Message, NodeId, Round, SnapshotMeta,
    Streamed,
};
use std::borrow::Cow;

/// The model checker sends a snapshot as an AppendEntries that holds all the entries it covers. This
/// heartbeat round number, which no real leader reaches, marks such a message.
pub(crate) const SNAPSHOT_ROUND: Round = Round(u64::MAX);

/// The snapshots of a host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct SnapshotState {
    /// The entries that the active snapshot covers.
    pub entries: Vec<Entry>,
    /// Snapshots that were received and stored, but not yet installed, each with its entries.
    pub staged: Vec<(SnapshotMeta, Vec<Entry>)>,
    /// Whether the core has requested a snapshot; false between steps.
    pub requested: bool,
    /// The receiver and replication session of a snapshot that was sent, until the host reports the
    /// delivery to the core. `None` between steps.
    pub sent: Option<(NodeId, Lane)>,
}

/// Whether a message carries a snapshot.
pub(crate) fn is_snapshot(message: &Message) -> bool {
    matches!(
        message.body,
        Body::Append {
            round: SNAPSHOT_ROUND,
            ..
        }
    )
}

impl Host {
    /// The in-memory log, including its compacted prefix.
    pub fn log(&self) -> Vec<Entry> {
        let view = self.raft.view();
        let compacted_len = view.base().index.0 as usize;
        let uncompacted = view.tail(usize::MAX);
        if compacted_len == 0 {
            return uncompacted;
        }
        // Take the compacted entries from the core's current snapshot. Usually that is the host's
        // active snapshot. But while the write that installs it is pending, it is still among the
        // received (staged) snapshots.
        let mut staged = self.snapshot_state.staged.iter();
        let snapshot_entries = match staged.find(|(meta, _)| Some(meta) == view.snapshot()) {
            Some((_, staged_entries)) => staged_entries,
            None => &self.snapshot_state.entries,
        };
        let compacted = snapshot_entries
            .get(..compacted_len)
            .unwrap_or(snapshot_entries);
        [compacted, &uncompacted].concat()
    }

    /// The on-disk log, preceded by the active snapshot's entries.
    pub fn disk_log(&self) -> Cow<'_, [Entry]> {
        let snapshot_entries = &self.snapshot_state.entries;
        let log_entries = &self.disk.entries;
        if snapshot_entries.is_empty() {
            return Cow::Borrowed(log_entries);
        }
        // The snapshot and the log may overlap, so take from the snapshot only what precedes the log.
        let log_start = log_entries.first().map(|first| first.id.index);
        let compacted = snapshot_entries
            .iter()
            .take_while(|entry| log_start.is_none_or(|start| entry.id.index < start));
        Cow::Owned(compacted.chain(log_entries).cloned().collect())
    }

    /// Reports a sent snapshot as delivered, or else takes a snapshot that the core has requested.
    /// Returns false if there is nothing to do.
    pub fn serve_snapshots(&mut self) -> bool {
        if let Some((to, lane)) = self.snapshot_state.sent.take() {
            self.raft.streamed(self.now, to, lane, Streamed::Delivered);
            return true;
        }
        if !std::mem::take(&mut self.snapshot_state.requested) {
            return false;
        }
        // The core has requested a snapshot, so take one of everything that is applied.
        if let Some(meta) = self.raft.snapshot_meta(self.applied) {
            self.snapshot_state.entries = self.log()[..self.applied.0 as usize].to_vec();
            self.disk.snapshot = Some(meta.clone());
            self.raft.snapshotted(self.now, meta);
        }
        true
    }

    /// Handles the core's request to send a snapshot. Returns the message that carries it. `lane`
    /// identifies the leader's replication session with the receiver.
    pub fn send_snapshot(
        &mut self,
        to: NodeId,
        meta: &SnapshotMeta,
        lane: Lane,
    ) -> Result<Message, Finding> {
        let view = self.raft.view();
        if self.disk.snapshot.as_ref() != Some(meta) {
            let detail = format!("{} is to send a snapshot up to {}", view.id(), meta.last);
            return Err(Finding::new("SendsWhatItHas", detail));
        }
        self.snapshot_state.sent = Some((to, lane));
        // The snapshot travels as an AppendEntries with all of its entries, marked by `SNAPSHOT_ROUND`.
        // The receiving host reads only `lane` and `entries`, so the rest of the body is filler.
        Ok(Message {
            cluster: view.config().cluster,
            from: view.id(),
            to,
            term: lane.term,
            body: Body::Append {
                lane,
                round: SNAPSHOT_ROUND,
                prev: LogId::ORIGIN,
                entries: self.snapshot_state.entries.clone().into(),
                commit: Index(0),
                standing: raftwerk_core::Standing::default(),
            },
        })
    }

    /// Stores a received snapshot without installing it, and reports it to the core. The message is an
    /// AppendEntries that holds every entry in the snapshot, as built by [`Self::send_snapshot`].
    pub fn stage_snapshot(&mut self, message: &Message) {
        let Body::Append { lane, entries, .. } = &message.body else {
            return;
        };
        let membership = entries.iter().rev().find_map(|entry| match &entry.body {
            EntryBody::Membership(members) => Some(Membership {
                id: entry.id,
                members: (**members).clone(),
            }),
            _ => None,
        });
        let meta = SnapshotMeta {
            last: entries.last().map_or(LogId::ORIGIN, |last| last.id),
            membership: membership.unwrap_or_default(),
            ..SnapshotMeta::default()
        };
        let staged = &mut self.snapshot_state.staged;
        let is_duplicate = staged.iter().any(|(staged_meta, _)| *staged_meta == meta);
        if !is_duplicate {
            staged.push((meta.clone(), entries.to_vec()));
        }
        self.raft.staged(self.now, *lane, meta);
    }

    /// Loads a snapshot into the state machine. It must be the active snapshot.
    pub fn load_snapshot(&mut self, meta: &SnapshotMeta) -> Result<(), Finding> {
        let is_active = self.disk.snapshot.as_ref() == Some(meta);
        if !is_active || meta.last.index <= self.applied {
            let detail = format!(
                "{} is to load a snapshot up to {} having applied {}; active: {is_active}",
                self.raft.view().id(),
                meta.last,
                self.applied
            );
            return Err(Finding::new("LoadsWhatIsInForce", detail));
        }
        self.applied = meta.last.index;
        Ok(())
    }

    /// Makes a received (staged) snapshot the active one. Returns false if it is missing, which happens
    /// only with a `HostFault`.
    pub fn activate_staged(&mut self, meta: &SnapshotMeta) -> bool {
        let staged = &mut self.snapshot_state.staged;
        let Some(position) = staged
            .iter()
            .position(|(staged_meta, _)| staged_meta == meta)
        else {
            return false;
        };
        let (_, entries) = staged.remove(position);
        self.snapshot_state.entries = entries;
        true
    }
}

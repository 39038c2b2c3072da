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
        let base = view.base().index.0 as usize;
        let kept = view.tail(usize::MAX);
        if base == 0 {
            return kept;
        }
        // Entries up to `base` are compacted, so take them from the core's current snapshot. If the
        // write that installs that snapshot is still pending, the host has it among the staged ones.
        let mut staged = self.snapshot_state.staged.iter();
        let staged = staged.find(|(meta, _)| Some(meta) == view.snapshot());
        let entries = staged.map_or(&self.snapshot_state.entries, |(_, entries)| entries);
        let compacted = entries.get(..base).unwrap_or(entries);
        [compacted, &kept].concat()
    }

    /// The on-disk log, preceded by the active snapshot's entries.
    pub fn disk_log(&self) -> Cow<'_, [Entry]> {
        let entries = &self.snapshot_state.entries;
        let kept = &self.disk.entries;
        if entries.is_empty() {
            return Cow::Borrowed(kept);
        }
        let first = kept.first().map_or(u64::MAX, |first| first.id.index.0);
        let before = entries.iter().take_while(|entry| entry.id.index.0 < first);
        Cow::Owned(before.chain(kept).cloned().collect())
    }

    /// Completes a pending snapshot transfer or request, after the core was drained. Returns false
    /// if there is none.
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
    pub fn stream(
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
    /// AppendEntries that holds every entry in the snapshot, as built by [`stream`](Self::stream).
    pub fn stage(&mut self, message: &Message) {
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
        if !self
            .snapshot_state
            .staged
            .iter()
            .any(|(other, _)| *other == meta)
        {
            self.snapshot_state
                .staged
                .push((meta.clone(), entries.to_vec()));
        }
        self.raft.staged(self.now, *lane, meta);
    }

    /// Loads a snapshot into the state machine. It must be the active snapshot.
    pub fn load(&mut self, meta: &SnapshotMeta) -> Result<(), Finding> {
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
        let position = staged.iter().position(|(other, _)| other == meta);
        if let Some(position) = position {
            self.snapshot_state.entries = staged.remove(position).1;
        }
        position.is_some()
    }
}

//! Remembers recent writes, so that a view can show one that the logs no longer contain.

use crate::world::World;
use raftwerk_core::trace::Kind;
use raftwerk_core::{Entry, EntryBody, LogId};
use raftwerk_kv::{Command, Request, SessionTag};
use raftwerk_wire::view::{ClusterView, EntryView, LostEntry, NodeCondition};
use std::collections::VecDeque;

const MAX_WRITES: usize = 32;
/// An uncommitted write is only of interest until this many later entries are committed.
const MAX_ENTRIES_BEHIND: u64 = 6;

#[derive(Clone, Debug)]
struct Write {
    entry: Entry,
    /// The position in the run (an event count) at which a leader appended the entry.
    append_position: u64,
    /// `None` while the entry is uncommitted.
    commit_position: Option<u64>,
    /// All attempts at a write share this tag.
    tag: Option<SessionTag>,
    /// When the client learned that another attempt was committed in this one's place.
    retry_position: Option<u64>,
}

/// The last [`MAX_WRITES`] commands that leaders appended on one branch.
#[derive(Clone, Debug, Default)]
pub(crate) struct Writes {
    recent: VecDeque<Write>,
}

impl Writes {
    /// Tracks the commands that the last event appended or committed.
    pub fn record(&mut self, world: &World) {
        for event in world.last_step_events().iter().map(|view| &view.event) {
            let Some(raft) = world.main().raft(event.node.0) else {
                continue;
            };
            let entry_at = |index| {
                let log = raft.view().first()..=raft.view().last().index;
                log.contains(&index)
                    .then(|| raft.entries(index, index).next())
                    .flatten()
            };
            match event.kind {
                Kind::AppendedCommand { id, .. } => {
                    self.recent.extend(entry_at(id.index).map(|entry| Write {
                        entry: entry.clone(),
                        append_position: world.main().events(),
                        commit_position: None,
                        tag: request(entry).and_then(|request| request.session),
                        retry_position: None,
                    }))
                }
                // The node's commit index has advanced to `to`. That commits a write only if the
                // node's log has the write's entry, and not another entry at the same index.
                Kind::Committed { to, .. } => {
                    for write in self
                        .recent
                        .iter_mut()
                        .filter(|write| write.commit_position.is_none())
                    {
                        let id = write.entry.id;
                        if id.index <= to && entry_at(id.index).is_some_and(|entry| entry.id == id)
                        {
                            write.commit_position = Some(world.main().events());
                        }
                    }
                }
                _ => {}
            }
        }
        self.record_retries(world);
        self.recent
            .drain(..self.recent.len().saturating_sub(MAX_WRITES));
    }

    /// A client keeps only its last results, so the entry has to remember that it was retried.
    fn record_retries(&mut self, world: &World) {
        let group = world.main();
        for tag in group
            .clients
            .iter()
            .filter_map(|client| client.last_written)
        {
            let is_attempt = |write: &Write| write.tag == Some(tag);
            let is_success = |write: &Write| is_attempt(write) && write.commit_position.is_some();
            if !self.recent.iter().any(is_success) {
                continue;
            }
            for write in &mut self.recent {
                if is_attempt(write) && write.commit_position.is_none() {
                    write.retry_position.get_or_insert(group.events());
                }
            }
        }
    }

    /// The entries whose write succeeded in another attempt, each with the position at which the
    /// client learned that.
    pub fn retried(&self) -> impl Iterator<Item = (LogId, u64)> {
        let writes = self.recent.iter();
        writes.filter_map(|write| Some((write.entry.id, write.retry_position?)))
    }

    /// The recorded entries, oldest first.
    pub fn entries(&self) -> Vec<EntryView> {
        Vec::from_iter(
            self.recent
                .iter()
                .map(|write| EntryView::abbreviated(&write.entry)),
        )
    }

    /// Forgets what happened after `position`.
    pub fn truncate(&mut self, position: u64) {
        self.recent
            .retain(|write| write.append_position <= position);
        for write in &mut self.recent {
            write.commit_position.take_if(|at| *at > position);
            write.retry_position.take_if(|at| *at > position);
        }
    }

    /// Finds a write that the logs in `view` no longer contain, for the web UI to point out. `view`
    /// must show the run at `position`. If several writes are lost, returns the newest committed
    /// write, or else the newest uncommitted write.
    pub fn lost(&self, view: &ClusterView, position: u64) -> Option<LostEntry> {
        let has_passed = |at: Option<u64>| at.is_some_and(|at| at <= position);
        let writes = self
            .recent
            .iter()
            .filter(|write| write.append_position <= position);
        writes
            // Nothing is missing if the client's retry has succeeded.
            .filter(|write| has_passed(write.commit_position) || !has_passed(write.retry_position))
            .filter(|write| is_overwritten(&write.entry, view) && changes_data(&write.entry))
            .map(|write| LostEntry {
                entry: EntryView::from(&write.entry),
                committed: has_passed(write.commit_position),
            })
            // An uncommitted write is only shown while it is recent.
            .filter(|lost| lost.committed || view.committed < lost.entry.index + MAX_ENTRIES_BEHIND)
            // `true` sorts above `false`, and among equals the last, which is the newest, wins.
            .max_by_key(|lost| lost.committed)
    }
}

fn request(entry: &Entry) -> Option<Request> {
    let EntryBody::Command(bytes) = &entry.body else {
        return None;
    };
    Request::decode(bytes).ok()
}

fn changes_data(entry: &Entry) -> bool {
    request(entry).is_some_and(|request| {
        !matches!(
            request.command,
            Command::OpenSession | Command::CloseSession { .. }
        )
    })
}

/// Whether the entry has lost its place in the log. No running node may have the entry, and one of
/// these must hold:
///
/// - A node has committed a different entry at the same index.
/// - The index is committed, and no crashed node has a copy of the entry that could return.
fn is_overwritten(entry: &Entry, view: &ClusterView) -> bool {
    let index = entry.id.index.0;
    let term = entry.id.term.0;
    let mut is_on_crashed_node = false;
    let mut is_other_entry_committed = false;
    for node_card in &view.nodes {
        // If the index lies before the part of the log that the view shows, this node may still
        // have the entry, in its log or its snapshot.
        let Some(node) = node_card
            .view
            .as_ref()
            .filter(|node| node.log.first_shown <= index)
        else {
            return false;
        };
        match node
            .log
            .entries
            .get((index - node.log.first_shown) as usize)
        {
            Some(other) if other.term != term => is_other_entry_committed |= node.commit >= index,
            Some(_) if node_card.condition == NodeCondition::Crashed => is_on_crashed_node = true,
            Some(_) => return false,
            None => {}
        }
    }
    is_other_entry_committed || (!is_on_crashed_node && index <= view.committed)
}

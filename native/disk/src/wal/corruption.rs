//! Recovers from the corruption of an acknowledged record (see "Protocol-Aware Recovery for
//! Consensus-Based Storage", FAST 2018).
//!
//! The seals and segment headers after the corruption hold each group's *head*: its term, vote and
//! last index. If no such record covers the corrupt ones, a vote may be lost and the node must not
//! start. Otherwise, every group that changed at or after the corruption becomes suspect, unless
//! `salvage` can continue its log. The other groups have lost nothing.
//!
//! Records after the last readable seal count too. Their batch may have been acknowledged before a
//! power failure destroyed its seal.
//!
//! The next record is located by the length in a valid header, by the start of the next segment, or
//! by searching for a valid header. Client values can contain bytes that look like records. So a
//! search result is accepted only if the watermark covers its number, and consecutive records lead
//! from it to the end of the segment.

use super::encoder::ALL_RECORDS;
use super::older_versions;
use super::salvage::{Coverage, Salvage};
use super::scan::{Corruption, Scan, first_record, is_known_synced, is_same_wal, read_start};
use super::segment::Segment;
use super::{Groups, State, end_after};
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::record::{
    self, Change, FORMAT, GroupState, HEADER_BYTES, Header, Record, RecordKind,
};
use std::collections::{BTreeMap, BTreeSet};

/// Updates `groups`, the state before the corruption, with their latest terms and votes, and marks
/// the groups that lost entries as suspect. Returns `None` if a term or vote may be lost.
pub(super) fn repair<F>(
    groups: &mut Groups,
    segments: &[Segment<F>],
    intact: &Scan,
    corruption: &Corruption,
    covered: Option<Coverage>,
) -> Option<()> {
    // If even the first segment's header is corrupt, no group's state is known. Record number 0
    // makes every group count as affected.
    let first_lost_record = match intact.content.segment_count() {
        0 => 0,
        _ => corruption.record,
    };
    let mut salvage = covered.map(|covered| Salvage::new(&intact.content, covered));
    let heads = scan_after_corruption(
        segments,
        intact,
        corruption,
        first_lost_record,
        &mut salvage,
    );
    let mut complete = BTreeSet::new();
    for (group, state, is_complete) in salvage.into_iter().flat_map(Salvage::finish) {
        groups.insert(group, state);
        complete.extend(is_complete.then_some(group));
    }
    // Only groups that changed at or after the corruption have lost anything. `head.record` is the
    // last record that changed the group.
    for head in heads?
        .into_values()
        .filter(|head| head.record >= first_lost_record)
    {
        let state = groups.entry(head.group).or_default();
        // If the replica was replaced after the corruption, the readable entries are obsolete.
        if state.replica != head.replica {
            *state = State::default();
        }
        // Terms never decrease, so such a record cannot be trusted.
        if head.hard_state.term < state.hard_state.term {
            return None;
        }
        state.replica = head.replica;
        state.hard_state = head.hard_state;
        state.suspicion = head.suspicion;
        if complete.contains(&head.group) && state.last_index() == head.end {
            state.installed = head.installed;
            continue;
        }
        // The entries from the end of the readable log to the real last index (`head.end`) are
        // lost. That does not matter for a destroyed replica.
        if !head.replica.destroyed {
            state.suspicion = Some(state.suspicion_of(state.last_index().next(), Some(head.end)));
        }
    }
    Some(())
}

/// Scans past the corruption, and returns each group's head: its final term, vote and last index.
/// Returns `None` if those cannot be established.
fn scan_after_corruption<F>(
    segments: &[Segment<F>],
    intact: &Scan,
    corruption: &Corruption,
    first_lost_record: u64,
    salvage: &mut Option<Salvage>,
) -> Option<BTreeMap<GroupId, GroupState>> {
    let corrupt_segment = segments.get(corruption.segment)?;
    let stored_owner = first_record(&corrupt_segment.bytes).and_then(record::read_identity);
    let mut tail = TailScan {
        intact,
        salvage,
        format: stored_owner.map_or(FORMAT, |stored_owner| stored_owner.format),
        next_record: corruption.record,
        first_unresolved_loss: Some(first_lost_record),
        heads: intact
            .content
            .heads()
            .map(|head| (head.group, head))
            .collect(),
    };
    for (index, segment) in segments.iter().enumerate().skip(corruption.segment) {
        let offset = if index == corruption.segment {
            corruption.offset
        } else {
            0
        };
        if offset == 0 {
            // A segment is named after the number of its first record. If that record was already
            // read, the segments overlap and cannot be trusted. If it is further on, the records in
            // between are lost.
            if segment.first < tail.next_record {
                return None;
            }
            tail.skip_to(segment.first);
        }
        let has_next_segment = index + 1 < segments.len();
        tail.read(&segment.bytes, offset, has_next_segment)?;
    }
    // The terms and votes in `heads` are the latest ones only if two things hold. The scan must
    // have passed the last record that is known to be synced. And each lost record must be followed
    // by a readable one that repeats the terms and votes that it may have changed.
    (tail.next_record > intact.last_synced && tail.first_unresolved_loss.is_none())
        .then_some(tail.heads)
}

/// The state of the scan after the corruption.
struct TailScan<'a, 'b> {
    salvage: &'a mut Option<Salvage<'b>>,
    intact: &'a Scan,
    /// The format of the current segment.
    format: u16,
    /// The number of the next expected record.
    next_record: u64,
    /// The number of the first lost record that may still hide a term or vote. The loss is resolved
    /// by a later seal (the record that ends a batch) or segment header, if that repeats the term
    /// and vote of every group that the lost records may have changed.
    first_unresolved_loss: Option<u64>,
    /// Each group's latest known term, vote and last index (its head). They may be outdated while a
    /// loss is unresolved.
    heads: BTreeMap<GroupId, GroupState>,
}

impl TailScan<'_, '_> {
    /// Marks the unread records before this number as lost.
    fn skip_to(&mut self, number: u64) {
        if number > self.next_record {
            self.first_unresolved_loss.get_or_insert(self.next_record);
            self.next_record = number;
            self.salvage.iter_mut().for_each(Salvage::on_gap);
        }
    }

    /// Scans a segment from `offset` to its end. Returns `None` if it belongs to another WAL.
    fn read(&mut self, bytes: &[u8], mut offset: usize, has_next_segment: bool) -> Option<()> {
        while !is_zeros(bytes.get(offset..).unwrap_or_default()) {
            let header =
                Header::read(&bytes[offset..]).filter(|header| header.number == self.next_record);
            let body = header.and_then(|header| header.body(&bytes[offset..]));
            if let (Some(header), Some(body)) = (header, body) {
                self.read_heads(header.kind, body)?;
                self.next_record = self.next_record.checked_add(1)?;
                offset += header.record_bytes();
            } else if !has_next_segment
                && !is_known_synced(bytes, offset, self.next_record, self.intact.last_synced)
            {
                // Nothing shows that this record was synced, so it is a torn write.
                return Some(());
            } else if let Some(header) = header {
                // Only the body is corrupt, so the header's length leads to the next record.
                self.skip_to(header.number.checked_add(1)?);
                offset += header.record_bytes();
            } else if let Some((found_at, number)) = self.search(bytes, offset) {
                self.skip_to(number);
                offset = found_at;
            } else {
                // The rest of this segment is unreadable, but a later segment's header may still
                // supply the terms and votes.
                self.skip_to(self.next_record.checked_add(1)?);
                return Some(());
            }
        }
        Some(())
    }

    /// Takes each group's term, vote and last index (its head) from an intact record. If the record
    /// has the heads of all groups that the lost records may have changed, the loss is resolved.
    /// Returns `None` if the record cannot be decoded, or belongs to another WAL.
    fn read_heads(&mut self, kind: RecordKind, body: &[u8]) -> Option<()> {
        // If the first bad record is readable, it contradicts the log, and so may all later ones.
        // Older formats have no seals.
        if self.next_record == self.intact.next_record || kind == RecordKind::Change {
            *self.salvage = None;
        }
        // `heads` lists every group that was changed by record number `complete_from` or a later
        // one.
        let (complete_from, heads) = match kind {
            RecordKind::Open => {
                let start = read_start(self.next_record, body)?;
                if !is_same_wal(start.identity, self.intact.owner) {
                    return None;
                }
                self.format = start.identity.format;
                (ALL_RECORDS, start.heads)
            }
            RecordKind::Record => match record::read_body(body)? {
                // A seal ends a batch, and lists the recently changed groups.
                Record::Seal { from, heads } => (from, heads),
                other => {
                    self.track_record(&other);
                    if let Some(salvage) = self.salvage {
                        salvage.on_record(self.next_record, other);
                    }
                    return Some(());
                }
            },
            // A record of an older format, which has only one group.
            RecordKind::Change => {
                let change = older_versions::records::read_change(self.format, body)?;
                let head = older_versions::records::head_after(self.next_record, &change);
                (ALL_RECORDS, Vec::from_iter(head))
            }
        };
        if heads.is_empty() && complete_from == ALL_RECORDS {
            // A format 1 record may omit the term and vote, or the last index. This one does, so
            // the latest state is unknown. Treat the loss as starting before the first record
            // (`ALL_RECORDS` is 0). Only a later record that lists every group can then resolve it.
            self.first_unresolved_loss = Some(ALL_RECORDS);
        } else {
            // The loss is resolved, unless it began before `complete_from`. Such an early record
            // may have changed a group that `heads` omits.
            self.first_unresolved_loss = self
                .first_unresolved_loss
                .filter(|lost_record| *lost_record < complete_from);
        }
        let heads = heads.into_iter().map(|head| (head.group, head));
        self.heads.extend(heads);
        if let Some(salvage) = self.salvage
            && self.first_unresolved_loss.is_none()
        {
            salvage.on_heads(&self.heads);
        }
        Some(())
    }

    /// Updates the term, vote and last index of the group that this record changes.
    fn track_record(&mut self, record: &Record) {
        match *record {
            Record::Change { group, ref change } => self.track_change(group, change),
            Record::Replica {
                group,
                replica,
                suspicion,
                ref change,
            } => {
                let head = self.heads.entry(group).or_default();
                if head.replica != replica {
                    *head = GroupState::default();
                }
                head.replica = replica;
                head.suspicion = suspicion;
                self.track_change(group, change);
            }
            Record::Copy { .. } | Record::Seal { .. } => {}
        }
    }

    fn track_change(&mut self, group: GroupId, change: &Change) {
        let head = self.heads.entry(group).or_default();
        head.group = group;
        head.record = self.next_record;
        head.hard_state = change.hard_state.unwrap_or(head.hard_state);
        head.installed = change.after.or(head.installed);
        head.end = end_after(change).unwrap_or(head.end);
    }

    /// Searches for the next genuine record after an unreadable header at offset `from`. Returns
    /// its offset and number.
    ///
    /// A client's value can contain bytes that look like a record. So a candidate's number must be
    /// known to be synced, and consecutive records must lead from it to the end of the segment.
    fn search(&self, bytes: &[u8], from: usize) -> Option<(usize, u64)> {
        let offsets = (record::aligned(from + 1)..bytes.len()).step_by(8);
        let mut offsets = offsets.take_while(|offset| offset + HEADER_BYTES <= bytes.len());
        offsets.find_map(|offset| {
            let Header { kind, number, .. } = Header::read(&bytes[offset..])?;
            // The seal that ends the last batch comes right after the last record that is known to
            // be synced, so allow one more number for it.
            let may_be_seal = kind == RecordKind::Record && self.format >= record::SHARED_FORMAT;
            let max_number = self.intact.last_synced.saturating_add(may_be_seal.into());
            let is_plausible = number > self.next_record && number <= max_number;
            (is_plausible && chains_to_end(bytes, offset)).then_some((offset, number))
        })
    }
}

/// Whether consecutively numbered records lead from `offset` to the zeros at the segment's end.
fn chains_to_end(bytes: &[u8], mut offset: usize) -> bool {
    let mut previous = None;
    while !is_zeros(&bytes[offset..]) {
        let header = Header::read(&bytes[offset..]);
        let Some(header) = header.filter(|header| {
            previous.is_none_or(|number| header.number.checked_sub(1) == Some(number))
        }) else {
            return false;
        };
        previous = Some(header.number);
        let end = offset + header.record_bytes();
        offset = end.min(bytes.len());
        // Padding must be zeros. Otherwise a header that a client forged inside a value could
        // declare the real records after it to be padding, and so skip them.
        let padding_start = (end - header.padding as usize).min(offset);
        if !is_zeros(&bytes[padding_start..offset]) {
            return false;
        }
    }
    true
}

fn is_zeros(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == 0)
}

//! Repairs a log in which a promised record cannot be read (trap D3; FAST 2018, protocol-aware
//! recovery).
//!
//! The records before it are good. The ones after it are useless as a log, because of the hole, but
//! they still contain what a group must know before it may start without them: its term and vote, and
//! how far its log went. A seal or the first record of a file has these heads. Unless one of them
//! covers the damaged records, a vote may be unknown, and the node must not start. Otherwise every
//! group that was changed from the damage on is suspect, and the others have lost nothing.
//!
//! The records after the last readable seal count as well: their batch may have been acknowledged, and
//! its seal spoiled by a power failure during the next one.
//!
//! Records after the damage are found by the length in a header whose checksum is right, at the
//! start of a later file, or, if a header is damaged, by searching for the next good one. A record
//! found by searching counts only if the watermark file knows its number, and if an unbroken sequence of
//! records leads from it to the end of the file: entries contain what clients like, even bytes that
//! look like records.

use super::scan::{Rot, Scan, first_record, is_ours, promised, read_start};
use super::segment::Segment;
use super::{Groups, State, end_after};
use crate::older_versions;
use raftwerk_wire::record::{self, Change, FORMAT, HEADER_BYTES, Head, Header, Kind, Record};
use std::collections::BTreeMap;

/// Gives the groups before the damage their current terms and votes, and the suspicion of what they
/// have lost. `None` if a term or a vote is not certain.
pub(super) fn repair<F>(
    groups: &mut Groups,
    segments: &[Segment<F>],
    before: &Scan,
    rot: &Rot,
) -> Option<()> {
    // Without the first record of the log, everything about every group is lost.
    let lost_from = match before.content.files() {
        0 => 0,
        _ => rot.record,
    };
    let heads = read_behind(segments, before, rot, lost_from)?;
    for head in heads.into_values().filter(|head| head.record >= lost_from) {
        let state = groups.entry(head.group).or_default();
        if state.replica != head.replica {
            *state = State::default();
        }
        if head.hard_state.term < state.hard_state.term {
            return None;
        }
        (state.replica, state.hard_state) = (head.replica, head.hard_state);
        state.suspicion = head.suspicion;
        if !head.replica.destroyed {
            state.suspicion = Some(state.suspicion_of(state.end().next(), Some(head.end)));
        }
    }
    Some(())
}

/// Where the groups stand after the last record; `None` if that is not certain.
fn read_behind<F>(
    segments: &[Segment<F>],
    before: &Scan,
    rot: &Rot,
    lost_from: u64,
) -> Option<BTreeMap<u32, Head>> {
    let first = segments.get(rot.segment)?;
    let opening = first_record(&first.bytes).and_then(record::read_opening);
    let mut behind = Behind {
        before,
        format: opening.map_or(FORMAT, |opening| opening.format),
        next: rot.record,
        hole: Some(lost_from),
        heads: before
            .content
            .heads()
            .map(|head| (head.group, head))
            .collect(),
    };
    for (at, segment) in segments.iter().enumerate().skip(rot.segment) {
        let offset = if at == rot.segment { rot.offset } else { 0 };
        if offset == 0 {
            // A file is named after its first record. The records before that are lost.
            if segment.first < behind.next {
                return None;
            }
            behind.lose(segment.first);
        }
        behind.read(&segment.bytes, offset, at + 1 < segments.len())?;
    }
    (behind.next > before.marked && behind.hole.is_none()).then_some(behind.heads)
}

/// What was read after the damage.
struct Behind<'a> {
    before: &'a Scan,
    /// Version of the format of the file being read.
    format: u16,
    next: u64,
    /// The first lost record that no heads cover yet.
    hole: Option<u64>,
    /// Where the groups stand. While there is a hole, these may be wrong; the heads that cover it
    /// replace those of all groups that were changed since.
    heads: BTreeMap<u32, Head>,
}

impl Behind<'_> {
    /// Notes that records before this one are lost.
    fn lose(&mut self, next: u64) {
        if next > self.next {
            self.hole.get_or_insert(self.next);
            self.next = next;
        }
    }

    /// Reads one file from an offset to its end. `None` if it does not belong to this log.
    fn read(&mut self, bytes: &[u8], mut offset: usize, followed: bool) -> Option<()> {
        while !is_zeros(bytes.get(offset..).unwrap_or_default()) {
            let header = Header::read(&bytes[offset..]).filter(|h| h.number == self.next);
            let body = header.and_then(|header| header.body(&bytes[offset..]));
            if let (Some(header), Some(body)) = (header, body) {
                self.take(header.kind, body)?;
                self.next = self.next.checked_add(1)?;
                offset += header.record_bytes();
            } else if !followed && !promised(bytes, offset, self.next, self.before.marked) {
                // As far as is known, this record was never finished.
                return Some(());
            } else if let Some(header) = header {
                self.lose(header.number.checked_add(1)?);
                offset += header.record_bytes();
            } else if let Some((place, number)) = self.search(bytes, offset) {
                self.lose(number);
                offset = place;
            } else {
                // What else is in this file is unknown. A later file may help.
                self.lose(self.next.checked_add(1)?);
                return Some(());
            }
        }
        Some(())
    }

    fn take(&mut self, kind: Kind, body: &[u8]) -> Option<()> {
        let (from, heads) = match kind {
            Kind::Open => {
                let start = read_start(self.next, body)?;
                is_ours(start.opening, self.before.opening).then_some(())?;
                self.format = start.opening.format;
                (0, start.heads)
            }
            Kind::Record => match record::read_body(body)? {
                Record::Seal { from, heads } => (from, heads),
                other => {
                    self.follow(other);
                    return Some(());
                }
            },
            Kind::Change => {
                let change = older_versions::records::read_change(self.format, body)?;
                let head = older_versions::records::head_after(self.next, &change);
                (0, Vec::from_iter(head))
            }
        };
        if heads.is_empty() && from == 0 {
            // Format 1 does not say where the log stands.
            self.hole = Some(0);
        } else {
            self.hole = self.hole.filter(|hole| *hole < from);
        }
        let heads = heads.into_iter().map(|head| (head.group, head));
        self.heads.extend(heads);
        Some(())
    }

    /// Moves the head of the group that a record changes.
    fn follow(&mut self, record: Record) {
        match record {
            Record::Change { group, change } => self.change(group, &change),
            Record::Replica {
                group,
                replica,
                suspicion,
                change,
            } => {
                let head = self.heads.entry(group).or_default();
                if head.replica != replica {
                    *head = Head::default();
                }
                (head.replica, head.suspicion) = (replica, suspicion);
                self.change(group, &change);
            }
            Record::Copy { .. } | Record::Seal { .. } => {}
        }
    }

    fn change(&mut self, group: u32, change: &Change) {
        let head = self.heads.entry(group).or_default();
        (head.group, head.record) = (group, self.next);
        head.hard_state = change.hard_state.unwrap_or(head.hard_state);
        head.installed = change.after.or(head.installed);
        head.end = end_after(change).unwrap_or(head.end);
    }

    /// Searches for the next record that can be read, and certainly is one.
    fn search(&self, bytes: &[u8], from: usize) -> Option<(usize, u64)> {
        let places = (record::aligned(from + 1)..bytes.len()).step_by(8);
        let mut places = places.take_while(|at| at + HEADER_BYTES <= bytes.len());
        places.find_map(|at| {
            let Header { kind, number, .. } = Header::read(&bytes[at..])?;
            // The watermark names the record before the last seal.
            let has_seals = kind == Kind::Record && self.format >= record::SHARED_FORMAT;
            let last = self.before.marked.saturating_add(has_seals.into());
            let known = number > self.next && number <= last;
            (known && runs_to_the_end(bytes, at)).then_some((at, number))
        })
    }
}

/// Whether an unbroken sequence of records leads from here to the zeros at the end.
fn runs_to_the_end(bytes: &[u8], mut at: usize) -> bool {
    let mut before = None;
    while !is_zeros(&bytes[at..]) {
        let header = Header::read(&bytes[at..]);
        let Some(header) =
            header.filter(|h| before.is_none_or(|n| h.number.checked_sub(1) == Some(n)))
        else {
            return false;
        };
        before = Some(header.number);
        let end = at + header.record_bytes();
        at = end.min(bytes.len());
        // Otherwise a forged record could skip the real ones.
        if !is_zeros(&bytes[(end - header.padding as usize).min(at)..at]) {
            return false;
        }
    }
    true
}

fn is_zeros(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == 0)
}

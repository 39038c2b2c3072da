//! A hand-over moves keys from one store to another, with their numbers and copies of their leases.
//!
//! Both stores stage the keys beside their others, and refuse them meanwhile. The source fills its stage
//! from its own keys, and the target gets a copy in pieces. At the end one store keeps what it has staged,
//! and the other drops it. The stores do not know each other: their host decides which does what.
//!
//! Keys leave and enter a store without events, so the store skips to a later revision, before which
//! they count as compacted. That ends their watches. Other keys keep their history (see `migrated`). Below
//! request format 8 they lose it too, and only their open watches continue.
//!
//! Guarantees: each step may be repeated. A step that arrives after the end of its hand-over changes
//! nothing, since the ids rise.

use crate::answer::{Answer, KeyValue, StoreError};
use crate::command::{Command, Payload, keys_of};
use crate::deletions::Deletion;
use crate::import::Staged;
use crate::leases::{Lease, Leases};
use crate::limits::MAX_FIRST_REVISION;
use crate::range::Keys;
use crate::record::Record;
use crate::store::Store;

/// What a key counts in a piece beside its bytes and those of its value: its numbers.
const ITEM_BYTES: u64 = 48;

/// One entry of a hand-over.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum HandOverStep {
    /// As the source: stage these keys, and refuse them.
    Seal {
        /// Their intervals, in ascending order.
        parts: Vec<Keys>,
        /// The store is given up afterwards. It must have no other keys, refuses all, and stages all its leases.
        whole: bool,
        /// A key for which the source answers: the anchor by which the copies of its leases find it.
        home: Payload,
    },
    /// As the target: refuse these keys, of which the store must have none.
    Receive {
        /// Their intervals, in ascending order.
        parts: Vec<Keys>,
    },
    /// As the target: stage a [`Piece`].
    Add {
        /// Its leases. If the store has one with the same id that is no copy, it refuses the piece.
        leases: Vec<Lease>,
        /// Its keys.
        items: Vec<KeyValue>,
    },
    /// Put what is staged in force.
    Keep {
        /// The lowest revision that the store may have afterwards.
        revision: u64,
    },
    /// Discard what is staged.
    Drop {
        /// Go on refusing the keys, until another hand-over brings them back.
        fence: bool,
    },
    /// While a store imports the keys of a group that was lost: take over what that knew. The hand-overs up
    /// to this one count as ended.
    Recover {
        /// The intervals that it had given away.
        gone: Vec<Keys>,
    },
}

/// Some of what a source has sealed. The leases without keys come after all keys, and then an empty piece.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Piece {
    /// The leases, in ascending order.
    pub leases: Vec<Lease>,
    /// The keys, in ascending order.
    pub items: Vec<KeyValue>,
    /// How many keys are sealed in all.
    pub keys: u64,
    /// A revision above all at which a client may have seen them.
    pub revision: u64,
}

/// Where a [`Piece`] starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PieceCursor {
    /// The number of keys already copied.
    pub keys: u64,
    /// The last lease without keys that was copied.
    pub lease: Option<i64>,
}

/// What a store keeps about hand-overs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct HandOvers {
    /// The id of the newest one; 0: there was none.
    pub id: u64,
    /// The id of the last one that brought keys.
    pub received: u64,
    pub open: Option<Open>,
    /// The intervals that were given away.
    pub gone: Vec<Keys>,
    pub skip: Skip,
}

/// A hand-over that has not ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Open {
    pub is_target: bool,
    pub parts: Vec<Keys>,
    pub staged: Staged,
}

impl Open {
    /// A key that says whose the stage is. A target may have staged nothing but leases.
    fn first_key(&self) -> Option<&Payload> {
        match self.staged.keys.first() {
            Some(item) => Some(item.key()),
            None if self.is_target && self.staged.leases.rows() > 0 => {
                self.parts.first().map(Keys::first)
            }
            None => None,
        }
    }
}

/// The revisions that a hand-over below request format 8 has left out last. Only its own keys differ between the two.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Skip {
    pub from: u64,
    pub to: u64,
    pub parts: Vec<Keys>,
}

impl Store {
    /// Checks that the store answers for these keys. It does that itself for each entry; whoever reads
    /// has to call this.
    ///
    /// # Errors
    /// [`StoreError::Sealed`] or [`StoreError::Moved`].
    pub fn check_keys(&self, keys: &Keys) -> Result<(), StoreError> {
        let Some(state) = self.hand_overs() else {
            return Ok(());
        };
        match &state.open {
            Some(open) if overlaps(&open.parts, keys) => Err(StoreError::Sealed),
            _ if overlaps(&state.gone, keys) => Err(StoreError::Moved),
            _ => Ok(()),
        }
    }

    /// Checks that the store can say whether a lease exists. Whoever reads has to call this.
    ///
    /// # Errors
    /// [`StoreError::Sealed`]: it is only staged, and the hand-over may yet put it in force.
    pub fn check_lease(&self, id: i64) -> Result<(), StoreError> {
        match self.handed().and_then(|staged| staged.leases.get(id)) {
            Some(_) if self.leases.get(id).is_none() => Err(StoreError::Sealed),
            _ => Ok(()),
        }
    }

    /// The sealed keys and then the leases without keys, starting at `from`: at least one, and
    /// as many as fit into `bytes`. `None`: this replica has not sealed them, yet or any more.
    pub fn piece(&self, id: u64, from: PieceCursor, bytes: u64) -> Option<Piece> {
        let state = self.hand_overs().filter(|state| state.id == id)?;
        let staged = &state.open.as_ref()?.staged;
        let mut piece = Piece {
            keys: staged.keys.len() as u64,
            revision: self.revision,
            ..Piece::default()
        };
        let (mut leases, mut size) = (Leases::new(), 0);
        let rest = from.keys.min(piece.keys) as usize..staged.keys.len();
        for item in staged.keys.rows(rest) {
            let lease = staged.leases.get(item.header().lease);
            size += item.bytes() + ITEM_BYTES + lease.as_ref().map_or(0, Lease::bytes);
            if size > bytes && !piece.items.is_empty() {
                break;
            }
            if let Some(lease) = lease {
                leases.insert(lease);
            }
            piece.items.push(item.item());
        }
        if from.keys >= piece.keys {
            let has_no_keys = |lease: &Lease| staged.leases.keys(lease.id).len() == 0;
            for lease in staged.leases.after(from.lease).filter(has_no_keys) {
                size += lease.bytes();
                if size > bytes && leases.rows() > 0 {
                    break;
                }
                leases.insert(lease);
            }
        }
        piece.leases = leases.iter().collect();
        Some(piece)
    }

    /// Forgets all hand-overs, outside the log: for a copy that becomes a backup or a new cluster. Staged
    /// keys are kept if the group of the store `owns` them.
    pub fn forget_hand_overs(&mut self, owns: impl FnOnce(&[u8]) -> bool) {
        let Some(imports) = &mut self.imports else {
            return;
        };
        if let Some(open) = std::mem::take(&mut imports.hand_overs).open
            && open.first_key().is_some_and(|key| owns(key))
        {
            self.skip_to(open.staged.newest + 1);
            self.unstage(&open.staged);
        }
    }

    /// Does what [`HandOverStep::Recover`] does, outside the log: for a store that becomes a new cluster. If
    /// it has missed a hand-over, it gives up its old copy of those keys.
    pub fn recover_hand_overs(&mut self, id: u64, gone: Vec<Keys>) {
        if id > 0 {
            self.discard(&gone);
            let state = &mut self.imports.get_or_insert_default().hand_overs;
            (state.id, state.gone) = (id, gone);
        }
    }

    /// Makes up for a [`HandOverStep::Seal`] that it has missed, outside the log.
    pub fn seal_late(&mut self, id: u64, parts: Vec<Keys>, whole: bool, home: &Payload) {
        self.skip_to(0);
        let mut staged = self.stage(&parts);
        self.stage_leases(&mut staged, &parts, whole, home);
        let open = Open {
            is_target: false,
            staged,
            parts,
        };
        let state = &mut self.imports.get_or_insert_default().hand_overs;
        (state.id, state.open) = (id, Some(open));
    }

    /// Removes keys outside the log.
    pub fn discard(&mut self, parts: &[Keys]) {
        self.skip_to(0);
        self.stage(parts);
    }

    /// The id of the newest hand-over that it knows; 0: there was none.
    pub fn last_hand_over(&self) -> u64 {
        self.hand_overs().map_or(0, |state| state.id)
    }

    /// The hand-overs up to this one have ended, as far as this store took part in them.
    pub fn ended_hand_over(&self) -> u64 {
        self.last_hand_over() - u64::from(self.handed().is_some())
    }

    /// Whether this hand-over is the last one that has brought it keys.
    pub fn has_received(&self, id: u64) -> bool {
        self.hand_overs().is_some_and(|state| state.received == id)
    }

    /// Sets leases and adds keys outside the log, for a store that becomes a new cluster. The keys must be new,
    /// their leases must exist, and the store must have skipped past their revisions.
    pub fn adopt(&mut self, leases: Vec<Lease>, items: Vec<KeyValue>) {
        let mut staged = Staged::new();
        leases
            .into_iter()
            .for_each(|lease| self.leases.insert(lease));
        for item in items {
            staged.insert(Record::from_item(&item, 0));
        }
        self.unstage(&staged);
    }

    /// As [`Store::key_of_lease`], among the keys that are being handed over.
    pub fn staged_key_of_lease(&self, id: i64, from: &[u8]) -> Option<&Payload> {
        self.handed()?.leases.key_from(id, from)
    }

    pub(crate) fn hand_overs(&self) -> Option<&HandOvers> {
        let state = &self.imports.as_ref()?.hand_overs;
        (state.id > 0).then_some(state)
    }

    /// The keys that are being handed over.
    pub(crate) fn handed(&self) -> Option<&Staged> {
        Some(&self.hand_overs()?.open.as_ref()?.staged)
    }

    pub(crate) fn check_command(&self, command: &Command) -> Result<(), StoreError> {
        // A migration shared the lease after this revocation was decided. Its sender has to retry
        // through the lease log, or the other copy would survive.
        let is_shared =
            |id: &i64| self.shared_lease(*id).is_some() || self.check_lease(*id).is_err();
        if let Command::RevokeLeases { leases } = command
            && self.lease_log.is_some()
            && leases.iter().any(is_shared)
        {
            return Err(StoreError::Sealed);
        }
        match self.hand_overs() {
            // The new lease would be given up with the store.
            Some(HandOvers {
                open: Some(open), ..
            }) if matches!(command, Command::GrantLease { .. })
                && !open.is_target
                && open.parts == [Keys::all()] =>
            {
                Err(StoreError::Sealed)
            }
            Some(state) if state.open.is_some() || !state.gone.is_empty() => keys_of(command)
                .iter()
                .try_for_each(|keys| self.check_keys(keys)),
            _ => Ok(()),
        }
    }

    /// Where a watch that has read up to this revision goes on, if a hand-over of other keys came next.
    pub(crate) fn past_skip(&self, keys: &Keys, after: u64) -> u64 {
        match self.hand_overs().map(|state| &state.skip) {
            Some(skip) if after >= skip.from && !overlaps(&skip.parts, keys) => after.max(skip.to),
            _ => after,
        }
    }

    pub(crate) fn hand_over(&mut self, id: u64, step: HandOverStep) -> Result<Answer, StoreError> {
        let mut state = std::mem::take(&mut self.imports.get_or_insert_default().hand_overs);
        let answer = self.take_step(&mut state, id, step);
        self.imports.get_or_insert_default().hand_overs = state;
        answer
    }

    fn take_step(
        &mut self,
        state: &mut HandOvers,
        id: u64,
        step: HandOverStep,
    ) -> Result<Answer, StoreError> {
        let is_new = id > state.id && state.open.is_none();
        match (step, state.open.as_mut().filter(|_| id == state.id)) {
            (HandOverStep::Keep { revision }, Some(open)) => {
                let revision = revision.max(open.staged.newest + 1);
                self.skip_for(&mut state.skip, &open.parts, revision);
                self.unstage(&open.staged);
                if open.is_target {
                    state.received = id;
                    for part in &open.parts {
                        let gone = state.gone.iter().flat_map(|gone| gone.without(part));
                        state.gone = gone.collect();
                    }
                }
                state.open = None;
            }
            (HandOverStep::Drop { fence }, Some(open)) => {
                if fence {
                    state.gone.append(&mut open.parts);
                }
                state.open = None;
            }
            // The step is repeated, or has overtaken the first one, which must now be refused.
            (HandOverStep::Keep { .. } | HandOverStep::Drop { .. }, None) if is_new => {
                state.id = id
            }
            (HandOverStep::Keep { .. } | HandOverStep::Drop { .. }, None) => {}
            (HandOverStep::Seal { parts, whole, home }, None) if is_new => {
                let open = self.seal(parts, whole, &home)?;
                self.skip_for(&mut state.skip, &open.parts, 0);
                (state.id, state.open) = (id, Some(open));
            }
            (HandOverStep::Receive { parts }, None) if is_new => {
                self.check_start(self.keys_among(&parts) == 0)?;
                let open = Open {
                    is_target: true,
                    parts,
                    staged: Staged::new(),
                };
                (state.id, state.open) = (id, Some(open));
            }
            (HandOverStep::Seal { .. } | HandOverStep::Receive { .. }, Some(_)) => {}
            (HandOverStep::Recover { gone }, _) => {
                // A later hand-over may have begun and been aborted while this step was on its way.
                if self.is_importing() && self.revision == 1 && id > 0 {
                    (state.id, state.gone) = (id.max(state.id), gone);
                }
            }
            (HandOverStep::Add { leases, items }, Some(open)) if open.is_target => {
                let is_taken = |lease: &Lease| {
                    let own = self.leases.get(lease.id);
                    own.is_some_and(|own| own.mark().is_none() || own.mark() != lease.mark())
                };
                if leases.iter().any(is_taken) {
                    return Err(StoreError::LeaseExists);
                }
                open.staged.add(leases, items)?;
            }
            _ => return Err(StoreError::NoSuchHandOver),
        }
        Ok(match state.open.as_ref().filter(|_| id == state.id) {
            Some(open) => Answer::Staged {
                keys: open.staged.keys.len() as u64,
            },
            None => Answer::Imported {
                revision: self.revision,
                replaced: false,
            },
        })
    }

    fn check_start(&self, has_no_other_keys: bool) -> Result<(), StoreError> {
        match self.revision {
            _ if self.is_importing() => Err(StoreError::Importing),
            _ if !has_no_other_keys => Err(StoreError::NotEmpty),
            // No piece and no stage could hold its keys.
            revision @ MAX_FIRST_REVISION.. => Err(StoreError::Future { revision }),
            _ => Ok(()),
        }
    }

    pub(crate) fn keys_among(&self, parts: &[Keys]) -> usize {
        parts.iter().map(|part| self.items(part).len()).sum()
    }

    fn seal(&mut self, parts: Vec<Keys>, whole: bool, home: &Payload) -> Result<Open, StoreError> {
        self.check_start(!whole || self.keys_among(&parts) == self.keys.len())?;
        let mut staged = self.stage(&parts);
        self.stage_leases(&mut staged, &parts, whole, home);
        Ok(Open {
            is_target: false,
            staged,
            parts: if whole { vec![Keys::all()] } else { parts },
        })
    }

    /// Moves keys to a stage. The caller has to skip, since the past does not show it.
    fn stage(&mut self, parts: &[Keys]) -> Staged {
        let mut staged = Staged::new();
        for part in parts {
            let first = self.keys.rank(|key| part.begins_after(key));
            for _ in 0..self.items(part).len() {
                let item = self.keys.remove_at(first);
                self.bytes -= item.bytes();
                self.leases.hold(item.key(), item.header().lease, 0);
                staged.insert(item);
            }
        }
        staged
    }

    /// Stages a copy of each lease that the target needs. Both know from then on where the other one is.
    fn stage_leases(&mut self, staged: &mut Staged, parts: &[Keys], whole: bool, home: &Payload) {
        for mut lease in self.leases.clone().iter() {
            let is_anchored = lease.is_anchored_in(parts);
            if !whole && !is_anchored && staged.leases.keys(lease.id).len() == 0 {
                continue;
            }
            if let Some(part) = parts.first() {
                // No other store has this digest, and this one never has it again.
                lease.anchor(self.digest, home);
                if !is_anchored {
                    lease.anchor(self.digest, part.first());
                }
            }
            self.leases.insert(lease.clone());
            staged.leases.insert(lease);
        }
    }

    fn unstage(&mut self, staged: &Staged) {
        for mut lease in staged.leases.iter() {
            // Each of the two may know of copies that the other does not.
            if let Some(own) = self.leases.get(lease.id).and_then(|own| own.copies) {
                own.anchors
                    .iter()
                    .for_each(|key| lease.anchor(own.mark, key));
            }
            self.leases.insert(lease);
        }
        for item in staged.keys.iter() {
            self.leases.hold(item.key(), 0, item.header().lease);
            self.keys.insert(item.clone());
        }
        self.bytes += staged.bytes;
    }

    fn skip_for(&mut self, skip: &mut Skip, parts: &[Keys], revision: u64) {
        if self.migrated.is_some() {
            return self.skip_migrated(parts, revision);
        }
        let from = self.revision;
        self.summarize_deletions(from);
        let summary = self.imports.as_mut().and_then(|it| it.deletions.take());
        self.skip_to(revision);
        // Watches of other keys can still resume.
        if let Some(mut summary) = summary {
            // The keys moved in the skipped revisions. Nothing changes at the new one.
            let moved = Deletion::at_most(self.revision - 1);
            parts.iter().for_each(|part| summary.record(part, moved));
            self.imports.get_or_insert_default().deletions = Some(summary);
        }
        *skip = Skip {
            from,
            to: self.revision,
            parts: parts.to_vec(),
        };
    }
}

fn overlaps(parts: &[Keys], keys: &Keys) -> bool {
    parts.iter().any(|part| part.overlap(keys).is_some())
}

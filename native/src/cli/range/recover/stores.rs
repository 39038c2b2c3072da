//! The saved stores from which a recovered range gets its keys, and the intervals that each of them had.

use crate::cli::backup::{BackupFile, Kind};
use crate::cli::older_versions;
use crate::cli::output::Failure;
use raftwerk_disk::backup::{Head, Preamble, RevisionClock};
use raftwerk_kv::{Keys, Lease};
use raftwerk_wire::ranges::{Donor, HandOver, KeyRange, range_keys, without};

/// See the module.
pub struct Stores<'a> {
    range: &'a KeyRange,
    /// The store of the range itself, and the intervals of which that has all keys.
    own: Option<&'a BackupFile>,
    complete: Vec<Keys>,
    donors: Vec<(Donor, &'a BackupFile)>,
}

impl<'a> Stores<'a> {
    /// No store. The keys within these bounds are given up.
    pub fn none(range: &'a KeyRange, bounds: Option<(String, String)>) -> Stores<'a> {
        Stores {
            range,
            own: None,
            complete: keys_in(bounds.as_slice()),
            donors: Vec::new(),
        }
    }

    /// Those in a backup; `None` if none of them had any keys of the range.
    pub fn of(range: &'a KeyRange, file: &'a BackupFile) -> Option<Stores<'a>> {
        let (head, mut stores) = (&file.preamble.head, Stores::none(range, None));
        if !head.prefix.is_empty() || matches!(file.kind, Kind::Etcd { .. }) {
            return None;
        }
        let listed = head.ranges.iter().map(|it| range_keys(&it.from, &it.to));
        let listed = Vec::from_iter(listed);
        match &head.holds {
            Some(bounds) => stores.add(keys_in(bounds), file),
            None if head.range.is_empty() && !older_versions::has_only_keys(file) => {
                stores.add(without(&[Keys::all()], &listed.concat()), file);
            }
            None => stores.add_unnamed(file),
        }
        for (keys, store) in listed.into_iter().zip(&file.ranges) {
            stores.add(keys, store);
        }
        let mut keys = stores.donors.iter().flat_map(|(donor, _)| &donor.keys);
        let has_some = keys.any(|keys| keys.overlap(&range.keys()).is_some());
        (stores.own.is_some() || has_some).then_some(stores)
    }

    fn add(&mut self, keys: Vec<Keys>, store: &'a BackupFile) {
        if store.preamble.head.range == self.range.name {
            (self.own, self.complete) = (Some(store), keys);
        } else {
            let is_complete = true;
            self.donors.push((Donor { keys, is_complete }, store));
        }
    }

    /// Adds a store that does not say which keys it had.
    fn add_unnamed(&mut self, file: &'a BackupFile) {
        let keys = range_keys(&self.range.from, &self.range.to);
        if older_versions::has_all_keys_of(self.range) {
            (self.own, self.complete) = (Some(file), keys);
        } else {
            let is_complete = false;
            self.donors.push((Donor { keys, is_complete }, file));
        }
    }

    /// Whether the store of the range itself lacks keys of a hand-over, or has them only from an earlier time.
    pub fn lacks(&self, state: &HandOver) -> bool {
        let revision = self.own.map_or(0, |own| own.preamble.head.revision);
        revision < state.revision || !without(&state.parts(), &self.complete).is_empty()
    }

    /// Adds the source of that hand-over. Its sealed keys are newer than those of any backup.
    pub fn add_source(&mut self, state: &HandOver, file: &'a BackupFile) {
        let (keys, is_complete) = (state.parts(), is_sealed(&file.preamble.head));
        if is_complete {
            self.complete = without(&self.complete, &keys);
        }
        self.donors.insert(0, (Donor { keys, is_complete }, file));
    }

    /// Whether one of them has a lease.
    pub fn has_leases(&self) -> bool {
        let mut all = self.donors.iter().map(|(_, store)| *store).chain(self.own);
        all.any(|store| !store.preamble.leases.is_empty())
    }

    /// The store that the range gets, and the intervals in which that may lack keys. Its leases are linked
    /// with these `copies` in other groups.
    pub fn gather(&self, copies: &[Lease]) -> Result<(BackupFile, Vec<Keys>), Failure> {
        let donors = Vec::from_iter(self.donors.iter().map(|(donor, _)| donor.clone()));
        let gathering = self.range.gather(&self.complete, &donors);
        let parts = gathering.parts.into_iter().filter_map(|(keys, donor)| {
            let store = donor.map(|at| self.donors[at].1).or(self.own);
            Some((keys, store?))
        });
        let parts = Vec::from_iter(parts);
        let revisions = parts.iter().map(|(_, store)| store.preamble.head.revision);
        let heads = parts.iter().map(|(_, store)| &store.preamble.head);
        let decisive = heads.max_by_key(|head| RevisionClock::of(head));
        let own = self.own.map(|own| own.preamble.leases.clone());
        let preamble = Preamble {
            head: Head {
                range: self.range.name.clone(),
                revision: revisions.fold(0, u64::max),
                version: decisive
                    .map(|head| head.version.clone())
                    .unwrap_or_default(),
                ..Head::default()
            },
            leases: own.unwrap_or_default(),
            users: Vec::new(),
        };
        let name = format!("the keys of range {}", self.range.name);
        let store = BackupFile::of_parts(name, preamble, &parts, copies).map_err(|why| {
            let why = format!("cannot combine the keys: {why}. Nothing was changed");
            Failure::new("backup", why)
        })?;
        Ok((store, gathering.missing))
    }
}

/// Whether a saved source had sealed the keys of its hand-over, and so has exactly those.
pub fn is_sealed(head: &Head) -> bool {
    head.holds.as_ref().is_some_and(|bounds| !bounds.is_empty())
}

fn keys_in(bounds: &[(String, String)]) -> Vec<Keys> {
    bounds
        .iter()
        .flat_map(|(from, to)| range_keys(from, to))
        .collect()
}

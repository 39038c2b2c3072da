//! Linearizable prefix reads at any replica, which must match the reference store at a current revision.

use super::clients::{Response, local_read, pick};
use super::ledger::items_at;
use crate::runner::{CheckError, Context, Plugin, Source, Streams};
use raftwerk_kv::{Keys, Range, Store};
use raftwerk_sim::Stream;
use raftwerk_wire::ids::GroupId;

pub struct Lists {
    pending: Option<List>,
    rng: Stream,
}

/// A prefix read in progress.
struct List {
    call: u64,
    group: GroupId,
    keys: Keys,
    /// The group's revision when the request was sent.
    min_revision: u64,
}

impl Lists {
    pub fn new(streams: &mut Streams) -> Lists {
        Lists {
            pending: None,
            rng: streams.claim(Source::Lists),
        }
    }

    fn send(&mut self, cx: &mut Context) -> Option<List> {
        let prefix = pick(&mut self.rng, &cx.key_prefixes())?.as_bytes();
        let group = cx.cluster.map().group_of(prefix);
        Some(List {
            group,
            keys: Keys::prefix(prefix),
            min_revision: cx.clients.newest_stores.get(&group)?.revision(),
            call: cx.send(cx.any_replica(group, &mut self.rng)?, local_read())?,
        })
    }
}

impl Plugin for Lists {
    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        if let Some(list) = self.pending.take() {
            match cx.clients.response(list.call) {
                Some(Response::Read(store)) if store.check_keys(&list.keys).is_ok() => {
                    list.check(cx, &store)?
                }
                Some(_) => {}
                None => self.pending = Some(list),
            }
        } else if cx.is_under_load() && self.rng.below(4) == 0 {
            self.pending = self.send(cx);
        }
        Ok(())
    }
}

impl List {
    /// Checks that the response is not stale, and matches the reference store at its revision.
    fn check(self, cx: &mut Context, store: &Store) -> Result<(), CheckError> {
        let revision = store.revision();
        let min_revision = self.min_revision;
        if revision < min_revision {
            return Err(
                format!("a list is stale: revision {revision} after {min_revision}").into(),
            );
        }
        let expected = items_at(&cx.cluster, self.group, &self.keys, revision);
        let items = store.read(&Range::of(self.keys)).map(|page| page.items);
        if items.as_ref() != Ok(&expected) {
            return Err(format!(
                "a list is wrong: {items:?} instead of {expected:?} at revision {revision}"
            )
            .into());
        }
        cx.count("reads.lists", 1);
        Ok(())
    }
}

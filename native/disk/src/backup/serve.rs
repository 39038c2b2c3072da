//! Makes a backup of a store while the store goes on changing. A clone shares its contents with the
//! store, so it is made at once and never changes.

use super::{END, Head, bytes, push};
use raftwerk_kv::{Payload, Store};
use sha2::{Digest, Sha256};
use std::ops::ControlFlow;

/// Keys read at a time.
const PAGE: usize = 256;

/// Bytes passed on at a time; a piece is longer if a single value is.
const PIECE: usize = 256 << 10;

/// A store at one revision, about to become a backup.
pub struct Copy {
    store: Store,
    prefix: Payload,
    head: Head,
    length: u64,
    padding: u64,
}

impl Copy {
    /// Counts what will be in the backup, which takes a moment with millions of keys.
    #[must_use]
    pub fn new(store: Store, prefix: Payload, mut head: Head) -> Copy {
        head.revision = store.revision();
        head.prefix = String::from_utf8_lossy(&prefix).into_owned();
        let mut length = 0;
        let counted = pages(&store, &prefix, |page| {
            head.keys += page.len() as u64;
            length += page.iter().map(bytes).sum::<u64>();
            ControlFlow::Continue(())
        });
        debug_assert!(counted.is_continue());
        length += (head.encode().len() + END) as u64;
        Copy {
            store,
            prefix,
            head,
            length,
            padding: 0,
        }
    }

    /// `etcdctl snapshot save` keeps only a file of whole sectors and a SHA-256.
    #[must_use]
    pub fn padded(mut self) -> Copy {
        let contents = self.length - Sha256::output_size() as u64;
        self.padding = contents.next_multiple_of(512) - contents;
        self
    }

    /// Length of the whole backup in bytes.
    #[must_use]
    pub fn length(&self) -> u64 {
        self.length + self.padding
    }

    /// The revision of the store in it.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.head.revision
    }

    /// Passes the backup on piece by piece, until it is complete or `to` breaks off.
    pub fn write(self, mut to: impl FnMut(Vec<u8>) -> ControlFlow<()>) {
        let (mut sum, mut piece) = (Sha256::new(), self.head.encode_padded(self.padding));
        let mut give = |piece: &mut Vec<u8>| {
            sum.update(&piece);
            to(std::mem::take(piece))
        };
        let written = pages(&self.store, &self.prefix, |page| {
            for item in page {
                push(&mut piece, item);
                if piece.len() >= PIECE {
                    give(&mut piece)?;
                }
            }
            ControlFlow::Continue(())
        });
        piece.push(0);
        if written.is_continue() && give(&mut piece).is_continue() {
            let _last = to(sum.finalize().to_vec());
        }
    }
}

/// All keys with a prefix, in order.
fn pages(
    store: &Store,
    prefix: &[u8],
    mut each: impl FnMut(&[raftwerk_kv::KeyValue]) -> ControlFlow<()>,
) -> ControlFlow<()> {
    let mut after: Option<Payload> = None;
    loop {
        let page = store.range(prefix, after.as_deref(), PAGE);
        each(&page.items)?;
        match page.items.last() {
            Some(last) if page.more => after = Some(Payload::clone(&last.key)),
            _ => return ControlFlow::Continue(()),
        }
    }
}

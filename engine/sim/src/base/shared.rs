//! A list whose copies share common parts, so that a world is cheap to clone.
//!
//! Items are stored in chunks of [`CHUNK`]. A clone copies one pointer per chunk, and the first
//! change after it copies one chunk. Logs on disk and the checks' records only grow at the end, so
//! a snapshot of a long run costs little more than its new part.

use std::sync::Arc;

const CHUNK: usize = 64;

/// A copy-on-write list.
#[derive(Clone, Debug)]
pub(crate) struct SharedList<T> {
    chunks: Vec<Arc<Vec<T>>>,
    len: usize,
}

impl<T> Default for SharedList<T> {
    fn default() -> SharedList<T> {
        SharedList {
            chunks: Vec::new(),
            len: 0,
        }
    }
}

impl<T: Clone> SharedList<T> {
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn get(&self, index: usize) -> Option<&T> {
        self.chunks.get(index / CHUNK)?.get(index % CHUNK)
    }

    pub fn get_mut(&mut self, index: usize) -> Option<&mut T> {
        Arc::make_mut(self.chunks.get_mut(index / CHUNK)?).get_mut(index % CHUNK)
    }

    pub fn last(&self) -> Option<&T> {
        self.get(self.len.checked_sub(1)?)
    }

    pub fn push(&mut self, item: T) {
        if self.len.is_multiple_of(CHUNK) {
            self.chunks.push(Arc::new(Vec::with_capacity(CHUNK)));
        }
        let chunk = self
            .chunks
            .last_mut()
            .expect("the list has a chunk after the push above");
        Arc::make_mut(chunk).push(item);
        self.len += 1;
    }

    /// Removes the first `count` items. After this, nothing is shared with earlier copies.
    pub fn drop_front(&mut self, count: usize) {
        let mut rest = SharedList::default();
        let kept = self.iter().skip(count).cloned();
        kept.for_each(|item| rest.push(item));
        *self = rest;
    }

    /// Keeps the first `len` items.
    pub fn truncate(&mut self, len: usize) {
        if len >= self.len {
            return;
        }
        self.chunks.truncate(len.div_ceil(CHUNK));
        if !len.is_multiple_of(CHUNK)
            && let Some(chunk) = self.chunks.last_mut()
        {
            Arc::make_mut(chunk).truncate(len % CHUNK);
        }
        self.len = len;
    }

    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.chunks.iter().flat_map(|chunk| chunk.iter())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn behaves_like_vec_and_clones_are_independent(steps: Vec<(u8, u16)>) {
            let mut shared = SharedList::default();
            let mut expected = Vec::new();
            // A clone of both lists, which later operations must not affect.
            let mut saved: Option<(SharedList<u16>, Vec<u16>)> = None;
            const TRUNCATE: u8 = 0;
            const CLONE: u8 = 1;
            const OVERWRITE: u8 = 2;
            const DROP_FRONT: u8 = 3;
            // Apply the same random operations to both lists. 12 of 16 operations append.
            for (operation, value) in steps {
                match operation % 16 {
                    TRUNCATE => {
                        shared.truncate(usize::from(value) % 200);
                        expected.truncate(usize::from(value) % 200);
                    }
                    CLONE => saved = Some((shared.clone(), expected.clone())),
                    DROP_FRONT => {
                        shared.drop_front(usize::from(value) % 100);
                        expected.drain(..expected.len().min(usize::from(value) % 100));
                    }
                    OVERWRITE => {
                        let index = usize::from(value) % 200;
                        if let Some(item) = shared.get_mut(index) {
                            *item = value;
                            expected[index] = value;
                        }
                    }
                    _ => {
                        for n in 0..20 {
                            shared.push(n);
                            expected.push(n);
                        }
                    }
                }
                prop_assert_eq!(shared.len(), expected.len());
                prop_assert_eq!(shared.last(), expected.last());
                prop_assert!(shared.iter().eq(expected.iter()));
            }
            if let Some((shared, expected)) = saved {
                prop_assert!(shared.iter().eq(expected.iter()));
            }
        }
    }
}

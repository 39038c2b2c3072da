//! Reads backup files.

use raftwerk_disk::backup::{Preamble, Reader};
use raftwerk_kv::KeyValue;
use std::path::Path;

/// The stores in a backup, that of `main` first.
pub fn stores(file: &Path) -> Vec<(Preamble, Vec<KeyValue>)> {
    let mut next = Some(Reader::open(std::fs::File::open(file).unwrap()).unwrap());
    let mut stores = Vec::new();
    while let Some(mut reader) = next {
        let items = std::iter::from_fn(|| reader.next_key().unwrap()).collect();
        stores.push((reader.preamble.clone(), items));
        next = reader.next_store().unwrap();
    }
    stores
}

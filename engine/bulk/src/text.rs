//! This crate's part of the message catalog; see [`raftwerk_wire::text`].

use raftwerk_wire::text::Catalog;
pub(crate) use raftwerk_wire::text::t;
use std::sync::LazyLock;

/// This crate's catalog files.
pub const FILES: &[&str] = &[include_str!("../text/errors.txt")];

pub(crate) fn get(key: &'static str) -> &'static str {
    static CATALOG: LazyLock<Catalog> = LazyLock::new(|| Catalog::parse(FILES));
    CATALOG.find(key).unwrap_or(key)
}

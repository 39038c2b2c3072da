//! The simulator's part of the message catalog; see [`raftwerk_wire::text`].

use raftwerk_wire::text::Catalog;
pub(crate) use raftwerk_wire::text::t;
use std::sync::LazyLock;

/// This crate's catalog files.
pub const FILES: &[&str] = &[
    include_str!("../../text/actions.txt"),
    include_str!("../../text/checks.txt"),
];

pub(crate) static CATALOG: LazyLock<Catalog> = LazyLock::new(|| Catalog::parse(FILES));

/// The message in the current language, or the key if there is none.
#[must_use]
pub fn get(key: &'static str) -> &'static str {
    CATALOG
        .find(key)
        .unwrap_or_else(|| raftwerk_wire::text::get(key))
}

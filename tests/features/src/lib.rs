//! An empty crate that lets `cargo test` and `cargo test -p CRATE` share their build artifacts.
//!
//! Cargo resolves features from the packages that a command selects. One differing feature in `libc` or
//! `syn` recompiles everything above it. Every tested crate therefore has this crate as a
//! dev-dependency, and its manifest enables each feature that would otherwise differ.
//!
//! `xtask/tests/shared_artifacts.rs` fails if a feature is missing here, and names it.

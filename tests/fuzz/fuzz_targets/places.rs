//! Fuzzes the `places` decoder. Its checks are in `tests/decoders`.
#![no_main]

/// Tracks allocations, so that excessive memory use fails the run.
#[global_allocator]
static METER: raftwerk_decoders::meter::Meter = raftwerk_decoders::meter::Meter;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| raftwerk_decoders::fuzz("places", bytes));

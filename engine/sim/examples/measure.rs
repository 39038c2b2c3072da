//! Measures a long history's memory use and the time to seek to random positions.
//!
//! Usage: `measure [events] [seed]`. Without a seed, it runs the playground setup with a light
//! workload.

use raftwerk_sim::{History, Setup, Workload};
use std::time::Instant;

/// The resident set size. It is 0 on systems without `/proc`.
fn resident_bytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status
        .lines()
        .find(|line| line.starts_with("VmRSS:"))
        .unwrap_or_default();
    line.split_whitespace()
        .nth(1)
        .and_then(|kib| kib.parse::<u64>().ok())
        .unwrap_or(0)
        << 10
}

fn main() {
    let mut args = std::env::args()
        .skip(1)
        .filter_map(|arg| arg.parse::<u64>().ok());
    let events = args.next().unwrap_or(100_000);
    let setup = match args.next() {
        Some(seed) => Setup::random(seed),
        None => {
            let mut setup = Setup::playground(5, 7);
            setup.workload = Workload {
                pause_min: 200_000,
                pause_max: 2_000_000,
                keys: 4,
                put: 3,
                read_leader: 1,
                ..Workload::default()
            };
            setup
        }
    };
    let before = resident_bytes();
    let mut history = History::new(setup);
    let started = Instant::now();
    while history.end() < events && history.forward() {}
    let play_seconds = started.elapsed().as_secs_f64();
    let resident_growth = resident_bytes() - before;
    let mut seek_micros = Vec::new();
    // Seek to pseudo-random positions, drawn from a linear congruential generator.
    let mut random = 12_345_u64;
    for _ in 0..400 {
        random = random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        let started = Instant::now();
        history.seek((random >> 20) % history.end());
        seek_micros.push(started.elapsed().as_micros());
    }
    seek_micros.sort_unstable();
    println!(
        "{} events in {play_seconds:.2} s ({:.0} per second), {} simulated seconds, {} committed",
        history.end(),
        history.end() as f64 / play_seconds,
        history.now() / 1_000_000,
        history.world().main().committed(),
    );
    println!(
        "memory {:.1} MB resident, {:.1} MB estimated; seek p50 {} us, p95 {} us, worst {} us",
        resident_growth as f64 / 1e6,
        history.memory_estimate() as f64 / 1e6,
        seek_micros[seek_micros.len() / 2],
        seek_micros[seek_micros.len() * 95 / 100],
        seek_micros[seek_micros.len() - 1],
    );
}

//! Runs every decoder on the stored samples and on a fixed number of their mutations.
//!
//! `RAFTWERK_REWRITE=1` stores new samples. A stored sample never changes: when a binary format
//! does, the new sample is stored next to the old one with the next number.
//! `RAFTWERK_FUZZ_INPUTS=N` sets the number of mutations per target, and `RAFTWERK_FUZZ_SEED=S` the
//! seed.

use raftwerk_decoders::meter::{self, Meter};
use raftwerk_decoders::mutate::{Random, mutate};
use raftwerk_decoders::{TARGETS, Target};
use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;

#[global_allocator]
static METER: Meter = Meter;

/// The default number of mutations per target.
const INPUTS: u64 = 50_000;

fn env_number(name: &str, default_value: u64) -> u64 {
    let Ok(text) = std::env::var(name) else {
        return default_value;
    };
    text.parse()
        .unwrap_or_else(|_| panic!("{name} must be a number, not {text:?}"))
}

fn samples_dir(target: &Target) -> PathBuf {
    let here = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    here.join("samples").join(target.name)
}

/// The stored samples as `(file name, bytes)`, sorted by name.
fn stored_samples(target: &Target) -> Vec<(String, Vec<u8>)> {
    let Ok(found) = fs::read_dir(samples_dir(target)) else {
        return Vec::new();
    };
    let mut files: Vec<(String, Vec<u8>)> = found
        .map(|file| {
            let path = file.expect("readable").path();
            let name = path
                .file_name()
                .expect("a file has a name")
                .to_string_lossy()
                .into_owned();
            (name, fs::read(path).expect("readable"))
        })
        .collect();
    files.sort();
    files
}

/// Whether the target's format is text. Text formats may gain optional fields, while binary ones
/// change only with a new version.
fn is_text(target: &Target) -> bool {
    let texts = [
        "observe", "body", "query", "run", "scenario", "file", "url", "header", "flag", "name",
        "places",
    ];
    texts.contains(&target.name)
}

/// Whether a stored sample is deliberately no longer accepted, because it predates the first release.
fn is_obsolete(target: &Target, file: &str) -> bool {
    match target.name {
        // A file name ends in the sample's version. These versions predate a format change.
        "observe" => file.ends_with(".1") || file == "event.2",
        "scenario" => file.ends_with(".1"),
        _ => false,
    }
}

/// Every sample that an earlier version stored must still decode, and today's encoding of each
/// sample must be stored.
#[test]
fn all_stored_samples_are_still_read() {
    let rewrite = std::env::var_os("RAFTWERK_REWRITE").is_some();
    for target in TARGETS {
        let files = stored_samples(target);
        for (name, bytes) in (target.samples)() {
            // Stored samples are named `NAME.1`, `NAME.2` and so on. The current encoding must be
            // among them.
            let versions = files
                .iter()
                .filter(|(file, _)| file.rsplit_once('.').is_some_and(|(stem, _)| stem == name));
            let stored_versions = versions.clone().count();
            let mut supported = versions
                .clone()
                .filter(|(file, _)| !is_obsolete(target, file));
            let is_stored = versions.clone().any(|(_, stored)| *stored == bytes);
            // A text format may gain optional fields without a new version, so any stored sample
            // that is still supported is enough.
            if is_stored || (is_text(target) && supported.next().is_some()) {
                continue;
            }
            assert!(
                rewrite,
                "{}: the sample {name} differs from every stored version. If the format change is \
                 intended, raise its version, and store the new sample with RAFTWERK_REWRITE=1",
                target.name
            );
            fs::create_dir_all(samples_dir(target)).unwrap();
            let file = samples_dir(target).join(format!("{name}.{}", stored_versions + 1));
            fs::write(file, bytes).unwrap();
        }
        // Every stored sample must decode, except the obsolete ones, which must be rejected.
        for (name, bytes) in stored_samples(target) {
            let accepted = (target.run)(&bytes);
            assert_eq!(
                accepted,
                !is_obsolete(target, &name),
                "{}: {name}",
                target.name
            );
        }
    }
}

/// Runs a target. If it panics, reports the input in a form that can be stored as a sample.
fn run(target: &Target, input: &[u8], what: &str) -> bool {
    match catch_unwind(AssertUnwindSafe(|| (target.run)(input))) {
        Ok(accepted) => accepted,
        Err(_) => panic!(
            "{}: {what}: {}\n{:?}",
            target.name,
            hex(input),
            String::from_utf8_lossy(input)
        ),
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[test]
#[ignore = "takes minutes; run by `cargo xtask test fuzz`"]
fn mutations_do_no_harm() {
    let inputs = env_number("RAFTWERK_FUZZ_INPUTS", INPUTS);
    let seed = env_number("RAFTWERK_FUZZ_SEED", 1);
    for (target_index, target) in TARGETS.iter().enumerate() {
        let mut samples = stored_samples(target);
        samples.retain(|(name, _)| !is_obsolete(target, name));
        let samples: Vec<Vec<u8>> = samples.into_iter().map(|(_, bytes)| bytes).collect();
        assert!(!samples.is_empty(), "{}: no samples", target.name);
        let mut rng = Random::new((seed << 8) | target_index as u64);
        let mut accepted = 0;
        for input in 0..inputs {
            let bytes = mutate(&samples, &mut rng);
            accepted += u64::from(run(target, &bytes, &format!("mutation {input}")));
        }
        // Too few accepted inputs would mean that mutations never get past the first check, and too
        // many that they are too mild.
        let accepted_percent = accepted * 100 / inputs.max(1);
        assert!(
            (1..=95).contains(&accepted_percent),
            "{}: {accepted_percent} % accepted",
            target.name
        );
        println!(
            "{}: {inputs} inputs, {accepted_percent} % accepted",
            target.name
        );
    }
}

/// Otherwise a decoder would be missing from the fuzzer.
#[test]
fn the_fuzzer_has_every_target() {
    let fuzz = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../fuzz");
    let manifest = fs::read_to_string(fuzz.join("Cargo.toml")).expect("readable");
    for Target { name, .. } in TARGETS {
        let file = fs::read_to_string(fuzz.join(format!("fuzz_targets/{name}.rs")));
        let file = file.unwrap_or_else(|err| panic!("{name}: {err}"));
        assert!(file.contains(&format!("fuzz({name:?}, bytes)")), "{name}");
        assert!(manifest.contains(&format!("name = {name:?}")), "{name}");
    }
    let files = fs::read_dir(fuzz.join("fuzz_targets")).expect("readable");
    assert_eq!(files.count(), TARGETS.len(), "a file for each target");
}

#[test]
fn noise_does_no_harm() {
    let mut rng = Random::new(7);
    for target in TARGETS {
        for input in 0..500 {
            let length = rng.below(200);
            let bytes: Vec<u8> = (0..length).map(|_| rng.bits() as u8).collect();
            run(target, &bytes, &format!("noise {input}"));
        }
    }
}

#[test]
fn the_meter_counts() {
    let (bytes, peak) = meter::measure_peak(|| vec![0u8; 10_000].len() + vec![0u8; 5_000].len());
    assert_eq!(bytes, 15_000);
    assert!((10_000..=15_100).contains(&peak), "{peak}");
    let greedy = catch_unwind(|| meter::with_memory_limit(b"x", 2, |_| drop(vec![0u8; 1 << 20])));
    assert!(greedy.is_err(), "a megabyte for one byte is too much");
}

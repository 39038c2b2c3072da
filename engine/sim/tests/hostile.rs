//! Run links are untrusted, so every valid setup must run. Tries extreme values for each number.

use raftwerk_sim::{Setup, World};
use serde_json::Value;

const EXTREME_VALUES: [u64; 7] = [
    0,
    1,
    1_000_000,
    u32::MAX as u64,
    1 << 40,
    u64::MAX / 2,
    u64::MAX,
];
const STEPS: u64 = 1_500;

/// The paths of all numbers below a value, as JSON pointers.
fn collect_number_paths(value: &Value, path: &str, found: &mut Vec<String>) {
    match value {
        Value::Object(fields) => {
            for (name, value) in fields {
                collect_number_paths(value, &format!("{path}/{name}"), found);
            }
        }
        Value::Number(_) => found.push(path.to_string()),
        _ => {}
    }
}

/// Plays a setup, if it is valid.
fn play_if_valid(changed: Value) -> bool {
    let Ok(setup) = serde_json::from_value::<Setup>(changed) else {
        return false;
    };
    if setup.validate().is_err() {
        return false;
    }
    let mut world = World::new(&setup);
    for _ in 0..STEPS {
        if !world.step() || world.main().violation().is_some() {
            break;
        }
    }
    true
}

/// Plays the setup with each number set to extreme values. Returns how many variants were valid.
fn play_extreme_variants(setup: &Setup) -> u64 {
    let original = serde_json::to_value(setup).expect("a setup is serializable");
    let mut paths = Vec::new();
    collect_number_paths(&original, "", &mut paths);
    assert!(paths.len() > 80, "{} numbers", paths.len());
    let mut count = 0;
    for path in paths {
        for extreme in EXTREME_VALUES {
            let mut changed = original.clone();
            *changed.pointer_mut(&path).expect("the path exists") = extreme.into();
            println!("{path} = {extreme}");
            count += u64::from(play_if_valid(changed));
        }
    }
    count
}

#[test]
fn extreme_setup_values_do_not_panic() {
    // Three arbitrary seeds.
    let setups = [3, 12, 40].map(Setup::random);
    let fault_free = Setup::playground(5, 1).with_autopilot(Some(3));
    for setup in setups.iter().chain([&fault_free]) {
        let played = play_extreme_variants(setup);
        assert!(played > 100, "{played} were played");
    }
}

#[test]
fn combined_extreme_values_do_not_panic() {
    let mut paths = Vec::new();
    let mut rng = raftwerk_core::rng::Rng::new(7);
    let mut draw = |below: usize| rng.below(below as u64) as usize;
    let mut count = 0;
    for seed in 0..2_000 {
        let mut changed =
            serde_json::to_value(Setup::random(seed % 50)).expect("a setup is serializable");
        paths.clear();
        collect_number_paths(&changed, "", &mut paths);
        let mut label = format!("seed {}", seed % 50);
        // Set two to five random numbers to extreme values.
        for _ in 0..2 + draw(4) {
            let path = &paths[draw(paths.len())];
            let extreme = EXTREME_VALUES[draw(EXTREME_VALUES.len())];
            *changed.pointer_mut(path).expect("the path exists") = extreme.into();
            label += &format!(", {path} = {extreme}");
        }
        println!("{label}");
        count += u64::from(play_if_valid(changed));
    }
    assert!(count > 100, "{count} were played");
}

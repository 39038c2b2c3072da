//! The control: without a mutant, no check may fail in any profile.

use super::{Options, parallel_map};
use crate::profiles::Profile;
use serde_json::{Value, json};

/// Runs this many seeds of each profile. Returns the failures, each followed by a command that reproduces it.
pub fn control(
    options: &Options,
    seeds: u64,
    profiles: &'static [Profile],
) -> (Vec<String>, Value) {
    let profiles = Vec::from_iter(profiles);
    let name = |profile: &&Profile| profile.name;
    let failures = parallel_map(&profiles, options.threads, name, |profile, progress| {
        let run_seed = |seed| {
            progress(seed);
            let failure = profile.script(seed).generate(options.steps).failure()?;
            let name = profile.name;
            let steps = options.steps;
            Some([
                format!("no mutant; {name}, seed {seed}: {failure}"),
                format!(
                    "  reproduce: cargo xtask sim --profile {name} --seed {seed} --steps {steps}"
                ),
            ])
        };
        (0..seeds).filter_map(run_seed).collect::<Vec<_>>()
    });
    let failures = failures.concat();
    // The JSON names must not change: `courses` is the number of profiles.
    let summary = json!({
        "courses": profiles.len(),
        "seeds": seeds,
        "violations": failures.len(),
    });
    (failures.concat(), summary)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::profiles::Driver;
    use clap::Parser;
    use raftwerk_sim::Setup;

    /// A correct cluster whose disks lose writes that they reported as synced.
    fn lying(seed: u64) -> Setup {
        let mut setup = Setup::random(seed);
        setup.disk.volatile_syncs = 8;
        setup
    }

    #[test]
    fn a_failure_is_reported_with_its_replay_command() {
        const fn profile(name: &'static str, setup: fn(u64) -> Setup) -> Profile {
            Profile {
                name,
                about: "",
                setup,
                driver: Driver::Events,
                plugins: &[],
            }
        }
        static PROFILES: [Profile; 2] = [profile("honest", Setup::random), profile("lying", lying)];
        let options = Options::parse_from(["mutation", "--steps", "4000", "--threads", "1"]);
        let seeds = 6;
        let (failures, summary) = control(&options, seeds, &PROFILES);
        // Each failure has two lines: its description, and the command that reproduces it.
        assert_eq!(
            summary["violations"].as_u64(),
            Some(failures.len() as u64 / 2)
        );
        assert!(!failures.is_empty());
        for lines in failures.chunks(2) {
            let seed = lines[0].strip_prefix("no mutant; lying, seed ");
            let seed = seed
                .and_then(|rest| rest.split(':').next())
                .expect("a seed");
            let replay_hint =
                format!("  reproduce: cargo xtask sim --profile lying --seed {seed} --steps 4000");
            assert_eq!(lines[1], replay_hint);
        }
    }
}

//! The control: with nothing broken, no check may fail in any profile.

use crate::{Options, each};
use raftwerk_lab::runner::catch_panic;
use raftwerk_lab::{CheckOptions, GroupProfile};
use serde_json::{Value, json};

/// Plays this many seeds of some profiles, with the checkers of a run watching. Returns what fails,
/// each with a command that reproduces it, shrinks it, and ends in a link.
pub fn control(options: &Options, seeds: u64, profiles: &[GroupProfile]) -> (Vec<String>, Value) {
    let name = |profile: &GroupProfile| profile.name;
    let wrong = each(profiles, options.threads, name, |profile, progress| {
        let play = |seed| {
            progress(seed);
            let what = wrong(profile, seed, options.steps)?;
            let (name, steps) = (profile.name, options.steps);
            let storm = "cargo run --release -p raftwerk-lab --bin storm --";
            Some([
                format!("nothing is broken; {name}, seed {seed}: {what}"),
                format!("  reproduce: {storm} --course {name} --seed {seed} --steps {steps}"),
            ])
        };
        (0..seeds).filter_map(play).collect::<Vec<_>>()
    });
    let wrong = wrong.concat();
    let object = json!({
        "courses": profiles.len(),
        "seeds": seeds,
        "violations": wrong.len(),
    });
    (wrong.concat(), object)
}

/// What fails with one seed, or what could not be decided.
fn wrong(profile: &GroupProfile, seed: u64, steps: u64) -> Option<String> {
    let checks = CheckOptions {
        refine: true,
        ..CheckOptions::default()
    };
    match catch_panic(|| profile.run(seed, steps, &checks)) {
        Err(why) => Some(format!("panic: {why}")),
        Ok(report) => match (report.violation, report.checked.gave_up) {
            (Some(violation), _) => Some(format!("{}: {}", violation.check, violation.detail)),
            (None, Some(why)) => Some(format!("the search for an order was cut off at {why}")),
            (None, None) => None,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Options;
    use clap::Parser;
    use raftwerk_sim::Setup;

    /// Nothing is broken except the disks, which forget what they reported as synced.
    fn lying(seed: u64) -> Setup {
        let mut setup = Setup::storm(seed);
        setup.disk.lies = 8;
        setup
    }

    #[test]
    fn what_fails_is_reported_with_the_line_that_shows_it_again() {
        let profile = |name, setup| GroupProfile {
            name,
            about: "For a test.",
            setup,
            play: |world, steps| while world.events() < steps && world.step() {},
        };
        let options = Options::parse_from(["sabotage", "--steps", "4000", "--threads", "1"]);
        let profiles = [profile("honest", Setup::storm), profile("lying", lying)];
        let (wrong, object) = control(&options, 6, &profiles);
        assert_eq!(object["violations"].as_u64(), Some(wrong.len() as u64 / 2));
        assert!(!wrong.is_empty());
        for lines in wrong.chunks(2) {
            let seed = lines[0].strip_prefix("nothing is broken; lying, seed ");
            let seed = seed
                .and_then(|rest| rest.split(':').next())
                .expect("a seed");
            let storm = "cargo run --release -p raftwerk-lab --bin storm --";
            let again = format!("  reproduce: {storm} --course lying --seed {seed} --steps 4000");
            assert_eq!(lines[1], again);
        }
    }
}

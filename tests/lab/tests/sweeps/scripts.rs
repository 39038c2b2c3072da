//! The regression scripts in `tests/lab/scripts`.

use raftwerk_lab::runner::Script;
use std::fs;

fn regression_scripts() -> impl Iterator<Item = String> {
    let files = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts"));
    let read = |file: std::io::Result<fs::DirEntry>| fs::read_to_string(file?.path());
    files
        .expect("tests/lab/scripts exists")
        .map(move |file| read(file).expect("a text file"))
}

#[test]
fn regression_scripts_pass_and_reach_their_counters() {
    for text in regression_scripts() {
        let script: Script = text.parse().unwrap();
        assert!(!script.expected.is_empty(), "no `expect` line: {text}");
        let outcome = script.run();
        assert_eq!(outcome.failure(), None, "{text}");
        // A skipped action usually means that the script no longer tests what it was written for. Only
        // a script that declares `expect actions.rejected` skips an action, and then exactly one.
        let rejections = usize::from(script.expected.contains(&"actions.rejected".into()));
        assert_eq!(outcome.skipped.len(), rejections, "{text}");
    }
}

/// A comment `# Catches NAME...` lists the mutants that a script must detect.
#[cfg(feature = "mutants")]
#[test]
fn regression_scripts_catch_their_mutants() {
    let mut missed = Vec::new();
    for text in regression_scripts() {
        let lists = text
            .lines()
            .filter_map(|line| line.strip_prefix("# Catches "));
        for name in lists.flat_map(str::split_whitespace) {
            let mutant = raftwerk_lab::mutation::Mutant::named(name).unwrap();
            let _active = mutant.activate();
            let failure = text.parse::<Script>().unwrap().run().failure();
            if !failure
                .as_ref()
                .is_some_and(|failure| failure.contains(mutant.check))
            {
                missed.push((name.to_string(), failure));
            }
        }
    }
    assert_eq!(missed, []);
}

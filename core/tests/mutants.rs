//! The patcher in `core/mutants/patcher`, which turns diffs into run-time branches.

#[allow(dead_code)]
#[path = "../mutants/patcher/mod.rs"]
mod patcher;

const SOURCE: &str = "\
impl Raft {
    fn vote(&mut self, mine: u64, theirs: u64) -> bool {
        self.reset();
        let newer = mine < theirs;
        match self.vote {
            Some(_) if self.leads() => false,
            _ => newer,
        }
    }

    fn record(&mut self, last: u64) {
        let new_match = Match {
            index: last,
        };
        self.save(new_match);
        match self.check(Probe {
            term: 1,
        }) {
            _ => {}
        }
    }
}
";

/// `SOURCE` with one mutant applied, and all whitespace removed.
fn patched(edit: &str) -> Result<String, String> {
    let diff = format!("# a-rule (P5): It is gone.\n--- x.rs\n{edit}");
    let text = patcher::branches::apply(
        "x.rs",
        SOURCE,
        &patcher::diff::read(&diff, |_| "BROKEN".into())?,
    )?;
    Ok(text.split_whitespace().collect())
}

/// The patcher wraps each mutated statement, binding or match arm in a condition, here `BROKEN`.
/// Each case is a diff and the code expected from it.
#[test]
fn each_kind_of_edit_becomes_a_branch() {
    let cases = [
        ("-self.reset();", "ifBROKEN{}else{self.reset();}"),
        (
            " self.reset();\n+self.stop();",
            "self.reset();ifBROKEN{self.stop();}else{}",
        ),
        (
            "-let newer = mine < theirs;\n+let newer = true;",
            "letnewer=ifBROKEN{true}else{mine<theirs};",
        ),
        (
            "-Some(_) if self.leads() => false,",
            "Some(_)if!BROKEN&&(self.leads())=>false,",
        ),
        ("-_ => newer,\n+_ => true,", "_ifBROKEN=>true,_=>newer,"),
        (
            "-index: last,\n+index: 0,",
            "letnew_match=ifBROKEN{Match{index:0,}}else{Match{index:last,}};",
        ),
    ];
    for (edit, branch) in cases {
        let text = patched(edit).expect("the diff applies");
        assert!(text.contains(branch), "{edit}\n{text}");
    }
}

/// The patcher mistakes the fields of a value in the head of a `match` for its arms.
#[test]
fn edit_without_a_branch_fails_the_build() {
    let err = patched("-term: 1,\n+term: 2,").expect_err("there is no arm to guard");
    assert!(err.contains("a-rule: src/x.rs: the edit got no branch"));
}

#[test]
fn stale_diff_fails_the_build() {
    for stale_edit in [
        "-self.restart();",
        "-let newer = mine < theirs;\n-return newer;",
    ] {
        let err = patched(stale_edit).expect_err("the text is missing");
        // The error names the mutant and its file, and quotes the missing text. Compare only the
        // first nine characters after the diff's leading "-".
        assert!(
            err.contains("a-rule: src/x.rs") && err.contains(&stale_edit[1..10]),
            "{err}"
        );
    }
}

#[cfg(feature = "mutants")]
mod broken {
    use raftwerk_core::Rule;
    use std::collections::BTreeSet;

    #[test]
    fn names_are_unique_and_resolve() {
        let names: BTreeSet<&str> = Rule::ALL.iter().map(|rule| rule.name()).collect();
        assert_eq!(names.len(), Rule::ALL.len());
        for rule in Rule::ALL {
            let name = rule.name();
            assert_eq!(Rule::named(name), Some(*rule));
            // Each mutant cites the source of the rule that it breaks: the paper ("P5.2"), the
            // thesis ("T"), HotCloud 2017 or FAST 2018.
            assert!(rule.section().starts_with(['P', 'T', 'H', 'F']), "{name}");
            assert!(
                rule.what().ends_with('.') && !rule.edits().is_empty(),
                "{name}"
            );
        }
        assert_eq!(Rule::named("none"), None);
    }
}

/// Only the slower suites compile every crate with its mutants, so a stale diff would go unnoticed.
#[test]
fn every_mutant_applies_to_the_current_source() {
    let core = std::path::Path::new(env!("CARGO_MANIFEST_DIR"));
    let out = tempfile::tempdir().unwrap();
    assert_eq!(patcher::patch_core(core, out.path()), Ok(()));

    let mut patched = 0;
    for parent in ["../engine", "../native"] {
        for entry in std::fs::read_dir(core.join(parent)).unwrap() {
            let package = entry.unwrap().path();
            let manifest = std::fs::read_to_string(package.join("Cargo.toml"));
            if manifest.is_ok_and(|manifest| manifest.contains("/core/build.rs")) {
                let result = patcher::patch_crate(&package, out.path());
                assert_eq!(result, Ok(()), "{}", package.display());
                patched += 1;
            }
        }
    }
    assert!(patched > 0, "no other crate uses the core's build script");
}

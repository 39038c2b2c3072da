//! The weaver in `core/sabotage/weave`, which turns diffs into run-time branches.

#[allow(dead_code)]
#[path = "../sabotage/weave/mod.rs"]
mod weave;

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
}
";

/// The source with a rule that can be broken, without blanks.
fn woven(difference: &str) -> Result<String, String> {
    let diff = format!("# a-rule (P5): It is gone.\n--- x.rs\n{difference}");
    let text = weave::branches::weave(
        "x.rs",
        SOURCE,
        &weave::diff::read(&diff, |_| "BROKEN".into())?,
    )?;
    Ok(text.split_whitespace().collect())
}

#[test]
fn each_kind_of_difference_becomes_a_branch() {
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
    ];
    for (difference, branch) in cases {
        let text = woven(difference).expect("it is there");
        assert!(text.contains(branch), "{difference}\n{text}");
    }
}

#[test]
fn a_rule_that_has_moved_stops_the_build() {
    for gone in [
        "-self.restart();",
        "-let newer = mine < theirs;\n-return newer;",
    ] {
        let why = woven(gone).expect_err("it is not there");
        assert!(
            why.contains("a-rule: src/x.rs") && why.contains(&gone[1..10]),
            "{why}"
        );
    }
}

#[cfg(feature = "sabotage")]
mod broken {
    use raftwerk_core::Rule;
    use std::collections::BTreeSet;

    #[test]
    fn names_are_unique_and_found_again() {
        let names: BTreeSet<&str> = Rule::ALL.iter().map(|rule| rule.name()).collect();
        assert_eq!(names.len(), Rule::ALL.len());
        for rule in Rule::ALL {
            let name = rule.name();
            assert_eq!(Rule::named(name), Some(*rule));
            assert!(rule.section().starts_with(['P', 'T', 'H', 'F']), "{name}");
            assert!(
                rule.what().ends_with('.') && !rule.edits().is_empty(),
                "{name}"
            );
        }
        assert_eq!(Rule::named("none"), None);
    }
}

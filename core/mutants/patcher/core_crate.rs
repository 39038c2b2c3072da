//! Generates the code with which the core selects a mutant per node.

use super::diff::{Edit, Mutant};
use std::fmt::Write as _;

/// The Rust expression that is true while the core mutant with this name is active.
pub fn core_switch(rule: &str) -> String {
    match rule {
        "any-rule" => "crate::mutants::breaks_any()".to_string(),
        _ => format!(
            "crate::mutants::breaks(crate::Rule::{})",
            variant_name(rule)
        ),
    }
}

/// Makes each public method of `Raft` activate its node's mutant. Invariant checks run unmutated.
pub fn select_mutant_on_entry(file: &str, text: &str) -> String {
    let mut patched = String::new();
    // The lines of the public method signature that is being read, if any.
    let mut signature = String::new();
    let mut in_raft_impl = false;
    for line in text.lines() {
        patched += line;
        patched.push('\n');
        match line {
            // The invariant checks must detect a mutant's effects, so they do not activate it.
            "impl Raft {" => in_raft_impl = file != "invariants.rs",
            "}" => in_raft_impl = false,
            _ => {}
        }
        if in_raft_impl && (line.starts_with("    pub fn ") || !signature.is_empty()) {
            signature += line;
        }
        // The signature is complete, so insert the first statement of the method. It activates the
        // mutant named in the node's configuration until the method returns.
        if !signature.is_empty() && line.ends_with('{') {
            // A method reads `self.config`, and `boot` reads its `config` parameter.
            let receiver = if signature.contains("self") {
                "self."
            } else {
                ""
            };
            let activate_mutant = "let _breaking = crate::mutants::breaking";
            // Writing to a string cannot fail.
            let _ = writeln!(patched, "        {activate_mutant}(&{receiver}config);");
            signature.clear();
        }
    }
    patched
}

/// Converts a mutant's name to its enum variant, such as `e5-length` to `E5Length`.
fn variant_name(name: &str) -> String {
    let words = name
        .split('-')
        .map(|word| word[..1].to_uppercase() + &word[1..]);
    words.collect()
}

/// Generates the source of the `Rule` enum, which has one variant for each Raft rule that a mutant
/// breaks.
pub fn rule_enum(mutants: &[Mutant]) -> String {
    // Only the pseudo-mutants `always` and `any-rule` cite no section of a paper.
    let rules: Vec<&Mutant> = mutants
        .iter()
        .filter(|rule| !rule.section.is_empty())
        .collect();

    // Concatenates the generated code of all mutants.
    let concat_all =
        |part: &dyn Fn(&Mutant) -> String| rules.iter().map(|rule| part(rule)).collect::<String>();
    let variants = concat_all(&|rule| {
        let name = &rule.name;
        let variant_name = variant_name(&rule.name);
        format!("#[cfg_attr(feature = \"serde\", serde(rename = {name:?}))] {variant_name},\n")
    });
    let all = concat_all(&|rule| format!("Rule::{}, ", variant_name(&rule.name)));
    let names = concat_all(&|rule| format!("{:?}, ", rule.name));
    let sections = concat_all(&|rule| format!("{:?}, ", rule.section));
    let behaviors = concat_all(&|rule| format!("{:?}, ", rule.behavior));
    let edits = concat_all(&|rule| {
        let edit = |edit: &Edit| {
            format!(
                "Edit {{ file: {:?}, lines: &{:?} }}, ",
                edit.file, edit.lines
            )
        };
        format!("&[{}], ", rule.edits.iter().map(edit).collect::<String>())
    });
    format!(
        "
/// A Raft rule that a mutant breaks. Most names start with the ID of a pitfall in `TRAPS.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = \"serde\", derive(serde::Serialize, serde::Deserialize))]
pub enum Rule {{ {variants} }}

/// A place in the source of the core; each line begins with ` `, `-` or `+`.
#[derive(Clone, Copy, Debug)]
pub struct Edit {{ pub file: &'static str, pub lines: &'static [&'static str] }}

impl Rule {{
    /// Every rule, in the order of the table.
    pub const ALL: &[Rule] = &[{all}];

    /// Its name, which never changes.
    #[must_use]
    pub const fn name(self) -> &'static str {{ [{names}][self as usize] }}

    /// Where it is written: \"P\" the extended Raft paper, \"T\" the thesis, or another paper by
    /// its name.
    #[must_use]
    pub const fn section(self) -> &'static str {{ [{sections}][self as usize] }}

    /// One sentence on how a node behaves without the rule.
    #[must_use]
    pub const fn what(self) -> &'static str {{ [{behaviors}][self as usize] }}

    /// The diff that removes the rule.
    #[must_use]
    pub const fn edits(self) -> &'static [Edit] {{
        const EDITS: &[&[Edit]] = &[{edits}];
        EDITS[self as usize]
    }}
}}
"
    )
}

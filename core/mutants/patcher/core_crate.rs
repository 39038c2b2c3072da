//! Generates the code with which the core selects a mutant per node.

use super::diff::{Edit, Mutant};
use std::fmt::Write as _;

/// The switch of a core mutant.
pub fn core_switch(rule: &str) -> String {
    match rule {
        "any-rule" => "crate::mutants::breaks_any()".to_string(),
        _ => format!("crate::mutants::breaks(crate::Rule::{})", ident(rule)),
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
            "impl Raft {" => in_raft_impl = file != "invariants.rs",
            "}" => in_raft_impl = false,
            _ => {}
        }
        if in_raft_impl && (line.starts_with("    pub fn ") || !signature.is_empty()) {
            signature += line;
        }
        if !signature.is_empty() && line.ends_with('{') {
            // A method reads `self.config`, and `boot` reads its `config` parameter.
            let receiver = if signature.contains("self") {
                "self."
            } else {
                ""
            };
            let breaking = "let _breaking = crate::mutants::breaking";
            // Writing to a string cannot fail.
            let _ = writeln!(patched, "        {breaking}(&{receiver}config);");
            signature.clear();
        }
    }
    patched
}

/// Converts a mutant's name to its enum variant, such as `e5-length` to `E5Length`.
fn ident(name: &str) -> String {
    let words = name
        .split('-')
        .map(|word| word[..1].to_uppercase() + &word[1..]);
    words.collect()
}

/// Generates the `Rule` enum.
pub fn rule_enum(rules: &[Mutant]) -> String {
    let rules: Vec<&Mutant> = rules
        .iter()
        .filter(|rule| !rule.section.is_empty())
        .collect();

    // Concatenates the generated code of all mutants.
    let list =
        |part: &dyn Fn(&Mutant) -> String| rules.iter().map(|rule| part(rule)).collect::<String>();
    let kinds = list(&|rule| {
        let name = &rule.name;
        let ident = ident(&rule.name);
        format!("#[cfg_attr(feature = \"serde\", serde(rename = {name:?}))] {ident},\n")
    });
    let all = list(&|rule| format!("Rule::{}, ", ident(&rule.name)));
    let names = list(&|rule| format!("{:?}, ", rule.name));
    let sections = list(&|rule| format!("{:?}, ", rule.section));
    let behaviors = list(&|rule| format!("{:?}, ", rule.behavior));
    let edits = list(&|rule| {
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
pub enum Rule {{ {kinds} }}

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

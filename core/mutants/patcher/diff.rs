//! Parses diff files, and locates their edits in the source.

use std::ops::Range;

/// A deliberate bug: a set of edits to the source that can be switched on at run time.
#[derive(Debug)]
pub struct Mutant {
    pub name: String,
    pub section: String,
    /// One sentence on how the mutated code behaves.
    pub behavior: String,
    /// An expression that is true while the mutant is active.
    pub switch: String,
    pub edits: Vec<Edit>,
}

/// A hunk. Each line begins with ` `, `-` or `+`.
#[derive(Debug)]
pub struct Edit {
    pub file: String,
    pub lines: Vec<String>,
}

/// Parses a diff file into its mutants.
///
/// The patched source runs a mutant's code inside `if SWITCH { .. }`. `switch_for` takes the
/// mutant's name, and returns the Rust expression to use as `SWITCH`.
pub fn read(text: &str, switch_for: fn(&str) -> String) -> Result<Vec<Mutant>, String> {
    let mut mutants: Vec<Mutant> = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty()) {
        // A mutant starts with `# NAME (SECTION): BEHAVIOR`, in which the section is optional.
        if let Some(title) = line.strip_prefix("# ") {
            let (name, behavior) = title
                .split_once(": ")
                .ok_or(format!("the title has no description: {line}"))?;
            let (name, section) = name.split_once(" (").unwrap_or((name, ""));
            mutants.push(Mutant {
                name: name.to_string(),
                section: section.trim_end_matches(')').to_string(),
                behavior: behavior.to_string(),
                switch: switch_for(name),
                edits: Vec::new(),
            });
            continue;
        }
        let edits = &mut mutants
            .last_mut()
            .ok_or(format!("no rule before {line:?}"))?
            .edits;
        // `--- FILE` starts an edit of the latest mutant, and any other line continues that edit.
        if let Some(file) = line.strip_prefix("--- ") {
            let file = file.to_string();
            let lines = Vec::new();
            edits.push(Edit { file, lines });
        } else {
            let edit = edits.last_mut().ok_or(format!("no file before {line:?}"))?;
            edit.lines.push(line.to_string());
        }
    }
    Ok(mutants)
}

impl Edit {
    /// The text before the edit: the context lines and the removed lines.
    fn old_lines(&self) -> Vec<&str> {
        let lines = self.lines.iter().filter(|line| !line.starts_with('+'));
        lines.map(|line| line[1..].trim()).collect()
    }

    /// The text after the edit: the context lines and the added lines.
    fn new_lines(&self) -> Vec<&str> {
        let lines = self.lines.iter().filter(|line| !line.starts_with('-'));
        lines.map(|line| line[1..].trim()).collect()
    }

    /// Locates the edit in the `lines` of a source file. Returns the range of lines to replace, and
    /// their replacement.
    pub fn find(&self, lines: &[&str]) -> Result<(Range<usize>, Vec<&str>), String> {
        let old = self.old_lines();
        let new = self.new_lines();
        let is_match = |window: &[&str]| {
            window
                .iter()
                .zip(&old)
                .all(|(line, old)| line.trim() == *old)
        };
        let mut matches = lines.windows(old.len()).enumerate();
        let mut matches = matches.by_ref().filter(|(_, window)| is_match(window));
        let (Some((at, _)), None) = (matches.next(), matches.next()) else {
            return Err(format!(
                "update the diff in `mutants/`; this text must occur exactly once:\n{}",
                old.join("\n")
            ));
        };
        // Drop the context lines that both sides share at the start and at the end.
        let same = |(old, new): &(&&str, &&str)| old == new;
        let same_at_start = old.iter().zip(&new).take_while(same).count();
        let old_reversed = old[same_at_start..].iter().rev();
        let new_reversed = new[same_at_start..].iter().rev();
        let same_at_end = old_reversed.zip(new_reversed).take_while(same).count();
        let changed = at + same_at_start..at + old.len() - same_at_end;
        let replacement = new[same_at_start..new.len() - same_at_end].to_vec();
        Ok((changed, replacement))
    }
}

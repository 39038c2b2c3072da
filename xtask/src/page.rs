//! Pages that are partly generated: a command owns the text between two marks.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

const BEGIN: &str = "<!-- written by the command: begin -->";
const END: &str = "<!-- written by the command: end -->";

/// Replaces the text between the marks of the page; everything else stays.
pub fn fill(path: &Path, text: &str) -> Result<()> {
    fill_section(path, "", text)
}

/// The same for the first marks after a heading.
pub fn fill_section(path: &Path, heading: &str, text: &str) -> Result<()> {
    let page = fs::read_to_string(path).with_context(|| path.display().to_string())?;
    let (before, section) = page.split_at(page.find(heading).unwrap_or(page.len()));
    let filled = filled(section, text)
        .with_context(|| format!("{} lacks the marks `{BEGIN}`, `{END}`", path.display()))?;
    fs::write(path, format!("{before}{filled}"))?;
    Ok(())
}

fn filled(page: &str, text: &str) -> Option<String> {
    let (before, rest) = page.split_once(BEGIN)?;
    let (_, after) = rest.split_once(END)?;
    Some(format!(
        "{before}{BEGIN}\n\n{}\n\n{END}{after}",
        text.trim()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_between_the_marks_changes() {
        let page = format!("head\n{BEGIN}\nold\n{END}\nfoot\n");
        let new = filled(&page, "new\n").unwrap();
        assert_eq!(new, format!("head\n{BEGIN}\n\nnew\n\n{END}\nfoot\n"));
        assert_eq!(filled(&new, "new").unwrap(), new);
        assert!(filled("no marks", "new").is_none());
    }
}

//! Pages that are partly generated: a command owns the text between two marks.

use std::fmt::{self, Display};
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

/// A Markdown table with a label in its first column, and right-aligned numbers in the others.
pub struct Table(String);

impl Table {
    pub fn new(label: impl Display, headings: &[impl Display]) -> Table {
        let mut table = Table(String::new());
        table.row(label, headings);
        table.0 += &format!("|---{}|\n", "|---:".repeat(headings.len()));
        table
    }

    pub fn row(&mut self, label: impl Display, cells: &[impl Display]) {
        let cells = cells.iter().map(|cell| format!(" {cell} |"));
        self.0 += &format!("| {label} |{}\n", String::from_iter(cells));
    }
}

impl Display for Table {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        out.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_aligns_its_numbers() {
        let mut table = Table::new("load", &["p50", "p99"]);
        table.row("put", &[1, 20]);
        let expected = "| load | p50 | p99 |\n|---|---:|---:|\n| put | 1 | 20 |\n";
        assert_eq!(table.to_string(), expected);
    }

    #[test]
    fn only_what_is_between_the_marks_changes() {
        let page = format!("head\n{BEGIN}\nold\n{END}\nfoot\n");
        let new = filled(&page, "new\n").unwrap();
        assert_eq!(new, format!("head\n{BEGIN}\n\nnew\n\n{END}\nfoot\n"));
        assert_eq!(filled(&new, "new").unwrap(), new);
        assert!(filled("no marks", "new").is_none());
    }
}

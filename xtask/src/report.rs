//! Updates the generated sections of Markdown pages, which are delimited by marker comments.

use std::fmt::{self, Display};
use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

const BEGIN: &str = "<!-- written by the command: begin -->";
const END: &str = "<!-- written by the command: end -->";

/// Replaces the text between the page's first pair of markers.
pub fn fill(path: &Path, text: &str) -> Result<()> {
    fill_section(path, "", text)
}

/// Replaces the text between the first pair of markers after `heading`.
pub fn fill_section(path: &Path, heading: &str, text: &str) -> Result<()> {
    let page = fs::read_to_string(path).with_context(|| path.display().to_string())?;
    let (before, section) = page.split_at(page.find(heading).unwrap_or(page.len()));
    let updated = replace_between_markers(section, text)
        .with_context(|| format!("{} lacks the markers `{BEGIN}`, `{END}`", path.display()))?;
    fs::write(path, format!("{before}{updated}"))?;
    Ok(())
}

fn replace_between_markers(page: &str, text: &str) -> Option<String> {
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
    fn table_right_aligns_numbers() {
        let mut table = Table::new("load", &["p50", "p99"]);
        table.row("put", &[1, 20]);
        let expected = "| load | p50 | p99 |\n|---|---:|---:|\n| put | 1 | 20 |\n";
        assert_eq!(table.to_string(), expected);
    }

    #[test]
    fn only_text_between_markers_changes() {
        let page = format!("head\n{BEGIN}\nold\n{END}\nfoot\n");
        let new = replace_between_markers(&page, "new\n").unwrap();
        assert_eq!(new, format!("head\n{BEGIN}\n\nnew\n\n{END}\nfoot\n"));
        assert_eq!(replace_between_markers(&new, "new").unwrap(), new);
        assert!(replace_between_markers("no marks", "new").is_none());
    }
}

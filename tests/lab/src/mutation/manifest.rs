//! Reads and writes `tests/lab/mutants.txt`. It is read at run time, so a new seed needs no rebuild.

use super::{Counterexample, Mutant, Target, targets};
use std::sync::LazyLock;

/// The manifest's path.
pub const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/mutants.txt");

const HEADER: &str = "\
# How each mutant is caught. MUTATION.md explains the columns; those after `caught by` are optional.
# mutant | nodes | profile | caught by | seed | consequence | model checker | unit test
";

/// Why the manifest cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub enum ManifestError {
    /// The file cannot be read.
    #[error(transparent)]
    Io(std::io::Error),
    /// The row on this line is invalid.
    #[error("line {0}: {1}")]
    Row(usize, RowError),
    /// A diff defines a mutant that the manifest does not list.
    #[error("mutant {0} has no row")]
    MissingRow(&'static str),
}

/// Why one row of the manifest is invalid.
#[allow(missing_docs, reason = "the messages describe the variants")]
#[derive(Debug, thiserror::Error)]
pub enum RowError {
    #[error("no diff defines {0:?}")]
    UnknownMutant(&'static str),
    #[error("nodes must be `all`, or `one` for a core mutant")]
    Nodes,
    #[error("name the check that catches {0}")]
    NoCheck(&'static str),
    #[error("cannot parse {0:?}")]
    Cell(&'static str),
}

/// The manifest's rows.
///
/// # Errors
/// If the file is unreadable or invalid.
pub fn load() -> Result<&'static [Mutant], &'static ManifestError> {
    static ROWS: LazyLock<Result<Vec<Mutant>, ManifestError>> = LazyLock::new(|| {
        let text = std::fs::read_to_string(PATH).map_err(ManifestError::Io)?;
        parse(text.leak())
    });
    ROWS.as_deref()
}

/// The rows of a manifest that is known to be valid.
///
/// # Panics
/// If [`load`] fails.
#[must_use]
pub fn rows() -> &'static [Mutant] {
    load().unwrap_or_else(|err| panic!("{PATH}: {err}"))
}

fn parse(text: &'static str) -> Result<Vec<Mutant>, ManifestError> {
    let lines = (1..).zip(text.trim_start_matches('\u{feff}').lines().map(str::trim));
    let rows = lines
        .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
        .map(|(number, line)| parse_row(line).map_err(|err| ManifestError::Row(number, err)))
        .collect::<Result<Vec<_>, _>>()?;
    match targets().find(|(name, _)| rows.iter().all(|row| row.name != *name)) {
        Some((name, _)) => Err(ManifestError::MissingRow(name)),
        None => Ok(rows),
    }
}

/// Parses one line. Missing trailing cells are empty.
fn parse_row(line: &'static str) -> Result<Mutant, RowError> {
    let mut cells = line.splitn(8, '|').map(str::trim);
    let [
        name,
        nodes,
        profile,
        check,
        seed,
        consequence,
        explored,
        test,
    ] = std::array::from_fn(|_| cells.next().unwrap_or(""));
    let (_, target) = targets()
        .find(|(known, _)| *known == name)
        .ok_or(RowError::UnknownMutant(name))?;
    let on_all_nodes = match (nodes, target) {
        ("all", _) => true,
        ("one", Target::Core(_)) => false,
        _ => return Err(RowError::Nodes),
    };
    if check.is_empty() && explored.is_empty() {
        return Err(RowError::NoCheck(name));
    }
    Ok(Mutant {
        name,
        target,
        on_all_nodes,
        profile,
        check,
        seed: optional(seed, |cell| cell.parse().ok())?,
        consequence: optional(consequence, with_number)?,
        explored: optional(explored, |cell| {
            let (scope, result) = cell.split_once(": ")?;
            let (check, steps) = with_number(result)?;
            Some(Counterexample {
                scope,
                check,
                steps,
            })
        })?,
        test,
    })
}

/// Parses a cell that may be empty.
fn optional<T>(
    cell: &'static str,
    parse: fn(&'static str) -> Option<T>,
) -> Result<Option<T>, RowError> {
    (!cell.is_empty())
        .then(|| parse(cell).ok_or(RowError::Cell(cell)))
        .transpose()
}

/// Splits `text (number)`.
fn with_number<T: std::str::FromStr>(cell: &str) -> Option<(&str, T)> {
    let (text, number) = cell.strip_suffix(')')?.rsplit_once(" (")?;
    Some((text, number.parse().ok()?))
}

/// The columns from `nodes` to `model checker`.
pub(super) fn results(row: &Mutant) -> String {
    let nodes = if row.on_all_nodes { "all" } else { "one" };
    let optional = [
        row.seed.map(|seed| seed.to_string()),
        row.consequence
            .map(|(check, seed)| format!("{check} ({seed})")),
        row.explored
            .map(|found| format!("{}: {} ({})", found.scope, found.check, found.steps)),
    ];
    let optional = optional.map(Option::unwrap_or_default).join(" | ");
    format!("{nodes} | {} | {} | {optional}", row.profile, row.check)
}

/// The manifest's text.
#[must_use]
pub fn render(rows: &[Mutant]) -> String {
    rows.iter().fold(HEADER.to_string(), |text, row| {
        let line = format!("{} | {} | {}", row.name, results(row), row.test);
        text + line.trim_end_matches([' ', '|']) + "\n"
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    #[test]
    fn the_manifest_round_trips() {
        let text = std::fs::read_to_string(PATH).unwrap();
        assert!(render(rows()).lines().eq(text.lines()));
        let from_windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        assert_eq!(render(&parse(from_windows.leak()).unwrap()), render(rows()));
    }

    #[test]
    fn invalid_rows_are_reported() {
        for (text, error) in [
            ("\ne99 | all | classic | Log matching", "line 2: no diff"),
            (
                "wrong-caller | one | service | Log matching",
                "nodes must be",
            ),
            ("e1-vote | all | classic", "name the check"),
            ("e1-vote | all | classic | Log matching | x", "cannot parse"),
            ("e1-vote | all | classic | Log matching", "has no row"),
        ] {
            assert!(
                parse(text).unwrap_err().to_string().contains(error),
                "{text}"
            );
        }
    }

    #[test]
    fn every_named_test_exists() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let mut paths = Vec::from(["core", "engine", "native"].map(|name| root.join(name)));
        let mut source = String::new();
        while let Some(path) = paths.pop() {
            if path.is_dir() {
                paths.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                source += &std::fs::read_to_string(path).unwrap();
            }
        }
        for row in rows()
            .iter()
            .filter(|row| row.is_in_core() || !row.test.is_empty())
        {
            assert!(source.contains(&format!("fn {}()", row.test)), "{row:?}");
        }
    }
}

//! Checks the manual's entry points: the README's commands, the index and the alerts' runbook links.

use super::{Files, extension, markdown};

const COMMANDS: [&str; 3] = ["cargo xtask play", "cargo test", "trunk serve"];

/// The number of README lines that count as its first screen.
const FIRST_SCREEN: usize = 24;

const INDEX: &str = "docs/README.md";
const ALERTS: &str = "docs/monitoring/alerts.yml";

/// Returns one message per problem.
pub fn check(files: &Files) -> Vec<String> {
    let text = |path: &str| files.get(path).map_or("", String::as_str);
    let mut problems = Vec::new();
    if !opens_with_commands(text("README.md")) {
        problems.push(format!(
            "README.md: keep {COMMANDS:?} on consecutive lines within the first {FIRST_SCREEN}"
        ));
    }
    let listed = markdown::links(text(INDEX));
    for page in files.keys().filter_map(|path| path.strip_prefix("docs/")) {
        if extension(page) == "md" && page != "README.md" && !listed.iter().any(|link| link == page)
        {
            problems.push(format!("{INDEX}: add a link to {page}"));
        }
    }
    for rule in text(ALERTS).split("- alert: ").skip(1) {
        let name = rule.lines().next().unwrap_or_default();
        let entry = format!("docs/operate/runbook.md#{}", name.to_lowercase());
        if !rule.contains(&entry) {
            problems.push(format!("{ALERTS}: link {name} to {entry}"));
        }
    }
    problems
}

fn opens_with_commands(readme: &str) -> bool {
    let lines = readme.lines().take(FIRST_SCREEN);
    let commands: Vec<&str> = lines
        .filter_map(|line| line.split('#').next())
        .map(str::trim)
        .collect();
    commands
        .windows(COMMANDS.len())
        .any(|lines| lines == COMMANDS)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tidy::files;

    #[test]
    fn the_commands_stay_together_on_the_first_screen() {
        let together = COMMANDS.join("  # comment\n");
        assert!(opens_with_commands(&together));
        assert!(!opens_with_commands(&COMMANDS[..2].join("\n")));
        assert!(!opens_with_commands(&COMMANDS.join("\ntext\n")));
        assert!(!opens_with_commands(
            &("\n".repeat(FIRST_SCREEN) + &together)
        ));
    }

    #[test]
    fn pages_need_an_index_entry_and_alerts_a_runbook_link() {
        let problems = check(&files(&[
            ("README.md", &COMMANDS.join("\n")),
            (INDEX, "[A](a.md)"),
            ("docs/a.md", ""),
            ("docs/b.md", ""),
            (
                ALERTS,
                "- alert: Up\n- alert: Down\n docs/operate/runbook.md#down",
            ),
        ]));
        let expected = [
            format!("{INDEX}: add a link to b.md"),
            format!("{ALERTS}: link Up to docs/operate/runbook.md#up"),
        ];
        assert_eq!(problems, expected);
    }
}

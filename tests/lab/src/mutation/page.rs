//! Renders the manifest and the lessons as `tests/lab/MUTATION.md`.

use super::{Lesson, Mutant, lessons, manifest};
use crate::profiles::Profile;
use crate::runner::check_title;
use raftwerk_sim::statements;
use std::collections::BTreeSet;
use std::fmt::Write;

/// The path of the generated document.
pub const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/MUTATION.md");

const INTRODUCTION: &str = "\
# Mutation testing results

Mutation testing shows that the simulator's checks can fail. Each mutant injects one bug, and a named check must catch it.
Mutants are diffs in the `mutants` directories of `core`, `kv`, `wire`, `node` and `native/disk`.
The `mutants` feature applies the diffs to a copy of the source. The server cannot be built with that feature.

This page is generated from the manifest, `tests/lab/mutants.txt`. To add a mutant, write its diff, add a row with its profile and
expected check, and run:

    cargo run --profile=lab -p raftwerk-lab --features mutants --bin mutation -- --update

To run one mutant and see its diff, replace `--update` with `--only NAME`. `cargo xtask test mutation` verifies every row.

| Column | Meaning |
|---|---|
| section | The rule's source in the paper (P) or the thesis (T). |
| nodes | Whether all nodes are mutated, or one chosen by the seed. |
| profile | The [simulation profile](#profiles). |
| caught by | The [check](#checks) that must fail first, or part of its message. Empty if only the model checker catches the mutant. |
| seed | A run that fails with the mutant, and passes without it. It is only a hint: if this seed no longer fails that check, the test searches from seed 0. `--update` records the new seed. |
| consequence | The Raft guarantee that is violated if every node is mutated and the run continues, with the seed. `--write` searches 200 seeds for one. |
| model checker | The `explore` scope and check that find a violation, with the length of the shortest path. `NoPanic` means that only an assertion in the core failed. |
| unit test | A test of the rule. For a core mutant, it is verified to fail. |
";

const COLUMNS: &str = "\
| mutant | behavior | section | nodes | profile | caught by | seed | consequence | model checker | unit test |
|---|---|---|---|---|---|---|---|---|---|";

const LESSONS: &str = "
## Mutants in the playground

Each *Break a rule* lesson is a scenario in `static/rules` that applies one mutant to every node. The lesson is about the check in
bold. *Earlier checks* detect the broken rule before it does damage, or at the same event. *Related checks* detect the same damage in another form.

Numbers in parentheses are the events at which the checks fail. No other check fails, and all checks pass without the mutant.

| number | mutant | behavior | consequence | earlier checks | related checks | explanation |
|---|---|---|---|---|---|---|
";

/// Renders the document.
#[must_use]
pub fn render(rows: &[Mutant]) -> String {
    let total = BTreeSet::from_iter(rows.iter().map(|row| row.name)).len();
    let explored = rows.iter().filter(|row| row.check.is_empty()).count();
    let mut page = format!(
        "{INTRODUCTION}\n{total} mutants: {} are caught by simulation, and {explored} only by the model checker.\n",
        total - explored
    );
    for (title, is_in_core) in [("Core mutants", true), ("Node and storage mutants", false)] {
        let _ = writeln!(page, "\n## {title}\n\n{COLUMNS}");
        page.extend(
            rows.iter()
                .filter(|row| row.is_in_core() == is_in_core)
                .map(mutant_row),
        );
    }
    page += LESSONS;
    page.extend(lessons().iter().map(lesson_row));
    page += "\n## Profiles\n\n";
    for Profile { name, about, .. } in Profile::all() {
        let _ = writeln!(page, "- *{name}*: {about}");
    }
    page += "\n## Checks\n\n";
    for (check, statement) in statements() {
        let check = check_title(check);
        if rows
            .iter()
            .any(|row| row.check == check || row.consequence.is_some_and(|(name, _)| name == check))
        {
            let _ = writeln!(page, "- *{check}*: {statement}");
        }
    }
    page
}

fn mutant_row(row: &Mutant) -> String {
    let name = row.name;
    let behavior = row.behavior();
    let section = row.section();
    let test = match row.test {
        "" => String::new(),
        test => format!("`{test}`"),
    };
    format!(
        "| `{name}` | {behavior} | {section} | {} | {test} |\n",
        manifest::results(row)
    )
}

fn lesson_row(lesson: &Lesson) -> String {
    let number = lesson.number;
    let name = lesson.mutant.name;
    let behavior = lesson.mutant.behavior();
    let [main, earlier, related] = [
        lesson.main_checks(),
        lesson.earlier_checks(),
        lesson.related_checks(),
    ]
    .map(|checks| {
        Vec::from_iter(
            checks
                .iter()
                .map(|(check, event)| format!("{} ({event})", check_title(check))),
        )
        .join(", ")
    });
    format!(
        "| {number} | `{name}` | {behavior} | **{main}** | {earlier} | {related} | {} |\n",
        lesson.explanation
    )
}

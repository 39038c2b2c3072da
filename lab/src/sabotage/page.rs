//! The page `lab/SABOTAGE.md`: written from the results, and read again to see whether it still
//! holds.

use super::{JOINING, Lesson, Plan, Who};
use crate::courses::COURSES;
use raftwerk_sim::statements;
use std::fmt::{self, Write};

/// The results for one rule.
#[derive(Clone, Debug)]
pub struct RuleReport {
    /// What was broken, and how.
    pub plan: Plan,
    /// The check that noticed, if one did.
    pub caught: Option<Detection>,
    /// The first guarantee of Raft that was violated when every node broke the rule and the run
    /// continued, and the seed.
    pub harm: Option<(&'static str, u64)>,
    /// The result of the explorer.
    pub explored: Option<ExplorerResult>,
}

/// The check that noticed a broken rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Detection {
    /// The check; `panic` when the core stopped itself.
    pub by: String,
    /// Its details.
    pub detail: String,
    /// The event at which it failed.
    pub event: u64,
    /// The seed. Seeds start at 0, so one more was needed.
    pub seed: u64,
}

/// A search of the explorer that ends in a violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExplorerResult {
    /// The scope that is searched.
    pub scope: &'static str,
    /// The check that fails; [`NO_PANIC`] if the core stops itself.
    pub check: &'static str,
    /// Length of the shortest path to it.
    pub steps: usize,
}

/// The searches that a row of the page names, to repeat them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// The seed with which a course notices; `None` if none is expected to.
    pub seed: Option<u64>,
    /// The seed that shows the harm.
    pub harm: Option<u64>,
    /// The scope of the explorer.
    pub explored: Option<String>,
}

/// The explorer's name for a core that stops itself.
pub const NO_PANIC: &str = "NoPanic";

impl fmt::Display for ExplorerResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ExplorerResult {
            scope,
            check,
            steps,
        } = self;
        write!(f, "{scope}: {check} ({steps})")
    }
}

const HEAD: &str = "\
# Mutation testing results

Mutation testing shows that the simulator's checks can fail. Each mutant breaks one rule, and at least one check must catch it.
The core's mutants are patches in `core/sabotage`, applied by the `sabotage` feature. The server cannot be built with that feature.

This command generates the page. For each mutant, it tries seeds from 0 until a check fails:

    cargo run --release -p raftwerk-lab --features sabotage --bin sabotage -- --write

To replay one mutant, replace `--write` with `--only NAME`. `cargo xtask test sabotage` replays the listed seeds and searches, and
requires identical results. It does not verify that a seed is the lowest one that fails, or search again where a cell is empty.

| Column | Meaning |
|---|---|
| section | The rule's source in the paper (P) or the thesis (T). |
| applied to | One node chosen by the seed, or every node if a single mutated node would be outvoted. |
| profile | The [simulation profile](#profiles). |
| caught by | The first [check](#checks) to fail. |
| consequence | The guarantee that is violated if every node is mutated and the run continues, with the seed. Empty for liveness rules, or if 200 seeds show no violation. |
| model checker | The `explore` scope and check that find a violation, with the length of the shortest path. Scopes that fail during setup do not count. `NoPanic` means that only an assertion in the core failed. |
| unit test | A test of the core that fails with the mutant. |

## Core mutants
";

/// Rules of the hosts have tests elsewhere, because they are not part of the core.
const OF_HOSTS: &str = "
## Node and storage mutants

The `service` profile's mutants are defined in `node/src/replica/sabotage.rs`, and the `real-log` profile's in `native/disk/src/sabotage.rs`.
The last column names a test that demonstrates the rule.

";

/// These are not counted with the others, since the command does not play them.
const OF_ADMISSION: &str = "
## Bootstrap and joining mutants

These mutants of `node` run in a separate simulation, `lab/src/joining.rs`. The test
`the_storm_of_joining_notices_every_planted_fault` replays their seeds.

| mutant | behavior | caught by | seed |
|---|---|---|---|
";

const LESSONS: &str = "
## Mutants in the playground

Each *Break a rule* lesson is a scenario in `static/rules` that applies one mutant to every node. The lesson is about the check in
bold. *Earlier checks* detect the broken rule before it does damage, or at the same event. *Related checks* detect the same damage in another form.

Numbers in parentheses are the events at which the checks fail. No other check fails, and all checks pass without the mutant.

| number | mutant | behavior | consequence | earlier checks | related checks | explanation |
|---|---|---|---|---|---|---|
";

const NOBODY: &str = "no profile";
const NO_SEED: &str = "-";

/// The columns, except for the last.
const COLUMNS: &str = "mutant | behavior | section | applied to | profile | caught by | seed | consequence | model checker";

/// The whole page.
#[must_use]
pub fn write(found: &[RuleReport], lessons: &[Lesson]) -> String {
    let mut page = format!("{HEAD}\n{}\n\n", total(found));
    table(&mut page, found, true, "unit test");
    page += OF_HOSTS;
    table(&mut page, found, false, "test");
    page += &super::ranges::section();
    page += OF_ADMISSION;
    for (planted, check, seed) in &JOINING {
        let (name, what) = (planted.name, planted.what);
        let _ = writeln!(page, "| `{name}` | {what} | {check:?} | {seed} |");
    }
    page += LESSONS;
    for lesson in lessons {
        page += &lesson_row(lesson);
    }
    page += "\n## Profiles\n\n";
    for course in &COURSES {
        let _ = writeln!(page, "- *{}*: {}", course.name, course.about);
    }
    page += "\n## Checks\n\n";
    let named = |check: &str| found.iter().any(|found| found.names(check));
    for (check, statement) in statements().filter(|(check, _)| named(check)) {
        let _ = writeln!(page, "- *{check}*: {statement}");
    }
    page
}

/// How many rules there are, and how many are noticed in which way.
fn total(found: &[RuleReport]) -> String {
    let count =
        |wanted: &dyn Fn(&RuleReport) -> bool| found.iter().filter(|one| wanted(one)).count();
    let caught = found.iter().filter_map(|found| found.caught.as_ref());
    let most = caught.map(|caught| caught.seed + 1).max().unwrap_or(0);
    format!(
        "{} mutants, {} caught: {} by simulation within {most} seeds, and {} only by the model checker.",
        found.len(),
        count(&RuleReport::is_noticed),
        count(&|found| found.caught.is_some()),
        count(&|found| found.caught.is_none() && found.explored.is_some()),
    )
}

/// The rules of the core, or those of hosts.
fn table(page: &mut String, found: &[RuleReport], of_core: bool, test: &str) {
    let lines = "---|".repeat(COLUMNS.split(" | ").count() + 1);
    let _ = writeln!(page, "| {COLUMNS} | {test} |\n|{lines}");
    let wanted = |found: &&RuleReport| found.plan.is_of_core() == of_core;
    for found in found.iter().filter(wanted) {
        *page += &row(found);
    }
}

/// The row of a rule.
fn row(found: &RuleReport) -> String {
    let RuleReport {
        plan,
        caught,
        harm,
        explored,
    } = found;
    let [name, what, section, who, course] = cells(plan);
    let (by, seed) = match caught {
        Some(caught) => (caught.by.clone(), caught.seed.to_string()),
        None => (NOBODY.to_string(), NO_SEED.to_string()),
    };
    let harm = harm.map_or(String::new(), |(check, seed)| format!("{check} ({seed})"));
    let explored = explored.map_or(String::new(), |explored| explored.to_string());
    let verdict = format!("{by} | {seed} | {harm} | {explored} | `{}`", plan.test);
    format!("| `{name}` | {what} | {section} | {who} | {course} | {verdict} |\n")
}

impl RuleReport {
    /// Whether a course or the explorer notices.
    #[must_use]
    pub fn is_noticed(&self) -> bool {
        self.caught.is_some() || self.explored.is_some()
    }

    fn names(&self, check: &str) -> bool {
        let caught = self
            .caught
            .as_ref()
            .is_some_and(|caught| caught.by == check);
        caught || self.harm.is_some_and(|(harm, _)| harm == check)
    }
}

fn cells(plan: &Plan) -> [&'static str; 5] {
    let who = match plan.who {
        Who::One => "one node",
        Who::All => "every node",
    };
    [
        plan.name(),
        plan.what(),
        plan.section(),
        who,
        plan.course.name,
    ]
}

/// The row of a lesson.
fn lesson_row(lesson: &Lesson) -> String {
    let (number, rule, what) = (lesson.number, lesson.plan.name(), lesson.plan.what());
    let cell = |failed: Vec<(&str, u64)>| {
        let failed = failed.iter();
        let failed = failed.map(|(check, event)| format!("{check} ({event})"));
        failed.collect::<Vec<_>>().join(", ")
    };
    let (about, kept, harm) = (
        cell(lesson.comes_to()),
        cell(lesson.on_the_way()),
        cell(lesson.the_same_harm()),
    );
    let why = lesson.why;
    format!("| {number} | `{rule}` | {what} | **{about}** | {kept} | {harm} | {why} |\n")
}

/// Whether the row of a lesson is on a page.
#[must_use]
pub fn has_lesson(page: &str, lesson: &Lesson) -> bool {
    page.contains(&lesson_row(lesson))
}

/// The cells of the row that a plan has on a page, if it has one.
fn cells_on(page: &str, plan: &Plan) -> Option<Vec<String>> {
    let own = format!("| `{}` | ", plan.name());
    let row = page.lines().find(|line| line.starts_with(&own))?;
    Some(cells_of(row))
}

fn cells_of(row: &str) -> Vec<String> {
    let cell = |cell: &str| cell.trim_matches([' ', '|', '`']).to_string();
    row.trim_end().split(" | ").map(cell).collect()
}

/// The row that a plan has on a page, if it has one.
#[must_use]
pub fn read(page: &str, plan: &Plan) -> Option<Line> {
    let cells = cells_on(page, plan)?;
    let harm = cells.get(7)?.rsplit_once(" (");
    let explored = cells.get(8)?.split_once(": ");
    Some(Line {
        seed: cells.get(6)?.parse().ok(),
        harm: harm.and_then(|(_, seed)| seed.trim_end_matches(')').parse().ok()),
        explored: explored.map(|(scope, _)| scope.to_string()),
    })
}

/// The cells of a rule's row that are wrong.
#[must_use]
pub fn wrong_in_row(page: &str, found: &RuleReport) -> Vec<String> {
    let name = found.plan.name();
    let Some(said) = cells_on(page, &found.plan) else {
        return vec![format!("{name} has no row in lab/SABOTAGE.md")];
    };
    let is = cells_of(&row(found));
    let wrong = |(column, (said, is)): (&str, (&String, &String))| {
        let differs = said != is;
        differs.then(|| format!("{name}, {column}: the page says {said:?}; it is {is:?}"))
    };
    let columns = COLUMNS.split(" | ").chain(["test"]);
    columns
        .zip(said.iter().zip(&is))
        .filter_map(wrong)
        .collect()
}

/// The first line of a page that differs from what would be written, if any.
#[must_use]
pub fn wrong_line(page: &str, found: &[RuleReport], lessons: &[Lesson]) -> Option<String> {
    let wanted = write(found, lessons);
    let mut said = page.lines();
    for (number, wanted) in (1..).zip(wanted.lines()) {
        let said = said.next().unwrap_or("nothing");
        if said != wanted {
            return Some(format!(
                "lab/SABOTAGE.md, line {number}: it says {said:?}; it should say {wanted:?}"
            ));
        }
    }
    let more = said.next()?;
    Some(format!(
        "lab/SABOTAGE.md says more than it should: {more:?}"
    ))
}

#[cfg(test)]
mod tests {
    use super::super::{lessons, plans};
    use super::*;

    /// Every rule, noticed in one way or another.
    fn found() -> Vec<RuleReport> {
        let plans = plans().into_iter().enumerate();
        let explored = ExplorerResult {
            scope: "votes",
            check: "ElectionSafety",
            steps: 4,
        };
        plans
            .map(|(number, plan)| RuleReport {
                plan,
                caught: (number % 5 != 0).then(|| Detection {
                    by: "Log matching".to_string(),
                    detail: "seen".to_string(),
                    event: 7,
                    seed: number as u64,
                }),
                harm: (number % 2 == 0).then_some(("Election safety", 9)),
                explored: (number % 3 == 0).then_some(explored),
            })
            .collect()
    }

    #[test]
    fn what_is_written_is_read_again() {
        let found = found();
        let page = write(&found, &lessons());
        assert!(lessons().iter().all(|lesson| has_lesson(&page, lesson)));
        assert!(!has_lesson("nothing", &lessons()[0]));
        for found in &found {
            let line = read(&page, &found.plan).unwrap();
            let scope = found.explored.map(|explored| explored.scope);
            assert_eq!(line.explored.as_deref(), scope);
            assert_eq!(line.harm, found.harm.map(|(_, seed)| seed));
            let seed = found.caught.as_ref().map(|caught| caught.seed);
            assert_eq!(line.seed, seed);
            assert_eq!(wrong_in_row(&page, found), Vec::<String>::new());
        }
        assert_eq!(wrong_line(&page, &found, &lessons()), None);
        assert!(page.contains("| votes: ElectionSafety (4) |"));
        assert!(page.contains("- *Log matching*: Two logs"));
        assert!(!page.contains("- *Commit rule*"));
        assert_eq!(read("nothing", &found[0].plan), None);
    }

    /// Each cell that can be verified, the named test, and the totals.
    #[test]
    fn what_is_not_so_is_reported() {
        let found = found();
        let page = write(&found, &lessons());
        let all = |change: &dyn Fn(&mut RuleReport)| {
            let mut one = found[6].clone();
            change(&mut one);
            wrong_in_row(&page, &one)
        };
        let mismatch = |column: &str, said: &str, is: &str| {
            let name = found[6].plan.name();
            vec![format!(
                "{name}, {column}: the page says {said:?}; it is {is:?}"
            )]
        };
        let check = all(&|one| one.caught.as_mut().unwrap().by = "Commit rule".to_string());
        assert_eq!(check, mismatch("caught by", "Log matching", "Commit rule"));
        let harm = all(&|one| one.harm = Some(("Log matching", 9)));
        let (said, is) = ("Election safety (9)", "Log matching (9)");
        assert_eq!(harm, mismatch("consequence", said, is));
        let steps = all(&|one| one.explored.as_mut().unwrap().steps = 5);
        let (said, is) = ("votes: ElectionSafety (4)", "votes: ElectionSafety (5)");
        assert_eq!(steps, mismatch("model checker", said, is));
        let test = all(&|one| one.plan.test = "none");
        assert_eq!(test, mismatch("test", found[6].plan.test, "none"));
        let less = wrong_line(&page, &found[1..], &lessons()).unwrap();
        let all = found.len();
        assert!(
            less.contains(&format!("it says \"{all} mutants, ")),
            "{less}"
        );
        assert!(wrong_line(&format!("{page}\nmore"), &found, &lessons()).is_some());
        let none = wrong_in_row("nothing", &found[0]);
        assert!(none[0].ends_with("has no row in lab/SABOTAGE.md"));
    }
}

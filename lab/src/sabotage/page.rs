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
# What each rule is for, and which check notices when it is missing

A simulator that never fails proves nothing. So every rule of the core can be switched off in a
special build (feature `sabotage`, never a server), and some check must notice. The files in
`core/sabotage` contain the lines of the core that implement a rule, and what replaces them. This
page is written by

    cargo run --release -p raftwerk-lab --features sabotage --bin sabotage -- --write

which plays seed after seed, from 0, until a check fails. With `--check` it repeats only what this
page names, and `cargo xtask test sabotage` does that. Both seeds of a rule and its search must end in the
same checks, the search after the same number of steps, and the result must give the same page. Two
things are not verified again: that a seed is the first one, and that an empty cell is really empty.

- *in*: one node, picked by the seed, breaks the rule; or every node does, where a single one would
  be outvoted or do no harm.
- *course*: the kind of run; see below.
- *noticed by*: the check that fails first, with the first seed that makes it fail.
- *comes to*: the guarantee of Raft, or to clients, that is finally violated if the run continues and
  every node breaks the rule; with the first seed that shows it. Empty if the first 200 seeds show
  none, or if the rule is about progress.
- *explored*: a scope of `explore` whose search ends in a violation: the first, or the one that is
  about the rule; with the check of the explorer that fails (`lab/src/explore`), and the length of
  the shortest path to it. A scope whose opening fails was not searched and does not count. A core
  that stops itself counts only if nothing else notices; then the check is `NoPanic`.
- *core's own test*: a test of the core alone that fails without the rule; `cargo xtask test sabotage` runs
  each without its rule.
";

/// Rules of the hosts have tests elsewhere, because they are not part of the core.
const OF_HOSTS: &str = "
## Rules of the host around a core

Their tests are not part of the core: they show what the rule is for. The faults of the course
`service` lie in the crate `node` (`node/src/replica/sabotage.rs`), and those of `real-log` in the
crate `disk` (`native/disk/src/sabotage.rs`); the server runs both. To replay one, pass `--only` and
its name to the command above in place of `--write`.

";

/// These are not counted with the others, since the command does not play them.
const OF_ADMISSION: &str = "
## Rules of admission

These faults lie in `node` too. The storm of joining and leaving (`lab/src/joining.rs`) has a world and checks of its
own, so the command above does not play it. The test `the_storm_of_joining_notices_every_planted_fault` replays the
seeds.

| rule | without it | noticed by | seed |
|---|---|---|---|
";

const LESSONS: &str = "
## Rules that a learner can switch off

The rules that can be switched off in the playground. Each has a scripted scenario in which the
check in bold fails, which is the subject of the lesson. Other checks necessarily fail as well:

- *on the way*: checks of how the promise is kept. They detect the broken rule or its consequences,
  and so fail before the harm is done, or at the same event.
- *the same harm*: checks that see the same harm in another form.

The number in brackets is the event at which a check fails. No other check fails, and with the rule
kept none does. The scenarios are in `static/rules`; in each of them every node breaks the rule.

| number | rule | without it | what it comes to | on the way | the same harm | why those fail too |
|---|---|---|---|---|---|---|
";

const NOBODY: &str = "no course";
const NO_SEED: &str = "-";

/// The columns, except for the last.
const COLUMNS: &str =
    "rule | without it | section | in | course | noticed by | seed | comes to | explored";

/// The whole page.
#[must_use]
pub fn write(found: &[RuleReport], lessons: &[Lesson]) -> String {
    let mut page = format!("{HEAD}\n{}\n\n", total(found));
    table(&mut page, found, true, "core's own test");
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
    page += "\n## Courses\n\n";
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
        "{} rules; {} are noticed: {} by a course, the last of them after {most} seeds, {} by the \
         explorer alone.",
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
        assert_eq!(check, mismatch("noticed by", "Log matching", "Commit rule"));
        let harm = all(&|one| one.harm = Some(("Log matching", 9)));
        let (said, is) = ("Election safety (9)", "Log matching (9)");
        assert_eq!(harm, mismatch("comes to", said, is));
        let steps = all(&|one| one.explored.as_mut().unwrap().steps = 5);
        let (said, is) = ("votes: ElectionSafety (4)", "votes: ElectionSafety (5)");
        assert_eq!(steps, mismatch("explored", said, is));
        let test = all(&|one| one.plan.test = "none");
        assert_eq!(test, mismatch("test", found[6].plan.test, "none"));
        let less = wrong_line(&page, &found[1..], &lessons()).unwrap();
        let all = found.len();
        assert!(less.contains(&format!("it says \"{all} rules; ")), "{less}");
        assert!(wrong_line(&format!("{page}\nmore"), &found, &lessons()).is_some());
        let none = wrong_in_row("nothing", &found[0]);
        assert!(none[0].ends_with("has no row in lab/SABOTAGE.md"));
    }
}

//! Every scenario in `static/scenarios` runs as written, and produces exactly its golden trace.
//!
//! `RAFTWERK_REWRITE=1 cargo test -p raftwerk-lab scenarios::` regenerates the traces; review the diff before
//! you commit it. Expectations inside the scenario files are never rewritten.

use raftwerk_lab::scenario::run;
use raftwerk_sim::scenario::{Command, CommandText, EvalContext, Expression, ScenarioFile, Trace};
use raftwerk_sim::{Action, Op};
use raftwerk_wire::view::{ClusterView, LinkQuality, Timeouts};
use std::fs;
use std::path::{Path, PathBuf};

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../static/scenarios")
}

fn files() -> Vec<PathBuf> {
    let found = fs::read_dir(directory()).expect("static/scenarios exists");
    let paths = found.map(|file| file.expect("the file is readable").path());
    let is_scenario = |path: &PathBuf| {
        path.extension()
            .is_some_and(|extension| extension == "json")
    };
    let mut files: Vec<PathBuf> = paths.filter(is_scenario).collect();
    files.sort();
    files
}

fn read(path: &Path) -> Result<ScenarioFile, String> {
    let name = path
        .file_name()
        .expect("a file has a name")
        .to_string_lossy()
        .into_owned();
    ScenarioFile::read(
        &name,
        &fs::read_to_string(path).expect("the file is readable"),
    )
    .map_err(|errors| errors.join("\n"))
}

/// Describes the first line at which two traces differ.
fn difference(expected: &str, actual: &str) -> String {
    let mut expected = expected.lines();
    let mut actual = actual.lines();
    for line in 1.. {
        match (expected.next(), actual.next()) {
            (None, None) => break,
            (expected, actual) if expected == actual => {}
            (expected, actual) => {
                let end = "(the end)";
                let expected = expected.unwrap_or(end);
                let actual = actual.unwrap_or(end);
                return format!("line {line}\n  expected: {expected}\n  actual:   {actual}");
            }
        }
    }
    "the line endings".to_string()
}

/// Runs one scenario file and compares it with its golden trace, or rewrites the trace.
fn check(path: &Path, rewrite: bool) -> Result<(), String> {
    let file = read(path)?;
    let id = file.id.clone();
    let trace = run(file).map_err(|err| {
        let lines: Vec<&str> = err.trace.lines().collect();
        let last = lines[lines.len().saturating_sub(25)..].join("\n");
        format!("{id}: {err}\nIts last lines:\n{last}")
    })?;
    let expected = path.with_extension("trace");
    if rewrite {
        fs::write(expected, trace).expect("the trace is writable");
        return Ok(());
    }
    let expected = fs::read_to_string(expected).map_err(|err| {
        format!("{id}: there is no golden trace ({err}); write it with RAFTWERK_REWRITE=1")
    })?;
    if expected == trace {
        Ok(())
    } else {
        Err(format!(
            "{id}: the trace differs from the golden trace, first at {}\nIf that is intended, run with \
             RAFTWERK_REWRITE=1",
            difference(&expected, &trace)
        ))
    }
}

#[test]
fn every_scenario_matches_its_trace() {
    let rewrite = std::env::var_os("RAFTWERK_REWRITE").is_some();
    let results = files().into_iter().map(|path| check(&path, rewrite));
    let errors: Vec<String> = results.filter_map(Result::err).collect();
    assert!(errors.is_empty(), "\n{}", errors.join("\n\n"));
}

#[test]
fn every_trace_has_a_scenario() {
    for file in fs::read_dir(directory()).unwrap() {
        let path = file.unwrap().path();
        let is_orphan = path
            .extension()
            .is_some_and(|extension| extension == "trace")
            && !path.with_extension("json").exists();
        assert!(
            !is_orphan,
            "{} does not belong to a scenario",
            path.display()
        );
    }
}

/// Every action round-trips through its script command.
#[test]
fn every_action_has_a_command() {
    let op = |text: &str| Op::parse(text).unwrap();
    let requests = [
        "put x=1",
        "put x=2 if =1",
        "put x=2 if absent",
        "delete x",
        "get x stale",
    ];
    let request = |text: &&str| Action::Request {
        client: 1,
        node: 2,
        op: op(text),
    };
    let quality = LinkQuality {
        delay_min: 1,
        delay_max: 2,
        loss_per_million: 3,
        duplicate_per_million: 4,
    };
    let timeouts = Timeouts {
        election_min: 4,
        election_max: 5,
        heartbeat: 2,
    };
    let change = |learners| Action::Reconfigure {
        node: 1,
        voters: vec![1, 2],
        learners,
    };
    let mut all = vec![
        Action::Crash(1),
        Action::Restart(1),
        Action::Freeze(1),
        Action::Thaw(1),
        Action::TimeOut(1),
        Action::Heartbeat(1),
        Action::CompleteWrite(1),
        Action::StallDisk(1),
        Action::ResumeDisk(1),
        Action::Isolate(1),
        Action::Reconnect(1),
        Action::Cut { from: 1, to: 2 },
        Action::Restore { from: 1, to: 2 },
        Action::Partition(vec![vec![1, 2], vec![3]]),
        Action::Heal,
        Action::Drop(7),
        Action::Deliver(7),
        Action::Duplicate(7),
        Action::Hold(7),
        Action::Release(7),
        Action::Transfer { node: 1, to: None },
        Action::Transfer {
            node: 1,
            to: Some(2),
        },
        change(vec![]),
        change(vec![3, 4]),
        Action::SetClockRate {
            node: 1,
            rate: 900_000,
        },
        Action::JumpClock {
            node: 1,
            by: 250_000,
        },
        Action::FillDisk { node: 1, left: 500 },
        Action::FreeDisk(1),
        Action::Wipe(1),
        Action::CorruptRecord { node: 1, before: 2 },
        Action::Misdirect { node: 1, before: 3 },
        Action::LoseWrite(1),
        Action::CorruptVote(1),
        Action::CorruptSnapshot(1),
        Action::Clog { from: 1, to: 2 },
        Action::Unclog { from: 1, to: 2 },
        Action::Join(6),
        Action::Link {
            ends: None,
            quality: None,
        },
        Action::Link {
            ends: Some((1, 2)),
            quality: Some(quality),
        },
        Action::AdaptTimeouts,
        Action::Timeouts(None),
        Action::Timeouts(Some(timeouts)),
    ];
    all.extend(requests.iter().map(request));
    for action in all {
        let line = CommandText(&action).to_string();
        assert_eq!(Action::parse(&line), Ok(action.clone()), "{line}");
        assert_eq!(Command::parse(&line), Ok(Command::Act(action)), "{line}");
    }
}

#[test]
fn expression_size_is_limited() {
    for text in [
        "(".repeat(100_000),
        "not ".repeat(100_000),
        "true or ".repeat(100_000),
    ] {
        assert!(
            Expression::parse(&text)
                .unwrap_err()
                .to_string()
                .contains("more than 64 parts")
        );
    }
    let expression = Expression::parse("1 < 2 and not (none = 3 or 'a' != 'a')");
    let view = ClusterView::default();
    let trace = Trace::default();
    let facts = EvalContext {
        view: &view,
        trace: &trace,
    };
    assert_eq!(expression.unwrap().holds(facts), Ok(true));
}

/// Parses a minimal scenario whose second step is `step`.
fn with_step(step: &str) -> Result<ScenarioFile, Vec<String>> {
    let text = format!(
        r#"{{ "id": "tiny", "topic": "log", "sections": ["P5.2"], "nodes": 3,
             "words": {{ "en": {{ "title": "Tiny" }} }}, "steps": [{{}}, {step}] }}"#
    );
    ScenarioFile::read("tiny.json", &text)
}

/// The German texts must have the same keys as the English ones, and show the same expressions.
#[test]
fn translations_must_have_the_same_texts_and_values() {
    let scenario_json = |german: &str| {
        format!(
            r#"{{ "id": "tiny", "topic": "log", "sections": [], "nodes": 3, "steps": [
                 {{ "say": "term", "expect": ["S1.up"] }}],
                 "words": {{ "en": {{ "title": "Tiny", "term": "Term {{S1.term}}" }},
                             "de": {{ {german} }} }} }}"#
        )
    };
    let read = |german: &str| {
        ScenarioFile::read("tiny", &scenario_json(german)).map_err(|err| err.join("\n"))
    };
    assert!(read(r#""title": "Klein", "term": "Term {S1.term}""#).is_ok());
    let missing = read(r#""title": "Klein""#).unwrap_err();
    assert!(
        missing.contains("the text \"term\" is missing in \"de\""),
        "{missing}"
    );
    let other = read(r#""title": "Klein", "term": "Term {S2.term}""#).unwrap_err();
    assert!(other.contains("must show the same values"), "{other}");
}

#[test]
fn mistakes_are_reported_with_file_step_and_remedy() {
    // Each case is an invalid step of a scenario file, and part of the error message for it.
    for (step, expected) in [
        (
            r#"{ "do": ["crsh 1"] }"#,
            "tiny.json, step 2: \"crsh 1\": unknown command; the commands are: crash 1",
        ),
        (r#"{ "do": ["crash S1"] }"#, "\"S1\" is not a number"),
        (r#"{ "do": ["cut 1 2"] }"#, "a direction is written 1->2"),
        (r#"{ "do": ["ask 1: get x"] }"#, "write ask 1 at 2: put x=1"),
        (
            r#"{ "expect": ["S1.rolle = 'leader'"] }"#,
            "unknown name \"rolle\"; the names are: role",
        ),
        (
            r#"{ "expect": ["S1.role = 'leader"] }"#,
            "a quote is not closed",
        ),
        (
            r#"{ "expect": ["S1.term = 1 2"] }"#,
            "unexpected \"2\" at the end",
        ),
        (
            r#"{ "when": "at noon" }"#,
            "\"noon\" is not a number of milliseconds",
        ),
        (
            r#"{ "say": "hello" }"#,
            "there is no text \"hello\" in \"en\"",
        ),
        (
            r#"{ "say": "title" }"#,
            "a text needs an `expect`: what must be true while it is read",
        ),
        (
            r#"{ "deed": "title", "do": ["crash 1", "crash 2"] }"#,
            "a reader's action must be one command",
        ),
        (
            r#"{ "expect": ["nodes(nodes(S.up) = 3) = 3"] }"#,
            "nodes(...) cannot stand inside another",
        ),
        (
            r#"{ "expect": ["S.up"] }"#,
            "S is each node inside nodes(...); write S1",
        ),
        (r#"{ "expct": [] }"#, "unknown field `expct`"),
        (
            r#"{ "fork": { "name": "b", "steps": [{ "do": ["heel"] }] } }"#,
            "tiny.json, step 2, fork \"b\", step 1: \"heel\"",
        ),
        (
            r#"{ "ask": { "question": "title", "choices": [], "answer_at": "end" } }"#,
            "no step here has the id \"end\"",
        ),
    ] {
        let errors = with_step(step).unwrap_err().join("\n");
        assert!(errors.contains(expected), "{step}: {errors}");
    }
}

/// Each case is a step that parses but fails when it runs, and part of the error message for it.
#[test]
fn a_failed_expectation_names_its_step() {
    for (step, expected) in [
        (
            r#"{ "expect": ["S1.role = 'leader'"] }"#,
            "step 2: expected S1.role = 'leader', but S1.role is follower",
        ),
        (
            r#"{ "when": "S1.term > 99", "within": 2000 }"#,
            "step 2: \"S1.term > 99\" has not come within 2000 ms",
        ),
        (
            r#"{ "do": ["restart 1"] }"#,
            "step 2: restart 1: S1 has not crashed.",
        ),
        (
            r#"{ "do": ["drop Append 1->2"] }"#,
            "there is no Append 1->2 on the way to drop",
        ),
        (r#"{ "expect": ["S9.term = 1"] }"#, "there is no S9"),
        (r#"{ "expect": ["S1.role = 1"] }"#, "cannot be compared"),
    ] {
        let err = run(with_step(step).unwrap()).unwrap_err().message;
        assert!(err.contains(expected), "{step}: {err}");
    }
}

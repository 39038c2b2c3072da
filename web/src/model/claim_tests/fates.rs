//! Checks every sentence about a write against what its client is finally told. A claim about an entry
//! can be true while its wording blames the write, so this reads the text, in every language.

use super::{Report, Run, Said};
use crate::base::text::LANGUAGES;
use crate::model::narration::narrate;
use raftwerk_sim::{Action, History, Op};
use raftwerk_wire::text::set_language;

/// A sentence with one of these words says that something has not lasted, or will not.
const LOSS_WORDS: &[&str] = &[
    "not committed",
    "never committed",
    "did not",
    " gone",
    "overwrit",
    "delete",
    "discard",
    "loses",
    "failed",
    "never learns",
    "nicht festgeschrieben",
    "nie festgeschrieben",
    "blieb erhalten",
    " weg",
    "überschr",
    "lösch",
    "verworfen",
    "verliert",
    "fehlgeschlagen",
    "erfährt nie",
];
/// These make an entry or a single attempt the subject of such a sentence.
const ATTEMPT_WORDS: &[&str] = &[
    "entry",
    "entries",
    "attempt",
    "eintrag",
    "einträge",
    "versuch",
];
const SUCCESS_WORDS: &[&str] = &[
    "is written",
    "committed instead",
    "ist geschrieben",
    "stattdessen",
];

/// Calls `read` in each language, and ends in English.
fn in_all_languages(mut read: impl FnMut()) {
    for (language, _) in LANGUAGES.into_iter().rev() {
        set_language(language);
        read();
    }
}

pub(super) fn read_rows(run: &Run) -> Vec<String> {
    let mut texts = Vec::new();
    in_all_languages(|| {
        for row in run.with_sources(narrate) {
            texts.extend(row.steps.into_iter().map(|step| step.text));
            texts.push(row.text);
        }
    });
    texts
}

/// The label of each put that was sent only once, and whether it is acknowledged after a repair.
fn final_outcomes(mut history: History) -> Vec<(String, bool)> {
    let requests = history.requests(history.position(), usize::MAX);
    let puts = Vec::from_iter(requests.iter().filter_map(|marker| match &marker.action {
        Some(Action::Request {
            op: op @ Op::Put { .. },
            ..
        }) => Some(op.label()),
        _ => None,
    }));
    let group = history.world().main();
    let clients = 1..=group.setup().clients;
    let restarts = (1..=group.setup().nodes).map(Action::Restart);
    for repair in restarts.chain([Action::Heal]) {
        // A node that is running cannot be restarted.
        let _ = history.act(repair, history.now());
    }
    while !clients.clone().all(|id| history.world().main().is_idle(id)) && history.forward() {}
    let clients = history.view(history.now()).clients;
    let done = clients.into_iter().flat_map(|client| client.done);
    done.filter(|op| puts.iter().filter(|label| **label == op.label).count() == 1)
        .map(|op| (op.label, op.outcome.as_deref() == Some("ok")))
        .collect()
}

pub(super) fn names(text: &str, label: &str) -> bool {
    let mut words = text.split([' ', ',', '.', ':', '(', ')']);
    words.any(|word| word == label)
}

/// The sentences of `text` that are about a label. One without any label continues the one before.
fn sentences_about<'a>(text: &'a str, label: &str) -> Vec<&'a str> {
    let mut is_about = false;
    let about = text.split(". ").filter(|sentence| {
        // A failed compare-and-set quotes the key's actual value in parentheses.
        let statement = sentence.split(" (").next().unwrap();
        is_about = names(statement, label) || is_about && !sentence.contains('=');
        is_about
    });
    about.collect()
}

pub(super) fn check(run: &Run, name: &str, report: &mut Report) {
    let setup = run.history.setup();
    // A broken rule does lose acknowledged writes.
    if setup.mutant_name().is_some() {
        return;
    }
    let mut texts = run.rows.clone();
    in_all_languages(|| {
        texts.extend(run.said.values().flatten().filter_map(|said| match said {
            Said::Headline(claim) => Some(claim.text()),
            Said::Advice(advice) => Some(advice.text()),
            Said::Feed(_) | Said::Mark(_) => None,
        }));
    });
    let rules = if setup.paper_log {
        "Paper"
    } else {
        "Production"
    };
    for (label, is_acknowledged) in final_outcomes(run.history.clone()) {
        for sentence in texts.iter().flat_map(|text| sentences_about(text, &label)) {
            let lowercase = sentence.to_lowercase();
            // "x=1 survived, and x=2 did not" blames only the writes in its second half.
            let blame = match lowercase
                .split_once("survived,")
                .or(lowercase.split_once("erhalten,"))
            {
                Some((survivor, _)) if names(survivor, &label) => "",
                _ => &lowercase,
            };
            let has = |words: &[&str]| words.iter().any(|word| blame.contains(word));
            let (kind, holds) = match is_acknowledged {
                true if has(LOSS_WORDS) => ("RemovedEntry", has(ATTEMPT_WORDS)),
                true => ("Acknowledged", true),
                false => ("Abandoned", !has(SUCCESS_WORDS)),
            };
            let kind = format!("Fate {kind} {rules}");
            if !holds {
                let first = format!("{name}, about {label}: {sentence}");
                report
                    .false_claims
                    .entry(kind.clone())
                    .or_insert((0, first))
                    .0 += 1;
            }
            report.kinds.insert(kind);
        }
    }
}

/// Few random runs get as far as overwriting an entry whose retry has succeeded.
#[test]
fn a_write_that_succeeds_at_the_next_leader_is_not_blamed() {
    let mut setup = raftwerk_sim::Setup::playground(5, 1);
    setup.switches = crate::model::setup::preset(setup.switches, true);
    let mut run = Run::new(History::new(setup));
    run.wait(1_000);
    let old = run.leader();
    run.perform(&format!("ask 1 at {old}: put x=1"));
    run.wait(200);
    run.perform(&format!("isolate {old}"));
    run.perform(&format!("ask 1 at {old}: put x=2"));
    run.wait(3_000);
    run.perform("heal");
    run.wait(500);
    run.read_feed();
    let has_retry = run.rows.iter().any(|row| row.contains("retry of x=2"));
    assert!(has_retry, "{:#?}", run.rows);
    let mut report = Report::default();
    check(&run, "a retried write", &mut report);
    report.assert_all_true();
}

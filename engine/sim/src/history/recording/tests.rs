//! Round trips through tokens and files, and errors for invalid input.

use super::*;
use crate::history::History;

/// A run with two branches and an annotation, positioned before its end.
fn sample_recording() -> Recording {
    let mut history = History::new(Setup::playground(5, 7));
    history.run_until(400_000, 1_000);
    history
        .act(Action::Partition(vec![vec![1, 2]]), 400_000)
        .unwrap();
    history.run_until(900_000, 1_000);
    // Fork at event 30 by acting in the past.
    history.seek(30);
    history.act(Action::Crash(3), 0).unwrap();
    history.run_until(500_000, 1_000);
    history.seek(31);
    history.annotate("Grüezi, S3").unwrap();
    history.seek(history.end() - 1);
    history.recording()
}

#[test]
fn token_and_file_round_trip() {
    let recording = sample_recording();
    let token = recording.to_token();
    assert!(token.len() < 120, "{token}");
    assert_eq!(Recording::from_token(&token).as_ref(), Ok(&recording));
    let file = recording.to_file();
    let decoded = Recording::from_file(file.as_bytes());
    assert_eq!(decoded.as_ref(), Ok(&recording));
    let history = History::of(&recording);
    assert_eq!(history.branches().len(), 2);
    assert_eq!(history.recording(), recording);
}

/// An annotation is not shown at other positions or on branches that fork earlier.
#[test]
fn annotation_is_shown_at_its_event() {
    let mut history = History::of(&sample_recording());
    // The sample has a root (branch 0) and a child (branch 1), with an annotation at event 31.
    assert_eq!(history.annotation_here(), None);
    assert_eq!(history.annotation_after(0), Some(31));
    history.seek(31);
    assert_eq!(history.annotation_here(), Some("Grüezi, S3"));
    // Event 30 is the fork. An annotation there belongs to the child, so the root lacks it.
    history.back();
    history.annotate("Here S3 crashes").unwrap();
    let root = 0;
    let child = 1;
    history.switch(root);
    assert_eq!(
        (history.annotation_here(), history.annotation_after(0)),
        (None, None)
    );
    history.annotate("Here are two ways").unwrap();
    // A blank text removes the child's annotation, which reveals the root's.
    history.switch(child);
    history.annotate(" ").unwrap();
    assert_eq!(history.annotation_here(), Some("Here are two ways"));
    assert!(
        history
            .annotate(&"x".repeat(MAX_ANNOTATION_CHARS + 1))
            .is_err()
    );
}

/// The link must fit in a chat message.
#[test]
fn link_with_thirty_actions_is_short() {
    let mut history = History::new(Setup::playground(5, 7));
    for number in 0..30 {
        // Crash and restart each of the five nodes in turn.
        let node = number / 2 % 5 + 1;
        let time = 500_000 + 100_000 * number;
        history.run_until(time, 10_000);
        let action = if number % 2 == 0 {
            Action::Crash(node)
        } else {
            Action::Restart(node)
        };
        history.act(action, time).unwrap();
    }
    let token = history.recording().to_token();
    assert!(token.len() < 400, "{} characters", token.len());
}

#[test]
fn links_tolerate_line_wrapping_and_punctuation() {
    let recording = sample_recording();
    let token = sample_recording().to_token();
    let (start, end) = token.split_at(40);
    let link = format!("See <http://127.0.0.1:7878/?mode=playground#run={start}\r\n {end}>.");
    assert_eq!(Recording::from_token(&link), Ok(recording));
}

#[test]
fn corrupt_tokens_are_detected() {
    let token = sample_recording().to_token();
    for at in 1..token.len() {
        let other = if &token[at..=at] == "A" { "B" } else { "A" };
        let changed = format!("{}{other}{}", &token[..at], &token[at + 1..]);
        // A changed character must be detected, unless only the unused bits of the last base64
        // character have changed. A truncated token must always be detected.
        let decoded = Recording::from_token(&changed);
        assert!(
            decoded.is_err() || decoded == Ok(sample_recording()),
            "character {at}"
        );
        assert!(
            Recording::from_token(&token[..at]).is_err(),
            "{at} characters"
        );
    }
}

#[test]
fn invalid_recordings_are_explained() {
    let token = sample_recording().to_token();
    // A token starts with its format version, which is currently 3.
    let newer = format!("4{}", &token[1..]);
    let mut missing_branch = sample_recording();
    missing_branch.position.branch = 9;
    let mut too_long = sample_recording();
    too_long.branches[1].end = u64::MAX;
    let large = vec![b' '; MAX_FILE + 1];
    for (bytes, expected) in [
        (&b"nonsense"[..], "not a run"),
        (b" \r\n", "is empty"),
        (b"\x89PNG\r\n", "not a run"),
        (b"{\"text\": \"Z\xfcrich\"}", "as UTF-8"),
        (b"// by hand\n{}", "line 1 column 1"),
        (b"{\"name\": \"left-pad\"}", "missing field `setup`"),
        (b"{\"version\": 4}", "newer version"),
        (newer.as_bytes(), "newer version"),
        (&token.as_bytes()[..50], "damaged"),
        (missing_branch.to_token().as_bytes(), "a branch is missing"),
        (too_long.to_file().as_bytes(), "too many events"),
        (&large, "it has 5 MiB, and 4 are accepted"),
    ] {
        let error = Recording::from_file(bytes).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

/// The linear run follows the branches that lead to the current position.
#[test]
fn recording_flattens_to_run() {
    let recording = sample_recording();
    let run = recording.run();
    let actions: Vec<String> = run
        .actions
        .iter()
        .map(|timed| timed.action.to_string())
        .collect();
    assert_eq!(actions, ["S3 crashes"]);
    let history = History::of_run(&run);
    assert_eq!(history.fingerprint(), recording.position.fingerprint);
}

#[test]
fn hashes_of_version_2_are_ignored() {
    let mut recording = sample_recording();
    recording.claim = Some(Claim {
        check: "Election safety".into(),
        detail: String::new(),
        event: 1,
        fingerprint: 7,
    });
    let token = format!("2{}", &recording.to_token()[1..]);
    let file = recording
        .to_file()
        .replace("\"version\": 3", "\"version\": 2");
    assert!(!recording.position.allows(1) && !recording.claim.unwrap().allows(1));
    for text in [token, file] {
        let read = Recording::from_file(text.as_bytes()).unwrap();
        assert!(read.position.allows(1) && read.claim.unwrap().allows(1));
    }
}

/// Most fields are optional in a hand-written file.
#[test]
fn manual_example_parses() {
    let page = include_str!("../../../../../docs/learn/sharing.md");
    let file = page
        .split("```")
        .nth(1)
        .and_then(|text| text.strip_prefix("json"));
    let recording = Recording::from_file(file.unwrap().as_bytes()).unwrap();
    assert_eq!(recording.setup, Setup::playground(3, 7));
    let history = History::of(&recording);
    assert!(history.now() <= 900_000 && history.next_time() > Some(900_000));
    let crashed = &history.recording().branches[0].actions[0];
    assert_eq!((crashed.at, &crashed.action), (300_000, &Action::Crash(1)));
}

#[test]
fn v1_file_is_still_read() {
    let file = r#"{"setup": {"nodes": 3, "seed": 7}, "until": 900000, "claim": null,
        "acts": [{"at": 300000, "what": {"Crash": 1}}]}"#;
    let recording = Recording::from_file(file.as_bytes()).unwrap();
    assert_eq!(recording.branches[0].actions[0].action, Action::Crash(1));
    assert_eq!(recording.position.at, 900_000);
}

/// Users may still have links in format version 1. In this one, S1 crashes.
#[test]
fn v1_link_is_still_read() {
    let link = "http://127.0.0.1:7878/?mode=playground#run=1AwcCe30B4KcSAAGg9zYA";
    let recording = Recording::from_token(link).unwrap();
    assert_eq!(recording.branches[0].actions[0].action, Action::Crash(1));
}

//! Real child processes: the Python reference, and programs that misbehave.

use crate::common::{LONG_TIMEOUT, run};
use raftwerk_check::{Case, Options, Report, Stage};
use std::time::Duration;

const REFERENCE: &str = include_str!("../raft.py");
/// A reference that also implements the optional stages.
const EXTENDED_REFERENCE: &str = include_str!("../raft_extended.py");
const STATE_LINE: &str = r#"{"src":"S1","dest":"check","body":{"type":"state","role":"follower","term":0,"voted_for":null,"log":[],"commit_index":0}}"#;
/// The step timeout for a program that is expected not to respond.
const SHORT_TIMEOUT: Duration = Duration::from_millis(500);

const ALL_DEFAULT_CASES: Option<Stage> = None;
const DEFAULT_RUNS: Option<u64> = None;

fn runs(count: u64) -> Option<u64> {
    Some(count)
}

fn check_shell_script(script: &str, timeout: Duration) -> Report {
    run(&["sh", "-c", script], &Options::default(), timeout)
}

/// Checks the Python reference implementation after applying `edits` to its source. Each edit is a
/// pair of the old text and its replacement.
fn check_reference(edits: &[(&str, &str)], stage: Option<Stage>, runs: Option<u64>) -> Report {
    let source = edited(REFERENCE, edits);
    let cases = stage.map_or_else(Case::defaults, |stage| vec![Case::Stage(stage)]);
    check_python(
        &source,
        &Options {
            cases,
            runs,
            ..Options::default()
        },
    )
}

fn edited(source: &str, edits: &[(&str, &str)]) -> String {
    let mut source = source.to_string();
    for (old, new) in edits {
        assert!(source.contains(old), "{old}");
        source = source.replace(old, new);
    }
    source
}

/// Runs the scenarios of the optional stages on the edited extended reference.
fn check_optional_scenarios(edits: &[(&str, &str)]) -> Report {
    let options = Options {
        cases: Stage::SnapshotRetries
            .cases()
            .filter(|case| matches!(case, Case::Scenario(_)))
            .collect(),
        strict: true,
        ..Options::default()
    };
    check_python(&edited(EXTENDED_REFERENCE, edits), &options)
}

fn check_python(source: &str, options: &Options) -> Report {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, source).unwrap();
    run(
        &["python3", file.path().to_str().unwrap()],
        options,
        LONG_TIMEOUT,
    )
}

#[track_caller]
fn assert_violation(report: &Report, rule: &str, expected_text: &str) {
    let failure = &report.json()["failure"];
    assert_eq!(failure["rule"], rule, "{report}");
    assert!(
        failure["detail"].as_str().unwrap().contains(expected_text),
        "{report}"
    );
}

#[track_caller]
fn assert_error(report: &Report, kind: &str, expected_text: &str) {
    let failure = &report.json()["failure"];
    assert_eq!(report.exit_code(), 2, "{report}");
    assert_eq!(failure["error"], kind, "{report}");
    assert!(
        failure["detail"].as_str().unwrap().contains(expected_text),
        "{report}"
    );
}

#[test]
#[ignore = "run by `cargo xtask test checker-all`"]
fn the_reference_passes_the_full_check() {
    let report = check_reference(&[], ALL_DEFAULT_CASES, DEFAULT_RUNS);
    assert_eq!(report.exit_code(), 0, "{report}");
}

#[test]
fn the_reference_passes_with_any_first_index() {
    for first in ["FIRST_INDEX = 0", "FIRST_INDEX = 1", "FIRST_INDEX = 2"] {
        let report = check_reference(&[("FIRST_INDEX = 1", first)], ALL_DEFAULT_CASES, runs(1));
        let text = report.to_string();
        assert_eq!(report.exit_code(), 0, "{text}");
        assert!(
            !text.contains("Note") && !text.contains("Warning"),
            "{text}"
        );
    }
}

#[test]
fn the_extended_reference_passes_the_optional_stages() {
    let options = Options {
        cases: Stage::OPTIONAL.map(Case::Stage).into(),
        runs: Some(4),
        strict: true,
        ..Options::default()
    };
    let report = check_python(EXTENDED_REFERENCE, &options);
    assert_eq!(report.exit_code(), 0, "{report}");
    // The basic reference fails an optional stage: it counts votes only when a response arrives.
    let report = check_reference(&[], Some(Stage::SingleNode), DEFAULT_RUNS);
    assert_violation(&report, "Candidates 2", "1 of 1 votes");
}

/// Each design is a list of edits that changes how snapshots are sent or acknowledged.
#[test]
#[ignore = "run by `cargo xtask test checker-all`"]
fn other_snapshot_designs_pass_the_scenarios() {
    let respond = r#"self.send(src, "install_snapshot_res", term=self.term, success=success, match_index=index)"#;
    // The follower asks for a second chunk before it installs a snapshot.
    let chunked = [
        ("def replicate(self, peer):", "def replicate(self, peer, done=False):"),
        (r#"data=self.snapshot["data"],"#, r#"data=self.snapshot["data"], done=done,"#),
        (
            "success = self.follow(body)\n",
            "success = self.follow(body)
        if not body['done']:
            return self.send(src, 'install_snapshot_res', term=self.term, more=success, success=False)\n",
        ),
        ("            self.replicate(src)", "            self.replicate(src, body.get('more'))"),
    ];
    // The leader takes a new snapshot whenever it needs one.
    let on_demand = [(
        r#"if prev < self.snapshot["index"]:"#,
        "if prev < self.snapshot['index']:
            self.on_compact(None, {'index': self.last_applied})",
    )];
    // The leader assumes that its snapshot arrives, and the next rejection tells it otherwise.
    let unacknowledged = [
        (respond, "pass"),
        (
            "            return\n        self.send(",
            "            self.next_index[peer] = self.snapshot['index'] + 1\n            return\n        self.send(",
        ),
    ];
    // The follower rejects a compacted previous entry, and tells the leader where to continue.
    let hinting = [
        (
            r#"prev < self.snapshot["index"] or"#,
            r#"prev >= self.snapshot["index"] and"#,
        ),
        (
            "match_index=last_new",
            "match_index=last_new, skip_to=prev < self.snapshot['index'] and self.snapshot['index'] + 1",
        ),
        (
            "max(self.next_index[src] - 1,",
            "max(body.get('skip_to') or self.next_index[src] - 1,",
        ),
    ];
    // As in the tutorial, the response has no `success`, and acknowledges nothing to an old leader.
    let tutorial = [
        (
            "success=success, match_index=index)",
            "match_index=index if success else 0)",
        ),
        (r#"if body["success"]:"#, "if body.get('success', True):"),
    ];
    let shared_response = [(r#""install_snapshot_res""#, r#""append_entries_res""#)];
    for edits in [
        &[][..],
        &chunked,
        &on_demand,
        &unacknowledged,
        &hinting,
        &shared_response,
        &tutorial,
    ] {
        let report = check_optional_scenarios(edits);
        assert_eq!(report.exit_code(), 0, "{edits:?}\n{report}");
        assert_eq!(report.json()["notes"], serde_json::json!([]), "{edits:?}");
    }
}

/// Mutants of the extended reference that Cosmic Ray generated, and that need a particular ordering.
#[test]
fn scenarios_kill_generated_mutants() {
    let truncate_too_late = (
        r#"- self.snapshot["index"] - 1 :]"#,
        r#"+ self.snapshot["index"] - 1 :]"#,
    );
    let report = check_optional_scenarios(&[truncate_too_late]);
    assert_violation(&report, "AppendEntries 3", "conflicts with the leader's");

    let install_late = ("success and index > self", "success and index != self");
    let report = check_optional_scenarios(&[install_late]);
    assert_violation(&report, "State", "must not roll back the state machine");

    let look_up_compacted = (
        r#"index > self.snapshot["index"] and"#,
        r#"index != self.snapshot["index"] and"#,
    );
    let report = check_optional_scenarios(&[look_up_compacted]);
    assert_error(&report, "exit", "exit status: 1");
    assert_eq!(report.json()["failure"]["scenario"], "compacted-prev-entry");
}

/// The edited node saves only when its term, vote or `log` changes, which an empty log may not.
#[test]
fn a_snapshot_that_replaces_an_empty_log_must_be_saved() {
    let ignore_snapshot = (
        "before != self.persistent()",
        "before[:3] != self.persistent()[:3]",
    );
    let report = check_optional_scenarios(&[ignore_snapshot]);
    assert_violation(&report, "Persistent state", "log or snapshot");
}

/// The edited leader sends each peer one snapshot per term, and only heartbeats after that.
#[test]
fn a_lost_snapshot_must_be_repeated() {
    let report = check_optional_scenarios(&[
        ("self.votes = set()", "self.votes, self.sent = set(), set()"),
        (
            r#"if prev < self.snapshot["index"]:"#,
            "if peer in self.sent:
            prev = max(prev, self.snapshot['index'])
        if prev < self.snapshot['index']:
            self.sent.add(peer)",
        ),
    ]);
    assert_violation(&report, "Leaders 3", "never arrived");
}

#[test]
fn a_wrong_last_included_term_links_to_the_snapshot_lesson() {
    let current_term = (
        r#"last_included_term=self.snapshot["term"]"#,
        "last_included_term=self.term",
    );
    let report = check_optional_scenarios(&[current_term]);
    assert_violation(&report, "Arguments", "last_included_term");
    assert!(
        report.to_string().contains("?lesson=slow-follower"),
        "{report}"
    );
}

/// The edited follower compares a snapshot with the commit index that it had before installing any.
#[test]
fn an_older_snapshot_follows_a_newer_one() {
    let report = check_optional_scenarios(&[
        (
            "self.outbox = []",
            "self.outbox, self.learned = [], self.commit_index",
        ),
        (
            "self.apply()\n",
            "self.apply()
        if body['type'] != 'install_snapshot':
            self.learned = self.commit_index\n",
        ),
        (
            "success and index > self.commit_index",
            "success and index > self.learned",
        ),
        (
            "if self.term_at(index) == term",
            "if index >= self.snapshot['index'] and self.term_at(index) == term",
        ),
    ]);
    assert_violation(&report, "InstallSnapshot", "must keep them");
}

/// The edited follower takes a long log for proof that it has the snapshot's entries.
#[test]
fn a_skipped_snapshot_points_at_the_follower() {
    let compare_length = (
        "success and index > self.commit_index",
        "success and index > self.last_index()",
    );
    let options = crate::verdicts::scenario("conflicting-snapshot");
    let report = check_python(&edited(EXTENDED_REFERENCE, &[compare_length]), &options);
    assert_violation(&report, "Leaders 3", "did not install it");
}

/// The edited leader commits reads, but responds only to writes.
#[test]
fn an_unanswered_read_in_the_log_points_at_the_apply_loop() {
    let only_writes = (
        "if self.role == \"leader\":\n                value",
        "if self.role == 'leader' and command['type'] == 'write':\n                value",
    );
    let report = check_reference(&[only_writes], Some(Stage::Replication), runs(1));
    assert_violation(&report, "Read progress", "when you apply");
}

/// The edited leader sends a heartbeat with its snapshot's term where it should send the snapshot.
#[test]
fn a_compacted_previous_entry_calls_for_a_snapshot() {
    let report = check_optional_scenarios(&[
        (r#"if prev < self.snapshot["index"]:"#, "if False:"),
        (
            "prev_log_term=self.term_at(prev)",
            "prev_log_term=self.term_at(prev) if prev >= self.snapshot['index'] else 0",
        ),
    ]);
    assert_violation(&report, "Arguments", "Send `install_snapshot`");
    assert_violation(&report, "Arguments", "log terms [snapshot(index ");
}

/// Each pair is a text replacement in the Python reference. `save_last` removes the line that moves
/// `save` ahead of the step's messages.
#[test]
fn sending_before_save_is_a_warning() {
    let save_last = ("self.outbox.insert(0, self.outbox.pop())", "");
    // This edit also saves the unchanged old state at the start of a step, once the term is above
    // 0. That early save changes nothing on disk, so it must not hide the late one.
    let redundant_save = (
        "list(self.log)]",
        "list(self.log)]; self.term and self.send('check', 'save', data=before)",
    );
    for edits in [&[save_last][..], &[save_last, redundant_save]] {
        let report = check_reference(edits, Some(Stage::Election), runs(1));
        assert_eq!(report.exit_code(), 0, "{report}");
        assert_eq!(report.json()["warnings"][0]["name"], "sends-before-save");
    }
    // With `--strict` it is a violation. In a one-node cluster, the early message is `write_ok`.
    let options = Options {
        cases: vec![Case::Stage(Stage::SingleNode)],
        strict: true,
        ..Options::default()
    };
    let (old, new) = save_last;
    let report = check_python(&EXTENDED_REFERENCE.replace(old, new), &options);
    assert_violation(&report, "Persistent state", "`write_ok` before `save`");
}

/// Programs written for Jepsen's Maelstrom must pass. The edits make the reference use `_ok`
/// response types, send `init_ok`, and use another `src` in responses to the client.
#[test]
fn maelstrom_conventions_pass() {
    let edits = [
        ("_res", "_ok"),
        (
            r#"body["saved"])"#,
            r#"body["saved"]); node.send("check", "init_ok", in_reply_to=body["msg_id"])"#,
        ),
        (
            r#""src": self.id"#,
            r#""src": "n0" if dest == "C1" else self.id"#,
        ),
    ];
    let report = check_reference(&edits, Some(Stage::Faults), runs(2));
    assert_eq!(report.exit_code(), 0, "{report}");
}

/// Edits the reference to misspell a response type, as `X_reply` instead of `X_res`.
#[test]
fn an_unknown_type_explains_a_missing_response() {
    for (name, rule) in [
        ("request_vote", "RequestVote 2"),
        ("append_entries", "AppendEntries 2"),
    ] {
        let wrong = format!("{name}_reply");
        let report = check_reference(
            &[(&format!("{name}_res"), &wrong)],
            ALL_DEFAULT_CASES,
            DEFAULT_RUNS,
        );
        assert_violation(&report, rule, &format!("unknown type `{wrong}`"));
    }
}

/// Outside the snapshot stages, a program may use the snapshot field and type names for anything.
/// The edits add a `snapshot_index` and an `install_snapshot` that would be invalid in those
/// stages.
#[test]
fn snapshot_names_are_free_outside_the_snapshot_stages() {
    let edits = [
        ("log=node.log,", "log=node.log, snapshot_index='none',"),
        (
            "self.votes = {self.id}",
            "self.votes = {self.id}; self.send(self.peers[0], 'install_snapshot')",
        ),
        (
            "    on_read = on_write",
            "    on_read = on_write\n    on_install_snapshot = lambda *_: None",
        ),
    ];
    let report = check_reference(&edits, Some(Stage::Election), runs(1));
    assert_eq!(report.exit_code(), 0, "{report}");
}

/// With nextIndex one too low, a leader with an empty log sends `prev_log_index` -1.
#[test]
fn a_negative_prev_log_index_is_blamed_on_the_leader() {
    let next_index_too_low = (
        "self.peers, self.last_index() + 1)",
        "self.peers, self.last_index())",
    );
    let reject_negative_index = ("success = prev <=", "success = 0 <= prev <=");
    let edits = [next_index_too_low, reject_negative_index];
    let report = check_reference(&edits, ALL_DEFAULT_CASES, DEFAULT_RUNS);
    assert_violation(&report, "Arguments", "sent prev_log_index -1");
    let output = report.json()["failure"]["last_step"]["output"].to_string();
    assert!(output.contains("leader_commit"), "{report}");
}

/// The edited program says "no previous entry" with -1, and its follower has an unrelated bug. The
/// follower is to blame, not the leader that sent -1.
#[test]
fn minus_one_for_no_entry_does_not_shift_the_blame() {
    let send_minus_one = ("prev_log_index=prev,", "prev_log_index=prev or -1,");
    let accept_minus_one = (
        r#"body["prev_log_index"], False"#,
        r#"max(body["prev_log_index"], 0), False"#,
    );
    let always_truncate = (
        "if success:",
        "if success:\n            del self.log[prev:]",
    );
    let edits = [send_minus_one, accept_minus_one, always_truncate];
    assert_violation(
        &check_reference(&edits, Some(Stage::Replication), DEFAULT_RUNS),
        "AppendEntries 3",
        "deleted an entry",
    );
}

/// The edited follower crashes once its log has three entries.
#[test]
fn a_crash_is_shrunk() {
    let crash = (
        "if success:",
        "if success:\n            assert len(self.log) < 3",
    );
    let report = check_reference(&[crash], Some(Stage::Replication), DEFAULT_RUNS);
    assert_error(&report, "exit", "exit status: 1");
    let failure = &report.json()["failure"];
    assert!(failure["original_steps"].as_u64() > Some(20), "{report}");
    assert!(failure["reduced_steps"].as_u64() <= Some(10), "{report}");
}

/// Edits the reference to emit null lists, floats, empty votes, CRLF and a terminal escape sequence.
#[test]
fn other_json_styles_and_stray_prints_pass() {
    let edits = [
        ("log=node.log,", "log=node.log or None, extra=[{}],"),
        ("term=node.term,", "term=float(node.term),"),
        ("=node.voted_for,", "=node.voted_for or '',"),
        ("pop(0)))", r"pop(0)), end='\r\n\r\n')"),
        (
            "json.loads(line)",
            r"json.loads(line); print('\x1b[2Jdebug')",
        ),
    ];
    let report = check_reference(&edits, Some(Stage::Restarts), runs(1));
    assert_eq!(report.exit_code(), 0, "{report}");
    // The report quotes the stray line once, with the escape character made harmless.
    assert_eq!(report.to_string().matches(r"\u{1b}[2Jdebug").count(), 1);
}

/// Instead of rejecting a request, the edited follower passes it to S1 with only `dest` changed.
#[test]
fn a_forwarded_request_may_keep_the_client_as_its_source() {
    let reject = r#"self.send(src, "error", in_reply_to=body["msg_id"])"#;
    let forward = "self.id == 'S1' or print(json.dumps({**message, 'dest': 'S1'}))";
    let report = check_reference(&[(reject, forward)], Some(Stage::Faults), runs(2));
    assert_eq!(report.exit_code(), 0, "{report}");
}

/// The program prints two lines that are not JSON: a banner, and a `state` with a trailing comma.
/// The report must quote the second.
#[test]
fn a_malformed_message_is_quoted_rather_than_a_banner() {
    let script = format!("echo banner; echo '{}'", STATE_LINE.replace("}}", ",}}"));
    assert!(
        check_shell_script(&script, LONG_TIMEOUT)
            .to_string()
            .contains("damaged message (trailing comma")
    );
}

/// The edited reference saves `EXTRA`, which is 70 kB with a huge integer, ahead of its real state.
/// On a restart, it removes `EXTRA` from the saved data, and asserts that it is unchanged.
#[test]
fn saved_data_returns_unchanged_even_if_it_exceeds_a_pipe() {
    let edits = [
        (
            "FIRST_INDEX = 1",
            "FIRST_INDEX = 1; EXTRA = {'z': 10**30 + 1, 'data': 'x' * 70000}",
        ),
        // The extra field `n` precedes `data`, so the checker must skip it to find the saved text.
        ("data=[self.term,", "n=1, data=[EXTRA, self.term,"),
        (
            "self.id = node_id",
            "self.id = node_id; assert not saved or str(saved.pop(0)) == str(EXTRA)",
        ),
    ];
    let report = check_reference(&edits, Some(Stage::Restarts), runs(1));
    assert_eq!(report.exit_code(), 0, "{report}");
}

/// A global log survives `init`, so the failure does not reproduce in new processes.
#[test]
fn state_that_survives_init_is_pointed_out() {
    let edits = [
        ("FIRST_INDEX = 1", "FIRST_INDEX = 1; LOG = []"),
        ("(0, None, [])", "(0, None, LOG)"),
    ];
    let report = check_reference(&edits, Some(Stage::Replication), DEFAULT_RUNS);
    assert_eq!(report.json()["failure"]["flaky"], true, "{report}");
    assert!(report.to_string().contains("state that survives `init`"));
}

/// The edited leader responds to every acknowledgment with two new requests.
#[test]
fn endless_messages_end_the_run() {
    let old = "self.next_index[src] = self.match_index[src] + 1";
    let new = "self.replicate(src); self.replicate(src)";
    assert_error(
        &check_reference(&[(old, new)], ALL_DEFAULT_CASES, DEFAULT_RUNS),
        "flood",
        "20,000 steps",
    );
}

#[test]
fn a_crash_shows_status_input_and_the_end_of_stderr() {
    let report = check_shell_script("read line; seq 100000 >&2; exit 3", LONG_TIMEOUT);
    assert_error(&report, "exit", "exit status: 3");
    let text = report.to_string();
    assert!(
        text.contains("  99999\n") && text.contains(r#""type":"init""#),
        "{text}"
    );
    // Only the end of the 100,000 lines is shown.
    assert!(text.len() < 2_000);
    assert_error(
        &run(&["./missing"], &Options::default(), LONG_TIMEOUT),
        "start",
        "./missing",
    );
}

/// Each case is a shell script that never completes a step, the error kind, and part of the advice.
/// `cat >&2` keeps reading until the checker closes the input, which it does after the timeout.
#[test]
fn a_missing_state_is_diagnosed() {
    let init_ok = STATE_LINE.replace("state", "init_ok");
    for (script, kind, expected_text) in [
        ("sleep 600".to_string(), "hang", "endless loop"),
        ("yes >&2".to_string(), "hang", "endless loop"),
        ("cat >&2".to_string(), "hang", "End every step with `state`"),
        (
            format!("cat >&2; echo '{STATE_LINE}'"),
            "unflushed",
            "flush your output",
        ),
        (
            format!("printf '{STATE_LINE}'; cat >&2"),
            "protocol",
            "newline",
        ),
        (format!("echo '{init_ok}'; cat >&2"), "hang", "Maelstrom"),
    ] {
        // The trailing command keeps the shell, and so its standard output, alive.
        assert_error(
            &check_shell_script(&format!("{script}; true"), SHORT_TIMEOUT),
            kind,
            expected_text,
        );
    }
}

#[test]
fn floods_are_cut_off() {
    assert_error(
        &check_shell_script("yes debug output", LONG_TIMEOUT),
        "flood",
        "1 MiB",
    );
    assert_error(
        &check_shell_script("cat /dev/zero", LONG_TIMEOUT),
        "flood",
        "1 MiB",
    );
    let script = format!("yes '{}'", STATE_LINE.replace("state", "reset_timer"));
    assert_error(
        &check_shell_script(&script, LONG_TIMEOUT),
        "flood",
        "1,000 messages",
    );
}

/// Each case replaces one text in a valid `state` line, and names part of the expected error.
/// "check" is the line's `dest`, and "S1" its `src`.
#[test]
fn invalid_lines_say_what_was_expected() {
    for (old, new, expected_text) in [
        ("\"term\":0", "\"term\":\"0\"", "`term` to be an integer"),
        ("\"term\":0", "\"term\":1e300", "`term` to be an integer"),
        ("voted_for", "votedFor", "`voted_for` is missing"),
        ("follower", "boss", "\"candidate\" or \"leader\""),
        ("check", "S4", "\"S1\" to \"S3\""),
        ("check", "C1", "`write_ok`"),
        ("S1", "n1", "`src`"),
        ("state", "status", "`reset_timer`"),
        ("state", "save", "`data` is missing"),
        ("body", "payload", "`body` is missing"),
        // The log must not start with a dummy entry, as some programs use for index 0.
        ("[]", "[null]", "placeholder"),
        ("[]", "[{\"term\":0}]", "placeholder"),
    ] {
        let script = format!("echo '{}'; sleep 600", STATE_LINE.replace(old, new));
        assert_error(
            &check_shell_script(&script, LONG_TIMEOUT),
            "protocol",
            expected_text,
        );
    }
    // Edit the Python reference so that it prints one more line after `state`.
    let late = (
        "sys.stdout.flush()",
        "node.send('check', 'reset_timer'); print(json.dumps(node.outbox.pop()), flush=True)",
    );
    assert_error(
        &check_reference(&[late], ALL_DEFAULT_CASES, DEFAULT_RUNS),
        "protocol",
        "last line of a step",
    );
}

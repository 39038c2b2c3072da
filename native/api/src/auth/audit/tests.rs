//! Tests the text of audit lines, and which of them are rate-limited.

use super::*;
use raftwerk_kv::{Operation, Put, Transaction};

const CLIENT: &str = r#"audit: user "ada" at 192.0.2.1:5000: "#;

fn shop_log() -> Arc<AuditLog> {
    Arc::new(AuditLog::new(&["flags/".into(), " shop/".into()]))
}

fn open(log: &Arc<AuditLog>, actions: Vec<Action>) -> Entry {
    let remote = Remote {
        address: "192.0.2.1:5000".parse().unwrap(),
        port: 7878,
        common_name: None,
        is_node: false,
        may_use_node_routes: false,
    };
    log.open(&Caller::with_password("ada".into(), 1), &remote, actions)
}

/// The entry's lines, without the part that names the client.
fn lines(mut entry: Entry) -> Vec<String> {
    let without_client = |line: &Line| line.message.strip_prefix(CLIENT).unwrap().to_string();
    entry.take_lines().iter().map(without_client).collect()
}

fn put(key: &str) -> Operation {
    Operation::Put(Put {
        key: key.as_bytes().into(),
        value: Some(b"secret"[..].into()),
        lease: None,
        previous: false,
    })
}

#[test]
fn delete_is_logged_if_it_overlaps_a_prefix() {
    let log = shop_log();
    let text = |keys| log.delete(&keys).map(|action| action.text);
    assert_eq!(text(Keys::all()).unwrap(), "delete all keys");
    assert_eq!(
        text(Keys::prefix(b"s")).unwrap(),
        r#"delete the prefix "s""#
    );
    assert_eq!(text(Keys::prefix(b"shopping/")), None);
    assert_eq!(text(Keys::One(b"shop"[..].into())), None);
    assert!(AuditLog::new(&[String::new()]).put(b"any").is_some());
    assert!(AuditLog::default().put(b"any").is_none());
}

#[test]
fn transaction_lists_the_branch_that_it_took() {
    let log = shop_log();
    let nested = Transaction {
        failure: vec![put("shop/c")],
        ..Transaction::default()
    };
    let transaction = Transaction {
        compares: Vec::new(),
        success: vec![put("shop/a"), put("other"), put("flags/b")],
        failure: vec![Operation::Transaction(nested)],
    };
    let then = r#"put "shop/a", put "flags/b""#;
    let otherwise = r#"put "shop/c" (under a nested condition)"#;
    for (succeeded, actions) in [(true, then), (false, otherwise)] {
        let entry = open(&log, log.transaction(&transaction));
        entry.keep_branch(succeeded);
        entry.set_revision(7);
        entry.set_outcome(Outcome::Done);
        assert_eq!(lines(entry), [format!("{actions}: ok at revision 7")]);
    }
    let cancelled = open(&log, log.transaction(&transaction));
    let both = format!("{then}, {otherwise}: outcome unknown");
    assert_eq!(lines(cancelled), [both]);
}

#[test]
fn long_keys_hide_no_other_key() {
    let log = shop_log();
    let long = format!("shop/{}", "\0".repeat(16_000));
    let mut success = vec![put(&long); 20];
    success.push(put("shop/last"));
    let transaction = Transaction {
        success,
        ..Transaction::default()
    };
    let lines = lines(open(&log, log.transaction(&transaction)));
    assert!(lines.iter().all(|line| line.len() < 3_000));
    assert!(lines.last().unwrap().contains(r#"put "shop/last""#));
}

#[test]
fn text_cannot_leave_its_quotes() {
    assert_eq!(quoted("Zürich"), r#""Zürich""#);
    assert_eq!(quoted("a\": ok\n\u{202e}"), r#""a\": ok\n\u{202e}""#);
    assert_eq!(quoted(b"\xff\\"), r#""\xff\\""#);
}

#[test]
fn only_rejections_are_rate_limited() {
    let log = shop_log();
    let count = |outcome: fn() -> Outcome| {
        let attempt = |number| {
            let entry = open(&log, vec![Action::revoke_lease(number)]);
            entry.set_outcome(outcome());
            lines(entry)
        };
        (0..100).flat_map(attempt).count()
    };
    assert_eq!(count(|| Outcome::Rejected("403".into())), 32);
    assert_eq!(count(|| Outcome::Done), 100);
}

#[test]
fn rejected_writes_hide_no_rejected_change() {
    let log = shop_log();
    let reject = |action| {
        let entry = open(&log, vec![action]);
        entry.set_outcome(Outcome::Rejected("403".into()));
        lines(entry).len()
    };
    (0..100).for_each(|lease| _ = reject(Action::revoke_lease(lease)));
    assert_eq!(reject(Action::backup()), 1);
}

#[test]
fn fields_name_the_user_keys_revision_and_result() {
    let log = shop_log();
    let line = |actions| {
        let mut entry = open(&log, actions);
        entry.set_revision(7);
        entry.set_outcome(Outcome::Done);
        let line = entry.take_lines().remove(0);
        let fields = line
            .fields
            .replace(r#"{"user":"ada","address":"192.0.2.1","#, "");
        (fields, line.is_reserved)
    };
    let put = |key: &str| log.put(key.as_bytes()).unwrap();
    for (actions, fields, is_reserved) in [
        (
            vec![put("shop/a")],
            r#""key":"shop/a","revision":7,"result":"ok"}"#,
            false,
        ),
        (
            vec![put("shop/a"), put("shop/b")],
            r#""keys":["shop/a","shop/b"],"revision":7,"result":"ok"}"#,
            false,
        ),
        (vec![Action::backup()], r#""result":"ok"}"#, true),
    ] {
        assert_eq!(line(actions), (fields.to_string(), is_reserved));
    }
}

//! Runs `raftwerk_bulk` against a real node, with interference between chosen requests.

use super::{numbered, run, save};
use crate::common::{Client, Cluster, problem};
use raftwerk_bulk::{
    Bytes, Change, Destination, Drift, Error, Operation, Progress, Request, Response, Selection,
    Transport, apply, export, parse, plan, verify,
};
use raftwerk_wire::client::Problem;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::HEADER_RANGE;
use std::assert_matches;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::time::Duration;

/// What happens after a request has been executed.
enum Event {
    /// Another client runs these commands.
    Run(&'static [&'static str]),
    /// The same, but the request's response is also lost.
    LoseResponse(&'static [&'static str]),
    /// The response is an error that no retry can overcome.
    Fail,
}

struct Fixture {
    cluster: Cluster,
    client: Client,
    /// One event for each of the next requests.
    events: RefCell<VecDeque<Event>>,
    received_bytes: Cell<usize>,
}

impl Transport for Fixture {
    async fn send(&self, request: &Request) -> Result<Response, Problem> {
        let range = request.range.as_ref().map(|range| (HEADER_RANGE, range));
        let client = self.client.with_headers(range.as_slice());
        let path = format!("/{}", request.path);
        let response = match &request.body {
            Some(body) => client.post(&path, body).await,
            None => client.get(&path).await,
        };
        if !response.status.is_success() {
            // The etcd gateway has its own error format.
            if path.starts_with("/v3/") {
                let kind = ErrorKind::Unrecognized(response.status.as_u16());
                return Err(Problem::new(kind, "gateway error"));
            }
            return Err(problem(&response));
        }
        self.received_bytes
            .update(|bytes| bytes + response.body.len());
        match self.events.borrow_mut().pop_front() {
            Some(Event::Run(lines)) => self.run(lines),
            Some(Event::LoseResponse(lines)) => {
                self.run(lines);
                return Err(Problem::new(ErrorKind::OutcomeUnknown, "no response"));
            }
            Some(Event::Fail) => return Err(Problem::new(ErrorKind::Corrupt, "injected")),
            None => {}
        }
        let range = response.headers.get(HEADER_RANGE);
        Ok(Response {
            range: range.map(|name| name.to_str().unwrap().into()),
            body: response.body.into(),
        })
    }

    async fn backoff(&self, failures: u32) -> bool {
        tokio::time::sleep(Duration::from_millis(100)).await;
        failures < 100
    }

    async fn progress(&self, _: Progress) -> bool {
        true
    }
}

impl Fixture {
    fn new(keys: usize, setup: &[&str]) -> Fixture {
        Fixture::start(&[], &numbered(keys), setup)
    }

    /// Fills 60% of the quota.
    fn with_quota() -> Fixture {
        let file = numbered(200).replace('v', &"v".repeat(3_000));
        Fixture::start(&["--quota-bytes", "1000000"], &file, &[])
    }

    fn start(flags: &[&str], file: &str, setup: &[&str]) -> Fixture {
        let cluster = Cluster::start(1, flags);
        save(&cluster, file);
        let fixture = Fixture {
            client: cluster.client(1),
            cluster,
            events: RefCell::default(),
            received_bytes: Cell::default(),
        };
        fixture.run(setup);
        fixture.run(&["import f"]);
        fixture
    }

    fn run(&self, lines: &[&str]) {
        for line in lines {
            run(&self.cluster, 0, line);
        }
    }

    fn queue(&self, event: Event) {
        self.events.borrow_mut().push_back(event);
    }

    fn list(&self) -> String {
        run(&self.cluster, 0, "list")
            .replace('\t', "=")
            .replace('\n', " ")
    }

    /// An import of keys with values of this size.
    async fn import(&self, keys: usize, size: usize, to: &str) -> Operation {
        let file = numbered(keys).replace('v', &"w".repeat(size));
        let document = parse(self, file.as_bytes()).await.unwrap();
        Operation::Import(document.into(), Destination::new(b"a/", to.as_bytes()))
    }

    async fn complete(&self, operation: &Operation) -> Vec<Change> {
        let plan = plan(self, operation).await.unwrap();
        assert_eq!(apply(self, &plan).await.error, None);
        plan.changes
    }
}

fn bytes(text: &str) -> Bytes {
    text.as_bytes().into()
}

fn folder() -> Selection {
    Selection {
        keys: Vec::new(),
        folders: vec![bytes("a/")],
    }
}

fn rename_to(to: &str) -> Operation {
    Operation::Rename(folder(), Destination::new(b"a/", to.as_bytes()))
}

fn conflict(key: &str) -> Option<Error> {
    Some(Error::Conflict(vec![bytes(key)]))
}

#[tokio::test]
async fn export_reads_each_group_at_one_revision() {
    // The range also holds a key outside its bounds, which is not part of the keyspace.
    let sharded = ["range add r a/0500..a/1100", "put a/hidden x --range r"];
    for setup in [&[][..], &sharded] {
        let fixture = Fixture::new(1_200, setup);
        let before = export(&fixture, b"a/").await.unwrap();
        assert_eq!(before.keys, 1_200);
        fixture.queue(Event::Run(&["del a/1050", "put a/1150 x", "put a/new x"]));
        assert!(export(&fixture, b"a/").await.unwrap() == before);
    }
}

#[tokio::test]
async fn export_stays_complete_during_compaction_and_migration() {
    let fixture = Fixture::new(1_200, &[]);
    let before = export(&fixture, b"a/").await.unwrap();
    // The commands run after this many requests. The first two read the pages of the whole prefix.
    // Writes to `z` between those make the export read each group again, which later requests do.
    for (requests, lines) in [
        (1, &["put z 1", "compact"][..]),
        (1, &["range add r a/0500..a/1150"]),
        (1, &["range split r a/1100 --new s"]),
        (3, &["range merge s r"]),
        (4, &["range split r a/0700 --new t"]),
    ] {
        for _ in 1..requests {
            fixture.queue(Event::Run(&["put z 1"]));
        }
        fixture.queue(Event::Run(lines));
        assert!(
            export(&fixture, b"a/").await.unwrap() == before,
            "{lines:?}"
        );
        assert!(fixture.events.borrow().is_empty());
    }
}

/// A node that is too busy to serve a full page.
struct Busy(Fixture);

impl Transport for Busy {
    async fn send(&self, request: &Request) -> Result<Response, Problem> {
        if request.path.contains("limit=1000&") {
            return Err(Problem::new(ErrorKind::Timeout, "timed out"));
        }
        self.0.send(request).await
    }

    async fn backoff(&self, _: u32) -> bool {
        false
    }

    async fn progress(&self, _: Progress) -> bool {
        true
    }
}

#[tokio::test]
async fn export_uses_smaller_pages_after_a_timeout() {
    let busy = Busy(Fixture::new(250, &[]));
    assert_eq!(export(&busy, b"a/").await.unwrap().keys, 250);
}

#[tokio::test]
async fn small_rename_is_atomic_and_keeps_concurrent_writes() {
    let fixture = Fixture::new(2, &[]);
    assert_matches!(
        plan(&fixture, &rename_to("a/b/")).await,
        Err(Error::Invalid(_))
    );
    for key in ["a/0001", "b/0001"] {
        let plan = plan(&fixture, &rename_to("b/")).await.unwrap();
        fixture.run(&[&format!("put {key} x")]);
        assert_eq!(apply(&fixture, &plan).await.error, conflict(key));
    }
    assert_eq!(fixture.list(), "a/0000=v a/0001=x b/0001=x ");
}

#[tokio::test]
async fn rename_across_ranges_keeps_sources_without_a_copy_and_can_be_repeated_and_undone() {
    let fixture = Fixture::new(300, &["range add r b..b/0100", "put b/0007 old"]);
    let before = export(&fixture, b"").await.unwrap();
    let first = plan(&fixture, &rename_to("b/")).await.unwrap();
    fixture.queue(Event::Run(&["del b/0050"]));
    let outcome = apply(&fixture, &first).await;
    assert_eq!(outcome.error, conflict("b/0050"));
    assert_eq!(export(&fixture, b"a/").await.unwrap().keys, 300);

    let mut changes = outcome.undoable(&first);
    changes.extend(fixture.complete(&rename_to("b/")).await);
    assert_eq!(export(&fixture, b"a/").await.unwrap().keys, 0);
    assert_eq!(export(&fixture, b"b/").await.unwrap().keys, 300);
    fixture.complete(&Operation::Undo(changes)).await;
    assert_eq!(export(&fixture, b"").await.unwrap(), before);
}

#[tokio::test]
async fn undo_keeps_later_writes_and_the_last_copy_of_a_value() {
    let fixture = Fixture::new(3, &[]);
    let changes = fixture.complete(&rename_to("b/")).await;
    fixture.run(&["put a/0000 x", "put b/0001 y"]);
    fixture.complete(&Operation::Undo(changes)).await;
    assert_eq!(
        fixture.list(),
        "a/0000=x a/0001=v a/0002=v b/0000=v b/0001=y "
    );
}

#[tokio::test]
async fn undo_of_an_interrupted_rename_keeps_copies_whose_source_is_gone() {
    let fixture = Fixture::new(2, &["range add r b..c"]);
    let rename = plan(&fixture, &rename_to("b/")).await.unwrap();
    fixture.queue(Event::Run(&["del a/0000"]));
    let outcome = apply(&fixture, &rename).await;
    assert_eq!(outcome.applied, 2);
    fixture
        .complete(&Operation::Undo(outcome.undoable(&rename)))
        .await;
    assert_eq!(fixture.list(), "a/0001=v b/0000=v ");
}

#[tokio::test]
async fn leased_key_is_deleted_but_neither_renamed_nor_restored() {
    let fixture = Fixture::new(1, &[]);
    let lease = run(&fixture.cluster, 0, "lease grant 600");
    fixture.run(&[&format!("put a/lock me --lease {lease}")]);
    let rename = plan(&fixture, &rename_to("b/")).await.unwrap();
    assert_eq!((rename.changes.len(), rename.leased), (2, 1));
    let changes = fixture.complete(&Operation::Delete(folder())).await;
    fixture.complete(&Operation::Undo(changes)).await;
    assert_eq!(fixture.list(), "a/0000=v ");
}

#[tokio::test]
async fn lost_response_is_resolved_or_reported_as_unknown() {
    let fixture = Fixture::new(2, &[]);
    let rename = plan(&fixture, &rename_to("b/")).await.unwrap();
    fixture.queue(Event::LoseResponse(&[]));
    assert_eq!(apply(&fixture, &rename).await.error, None);

    let undo = plan(&fixture, &Operation::Undo(rename.changes))
        .await
        .unwrap();
    fixture.queue(Event::LoseResponse(&["put a/0000 x"]));
    let outcome = apply(&fixture, &undo).await;
    assert_eq!((outcome.unknown, outcome.error), (4, conflict("a/0000")));
    assert_eq!(fixture.list(), "a/0000=x a/0001=v ");
}

#[tokio::test]
async fn rename_and_its_undo_need_no_space_for_a_second_copy() {
    let fixture = Fixture::with_quota();
    let before = export(&fixture, b"").await.unwrap();
    let copy = Operation::Copy(folder(), Destination::new(b"a/", b"b/"));
    let copy = plan(&fixture, &copy).await.unwrap();
    assert_matches!(copy.rejection(), Some(Error::OverQuota { .. }));
    let changes = fixture.complete(&rename_to("b/")).await;
    fixture.complete(&Operation::Undo(changes)).await;
    assert!(export(&fixture, b"").await.unwrap() == before);
}

#[tokio::test]
async fn undo_frees_space_despite_the_alarm() {
    let fixture = Fixture::with_quota();
    fixture.run(&["put b/0000 old"]);
    let import = fixture.import(50, 3_000, "b/").await;
    let undo = Operation::Undo(fixture.complete(&import).await);
    assert_eq!(
        fixture
            .cluster
            .put(1, "large", &vec![0; 500_000])
            .await
            .status,
        503
    );

    let first = plan(&fixture, &undo).await.unwrap();
    let outcome = apply(&fixture, &first).await;
    assert_eq!((outcome.applied, outcome.error), (49, first.shortage));
    fixture.run(&["alarm disarm"]);
    fixture.complete(&undo).await;
    assert_eq!(run(&fixture.cluster, 0, "list b/"), "b/0000\told\n");
}

#[tokio::test]
async fn writes_since_the_preview_are_reported() {
    let fixture = Fixture::new(2, &["range add r b..c", "put b/0000 v"]);
    let drift = async |operation: &Operation, lines: &[&str]| {
        let plan = plan(&fixture, operation).await.unwrap();
        fixture.run(lines);
        let outcome = apply(&fixture, &plan).await;
        assert_eq!(outcome.error, None);
        verify(&fixture, &plan, &outcome).await.unwrap()
    };
    let copy = Operation::Copy(folder(), Destination::new(b"a/", b"b/"));
    let found = drift(&copy, &["put a/0001 x", "del b/0000", "put b/new x"]).await;
    assert_eq!(found.changed, ["a/0001", "b/0000", "b/new"].map(bytes));
    assert_eq!(found.deleted, 0);
    assert_eq!(
        drift(&copy, &["put z 1", "put bz 1"]).await,
        Drift::default()
    );
    let found = drift(&rename_to("c/"), &["put a/late x"]).await;
    assert_eq!(
        found.messages(),
        ["1 key remains in the source: \"a/late\""]
    );
}

#[tokio::test]
async fn findings_survive_a_failure_to_read_the_destination() {
    let fixture = Fixture::new(2, &[]);
    let rename = plan(&fixture, &rename_to("b/")).await.unwrap();
    fixture.run(&["put a/late x"]);
    let outcome = apply(&fixture, &rename).await;
    // Fail each request of the check in turn, until the check ends before the failure.
    let mut partial_results = 0;
    for successes in 0.. {
        (0..successes).for_each(|_| fixture.queue(Event::Run(&[])));
        (0..10).for_each(|_| fixture.queue(Event::Fail));
        let result = verify(&fixture, &rename, &outcome).await;
        let has_failed = fixture.events.take().len() < 10;
        match result {
            Ok(drift) => {
                assert_eq!(drift.remaining, [bytes("a/late")]);
                assert_eq!(drift.is_partial, has_failed);
                partial_results += usize::from(has_failed);
            }
            Err(err) => assert_eq!(partial_results, 0, "{err}"),
        }
        if !has_failed {
            break;
        }
    }
    assert!(partial_results > 0);
}

#[tokio::test]
async fn import_that_needs_a_compaction_warns_and_succeeds() {
    let fixture = Fixture::with_quota();
    fixture.run(&["del a/00 --prefix --yes"]);
    let import = fixture.import(240, 3_000, "b/").await;
    assert!(plan(&fixture, &import).await.unwrap().rejection().is_some());
    let import = fixture.import(180, 3_000, "b/").await;
    let import = plan(&fixture, &import).await.unwrap();
    assert_eq!(apply(&fixture, &import).await.error, None);
    assert!(import.warnings[0].contains("automatic compaction"));
}

#[tokio::test]
async fn import_is_rejected_at_the_same_size_as_by_the_server() {
    const LARGEST: usize = 914;
    let start = || Fixture::start(&["--quota-bytes", "1000"], &numbered(1), &[]);
    let fixture = start();
    let import = fixture.import(1, LARGEST + 1, "b/").await;
    assert!(plan(&fixture, &import).await.unwrap().rejection().is_some());
    fixture
        .complete(&fixture.import(1, LARGEST, "b/").await)
        .await;

    let txn = serde_json::json!({
        "if": [{"key": "b/0000", "mod_revision": 0}],
        "then": [{"do": "put", "key": "b/0000", "value": "w".repeat(LARGEST + 1)}],
    });
    let response = start().client.post("/v1/txn", &txn.to_string()).await;
    assert_eq!(problem(&response).error_kind(), ErrorKind::NoSpace);
}

#[tokio::test]
async fn writes_between_transactions_are_reported() {
    for setup in [
        &[][..],
        &["range add r a/0100..c", "range split r a/0200 --new s"],
    ] {
        let fixture = Fixture::new(301, setup);
        let mut size = 0;
        let mut drift = async |event, during_check: &'static [&'static str]| {
            size += 1;
            let import = fixture.import(300, size, "a/").await;
            let import = plan(&fixture, &import).await.unwrap();
            fixture.queue(event);
            let outcome = apply(&fixture, &import).await;
            assert_eq!(outcome.error, None);
            fixture.received_bytes.set(0);
            fixture.queue(Event::Run(during_check));
            let drift = verify(&fixture, &import, &outcome).await.unwrap();
            (drift.changed, drift.deleted)
        };
        let keys = |keys: &[&str]| Vec::from_iter(keys.iter().copied().map(bytes));

        let found = drift(
            Event::Run(&["put a/0001 x", "put a/0150x x", "put b x"]),
            &[],
        )
        .await;
        assert_eq!(found, (keys(&["a/0001", "a/0150x"]), 0));
        // A folder that spans ranges is listed once.
        let max_bytes = if setup.is_empty() { 5_000 } else { 40_000 };
        assert!(
            fixture.received_bytes.get() < max_bytes,
            "keys were read again"
        );
        // Neither of these changes the number of keys.
        let found = drift(Event::Run(&["del a/0002", "put a/x x"]), &[]).await;
        assert_eq!(found, (keys(&["a/0002", "a/x"]), 0));
        let found = drift(Event::Run(&["del a/0300", "put a/y x"]), &[]).await;
        assert_eq!(found, (keys(&["a/y"]), 1));

        let found = drift(Event::LoseResponse(&["put a/0 x"]), &[]).await;
        assert_eq!(found, (keys(&["a/0"]), 0));
        let writes = Event::Run(&["put a/0003 x", "del a/0", "put a/00 x"]);
        let found = drift(writes, &["put z x", "compact"]).await;
        assert_eq!(found, (keys(&["a/00", "a/0003"]), 1));
    }
}

#[tokio::test]
async fn import_does_not_count_on_history_that_the_leader_keeps() {
    let fixture = Fixture::with_quota();
    fixture.run(&["del a/000 --prefix"]);
    let import = fixture.import(137, 3_000, "b/").await;
    assert!(plan(&fixture, &import).await.unwrap().rejection().is_some());
}

#[tokio::test]
async fn import_does_not_mistake_unreadable_keys_for_history() {
    let fixture = Fixture::with_quota();
    fixture.run(&[
        "access add-user root pw",
        "access grant root root",
        "access add-user ada pw",
        "access add-role app",
        "access grant ada app",
        "access permit app readwrite b/ --prefix",
        "access enable",
    ]);
    let cluster = &fixture.cluster;
    assert!(run(cluster, 1, "import f --prefix b/ --user ada:pw").contains("quota"));
    assert!(!run(cluster, 0, "list b/ --user ada:pw").contains("b/0000"));
}

#[tokio::test]
async fn prune_keeps_a_key_that_is_written_after_its_preview() {
    let fixture = Fixture::new(3, &[]);
    let document = parse(&fixture, numbered(1).as_bytes()).await.unwrap();
    let prune = Operation::ImportAndPrune(document.into(), Destination::default(), [].into());
    let preview = plan(&fixture, &prune).await.unwrap();
    fixture.run(&["put a/0002 new"]);
    assert_matches!(
        apply(&fixture, &preview).await.error,
        Some(Error::Conflict(_))
    );
    assert_eq!(
        run(&fixture.cluster, 0, "list"),
        "a/0000\tv\na/0001\tv\na/0002\tnew\n"
    );
}

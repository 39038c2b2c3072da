//! Samples of what clients and the web UI send and receive.

use super::{Samples, entries, json, url};
use raftwerk_core::trace::{Cause, Event, Kind as EventKind, Timer};
use raftwerk_core::{LogId, Term, Time};
use raftwerk_wire::client::{
    Item, ListPage, MemberChange, MemberList, MemberStatus, Problem, SessionOpened, Status,
    TransferTo, Transferred, WriteResult,
};
use raftwerk_wire::ids::{NodeId, ReplicaId};
use raftwerk_wire::lease::NewLease;
use raftwerk_wire::observe::{Chaos, ProcessView, Report, ReportKind, SupervisorEvent};
use raftwerk_wire::transaction::{Condition, Relation, Step, StepResult, Txn, TxnResult};
use raftwerk_wire::view::{EventView, LogView, NodeCondition, NodeView, ReadView, VoteView};

/// Items of the event stream that nodes send to the web UI. The values are arbitrary.
pub fn reports() -> Samples {
    let report = |number, kind| Report {
        node: 1,
        boot: u64::MAX,
        number,
        clock: 5_000_000,
        kind,
    };
    let hello = ReportKind::Hello {
        protocol: 1,
        cluster: "4d".to_string(),
        members: vec![(1, "http://127.0.0.1:7001".to_string())],
        chaos: true,
        insecure_warning: String::new(),
    };
    let view = NodeView {
        id: 1,
        term: 3,
        votes: vec![VoteView {
            node: 2,
            granted: None,
        }],
        log: LogView {
            entries: entries().iter().map(Into::into).collect(),
            ..LogView::default()
        },
        reads: vec![ReadView {
            waits_for: "a round".to_string(),
            round: Some(4),
            index: None,
            count: 2,
        }],
        ..NodeView::default()
    };
    let event = EventView {
        id: 9,
        step: 0,
        cause: Some(8),
        event: Event {
            node: ReplicaId(1),
            at: Time(5),
            term: Term(3),
            cause: Cause::Timer(Timer::Election),
            kind: EventKind::SentTimeoutNow {
                to: ReplicaId(2),
                last: LogId::new(3, 9),
            },
        },
    };
    let processes = SupervisorEvent::Processes {
        nodes: vec![ProcessView {
            node: 1,
            condition: NodeCondition::Frozen,
            pid: None,
            url: String::new(),
        }],
        chaos: false,
    };
    let gap = ReportKind::Gap { from: 3, to: 90 };
    vec![
        ("hello", json(&report(0, hello))),
        ("view", json(&report(0, ReportKind::View(Box::new(view))))),
        (
            "event",
            json(&report(7, ReportKind::Event(Box::new(event)))),
        ),
        (
            "gap",
            json(&SupervisorEvent::Node(Box::new(report(0, gap.clone())))),
        ),
        // A report that was cached, and is 9 ms old.
        (
            "kept",
            json(&SupervisorEvent::Cached {
                age_ms: 9,
                report: Box::new(report(0, gap)),
            }),
        ),
        ("processes", json(&processes)),
    ]
}

/// A watch update for one revision.
const UPDATE: &str = concat!(
    r#"{"revision":9,"changes":[{"did":"delete","key":"a"},"#,
    r#"{"did":"put","key":"b","value":"","create_revision":2,"mod_revision":9,"version":2}]}"#
);

/// Bodies of the client API, as (sample file name, JSON). The values are arbitrary.
pub fn bodies() -> Samples {
    let item = Item {
        key: "k\u{2603}".to_string(),
        key_base64: None,
        value: "\"".to_string(),
        value_base64: Some("/w==".to_string()),
        lossy: true,
        create_revision: 2,
        mod_revision: 5,
        version: 2,
        lease: None,
    };
    let sides = vec![vec![1, 2], vec![3]];
    let page = ListPage {
        revisions: Vec::new(),
        items: vec![item.clone()],
        more: true,
        next: Some("a-_".to_string()),
        revision: 9,
    };
    let written = WriteResult {
        revision: 9,
        previous: Some(item.clone()),
        deleted: Some(false),
    };
    let problem = Problem {
        status: 412,
        kind: "compare_failed".to_string(),
        revision: Some(7),
        ..Problem::default()
    };
    let members = MemberList {
        leader: Some(NodeId(1)),
        members: vec![MemberStatus::default()],
    };
    let read = StepResult::Read {
        items: vec![item.clone()],
        more: true,
    };
    let result = TxnResult {
        succeeded: true,
        revision: 9,
        results: vec![
            StepResult::Put,
            StepResult::Delete { deleted: 2 },
            StepResult::Txn {
                succeeded: false,
                results: vec![read],
            },
        ],
    };
    vec![
        ("partition", json(&Chaos::Partition { groups: sides })),
        ("crash", json(&Chaos::Crash { node: u64::MAX })),
        ("problem", json(&problem)),
        ("status", json(&Status::default())),
        ("page", json(&page)),
        ("written", json(&written)),
        ("session", json(&SessionOpened { session: 1 })),
        ("item", json(&item)),
        ("promote", json(&MemberChange::Promote { id: NodeId(4) })),
        (
            "replace",
            json(&MemberChange::Replace {
                id: NodeId(1),
                by: NodeId(4),
            }),
        ),
        (
            "add",
            json(&MemberChange::Add {
                id: NodeId(9),
                url: url(),
            }),
        ),
        ("members", json(&members)),
        (
            "transfer",
            json(&TransferTo {
                to: Some(NodeId(2)),
            }),
        ),
        ("transferred", json(&Transferred { leader: NodeId(2) })),
        ("txn", json(&txn())),
        (
            "lease",
            json(&NewLease {
                seconds: 30,
                id: Some(-7),
            }),
        ),
        ("txn-result", json(&result)),
        ("watch", UPDATE.into()),
        ("events", format!("id: 9\ndata: {UPDATE}\n\n").into()),
    ]
}

fn txn() -> Txn {
    let key = "k".to_string();
    let key_base64 = None;
    let get = Step::Get { key, key_base64 };
    let inner = Txn {
        otherwise: vec![get],
        ..Txn::default()
    };
    let condition = Condition {
        key_base64: Some("/w==".to_string()),
        is: Relation::NotEqual,
        version: Some(-1),
        ..Condition::default()
    };
    let list = Step::List {
        prefix: "k/".to_string(),
        prefix_base64: None,
        limit: Some(7),
    };
    Txn {
        conditions: vec![condition],
        then: vec![list, Step::Txn(inner)],
        otherwise: Vec::new(),
    }
}

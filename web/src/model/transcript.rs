//! What the exported events of a run say: the nodes' trace, the faults, and what clients sent and received.

use crate::base::text::{sentence, t};
use crate::model::narration::Claim;
use crate::model::replicas::{Replicas, nodes_of};
use raftwerk_core::trace::Kind;
use raftwerk_sim::{Action, History, Op, TimelineMarker, TimelineMarkerKind};
use raftwerk_wire::explain::explain;
use raftwerk_wire::view::{EntryView, EventView};
use serde::Serialize;

/// One line of an export. The field names are those of the JSON format.
#[derive(Debug, Default, Serialize)]
pub struct Record {
    pub kind: RecordKind,
    /// The ID of a trace event, and of the event that caused it.
    pub event: Option<u64>,
    pub cause: Option<u64>,
    pub step: u64,
    pub at_us: u64,
    /// `None` for a fault of the network or of all nodes.
    pub node: Option<u64>,
    pub term: Option<u64>,
    pub what: String,
    pub compared: Option<String>,
    pub rule: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum RecordKind {
    #[default]
    Trace,
    /// A fault, a repair, or any other action of the user.
    Fault,
    Request,
    Response,
}

impl Record {
    fn of_event(view: &EventView) -> Record {
        let explanation = explain(&view.event);
        Record {
            event: Some(view.id),
            cause: view.cause,
            step: view.step,
            at_us: view.event.at.0,
            node: Some(view.event.node.0),
            term: Some(view.event.term.0),
            what: explanation.what,
            compared: explanation.compared,
            rule: Some(explanation.rule),
            ..Record::default()
        }
    }

    fn of_marker(marker: TimelineMarker) -> Record {
        let record = Record {
            kind: RecordKind::Fault,
            step: marker.position,
            at_us: marker.time,
            what: match marker.action {
                Some(Action::Heal) => t!("narration.heal").to_string(),
                Some(Action::Partition(_) | Action::CutOff(_) | Action::Isolate(_)) => {
                    t!("export.partition", what = marker.text)
                }
                Some(_) => sentence(&marker.text),
                // A real cluster's markers have no action, and most are sentences already.
                None => sentence(marker.text.trim_suffix('.')),
            },
            ..Record::default()
        };
        match marker.action {
            Some(Action::Request { client, node, op }) => Record {
                kind: RecordKind::Request,
                node: Some(node),
                client: Some(client),
                key: Some(op.key().to_string()),
                value: match op {
                    Op::Put { value, .. } | Op::CompareAndSet { value, .. } => Some(value),
                    Op::Get { .. } | Op::Delete { .. } => None,
                },
                ..record
            },
            None | Some(Action::Partition(_) | Action::CutOff(_) | Action::Rejoin(_)) => record,
            Some(mut action) => Record {
                node: nodes_of(&mut action).first().map(|node| **node),
                ..record
            },
        }
    }
}

/// The events and faults of a real cluster. Like a recording, they have no keys or values.
#[must_use]
pub fn of_live(events: &[EventView], faults: Vec<TimelineMarker>) -> Vec<Record> {
    let mut faults = faults.into_iter().flat_map(live_fault).peekable();
    let mut records = Vec::new();
    for view in events {
        while let Some(fault) = faults.next_if(|fault| fault.at_us <= view.event.at.0) {
            records.push(fault);
        }
        records.push(Record::of_event(view));
    }
    records.extend(faults);
    records
}

/// One record for each node of a real cluster's fault, or one for the network.
fn live_fault(marker: TimelineMarker) -> Vec<Record> {
    if marker.nodes.is_empty() {
        return vec![Record::of_marker(marker)];
    }
    let of_node = |node: &u64| Record {
        node: Some(*node),
        ..Record::of_marker(marker.clone())
    };
    marker.nodes.iter().map(of_node).collect()
}

/// A simulated run up to its position, from the step of its last `max_events` trace events on. It is
/// played again, because entries get overwritten and clients keep only their latest results.
#[must_use]
pub fn of_run(run: &History, replicas: &Replicas, max_events: usize) -> Vec<Record> {
    let listed = run.recent_events(max_events);
    let cut = listed.first().filter(|first| first.id > 1);
    let start = cut.map_or(0, |first| first.step);
    let mut events = listed
        .iter()
        .filter(|view| cut.is_none() || view.step > start)
        .peekable();
    let mut history = run.clone();
    history.seek(start);
    let mut records = Vec::new();
    loop {
        while let Some(view) = events.next_if(|view| view.step <= history.position()) {
            let mut record = Record::of_event(&replicas.event(view.clone()));
            if let Some(entry) = appended_entry(&history, view) {
                let entry = replicas.entry_text(entry);
                record.what = format!("{} {}", record.what, t!("export.entry", entry));
            }
            records.push(record);
        }
        if history.position() >= run.position() {
            return records;
        }
        play_step(&mut history, replicas, &mut records);
    }
}

/// Plays the next step, and records its action or the results that it delivers.
fn play_step(history: &mut History, replicas: &Replicas, records: &mut Vec<Record>) {
    let group = history.world().main();
    let waiting = Vec::from_iter((1..=group.setup().clients).filter(|id| !group.is_idle(*id)));
    let action = history.action_at(history.position());
    assert!(history.forward(), "the run has already played this step");
    let step = history.position();
    if let Some((time, action)) = action {
        let marker = TimelineMarker {
            time,
            position: step,
            kind: TimelineMarkerKind::Fault,
            text: action.to_string(),
            action: Some(action),
            nodes: Vec::new(),
        };
        records.extend(
            replicas
                .marks(vec![marker])
                .into_iter()
                .map(Record::of_marker),
        );
    }
    let group = history.world().main();
    for client in waiting.into_iter().filter(|id| group.is_idle(*id)) {
        let mut clients = group.stage(history.now(), None).clients.into_iter();
        let finished = clients
            .find(|view| view.id == client)
            .and_then(|mut view| view.done.pop());
        let Some(mut op) = finished else { continue };
        op.node = replicas.node(op.node);
        let node = Some(op.node);
        let result = Claim::Result {
            client,
            op: Box::new(op),
            cause: None,
        };
        records.push(Record {
            kind: RecordKind::Response,
            step,
            at_us: history.now(),
            node,
            what: result.text(false),
            client: Some(client),
            ..Record::default()
        });
    }
}

/// The client's command that an event of the last step has appended.
fn appended_entry(history: &History, view: &EventView) -> Option<EntryView> {
    let Kind::AppendedCommand { id, .. } = view.event.kind else {
        return None;
    };
    let raft = history.world().main().raft(view.event.node.0)?;
    let is_logged = (raft.view().first()..=raft.view().last().index).contains(&id.index);
    is_logged.then(|| {
        raft.entries(id.index, id.index)
            .next()
            .map(EntryView::abbreviated)
    })?
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use crate::model::setup::default_setup;

    /// A write, a crash, a partition, a heal and a read. S5 leads at first.
    pub fn lecture() -> History {
        let mut history = History::new(default_setup());
        for command in [
            "ask 1 at 5: put city=Basel",
            "crash 5",
            "isolate 4",
            "heal",
            "ask 2 at 1: get city",
        ] {
            history.run_until(history.now() + 1_000_000, u64::MAX);
            history
                .act(Action::parse(command).unwrap(), history.now())
                .unwrap();
        }
        history.run_until(history.now() + 200_000, u64::MAX);
        history
    }

    #[test]
    fn a_run_has_its_trace_faults_keys_and_values_in_order() {
        let history = lecture();
        let records = of_run(&history, &Replicas::default(), usize::MAX);
        assert!(records.is_sorted_by_key(|record| (record.step, record.at_us)));
        let traced = records.iter().filter_map(|record| record.event);
        assert!(traced.eq(history.recent_events(usize::MAX).iter().map(|view| view.id)));
        let mut sentences = records.iter().map(|record| &record.what);
        for part in [
            "Client 1 sends to S5: put city=Basel",
            "The entry is put city=Basel",
            "city=Basel is written",
            "S5 crashes",
            "Partition: S4 is isolated",
            "heal",
            "Client 2 reads city=Basel",
        ] {
            assert!(sentences.any(|what| what.contains(part)), "{part}");
        }
    }

    #[test]
    fn the_limit_drops_old_actions_with_their_events() {
        let records = of_run(&lecture(), &Replicas::default(), 20);
        let count = |kind| records.iter().filter(|record| record.kind == kind).count();
        assert!((1..=20).contains(&count(RecordKind::Trace)));
        assert_eq!(count(RecordKind::Fault), 0);
    }

    #[test]
    fn a_real_cluster_has_its_faults_but_no_data() {
        let history = lecture();
        let mut faults = history.recent_faults(10);
        faults.sort_by_key(|fault| fault.time);
        let records = of_live(&history.recent_events(usize::MAX), faults);
        assert!(records.is_sorted_by_key(|record| record.at_us));
        let text = serde_json::to_string(&records).unwrap();
        assert!(text.contains("S5 crashes") && !text.contains("Basel"));
    }
}

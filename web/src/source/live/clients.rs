//! The clients of Live mode, with their pending and completed operations.

use super::Live;
use super::flights::{TRAVEL_TIME, flight_id};
use crate::base::text::t;
use crate::model::action::ReplayAction;
use crate::model::display::truncate;
use crate::model::live::{Condition, Journal, State, Status};
use crate::model::narration::{Line, node_list};
use raftwerk_sim::Op;
use raftwerk_wire::view::{ClientView, InFlightClientMessage, MessageView, OperationView};
use std::collections::VecDeque;

const CLIENT_COUNT: u64 = 3;
/// The number of completed operations kept per client.
const MAX_COMPLETED: usize = 20;
/// The longest key in the feed. A write's value is shown only if it fits beside its key.
const MAX_FEED_CHARS: usize = 40;
const MAX_RESPONSE_CHARS: usize = 240;
/// How long the stage shows a request's result (microseconds).
const RESULT_DISPLAY_TIME: u64 = 60_000_000;

impl Live {
    /// Describes the request that last began or ended, unless that was long ago. Also returns whether
    /// it ended without success.
    #[must_use]
    pub fn latest_request(&self, journal: &Journal) -> Option<(String, bool)> {
        let moment = self.now();
        let table = self.0.clients.borrow();
        let operations = table.clients.iter().flat_map(Client::operations);
        let (at, view, operation) = operations
            .filter_map(|operation| {
                let view = operation.at(moment)?;
                Some((view.ended.unwrap_or(view.started), view, operation))
            })
            .max_by_key(|(at, ..)| *at)?;
        let has_failed = view.outcome.as_ref().is_some_and(|outcome| outcome != "ok");
        (moment < at + RESULT_DISPLAY_TIME)
            .then(|| (operation.sentence(&view, &journal.at(at).1), has_failed))
    }

    /// One row for each of the user's requests up to `moment`.
    pub(super) fn request_lines(&self, journal: &Journal, moment: u64) -> Vec<Line> {
        let table = self.0.clients.borrow();
        let replays = self.request_replays();
        let line = |operation: &Operation| {
            let view = operation.at(moment)?;
            let at = view.ended.unwrap_or(view.started);
            let mut text = operation.sentence(&view, &journal.at(at).1);
            let replay = replays.iter().find(|(ended, _)| *ended == at);
            if let Some(nodes) = replay.and_then(|(_, replay)| replay.write_quorum()) {
                text = t!("own.stored", sentence = text, nodes = node_list(&nodes));
            }
            Some(Line {
                replay: replay.map(|_| ReplayAction::Request(at)),
                ..Line::new(at, at, text)
            })
        };
        table
            .clients
            .iter()
            .flat_map(Client::operations)
            .filter_map(line)
            .collect()
    }
}

/// All clients and their operations.
pub struct ClientTable {
    clients: Vec<Client>,
    last_request_id: u64,
}

struct Client {
    id: u64,
    /// The pending operation and its request ID.
    current: Option<(u64, Operation)>,
    done: VecDeque<Operation>,
}

#[derive(Clone)]
struct Operation {
    kind: &'static str,
    op: Op,
    view: OperationView,
}

impl Default for ClientTable {
    fn default() -> ClientTable {
        let client = |id| Client {
            id,
            current: None,
            done: VecDeque::new(),
        };
        ClientTable {
            clients: (1..=CLIENT_COUNT).map(client).collect(),
            last_request_id: 0,
        }
    }
}

impl ClientTable {
    /// Starts an operation, and returns the request ID that completes it.
    ///
    /// # Errors
    /// The client does not exist or already has a pending operation.
    pub fn start(&mut self, now: u64, client: u64, node: u64, op: &Op) -> Result<u64, String> {
        let found = self.clients.iter_mut().find(|other| other.id == client);
        let client = found.ok_or_else(|| t!("outcome.no_client", client))?;
        if client.current.is_some() {
            return Err(t!("outcome.client_busy", client = client.id));
        }
        let (kind, mode) = match op {
            Op::Get { mode, .. } => ("Get", Some(mode.name().to_string())),
            _ => ("Put", None),
        };
        let view = OperationView {
            text: op.to_string(),
            label: op.label(),
            node,
            mode,
            started: now,
            ended: None,
            answer: None,
            read: None,
            outcome: None,
        };
        self.last_request_id += 1;
        client.current = Some((
            self.last_request_id,
            Operation {
                kind,
                op: op.clone(),
                view,
            },
        ));
        Ok(self.last_request_id)
    }

    /// Completes an operation. Does nothing if it has already completed, for example by timing out.
    pub fn complete(
        &mut self,
        now: u64,
        client: u64,
        request_id: u64,
        response: String,
        outcome: &str,
    ) {
        let found = self.clients.iter_mut().find(|other| other.id == client);
        let Some(client) = found else { return };
        let Some((_, mut operation)) = client
            .current
            .take_if(|(pending, _)| *pending == request_id)
        else {
            return;
        };
        operation.view.ended = Some(now);
        operation.view.answer = Some(response);
        operation.view.outcome = Some(outcome.to_string());
        client.done.push_back(operation);
        if client.done.len() > MAX_COMPLETED {
            client.done.pop_front();
        }
    }

    /// The clients' state at `time`.
    #[must_use]
    pub fn view(&self, time: u64) -> Vec<ClientView> {
        let client_view = |client: &Client| {
            let all = || {
                client
                    .operations()
                    .filter_map(|operation| operation.at(time))
            };
            ClientView {
                id: client.id,
                leader: None,
                current: all().find(|operation| operation.ended.is_none()),
                done: all()
                    .filter(|operation| operation.ended.is_some())
                    .collect(),
            }
        };
        self.clients.iter().map(client_view).collect()
    }

    /// The requests and responses in flight at `time`. The browser only knows when it sent a
    /// request and when the response arrived, so the travel times are nominal.
    #[must_use]
    pub fn flights(&self, time: u64) -> Vec<InFlightClientMessage> {
        let mut flights = Vec::new();
        for client in &self.clients {
            for operation in client.operations() {
                if let Some(snapshot) = operation.at(time) {
                    flights.extend(operation.request(client.id, &snapshot, time));
                    flights.extend(operation.response(client.id, &snapshot, time));
                }
            }
        }
        flights
    }
}

impl Client {
    fn operations(&self) -> impl Iterator<Item = &Operation> {
        let current = self.current.iter().map(|(_, operation)| operation);
        self.done.iter().chain(current)
    }
}

impl Operation {
    /// Describes `view`, this operation at some time. `cluster` is the state at that time.
    fn sentence(&self, view: &OperationView, cluster: &State) -> String {
        let key = truncate(self.op.key(), MAX_FEED_CHARS);
        let response = view.answer.as_deref().unwrap_or_default();
        let result = truncate(response, MAX_RESPONSE_CHARS);
        let reason = truncate(response.trim_end_matches('.'), MAX_RESPONSE_CHARS);
        // With no node up, the request was not even sent.
        let lacks_majority =
            cluster.status() == Status::NoMajority && !cluster.nodes(Condition::Up).is_empty();
        match (view.outcome.as_deref(), &self.op) {
            (None, Op::Get { .. }) => t!("own.reading", key),
            (None, _) => t!("own.writing", key),
            (Some("ok"), Op::Put { value, .. }) => {
                let pair = format!("{key}={value}");
                let fits = pair.chars().count() <= MAX_FEED_CHARS;
                let write = if fits { pair } else { key };
                t!("own.wrote", write)
            }
            (Some("ok"), Op::Get { .. }) => t!("own.read", key, result),
            (Some("unknown"), _) => t!("own.unknown", key),
            (_, Op::Get { .. }) if lacks_majority => t!("own.read_no_majority", key),
            (_, Op::Get { .. }) => t!("own.read_failed", key, reason),
            _ if lacks_majority => t!("own.write_no_majority", key),
            _ => t!("own.write_failed", key, reason),
        }
    }

    /// The operation's state at `time`, or `None` if it had not started.
    fn at(&self, time: u64) -> Option<OperationView> {
        let view = &self.view;
        if view.started > time {
            return None;
        }
        let mut snapshot = view.clone();
        if view.ended.is_some_and(|ended| ended > time) {
            snapshot.ended = None;
            snapshot.answer = None;
            snapshot.outcome = None;
        }
        Some(snapshot)
    }

    /// The request message, or `None` if it had already arrived at `time`.
    fn request(
        &self,
        client: u64,
        snapshot: &OperationView,
        time: u64,
    ) -> Option<InFlightClientMessage> {
        // The request's arrival time is unknown until the response arrives. It is then taken to be
        // the nominal travel time, or less if the response came sooner.
        let due = snapshot.ended.map(|ended| {
            ended
                .min(snapshot.started + TRAVEL_TIME)
                .max(snapshot.started + 1)
        });
        let in_flight = due.is_none_or(|due| time <= due);
        let is_reply = false;
        let mut flight = self.flight(client, snapshot.started, is_reply);
        flight.due = due;
        in_flight.then_some(flight)
    }

    /// The response message. Its animation starts when the operation ends, and lasts for
    /// [`TRAVEL_TIME`]. `None` at other times, or if the outcome is unknown.
    fn response(
        &self,
        client: u64,
        snapshot: &OperationView,
        time: u64,
    ) -> Option<InFlightClientMessage> {
        let ended = snapshot.ended?;
        let outcome = snapshot.outcome.as_deref();
        if outcome == Some("unknown") || time > ended + TRAVEL_TIME {
            return None;
        }
        let is_reply = true;
        let mut flight = self.flight(client, ended, is_reply);
        flight.due = Some(ended + TRAVEL_TIME);
        flight.content.kind = "Answer".to_string();
        flight.content.reply = true;
        flight.content.accepted = Some(outcome == Some("ok"));
        if let Some(response) = &snapshot.answer {
            let field = ("response".to_string(), response.clone());
            flight.content.fields.push(field);
        }
        Some(flight)
    }

    fn flight(&self, client: u64, sent: u64, reply: bool) -> InFlightClientMessage {
        let content = MessageView {
            kind: self.kind.to_string(),
            fields: vec![("request".to_string(), self.view.text.clone())],
            ..MessageView::default()
        };
        InFlightClientMessage {
            // Node IDs start at 1, so sender 0 cannot collide with a node's messages. The serial
            // number is even for the request and odd for its response.
            id: flight_id(0, client, 2 * self.view.started + u64::from(reply)),
            client,
            node: self.view.node,
            sent,
            due: None,
            held: false,
            lost: false,
            content,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLIENT: u64 = 1;
    const OTHER_CLIENT: u64 = 2;
    const NODE: u64 = 3;

    fn op() -> Op {
        Op::Put {
            key: "x".into(),
            value: "1".into(),
        }
    }

    #[test]
    fn late_response_is_ignored() {
        let mut clients = ClientTable::default();
        let first = clients.start(0, CLIENT, NODE, &op()).unwrap();
        assert!(
            clients.start(1, CLIENT, NODE, &op()).is_err(),
            "one operation at a time"
        );
        let unknown_client = 9;
        assert!(clients.start(1, unknown_client, NODE, &op()).is_err());
        // The first request times out, and its response arrives while the second is pending.
        clients.complete(6, CLIENT, first, "no response".into(), "unknown");
        let second = clients.start(7, CLIENT, NODE, &op()).unwrap();
        clients.complete(8, CLIENT, first, "done".into(), "ok");
        assert!(clients.view(8)[0].current.is_some());
        clients.complete(9, CLIENT, second, "done".into(), "ok");
        let outcomes: Vec<_> = clients.view(9)[0]
            .done
            .iter()
            .map(|done| done.outcome.clone().unwrap())
            .collect();
        assert_eq!(outcomes, ["unknown", "ok"]);
    }

    #[test]
    fn past_views_show_the_state_at_that_time() {
        let mut clients = ClientTable::default();
        let request_id = clients.start(10, CLIENT, NODE, &op()).unwrap();
        clients.complete(20, CLIENT, request_id, "done".into(), "ok");
        let state_at = |time| {
            let client = clients.view(time).remove(0);
            let pending = client.current.map(|op| (op.started, op.answer));
            (pending, client.done.len())
        };
        assert_eq!(state_at(9), (None, 0));
        assert_eq!(state_at(15), (Some((10, None)), 0), "still pending");
        assert_eq!(state_at(20), (None, 1));
    }

    #[test]
    fn request_is_in_flight_until_its_response() {
        let mut clients = ClientTable::default();
        let request_id = clients.start(1_000, OTHER_CLIENT, NODE, &op()).unwrap();
        let waiting = clients.flights(500_000);
        assert_eq!((waiting[0].client, waiting[0].node), (OTHER_CLIENT, NODE));
        assert_eq!((waiting.len(), waiting[0].due), (1, None));
        clients.complete(600_000, OTHER_CLIENT, request_id, "done".into(), "ok");
        assert_eq!(
            clients.flights(500_000)[0].due,
            None,
            "no response had arrived at that time"
        );
        let responses = clients.flights(600_001);
        assert_eq!(
            (responses.len(), responses[0].content.accepted),
            (1, Some(true))
        );
        assert_ne!(responses[0].id, waiting[0].id);
        assert!(clients.flights(600_001 + TRAVEL_TIME).is_empty());
        let request_id = clients.start(2_000_000, OTHER_CLIENT, NODE, &op()).unwrap();
        clients.complete(
            3_000_000,
            OTHER_CLIENT,
            request_id,
            "no response".into(),
            "unknown",
        );
        assert!(
            clients.flights(3_000_001).is_empty(),
            "no response is shown"
        );
    }

    #[test]
    fn finished_operations_are_bounded() {
        let mut clients = ClientTable::default();
        for now in 0..100 {
            let request_id = clients.start(now, OTHER_CLIENT, NODE, &op()).unwrap();
            clients.complete(now, OTHER_CLIENT, request_id, "done".into(), "ok");
        }
        assert_eq!(clients.view(100)[1].done.len(), MAX_COMPLETED);
    }

    #[test]
    fn pending_operation_outlives_many_finished_ones() {
        let mut clients = ClientTable::default();
        let pending = clients.start(0, OTHER_CLIENT + 1, NODE, &op()).unwrap();
        for now in 0..100 {
            let request_id = clients.start(now, OTHER_CLIENT, NODE, &op()).unwrap();
            clients.complete(now, OTHER_CLIENT, request_id, "done".into(), "ok");
        }
        assert!(clients.view(100)[2].current.is_some());
        clients.complete(100, OTHER_CLIENT + 1, pending, "done".into(), "ok");
        assert_eq!(clients.view(100)[2].done.len(), 1);
    }
}

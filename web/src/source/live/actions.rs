//! Sends the user's client operations and faults to a real cluster.

use super::{Inner, Live, browser_now, demo_key, http, requests};
use crate::base::text::t;
use crate::model::nodes::likely_leader;
use crate::model::request::ANY_NODE;
use raftwerk_sim::{Action as SimAction, Op};
use raftwerk_wire::observe::Chaos;
use raftwerk_wire::view::NodeCondition;
use std::rc::Rc;

/// Maximum faults in one action, and maximum queued actions.
const MAX_FAULTS: usize = 64;
/// The feed attributes this many faults to the user.
const MAX_REMEMBERED_FAULTS: usize = 512;

impl Live {
    /// Starts a client operation or a transfer, or queues a fault. Later failures go to `notice`.
    ///
    /// # Errors
    /// A message for the user if the action cannot be started.
    pub fn act(&self, action: &SimAction) -> Result<(), String> {
        if !self.is_following() {
            return Err(t!("live.read_only").to_string());
        }
        if let SimAction::Transfer { to, .. } = *action {
            let inner = self.0.clone();
            wasm_bindgen_futures::spawn_local(async move {
                if let Err(err) = http::transfer(inner.range.as_deref(), to).await {
                    inner.notice.emit(err);
                }
            });
            return Ok(());
        }
        if let SimAction::Request { client, node, op } = action {
            return self.start_operation(*client, *node, op);
        }
        if !self.0.open.get() {
            return Err(t!("live.not_connected").to_string());
        }
        let members = self.0.aggregator.borrow().members_at(browser_now());
        let faults = requests::faults_for_action(action, &members)?;
        let mut pending = self.0.pending_faults.borrow_mut();
        if faults.len() > MAX_FAULTS || pending.len() >= MAX_FAULTS {
            return Err(t!("live.too_many_faults").to_string());
        }
        pending.push_back(faults);
        // With a longer queue, the sender task is already running.
        if pending.len() == 1 {
            wasm_bindgen_futures::spawn_local(send_faults(self.0.clone()));
        }
        Ok(())
    }

    /// The node that a request for `node` is expected to reach.
    pub(super) fn recipient(&self, node: u64) -> u64 {
        if node != ANY_NODE {
            return node;
        }
        let view = self
            .0
            .replicas
            .borrow()
            .view(Rc::new(self.stage_snapshot()));
        likely_leader(&view).unwrap_or(node)
    }

    /// Sends a client operation in the background and records its outcome in the client table.
    fn start_operation(&self, client: u64, node: u64, op: &Op) -> Result<(), String> {
        op.validate()?;
        demo_key::remember_write(op);
        let shown_node = self.recipient(node);
        let request_id =
            self.0
                .clients
                .borrow_mut()
                .start(browser_now(), client, shown_node, op)?;
        self.0.dirty.set(true);
        let inner = self.0.clone();
        let op = op.clone();
        wasm_bindgen_futures::spawn_local(async move {
            let (response, outcome) = http::execute(&op, node).await;
            inner.clients.borrow_mut().complete(
                browser_now(),
                client,
                request_id,
                response,
                outcome,
            );
            inner.dirty.set(true);
        });
        Ok(())
    }
}

fn running_nodes(inner: &Inner) -> Vec<u64> {
    let with_details = false;
    let view = inner.aggregator.borrow().view(browser_now(), with_details);
    let running = view
        .nodes
        .iter()
        .filter(|card| card.condition == NodeCondition::Up);
    running.map(|card| card.id).collect()
}

/// Sends one fault at a time, so that a heal cannot overtake the partition before it.
async fn send_faults(inner: Rc<Inner>) {
    // The emptied list stays in the queue until its faults are sent. A nonempty queue tells later
    // actions that this task is still running, so that they do not start a second one.
    let next = || {
        inner
            .pending_faults
            .borrow_mut()
            .front_mut()
            .map(std::mem::take)
    };
    while let Some(faults) = next() {
        for fault in &faults {
            let sent_at = browser_now();
            // A node that is down has no links to cut or restore, and must not stop a partition halfway.
            let spans_nodes =
                faults.len() > 1 || matches!(fault, Chaos::Heal {} | Chaos::Partition { .. });
            let required = if spans_nodes {
                running_nodes(&inner)
            } else {
                Vec::new()
            };
            if let Err(err) = http::fault(fault, &required).await {
                inner.notice.emit(err.clone());
                *inner.last_rejection.borrow_mut() = Some((browser_now(), err));
                break;
            }
            let mut requested = inner.requested_faults.borrow_mut();
            requested.insert(0, (sent_at, fault.clone()));
            requested.truncate(MAX_REMEMBERED_FAULTS);
            if let Chaos::Crash { node } = fault {
                inner.aggregator.borrow_mut().on_crash(sent_at, *node);
            }
        }
        inner.pending_faults.borrow_mut().pop_front();
        inner.dirty.set(true);
    }
}

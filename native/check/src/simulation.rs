//! Generates one run from a seed: timers, client requests and faults, in virtual milliseconds.
//!
//! Users replay failures by seed, so the order of random draws in the default stages must not change.

mod sessions;

use crate::cluster::{Cluster, Run, Sent, Setup, Trigger};
use crate::progress::{Next, Progress};
use crate::protocol::{LIST_KEY, MAX_NODES, Node, Program, Request, Role};
use crate::{Failure, Options, Stage};
use raftwerk_core::rng::{Rng, mix};
pub use sessions::Sessions;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::rc::Rc;

const ELECTION_TIMEOUT: RangeInclusive<u64> = 150..=300;
const HEARTBEAT: u64 = 50;
const DELAY: RangeInclusive<u64> = 1..=15;
const LONG_DELAY: RangeInclusive<u64> = 16..=800;
/// Duplication pauses at this many pending events. A correct leader may send a request for every
/// response while a follower catches up, and duplicates would multiply those exponentially.
const BUSY_QUEUE: usize = 60;

enum Event {
    Timer(Node),
    Deliver(Rc<Sent>),
    /// Clients send one or more requests.
    Requests,
    Fault,
    /// The node's election timer fires before it is due.
    EarlyTimeout(Node),
    /// The node is cut off from the majority.
    Isolate(Node),
    Restart(Node),
    Compact(Node),
    Heal,
    CheckProgress,
}

/// The due time of an event, and a sequence number that breaks ties.
type QueueKey = (u64, u64);

/// Fault probabilities in percent.
#[derive(Default)]
struct Rates {
    loss: u64,
    duplicate: u64,
    long_delay: u64,
    /// Partitioning a leader soon after its election.
    isolate_leader: u64,
    /// Redelivering responses from an earlier term.
    repeat_responses: u64,
    /// Restarting a node along with another fault, or after it has failed to save a change.
    restart: u64,
    /// Compacting a node's log after its commit index has advanced.
    compact: u64,
}

impl Rates {
    /// The chance of an early election timeout after a node's log was truncated. It borrows an
    /// unrelated fault's rate, because one more random draw would change the run of every seed.
    fn timeout_after_truncation(&self) -> u64 {
        self.repeat_responses
    }

    /// The same after a node has installed a snapshot. It also borrows a rate.
    fn timeout_after_snapshot(&self) -> u64 {
        self.isolate_leader
    }
}

struct Simulation<'a> {
    cluster: Cluster<'a>,
    stage: Stage,
    node_count: usize,
    rng: Rng,
    rates: Rates,
    now: u64,
    /// The number of events scheduled so far, which is the newest `QueueKey`'s sequence number.
    scheduled: u64,
    queue: BTreeMap<QueueKey, Event>,
    /// Where each node's timer is in `queue`, so that it can be canceled. Sequence numbers start at
    /// 1, so the initial `(0, 0)` matches no event.
    timers: [QueueKey; MAX_NODES],
    /// Blocked links, by sender and recipient.
    blocked_links: [[bool; MAX_NODES]; MAX_NODES],
    /// The votes and acknowledgments sent to each node, for redelivery in a later term.
    positive_responses: [Vec<Rc<Sent>>; MAX_NODES],
    sessions: Sessions,
}

/// Runs one seed of a stage.
pub fn run(program: &mut dyn Program, options: &Options, stage: Stage, seed: u64) -> Run {
    let mut rng = Rng::new(mix(seed) ^ stage as u64);
    let node_count = match stage {
        Stage::SingleNode => 1,
        // Three nodes come first and most often, because their failures are the easiest to read.
        _ => [3, 3, 4, 5][(seed % 4) as usize],
    };
    // Each run picks a low, medium or high rate for each fault, in percent.
    let mut rate = |choices: [u64; 3]| choices[rng.below(3) as usize];
    let rates = match stage {
        Stage::Replication => Rates::default(),
        _ => Rates {
            loss: rate([0, 5, 20]),
            duplicate: rate([0, 5, 15]),
            long_delay: rate([0, 3, 15]),
            isolate_leader: rate([10, 40, 70]),
            repeat_responses: rate([30, 60, 90]),
            restart: if stage.has_restarts() {
                rate([20, 40, 70])
            } else {
                0
            },
            compact: if stage.has_snapshots() {
                rate([15, 40, 90])
            } else {
                0
            },
        },
    };
    let setup = Setup {
        node_count,
        snapshots: stage.has_snapshots(),
    };
    let mut simulation = Simulation::new(Cluster::new(program, options, setup), stage, rng, rates);
    let result = simulation
        .start()
        .and_then(|()| simulation.run(stage.duration()))
        .and_then(|()| simulation.cluster.checker.check_resends());
    simulation.cluster.finish(result)
}

/// Ends a scripted scenario: delivers its leftover messages on a healthy network, and checks that
/// the cluster makes progress.
pub fn heal_and_check_progress(
    cluster: Cluster,
    rng: Rng,
    sessions: Sessions,
    leftovers: Vec<Rc<Sent>>,
) -> Run {
    // `Replication` is the stage that has client requests but no faults.
    let mut simulation = Simulation::new(cluster, Stage::Replication, rng, Rates::default());
    simulation.sessions = sessions;
    for node in Node::all(simulation.node_count) {
        simulation.restart_timer(node);
    }
    for sent in leftovers {
        simulation.schedule_in_ms(1..=2 * HEARTBEAT, Event::Deliver(sent));
    }
    simulation.schedule_in_ms(0..=0, Event::Heal);
    let heal_at = 0;
    let result = simulation.run(heal_at);
    simulation.cluster.finish(result)
}

impl<'a> Simulation<'a> {
    fn new(cluster: Cluster<'a>, stage: Stage, rng: Rng, rates: Rates) -> Self {
        Simulation {
            node_count: cluster.trace.setup.node_count,
            cluster,
            stage,
            rng,
            rates,
            now: 0,
            scheduled: 0,
            queue: BTreeMap::new(),
            timers: Default::default(),
            blocked_links: Default::default(),
            positive_responses: Default::default(),
            sessions: Sessions::default(),
        }
    }

    /// Schedules the stage's first events and starts the nodes.
    fn start(&mut self) -> Result<(), Failure> {
        let heal_at = self.stage.duration();
        self.schedule_in_ms(heal_at..=heal_at, Event::Heal);
        if self.stage.has_faults() {
            self.schedule_in_ms(100..=400, Event::Fault);
        }
        if self.stage.has_requests() {
            self.schedule_in_ms(150..=350, Event::Requests);
        }
        Node::all(self.node_count).try_for_each(|node| self.step(node, Trigger::Start))
    }

    /// Processes events until a rule fails or the healed cluster has shown progress.
    fn run(&mut self, heal_at: u64) -> Result<(), Failure> {
        let mut progress = Progress::new(heal_at, self.stage.has_requests());
        loop {
            let ((now, _), event) = self.queue.pop_first().expect("a timer is always pending");
            self.now = now;
            match event {
                Event::Timer(node) if self.is_leader(node) => {
                    self.step(node, Trigger::HeartbeatTimeout)?
                }
                Event::Timer(node) => self.step(node, Trigger::ElectionTimeout)?,
                Event::Deliver(sent) => {
                    let dest = sent.message.dest;
                    if !self.blocked_links[sent.message.src.0][dest.0] {
                        self.step(dest, Trigger::Deliver(sent))?;
                    }
                }
                Event::Heal => self.heal(),
                Event::CheckProgress => {
                    let write = Request::write(self.cluster.next_request_id(), self.random_key());
                    match progress.poll(now, &self.cluster, write, &self.sessions.latest())? {
                        Next::Done => return Ok(()),
                        Next::Send(leader, request) => {
                            self.step(leader, Trigger::Request(request))?
                        }
                        Next::Wait => {}
                    }
                    self.schedule_in_ms(HEARTBEAT..=HEARTBEAT, Event::CheckProgress);
                }
                // The remaining events are faults and load, which end when the network heals.
                _ if now >= heal_at => {}
                Event::Requests => self.send_requests()?,
                Event::Fault => self.inject_fault(),
                Event::EarlyTimeout(node) if self.is_leader(node) => {}
                Event::EarlyTimeout(node) => self.step(node, Trigger::ElectionTimeout)?,
                Event::Isolate(node) => {
                    // In a cluster of five, a random node joins the isolated leader. The two are
                    // still a minority, so the companion acknowledges entries that will be lost.
                    let companion = if self.node_count == 5 {
                        self.random_node()
                    } else {
                        node
                    };
                    // The mask has one bit for each node on the minority side.
                    self.partition(1 << node.0 | 1 << companion.0);
                }
                Event::Restart(node) => self.step(node, Trigger::Restart)?,
                Event::Compact(node) if !self.cluster.can_compact(node) => {}
                Event::Compact(node) => self.step(node, Trigger::Compact)?,
            }
        }
    }

    /// Executes a step and schedules its consequences.
    fn step(&mut self, node: Node, trigger: Trigger) -> Result<(), Failure> {
        if self.cluster.trace.stopped_after_step[node.0].is_some() {
            return Ok(());
        }
        let is_init = matches!(trigger, Trigger::Start | Trigger::Restart);
        let timer_fired = matches!(
            trigger,
            Trigger::ElectionTimeout | Trigger::HeartbeatTimeout
        );
        let step = self.cluster.step(node, trigger)?;
        let before = step.before.clone();
        let after = step.after.clone();
        let reset_timer = step.output.reset_timer && !after.is_leader();
        // The step changed the term, vote or log without saving, so a restart would expose that.
        let unsaved =
            !is_init && step.output.save.is_none() && before.persistent() != after.persistent();
        let elected = step.became_leader();
        for sent in step.sent.clone() {
            self.transmit(sent);
        }
        if is_init || timer_fired || reset_timer || before.is_leader() != after.is_leader() {
            self.restart_timer(node);
        }

        // The faults below aim at moments that random faults rarely hit: a new leader is isolated,
        // and a node gets old responses just when it could mistake them for new ones.
        if elected && self.percent_chance(self.rates.isolate_leader) {
            self.schedule_in_ms(0..=100, Event::Isolate(node));
        }
        if after.role == Role::Candidate && after.term > before.term {
            self.repeat_responses(node, "request_vote_res", after.term);
        }
        if after.is_leader() && after.log.len() > before.log.len() {
            self.repeat_responses(node, "append_entries_res", after.term);
        }
        // If the node's log was truncated, make it campaign. Should it win, any matchIndex that it
        // wrongly kept from an earlier term refers to entries that no longer exist.
        let was_truncated = !after.log.starts_with(&before.log);
        if was_truncated && self.percent_chance(self.rates.timeout_after_truncation()) {
            self.schedule_in_ms(0..=5, Event::EarlyTimeout(node));
        }
        if unsaved && self.percent_chance(self.rates.restart) {
            self.schedule_in_ms(0..=0, Event::Restart(node));
        }
        if self.stage.has_snapshots()
            && after.commit > before.commit
            && self.percent_chance(self.rates.compact)
        {
            self.schedule_in_ms(0..=30, Event::Compact(node));
        }
        // Reads show whether a node has restored a snapshot correctly, but only a leader serves
        // them. So make a node campaign when it has installed a snapshot. A snapshot that reaches
        // beyond the node's old log is taken to come from the leader, not from compaction.
        let installed_snapshot = after.snapshot_len > before.log.len();
        if installed_snapshot && self.percent_chance(self.rates.timeout_after_snapshot()) {
            self.schedule_in_ms(0..=HEARTBEAT, Event::EarlyTimeout(node));
        }
        Ok(())
    }

    /// Each node has one timer: for heartbeats while it leads, and for elections otherwise.
    fn restart_timer(&mut self, node: Node) {
        self.queue.remove(&self.timers[node.0]);
        let timeout = if self.is_leader(node) {
            HEARTBEAT..=HEARTBEAT
        } else {
            ELECTION_TIMEOUT
        };
        self.timers[node.0] = self.schedule_in_ms(timeout, Event::Timer(node));
    }

    /// Puts a message on the network, which may lose, duplicate or delay it.
    fn transmit(&mut self, sent: Rc<Sent>) {
        let message = &sent.message;
        if message.body.accepted() == Some(true) {
            self.positive_responses[message.dest.0].push(sent.clone());
        }
        let duplicate = !message.body.is_custom()
            && self.queue.len() < BUSY_QUEUE
            && self.percent_chance(self.rates.duplicate);
        // Each copy is lost or delayed independently.
        let copies = if duplicate { 2 } else { 1 };
        for _ in 0..copies {
            if !self.percent_chance(self.rates.loss) {
                let delay = if self.percent_chance(self.rates.long_delay) {
                    LONG_DELAY
                } else {
                    DELAY
                };
                self.schedule_in_ms(delay, Event::Deliver(sent.clone()));
            }
        }
    }

    /// Sometimes redelivers to `node` each peer's last positive response of the type `name` from
    /// before `term`. A correct node ignores them.
    fn repeat_responses(&mut self, node: Node, name: &str, term: i64) {
        if !self.percent_chance(self.rates.repeat_responses) {
            return;
        }
        for peer in node.peers(self.node_count) {
            let stale = self.positive_responses[node.0].iter().rfind(|sent| {
                sent.sender_state.term < term
                    && sent.message.src == peer
                    && sent.message.body.name() == name
            });
            if let Some(sent) = stale.cloned() {
                self.schedule_in_ms(0..=1, Event::Deliver(sent));
            }
        }
    }

    /// Sends one client request or a burst of them, mostly to leaders.
    fn send_requests(&mut self) -> Result<(), Failure> {
        let burst = if self.percent_chance(25) {
            self.rng.between(2, 5)
        } else {
            1
        };
        for _ in 0..burst {
            // Deposed leaders count too: they are the nodes that serve stale reads.
            let mut targets =
                Vec::from_iter(Node::all(self.node_count).filter(|node| self.is_leader(*node)));
            if targets.is_empty() || self.percent_chance(10) {
                targets = vec![self.random_node()];
            }
            let node = targets[self.rng.below(targets.len() as u64) as usize];
            let request = self.next_request();
            self.step(node, Trigger::Request(request))?;
        }
        self.schedule_in_ms(5..=200, Event::Requests);
        Ok(())
    }

    fn next_request(&mut self) -> Request {
        let id = self.cluster.next_request_id();
        let is_write = self.percent_chance(65);
        // With retries, every write appends to one list, which reveals a command applied twice.
        let uses_list = self.stage.has_retries();
        if is_write && uses_list {
            self.sessions.next_append(&mut self.rng, &self.cluster)
        } else if uses_list {
            Request::read(id, LIST_KEY)
        } else if is_write {
            Request::write(id, self.random_key())
        } else {
            Request::read(id, self.random_key())
        }
    }

    /// Heals the network, partitions it, cuts one link or fires timeouts early.
    fn inject_fault(&mut self) {
        let node = self.random_node();
        let other = self.random_node();
        // Out of eight cases, two heal, two partition, one cuts a link and three fire timeouts.
        match self.rng.below(8) {
            0 | 1 => self.blocked_links = Default::default(),
            2 | 3 => {
                let side = self.rng.bits();
                self.partition(side);
            }
            4 => self.blocked_links[node.0][other.0] = true,
            // Two timeouts at once make candidates compete in one term.
            _ => {
                self.schedule_in_ms(0..=0, Event::EarlyTimeout(node));
                if self.percent_chance(50) {
                    self.schedule_in_ms(0..=0, Event::EarlyTimeout(other));
                }
            }
        }
        if self.percent_chance(self.rates.restart) {
            self.schedule_in_ms(0..=100, Event::Restart(other));
        }
        self.schedule_in_ms(20..=400, Event::Fault);
    }

    /// Separates the nodes whose bit is set in `side` from the others.
    fn partition(&mut self, side: u64) {
        let is_inside = |node: usize| side & (1 << node) != 0;
        self.blocked_links = std::array::from_fn(|src| {
            std::array::from_fn(|dest| is_inside(src) != is_inside(dest))
        });
    }

    /// Ends all faults. In half of the runs with faults, it also stops nodes until only a bare
    /// majority is left, because progress must not depend on more.
    fn heal(&mut self) {
        self.blocked_links = Default::default();
        self.rates = Rates::default();
        if self.stage.has_faults() && self.percent_chance(50) {
            while self.cluster.trace.running().count() > self.node_count / 2 + 1 {
                let node = self.random_node();
                self.cluster.trace.stopped_after_step[node.0] =
                    Some(self.cluster.trace.numbered_steps().len());
            }
        }
        self.schedule_in_ms(HEARTBEAT..=HEARTBEAT, Event::CheckProgress);
    }

    /// Queues an event after a random delay from this range, in milliseconds.
    fn schedule_in_ms(&mut self, delay: RangeInclusive<u64>, event: Event) -> QueueKey {
        self.scheduled += 1;
        let due = self.now + self.rng.between(*delay.start(), delay.end() + 1);
        self.queue.insert((due, self.scheduled), event);
        (due, self.scheduled)
    }

    fn is_leader(&self, node: Node) -> bool {
        self.cluster.state(node).is_leader()
    }

    fn percent_chance(&mut self, percent: u64) -> bool {
        self.rng.below(100) < percent
    }

    /// Key 0 or key 1, with equal probability.
    fn random_key(&mut self) -> i64 {
        i64::from(self.percent_chance(50))
    }

    fn random_node(&mut self) -> Node {
        Node(self.rng.below(self.node_count as u64) as usize)
    }
}

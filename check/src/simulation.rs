//! Generates one run from a seed: timers, client requests and faults, in virtual milliseconds.

use crate::cluster::{Cluster, Sent, Trace, Trigger};
use crate::progress::{Next, Progress};
use crate::protocol::{MAX_NODES, Node, Program, Request, Role};
use crate::{Failure, Rule, Stage};
use raftwerk_core::rng::{Rng, mix};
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
/// Added to written values, so that they are not mistaken for indexes or terms in a report.
const VALUE_OFFSET: i64 = 100;

enum Event {
    Timer(Node),
    Deliver(Rc<Sent>),
    Requests,
    Fault,
    EarlyTimeout(Node),
    Isolate(Node),
    Restart(Node),
    Heal,
    CheckProgress,
}

/// The due time of an event, and a sequence number that breaks ties.
type Slot = (u64, u64);

/// Fault probabilities in percent.
#[derive(Default)]
struct Rates {
    loss: u64,
    duplicate: u64,
    long_delay: u64,
    isolate_leader: u64,
    repeat_responses: u64,
    restart: u64,
}

struct Simulation<'a> {
    cluster: Cluster<'a>,
    stage: Stage,
    size: usize,
    rng: Rng,
    rates: Rates,
    now: u64,
    scheduled: u64,
    queue: BTreeMap<Slot, Event>,
    timers: [Slot; MAX_NODES],
    /// Blocked links, by sender and recipient.
    cut: [[bool; MAX_NODES]; MAX_NODES],
    /// The positive responses sent to each node.
    positive_responses: [Vec<Rc<Sent>>; MAX_NODES],
    requests: i64,
}

pub fn run(
    program: &mut dyn Program,
    allowed: &[Rule],
    stage: Stage,
    seed: u64,
) -> (Trace, Result<(), Failure>) {
    let mut rng = Rng::new(mix(seed) ^ stage as u64);
    // Three nodes come first and most often, because their failures are the easiest to read.
    let size = [3, 3, 4, 5][(seed % 4) as usize];
    let mut rate = |choices: [u64; 3]| choices[rng.below(3) as usize];
    let rates = match stage {
        Stage::Replication => Rates::default(),
        _ => Rates {
            loss: rate([0, 5, 20]),
            duplicate: rate([0, 5, 15]),
            long_delay: rate([0, 3, 15]),
            isolate_leader: rate([10, 40, 70]),
            repeat_responses: rate([30, 60, 90]),
            restart: if stage == Stage::Restarts {
                rate([20, 40, 70])
            } else {
                0
            },
        },
    };
    let mut simulation = Simulation {
        cluster: Cluster::new(program, allowed, size),
        stage,
        size,
        rng,
        rates,
        now: 0,
        scheduled: 0,
        queue: BTreeMap::new(),
        timers: Default::default(),
        cut: Default::default(),
        positive_responses: Default::default(),
        requests: 0,
    };
    let result = simulation.run();
    (simulation.cluster.trace, result)
}

impl Simulation<'_> {
    fn run(&mut self) -> Result<(), Failure> {
        let heal_at = self.stage.duration();
        self.schedule(heal_at..=heal_at, Event::Heal);
        if self.stage.has_faults() {
            self.schedule(100..=400, Event::Fault);
        }
        if self.stage.has_requests() {
            self.schedule(150..=350, Event::Requests);
        }
        for node in Node::all(self.size) {
            self.step(node, Trigger::Start)?;
        }
        let mut progress = Progress::new(self.stage);
        loop {
            let ((now, _), event) = self.queue.pop_first().expect("a timer is always pending");
            self.now = now;
            match event {
                Event::Timer(node) if self.is_leader(node) => {
                    self.step(node, Trigger::HeartbeatTimeout)?
                }
                Event::Timer(node) => self.step(node, Trigger::ElectionTimeout)?,
                Event::Deliver(sent) => {
                    let (src, dest) = (sent.message.src, sent.message.dest);
                    if !self.cut[src.0][dest.0] {
                        self.step(dest, Trigger::Deliver(sent))?;
                    }
                }
                Event::Heal => self.heal(),
                Event::CheckProgress => {
                    let write = self.next_request(true);
                    match progress.poll(now, &self.cluster, write)? {
                        Next::Done => return Ok(()),
                        Next::Write(leader) => self.step(leader, Trigger::Request(write))?,
                        Next::Wait => {}
                    }
                    self.schedule(HEARTBEAT..=HEARTBEAT, Event::CheckProgress);
                }
                _ if now >= heal_at => {}
                Event::Requests => self.send_requests()?,
                Event::Fault => self.inject_fault(),
                Event::EarlyTimeout(node) if self.is_leader(node) => {}
                Event::EarlyTimeout(node) => self.step(node, Trigger::ElectionTimeout)?,
                Event::Isolate(node) => {
                    // In a cluster of five, one follower can keep acknowledging entries that will be lost.
                    let follower = if self.size == 5 {
                        self.random_node()
                    } else {
                        node
                    };
                    self.partition(1 << node.0 | 1 << follower.0);
                }
                Event::Restart(node) => self.step(node, Trigger::Restart)?,
            }
        }
    }

    /// Executes a step and schedules its consequences.
    fn step(&mut self, node: Node, trigger: Trigger) -> Result<(), Failure> {
        if self.cluster.trace.stopped[node.0].is_some() {
            return Ok(());
        }
        self.requests += i64::from(matches!(trigger, Trigger::Request(_)));
        let is_init = matches!(trigger, Trigger::Start | Trigger::Restart);
        let timer_fired = matches!(
            trigger,
            Trigger::ElectionTimeout | Trigger::HeartbeatTimeout
        );
        let step = self.cluster.step(node, trigger)?;
        let (before, after) = (step.before.clone(), step.after.clone());
        let reset_timer = step.output.reset_timer && !after.is_leader();
        let unsaved =
            !is_init && step.output.save.is_none() && before.persistent() != after.persistent();
        let elected = step.became_leader();
        for sent in step.sent.clone() {
            self.transmit(sent);
        }
        if is_init || timer_fired || reset_timer || before.is_leader() != after.is_leader() {
            self.queue.remove(&self.timers[node.0]);
            let timeout = if after.is_leader() {
                HEARTBEAT..=HEARTBEAT
            } else {
                ELECTION_TIMEOUT
            };
            self.timers[node.0] = self.schedule(timeout, Event::Timer(node));
        }

        // These faults aim at moments that random faults rarely hit.
        if elected && self.chance(self.rates.isolate_leader) {
            self.schedule(0..=100, Event::Isolate(node));
        }
        if after.role == Role::Candidate && after.term > before.term {
            self.repeat_responses(node, "request_vote_res", after.term);
        }
        if after.is_leader() && after.log.len() > before.log.len() {
            self.repeat_responses(node, "append_entries_res", after.term);
        }
        // If this node wins, what it knew about its peers refers to entries that no longer exist.
        if !after.log.starts_with(&before.log) && self.chance(self.rates.repeat_responses) {
            self.schedule(0..=5, Event::EarlyTimeout(node));
        }
        if unsaved && self.chance(self.rates.restart) {
            self.schedule(0..=0, Event::Restart(node));
        }
        Ok(())
    }

    fn transmit(&mut self, sent: Rc<Sent>) {
        let message = &sent.message;
        if message.body.accepted() == Some(true) {
            self.positive_responses[message.dest.0].push(sent.clone());
        }
        let duplicate = !message.body.is_custom()
            && self.queue.len() < BUSY_QUEUE
            && self.chance(self.rates.duplicate);
        for _ in 0..=u8::from(duplicate) {
            if !self.chance(self.rates.loss) {
                let delay = if self.chance(self.rates.long_delay) {
                    LONG_DELAY
                } else {
                    DELAY
                };
                self.schedule(delay, Event::Deliver(sent.clone()));
            }
        }
    }

    /// Sometimes redelivers each peer's last positive response from before `term`.
    fn repeat_responses(&mut self, node: Node, name: &str, term: i64) {
        if !self.chance(self.rates.repeat_responses) {
            return;
        }
        for peer in node.peers(self.size) {
            let stale = self.positive_responses[node.0].iter().rfind(|sent| {
                sent.state.term < term
                    && sent.message.src == peer
                    && sent.message.body.name() == name
            });
            if let Some(sent) = stale.cloned() {
                self.schedule(0..=1, Event::Deliver(sent));
            }
        }
    }

    fn send_requests(&mut self) -> Result<(), Failure> {
        let burst = if self.chance(25) {
            self.rng.between(2, 5)
        } else {
            1
        };
        for _ in 0..burst {
            // Deposed leaders count too: they are the nodes that serve stale reads.
            let mut targets =
                Vec::from_iter(Node::all(self.size).filter(|node| self.is_leader(*node)));
            if targets.is_empty() || self.chance(10) {
                targets = vec![self.random_node()];
            }
            let node = targets[self.rng.below(targets.len() as u64) as usize];
            let is_write = self.chance(65);
            let request = self.next_request(is_write);
            self.step(node, Trigger::Request(request))?;
        }
        self.schedule(5..=200, Event::Requests);
        Ok(())
    }

    fn next_request(&mut self, is_write: bool) -> Request {
        let id = self.requests + 1;
        Request {
            id,
            key: i64::from(self.chance(50)),
            value: is_write.then_some(VALUE_OFFSET + id),
        }
    }

    fn inject_fault(&mut self) {
        let (node, other) = (self.random_node(), self.random_node());
        match self.rng.below(8) {
            0 | 1 => self.cut = Default::default(),
            2 | 3 => {
                let side = self.rng.bits();
                self.partition(side);
            }
            4 => self.cut[node.0][other.0] = true,
            // Two timeouts at once make candidates compete in one term.
            _ => {
                self.schedule(0..=0, Event::EarlyTimeout(node));
                if self.chance(50) {
                    self.schedule(0..=0, Event::EarlyTimeout(other));
                }
            }
        }
        if self.chance(self.rates.restart) {
            self.schedule(0..=100, Event::Restart(other));
        }
        self.schedule(20..=400, Event::Fault);
    }

    /// Separates the nodes whose bit is set in `side` from the others.
    fn partition(&mut self, side: u64) {
        let is_inside = |node: usize| side & (1 << node) != 0;
        self.cut = std::array::from_fn(|src| {
            std::array::from_fn(|dest| is_inside(src) != is_inside(dest))
        });
    }

    fn heal(&mut self) {
        (self.cut, self.rates) = Default::default();
        if self.stage.has_faults() && self.chance(50) {
            while self.cluster.trace.running().count() > self.size / 2 + 1 {
                let node = self.random_node();
                self.cluster.trace.stopped[node.0] = Some(self.cluster.trace.steps().len());
            }
        }
        self.schedule(HEARTBEAT..=HEARTBEAT, Event::CheckProgress);
    }

    fn schedule(&mut self, delay: RangeInclusive<u64>, event: Event) -> Slot {
        self.scheduled += 1;
        let due = self.now + self.rng.between(*delay.start(), delay.end() + 1);
        self.queue.insert((due, self.scheduled), event);
        (due, self.scheduled)
    }

    fn is_leader(&self, node: Node) -> bool {
        self.cluster.trace.states[node.0].is_leader()
    }

    fn chance(&mut self, percent: u64) -> bool {
        self.rng.below(100) < percent
    }

    fn random_node(&mut self) -> Node {
        Node(self.rng.below(self.size as u64) as usize)
    }
}

//! A world packed into an array of words: node states, history, budgets and messages.
//!
//! | words         | content                                                                             |
//! |---------------|-------------------------------------------------------------------------------------|
//! | one per node  | the node state's number in the table                                                |
//! | leaders       | the leaders of terms 1 to 8, four bits each, zero for none                          |
//! | committed log | the committed log's number (see `committed_log`)                                    |
//! | reads         | for reads 0 to 3: the committed length at their start plus one; zero if not pending |
//! | completed     | one bit for each completed request                                                  |
//! | lost          | one bit for each proposal that was reported as lost                                 |
//! | budgets (two) | the remaining budgets, four bits each                                               |
//! | the rest      | in-flight messages, sorted; with ordered delivery, a queue of messages and          |
//! |               | pending writes, with delayed items at the end                                       |

/// How often each event may happen in a scope; at most fifteen times.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Budgets {
    /// Election timers that fire.
    pub election_timeouts: u8,
    /// Heartbeat timers that fire.
    pub heartbeats: u8,
    /// Check-quorum timeouts.
    pub check_quorum_timeouts: u8,
    /// Leadership transfer timeouts.
    pub transfer_timeouts: u8,
    /// Failover hints and early pre-votes, together.
    pub failover_hints: u8,
    /// Proposals; at most eight.
    pub proposals: u8,
    /// Membership changes; at most four.
    pub membership_changes: u8,
    /// Leadership transfers; at most four.
    pub transfers: u8,
    /// Reads; at most four.
    pub reads: u8,
    /// Crashes, each followed by a start.
    pub reboots: u8,
    /// Restarts with a corrupt log.
    pub corruptions: u8,
    /// Permanent disk failures.
    pub disk_failures: u8,
    /// Messages that arrive twice.
    pub duplicates: u8,
    /// Reports that a connection broke or was restored.
    pub link_reports: u8,
    /// With `Order::Fifo`: how often a message, write or other event may break the queue's order.
    pub delays: u8,
    /// Votes that a broken network forges.
    pub forgeries: u8,
}

/// One of the budgets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Budget {
    ElectionTimeouts,
    Heartbeats,
    CheckQuorumTimeouts,
    TransferTimeouts,
    Proposals,
    MembershipChanges,
    Transfers,
    Reads,
    Reboots,
    DiskFailures,
    Duplicates,
    LinkReports,
    Delays,
    Forgeries,
    Corruptions,
    FailoverHints,
}

/// The maximum number of terms in a world.
pub(crate) const MAX_TERMS: u64 = 8;
/// The first ticket (request ID) of a membership change. Each kind of request has its own tickets:
/// 0 to 7 for proposals, 8 to 11 for changes, 12 to 15 for leadership transfers, and 16 to 19 for reads.
pub(crate) const FIRST_CHANGE: u8 = 8;
/// The first ticket of a transfer.
pub(crate) const FIRST_TRANSFER: u8 = 12;
/// The first ticket of a read.
pub(crate) const FIRST_READ: u8 = 16;
/// The tickets of proposals and of membership changes.
pub(crate) const PROPOSAL_TICKETS: std::ops::Range<u8> = 0..FIRST_CHANGE;
pub(crate) const CHANGE_TICKETS: std::ops::Range<u8> = FIRST_CHANGE..FIRST_TRANSFER;
/// A flag on an item in `World::pending`: the item is a disk write, and its low bits are the node's
/// index. Without the flag, the item is the number of an in-flight message.
pub(crate) const WRITE: u32 = 1 << 31;
/// A flag on an item in `World::pending`: the item has left the ordered queue, and may now complete at
/// any time or never.
pub(crate) const DELAYED: u32 = 1 << 30;

/// A global state of the cluster, packed into words: first one per node, then the fixed words whose
/// offsets are listed below, and then the in-flight messages and pending writes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct World {
    words: Vec<u32>,
    nodes: usize,
}

// Word offsets, counted from the end of the node states.
const LEADERS: usize = 0;
const COMMITTED_LOG: usize = 1;
const PENDING_READS: usize = 2;
const COMPLETED_REQUESTS: usize = 3;
const LOST_PROPOSALS: usize = 4;
const BUDGETS: usize = 5;
/// The number of fixed words, after which the pending items start.
const FIXED_WORDS: usize = 7;

impl World {
    /// A world with these node states, and no history, budgets or messages.
    pub fn new(states: &[u32]) -> World {
        let mut words = states.to_vec();
        words.resize(states.len() + FIXED_WORDS, 0);
        World {
            words,
            nodes: states.len(),
        }
    }

    /// Loads a stored world.
    pub fn load(&mut self, words: &[u32], nodes: usize) {
        self.words.clear();
        self.words.extend_from_slice(words);
        self.nodes = nodes;
    }

    /// The packed representation.
    pub fn words(&self) -> &[u32] {
        &self.words
    }

    /// The parts that do not depend on node IDs: pending reads, completed and lost requests, budgets.
    pub fn id_independent(&self) -> &[u32] {
        &self.words[self.nodes + PENDING_READS..self.nodes + FIXED_WORDS]
    }

    /// The state number of each node.
    pub fn states(&self) -> &[u32] {
        &self.words[..self.nodes]
    }

    /// The number under which a node's state is interned in the `Table`.
    pub fn state(&self, node: u8) -> u32 {
        self.words[usize::from(node)]
    }

    pub fn set_state(&mut self, node: u8, state: u32) {
        self.words[usize::from(node)] = state;
    }

    /// The leader of a term.
    pub fn leader(&self, term: u64) -> Option<u8> {
        // Each term has four bits, which hold the node index plus one, or zero for no leader.
        let packed = self.words[self.nodes + LEADERS] >> leader_shift(term) & 15;
        packed.checked_sub(1).map(|node| node as u8)
    }

    /// Records the leader of a term.
    pub fn set_leader(&mut self, term: u64, node: u8) {
        self.words[self.nodes + LEADERS] |= (u32::from(node) + 1) << leader_shift(term);
    }

    /// The leaders of all terms with node IDs permuted, packed.
    pub fn renamed_leaders(&self, rename: impl Fn(u8) -> u8) -> u32 {
        let mut renamed = 0;
        for term in 1..=MAX_TERMS {
            if let Some(node) = self.leader(term) {
                renamed |= (u32::from(rename(node)) + 1) << leader_shift(term);
            }
        }
        renamed
    }

    /// The number under which this world's committed log is interned in `CommittedLogs`.
    pub fn committed_log(&self) -> u32 {
        self.words[self.nodes + COMMITTED_LOG]
    }

    pub fn set_committed_log(&mut self, committed_log: u32) {
        self.words[self.nodes + COMMITTED_LOG] = committed_log;
    }

    /// The length of the committed log when a read started, or `None` if the read is not pending.
    pub fn read_start_len(&self, ticket: u8) -> Option<usize> {
        let shift = 8 * u32::from(ticket - FIRST_READ);
        // Each read has one byte, which holds the length plus one, or zero if it is not pending.
        let committed_len = self.words[self.nodes + PENDING_READS] >> shift & 255;
        committed_len
            .checked_sub(1)
            .map(|committed_len| committed_len as usize)
    }

    /// Marks a read as pending with that length, or as completed with `None`.
    pub fn set_read(&mut self, ticket: u8, committed_len: Option<usize>) {
        let shift = 8 * u32::from(ticket - FIRST_READ);
        let committed_len = committed_len.map_or(0, |committed_len| committed_len as u32 + 1);
        let word = &mut self.words[self.nodes + PENDING_READS];
        *word = *word & !(255 << shift) | committed_len << shift;
    }

    /// Marks a request as completed. Returns false if it already was.
    pub fn complete_request(&mut self, ticket: u8) -> bool {
        let word = &mut self.words[self.nodes + COMPLETED_REQUESTS];
        let before = *word;
        *word |= 1 << ticket;
        *word != before
    }

    /// One bit for each completed request.
    pub fn completed_requests(&self) -> u32 {
        self.words[self.nodes + COMPLETED_REQUESTS]
    }

    /// One bit for each proposal that was reported as certainly lost.
    pub fn lost_proposals(&self) -> u32 {
        self.words[self.nodes + LOST_PROPOSALS]
    }

    /// Records that a proposal was reported as lost.
    pub fn set_lost(&mut self, ticket: u8) {
        self.words[self.nodes + LOST_PROPOSALS] |= 1 << ticket;
    }

    /// The remaining amount of a budget.
    pub fn left(&self, budget: Budget) -> u8 {
        let (word, shift) = self.budget_position(budget);
        // A budget takes four bits.
        (self.words[word] >> shift & 15) as u8
    }

    /// Decrements a budget, which must not be zero.
    pub fn spend(&mut self, budget: Budget) {
        assert!(self.left(budget) > 0, "the {budget:?} budget is exhausted");
        let (word, shift) = self.budget_position(budget);
        self.words[word] -= 1 << shift;
    }

    /// Sets all budgets.
    pub fn set_budgets(&mut self, budgets: &Budgets) {
        assert!(
            budgets.proposals <= 8,
            "at most eight proposals have request IDs"
        );
        let counts = [budgets.membership_changes, budgets.transfers, budgets.reads];
        assert!(
            counts.iter().all(|count| *count <= 4),
            "at most four requests of each other kind have request IDs"
        );
        let list = [
            (Budget::ElectionTimeouts, budgets.election_timeouts),
            (Budget::Heartbeats, budgets.heartbeats),
            (Budget::CheckQuorumTimeouts, budgets.check_quorum_timeouts),
            (Budget::TransferTimeouts, budgets.transfer_timeouts),
            (Budget::FailoverHints, budgets.failover_hints),
            (Budget::Proposals, budgets.proposals),
            (Budget::MembershipChanges, budgets.membership_changes),
            (Budget::Transfers, budgets.transfers),
            (Budget::Reads, budgets.reads),
            (Budget::Reboots, budgets.reboots),
            (Budget::DiskFailures, budgets.disk_failures),
            (Budget::Duplicates, budgets.duplicates),
            (Budget::LinkReports, budgets.link_reports),
            (Budget::Delays, budgets.delays),
            (Budget::Forgeries, budgets.forgeries),
            (Budget::Corruptions, budgets.corruptions),
        ];
        self.words[self.nodes + BUDGETS..self.nodes + FIXED_WORDS].fill(0);
        for (budget, amount) in list {
            assert!(amount < 16, "the {budget:?} budget must fit in four bits");
            let (word, shift) = self.budget_position(budget);
            self.words[word] |= u32::from(amount) << shift;
        }
    }

    /// The word index and bit shift of a budget.
    fn budget_position(&self, budget: Budget) -> (usize, u32) {
        let index = budget as usize;
        // Each word holds eight budgets of four bits.
        (self.nodes + BUDGETS + index / 8, 4 * (index % 8) as u32)
    }

    /// The in-flight messages and pending writes.
    pub fn pending(&self) -> &[u32] {
        &self.words[self.nodes + FIXED_WORDS..]
    }

    /// Queues an in-flight message or a pending write.
    pub fn push(&mut self, item: u32) {
        self.words.push(item);
    }

    /// Removes an item.
    pub fn remove(&mut self, item: u32) {
        let index = self.pending().iter().position(|pending| *pending == item);
        let index = index.expect("the item is pending");
        self.words.remove(self.nodes + FIXED_WORDS + index);
    }

    /// Removes the pending items for which `keep` returns false.
    pub fn retain_pending(&mut self, mut keep: impl FnMut(u32) -> bool) {
        let first = self.nodes + FIXED_WORDS;
        let mut to = first;
        for from in first..self.words.len() {
            if keep(self.words[from]) {
                self.words[to] = self.words[from];
                to += 1;
            }
        }
        self.words.truncate(to);
    }

    /// Sorts the pending items, so that worlds with unordered delivery have one canonical form.
    pub fn sort_pending(&mut self) {
        let first = self.nodes + FIXED_WORDS;
        self.words[first..].sort_unstable();
    }

    /// The message or disk write that is next in the ordered queue. Delayed items have left the queue
    /// and are stored after it, so the queue is empty if the first item is delayed.
    pub fn queue_head(&self) -> Option<u32> {
        self.pending()
            .first()
            .copied()
            .filter(|item| item & DELAYED == 0)
    }

    /// The delayed items, without the `DELAYED` bit.
    pub fn delayed_items(&self) -> impl Iterator<Item = u32> {
        let late = self.pending().iter().filter(|item| **item & DELAYED != 0);
        late.map(|item| item & !DELAYED)
    }

    /// Takes a message or write out of the ordered queue, so that it may complete at any time or never.
    /// If the queue holds equal items, only the first is delayed, unless `every_copy` is set.
    pub fn delay(&mut self, item: u32, every_copy: bool) {
        let first = self.nodes + FIXED_WORDS;
        for pending in &mut self.words[first..] {
            if *pending == item {
                *pending |= DELAYED;
                if !every_copy {
                    break;
                }
            }
        }
        self.sort_delayed();
    }

    /// Moves delayed items to the end, and sorts them because their order does not matter.
    pub fn sort_delayed(&mut self) {
        let first = self.nodes + FIXED_WORDS;
        let is_queued = |item: u32| item & DELAYED == 0;
        // All queued items get the lowest key. The sort is stable, so they keep their order.
        self.words[first..].sort_by_key(|item| if is_queued(*item) { 0 } else { *item });
    }

    /// Removes a message or write, preferring a copy that is not delayed.
    pub fn remove_any(&mut self, item: u32) {
        if self.pending().contains(&item) {
            self.remove(item)
        } else {
            self.remove(item | DELAYED)
        }
    }
}

/// The bit shift of a term's leader in the `LEADERS` word.
fn leader_shift(term: u64) -> u32 {
    assert!(
        (1..=MAX_TERMS).contains(&term),
        "only terms 1 to {MAX_TERMS} are supported"
    );
    // Each term takes four bits, starting with term 1.
    4 * (term - 1) as u32
}

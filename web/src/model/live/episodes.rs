//! Divides a journal into episodes: a fault or a recovery, and what came of it.

use super::{Condition, Journal, State, Status};
use raftwerk_wire::observe::Chaos;
use std::collections::BTreeMap;

/// Like changes that are this close are one episode. All times are in microseconds.
const MERGE_WINDOW: u64 = 1_000_000;
/// How long a request or a fault may take to show its effect.
const MAX_DELAY: u64 = 5_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    Down,
    Unreachable,
    Frozen,
    Back,
    Cut,
    /// Some cut links work again, but not all.
    Restored,
    Healed,
    LostContact,
    RegainedContact,
    /// An election that no other episode accounts for.
    Elected,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    TookOver {
        leader: u64,
        term: u64,
    },
    /// The cluster has a leader again.
    Leads {
        leader: u64,
        term: u64,
    },
    LostMajority,
    LostMajorityHere,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Episode {
    pub at: u64,
    /// The time of its last change, or of its outcome.
    pub until: u64,
    pub change: Change,
    /// For [`Change::Cut`], the nodes that are cut off, if there is a majority to be cut off from.
    pub nodes: Vec<u64>,
    /// The length of the outage that it ends.
    pub length: Option<u64>,
    pub outcome: Option<Outcome>,
}

impl Episode {
    fn new(at: u64, change: Change) -> Episode {
        Episode {
            at,
            until: at,
            change,
            nodes: Vec::new(),
            length: None,
            outcome: None,
        }
    }

    #[must_use]
    pub fn is_fault(&self) -> bool {
        matches!(
            self.change,
            Change::Down | Change::Unreachable | Change::Frozen | Change::Cut | Change::LostContact
        )
    }

    /// The term whose leader it names.
    #[must_use]
    pub fn term(&self) -> Option<u64> {
        match self.outcome? {
            Outcome::TookOver { term, .. } | Outcome::Leads { term, .. } => Some(term),
            Outcome::LostMajority | Outcome::LostMajorityHere => None,
        }
    }

    /// Whether the faults that this page has `requested`, each with its time, caused all of it.
    pub(super) fn is_own(&self, requested: &[(u64, Chaos)]) -> bool {
        let has = |is_cause: &dyn Fn(&Chaos) -> bool| {
            requested.iter().any(|(at, fault)| {
                (at.saturating_sub(MERGE_WINDOW)..at + MAX_DELAY).contains(&self.at)
                    && is_cause(fault)
            })
        };
        match self.change {
            Change::Cut => {
                has(&|fault| matches!(fault, Chaos::Cut { .. } | Chaos::Partition { .. }))
            }
            Change::Restored | Change::Healed => {
                has(&|fault| matches!(fault, Chaos::Restore { .. } | Chaos::Heal {}))
            }
            Change::LostContact | Change::RegainedContact | Change::Elected => false,
            change => self.nodes.iter().all(|id| {
                has(&|fault| match (change, fault) {
                    (Change::Down, Chaos::Crash { node })
                    | (Change::Frozen, Chaos::Freeze { node })
                    | (Change::Back, Chaos::Restart { node } | Chaos::Thaw { node }) => node == id,
                    _ => false,
                })
            }),
        }
    }
}

/// What the episodes so far have established. Missing reports change none of it.
#[derive(Default)]
struct Builder {
    episodes: Vec<Episode>,
    conditions: BTreeMap<u64, Condition>,
    cuts: Vec<(u64, u64)>,
    /// `None` if links were already cut at the start of the journal.
    cut_at: Option<u64>,
    lost_contact_at: Option<u64>,
    /// The newest term that had a leader, and that leader.
    term: u64,
    leader: u64,
    /// Whether the majority or all contact has been lost since.
    is_interrupted: bool,
    /// When the cluster last ceased to have a leader.
    leaderless_at: Option<u64>,
}

impl Journal {
    /// The episodes up to `moment`, oldest first.
    #[must_use]
    pub fn episodes(&self, moment: u64) -> Vec<Episode> {
        let mut builder = Builder::default();
        for (at, state) in self.until(moment) {
            let status = state.status();
            builder.on_contact(*at, status);
            builder.on_members(*at, state, self);
            if status != Status::NoContact {
                builder.on_links(*at, state, self);
            }
            builder.on_status(*at, status);
        }
        builder.episodes
    }
}

impl Builder {
    /// Starts an episode, or continues the last one if it is alike.
    fn episode(&mut self, at: u64, change: Change) -> &mut Episode {
        let continues = self.episodes.last().is_some_and(|last| {
            // The nodes report a heal one by one, and may have a leader again before the last report.
            let completes_heal = (last.change, change) == (Change::Restored, Change::Healed);
            // Each node that comes back has its own downtime.
            let is_alike = last.change == change && change != Change::Back && last.term().is_none();
            (completes_heal || is_alike) && at - last.at < MERGE_WINDOW
        });
        if !continues {
            self.episodes.push(Episode::new(at, change));
        }
        let episode = self
            .episodes
            .last_mut()
            .expect("an episode was continued or added");
        episode.until = at;
        episode.change = change;
        episode
    }

    fn on_contact(&mut self, at: u64, status: Status) {
        match (self.lost_contact_at, status == Status::NoContact) {
            (None, true)
                if self
                    .conditions
                    .values()
                    .any(|known| *known == Condition::Up) =>
            {
                self.lost_contact_at = Some(at);
                self.episode(at, Change::LostContact);
            }
            (Some(since), false) => {
                self.lost_contact_at = None;
                // A stream that reopens at once is no outage.
                let is_brief = |last: &mut Episode| {
                    last.change == Change::LostContact && at - since < MERGE_WINDOW
                };
                if self.episodes.pop_if(is_brief).is_none() {
                    self.is_interrupted = true;
                    self.episode(at, Change::RegainedContact).length = Some(at - since);
                }
            }
            _ => {}
        }
    }

    fn on_members(&mut self, at: u64, state: &State, journal: &Journal) {
        for member in &state.members {
            let change = match member.condition {
                Condition::Up => Change::Back,
                Condition::Down => Change::Down,
                Condition::Unreachable => Change::Unreachable,
                Condition::Frozen => Change::Frozen,
                Condition::NoContact => continue,
            };
            let before = self.conditions.insert(member.id, member.condition);
            let is_change = match (before.unwrap_or(Condition::Up), member.condition) {
                // The same outage, with less evidence.
                (Condition::Down, Condition::Unreachable) => false,
                (old, new) => old != new && !member.is_undated,
            };
            if is_change && Some(at) > journal.start() {
                let episode = self.episode(at, change);
                episode.nodes.push(member.id);
                episode.nodes.sort_unstable();
                if change == Change::Back {
                    episode.length = journal.downtime(member.id, at - 1);
                }
            }
        }
    }

    fn on_links(&mut self, at: u64, state: &State, journal: &Journal) {
        let before = std::mem::replace(&mut self.cuts, state.cuts.clone());
        if Some(at) <= journal.start() {
            return;
        }
        if before.is_empty() {
            self.cut_at = Some(at);
        }
        if state.cuts.iter().any(|cut| !before.contains(cut)) {
            let nodes = Some(state.cut_off()).filter(|nodes| nodes.len() < state.members.len());
            self.episode(at, Change::Cut).nodes = nodes.unwrap_or_default();
        } else if state.cuts.is_empty() && !before.is_empty() {
            self.episode(at, Change::Healed).length = self.cut_at.map(|cut_at| at - cut_at);
        } else if before
            .iter()
            .any(|&(from, to)| state.is_up(from) && state.is_linked(from, to))
        {
            self.episode(at, Change::Restored);
        }
    }

    fn on_status(&mut self, at: u64, status: Status) {
        let Status::Led { leader, term } = status else {
            self.leaderless_at.get_or_insert(at);
            let outcome = match status {
                Status::NoMajority => Some(Outcome::LostMajority),
                Status::NoMajorityHere => Some(Outcome::LostMajorityHere),
                _ => None,
            };
            if outcome.is_some()
                && !std::mem::replace(&mut self.is_interrupted, true)
                && let Some(last) = self.episodes.last_mut()
                && last.is_fault()
                && last.until == at
            {
                last.outcome = outcome;
            }
            return;
        };
        let since = self.leaderless_at.take().unwrap_or(at);
        let was_interrupted = std::mem::take(&mut self.is_interrupted);
        if term <= self.term && !was_interrupted {
            return;
        }
        let is_first = std::mem::replace(&mut self.term, term) == 0;
        let old = std::mem::replace(&mut self.leader, leader);
        let leads = Some(Outcome::Leads { leader, term });
        let open = self.episodes.iter_mut().rev();
        let mut open = open
            .take_while(|episode| episode.outcome.is_none() && episode.until + MAX_DELAY >= since);
        let (cause, outcome) = if was_interrupted {
            (open.find(|episode| !episode.is_fault()), leads)
        } else {
            let cause = open.find(|episode| episode.is_fault() && episode.nodes.contains(&old));
            (
                cause.filter(|_| old != leader),
                Some(Outcome::TookOver { leader, term }),
            )
        };
        if let Some(cause) = cause {
            cause.outcome = outcome;
            cause.until = at;
        } else if !is_first {
            self.episode(at, Change::Elected).outcome = leads;
        }
    }
}

#[test]
fn a_heal_is_one_episode_even_if_the_majority_returns_halfway() {
    let member = |id| super::Member {
        id,
        condition: Condition::Up,
        is_undated: false,
        term: 1,
        leader: Some(1),
    };
    let state = |links: &[(u64, u64)]| State {
        members: [1, 2, 3].map(member).into(),
        voter_sets: vec![vec![1, 2, 3]],
        cuts: links.iter().flat_map(|&(a, b)| [(a, b), (b, a)]).collect(),
    };
    let journal = Journal(vec![
        (0, state(&[])),
        (1_000_000, state(&[(1, 2), (1, 3), (2, 3)])),
        (9_000_000, state(&[(1, 3), (2, 3)])),
        (9_100_000, state(&[])),
    ]);
    let changes = journal.episodes(u64::MAX).into_iter().map(|one| one.change);
    assert_eq!(Vec::from_iter(changes), [Change::Cut, Change::Healed]);
}

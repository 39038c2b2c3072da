//! One key's part of a history, made ready for the search.
//!
//! Values become small numbers, and all values that no answer contains and no comparison expects
//! share one ([`NOBODY`]). Operations without an answer and with the same effect form a class: in
//! any order the one called first may as well come first, so the search only counts how many of a
//! class have happened. Each answered operation gets a slot that is free again after its answer, so
//! a set of operations needs only as many bits as were ever open at once.

use super::model::{Effect, Exchange, Model, RecordView, Sight, Want};
use super::state::{Detail, NOBODY};
use super::{Action, Expect, Observation, Operation, Outcome, Payload, Record, Response};
use std::collections::{BTreeMap, BTreeSet};

/// An operation with an answer.
#[derive(Clone, Debug)]
pub(super) struct AnsweredOperation {
    /// Its index in the history.
    pub place: u32,
    pub called: u64,
    pub returned: u64,
    /// It happened between call and answer or not at all: the answer is ignored.
    pub maybe: bool,
    pub slot: u32,
    pub exchange: Exchange,
    /// The key must not have been changed above this revision when it happens.
    pub latest: u64,
}

/// Operations without an answer that have the same effect.
#[derive(Clone, Debug)]
pub(super) struct Class {
    pub effect: Effect,
    /// When each was called and its index in the history, in this order.
    pub members: Vec<(u64, u32)>,
}

/// One key's part of a history.
#[derive(Clone, Debug)]
pub(super) struct KeyHistory {
    pub model: Model,
    /// In the order of their calls.
    pub closed: Vec<AnsweredOperation>,
    /// The same in the order of their answers.
    pub by_return: Vec<u32>,
    pub classes: Vec<Class>,
    /// Words of a set of slots: for operations that happened, and for those that may have.
    pub words: [usize; 2],
    /// The values, by number; that of [`NOBODY`] has none.
    pub values: Vec<Option<Payload>>,
}

/// Which operations count, and how much of their answers.
#[derive(Clone, Debug)]
pub(super) struct Selection {
    /// With their answers.
    pub answered: Vec<usize>,
    /// Treated as if they happened between call and answer or not at all.
    pub maybe: Vec<usize>,
    /// Treated as if they happened at any time after the call or not at all.
    pub open: Vec<usize>,
    /// How much of the answers is used.
    pub detail: Detail,
    /// Whether values written by answered operations stay distinct even if nothing asks for them.
    pub names: bool,
    /// Whether the key may have had any content at the start.
    pub anything: bool,
    /// Whether comparisons whose answer is ignored, and which lead to no value in any answer, count
    /// as if they expected nothing. Each expects its own value, so this leaves fewer values to
    /// distinguish. A history that is impossible then is really impossible.
    pub loose: bool,
}

impl KeyHistory {
    /// Everything at these indexes of the history.
    pub fn of(history: &[Operation], places: &[usize]) -> KeyHistory {
        let ended = |place: &&usize| matches!(history[**place].outcome, Outcome::Answered { .. });
        let unknown = |place: &&usize| history[**place].outcome == Outcome::Unknown;
        let which = Selection {
            answered: places.iter().filter(ended).copied().collect(),
            maybe: Vec::new(),
            open: places.iter().filter(unknown).copied().collect(),
            detail: Detail::Revisions,
            names: false,
            anything: false,
            loose: false,
        };
        KeyHistory::select(history, &which)
    }

    /// Some operations.
    pub fn select(history: &[Operation], which: &Selection) -> KeyHistory {
        let detail = detail(history, which);
        let (numbers, values) = number_values(history, which);
        let numbers = Numbers {
            numbers,
            detail: which.detail,
        };
        let certain = which.answered.iter().map(|&place| (place, false));
        let maybe = which.maybe.iter().map(|&place| (place, true));
        let mut closed: Vec<AnsweredOperation> = Vec::with_capacity(certain.len() + maybe.len());
        for (place, maybe) in certain.chain(maybe) {
            let operation = &history[place];
            let Outcome::Answered { at, response } = &operation.outcome else {
                continue;
            };
            assert!(
                *at >= operation.called,
                "operation {place} is answered before it is called"
            );
            // If it may not have happened and changes nothing, it can be left out.
            if maybe && operation.action == Action::Get {
                continue;
            }
            let mut exchange = numbers.exchange(&operation.action, response);
            if maybe {
                exchange.effect = unanswered(numbers.effect(&operation.action), which.loose);
            }
            closed.push(AnsweredOperation {
                place: u32::try_from(place).expect("a history fits in memory"),
                called: operation.called,
                returned: *at,
                maybe,
                slot: 0,
                exchange,
                latest: if maybe { u64::MAX } else { exchange.latest() },
            });
        }
        closed.sort_by_key(|one| (one.called, one.place));
        let by_return = by_return(&closed);
        let words = give_slots(&mut closed, &by_return);
        KeyHistory {
            model: Model {
                detail,
                cap: version_cap(&closed, detail),
                anything: which.anything,
            },
            classes: classes(history, which, &numbers),
            closed,
            by_return,
            words,
            values,
        }
    }
}

/// One above the highest version in an answer. With revisions, versions count too: they show how
/// far creation and last change are apart.
fn version_cap(closed: &[AnsweredOperation], detail: Detail) -> u64 {
    if detail == Detail::Revisions {
        return u64::MAX;
    }
    let shown = |one: &AnsweredOperation| match one.exchange.sight {
        Sight::Present(seen) if !one.maybe => seen.version,
        _ => None,
    };
    let highest = closed.iter().filter_map(shown).max();
    highest.unwrap_or(0).saturating_add(2)
}

/// The lowest detail that distinguishes everything mentioned in comparisons and in those answers
/// that are used.
fn detail(history: &[Operation], which: &Selection) -> Detail {
    let mut needed = Detail::Values;
    let mut comparison = false;
    for (operation, response) in selected(history, which) {
        if let Action::CompareAndSet {
            expect: Expect::Revision(1..),
            ..
        } = operation.action
        {
            comparison |= response.is_some() || !which.loose;
        }
        let Some(response) = response else { continue };
        if response.revision.is_some() {
            needed = Detail::Revisions;
        }
        if let Observation::Present(record) = &response.shown {
            if record.version.is_some() {
                needed = needed.max(Detail::Versions);
            }
            if record.create_revision.is_some() || record.mod_revision.is_some() {
                needed = Detail::Revisions;
            }
        }
    }
    if comparison {
        Detail::Revisions
    } else {
        needed.min(which.detail)
    }
}

/// The selected operations, with their response if it counts.
fn selected<'a>(
    history: &'a [Operation],
    which: &Selection,
) -> impl Iterator<Item = (&'a Operation, Option<&'a Response>)> {
    let answered = which.answered.iter().map(|&place| {
        let operation = &history[place];
        match &operation.outcome {
            Outcome::Answered { response, .. } => (operation, Some(response)),
            _ => (operation, None),
        }
    });
    let others = which.maybe.iter().chain(&which.open);
    answered.chain(others.map(|&place| (&history[place], None)))
}

/// Numbers for all values that something asks for, and the values by number.
fn number_values<'a>(
    history: &'a [Operation],
    which: &Selection,
) -> (BTreeMap<&'a [u8], u32>, Vec<Option<Payload>>) {
    let mut asked: Vec<&Payload> = Vec::new();
    // Expected values of comparisons that do not count by themselves, by the value they would
    // write.
    let mut wanted: BTreeMap<&[u8], Vec<&Payload>> = BTreeMap::new();
    for (operation, response) in selected(history, which) {
        let written = operation.action.written();
        if let Action::CompareAndSet {
            expect: Expect::Value(value),
            ..
        } = &operation.action
        {
            if response.is_some() || !which.loose {
                asked.push(value);
            } else if let Some(written) = written {
                wanted.entry(written).or_default().push(value);
            }
        }
        let Some(response) = response else { continue };
        if let Observation::Present(record) = &response.shown {
            asked.push(&record.value);
        }
        asked.extend(written.filter(|_| which.names));
    }
    let mut numbers: BTreeMap<&[u8], u32> = BTreeMap::new();
    let mut values: Vec<Option<Payload>> = vec![None];
    while let Some(value) = asked.pop() {
        if !numbers.contains_key(&**value) {
            numbers.insert(value, values.len() as u32);
            values.push(Some(value.clone()));
            asked.extend(wanted.remove(&**value).unwrap_or_default());
        }
    }
    (numbers, values)
}

/// The possible effect of an operation whose answer is ignored.
fn unanswered(effect: Effect, loose: bool) -> Effect {
    match effect {
        Effect::Compare { want, value }
            if loose && (matches!(want, Want::Revision(_)) || value.is_none_or(is_nobody)) =>
        {
            value.map_or(Effect::Delete, Effect::Put)
        }
        effect => effect,
    }
}

fn is_nobody(value: u32) -> bool {
    value == NOBODY
}

struct Numbers<'a> {
    numbers: BTreeMap<&'a [u8], u32>,
    /// How much of the answers is used.
    detail: Detail,
}

impl Numbers<'_> {
    fn value(&self, value: &Payload) -> u32 {
        self.numbers.get(&**value).copied().unwrap_or(NOBODY)
    }

    fn effect(&self, action: &Action) -> Effect {
        match action {
            Action::Get => Effect::Get,
            Action::Put(value) => Effect::Put(self.value(value)),
            Action::Delete => Effect::Delete,
            Action::CompareAndSet { expect, value } => Effect::Compare {
                want: match expect {
                    Expect::Absent | Expect::Revision(0) => Want::Absent,
                    Expect::Value(value) => Want::Value(self.value(value)),
                    Expect::Revision(revision) => Want::Revision(*revision),
                },
                value: value.as_ref().map(|value| self.value(value)),
            },
        }
    }

    fn exchange(&self, action: &Action, response: &Response) -> Exchange {
        let revisions = self.detail == Detail::Revisions;
        let effect = match self.effect(action) {
            // Without revisions it cannot be decided whether it was right to fail.
            Effect::Compare {
                want: Want::Revision(_),
                ..
            } if !response.succeeded && !revisions => Effect::Get,
            effect => effect,
        };
        Exchange {
            effect,
            succeeded: response.succeeded,
            sight: match &response.shown {
                Observation::Unknown => Sight::Unknown,
                Observation::Absent => Sight::Absent,
                Observation::Present(record) => Sight::Present(self.record_view(record)),
            },
            revision: response.revision.filter(|_| revisions),
        }
    }

    fn record_view(&self, record: &Record) -> RecordView {
        let revisions = self.detail == Detail::Revisions;
        RecordView {
            value: self.value(&record.value),
            version: record.version.filter(|_| self.detail >= Detail::Versions),
            created: record.create_revision.filter(|_| revisions),
            modified: record.mod_revision.filter(|_| revisions),
        }
    }
}

fn by_return(closed: &[AnsweredOperation]) -> Vec<u32> {
    let mut order: Vec<u32> = (0..closed.len() as u32).collect();
    order.sort_by_key(|&at| (closed[at as usize].returned, at));
    order
}

/// Gives every operation the lowest slot of its kind that is free while it is open; returns the
/// number of words for sets of both kinds. At equal times, calls come before answers.
fn give_slots(closed: &mut [AnsweredOperation], by_return: &[u32]) -> [usize; 2] {
    let mut free = [BTreeSet::new(), BTreeSet::new()];
    let (mut slots, mut returned) = ([0, 0], 0);
    for at in 0..closed.len() {
        while let Some(&over) = by_return.get(returned)
            && closed[over as usize].returned < closed[at].called
        {
            let over = &closed[over as usize];
            free[usize::from(over.maybe)].insert(over.slot);
            returned += 1;
        }
        let kind = usize::from(closed[at].maybe);
        closed[at].slot = free[kind].pop_first().unwrap_or_else(|| {
            slots[kind] += 1;
            slots[kind] - 1
        });
    }
    slots.map(|count: u32| count.div_ceil(64) as usize)
}

fn classes(history: &[Operation], which: &Selection, numbers: &Numbers) -> Vec<Class> {
    let mut classes: BTreeMap<Effect, Vec<(u64, u32)>> = BTreeMap::new();
    for &place in &which.open {
        let effect = unanswered(numbers.effect(&history[place].action), which.loose);
        if effect != Effect::Get {
            let member = (history[place].called, place as u32);
            classes.entry(effect).or_default().push(member);
        }
    }
    let sorted = |(effect, mut members): (Effect, Vec<(u64, u32)>)| {
        members.sort_unstable();
        Class { effect, members }
    };
    classes.into_iter().map(sorted).collect()
}

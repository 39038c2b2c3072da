//! The headline, which states the cluster's situation, and the line below it, which explains it or
//! suggests the next step. Both are made of typed claims, which `claim_tests` checks against the simulator.

mod advice;
mod causes;
mod claim;
mod leaderless;
mod leaders;
mod recent;
mod situation;

pub use advice::Advice;
pub use claim::Claim;

use crate::model::entry::CommittedLog;
use crate::model::foresight::Foresight;
use crate::model::narration::Sources;
use raftwerk_sim::{Action, History, TimelineMarker};
use recent::Recent;
use situation::Situation;

/// The button to highlight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Suggestion {
    Write,
    /// Write through this node, even if it is not the newest leader.
    WriteTo(u64),
    Read,
    Crash,
    Partition,
    Heal,
    Learn,
}

/// The faults that the headline no longer suggests, because the user has tried them or they are not
/// allowed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tried {
    pub crash: bool,
    pub partition: bool,
}

impl Tried {
    #[must_use]
    pub fn of(faults: &[TimelineMarker]) -> Tried {
        let actions = || faults.iter().flat_map(|fault| &fault.action);
        Tried {
            crash: actions().any(|action| matches!(action, Action::Crash(_))),
            partition: actions().any(|action| {
                matches!(
                    action,
                    Action::Partition(_) | Action::Isolate(_) | Action::CutOff(_)
                )
            }),
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct Headline {
    pub title: Claim,
    /// Explain the title.
    pub details: Vec<Claim>,
    /// The next step.
    pub advice: Option<Advice>,
}

impl Headline {
    #[must_use]
    pub fn of(sources: &Sources, foresight: Foresight, tried: Tried) -> Headline {
        let view = sources.view;
        let recent = &Recent::of(sources);
        let situation = Situation {
            view,
            committed: &CommittedLog::of(view),
            is_live: sources.simulation.is_none(),
            foresight,
            recent,
        };
        let advice = situation.next_step(tried);
        let (title, details) = match situation.leaders()[..] {
            [leader]
                if advice == Some(Advice::Learn)
                    && let Some(conclusion) = situation.conclusion(leader) =>
            {
                conclusion
            }
            [] | [_] if let Some(tie) = situation.split_vote() => tie,
            [] => situation.without_leader(),
            [leader] if situation.has_quorum(leader) => situation
                .repairing(leader)
                .unwrap_or_else(|| situation.healthy(leader)),
            [leader] => situation.without_quorum(leader),
            [newest, older, ..] => situation.several_leaders(newest, older),
        };
        // Whatever the user does next decides the entry's fate, so no step is the right one.
        let is_open_ended = matches!(title, Claim::UncommittedMajority { .. });
        Headline {
            details: situation.explain(&title, details),
            advice: advice.filter(|_| !is_open_ended),
            title,
        }
    }

    #[must_use]
    pub fn of_run(history: &History) -> Headline {
        Sources::with(history, |sources| {
            Headline::of(
                &sources,
                Foresight::of(history.world()),
                Tried::of(sources.actions),
            )
        })
    }

    /// The details in the reader's language. May be empty.
    #[must_use]
    pub fn detail(&self) -> String {
        Vec::from_iter(self.details.iter().map(Claim::text)).join(" ")
    }
}

/// A title and its details.
type Description = (Claim, Vec<Claim>);

#[cfg(test)]
mod tests;

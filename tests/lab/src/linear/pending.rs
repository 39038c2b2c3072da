//! Writes with an unknown outcome, which may happen at any time after their call, or never.
//!
//! The usual translation gives such a write a response at the end of time. The search then tries
//! every subset of these writes before every other operation, and a simulation run has dozens of
//! them. So they are part of the state instead: from its call on a write is *pending*, and pending
//! writes happen only when a response needs them. Several choices may explain a response, so the
//! state of the search is a list of [`Candidate`]s, as in Porcupine's nondeterministic models.

use super::model::State;
use super::{Action, Observation, Response};

/// One way to explain the responses so far.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Candidate {
    pub state: State,
    /// How many more times each unknown-outcome write can take effect, indexed by write number.
    pending: Vec<u32>,
}

impl Candidate {
    /// Before any operation.
    pub const START: Candidate = Candidate {
        state: State::EMPTY,
        pending: Vec::new(),
    };

    /// Adds one pending call of this unknown-outcome write. Identical writes share a number.
    pub fn with_pending(&self, write: usize) -> Candidate {
        let mut next = self.clone();
        next.pending.resize(self.pending.len().max(write + 1), 0);
        next.pending[write] += 1;
        next
    }

    /// Whether this candidate can explain every future that the other can.
    fn covers(&self, other: &Candidate) -> bool {
        let mut counts = self.pending.iter().zip(&other.pending);
        self.state.covers(&other.state) && counts.all(|(ours, theirs)| ours >= theirs)
    }

    /// The candidates in which one more of the pending writes has happened.
    fn successors(&self, writes: &[Action]) -> Vec<Candidate> {
        let after = |write: usize| {
            let remaining = self.pending[write].checked_sub(1)?;
            let state = self.state.clone().after_unknown_outcome(&writes[write])?;
            let mut pending = self.pending.clone();
            pending[write] = remaining;
            Some(Candidate { state, pending })
        };
        (0..self.pending.len()).filter_map(after).collect()
    }
}

/// Returns the candidates that explain a completed operation: `action`, with its `response`.
///
/// A candidate is one possible state of the key. Any of its pending `writes`, whose outcome the
/// client never learned, may have taken effect just before the operation. `proceed` is called before
/// each candidate is tried; if it returns false, the search gives up and the result is empty.
pub(super) fn after(
    candidates: &[Candidate],
    writes: &[Action],
    action: &Action,
    response: &Response,
    mut proceed: impl FnMut() -> bool,
) -> Vec<Candidate> {
    // Breadth-first search: try each candidate as it is, and then with one more pending write
    // applied.
    let mut reached = candidates.to_vec();
    let mut explained = Vec::new();
    let mut next_index = 0;
    while let Some(candidate) = reached.get(next_index).cloned() {
        next_index += 1;
        if !proceed() {
            return Vec::new();
        }
        if let Some(state) = candidate.state.clone().after_response(action, response) {
            let pending = candidate.pending.clone();
            add(&mut explained, Candidate { state, pending });
            // Applying more pending writes first might explain the response too. But if the response
            // shows the key's whole state, every explanation leaves the key in the same state. The extra
            // writes would only be used up, and be missing for later responses. So do not try them.
            if is_complete(&response.observed) {
                continue;
            }
        }
        for next in candidate.successors(writes) {
            // Skip a write that would need a higher revision than the response allows.
            if next.state.min_revision <= max_change_revision(response) {
                add(&mut reached, next);
            }
        }
    }
    explained
}

/// Adds a candidate, unless a known one can already explain every future response that it can.
fn add(candidates: &mut Vec<Candidate>, new: Candidate) {
    if !candidates.iter().any(|known| known.covers(&new)) {
        candidates.push(new);
    }
}

/// Whether an observation fully determines the key's state.
fn is_complete(observed: &Observation) -> bool {
    match observed {
        Observation::Unknown => false,
        Observation::Absent => true,
        Observation::Present(record) => {
            let numbers = [record.version, record.create_revision, record.mod_revision];
            numbers.iter().all(Option::is_some)
        }
    }
}

/// The highest revision at which the key can have changed before this response. A write cannot be
/// newer than the key's reported mod revision, or than the reported store revision.
fn max_change_revision(response: &Response) -> u64 {
    let observed = match &response.observed {
        Observation::Present(record) => record.mod_revision,
        Observation::Absent | Observation::Unknown => None,
    };
    let known = observed.into_iter().chain(response.revision);
    known.min().unwrap_or(u64::MAX)
}

//! What the narration and the headline read: the cluster, its events and the user's actions.

use raftwerk_core::LogId;
use raftwerk_core::trace::{IgnoreReason, Kind};
use raftwerk_sim::{Action, History, Observation, Setup, SplitVote, TimelineMarker};
use raftwerk_wire::view::{ClientView, ClusterView, EntryView, EventView};

/// The events and actions of a simulated run that the narrator reads.
pub const LISTED_EVENTS: usize = 400;
const LISTED_ACTIONS: usize = 60;
/// The simulator's observations that cover a full feed.
pub const MAX_OBSERVATIONS: usize = 400;

/// What [`narrate`](super::narrate) reads. Lists are ordered oldest first.
pub struct Sources<'a> {
    /// The cluster now, with its logs.
    pub view: &'a ClusterView,
    pub events: &'a [EventView],
    /// Whether `events` is a sample, so that its oldest event says nothing about what is missing.
    pub is_sampled: bool,
    /// Faults and client requests.
    pub actions: &'a [TimelineMarker],
    /// What a simulated run knows beyond its events.
    pub simulation: Option<Simulation<'a>>,
    /// Which events get a sentence.
    pub is_notable: &'a dyn Fn(&EventView) -> bool,
    /// The position of the last event at or before a time.
    pub position_at: &'a dyn Fn(u64) -> u64,
}

impl Sources<'_> {
    /// Calls `read` with the sources of a simulated run.
    pub fn with<T>(history: &History, read: impl FnOnce(Sources) -> T) -> T {
        Self::with_events(history, &history.recent_events(LISTED_EVENTS), read)
    }

    /// Like [`Sources::with`], for a caller that has already decoded the events.
    pub fn with_events<T>(
        history: &History,
        events: &[EventView],
        read: impl FnOnce(Sources) -> T,
    ) -> T {
        let requests = history.requests(history.position(), LISTED_ACTIONS);
        read(Sources {
            view: &history.view(history.now()),
            events,
            is_sampled: false,
            actions: &[history.recent_faults(LISTED_ACTIONS), requests].concat(),
            simulation: Simulation::of(history),
            is_notable: &|view| is_narrated(&view.event.kind),
            position_at: &|time| history.position_of_time(time).min(history.position()),
        })
    }

    /// Whether clients have no session, and so never repeat a write that may have been executed.
    #[must_use]
    pub fn is_sessionless(&self) -> bool {
        self.simulation
            .as_ref()
            .is_some_and(|run| run.setup.paper_log)
    }

    /// Whether this is a simulation in which no rule is broken.
    #[must_use]
    pub fn keeps_rules(&self) -> bool {
        self.simulation
            .as_ref()
            .is_some_and(|run| run.setup.mutant_name().is_none())
    }

    /// The nodes at a position of the run. A sentence about that moment must not name a later one.
    pub fn nodes_at(&self, position: u64) -> impl Iterator<Item = u64> {
        let joins_later = move |id: u64| {
            let mut later = self.actions.iter().filter(|mark| mark.position > position);
            later.any(|mark| mark.action == Some(Action::Join(id)))
        };
        let ids = self.view.nodes.iter().map(|card| card.id);
        ids.filter(move |id| !joins_later(*id))
    }

    /// Whether the client had learned by `position` that a retry of this entry's write succeeded.
    #[must_use]
    pub fn is_retried(&self, entry: &EntryView, position: u64) -> bool {
        let mut retried = self.simulation.iter().flat_map(|run| &run.retried);
        retried
            .any(|(id, at)| (id.index.0, id.term.0) == (entry.index, entry.term) && *at <= position)
    }

    /// Whether only the first client has been used.
    #[must_use]
    pub fn has_one_client(&self) -> bool {
        let is_used = |client: &&ClientView| client.current.is_some() || !client.done.is_empty();
        let mut used = self.view.clients.iter().filter(is_used);
        used.all(|client| client.id == 1)
    }
}

/// Real nodes report none of this, so their feed has no redirects, lost entries or copy counts.
pub struct Simulation<'a> {
    pub setup: &'a Setup,
    /// Recent writes, including those that no log contains any more.
    pub writes: Vec<EntryView>,
    /// The entries whose write has succeeded in another attempt, and since which position.
    pub retried: Vec<(LogId, u64)>,
    pub observations: Vec<Observation>,
    /// The split vote that is going on now.
    pub split_vote: Option<SplitVote>,
    /// Whether to point out where a broken rule takes effect. That would give a challenge away.
    pub shows_deviations: bool,
}

impl Simulation<'_> {
    /// `None` unless the run is that of a single Raft group.
    #[must_use]
    pub fn of<S: raftwerk_sim::Simulation>(history: &History<S>) -> Option<Simulation<'_>> {
        let group = history.world().as_world()?.main();
        Some(Simulation {
            setup: group.setup(),
            split_vote: group.split_vote(),
            writes: history.recent_writes(),
            retried: history.retried_writes(),
            observations: history.recent_observations(MAX_OBSERVATIONS),
            shows_deviations: true,
        })
    }
}

/// Whether a simulated event gets a sentence. Step and Back stop at these.
#[must_use]
pub fn is_narrated(kind: &Kind) -> bool {
    match kind {
        Kind::AppendedCommand { .. } | Kind::ReadConfirmed { .. } => true,
        Kind::Ignored { reason, .. } => matches!(reason, IgnoreReason::StaleTerm { .. }),
        // The initial configuration has term 0 and gets no sentence.
        Kind::MembershipInForce { id, .. } | Kind::MembershipCommitted { id } => id.term.0 > 0,
        kind => kind.is_landmark(),
    }
}

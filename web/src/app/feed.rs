//! Snapshots of the cluster for rendering: the stage's after each event, and a complete one whenever
//! something visible changes, but at least a few times a second.

use crate::app::debug_api;
use crate::app::frame_loop::Shared;
use crate::base::browser::real_now;
use crate::model::announcement::{Announcer, News};
use crate::model::cluster::{Cluster, EventPosition};
use crate::model::display::Mention;
use crate::model::foresight::Foresight;
use crate::model::headline::{Headline, Tried};
use crate::model::lessons;
use crate::model::live::Journal;
use crate::model::live::text::Takeover;
use crate::model::narration::{self, Line, Sources};
use crate::model::periods;
use crate::model::reading::Screen;
use crate::model::replicas::Replicas;
use crate::pages::ranges;
use crate::source::live::timeline_data::LiveTimeline;
use crate::widgets::timeline::Axis;
use raftwerk_sim::{BranchInfo, Timeline, TimelineMarker};
use raftwerk_wire::view::{ClientView, ClusterView, EventView, NodeCard};
use std::rc::Rc;
use yew::AttrValue;

/// The time between snapshots during playback. All intervals are in milliseconds.
const SNAPSHOT_INTERVAL: f64 = 160.0;
/// The node diagram updates after every event, but the logs and the headline only with each
/// snapshot. This shorter interval applies while the last snapshot visibly differs from the
/// diagram.
const FAST_SNAPSHOT_INTERVAL: f64 = 40.0;
/// The time between snapshots of a live cluster. It is longer because under load, each snapshot
/// replaces every cell of the Logs panel.
const LIVE_SNAPSHOT_INTERVAL: f64 = 340.0;
const TIMELINE_INTERVAL: f64 = 500.0;
/// The panels list at most this many faults, and as many client requests.
const MAX_LISTED_ACTIONS: usize = 60;
/// The timeline marks at most this many client requests.
const MAX_TIMELINE_REQUESTS: usize = 200;

/// The last step of a finished episode stays highlighted for this many simulated microseconds.
const FOCUS_DURATION: u64 = 50_000;

/// The data of the panels. Lists are ordered newest last.
#[derive(Clone, Default)]
pub struct Snapshot {
    pub view: Rc<ClusterView>,
    pub events: Rc<Vec<EventView>>,
    pub faults: Rc<Vec<TimelineMarker>>,
}

/// The cached data that components render. Each part is refreshed at its own interval.
#[derive(Default)]
pub struct Feed {
    /// The mapping that translated the replica IDs in the other fields to node IDs.
    pub replicas: Replicas,
    /// The node diagram's view as of the last event. It omits the logs, so it is cheap to build.
    pub view: Rc<ClusterView>,
    /// The live cluster as it is now, while a replay is shown in its place.
    pub present: Option<Rc<ClusterView>>,
    /// The latest complete snapshot.
    pub snapshot: Snapshot,
    /// The Raft group whose logs are shown, as of `snapshot`. In the Ranges view, the user selects it.
    pub logs: Rc<ClusterView>,
    /// The narration as of `snapshot`, newest first.
    pub lines: Rc<Vec<Line>>,
    /// The headline as of `snapshot`.
    pub headline: Option<Rc<Headline>>,
    /// The nodes and log cells that the newest step is about.
    pub focus: Rc<Vec<Mention>>,
    /// The states of a real cluster up to `journal_end`. Everything that describes it uses them.
    pub journal: Journal,
    journal_end: u64,
    /// Set while a live cluster's previous leader is down.
    pub takeover: Option<Takeover>,
    pub timeline: Rc<Timeline>,
    /// The phases of the real cluster or the replay that is shown.
    pub phases: Option<Rc<periods::ReplayPhases>>,
    pub live_timeline: Rc<LiveTimeline>,
    pub branches: Rc<Vec<BranchInfo>>,
    /// The simulation's state hash, in hexadecimal.
    pub hash: AttrValue,
    /// The simulation's position as of `snapshot`.
    pub position: EventPosition,
    /// That position, if a simulation is paused there.
    pub paused_at: Option<u64>,
    pub announcer: Announcer,
    /// The title and the hint of a simulated Ranges view.
    ranges_headline: (String, String),
    /// Whether this is a presentation or an embed, which shows no hints and never waits for a reader.
    pub is_figure: bool,
    /// When each part was last updated, in milliseconds since page load.
    snapshot_at: f64,
    timeline_at: f64,
}

impl Feed {
    /// Makes the next refresh update everything.
    pub fn invalidate(&mut self) {
        self.snapshot_at = f64::MIN;
        self.timeline_at = f64::MIN;
    }

    /// Updates the stage's view, and the snapshot and timeline if their intervals have elapsed.
    pub fn refresh(&mut self, shared: &mut Shared) {
        let cluster = shared.cluster();
        let now = real_now();
        let view = cluster.stage_view();
        self.replicas = shared.replicas().as_of(&view);
        self.view = self.replicas.view(view);
        let live_behind_replay = shared.live.as_ref().filter(|_| shared.replay.is_some());
        self.present = live_behind_replay.map(Cluster::stage_view);
        let has_new_state = self.update_journal(shared);
        let roles_changed = has_new_state || !same_roles(&self.view, &self.snapshot.view);
        let is_live = cluster.capabilities().is_live();
        // The minimum time between snapshots. A paused view, a slow-motion replay and a role change
        // in a live cluster get a snapshot at once.
        let interval =
            if !cluster.is_running() || shared.replay.is_some() || (is_live && roles_changed) {
                0.0
            } else if is_live {
                LIVE_SNAPSHOT_INTERVAL
            } else if roles_changed || !same_progress(&self.view, &self.snapshot.view) {
                FAST_SNAPSHOT_INTERVAL
            } else {
                SNAPSHOT_INTERVAL
            };
        if now - self.snapshot_at >= interval {
            let is_timeline_due =
                interval == 0.0 || roles_changed || now - self.timeline_at >= TIMELINE_INTERVAL;
            let follows_user = self.snapshot_at == f64::MIN;
            self.take_snapshot(shared, now);
            self.guide_reader(shared, follows_user);
            self.logs = shared
                .range_logs()
                .unwrap_or_else(|| self.snapshot.view.clone());
            self.update_timeline(shared, now, is_timeline_due);
        }
        // A refresh normally follows an event. If the interval has held back the snapshot of the
        // latest event, schedule a refresh, so that the panels catch up even if no further event
        // arrives.
        let is_stale = shared
            .simulation()
            .is_some_and(|driver| driver.status().position.current != self.position.current);
        shared.refresh_at = if is_stale {
            self.snapshot_at + interval
        } else {
            f64::INFINITY
        };
        // A live cluster's next report causes a refresh soon enough.
        if let Some(due) = self.announce(shared, now).filter(|_| !is_live) {
            shared.refresh_at = shared.refresh_at.min(due);
        }
    }

    /// Tells screen readers what is new. Returns when to try again, if it is too early.
    fn announce(&mut self, shared: &Shared, now: f64) -> Option<f64> {
        let is_free_play = shared.live.is_none()
            && !shared.shows_ranges
            && shared.driver.lesson().is_none()
            && !shared.driver.has_decision();
        let headline = self.headline.as_deref().filter(|_| is_free_play);
        let advice = headline.and_then(|headline| headline.advice.as_ref());
        let line = narration::current_line(&self.lines, self.paused_at);
        let sentence = line.map(|line| line.text.as_str());
        let news = if shared.shows_ranges && shared.live.is_none() {
            News::of_text(sentence, self.ranges_headline.clone())
        } else {
            News::new(sentence, headline, advice.filter(|_| !self.is_figure))
        };
        self.announcer.update(news, now)
    }

    /// Highlights the newest step of a simulation, and gives the user time to read what is new.
    fn guide_reader(&mut self, shared: &mut Shared, follows_user: bool) {
        if shared.live.is_some() {
            self.focus = Rc::default();
            return;
        }
        let newest = narration::newest_step(&self.lines).filter(|(row, step)| {
            let row = &self.lines[*row];
            let is_fresh = self.snapshot.view.now < step.time + FOCUS_DURATION;
            // A late step of a closed row is not on screen.
            row.is_running
                || self.paused_at == Some(step.position)
                || row.position == step.position && is_fresh
        });
        self.focus = Rc::new(newest.map_or_default(|(_, step)| step.focus.clone()));
        let screen = if shared.shows_ranges {
            self.ranges_headline = ranges::situation(&shared.sharded().scene(), true);
            Screen::of_text(self.ranges_headline.clone().into(), &self.lines)
        } else {
            Screen::of(self.headline.as_deref(), &self.lines)
        };
        let playback = shared.playback_mut();
        playback.show(screen);
        if follows_user || self.is_figure {
            playback.end_wait();
        }
    }

    /// Returns whether a real cluster's present state has changed.
    fn update_journal(&mut self, shared: &Shared) -> bool {
        let Some(live) = &shared.live else {
            return false;
        };
        let shown = self.present.as_mut().unwrap_or(&mut self.view);
        self.journal_end = if live.is_following() {
            shown.now
        } else {
            live.latest_time()
        };
        let old = std::mem::replace(
            &mut self.journal,
            live.journal(&self.replicas, self.journal_end),
        );
        self.journal.at(shown.now).1.apply(Rc::make_mut(shown));
        old.at(u64::MAX).1 != self.journal.at(u64::MAX).1
    }

    /// Rebuilds the timeline of whichever source is shown: a replay, a live cluster or the
    /// simulator. The last two are rebuilt only if `is_due`. If a live cluster's nodes go silent,
    /// its timeline is also rebuilt whenever the `age` of their last report changes.
    fn update_timeline(&mut self, shared: &mut Shared, now: f64, is_due: bool) {
        let replicas = &self.replicas;
        self.phases.take_if(|_| shared.live.is_none());
        if let Some(player) = &shared.replay {
            let (timeline, phases) = player.replay().timeline();
            shared.timeline_start = 0;
            shared.timeline_axis = Axis::linear(timeline.end_time);
            self.timeline = Rc::new(timeline);
            self.phases = Some(Rc::new(phases));
        } else if let Some(live) = shared
            .live
            .as_ref()
            .filter(|live| is_due || live.age() != self.live_timeline.age)
        {
            self.timeline_at = now;
            self.live_timeline = Rc::new(live.timeline_data(replicas, self.journal_end));
            self.phases = Some(Rc::new(periods::ReplayPhases {
                periods: self.live_timeline.overview.periods.clone(),
                bracket: None,
            }));
            self.timeline = Rc::new(self.live_timeline.timeline());
            shared.timeline_start = self.live_timeline.overview.from;
            shared.timeline_axis = Axis::linear(self.timeline.end_time);
            shared.request_redraw();
        } else if let Some(driver) = shared.simulation().filter(|_| is_due) {
            self.timeline_at = now;
            let mut timeline = driver.timeline();
            let end_of_run = u64::MAX;
            timeline
                .marks
                .extend(driver.requests(end_of_run, MAX_TIMELINE_REQUESTS));
            hide_scripted_messages(shared, &mut timeline.marks);
            timeline.marks.sort_by_key(|mark| mark.position);
            let mut timeline = replicas.timeline(timeline);
            narration::join_link_markers(&mut timeline.marks);
            if let Some(run) = driver.narration_source(false) {
                narration::name_messages(&mut timeline.marks, &run.observations);
            }
            self.timeline = Rc::new(timeline);
            self.branches = Rc::new(driver.branches());
            shared.timeline_start = 0;
            shared.timeline_axis = if shared.driver.has_decision() {
                Axis::linear(self.timeline.end_time)
            } else {
                Axis::simulated(&self.timeline, shared.shows_ranges)
            };
            shared.request_redraw();
        }
    }

    /// Takes a complete snapshot, and updates the headline and the narration.
    fn take_snapshot(&mut self, shared: &Shared, now: f64) {
        let cluster = shared.cluster();
        let replicas = &self.replicas;
        self.snapshot_at = now;
        self.snapshot = Snapshot {
            view: replicas.view(Rc::new(cluster.full_view())),
            events: Rc::new(replicas.events(cluster.listed_events())),
            faults: Rc::new(cluster.recent_faults(MAX_LISTED_ACTIONS, replicas)),
        };
        let mut actions = self.snapshot.faults.to_vec();
        if shared.live.is_some() && shared.replay.is_none() {
            self.journal
                .at(self.view.now)
                .1
                .apply(Rc::make_mut(&mut self.snapshot.view));
            // The journal has the faults.
            actions.clear();
        }
        let mut simulation = None;
        // Only the simulator also knows the client requests and what no node traces.
        if let Some(driver) = shared.simulation() {
            self.position = driver.status().position;
            self.hash = debug_api::hex(driver.hash()).into();
            let current_event = self.position.current;
            actions.extend(replicas.marks(driver.requests(current_event, MAX_LISTED_ACTIONS)));
            let lesson = shared.driver.lesson();
            let is_challenge = lesson.is_some_and(|lesson| lesson.challenge.is_some());
            simulation = driver.narration_source(!is_challenge);
            if let Some(run) = &simulation {
                let faults = Rc::make_mut(&mut self.snapshot.faults).as_mut_slice();
                narration::name_messages(faults, &run.observations);
            }
            hide_scripted_messages(shared, &mut actions);
        }
        let sources = Sources {
            is_sampled: shared.live.is_some() && shared.replay.is_none(),
            view: &self.snapshot.view,
            events: &self.snapshot.events,
            actions: &actions,
            simulation,
            is_notable: &|event| cluster.is_notable(event),
            position_at: &|time| Cluster::position_at(cluster, time),
        };
        let (foresight, tried) = match sources.simulation {
            Some(_) => (
                Foresight::of(shared.driver.history().world()),
                Tried::of(&actions),
            ),
            // Faults are not suggested for a real cluster.
            None => (
                Foresight::Safety,
                Tried {
                    crash: true,
                    partition: true,
                },
            ),
        };
        self.headline = Some(Rc::new(Headline::of(&sources, foresight, tried)));
        let mut lines = match shared
            .driver
            .story()
            .filter(|_| sources.simulation.is_some())
        {
            Some(story) => story.lines(&sources, self.position.current),
            None => narration::narrate(&sources),
        };
        if sources.simulation.is_some() {
            hide_scripted_start(shared, &actions, &mut lines);
        }
        self.takeover = None;
        if let Some(live) = shared.live.as_ref().filter(|_| shared.replay.is_none()) {
            self.takeover = live.poll_takeover(&self.snapshot.view);
            lines = live.feed(lines, &self.journal, replicas, self.view.now);
        }
        let lines = shared.with_range_lines(lines);
        self.paused_at =
            (shared.live.is_none() && !cluster.is_running()).then_some(self.position.current);
        if lines != *self.lines {
            self.lines = Rc::new(lines);
        }
    }
}

/// Removes the actions that deliver, drop, hold or release one message during a lesson. Its script
/// uses them to reach a state, and they would distract the reader.
fn hide_scripted_messages(shared: &Shared, actions: &mut Vec<TimelineMarker>) {
    use raftwerk_sim::Action::{Deliver, Drop, Hold, Release};
    if shared.driver.lesson().is_some() || shared.driver.has_decision() {
        actions.retain(|action| {
            !matches!(
                action.action,
                Some(Deliver(_) | Drop(_) | Hold(_) | Release(_))
            )
        });
    }
}

/// A challenge's set-up could give its answer away, so its feed begins when the reader takes over.
/// The first lesson's script elects a leader before the reader knows of elections, so its feed
/// begins with the next action.
fn hide_scripted_start(shared: &Shared, actions: &[TimelineMarker], lines: &mut Vec<Line>) {
    let Some(lesson) = shared.driver.lesson() else {
        return;
    };
    if let Some(challenge) = lesson.challenge {
        lines.retain(|line| line.position > challenge.start);
    } else if lesson.id == lessons::BEFORE_ELECTIONS {
        let later = actions.iter().filter(|action| {
            action.time > 0 || !matches!(action.action, Some(raftwerk_sim::Action::TimeOut(_)))
        });
        let start = later.map(|action| action.position).min();
        lines.retain(|line| start.is_some_and(|start| line.position >= start));
    }
}

/// Whether two views have the same node conditions, roles and cut links.
fn same_roles(left: &ClusterView, right: &ClusterView) -> bool {
    let role = |card: &NodeCard| (card.condition, card.view.as_ref().map(|node| node.role));
    left.cuts == right.cuts && left.nodes.iter().map(role).eq(right.nodes.iter().map(role))
}

/// Whether two views have the same terms, log ends, commit indexes and waiting clients.
fn same_progress(left: &ClusterView, right: &ClusterView) -> bool {
    let log = |card: &NodeCard| {
        card.view
            .as_ref()
            .map(|node| (node.term, node.commit, node.log.last, node.log.last_term))
    };
    let is_waiting = |client: &ClientView| client.current.is_some();
    left.nodes.iter().map(log).eq(right.nodes.iter().map(log))
        && left
            .clients
            .iter()
            .map(is_waiting)
            .eq(right.clients.iter().map(is_waiting))
}

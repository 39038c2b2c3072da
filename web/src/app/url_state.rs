//! Keeps the URL in sync with the current view, so that it is a shareable link. Only a signed-in user's
//! keys are left out (`private`).
//!
//! The fragment after `#run=` holds the whole run and its position ([`Recording`]), and is never sent to a
//! server. The query holds the mode, a live cluster's time, the node layout, the selection and the display
//! mode. Unknown parameters are preserved. Short forms are also accepted: `?nodes=5&seed=4f2a&clients=2`
//! and `?lesson=figure-8`.

mod private;
mod selection;

pub use private::PrivateLocations;
pub use selection::is_known;

use crate::app::display_mode;
use crate::app::settings::{MAX_CLIENTS, VOTERS, parse_seed};
use crate::base::browser::real_now;
use crate::base::text::{UserError, t};
use crate::model::action::{Mode, Selection};
use crate::model::page::{DataLocation, DisplayMode, Page};
use crate::model::setup::{DEFAULT_CLIENTS, DEFAULT_NODES, default_setup};
use crate::model::{answers, broken_rules, lessons};
use crate::source::host::Host;
use crate::source::live::endpoint;
use crate::source::ranges::link::{self, Link};
use crate::source::ranges::script::lesson_named;
use crate::source::ranges::start::Preset;
use crate::stage::layout::Layout;
use gloo_events::EventListener;
use raftwerk_sim::{MAX_NODES, Recording, Setup, URL_FRAGMENT};
use serde::{Deserialize, Serialize};
use wasm_bindgen::JsValue;
use web_sys::{Location, UrlSearchParams};
use yew::Callback;

/// The longest run token in a URL. All browsers accept this length.
const MAX_TOKEN_LEN: usize = 60_000;
/// The seed of a link such as `?nodes=3`, which sets up a run but names no seed. Released links
/// depend on it.
const IMPLIED_SEED: u64 = 0x4f2a;
/// The query parameters that this module owns. Those that set up a run, such as `nodes` and `seed`,
/// are read but never written, because a written URL has the whole run in its fragment.
const PARAMETERS: &[&str] = &[
    "story",
    "lessons",
    "challenges",
    "be",
    "break",
    "mode",
    "time",
    // Custom node positions.
    "at",
    "select",
    "nodes",
    "seed",
    "clients",
    // The number of acknowledged fsyncs that a faulty disk loses in a crash.
    "lies",
    "autopilot",
    "lesson",
    "caption",
    "glossary",
    "ranges",
    "group",
    "data",
    "key",
    "search",
    "metrics",
    "check",
];
/// The minimum time between URL updates. Browsers reject more than 100 updates in 30 seconds.
pub const MIN_UPDATE_INTERVAL_MS: u32 = 400;

/// The view that a link describes.
#[derive(Clone, Debug, PartialEq)]
pub struct UrlState {
    pub page: Page,
    pub mode: Mode,
    /// The playground's run. `None` keeps the current run.
    pub run: Option<RunSource>,
    /// The time of a live cluster, in Unix milliseconds. `None` means now.
    pub time: Option<u64>,
    /// Custom node positions.
    pub layout: Layout,
    pub selection: Selection,
    /// Set if the Ranges view is open. Live mode ignores the link's run.
    pub ranges: Option<Link>,
    /// The range whose Raft group is shown, or `None` for the main group. In the playground, the
    /// name is followed by each replica's node, as in `carts.1.2.3`.
    pub group: Option<String>,
    /// The location on a live cluster's Data tab, if that tab is open.
    pub data: Option<DataLocation>,
    /// The search text on that tab.
    pub search: String,
    /// Whether the Metrics tab of a live cluster is open.
    pub metrics: bool,
}

/// Where the playground's run comes from.
#[derive(Clone, Debug, PartialEq)]
pub enum RunSource {
    /// A new run.
    New(Box<Setup>),
    /// A lesson, by ID, and the text key of the caption to open it at.
    Lesson(String, Option<String>),
    /// A round or a question of "Be a node", by name.
    Decision(String),
    /// A recorded run at its saved position.
    Recorded(Box<Recording>),
    /// The recording that `raftwerk check --open` serves.
    Check,
    /// The link is invalid for this reason, so the default run is shown.
    InvalidLink(String),
    /// The link names an unknown lesson or rule. Only this message is shown.
    Unknown(&'static str),
}

impl UrlState {
    /// Parses the current URL. Missing or invalid values take their defaults.
    #[must_use]
    pub fn read() -> UrlState {
        let location = web_sys::window().map(|window| window.location());
        let component = |read: fn(&Location) -> Result<String, JsValue>| {
            let text = location.as_ref().and_then(|location| read(location).ok());
            text.unwrap_or_default()
        };
        let query = component(Location::search);
        let hash = component(Location::hash);
        let params = UrlSearchParams::new_with_str(&query).ok();
        let get = |name: &str| params.as_ref().and_then(|params| params.get(name));
        // The fragment may hold a recorded run of one Raft group, or of the sharded cluster.
        let recorded = hash
            .strip_prefix(URL_FRAGMENT)
            .map(|token| Recording::from_token(token).map_err(UserError::new));
        // A URL without parameters opens Live if a single node serves the page. The demo cluster of
        // `raftwerk play` opens Live only if the URL requests a display mode, such as presentation.
        let has_no_parameters =
            recorded.is_none() && !PARAMETERS.iter().any(|name| get(name).is_some());
        let has_display_mode = get(display_mode::PARAMETER).is_some();
        let defaults_to_live = has_no_parameters
            && (Host::is_node() || has_display_mode && Host::current() == Host::Cluster);
        // `?break=RULE` opens the scenario that disables this Raft rule, which plays like a lesson.
        let rule = get("break").filter(|rule| broken_rules::scenario_for(rule).is_some());
        let mut lesson = get("lesson").or(rule);
        // A lesson about ranges opens in the Ranges view, so it leaves `lesson` empty.
        let ranges_lesson = lesson.take_if(|id| lesson_named(id).is_some());
        let sharded_run = hash.strip_prefix(link::URL_FRAGMENT).map(Link::from_token);
        // A corrupt link to a sharded run is reported in the same way as any other corrupt link.
        let sharded_error = sharded_run.clone().and_then(Result::err).map(Err);
        // Choose the playground's run. A recording in the fragment takes precedence over a lesson.
        let run = match (recorded.or(sharded_error), lesson) {
            // `raftwerk check --open` opens the page with `?check`.
            _ if get("check").is_some() => RunSource::Check,
            (Some(Ok(recording)), _) => RunSource::Recorded(Box::new(recording)),
            (Some(Err(err)), _) => RunSource::InvalidLink(err.to_string()),
            (None, _) if let Some(name) = get("be") => RunSource::Decision(name),
            (None, Some(id)) if lessons::find(&id).is_ok() => RunSource::Lesson(id, get("caption")),
            (None, Some(_)) => RunSource::Unknown(t!("app.unknown-lesson")),
            // `?break=ID` with a known rule would have set `lesson`, so this ID is unknown.
            (None, None)
                if ranges_lesson.is_none() && get("break").is_some_and(|id| !id.is_empty()) =>
            {
                RunSource::Unknown(t!("app.unknown-rule"))
            }
            (None, None) => RunSource::New(Box::new(setup(get))),
        };
        let is_decision = matches!(run, RunSource::Decision(_));
        let live = !is_decision && get("mode").map_or(defaults_to_live, |mode| mode == "live");
        // The Ranges view shows the run in the fragment, or else starts a new run. The value of
        // `?ranges=` is a lesson ID, or empty for a run without a lesson.
        let new_sharded_run = ranges_lesson.or(get("ranges")).map(|lesson| {
            let mut link = Link::start(&lesson);
            if get(display_mode::PARAMETER).is_some_and(|view| view == "embed") {
                link.preset = Preset::FiveNodes;
            }
            link
        });
        let ranges = sharded_run
            .and_then(Result::ok)
            .or(new_sharded_run)
            .filter(|_| !is_decision);
        let is_ranges_lesson = ranges.as_ref().is_some_and(|link| link.in_lesson);
        // A lesson opens on the simplified page, and any other run in the full workspace. An
        // explicit `?mode=` always selects the workspace.
        let page = match &run {
            RunSource::Decision(_) => Page::Decision,
            _ if is_ranges_lesson && get("mode").is_none() => Page::Guided,
            _ if live || ranges.is_some() || get("mode").is_some() => Page::Workspace,
            RunSource::Lesson(..) => Page::Guided,
            RunSource::Recorded(recording) => Page::of(recording),
            RunSource::InvalidLink(_) => Page::Workspace,
            _ if has_display_mode => Page::Workspace,
            // An unknown lesson or rule falls back to the page that lists the lessons or rules.
            _ if get("lessons").or(get("lesson")).is_some() => Page::Lessons,
            _ if let Some(id) = get("glossary") => Page::Glossary(answers::find(&id)),
            _ if get("challenges").is_some() => Page::Challenges,
            _ if get("break").is_some() => Page::Rules,
            _ if has_no_parameters || get("story").is_some() => Page::Story,
            _ => Page::Workspace,
        };
        // A text page needs no run. `Unknown` is kept anyway, because it carries an error message.
        // Ranges hides the playground's run, and replaces it only if the link sets up another.
        let keeps_run = ranges.is_some() && run == RunSource::New(Box::new(default_setup()));
        let starts_run = page.has_run() && !keeps_run || matches!(run, RunSource::Unknown(_));
        UrlState {
            page,
            mode: if live { Mode::Live } else { Mode::Playground },
            run: (!live && starts_run).then_some(run),
            ranges,
            group: get("group").filter(|_| !is_decision),
            data: DataLocation::read(get("data"), get("key")).filter(|_| live),
            search: get("search").unwrap_or_default(),
            metrics: live && get("metrics").is_some(),
            time: get("time").and_then(|time| time.parse().ok()),
            layout: Layout::parse(&get("at").unwrap_or_default()),
            selection: selection::parse(&get("select").unwrap_or_default()),
        }
    }

    /// Like [`UrlState::to_url`], but at the node in use, because the page's own may be down.
    #[must_use]
    pub fn to_link(&self) -> (String, bool) {
        let (mut url, fits) = self.to_url(DisplayMode::Normal);
        if let Some(page) = endpoint::console_url() {
            url.replace_range(..url.find(['?', '#']).unwrap_or(url.len()), &page);
        }
        (url, fits)
    }

    /// Returns the URL of this state, and whether the run fits in it. An oversized run is left out.
    #[must_use]
    pub fn to_url(&self, display: DisplayMode) -> (String, bool) {
        let location = web_sys::window().map(|window| window.location());
        let query = location
            .as_ref()
            .and_then(|location| location.search().ok());
        let base = location
            .and_then(|location| Some(location.origin().ok()? + &location.pathname().ok()?));
        let mut url = base.unwrap_or_default();
        let token = match &self.run {
            Some(RunSource::Recorded(recording)) => Some(recording.to_token()),
            _ => None,
        };
        let fits = token
            .as_ref()
            .is_none_or(|token| token.len() <= MAX_TOKEN_LEN);
        // Replace the parameters that this module owns, and keep any others.
        if let Ok(params) = UrlSearchParams::new_with_str(&query.unwrap_or_default()) {
            PARAMETERS.iter().for_each(|name| params.delete(name));
            match (self.page, self.mode) {
                (_, Mode::Live) => params.set("mode", "live"),
                // On a node's own UI, a URL without parameters opens Live, so the story needs one.
                (Page::Story, _) if Host::is_node() => params.set("story", ""),
                (Page::Story | Page::Decision, _) => {}
                (Page::Lessons, _) => params.set("lessons", ""),
                (Page::Challenges, _) => params.set("challenges", ""),
                (Page::Glossary(target), _) => {
                    params.set("glossary", target.map_or("", |answer| &answer.id))
                }
                (Page::Rules, _) => params.set("break", ""),
                // A lesson's run in the fragment opens the lesson page by itself. If the run is too
                // long for the fragment, the URL opens the playground instead.
                (Page::Guided, _) if fits => {}
                (Page::Guided | Page::Workspace, _) => params.set("mode", "playground"),
            }
            if let Some(RunSource::Decision(name)) = &self.run {
                params.set("be", name);
            }
            // Name the disabled rule, if the run is one of the "Break a rule" scenarios.
            if let Some(RunSource::Recorded(recording)) = &self.run
                && let Some(saved) = &recording.lesson
                && broken_rules::scenario_for(&saved.lesson).is_some()
            {
                params.set("break", &saved.lesson);
            }
            if let Some(time) = self.time {
                params.set("time", &time.to_string());
            }
            let lesson = self.ranges.as_ref().map(|link| link.lesson().to_string());
            for (name, value) in [("ranges", &lesson), ("group", &self.group)] {
                if let Some(value) = value {
                    params.set(name, value);
                }
            }
            if self.metrics {
                params.set("metrics", "");
            }
            if let Some(DataLocation { prefix, key }) = &self.data {
                params.set("data", prefix);
                if !self.search.is_empty() {
                    params.set("search", &self.search);
                }
                key.iter().for_each(|key| params.set("key", key));
            }
            if self.page.has_run() && !self.layout.is_ring() {
                params.set("at", &self.layout.to_text());
            }
            if let Some(selected) =
                selection::encode(self.selection).filter(|_| self.page.has_run())
            {
                params.set("select", &selected);
            }
            match display.parameter_value() {
                Some(value) => params.set(display_mode::PARAMETER, value),
                None => params.delete(display_mode::PARAMETER),
            }
            let query = String::from(params.to_string()).replace("%2F", "/");
            if !query.is_empty() {
                // `?lessons=` and `?lessons` mean the same.
                url += &format!("?{}", query.trim_end_matches('='));
            }
        }
        if let Some(token) = token.filter(|_| fits) {
            url = url + URL_FRAGMENT + &token;
        }
        if let Some(token) = self.ranges.as_ref().and_then(Link::to_token) {
            url = url + link::URL_FRAGMENT + &token;
        }
        (url, fits)
    }
}

/// Builds a run's setup from query parameters.
fn setup(get: impl Fn(&str) -> Option<String>) -> Setup {
    // A link with any of these parameters has the production rules, so that links from earlier
    // releases show the same run.
    if ["nodes", "seed", "clients", "lies", "autopilot"]
        .iter()
        .all(|name| get(name).is_none())
    {
        return default_setup();
    }
    let number = |name: &str| get(name).and_then(|text| text.parse::<u64>().ok());
    let nodes = number("nodes").unwrap_or(DEFAULT_NODES).clamp(1, MAX_NODES);
    let seed = get("seed").and_then(|text| parse_seed(&text));
    let mut setup = Setup::playground(nodes, seed.unwrap_or(IMPLIED_SEED));
    setup.clients = number("clients")
        .unwrap_or(DEFAULT_CLIENTS)
        .clamp(1, MAX_CLIENTS);
    // `lies` is the number of acknowledged fsyncs that a faulty disk loses in a crash.
    setup.disk.volatile_syncs = number("lies").map_or(0, |count| count.min(64) as u32);
    setup.with_autopilot(number("autopilot").filter(|voters| VOTERS.contains(voters)))
}

/// What a browser history entry holds besides its URL. It survives a reload, but is not shared.
#[derive(Default, PartialEq, Serialize, Deserialize)]
pub struct EntryState {
    pub playing: bool,
    /// The ID in [`PrivateLocations`] of the names that the URL omits.
    pub location: Option<u64>,
    /// Whether the run is someone else's work on a lesson or a challenge.
    pub is_borrowed: bool,
    /// The token of the playground's own run, unless the URL has it.
    pub run: Option<String>,
    /// The token of the sharded run, if there is one and the URL does not have it.
    pub ranges: Option<String>,
}

impl EntryState {
    /// The state in which the current entry was left. `None` for a new entry.
    #[must_use]
    pub fn read() -> Option<EntryState> {
        let history = web_sys::window()?.history().ok()?;
        serde_json::from_str(&history.state().ok()?.as_string()?).ok()
    }
}

/// Rate-limits writes to the browser's address bar and history.
#[derive(Default)]
pub struct AddressBar {
    url: String,
    state: EntryState,
    written_at: f64,
    starts_history_entry: bool,
}

impl AddressBar {
    /// Makes the next write push a history entry instead of replacing the current one.
    pub fn start_history_entry(&mut self) {
        self.starts_history_entry = true;
    }

    /// Whether a write is allowed now. A new history entry is never delayed, since the user may press Back.
    #[must_use]
    pub fn is_due(&self) -> bool {
        self.starts_history_entry
            || real_now() - self.written_at >= f64::from(MIN_UPDATE_INTERVAL_MS)
    }

    /// Sets the URL and the state of its history entry.
    pub fn write(&mut self, url: String, entry: EntryState) {
        self.written_at = real_now();
        if !self.starts_history_entry && (&self.url, &self.state) == (&url, &entry) {
            return;
        }
        let Some(history) = web_sys::window().and_then(|window| window.history().ok()) else {
            return;
        };
        let state = JsValue::from(serde_json::to_string(&entry).unwrap_or_default());
        let title = "";
        let written = if self.starts_history_entry {
            history.push_state_with_url(&state, title, Some(&url))
        } else {
            history.replace_state_with_url(&state, title, Some(&url))
        };
        // The browser rejects writes that come too often. Remember only a successful write, or the
        // next attempt with the same URL would be skipped as a duplicate.
        if written.is_ok() {
            self.url = url;
            self.state = entry;
            self.starts_history_entry = false;
        }
    }
}

/// Reports browser history navigation for the lifetime of the page.
pub fn watch(on_change: Callback<()>) {
    if let Some(window) = web_sys::window() {
        EventListener::new(&window, "popstate", move |_| on_change.emit(())).forget();
    }
}

#[test]
fn a_url_without_parameters_shows_the_default_run() {
    assert_eq!(setup(|_| None), default_setup());
}

#[test]
fn a_link_without_a_seed_keeps_its_released_run() {
    let setup = setup(|name| (name == "nodes").then(|| "3".to_string()));
    assert_eq!((setup.seed, setup.paper_log), (0x4f2a, false));
}

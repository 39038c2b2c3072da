//! The address of the page: a link to what is shown, always up to date.
//!
//! What follows `#run=` is the whole run and its moment ([`Recording`]); servers never get it. Before
//! it stand the mode, the moment of a live cluster, where nodes were put, what is selected, and for whom
//! the page is drawn. All other parameters are left as they are. Short addresses that people write are read too: `?nodes=5&seed=4f2a&clients=2`
//! and `?lesson=figure-8`.

mod selection;

pub use selection::is_known;

use crate::app::action::{Mode, Selection};
use crate::app::display_mode::{self, DisplayMode};
use crate::app::host::Host;
use crate::app::page::Page;
use crate::app::settings::{MAX_CLIENTS, VOTERS, parse_seed};
use crate::learn::lessons;
use crate::learn::rules;
use crate::live::data::DataLocation;
use crate::playground::driver::real_now;
use crate::ranges::{self, Link, lesson_named};
use crate::stage::layout::Layout;
use crate::text::t;
use raftwerk_sim::{MAX_NODES, Recording, Setup, URL_FRAGMENT};
use wasm_bindgen::prelude::Closure;
use wasm_bindgen::{JsCast, JsValue};
use web_sys::{Location, UrlSearchParams};
use yew::Callback;

/// The run that a page without parameters shows.
const FIRST_SEED: u64 = 0x4f2a;
/// Longest run in an address: every browser keeps it.
const MOST_LETTERS: usize = 60_000;
/// The parameters that belong to the state of the page. Those of the run are only read.
const PARAMETERS: &[&str] = &[
    "story",
    "lessons",
    "challenges",
    "break",
    "mode",
    "time",
    "at",
    "select",
    "nodes",
    "seed",
    "clients",
    "lies",
    "autopilot",
    "lesson",
    "ranges",
    "group",
    "data",
    "key",
    "metrics",
    "check",
];
/// The address changes at most this often (milliseconds): browsers refuse more than 100 changes in
/// half a minute.
pub const MIN_UPDATE_INTERVAL_MS: u32 = 400;

/// What a link shows.
#[derive(Clone, Debug, PartialEq)]
pub struct UrlState {
    /// Which page.
    pub page: Page,
    /// Playground or live.
    pub mode: Mode,
    /// What the playground shows; `None`: what it showed before.
    pub run: Option<RunSource>,
    /// The moment of a live cluster, in milliseconds since 1970; `None`: now.
    pub time: Option<u64>,
    /// Where nodes were put.
    pub layout: Layout,
    /// What is selected.
    pub selection: Selection,
    /// The screen of ranges is open, with this run unless the mode is Live.
    pub ranges: Option<Link>,
    /// The range that is on the stage; `None`: `main`. In the playground, its nodes follow its name.
    pub group: Option<String>,
    /// What the page Data of a live cluster shows, if that is open.
    pub data: Option<DataLocation>,
    /// Whether the Metrics tab of a live cluster is open.
    pub metrics: bool,
}

/// How a run begins.
#[derive(Clone, Debug, PartialEq)]
pub enum RunSource {
    /// From nothing.
    New(Box<Setup>),
    /// As a lesson, by its name.
    Lesson(String),
    /// Where it was left.
    Recorded(Box<Recording>),
    /// As the recording that `raftwerk check --open` serves.
    Check,
    /// As the page's first one, because the link is wrong; here is why.
    InvalidLink(String),
    /// Not at all, because the link names no lesson or rule; this is said.
    Unknown(&'static str),
}

impl UrlState {
    /// What the address asks for; what is missing or wrong takes its default.
    #[must_use]
    pub fn read() -> UrlState {
        let location = web_sys::window().map(|window| window.location());
        let part = |read: fn(&Location) -> Result<String, JsValue>| {
            let text = location.as_ref().and_then(|location| read(location).ok());
            text.unwrap_or_default()
        };
        let (query, hash) = (part(Location::search), part(Location::hash));
        let params = UrlSearchParams::new_with_str(&query).ok();
        let get = |name: &str| params.as_ref().and_then(|params| params.get(name));
        let recorded = hash
            .strip_prefix(URL_FRAGMENT)
            .map(|token| Recording::from_token(token).map_err(String::from));
        // A link to a lesson or a run means the playground, whatever serves the page.
        let plain = recorded.is_none() && !PARAMETERS.iter().any(|name| get(name).is_some());
        let has_view = get(display_mode::PARAMETER).is_some();
        let hosted = plain && (Host::is_node() || has_view && Host::current() == Host::Cluster);
        let rule = get("break").filter(|rule| rules::scenario_for(rule).is_some());
        let mut lesson = get("lesson").or(rule);
        let ranges = lesson.take_if(|id| lesson_named(id).is_some());
        let played = hash
            .strip_prefix(ranges::URL_FRAGMENT)
            .map(Link::from_token);
        let damaged = played.clone().and_then(Result::err).map(Err);
        let run = match (recorded.or(damaged), lesson) {
            _ if get("check").is_some() => RunSource::Check,
            (Some(Ok(recording)), _) => RunSource::Recorded(Box::new(recording)),
            (Some(Err(why)), _) => RunSource::InvalidLink(why),
            (None, Some(id)) if lessons::find(&id).is_ok() => RunSource::Lesson(id),
            (None, Some(_)) => RunSource::Unknown(t!("app.unknown-lesson")),
            (None, None) if ranges.is_none() && get("break").is_some_and(|id| !id.is_empty()) => {
                RunSource::Unknown(t!("app.unknown-rule"))
            }
            (None, None) => RunSource::New(Box::new(setup(get))),
        };
        let live = get("mode").map_or(hosted, |mode| mode == "live");
        let ranges = ranges.or(get("ranges")).map(|lesson| Link::start(&lesson));
        let ranges = played.and_then(Result::ok).or(ranges);
        let teaches = ranges.as_ref().is_some_and(|link| link.in_lesson);
        let page = match &run {
            _ if teaches && get("mode").is_none() => Page::Figure,
            _ if live || ranges.is_some() || get("mode").is_some() => Page::Workbench,
            RunSource::Lesson(_) => Page::Figure,
            RunSource::Recorded(recording) => Page::of(recording),
            RunSource::InvalidLink(_) => Page::Workbench,
            _ if has_view => Page::Workbench,
            _ if get("lessons").or(get("lesson")).is_some() => Page::Lessons,
            _ if get("challenges").is_some() => Page::Challenges,
            _ if get("break").is_some() => Page::Rules,
            _ if plain || get("story").is_some() => Page::Story,
            _ => Page::Workbench,
        };
        let begins = page.has_run() || matches!(run, RunSource::Unknown(_));
        UrlState {
            page,
            mode: if live { Mode::Live } else { Mode::Playground },
            run: (!live && begins).then_some(run),
            ranges,
            group: get("group"),
            data: DataLocation::read(get("data"), get("key")).filter(|_| live),
            metrics: live && get("metrics").is_some(),
            time: get("time").and_then(|time| time.parse().ok()),
            layout: Layout::parse(&get("at").unwrap_or_default()),
            selection: selection::parse(&get("select").unwrap_or_default()),
        }
    }

    /// The address of this place, drawn for these people, and whether it holds the run: a very long one
    /// has no place in it.
    #[must_use]
    pub fn to_url(&self, screen: DisplayMode) -> (String, bool) {
        let location = web_sys::window().map(|window| window.location());
        let query = location.as_ref().and_then(|l| l.search().ok());
        let base = location.and_then(|l| Some(l.origin().ok()? + &l.pathname().ok()?));
        let mut address = base.unwrap_or_default();
        let word = match &self.run {
            Some(RunSource::Recorded(recording)) => Some(recording.to_token()),
            _ => None,
        };
        let fits = word.as_ref().is_none_or(|word| word.len() <= MOST_LETTERS);
        if let Ok(params) = UrlSearchParams::new_with_str(&query.unwrap_or_default()) {
            PARAMETERS.iter().for_each(|name| params.delete(name));
            match (self.page, self.mode) {
                (_, Mode::Live) => params.set("mode", "live"),
                // Without a parameter, the page of a node shows its cluster.
                (Page::Story, _) if Host::is_node() => params.set("story", ""),
                (Page::Story, _) => {}
                (Page::Lessons, _) => params.set("lessons", ""),
                (Page::Challenges, _) => params.set("challenges", ""),
                (Page::Rules, _) => params.set("break", ""),
                (Page::Figure, _) if fits => {}
                (Page::Figure | Page::Workbench, _) => params.set("mode", "playground"),
            }
            if let Some(RunSource::Recorded(recording)) = &self.run
                && let Some(saved) = &recording.lesson
                && rules::scenario_for(&saved.lesson).is_some()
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
            match screen.parameter_value() {
                Some(word) => params.set(display_mode::PARAMETER, word),
                None => params.delete(display_mode::PARAMETER),
            }
            let query = String::from(params.to_string()).replace("%2F", "/");
            if !query.is_empty() {
                // `?lessons=` and `?lessons` mean the same.
                address += &format!("?{}", query.trim_end_matches('='));
            }
        }
        if let Some(word) = word.filter(|_| fits) {
            address = address + URL_FRAGMENT + &word;
        }
        if let Some(word) = self.ranges.as_ref().and_then(Link::to_token) {
            address = address + ranges::URL_FRAGMENT + &word;
        }
        (address, fits)
    }
}

/// The run that is asked for by parameters.
fn setup(get: impl Fn(&str) -> Option<String>) -> Setup {
    let number = |name: &str| get(name).and_then(|text| text.parse::<u64>().ok());
    let nodes = number("nodes").unwrap_or(5).clamp(1, MAX_NODES);
    let seed = get("seed").and_then(|text| parse_seed(&text));
    let mut setup = Setup::playground(nodes, seed.unwrap_or(FIRST_SEED));
    setup.clients = number("clients").unwrap_or(2).clamp(1, MAX_CLIENTS);
    setup.disk.volatile_syncs = number("lies").map_or(0, |lies| lies.min(64) as u32);
    // Released links that describe a run have always used the production rules.
    if ["nodes", "seed", "clients", "lies", "autopilot"]
        .iter()
        .all(|name| get(name).is_none())
    {
        setup = setup.with_paper_rules();
    }
    setup.with_autopilot(number("autopilot").filter(|wanted| VOTERS.contains(wanted)))
}

/// The run that a page without parameters shows.
#[must_use]
pub fn default_setup() -> Setup {
    setup(|_| None)
}

/// The address as it was last written.
#[derive(Default)]
pub struct AddressBar {
    address: String,
    playing: bool,
    at: f64,
    starts_history_entry: bool,
}

impl AddressBar {
    /// What comes next is another place: *Back* leads to the present one.
    pub fn start_history_entry(&mut self) {
        self.starts_history_entry = true;
    }

    /// Whether the address may change again. Another place is written at once, for *Back* may follow.
    #[must_use]
    pub fn is_due(&self) -> bool {
        self.starts_history_entry || real_now() - self.at >= f64::from(MIN_UPDATE_INTERVAL_MS)
    }

    /// Changes the address. Whether time runs is not part of a link, but it goes on after a reload.
    pub fn write(&mut self, address: String, playing: bool) {
        self.at = real_now();
        if !self.starts_history_entry && (&self.address, self.playing) == (&address, playing) {
            return;
        }
        let Some(history) = web_sys::window().and_then(|window| window.history().ok()) else {
            return;
        };
        let (state, title) = (JsValue::from_bool(playing), "");
        let written = if self.starts_history_entry {
            history.push_state_with_url(&state, title, Some(&address))
        } else {
            history.replace_state_with_url(&state, title, Some(&address))
        };
        // What a browser refuses now it accepts a little later.
        if written.is_ok() {
            (self.address, self.playing, self.starts_history_entry) = (address, playing, false);
        }
    }
}

/// Reports that the page is at another address, as long as it lives.
pub fn watch(arrived: Callback<()>) {
    let on = Closure::<dyn Fn()>::new(move || arrived.emit(())).into_js_value();
    if let Some(window) = web_sys::window() {
        let _ = window.add_event_listener_with_callback("popstate", on.unchecked_ref());
    }
}

/// Whether time ran when this place was left; `None`: it is shown for the first time.
#[must_use]
pub fn was_playing() -> Option<bool> {
    let history = web_sys::window()?.history().ok()?;
    history.state().ok()?.as_bool()
}

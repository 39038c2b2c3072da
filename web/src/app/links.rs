//! What is shown, as links, files and the address hold it; and going there.
//!
//! The address follows by itself. Whatever begins another run calls [`App::before_run_change`] first, so that
//! *Back* leads to this one as it was left.

use super::overlays::Toast;
use super::{App, Msg, Tab};
use crate::app::action::{Action, Mode, Selection};
use crate::app::cluster::Cluster;
use crate::app::display_mode::DisplayMode;
use crate::app::files::{self, OpenResult, OpenedFile};
use crate::app::host::Host;
use crate::app::page::Page;
use crate::app::share::{self, Share};
use crate::app::url_state::{self, RunSource, UrlState};
use crate::export::save;
use crate::learn::lessons;
use crate::live::replay::{AtEnd, Replay};
use crate::live::{Live, SeekOutcome};
use crate::ranges::Link;
use crate::ranges::replicas::Replicas;
use crate::text::t;
use raftwerk_wire::recording::ClusterRecording;
use std::rc::Rc;
use yew::prelude::*;

impl App {
    /// What is shown.
    fn place(&self) -> UrlState {
        let shared = self.shared.borrow();
        let recording = || RunSource::Recorded(Box::new(shared.driver.recording()));
        UrlState {
            page: self.router.page,
            mode: self.mode(),
            run: (self.router.page.has_run() && self.caps().replay && !self.router.ranges)
                .then(recording),
            time: shared.cluster().link_time(),
            layout: (*self.stage.layout).clone(),
            // A link with a selection opens the inspector.
            selection: match (self.panels.tab, self.stage.selection) {
                (Tab::Feed, _) => Selection::Nothing,
                (_, selection) => selection,
            },
            ranges: self.router.ranges.then(|| match shared.live {
                Some(_) => Link::start(""),
                None => shared.sharded().link(),
            }),
            group: match &shared.live {
                Some(live) => live.range(),
                None => shared
                    .driver
                    .replicas
                    .to_text()
                    .filter(|_| self.router.page.has_run() && !self.router.ranges),
            },
            metrics: self.console.metrics,
            data: self
                .console
                .data
                .then(|| self.console.data_location.clone()),
        }
    }

    /// Writes the address anew if something may have changed and it is time. Returns whether there is
    /// something to say.
    pub(super) fn sync_url(&mut self, ctx: &Context<Self>) -> bool {
        self.router.is_url_stale && self.router.address_bar.is_due() && self.write(ctx)
    }

    fn write(&mut self, ctx: &Context<Self>) -> bool {
        self.router.is_url_stale = false;
        self.remember();
        // No link leads to a file, but a static site's Live page is its example replay.
        if self.is_recorded() && !self.replays.is_site_example || self.router.loading {
            return false;
        }
        let (address, fits) = self.place().to_url(self.router.display_mode);
        self.router.address_bar.write(address, self.playing());
        let news = self.router.fits_in_url && !fits;
        if news {
            self.show_toast(ctx, t!("app.too-long").to_string(), None);
        }
        self.router.fits_in_url = fits;
        news
    }

    /// Another run, or another source, is about to be shown.
    pub(super) fn before_run_change(&mut self, ctx: &Context<Self>) {
        self.write(ctx);
        // *Back* belongs to the page around an article.
        if self.router.display_mode != DisplayMode::Embed {
            self.router.address_bar.start_history_entry();
            self.router.is_url_stale = true;
        }
    }

    /// Shows a place. `plays`: whether time runs there, if that is known.
    pub(super) fn open_url_state(
        &mut self,
        ctx: &Context<Self>,
        place: UrlState,
        plays: Option<bool>,
    ) {
        self.router.loading = place.run == Some(RunSource::Check);
        if self.router.loading {
            files::fetch("recording.json", self.callbacks.file.clone());
        }
        self.show_page(ctx, place.page);
        self.stage.layout = Rc::new(place.layout);
        let mut said = place.run.and_then(|run| self.begin_at(run));
        self.stage.names = Rc::new(self.shared.borrow().driver.names());
        if let Some(plays) = plays.filter(|_| place.page.has_run()) {
            self.shared.borrow_mut().driver.play(plays);
        }
        self.set_mode(ctx, place.mode);
        if let Some(text) = place.group.as_ref().filter(|_| self.caps().replay) {
            let driver = &mut self.shared.borrow_mut().driver;
            let count = driver.history().world().setup().nodes;
            driver.replicas = Replicas::parse(text, count).unwrap_or_default();
        }
        self.observe(ctx, place.group);
        self.console.data = place
            .data
            .map(|spot| self.console.data_location = spot)
            .is_some();
        self.console.metrics = place.metrics && !self.console.data;
        self.router.ranges = place.ranges.is_some();
        if let Some(link) = &place.ranges {
            said = said.or(self.open_ranges(link, plays));
        }
        let arrival = place
            .time
            .map(|time| self.shared.borrow().cluster().seek_link_time(time));
        let missing = match arrival {
            Some(SeekOutcome::Failed(why)) => Some(why.to_string()),
            _ => None,
        };
        // It stays until it is closed: if the failed check looks at the whole run, nothing else on the
        // page reports it.
        self.overlays.toast = said.or(missing).map(Toast::sticky);
        self.after_seek();
        let known = self.caps().reported || url_state::is_known(place.selection, &self.feed.view);
        if known && place.selection != Selection::Nothing {
            self.panels.tab = Tab::Inspect;
        }
        self.select(if known {
            place.selection
        } else {
            Selection::default()
        });
        self.remember();
        self.after_seek();
    }

    /// Shows a run. Returns what there is to say about it.
    fn begin_at(&mut self, start: RunSource) -> Option<String> {
        let driver = &mut self.shared.borrow_mut().driver;
        match start {
            RunSource::New(setup) => {
                let is_default = *setup == url_state::default_setup();
                driver.restart(*setup);
                if is_default {
                    driver.skip_first_election();
                }
            }
            RunSource::Lesson(id) => {
                let begun = lessons::find(&id).and_then(|file| driver.begin_lesson(file));
                return begun.err();
            }
            RunSource::Recorded(recording) => return driver.open(&recording),
            RunSource::Check => driver.play(false),
            RunSource::Unknown(why) => return Some(why.to_string()),
            RunSource::InvalidLink(why) => {
                driver.restart(url_state::default_setup());
                return Some(t!("app.new-run-instead", why));
            }
        }
        None
    }

    /// Downloads the simulated run.
    pub(super) fn save(&self) -> Result<(), String> {
        let shared = self.shared.borrow();
        let (name, text) = if self.router.ranges {
            ("ranges".to_string(), shared.sharded().link().to_file())
        } else {
            let run = shared.driver.recording();
            (format!("{:x}", run.setup.seed), run.to_file())
        };
        save::text(&format!("raftwerk-{name}.json"), "application/json", &text)
    }

    /// Shows the run in a file. An invalid file changes nothing.
    pub(super) fn open(&mut self, ctx: &Context<Self>, read: OpenResult) {
        self.replays.is_site_example = self.router.loading && self.host == Host::Site;
        self.router.loading = false;
        let (page, run, ranges) = match read {
            Err(why) => return self.show_toast(ctx, why, None),
            Ok(OpenedFile::LiveHistory(past)) => return self.show_recording(ctx, *past),
            Ok(OpenedFile::Ranges(link)) if link.in_lesson => (Page::Figure, None, Some(*link)),
            Ok(OpenedFile::Ranges(link)) => (Page::Workbench, None, Some(*link)),
            Ok(OpenedFile::Run(recording)) => {
                // A rule that is broken on the workbench stays there; its repair stays in the figure.
                let page = if self.router.page.has_run() {
                    self.router.page
                } else {
                    Page::of(&recording)
                };
                (page, Some(RunSource::Recorded(recording)), None)
            }
        };
        self.before_run_change(ctx);
        let place = UrlState {
            page,
            mode: Mode::Playground,
            run,
            time: None,
            layout: Default::default(),
            selection: Selection::Nothing,
            ranges,
            group: None,
            data: None,
            metrics: false,
        };
        self.open_url_state(ctx, place, None);
    }

    /// Shows a recording of a live cluster, also where there is none.
    fn show_recording(&mut self, ctx: &Context<Self>, past: ClusterRecording) {
        let replay = match past.replay.map(|_| Replay::new(past.clone())).transpose() {
            Ok(replay) => replay,
            Err(err) => return self.show_toast(ctx, err.to_string(), None),
        };
        self.show_page(ctx, Page::Workbench);
        self.router.ranges = false;
        let news = ctx.link().callback(|()| Msg::LiveStatusChanged);
        self.attach(ctx, Some(Live::open(past, news)));
        if let Some(replay) = replay {
            self.show_replay(Rc::new(replay), AtEnd::Pause);
        }
    }

    /// Whether a recording is shown.
    pub(super) fn is_recorded(&self) -> bool {
        let shared = self.shared.borrow();
        shared.live.as_ref().is_some_and(Cluster::is_recording)
    }

    /// Opens or closes the panel. A link is about a moment, so time stands still.
    pub(super) fn share(&mut self, open: bool) {
        self.overlays.close_popovers();
        self.overlays.sharing = open;
        if open {
            self.shared
                .borrow_mut()
                .playback_mut()
                .navigate(&Action::Play(false));
            self.after_seek();
        }
    }

    /// Puts the link on the clipboard; where that is not possible, the panel shows it.
    pub(super) fn copy_link(&mut self) {
        let (link, fits) = self.place().to_url(DisplayMode::Normal);
        if fits {
            share::copy(&link, self.callbacks.dispatch.clone());
        }
        if !fits || !share::can_copy() {
            self.share(true);
        }
    }

    /// The panel about links and files.
    pub(super) fn share_popover(&self) -> Html {
        if !self.overlays.sharing {
            return html! {};
        }
        let (link, fits) = self.place().to_url(DisplayMode::Normal);
        let driver = &self.shared.borrow().driver;
        let remark = driver.history().remark_here().unwrap_or_default();
        html! {
            <Share link={fits.then(|| AttrValue::from(link))} remark={remark.to_string()}
                moment={format!("{:.3} s", driver.playhead() / 1e6)} caps={self.caps()}
                recorded={self.is_recorded()} ranges={self.router.ranges} has_run={self.router.page.has_run()}
                dispatch={self.callbacks.dispatch.clone()} on_file={self.callbacks.file.clone()} />
        }
    }
}

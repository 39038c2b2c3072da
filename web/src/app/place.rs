//! What is shown, as links, files and the address hold it; and going there.
//!
//! The address follows by itself. Whatever begins another run calls [`App::leave`] first, so that
//! *Back* leads to this one as it was left.

use super::overlays::Toast;
use super::{App, Msg, Tab};
use crate::action::{Action, Mode, Selection};
use crate::address::{self, Place, Start};
use crate::cluster::Cluster;
use crate::export::save;
use crate::files::{self, Opened, Read};
use crate::host::Host;
use crate::lessons;
use crate::live::replay::{AtEnd, Replay};
use crate::live::{Arrival, Live};
use crate::page::Page;
use crate::ranges::Link;
use crate::replicas::Replicas;
use crate::screen::Screen;
use crate::share::{self, Share};
use crate::text::t;
use raftwerk_wire::past::ClusterPast;
use std::rc::Rc;
use yew::prelude::*;

impl App {
    /// What is shown.
    fn place(&self) -> Place {
        let shared = self.shared.borrow();
        let recording = || Start::Recorded(Box::new(shared.driver.recording()));
        Place {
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
            data: self.console.data.then(|| self.console.spot.clone()),
        }
    }

    /// Writes the address anew if something may have changed and it is time. Returns whether there is
    /// something to say.
    pub(super) fn follow(&mut self, ctx: &Context<Self>) -> bool {
        self.router.moved && self.router.bar.is_due() && self.write(ctx)
    }

    fn write(&mut self, ctx: &Context<Self>) -> bool {
        self.router.moved = false;
        self.remember();
        // No link leads to a file, but a static site's Live page is its example replay.
        if self.is_recorded() && !self.replays.is_site_example || self.router.loading {
            return false;
        }
        let (address, fits) = self.place().address(self.router.screen);
        self.router.bar.write(address, self.playing());
        let news = self.router.fits && !fits;
        if news {
            self.say(ctx, t!("app.too-long").to_string(), None);
        }
        self.router.fits = fits;
        news
    }

    /// Another run, or another source, is about to be shown.
    pub(super) fn leave(&mut self, ctx: &Context<Self>) {
        self.write(ctx);
        // *Back* belongs to the page around an article.
        if self.router.screen != Screen::Article {
            self.router.bar.enter();
            self.router.moved = true;
        }
    }

    /// Shows a place. `plays`: whether time runs there, if that is known.
    pub(super) fn go(&mut self, ctx: &Context<Self>, place: Place, plays: Option<bool>) {
        self.router.loading = place.run == Some(Start::Check);
        if self.router.loading {
            files::fetch("recording.json", self.wires.file.clone());
        }
        self.turn(ctx, place.page);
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
        self.console.data = place.data.map(|spot| self.console.spot = spot).is_some();
        self.console.metrics = place.metrics && !self.console.data;
        self.router.ranges = place.ranges.is_some();
        if let Some(link) = &place.ranges {
            said = said.or(self.open_ranges(link, plays));
        }
        let arrival = place
            .time
            .map(|time| self.shared.borrow().cluster().seek_link_time(time));
        let missing = match arrival {
            Some(Arrival::Nowhere(why)) => Some(why.to_string()),
            _ => None,
        };
        // It stays until it is closed: if the failed check looks at the whole run, nothing else on the
        // page reports it.
        self.overlays.toast = said.or(missing).map(Toast::sticky);
        self.jumped();
        let known = self.caps().reported || address::is_known(place.selection, &self.feed.view);
        if known && place.selection != Selection::Nothing {
            self.panels.tab = Tab::Inspect;
        }
        self.select(if known {
            place.selection
        } else {
            Selection::default()
        });
        self.remember();
        self.jumped();
    }

    /// Shows a run. Returns what there is to say about it.
    fn begin_at(&mut self, start: Start) -> Option<String> {
        let driver = &mut self.shared.borrow_mut().driver;
        match start {
            Start::New(setup) => {
                let is_default = *setup == address::first_run();
                driver.restart(*setup);
                if is_default {
                    driver.skip_first_election();
                }
            }
            Start::Lesson(id) => {
                let begun = lessons::find(&id).and_then(|file| driver.begin_lesson(file));
                return begun.err();
            }
            Start::Recorded(recording) => return driver.open(&recording),
            Start::Check => driver.play(false),
            Start::Unknown(why) => return Some(why.to_string()),
            Start::Wrong(why) => {
                driver.restart(address::first_run());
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
    pub(super) fn open(&mut self, ctx: &Context<Self>, read: Read) {
        self.replays.is_site_example = self.router.loading && self.host == Host::Site;
        self.router.loading = false;
        let (page, run, ranges) = match read {
            Err(why) => return self.say(ctx, why, None),
            Ok(Opened::Past(past)) => return self.show_recording(ctx, *past),
            Ok(Opened::Ranges(link)) if link.teaches => (Page::Figure, None, Some(*link)),
            Ok(Opened::Ranges(link)) => (Page::Workbench, None, Some(*link)),
            Ok(Opened::Run(recording)) => {
                // A rule that is broken on the workbench stays there; its repair stays in the figure.
                let page = if self.router.page.has_run() {
                    self.router.page
                } else {
                    Page::of(&recording)
                };
                (page, Some(Start::Recorded(recording)), None)
            }
        };
        self.leave(ctx);
        let place = Place {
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
        self.go(ctx, place, None);
    }

    /// Shows a recording of a live cluster, also where there is none.
    fn show_recording(&mut self, ctx: &Context<Self>, past: ClusterPast) {
        let replay = match past.replay.map(|_| Replay::new(past.clone())).transpose() {
            Ok(replay) => replay,
            Err(err) => return self.say(ctx, err.to_string(), None),
        };
        self.turn(ctx, Page::Workbench);
        self.router.ranges = false;
        let news = ctx.link().callback(|()| Msg::LiveNews);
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
            self.jumped();
        }
    }

    /// Puts the link on the clipboard; where that is not possible, the panel shows it.
    pub(super) fn copy_link(&mut self) {
        let (link, fits) = self.place().address(Screen::Desk);
        if fits {
            share::copy(&link, self.wires.act.clone());
        }
        if !fits || !share::can_copy() {
            self.share(true);
        }
    }

    /// The panel about links and files.
    pub(super) fn sharing(&self) -> Html {
        if !self.overlays.sharing {
            return html! {};
        }
        let (link, fits) = self.place().address(Screen::Desk);
        let driver = &self.shared.borrow().driver;
        let remark = driver.history().remark_here().unwrap_or_default();
        html! {
            <Share link={fits.then(|| AttrValue::from(link))} remark={remark.to_string()}
                moment={format!("{:.3} s", driver.playhead() / 1e6)} caps={self.caps()}
                recorded={self.is_recorded()} ranges={self.router.ranges} has_run={self.router.page.has_run()}
                act={self.wires.act.clone()} on_file={self.wires.file.clone()} />
        }
    }
}

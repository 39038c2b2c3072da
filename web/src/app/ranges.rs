//! The screen of ranges under the controls of the whole page, and the way from there to the Raft of one
//! group.

use super::{App, Msg, panels};
use crate::action::{Action, Course, Mode, Selection};
use crate::files::Opened;
use crate::live::Live;
use crate::page::Page;
use crate::ranges::{self, Link, Run, lesson_named};
use crate::replicas;
use crate::screen::Screen;
use crate::text::t;
use raftwerk_sim::ranges::Event;
use raftwerk_sim::scenario::LessonView;
use raftwerk_wire::ranges::MAIN;
use std::cell::RefMut;
use yew::prelude::*;

impl App {
    /// The simulated cluster with ranges, if that is shown.
    pub(super) fn run(&self) -> Option<RefMut<'_, Run>> {
        (self.router.ranges && self.caps().replay).then(|| self.source.run())
    }

    /// Whether simulated time runs, in the playground or among ranges.
    pub(super) fn playing(&self) -> bool {
        let driver = || self.shared.borrow().driver.playing();
        self.run().map_or_else(driver, |run| run.playing)
    }

    /// How fast.
    pub(super) fn notch(&self) -> i32 {
        let driver = || self.shared.borrow().driver.notch();
        self.run().map_or_else(driver, |run| run.notch)
    }

    /// The lesson under way in either.
    pub(super) fn lesson_view(&self) -> Option<LessonView> {
        match self.run() {
            Some(run) => run.lesson_view(),
            None => self.shared.borrow().simulation()?.lesson(),
        }
    }

    /// What happened last among the ranges, if they are shown.
    pub(super) fn newest_of_ranges(&self) -> Option<String> {
        let newest = || {
            self.shared
                .borrow()
                .cluster()
                .latest_range_event(&self.source)
        };
        self.router.ranges.then(|| newest().unwrap_or_default())
    }

    /// Tells the frame loop and the stage which range is shown. Returns whether the feed now shows the
    /// simulated cluster with ranges.
    pub(super) fn refresh_ranges(&mut self) -> bool {
        let mut shared = self.shared.borrow_mut();
        self.source.is_open.set(self.router.ranges);
        replicas::show(&shared.cluster().replicas(&self.source));
        let is_simulated = self.router.ranges && shared.cluster().capabilities().replay;
        if is_simulated {
            let mut run = self.source.run();
            self.feed.refresh_ranges(&mut shared, &run);
            if let Some(why) = run.refusal.take() {
                self.wires
                    .act
                    .emit(Action::Toast(t!("ranges.rejected", why)));
            }
        }
        is_simulated
    }

    /// Opens or closes the screen. The run of the playground waits behind it.
    pub(super) fn show_ranges(&mut self, ctx: &Context<Self>, open: bool) {
        if self.is_recorded() {
            return self.say(ctx, "A recording has no ranges.".to_string(), None);
        }
        self.leave(ctx);
        self.turn(ctx, Page::Workbench);
        (
            self.router.ranges,
            self.overlays.toast,
            self.stage.selection,
        ) = (open, None, Selection::Nothing);
        self.shared.borrow_mut().driver.play(false);
        self.observe(ctx, None);
        self.jumped();
    }

    /// Shows the run of a link. Returns what there is to say about it.
    pub(super) fn open_ranges(&mut self, link: &Link, plays: Option<bool>) -> Option<String> {
        self.shared.borrow_mut().driver.play(false);
        if !self.caps().replay {
            return None;
        }
        let (mut run, same) = Run::open(link);
        run.playing = plays.unwrap_or(link.hash.is_none() && !link.teaches);
        self.source.begin(run);
        (!same).then(|| t!("app.replay-differs").to_string())
    }

    /// Carries out an action if it concerns the ranges; otherwise returns false.
    pub(super) fn act_on_ranges(&mut self, ctx: &Context<Self>, action: &Action) -> bool {
        let outcome = match action {
            Action::Lesson(Course::Begin(id)) if lesson_named(id).is_some() => {
                let stays = self.router.page == Page::Workbench && self.teaches();
                self.leave(ctx);
                self.set_mode(ctx, Mode::Playground);
                self.turn(ctx, if stays { Page::Workbench } else { Page::Figure });
                (
                    self.router.ranges,
                    self.overlays.toast,
                    self.stage.selection,
                ) = (true, None, Selection::Nothing);
                self.open_ranges(&Link::start(id), None);
                Ok(())
            }
            Action::Cluster(Event::Change(change)) if !self.caps().replay => {
                ranges::change(change, self.wires.act.clone());
                Ok(())
            }
            _ if self.run().is_none() => return false,
            Action::Lesson(Course::Begin(_)) => return false,
            Action::Lesson(course) => self.teach_ranges(ctx, course),
            Action::Cluster(event) => self.change_cluster(ctx, event.clone()),
            Action::Do(what) => match Run::event(what) {
                Some(event) => self.change_cluster(ctx, event),
                None => Err(t!("ranges.one-group")),
            },
            Action::NewCluster => {
                self.leave(ctx);
                self.source.begin(Run::new(None));
                Ok(())
            }
            time => match self.source.run().travel(time) {
                None => return false,
                Some(true) => Ok(()),
                Some(false) => Err(t!("app.no-landmark")),
            },
        };
        if let Err(why) = outcome {
            self.say(ctx, why.to_string(), None);
        }
        self.jumped();
        true
    }

    fn change_cluster(&mut self, ctx: &Context<Self>, event: Event) -> Result<(), &'static str> {
        let branches = self.source.run().would_branch(&event);
        if branches {
            self.leave(ctx);
            self.say(ctx, t!("ranges.branched").to_string(), None);
        }
        self.source.run().act(event)
    }

    fn teach_ranges(&mut self, ctx: &Context<Self>, course: &Course) -> Result<(), &'static str> {
        match course {
            Course::On => return self.source.run().go_on(),
            Course::Skip => self.source.run().hurry(),
            Course::Return => self.source.run().return_to_lesson(),
            Course::Leave => {
                self.source.run().leave_lesson();
                self.turn(ctx, Page::Workbench);
            }
            _ => {}
        }
        Ok(())
    }

    /// Goes to the field for a key, if the ranges are shown.
    pub(super) fn ask_ranges(&self) -> bool {
        if self.router.ranges {
            panels::focus("#range-key");
        }
        self.router.ranges
    }

    /// Puts one group on the stage: of the simulated cluster, a copy with all its past.
    pub(super) fn show_group(&mut self, ctx: &Context<Self>, name: String) {
        if !self.caps().replay {
            self.show_ranges(ctx, false);
            return self.observe(ctx, Some(name));
        }
        let (recording, replicas) = self.source.run().group(&name);
        self.open(ctx, Ok(Opened::Run(Box::new(recording))));
        if self.router.screen == Screen::Desk {
            self.turn(ctx, Page::Workbench);
        }
        self.overlays.toast = None;
        self.shared.borrow_mut().driver.replicas = replicas;
        self.jumped();
    }

    /// Says that the run of the playground is that of a range, if it is.
    pub(super) fn range_notice(&self) -> Option<Html> {
        let name = replicas::shown()
            .range()
            .filter(|_| !self.router.ranges)?
            .to_string();
        let back = self.wires.act.reform(|_: MouseEvent| Action::Ranges(true));
        Some(html! {
            <p id="range-notice" class="notice" role="status" >
                { t!("ranges.copy", name) }
                { " " }<button onclick={back}>{ t!("ranges.back") }</button>
            </p>
        })
    }

    /// Lets the live source follow a range, or `main` again, whose connection is parked meanwhile.
    pub(super) fn observe(&mut self, ctx: &Context<Self>, range: Option<String>) {
        let range = range.filter(|name| name != MAIN);
        let live = self.shared.borrow().live.clone();
        let Some(old) = live.filter(|live| live.range() != range) else {
            return;
        };
        if old.range().is_none() && old.taken().is_none() {
            self.console.parked = Some(old);
        }
        let main = self.console.parked.take_if(|_| range.is_none());
        self.shared.borrow_mut().live = Some(main.unwrap_or_else(|| connect(ctx, range)));
        self.stage.selection = Selection::Nothing;
        self.lock.engage();
        self.jumped();
    }
}

/// A new connection to a range of the live cluster, or to `main`.
pub(super) fn connect(ctx: &Context<App>, range: Option<String>) -> Live {
    Live::connect_with(
        range,
        ctx.link().callback(|()| Msg::LiveNews),
        ctx.link().callback(|text| Msg::Act(Action::Toast(text))),
    )
}

//! The screen of ranges under the controls of the whole page, and the way from there to the Raft of one
//! group.

use super::refresh::{Pane, SLOWER};
use super::{App, Msg, Room, panels};
use crate::action::{Action, Course, Mode, Selection};
use crate::driver::real_now;
use crate::files::Opened;
use crate::frame::Shared;
use crate::lessons::words::{translated, words};
use crate::live::Live;
use crate::page::Page;
use crate::ranges::{self, Link, Portion, Ranges, Run, lesson_named};
use crate::replicas;
use crate::screen::Screen;
use crate::{hooks, timeline};
use raftwerk_sim::ranges::Event;
use raftwerk_sim::scenario::LessonView;
use raftwerk_wire::ranges::MAIN;
use std::cell::RefMut;
use std::rc::Rc;
use yew::prelude::*;

const ONE_GROUP: &str = "That acts within one Raft group. Choose a range to see its Raft.";
const BRANCHED: &str =
    "The run goes another way from here. The browser's Back leads to the old one.";
const OTHER_WAY: &str = "This version of Raftwerk plays this run differently. \
                         The moment shown may not be the one that was meant.";

impl App {
    /// The simulated cluster with ranges, if that is shown.
    pub(super) fn run(&self) -> Option<RefMut<'_, Run>> {
        (self.ranges && self.mode == Mode::Playground).then(|| self.source.run())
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
            Some(run) => run.lesson_view(words()),
            None if self.mode == Mode::Playground => self.shared.borrow().driver.lesson(),
            None => None,
        }
    }

    /// The workbench with the ranges in place of the stage and its panels.
    pub(super) fn ranges_page(&self, ctx: &Context<Self>) -> Html {
        let narrow = (self.room == Room::Narrow).then_some("narrow");
        translated! {
            <div class={classes!("app", "with-ranges", narrow, self.is_past().then_some("is-past"))}>
                <div class="page" inert={self.has_dialog()}>
                    { self.top() }
                    { self.sharing() }
                    { self.pages() }
                    { self.lesson() }
                    { self.ranges_part(Portion::All) }
                    <footer>{ self.time() }</footer>
                </div>
                { self.above(ctx) }
            </div>
        }
    }

    /// The screen itself, or what a figure needs of it.
    pub(super) fn ranges_part(&self, portion: Portion) -> Html {
        let scene = match &self.shared.borrow().live {
            Some(live) => self.source.remote.scene(live),
            None => self.source.run().scene(),
        };
        let is_open = self.mode == Mode::Playground || self.unlocked && !self.is_past();
        html! {
            <Ranges {scene} {portion} {is_open} calm={self.calm} selection={self.selection}
                words={words()} act={self.wires.act.clone()} />
        }
    }

    /// What happened last among the ranges, if they are shown.
    pub(super) fn newest_of_ranges(&self) -> Option<String> {
        let newest = match &self.shared.borrow().live {
            _ if !self.ranges => return None,
            Some(live) => self.source.remote.scene(live).newest(),
            None => self.source.run().newest().map(str::to_string),
        };
        Some(ranges::sentence(words(), &newest.unwrap_or_default()))
    }

    /// Tells the frame loop and the stage what is shown. If that is the simulated cluster, takes what
    /// the controls need from it, and returns true.
    pub(super) fn take_ranges(&mut self, shared: &mut Shared) -> bool {
        self.source.is_open.set(self.ranges);
        match &shared.live {
            Some(live) => replicas::show(&self.source.remote.replicas(live.range())),
            None => replicas::show(&shared.driver.replicas),
        }
        if !self.ranges || self.mode == Mode::Live {
            return false;
        }
        let (mut run, now) = (self.source.run(), real_now());
        (self.view, self.position) = (Rc::new(run.outline()), run.position());
        self.slow = Pane {
            view: self.view.clone(),
            ..Pane::default()
        };
        if !run.playing || now - self.timeline_at >= SLOWER {
            (self.timeline, self.timeline_at) = (Rc::new(run.timeline()), now);
            (self.branches, self.hash) = (Rc::default(), hooks::hex(run.hash()).into());
            shared.horizon = timeline::horizon(self.timeline.end_time);
        }
        if let Some(why) = run.refusal.take() {
            let text = ranges::sentence(words(), &format!("Not as asked: {why}."));
            self.wires.act.emit(Action::Toast(text));
        }
        shared.wake = f64::INFINITY;
        true
    }

    /// Opens or closes the screen. The run of the playground waits behind it.
    pub(super) fn show_ranges(&mut self, ctx: &Context<Self>, open: bool) {
        if self.is_recorded() {
            return self.say(ctx, "A recording has no ranges.".to_string(), None);
        }
        self.leave(ctx);
        self.turn(ctx, Page::Workbench);
        (self.ranges, self.toast, self.selection) = (open, None, Selection::Nothing);
        self.shared.borrow_mut().driver.play(false);
        self.observe(ctx, None);
        self.jumped();
    }

    /// Shows the run of a link. Returns what there is to say about it.
    pub(super) fn open_ranges(&mut self, link: &Link, plays: Option<bool>) -> Option<String> {
        self.shared.borrow_mut().driver.play(false);
        if self.mode == Mode::Live {
            return None;
        }
        let (mut run, same) = Run::open(link);
        run.playing = plays.unwrap_or(link.hash.is_none() && !link.teaches);
        self.source.begin(run);
        (!same).then(|| OTHER_WAY.to_string())
    }

    /// Carries out an action if it concerns the ranges; otherwise returns false.
    pub(super) fn act_on_ranges(&mut self, ctx: &Context<Self>, action: &Action) -> bool {
        let outcome = match action {
            Action::Lesson(Course::Begin(id)) if lesson_named(id).is_some() => {
                let stays = self.page == Page::Workbench && self.teaches();
                self.leave(ctx);
                self.set_mode(ctx, Mode::Playground);
                self.turn(ctx, if stays { Page::Workbench } else { Page::Figure });
                (self.ranges, self.toast, self.selection) = (true, None, Selection::Nothing);
                self.open_ranges(&Link::start(id), None);
                Ok(())
            }
            Action::Cluster(Event::Change(change)) if self.mode == Mode::Live => {
                ranges::change(change, self.wires.act.clone());
                Ok(())
            }
            _ if self.run().is_none() => return false,
            Action::Lesson(Course::Begin(_)) => return false,
            Action::Lesson(course) => self.teach_ranges(ctx, course),
            Action::Cluster(event) => self.change_cluster(ctx, event.clone()),
            Action::Do(what) => match Run::event(what) {
                Some(event) => self.change_cluster(ctx, event),
                None => Err(ONE_GROUP),
            },
            Action::NewCluster => {
                self.leave(ctx);
                self.source.begin(Run::new(None));
                Ok(())
            }
            time => match self.source.run().travel(time) {
                None => return false,
                Some(true) => Ok(()),
                Some(false) => Err("Nothing interesting happens in the next 10 s."),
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
            self.say(ctx, BRANCHED.to_string(), None);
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
        if self.ranges {
            panels::focus("#range-key");
        }
        self.ranges
    }

    /// Puts one group on the stage: of the simulated cluster, a copy with all its past.
    pub(super) fn show_group(&mut self, ctx: &Context<Self>, name: String) {
        if self.mode == Mode::Live {
            self.show_ranges(ctx, false);
            return self.observe(ctx, Some(name));
        }
        let (recording, replicas) = self.source.run().group(&name);
        self.open(ctx, Ok(Opened::Run(Box::new(recording))));
        if self.screen == Screen::Desk {
            self.turn(ctx, Page::Workbench);
        }
        self.toast = None;
        self.shared.borrow_mut().driver.replicas = replicas;
        self.jumped();
    }

    /// Says that the run of the playground is that of a range, if it is.
    pub(super) fn range_notice(&self) -> Option<Html> {
        let name = replicas::shown()
            .range()
            .filter(|_| !self.ranges)?
            .to_string();
        let back = self.wires.act.reform(|_: MouseEvent| Action::Ranges(true));
        Some(html! {
            <p id="range-notice" class="notice" role="status" lang="en">
                { format!("The Raft of range {name}, as a copy with all its past. ") }
                <button onclick={back}>{ "Back to the ranges" }</button>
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
            self.parked = Some(old);
        }
        let main = self.parked.take_if(|_| range.is_none());
        self.shared.borrow_mut().live = Some(main.unwrap_or_else(|| connect(ctx, range)));
        self.selection = Selection::Nothing;
        self.lock();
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

//! The figures of the story. Its text stands in `index.html`, so that it can be read before the program
//! has arrived; each element there with `data-chapter` gets the lesson or the rule of that name as a figure.
//!
//! Each figure has its own run. It asks for frames only from a press of its button to its next sentence,
//! and stops when it leaves the screen. After its last sentence, the reader can take it over.

mod cover;
mod sizes;
mod slider;
mod timeouts;

use crate::action::{Action, Course, Selection};
use crate::cluster::Capabilities;
use crate::driver::Driver;
use crate::figure::Figure;
use crate::lessons::{self, LessonStrip};
use crate::logs::Logs;
use crate::look::Look;
use crate::panel::PanelProps;
use crate::picture::Picture;
use crate::rules;
use crate::stage::layout::Layout;
use crate::stage::{SharedLayer, Stage};
use crate::text::t;
use raftwerk_sim::scenario::{File, KEPT};
use raftwerk_wire::view::ClusterView;
use std::rc::Rc;
use wasm_bindgen::JsCast;
use wasm_bindgen::prelude::Closure;
use web_sys::Element;
use yew::prelude::*;

/// When longer words push a figure's button below the screen, the page follows this far (CSS pixels).
/// A reader who is farther away has scrolled there.
const NUDGE: f64 = 200.0;

/// Every figure, each drawn into its place in the text.
pub fn figures(lang: &'static str, calm: bool) -> Html {
    let document = web_sys::window().and_then(|window| window.document());
    let cover = document.as_ref().and_then(|d| d.get_element_by_id("cover"));
    let cover = cover.map(|place| {
        create_portal(
            html! { <cover::Cover place={place.clone()} {lang} {calm} /> },
            place,
        )
    });
    let into = |id: &str, figure: Html| {
        let place = document.as_ref()?.get_element_by_id(id)?;
        Some(create_portal(figure, place))
    };
    let sizes = into("sizes", html! { <sizes::Sizes {lang} /> });
    let timeouts = into("timeouts", html! { <timeouts::Timeouts {lang} /> });
    let Some(places) = document.and_then(|d| d.query_selector_all("[data-chapter]").ok()) else {
        return html! {};
    };
    let figure = |at| {
        let place: Element = places.get(at)?.dyn_into().ok()?;
        let id = place.get_attribute("data-chapter")?;
        // A build that keeps every rule has none to break.
        lessons::find(&id).ok()?;
        let chapter = html! { <Chapter {id} place={place.clone()} {lang} {calm} /> };
        Some(create_portal(chapter, place))
    };
    (0..places.length())
        .filter_map(figure)
        .chain([cover, sizes, timeouts].into_iter().flatten())
        .collect()
}

/// Props of a figure that responds to a slider.
#[derive(Properties, PartialEq)]
struct SliderProps {
    /// The current language, so that a change redraws the figure.
    lang: &'static str,
}

/// Props of [`Chapter`].
#[derive(Properties, PartialEq)]
struct ChapterProps {
    /// The name of its lesson.
    id: String,
    /// Where it stands in the text.
    place: Element,
    /// The language of its words.
    lang: &'static str,
    /// Reduced motion.
    calm: bool,
}

enum Msg {
    /// The reader presses something.
    Act(Action),
    /// The browser draws a frame, at this time in milliseconds.
    Frame(f64),
}

/// The state of a figure that the reader has taken over.
#[derive(Default)]
struct FreePlay {
    /// The lesson that it continues.
    lesson: String,
    look: Look,
    selection: Selection,
    picked: Option<Vec<u64>>,
    /// Why the last action failed.
    error: Option<String>,
}

/// The figure of one chapter.
struct Chapter {
    driver: Driver,
    free: FreePlay,
    /// Whether the reader has pressed anything.
    begun: bool,
    /// How far the page may scroll after the next drawing, to show the end of the figure (CSS pixels).
    reach: f64,
    /// The whole picture as of the last event.
    picture: Rc<ClusterView>,
    layer: SharedLayer,
    layout: Rc<Layout>,
    act: Callback<Action>,
    on_frame: Closure<dyn FnMut(f64)>,
    /// The frame that was asked for, and the time of the one before.
    asked: Option<i32>,
    last: Option<f64>,
}

impl Component for Chapter {
    type Message = Msg;
    type Properties = ChapterProps;

    fn create(ctx: &Context<Self>) -> Chapter {
        let driver = Driver::of_lesson(&ctx.props().id);
        let link = ctx.link().clone();
        let mut chapter = Chapter {
            driver: driver.expect("the lessons of the page are valid"),
            free: FreePlay::default(),
            begun: false,
            reach: 0.0,
            picture: Rc::default(),
            layer: SharedLayer::default(),
            layout: Rc::default(),
            act: link.callback(Msg::Act),
            on_frame: Closure::new(move |time| link.send_message(Msg::Frame(time))),
            asked: None,
            last: None,
        };
        chapter.take_picture();
        chapter
    }

    fn update(&mut self, ctx: &Context<Self>, msg: Msg) -> bool {
        let changed = match msg {
            Msg::Act(Action::Lesson(course)) => self.follow(&course),
            Msg::Act(action) => self.play_freely(action),
            Msg::Frame(time) => self.frame(ctx.props(), time),
        };
        if changed {
            self.take_picture();
        }
        if !self.driver.playing() {
            self.last = None;
        } else if let (None, Some(window)) = (self.asked, web_sys::window()) {
            let on_frame = self.on_frame.as_ref().unchecked_ref();
            self.asked = window.request_animation_frame(on_frame).ok();
        }
        changed
    }

    fn view(&self, ctx: &Context<Self>) -> Html {
        let lesson = self.driver.lesson();
        let id = lesson
            .as_ref()
            .map_or(&self.free.lesson, |lesson| &lesson.id);
        let rule = rules::about(id);
        let code = rule
            .as_ref()
            .map(|rule| self.code(rule, self.begun && *id == rule.id));
        let look = match &lesson {
            Some(lesson) => Look::of_lesson(lesson),
            None => Look {
                lang: ctx.props().lang,
                lit: Rc::default(),
                ..self.free.look.clone()
            },
        };
        let (is_free, calm, act) = (lesson.is_none(), ctx.props().calm, &self.act);
        let restart = Action::Lesson(Course::Begin(id.clone()));
        let playing = self.driver.playing();
        let logs = PanelProps {
            view: self.picture.clone(),
            events: Rc::default(),
            faults: Rc::default(),
            selection: Selection::Nothing,
            caps: Capabilities::SIMULATED,
            unlocked: false,
            supported: Default::default(),
            past: false,
            calm,
            large: true,
            look: look.clone(),
            lookup: None,
            names: Rc::default(),
            act: act.clone(),
        };
        let figure = Figure {
            beside: look.logs.then(|| html! { <Logs ..logs /> }),
            stage: html! {
                <Stage view={Picture(self.driver.view())} look={look.clone()} selection={self.free.selection}
                    summary={is_free.then(|| Picture(self.picture.clone()))} actions={is_free} picked={self.free.picked.clone()}
                    caps={Capabilities::SIMULATED} past=false {calm} menu=0 layout={self.layout.clone()}
                    move_tool=false pushed={(0, 0, 0)} layer={self.layer.clone()} large=true act={act.clone()} />
            },
            words: html! {
                if let Some(lesson) = lesson {
                    <LessonStrip lesson={Rc::new(lesson)} {look} view={Picture(self.picture.clone())} {playing}
                        chapter=true act={act.clone()} />
                } else {
                    <div class="row free">
                        if self.picture.violation.is_some() {
                            { rules::verdict(&self.picture) }
                        } else if rule.is_some() {
                            <p>{ t!("story.break_hint") }</p>
                        }
                        <button onclick={act.reform(move |_| Action::Play(!playing))}>
                            { if playing { t!("common.pause") } else { t!("common.play") } }</button>
                        <button onclick={act.reform(move |_| restart.clone())}>{ t!("lesson.again") }</button>
                        if let Some(why) = &self.free.error { <p role="alert">{ why }</p> }
                    </div>
                }
            },
            nodes: self.picture.nodes.len(),
            playing,
            inert: !is_free,
        };
        html! { <>{ code }if self.begun || rule.is_none() { { figure.view() } }</> }
    }

    fn rendered(&mut self, ctx: &Context<Self>, _: bool) {
        let (place, reach) = (&ctx.props().place, std::mem::take(&mut self.reach));
        if reach > 0.0
            && (1.0..reach).contains(&(place.get_bounding_client_rect().bottom() - screen_height()))
        {
            place.scroll_into_view_with_bool(false);
        }
    }

    fn destroy(&mut self, _: &Context<Self>) {
        if let (Some(asked), Some(window)) = (self.asked, web_sys::window()) {
            let _ = window.cancel_animation_frame(asked);
        }
    }
}

impl Chapter {
    /// The lines that hold a rule, with a button that deletes it or puts it back.
    fn code(&self, rule: &File, deleted: bool) -> Html {
        let (label, next) = if deleted {
            (t!("story.restore_line"), format!("{}{KEPT}", rule.id))
        } else {
            (t!("story.delete_line"), rule.id.clone())
        };
        let onclick = self
            .act
            .reform(move |_| Action::Lesson(Course::Begin(next.clone())));
        html! {
            <div class={classes!("code", deleted.then_some("deleted"))}>
                { rules::source(rule) }
                <button id="delete-line" class={(!self.begun).then_some("primary")} {onclick}>{ label }</button>
            </div>
        }
    }

    fn follow(&mut self, course: &Course) -> bool {
        self.begun = true;
        // The figure of a rule appears below its button.
        let appears = matches!(course, Course::Begin(id) if rules::about(id).is_some());
        self.reach = if appears { f64::INFINITY } else { NUDGE };
        self.free = FreePlay::default();
        if let (Course::Leave, Some(lesson)) = (course, self.driver.lesson()) {
            self.free.look = Look::of_lesson(&lesson);
            if rules::about(&lesson.id).is_some() {
                // A rule's script stops the timers and ends in a damaged cluster, so start a fresh one.
                let mut setup = self.driver.history().setup().clone();
                let normal = crate::address::first_run();
                (setup.timing, setup.client_timeouts) = (normal.timing, normal.client_timeouts);
                self.driver.restart(setup);
                self.driver.skip_first_election();
                self.free.look.timers = true;
            }
            self.free.lesson = lesson.id;
            self.driver.play(true);
        }
        self.driver.follow(course).is_ok()
    }

    fn play_freely(&mut self, action: Action) -> bool {
        match action {
            Action::Do(what) => {
                self.free.error = self.driver.act(what).err();
                self.driver.play(true);
            }
            Action::Play(on) => self.driver.play(on),
            Action::Select(selection) => self.free.selection = selection,
            Action::Pick(nodes) => self.free.picked = nodes,
            Action::Toast(why) => self.free.error = Some(why),
            _ => return false,
        }
        true
    }

    /// Moves time by one frame; true when there is something new to draw.
    fn frame(&mut self, props: &ChapterProps, time: f64) -> bool {
        self.asked = None;
        if !is_on_screen(&props.place) {
            self.driver.play(false);
            return true;
        }
        let passed = time - self.last.replace(time).unwrap_or(time);
        self.driver.set_calm(props.calm);
        let happened = self.driver.frame(passed);
        if !self.driver.playing() {
            self.reach = NUDGE;
        }
        if !happened {
            self.layer.0.borrow_mut().place(self.driver.playhead());
        }
        happened
    }

    fn take_picture(&mut self) {
        self.picture = Rc::new(self.driver.picture());
        self.layer.0.borrow_mut().set_now(self.driver.playhead());
    }
}

fn screen_height() -> f64 {
    let height = web_sys::window().and_then(|window| window.inner_height().ok()?.as_f64());
    height.unwrap_or(f64::INFINITY)
}

fn is_on_screen(element: &Element) -> bool {
    let rect = element.get_bounding_client_rect();
    rect.bottom() > 0.0 && rect.top() < screen_height()
}

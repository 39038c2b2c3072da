//! The story's interactive figures. The text is in `index.html`, so that it is readable before the
//! app loads. Each element there with `data-chapter` gets a figure for the lesson or rule of that
//! ID.
//!
//! Each figure has its own simulation. It requests animation frames only between a button press and
//! the next caption, and pauses when it scrolls out of view. After the last caption, the reader can
//! play freely. The browser stores the place in each figure.

mod cover;
mod sizes;
mod slider;
mod timeouts;

use crate::base::browser::{document, focus};
use crate::base::text::t;
use crate::model::action::{Action, LessonCommand, Selection};
use crate::model::cluster::Capabilities;
use crate::model::display::DisplayOptions;
use crate::model::foresight::Foresight;
use crate::model::headline::Headline;
use crate::model::{broken_rules, lessons};
use crate::pages::learn::figure::Figure;
use crate::pages::learn::lesson_strip::LessonStrip;
use crate::pages::learn::{progress, rules};
use crate::panels::logs::Logs;
use crate::panels::panel::PanelProps;
use crate::source::simulated::Driver;
use crate::stage::layout::Layout;
use crate::stage::{SharedLayer, Stage};
use crate::widgets::view_prop::ViewProp;
use gloo_render::{AnimationFrame, request_animation_frame};
use raftwerk_sim::scenario::{ScenarioFile, WITHOUT_MUTANT_SUFFIX};
use raftwerk_wire::view::ClusterView;
use std::rc::Rc;
use wasm_bindgen::JsCast;
use web_sys::Element;
use yew::prelude::*;

/// If a longer caption pushes a figure's button below the viewport, the page scrolls by up to this
/// many CSS pixels. A larger distance means that the reader scrolled away deliberately.
const MAX_AUTO_SCROLL: f64 = 200.0;

/// Renders every figure into its placeholder in the text.
pub fn figures(lang: &'static str, reduced_motion: bool) -> Html {
    let document = document();
    let cover = document
        .as_ref()
        .and_then(|document| document.get_element_by_id("cover"));
    let cover = cover.map(|placeholder| {
        create_portal(
            html! { <cover::Cover placeholder={placeholder.clone()} {lang} {reduced_motion} /> },
            placeholder,
        )
    });
    let portal = |id: &str, figure: Html| {
        let placeholder = document.as_ref()?.get_element_by_id(id)?;
        Some(create_portal(figure, placeholder))
    };
    let sizes = portal("sizes", html! { <sizes::Sizes {lang} /> });
    let timeouts = portal("timeouts", html! { <timeouts::Timeouts {lang} /> });
    let Some(placeholders) =
        document.and_then(|document| document.query_selector_all("[data-chapter]").ok())
    else {
        return html! {};
    };
    let figure = |index| {
        let placeholder: Element = placeholders.get(index)?.dyn_into().ok()?;
        let id = placeholder.get_attribute("data-chapter")?;
        // Skip a chapter whose lesson is missing. Chapters that break a Raft rule exist only in a
        // build with mutants (deliberate bugs).
        lessons::find(&id).ok()?;
        let chapter =
            html! { <Chapter {id} placeholder={placeholder.clone()} {lang} {reduced_motion} /> };
        Some(create_portal(chapter, placeholder))
    };
    (0..placeholders.length())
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
    /// The lesson's ID.
    id: String,
    /// The placeholder element in the text.
    placeholder: Element,
    /// The current language.
    lang: &'static str,
    /// Whether the user prefers reduced motion.
    reduced_motion: bool,
}

enum Msg {
    /// A user action.
    Act(Action),
    /// An animation frame, with its timestamp in milliseconds.
    Frame(f64),
}

/// The state of a figure in free play, after its lesson has ended.
#[derive(Default)]
struct FreePlay {
    /// The lesson that it continues.
    lesson: String,
    display: DisplayOptions,
    selection: Selection,
    /// The nodes on one side of a partition, while the reader is choosing.
    picked: Option<Vec<u64>>,
    /// Why the last action failed.
    error: Option<String>,
}

/// The figure of one chapter.
struct Chapter {
    driver: Driver,
    free_play: FreePlay,
    /// Whether the reader has pressed anything.
    is_started: bool,
    /// How far the page may scroll after the next render to reveal the figure's end, in CSS pixels.
    max_scroll: f64,
    /// Whether the last command has replaced the button that had the focus.
    has_lost_focus: bool,
    /// The complete cluster view as of the last event.
    full_view: Rc<ClusterView>,
    layer: SharedLayer,
    layout: Rc<Layout>,
    dispatch: Callback<Action>,
    /// The pending animation frame request.
    requested_frame: Option<AnimationFrame>,
    /// The previous frame's timestamp.
    last_frame: Option<f64>,
}

impl Component for Chapter {
    type Message = Msg;
    type Properties = ChapterProps;

    fn create(ctx: &Context<Self>) -> Chapter {
        let id = &ctx.props().id;
        let begin = || Driver::of_lesson(id).expect("the story's lessons are valid");
        // A run that replays differently in this release gives a notice. The chapter then starts over.
        let resumed = progress::chapter(id).and_then(|run| {
            let mut driver = begin();
            driver.open(&run).is_none().then_some(driver)
        });
        let mut chapter = Chapter {
            is_started: resumed.is_some(),
            driver: resumed.unwrap_or_else(begin),
            free_play: FreePlay::default(),
            max_scroll: 0.0,
            has_lost_focus: false,
            full_view: Rc::default(),
            layer: SharedLayer::default(),
            layout: Rc::default(),
            dispatch: ctx.link().callback(Msg::Act),
            requested_frame: None,
            last_frame: None,
        };
        chapter.refresh_view();
        chapter
    }

    fn update(&mut self, ctx: &Context<Self>, msg: Msg) -> bool {
        let is_frame = matches!(msg, Msg::Frame(_));
        let changed = match msg {
            Msg::Act(Action::Lesson(command)) => self.handle_lesson_command(&command),
            Msg::Act(action) => self.handle_action(action),
            Msg::Frame(time) => self.frame(ctx.props(), time),
        };
        if changed {
            self.refresh_view();
        }
        if !(is_frame && self.driver.playing()) && self.driver.lesson().is_some() {
            progress::save_chapter(&ctx.props().id, &self.driver.recording());
        }
        // Keep exactly one frame request pending during playback.
        if !self.driver.playing() {
            self.last_frame = None;
        } else if self.requested_frame.is_none() {
            let link = ctx.link().clone();
            let on_frame = move |time| link.send_message(Msg::Frame(time));
            self.requested_frame = Some(request_animation_frame(on_frame));
        }
        changed
    }

    /// Renders the rule's source, if any, and the figure in either its lesson or free-play form.
    fn view(&self, ctx: &Context<Self>) -> Html {
        let lesson = self.driver.lesson();
        let id = lesson
            .as_ref()
            .map_or(&self.free_play.lesson, |lesson| &lesson.id);
        let rule = broken_rules::scenario_for(id);
        // A chapter about a Raft rule shows the rule's source code. The lines appear deleted while
        // the scenario runs without the rule.
        let is_deleted = self.is_started && broken_rules::disables_rule(id);
        let source_toggle = rule
            .as_ref()
            .map(|rule| self.source_toggle(rule, is_deleted));
        let mut display = match &lesson {
            Some(lesson) => DisplayOptions::of_lesson(lesson),
            None => DisplayOptions {
                lang: ctx.props().lang,
                highlighted: Rc::default(),
                ..self.free_play.display.clone()
            },
        };
        display.foresight = Foresight::of(self.driver.history().world());
        let is_free_play = lesson.is_none();
        let reduced_motion = ctx.props().reduced_motion;
        let dispatch = &self.dispatch;
        let restart = Action::Lesson(LessonCommand::Start(id.clone()));
        let playing = self.driver.playing();
        // The logs panel is read-only here, so most of its props are empty.
        let logs = PanelProps {
            view: self.full_view.clone(),
            events: Rc::default(),
            faults: Rc::default(),
            selection: Selection::Nothing,
            caps: Capabilities::SIMULATED,
            unlocked: false,
            supported: Default::default(),
            past: false,
            reduced_motion,
            large: true,
            display: display.clone(),
            lookup: None,
            names: Rc::default(),
            draft: Default::default(),
            open_sections: Default::default(),
            dispatch: dispatch.clone(),
        };
        // The stage's `menu` and `nudge` props count key presses. The story has no keyboard
        // shortcuts, so they stay at 0.
        let figure = Figure {
            side_panel: display.logs.then(|| html! { <Logs ..logs /> }),
            stage: html! {
                <Stage view={ViewProp(self.driver.view())} display={display.clone()} selection={self.free_play.selection}
                    headline={is_free_play.then(|| Rc::new(Headline::of_run(self.driver.history())))} actions={is_free_play} picked={self.free_play.picked.clone()}
                    caps={Capabilities::SIMULATED} past=false reduced_motion={reduced_motion} menu=0 layout={self.layout.clone()}
                    in_story=true nudge={(0, 0, 0)} layer={self.layer.clone()} large=true dispatch={dispatch.clone()} />
            },
            caption: html! {
                if let Some(lesson) = lesson {
                    <LessonStrip lesson={Rc::new(lesson)} display={display} view={ViewProp(self.full_view.clone())} {playing}
                        earns_credit={self.driver.earns_credit()} is_in_story=true dispatch={dispatch.clone()} />
                } else {
                    <div class="row free">
                        if self.full_view.violation.is_some() {
                            { rules::verdict(&self.full_view) }
                        } else if rule.is_some() {
                            <p>{ t!("story.break_hint") }</p>
                        }
                        <button onclick={dispatch.reform(|_| Action::TogglePlay)}>
                            { if playing { t!("common.pause") } else { t!("common.play") } }</button>
                        <button onclick={dispatch.reform(move |_| restart.clone())}>{ t!("lesson.again") }</button>
                        if let Some(message) = &self.free_play.error { <p role="alert">{ message }</p> }
                    </div>
                }
            },
            nodes: self.full_view.nodes.len(),
            playing,
            inert: !is_free_play,
        };
        // A chapter about breaking a Raft rule shows only the rule's source code until the reader
        // starts it.
        html! { <>{ source_toggle }if self.is_started || rule.is_none() { { figure.view() } }</> }
    }

    fn rendered(&mut self, ctx: &Context<Self>, _: bool) {
        let placeholder = &ctx.props().placeholder;
        if std::mem::take(&mut self.has_lost_focus) {
            focus(&format!(
                "[data-chapter='{}'] .figure .row button",
                ctx.props().id
            ));
        }
        let max_scroll = std::mem::take(&mut self.max_scroll);
        // A new caption can push the figure's buttons below the viewport. Scroll them into view,
        // unless that takes more than `max_scroll` pixels, which means that the reader has scrolled
        // away.
        let overflow = || placeholder.get_bounding_client_rect().bottom() - screen_height();
        if max_scroll > 0.0 && (1.0..max_scroll).contains(&overflow()) {
            let align_to_top = false;
            placeholder.scroll_into_view_with_bool(align_to_top);
        }
    }
}

impl Chapter {
    /// The source lines that implement a Raft rule, with a button that deletes or restores them.
    /// The button starts the scenario with the rule disabled or enabled.
    fn source_toggle(&self, rule: &ScenarioFile, deleted: bool) -> Html {
        let (label, next) = if deleted {
            (
                t!("story.restore_line"),
                format!("{}{WITHOUT_MUTANT_SUFFIX}", rule.id),
            )
        } else {
            (t!("story.delete_line"), rule.id.clone())
        };
        let onclick = self
            .dispatch
            .reform(move |_| Action::Lesson(LessonCommand::Start(next.clone())));
        html! {
            <div class={classes!("code", deleted.then_some("deleted"))}>
                { rules::source(rule) }
                <button id="delete-line" class={(!self.is_started).then_some("primary")} {onclick}>{ label }</button>
            </div>
        }
    }

    /// Handles a lesson control. Leaving the lesson starts free play. Returns whether to re-render.
    fn handle_lesson_command(&mut self, command: &LessonCommand) -> bool {
        self.is_started = true;
        // Free play and the lesson have separate buttons.
        self.has_lost_focus = *command == LessonCommand::Leave || self.driver.lesson().is_none();
        // The figure of a "Break a rule" scenario appears below the button that starts it, so scroll
        // as far as needed to reveal the figure.
        let reveals_figure =
            matches!(command, LessonCommand::Start(id) if broken_rules::scenario_for(id).is_some());
        self.max_scroll = if reveals_figure {
            f64::INFINITY
        } else {
            MAX_AUTO_SCROLL
        };
        self.free_play = FreePlay::default();
        if let (LessonCommand::Leave, Some(lesson)) = (command, self.driver.lesson()) {
            self.free_play.display = DisplayOptions::of_lesson(&lesson);
            if broken_rules::scenario_for(&lesson.id).is_some() {
                // A "Break a rule" scenario stops the timers and ends in a safety violation, so
                // free play needs a new cluster.
                let mut setup = self.driver.history().setup().clone();
                let defaults = crate::model::setup::default_setup();
                setup.timing = defaults.timing;
                setup.client_timeouts = defaults.client_timeouts;
                self.driver.restart(setup);
                self.driver.skip_first_election();
                self.free_play.display.timers = true;
            }
            self.free_play.lesson = lesson.id;
            self.driver.play(true);
        }
        self.driver.handle_lesson_command(command).is_ok()
    }

    /// Handles an action during free play. Returns whether to re-render.
    fn handle_action(&mut self, action: Action) -> bool {
        match action {
            Action::Intervene(fault) => {
                self.free_play.error = self.driver.act(fault).err().map(String::from);
                self.driver.resume();
            }
            Action::TogglePlay => self.driver.toggle_play(),
            Action::Play(on) => self.driver.play(on),
            Action::Select(selection) => self.free_play.selection = selection,
            Action::PickPartitionSide(nodes) => self.free_play.picked = nodes,
            Action::Toast(message) => self.free_play.error = Some(message),
            _ => return false,
        }
        true
    }

    /// Plays one animation frame. Returns whether a re-render is needed.
    fn frame(&mut self, props: &ChapterProps, time: f64) -> bool {
        self.requested_frame = None;
        if !is_on_screen(&props.placeholder) {
            self.driver.play(false);
            return true;
        }
        let elapsed = time - self.last_frame.replace(time).unwrap_or(time);
        self.driver.set_reduced_motion(props.reduced_motion);
        let changed = self.driver.frame(elapsed);
        // A lesson pauses at each new caption, which may push the buttons out of view.
        if !self.driver.playing() {
            self.max_scroll = MAX_AUTO_SCROLL;
        }
        if !changed {
            // No event ran, so move the messages without a render.
            self.layer
                .0
                .borrow_mut()
                .update_positions(self.driver.playhead());
        }
        changed
    }

    fn refresh_view(&mut self) {
        self.full_view = Rc::new(self.driver.complete_view());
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

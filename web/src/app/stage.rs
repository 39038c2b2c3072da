//! The state of the stage: the diagram of a single Raft group's nodes, clients and messages.

use super::views::View;
use super::{App, Tab};
use crate::base::handle::Handle;
use crate::model::action::{LivePage, Selection};
use crate::model::cluster::Capabilities;
use crate::model::decisions::YOU;
use crate::model::display::DisplayOptions;
use crate::model::foresight::Foresight;
use crate::model::page::{DisplayMode, Page};
use crate::model::request::Draft;
use crate::stage::Stage;
use crate::stage::layout::Layout;
use crate::widgets::view_prop::ViewProp;
use raftwerk_sim::scenario::LogMark;
use raftwerk_wire::view::ClusterView;
use std::rc::Rc;
use yew::prelude::*;

#[derive(Default)]
pub struct StageState {
    pub selection: Selection,
    pub layout: Rc<Layout>,
    /// The action bar's key and value. Entering or leaving a presentation replaces the stage.
    pub draft: Handle<Draft>,
    /// Moves of the selected node with Shift and an arrow key: how many there have been, and the
    /// last move's steps to the right and down. The stage moves the node whenever the count
    /// changes.
    pub nudge: (u32, i8, i8),
    /// The stage opens the selection's context menu whenever this counter changes.
    pub menu_requests: u32,
    /// The nodes on one side of a partition, while the user is choosing.
    pub partition_side: Option<Vec<u64>>,
    /// A key of the group that the user has selected in the Ranges view.
    pub range_key: Option<String>,
    /// The node names of the current lesson, if it reenacts a figure in the Raft paper.
    pub names: Rc<Vec<String>>,
}

impl App {
    pub(super) fn in_challenge(&self) -> bool {
        self.lesson_view()
            .is_some_and(|lesson| lesson.challenge.is_some())
    }

    /// Whether a phone shows a replay. To make room for its messages, the stage hides the action buttons.
    fn is_phone_replay(&self) -> bool {
        self.prefs.narrow && self.shared.borrow().replay.is_some()
    }

    /// The default key of Write and Read on a live cluster's stage, if one is shown.
    pub(super) fn live_demo_key(&self) -> Option<String> {
        self.live().filter(|live| live.recorded_at().is_none())?;
        let default = Capabilities::LIVE.demo_key;
        let in_range = match self.live_page() {
            LivePage::Cluster => self.feed.replicas.demo_key(default),
            LivePage::Ranges => self.stage.range_key.clone(),
            LivePage::Data | LivePage::Metrics => return None,
        };
        Some(in_range.unwrap_or_else(|| default.to_string()))
    }

    pub(super) fn demo_key_suffix(&self) -> String {
        self.live_demo_key()
            .map_or_else(String::new, |key| self.console.demo_key.suffix(&key))
    }

    /// Renders the diagram of nodes, clients and messages.
    pub(super) fn stage(&self) -> Html {
        self.stage_of(self.feed.view.clone())
    }

    pub(super) fn stage_of(&self, cluster: Rc<ClusterView>) -> Html {
        let view = self.current_view();
        // In free play, the stage has a headline that summarizes the cluster, and a bar of action
        // buttons. Elsewhere, a caption takes their place.
        let is_free_play = matches!(view, View::Playground | View::Console) || self.in_challenge();
        let headline = self.feed.headline.clone().filter(|_| is_free_play);
        // A presentation of the playground or the console keeps the buttons below its caption.
        let presents_free_play = self.router.display_mode == DisplayMode::Presentation
            && view == View::Presentation
            && self.router.page == Page::Workspace;
        let has_controls = view == View::Playground && !self.has_lesson() && !self.prefs.narrow;
        html! {
            <Stage view={ViewProp(cluster)} {headline} display={self.display_options()} selection={self.stage.selection}
                toolbar={html! { if has_controls { { self.playground_controls() } } else { { self.replay_controls() } } }} caption={self.live_caption()}
                caps={self.caps()} past={self.is_past()} reduced_motion={self.prefs.reduced_motion} menu={self.stage.menu_requests}
                layout={self.stage.layout.clone()} nudge={self.stage.nudge}
                layer={self.shared.borrow().layer.clone()} large={view == View::Check || self.router.display_mode != DisplayMode::Normal}
                range_key={self.feed.replicas.demo_key(self.caps().demo_key)} key_suffix={self.demo_key_suffix()}
                actions={(is_free_play || presents_free_play) && !self.shows_recording() && !self.is_phone_replay()} present={self.feed.present.clone().map(ViewProp)}
                faults={self.faults()} picked={self.stage.partition_side.clone()} draft={self.stage.draft.clone()} dispatch={&self.callbacks.dispatch} />
        }
    }

    /// The lesson's display options, or the default. Opening the inspector adds details.
    pub(super) fn display_options(&self) -> DisplayOptions {
        let basic = DisplayOptions {
            details: false,
            ..DisplayOptions::default()
        };
        let mut options = match self.current_view() {
            View::Check => {
                return DisplayOptions {
                    timers: false,
                    clients: false,
                    ..basic
                };
            }
            _ if self.router.shows_ranges => {
                return DisplayOptions {
                    suggestions: false,
                    ..basic
                };
            }
            View::Decision => DisplayOptions {
                is_lesson: true,
                marks: vec![LogMark::Unsynced],
                key: Some(self.caps().demo_key.into()),
                own_node: Some(YOU),
                is_local: self.hides_cluster(),
                ..basic
            },
            View::Console => DisplayOptions {
                members: self.cached_metrics().health_log.names.clone(),
                // The feed has the results of requests, so only their replays need a client.
                clients: !self.shows_recording()
                    && (self.shared.borrow().replay.as_ref())
                        .is_some_and(|player| player.replay().is_request()),
                ..basic
            },
            _ => self.lesson_view().as_ref().map_or(
                DisplayOptions {
                    highlighted: self.feed.focus.clone(),
                    ..basic
                },
                DisplayOptions::of_lesson,
            ),
        };
        if self.panels.tab == Tab::Inspect && !options.is_lesson {
            options.details = true;
            options.marks = vec![LogMark::Unsynced, LogMark::Applied, LogMark::Progress];
        }
        let shared = self.shared.borrow();
        let simulated = shared
            .live
            .is_none()
            .then(|| shared.driver.history().world());
        DisplayOptions {
            labels: self.live_labels(),
            disks: simulated.is_none_or(|world| {
                !world.main().setup().atomic_steps || world.main().has_hidden_faults()
            }),
            foresight: simulated.map_or(Foresight::Safety, Foresight::of),
            ..options
        }
    }
}

//! The Ranges view, for simulated and live clusters. It has the frame, the action bar, the logs and
//! the feed of a single Raft group, around a picture of all groups.

use super::View;
use super::workspace::Cards;
use crate::app::{App, Msg, Tab};
use crate::base::browser;
use crate::base::text::{self, t};
use crate::model::action::{Action, FaultSupport};
use crate::model::page::{DisplayMode, Page};
use crate::pages::ranges::{Board, GroupBar, Manage, RangesProps, headline};
use crate::panels::logs::Logs;
use crate::panels::panel::PanelProps;
use crate::source::ranges::Scene;
use crate::source::simulated::Sharded;
use crate::stage::Stage;
use crate::widgets::view_prop::ViewProp;
use raftwerk_core::trace::Role;
use raftwerk_sim::ranges::Event;
use raftwerk_wire::view::{ClusterView, NodeView};
use std::rc::Rc;
use yew::prelude::*;

impl App {
    pub(super) fn ranges_view(&self, ctx: &Context<Self>) -> Html {
        let scene = Rc::new(self.range_scene());
        let is_guided = self.current_view() == View::Lesson;
        let tabs: &[Tab] = if is_guided {
            &[Tab::Feed]
        } else {
            &[Tab::Feed, Tab::Manage]
        };
        let has_toolbar = !is_guided && !self.prefs.narrow;
        let toolbar = has_toolbar.then(|| self.range_toolbar(ctx));
        let cards = Cards {
            stage: self.range_stage(&scene, toolbar.unwrap_or_default()),
            lesson: self.has_lesson().then(|| self.lesson()),
            logs: Some(self.range_logs(&scene)),
            side: Some(self.tabs(ctx, tabs)),
            footer: self.footer(),
        };
        let scope = match self.current_view() {
            View::Lesson => "lesson-view",
            _ if scene.is_live => "is-live",
            _ => "playground",
        };
        let stale = self.has_lost_contact().then_some("stale");
        self.workspace(
            ctx,
            classes!(scope, stale, "with-ranges"),
            self.notice(),
            cards,
        )
    }

    /// Whether the stage has an action bar. A presentation of the playground or of Live keeps it.
    fn has_range_actions(&self) -> bool {
        self.router.page == Page::Workspace && self.router.display_mode != DisplayMode::Embed
    }

    pub(super) fn range_props(&self, scene: &Rc<Scene>) -> RangesProps {
        let is_interactive = self.current_view() == View::Ranges && !self.is_past();
        RangesProps {
            scene: scene.clone(),
            is_editable: is_interactive,
            can_restart: self.has_range_actions()
                && !self.is_past()
                && self.faults() == FaultSupport::All,
            reduced_motion: self.prefs.reduced_motion,
            selection: self.stage.selection,
            picked: self.stage.partition_side.clone(),
            lang: text::language(),
            dispatch: self.callbacks.dispatch.clone(),
        }
    }

    /// The headline, the picture and the action bar.
    pub(super) fn range_stage(&self, scene: &Rc<Scene>, toolbar: Html) -> Html {
        let view = self.current_view();
        let props = self.range_props(scene);
        let caption = self
            .live_caption()
            .unwrap_or_else(|| html! { <>{ headline(&props) }{ self.own_result() }</> });
        let target = ViewProp(Rc::new(self.action_target(scene)));
        let first_key = self
            .caps()
            .is_simulated()
            .then(|| Sharded::FIRST_KEY.to_string());
        html! {
            <Stage key="ranges" view={target} headline={self.feed.headline.clone().filter(|_| view == View::Ranges)} {caption} {toolbar}
                picture={html! { <Board ..props /> }} display={self.display_options()} selection={self.stage.selection}
                caps={self.caps()} past={self.is_past()} reduced_motion={self.prefs.reduced_motion} menu=0
                layout={self.stage.layout.clone()} nudge={(0, 0, 0)} layer={self.shared.borrow().layer.clone()}
                large={view == View::Presentation} range_key={self.stage.range_key.clone().or(first_key)} key_suffix={self.demo_key_suffix()}
                actions={self.has_range_actions()} faults={self.faults()} picked={self.stage.partition_side.clone()}
                draft={self.stage.draft.clone()} dispatch={&self.callbacks.dispatch} />
        }
    }

    /// The cluster on which the action bar acts: all nodes, led by the selected group's leader.
    fn action_target(&self, scene: &Scene) -> ClusterView {
        let mut view = ClusterView::clone(&self.feed.view);
        let leader = scene
            .group(scene.selected)
            .and_then(|group| scene.leader(group));
        for card in &mut view.nodes {
            let leads = leader.is_some_and(|leader| leader.node.0 == card.id);
            card.view = Some(NodeView {
                id: card.id,
                role: if leads { Role::Leader } else { Role::Follower },
                ..NodeView::default()
            });
        }
        view
    }

    fn range_toolbar(&self, ctx: &Context<Self>) -> Html {
        let dispatch = &self.callbacks.dispatch;
        let open_form = ctx.link().callback(|_| {
            // Deferred, because the tab must first render the form.
            browser::focus_after_render("#range-name");
            Msg::Tab(Tab::Manage)
        });
        html! {
            <div class="row rule-sets">
                <button id="ranges-new" onclick={open_form}>{ t!("ranges.add") }</button>
                if self.caps().is_simulated() {
                    <button id="ranges-join" onclick={dispatch.reform(|_| Action::ChangeRanges(Event::Join))}>{ t!("ranges.add-node") }</button>
                    <button id="ranges-close" onclick={dispatch.reform(|_| Action::Ranges(false))}>{ t!("ranges.one-group-view") }</button>
                }
            </div>
        }
    }

    /// The selected group's logs, below the buttons that act on it.
    pub(super) fn range_logs(&self, scene: &Rc<Scene>) -> Html {
        let logs = PanelProps {
            view: self.feed.logs.clone(),
            large: self.current_view() == View::Presentation,
            ..self.props()
        };
        html! {
            <div class="group-logs">
                <GroupBar ..self.range_props(scene) />
                // The key keeps the entries of the previous group from falling out of their rows.
                <div class="group-log"><Logs key={scene.selected.0} ..logs /></div>
            </div>
        }
    }

    pub(in crate::app) fn manage_ranges(&self) -> Html {
        let props = self.range_props(&Rc::new(self.range_scene()));
        html! { <Manage ranges={props} has_toolbar={!self.prefs.narrow} /> }
    }
}

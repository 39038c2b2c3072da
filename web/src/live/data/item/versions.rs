//! The versions of a key, their differences, and putting one back.

use super::{EditKind, KeyDetails, Msg, callback_for};
use crate::live::data::query::{Entry, Page};
use crate::live::data::{button, choice, diff, list, value};
use crate::text::t;
use crate::widgets::units::grouped;
use std::rc::Rc;
use yew::prelude::*;

/// Versions that are listed: at first, and each time that earlier ones are asked for.
const LISTED: [usize; 4] = [10, 50, 250, 999];

/// A version that is open.
pub struct SelectedVersion {
    /// The list stands still meanwhile, or a busy key would push the version out of it.
    history: Rc<Page>,
    at: usize,
    /// The version and the one before it, with all of their values.
    pub values: Result<(Rc<Entry>, Option<Rc<Entry>>), String>,
}

/// What is shown of it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Compare {
    Before,
    Now,
    Nothing,
}

async fn values(
    version: Rc<Entry>,
    before: Option<Rc<Entry>>,
) -> Result<(Rc<Entry>, Option<Rc<Entry>>), String> {
    let before = match before {
        Some(before) => before.with_full_value().await.ok(),
        None => None,
    };
    Ok((version.with_full_value().await?, before))
}

/// What there is to say about the time before the last of these versions.
fn beginning(history: &Page) -> String {
    let compacted = history.compacted;
    let lost = match history.entries.last() {
        _ if history.is_legacy => {
            return t!("data.no_history").to_string();
        }
        None if compacted > 0 => t!("data.lost_if_any").to_string(),
        Some(last) if last.deleted > 0 => t!("data.lost_earlier").to_string(),
        Some(last) if last.version == 2 => t!("data.lost_first").to_string(),
        Some(last) if last.version > 2 => t!("data.lost_up_to", last = last.version - 1),
        _ => return String::new(),
    };
    t!("data.compacted", lost, compacted)
}

impl KeyDetails {
    /// How many versions are listed at most.
    pub(super) fn version_limit(&self) -> usize {
        LISTED[self.depth.min(LISTED.len() - 1)]
    }

    fn shown_history(&self) -> Option<&Rc<Page>> {
        let frozen = self.chosen.as_ref().map(|chosen| &chosen.history);
        frozen.or(self.history.as_ref())
    }

    pub(super) fn select_version(&mut self, ctx: &Context<KeyDetails>, at: usize) {
        self.failed_change
            .take_if(|(deed, _)| *deed == EditKind::Restore);
        if self.chosen.take_if(|chosen| chosen.at == at).is_some() {
            return;
        }
        let Some(history) = self.shown_history().cloned() else {
            return;
        };
        let written = |at: usize| {
            history
                .entries
                .get(at)
                .filter(|one| one.deleted == 0)
                .cloned()
        };
        let (Some(version), before) = (written(at), written(at + 1)) else {
            return;
        };
        let link = ctx.link().clone();
        wasm_bindgen_futures::spawn_local(async move {
            let values = values(version, before).await;
            link.send_message(Msg::Chosen(Rc::new(SelectedVersion {
                history,
                at,
                values,
            })));
        });
    }

    pub(super) fn render_selected(&self, ctx: &Context<KeyDetails>) -> Html {
        let (version, before) = match self.chosen.as_ref().map(|chosen| &chosen.values) {
            None => return html! {},
            Some(Err(why)) => return html! { <p class="wrong" role="alert">{ why }</p> },
            Some(Ok(values)) => values,
        };
        let now = self.current.as_ref();
        let later = now.filter(|now| now.mod_revision != version.mod_revision);
        let shown = self.compare.unwrap_or(match before.as_ref().and(now) {
            Some(_) => Compare::Before,
            None => Compare::Nothing,
        });
        let one = |text, compare| {
            choice(
                text,
                compare == shown,
                callback_for(ctx, Msg::Compare(compare)),
            )
        };
        let body = match (shown, before, later) {
            (Compare::Before, Some(before), _) => diff::view(&before.data, &version.data),
            (Compare::Now, _, Some(now)) => diff::view(&version.data, &now.data),
            _ => value::view(&version.data, None, self.expand_button(ctx)),
        };
        html! { <>
            <div class="choices" role="group" aria-label={t!("data.version_view")}>
                if before.is_some() { { one(t!("data.changes"), Compare::Before) } }
                if later.is_some() { { one(t!("data.compare"), Compare::Now) } }
                { one(t!("data.value"), Compare::Nothing) }
            </div>
            { body }
        </> }
    }

    fn version(&self, ctx: &Context<KeyDetails>, all: &[Rc<Entry>], at: usize) -> Html {
        let entry = &all[at];
        let revision = entry.mod_revision.max(entry.deleted);
        let fact = html! { <span class="fact">{ t!("data.revision", revision) }</span> };
        if entry.deleted > 0 {
            return html! { <li key={revision}><p class="version"><b>{ t!("data.deleted") }</b><span />{ fact }</p></li> };
        }
        let chosen = self.chosen.as_ref().filter(|chosen| chosen.at == at);
        let is_current = revision == self.revision();
        let back = self.change_handler(ctx, Msg::Send(EditKind::Restore, self.revision()));
        let back = html! { <>
            { button("data-put-back", t!("data.restore"), back) }
            <span class="soft">{ t!("data.restore_about") }</span>
        </> };
        html! {
            <li key={revision}>
                <button class="version" data-version={entry.version.to_string()}
                    aria-expanded={if chosen.is_some() { "true" } else { "false" }}
                    onclick={callback_for(ctx, Msg::Choose(at))}>
                    <b>
                        { format!("Version {}", entry.version) }
                        if is_current { <span class="badge">{ "now" }</span> }
                    </b>
                    { list::preview(entry, all.get(at + 1)) }
                    { fact }
                </button>
                if let Some(chosen) = chosen {
                    <div id="data-chosen" tabindex="-1">
                        { self.rendered_values.1.clone() }
                        if !is_current && chosen.values.is_ok() {
                            <div class="row">{ KeyDetails::buttons_if_unlocked(ctx, "data-arm-back", back) }</div>
                        }
                        { self.failure_notice(ctx, true) }
                    </div>
                }
            </li>
        }
    }

    pub(super) fn versions(&self, ctx: &Context<KeyDetails>) -> Html {
        let Some(history) = self.shown_history() else {
            return html! {};
        };
        let has_more = history.more || history.entries.len() > self.version_limit();
        let end = match has_more {
            false => beginning(history),
            true if self.depth + 1 < LISTED.len() => String::new(),
            true => t!(
                "data.showing_last",
                count = grouped(self.version_limit() as u64)
            ),
        };
        if history.entries.is_empty() && end.is_empty() {
            return html! {};
        }
        let rows = 0..history.entries.len().min(self.version_limit());
        html! {
            <section id="data-versions">
                <h3>{ t!("data.versions") }</h3>
                if self.history.as_ref().is_some_and(|newest| newest.entries.first() != history.entries.first()) {
                    <p class="soft">{ t!("data.close_version") }</p>
                }
                <ol>{ for rows.map(|at| self.version(ctx, &history.entries, at)) }</ol>
                if !end.is_empty() {
                    <p class="soft">{ end }</p>
                } else if has_more {
                    <p>{ button("data-earlier", t!("data.earlier_versions"), Some(callback_for(ctx, Msg::Earlier))) }</p>
                }
            </section>
        }
    }
}

//! A key's version history: listing, comparing and restoring versions.

use super::{EditKind, KeyDetails, Msg, callback_for};
use crate::base::text::t;
use crate::base::units::grouped;
use crate::pages::data::query::{Entry, Page};
use crate::pages::data::{button, choice, diff, list, value};
use std::rc::Rc;
use yew::prelude::*;

/// The number of versions listed initially, and after each click on "Earlier versions".
const VERSION_LIMITS: [usize; 4] = [10, 50, 250, 999];

/// The open version.
pub struct SelectedVersion {
    /// A frozen copy of the list, because writes to a hot key would push the version out of it.
    history: Rc<Page>,
    index: usize,
    /// The version and its predecessor, with their full values.
    pub values: Result<(Rc<Entry>, Option<Rc<Entry>>), String>,
}

/// What the open version is compared with.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Compare {
    /// The preceding version.
    Before,
    /// The key's current version.
    Now,
    Nothing,
}

/// Loads a version's full value, and its predecessor's if possible.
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

/// Describes the earlier versions that were compacted, or returns an empty string if there are none.
fn compaction_notice(history: &Page) -> String {
    let compacted = history.compacted;
    // The last entry is the oldest that is left. A key's versions count from 1, so a higher
    // version number means that earlier ones were compacted.
    let lost = match history.entries.last() {
        None if compacted > 0 => t!("data.lost_if_any").to_string(),
        Some(last) if last.is_deletion() => t!("data.lost_earlier").to_string(),
        Some(last) if last.version == 2 => t!("data.lost_first").to_string(),
        Some(last) if last.version > 2 => t!("data.lost_up_to", last = last.version - 1),
        _ => return String::new(),
    };
    t!("data.compacted", lost, compacted)
}

impl KeyDetails {
    /// The current maximum number of listed versions.
    pub(super) fn version_limit(&self) -> usize {
        VERSION_LIMITS[self.expansions.min(VERSION_LIMITS.len() - 1)]
    }

    /// The listed versions. The list is frozen while a version is open, so that its index stays
    /// valid.
    fn shown_history(&self) -> Option<&Rc<Page>> {
        let frozen = self
            .edit
            .selected
            .as_ref()
            .map(|selected| &selected.history);
        frozen.or(self.history.as_ref())
    }

    /// The newest version that the user has seen. Neither the frozen list nor the editor shows later ones.
    fn seen_version(&self) -> Option<Rc<Entry>> {
        if let Some(draft) = &self.edit.draft {
            return draft.original.clone();
        }
        let newest = self.shown_history()?.entries.first();
        newest.filter(|entry| !entry.is_deletion()).cloned()
    }

    /// Opens the version at `index` of the list, or closes it if it is already open.
    pub(super) fn select_version(&mut self, ctx: &Context<KeyDetails>, index: usize) {
        self.edit
            .failed_change
            .take_if(|(kind, _)| *kind == EditKind::Restore);
        if self
            .edit
            .selected
            .take_if(|selected| selected.index == index)
            .is_some()
        {
            return;
        }
        let Some(history) = self.shown_history().cloned() else {
            return;
        };
        let live_version = |index: usize| {
            history
                .entries
                .get(index)
                .filter(|entry| !entry.is_deletion())
                .cloned()
        };
        let (Some(version), before) = (live_version(index), live_version(index + 1)) else {
            return;
        };
        let link = ctx.link().clone();
        wasm_bindgen_futures::spawn_local(async move {
            let values = values(version, before).await;
            link.send_message(Msg::VersionLoaded(Rc::new(SelectedVersion {
                history,
                index,
                values,
            })));
        });
    }

    /// Renders the open version as a diff or as a plain value, with buttons to switch between them.
    pub(super) fn render_selected(&self, ctx: &Context<KeyDetails>) -> Html {
        let (version, before) = match self.edit.selected.as_ref().map(|selected| &selected.values) {
            None => return html! {},
            Some(Err(err)) => return html! { <p class="wrong" role="alert">{ err }</p> },
            Some(Ok(values)) => values,
        };
        let current = self.current.as_ref();
        let later = current.filter(|current| current.mod_revision != version.mod_revision);
        // By default, show what the version changed. For a deleted key, show its plain value.
        let default_mode = if before.is_some() && current.is_some() {
            Compare::Before
        } else {
            Compare::Nothing
        };
        let shown = self.compare.unwrap_or(default_mode);
        let mode_button = |text, compare| {
            choice(
                text,
                compare == shown,
                callback_for(ctx, Msg::Compare(compare)),
            )
        };
        let body = match (shown, before, later) {
            (Compare::Before, Some(before), _) => diff::view(&before.data, &version.data),
            (Compare::Now, _, Some(current)) => diff::view(&version.data, &current.data),
            _ => value::view(&version.data, None, self.expand_button(ctx)),
        };
        html! { <>
            <div class="segments" role="group" aria-label={t!("data.version_view")}>
                if before.is_some() { { mode_button(t!("data.changes"), Compare::Before) } }
                if later.is_some() { { mode_button(t!("data.compare"), Compare::Now) } }
                { mode_button(t!("data.value"), Compare::Nothing) }
            </div>
            { body }
        </> }
    }

    /// Renders one row of the version list, expanded if that version is open.
    fn version(&self, ctx: &Context<KeyDetails>, entries: &[Rc<Entry>], index: usize) -> Html {
        let entry = &entries[index];
        let revision = entry.mod_revision.max(entry.deleted);
        let fact = html! { <span class="fact">{ t!("data.revision", revision) }</span> };
        if entry.is_deletion() {
            return html! { <li key={revision}><p class="version"><b>{ t!("data.deleted") }</b><span />{ fact }</p></li> };
        }
        let selected = self
            .edit
            .selected
            .as_ref()
            .filter(|selected| selected.index == index);
        let is_current = revision == self.revision();
        let is_in_open_version = true;
        let restore = Msg::Send(EditKind::Restore, self.seen_version());
        let restore = self.change_handler(ctx, restore);
        let restore = html! { <>
            { button("data-put-back", t!("data.restore"), restore) }
            <span class="soft">{ t!("data.restore_about") }</span>
        </> };
        html! {
            <li key={revision}>
                <button class="version" data-version={entry.version.to_string()}
                    aria-expanded={if selected.is_some() { "true" } else { "false" }}
                    disabled={self.edit.is_pending} onclick={callback_for(ctx, Msg::SelectVersion(index))}>
                    <b>
                        { format!("Version {}", entry.version) }
                        if is_current { <span class="badge">{ "now" }</span> }
                    </b>
                    { list::preview(entry, entries.get(index + 1)) }
                    { fact }
                </button>
                if let Some(selected) = selected {
                    <div id="data-chosen" tabindex="-1">
                        { self.selected_html.clone() }
                        if !is_current && selected.values.is_ok() {
                            <div class="row">{ KeyDetails::buttons_if_unlocked(ctx, "data-arm-back", restore) }</div>
                        }
                        { self.failure_notice(ctx, is_in_open_version) }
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
        let footer = match has_more {
            false => compaction_notice(history),
            // The list can still be extended, so it ends with a button instead of a footer.
            true if self.expansions + 1 < VERSION_LIMITS.len() => String::new(),
            true => t!(
                "data.showing_last",
                count = grouped(self.version_limit() as u64)
            ),
        };
        if history.entries.is_empty() && footer.is_empty() {
            return html! {};
        }
        // The list is frozen while a version is open, so newer versions may be missing from it.
        let is_outdated = self
            .history
            .as_ref()
            .is_some_and(|newest| newest.entries.first() != history.entries.first());
        let rows = 0..history.entries.len().min(self.version_limit());
        html! {
            <section id="data-versions">
                <h3>{ t!("data.versions") }</h3>
                if is_outdated {
                    <p class="soft">{ t!("data.close_version") }</p>
                }
                <ol>{ for rows.map(|index| self.version(ctx, &history.entries, index)) }</ol>
                if !footer.is_empty() {
                    <p class="soft">{ footer }</p>
                } else if has_more {
                    <p>{ button("data-earlier", t!("data.earlier_versions"), self.edit_handler(ctx, Msg::ListEarlier)) }</p>
                }
            </section>
        }
    }
}

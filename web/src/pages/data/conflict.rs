//! The view of a change that was rejected because its keys had changed.
//!
//! It shows the versions that the user has not seen. Proceeding is conditional on exactly those, so a
//! further write leads here again.

use super::{diff, value};
use crate::base::text::t;
use raftwerk_bulk::escape_key;
use yew::prelude::*;

/// A version that the change would replace or delete.
pub struct Unseen<'a> {
    /// Set unless the panel's title names the key.
    pub key: Option<&'a [u8]>,
    pub revision: u64,
    pub lease: Option<i64>,
    pub value: &'a [u8],
    /// The value that the user saw instead, if any.
    pub seen: Option<&'a [u8]>,
    /// The value that the change writes, or `None` if it deletes the key.
    pub new: Option<&'a [u8]>,
}

impl Unseen<'_> {
    fn view(&self) -> Html {
        let revision = self.revision;
        let caption = match (self.new, self.lease, self.seen) {
            (Some(_), Some(lease), _) => t!("data.leased_revision_is", revision, lease),
            (Some(_), None, _) => t!("data.revision_is", revision),
            (None, _, Some(_)) => t!("data.deletes_changed", revision),
            (None, _, None) => t!("data.deletes_new", revision),
        };
        html! { <>
            <p>
                if let Some(key) = self.key { <b class="mono">{ escape_key(key) }</b> }
                { caption }
            </p>
            { match (self.new, self.seen) {
                (Some(new), _) => diff::view(self.value, new),
                (None, Some(seen)) => diff::view(seen, self.value),
                (None, None) => html! { <value::Expandable value={self.value.to_vec()} /> },
            } }
        </> }
    }
}

/// Renders why a change was not applied and what it would discard, followed by `buttons`.
pub fn view(reason: &str, versions: &[Unseen], buttons: Html) -> Html {
    html! {
        <div id="data-conflict" role="alert" tabindex="-1">
            <p><b>{ reason }</b></p>
            <>{ for versions.iter().map(Unseen::view) }</>
            { buttons }
        </div>
    }
}

/// Ignores the second half of a double click, by which the button may refer to a newer version.
pub fn single_click(onclick: Callback<MouseEvent>) -> Callback<MouseEvent> {
    Callback::from(move |event: MouseEvent| {
        if event.detail() <= 1 {
            onclick.emit(event);
        }
    })
}

//! The Share popover: the link, a note on the current event, and saving and opening files.

use crate::app::files::{self, OpenResult};
use crate::base::browser::{self, find};
use crate::base::text::t;
use crate::model::action::Action;
use crate::model::cluster::Capabilities;
use crate::pages::export::save;
use crate::source::live::http;
use crate::widgets::shortcuts::{self, Shortcut};
use raftwerk_sim::MAX_ANNOTATION_CHARS;
use wasm_bindgen::JsCast;
use web_sys::{HtmlInputElement, HtmlTextAreaElement};
use yew::prelude::*;

/// Some applications truncate links with more characters than this.
const LONG_LINK_LEN: usize = 2_000;

#[derive(Properties, PartialEq)]
pub struct ShareProps {
    /// The link, if the run fits into one.
    pub link: Option<AttrValue>,
    /// The note on the current event.
    pub annotation: AttrValue,
    /// The current time, formatted.
    pub moment: AttrValue,
    pub caps: Capabilities,
    /// Whether a recording of a live cluster is shown. It came from a file, so it has no link.
    pub recorded: bool,
    /// Whether the Ranges view is shown. Its runs always fit in a link and have no notes.
    pub ranges: bool,
    /// Whether the page shows a run or a cluster. Other pages only have a link.
    pub has_run: bool,
    pub dispatch: Callback<Action>,
    /// Receives a file that the user opens.
    pub on_file: Callback<OpenResult>,
}

/// The popover below the Share button.
#[function_component]
pub fn Share(props: &ShareProps) -> Html {
    let can_annotate = props.has_run && props.caps.is_simulated() && !props.ranges;
    // The Ranges view of a live cluster has nothing to save.
    let can_save = props.has_run && (props.caps.is_simulated() || !props.ranges);
    let input = use_node_ref();
    // A click from the note into the link saves the note, and the new link would drop the selection.
    use_effect_with(props.link.clone(), |_| {
        if let Some(field) = find("#share-link:focus") {
            field.unchecked_into::<HtmlInputElement>().select();
        }
    });
    html! {
        <section id="share" class="popover" aria-label={t!("share.title")}>
            if !props.recorded {
                <h2>{ "Link" }</h2>
                { link(props) }
            }
            if can_annotate {
                <h2>{ t!("share.note-at", time = props.moment) }</h2>
                { annotation_field(props) }
            }
            if can_save {
                <h2>{ t!("share.file") }</h2>
                { file(props, input) }
            }
            if props.has_run { { crate::pages::export::buttons(&props.dispatch) } }
        </section>
    }
}

fn link(props: &ShareProps) -> Html {
    let Some(link) = &props.link else {
        return html! { <p>{ t!("share.too-long") }</p> };
    };
    let copy = props.dispatch.reform(|_: MouseEvent| Action::CopyLink);
    let select = |event: FocusEvent| event.target_unchecked_into::<HtmlInputElement>().select();
    let hint = if !props.caps.is_simulated() {
        t!("live.link_hint")
    } else if link.len() > LONG_LINK_LEN {
        t!("share.long-link")
    } else {
        t!("share.link-hint")
    };
    html! { <>
        <div class="row">
            <input id="share-link" class="mono" readonly=true value={link.clone()} onfocus={select}
                aria-label="Link" />
            <button id="copy-link" class="primary" title={shortcuts::tooltip(t!("share.copy-link"), Shortcut::CopyLink)}
                onclick={copy}>{ t!("share.copy") }</button>
        </div>
        if props.has_run { <p class="soft">{ hint }</p> }
    </> }
}

fn annotation_field(props: &ShareProps) -> Html {
    let max_length = MAX_ANNOTATION_CHARS.to_string();
    let onchange = props.dispatch.reform(|event: Event| {
        Action::Annotate(event.target_unchecked_into::<HtmlTextAreaElement>().value())
    });
    // Escape removes the field before it can report a change.
    let save = onchange.clone();
    let onkeydown = move |event: KeyboardEvent| {
        if event.key() == "Escape" {
            save.emit(event.into());
        }
    };
    html! {
        <textarea id="share-remark" rows="2" maxlength={max_length} {onchange} {onkeydown}
            value={props.annotation.clone()} aria-label={t!("share.note")}
            placeholder={t!("share.note-hint")} />
    }
}

/// The buttons that save the run or recording, and open a file.
fn file(props: &ShareProps, input: NodeRef) -> Html {
    let save = props.dispatch.reform(|_: MouseEvent| Action::SaveRun);
    let choose = {
        let input = input.clone();
        Callback::from(move |_: MouseEvent| {
            if let Some(input) = input.cast::<HtmlInputElement>() {
                input.click();
            }
        })
    };
    let can_record = !props.caps.is_simulated() && !props.recorded;
    let on_file = props.on_file.clone();
    let onchange = Callback::from(move |event: Event| {
        let input = event.target_unchecked_into::<HtmlInputElement>();
        if let Some(file) = input.files().and_then(|files| files.get(0)) {
            files::open(&file, on_file.clone());
        }
        // Reset the input so that choosing the same file again fires a change event.
        input.set_value("");
    });
    html! { <>
        if can_record {
            <label class="check">
                <input id="record-data" type="checkbox" />
                <span>{ t!("replay.save_with_data") }</span>
            </label>
        }
        <div class="row">
            if props.caps.is_simulated() {
                <button id="save-run" onclick={save}>{ t!("share.save") }</button>
            } else if can_record {
                <button id="save-past" onclick={save_recording(props.dispatch.clone())}>{ t!("recording.save") }</button>
            }
            <button onclick={choose}>{ t!("share.open") }</button>
            <input id="open-run" type="file" hidden=true ref={input} {onchange} />
        </div>
        <p class="soft">{ t!("share.drop") }</p>
    </> }
}

/// Downloads the nodes' history. A plain link could not send the token to another node.
fn save_recording(dispatch: Callback<Action>) -> Callback<MouseEvent> {
    Callback::from(move |_| {
        let dispatch = dispatch.clone();
        let includes_data = find("#record-data:checked").is_some();
        wasm_bindgen_futures::spawn_local(async move {
            let saved = match http::fetch_history(None).await {
                Some(mut recording) => {
                    if !includes_data {
                        recording.remove_data();
                    }
                    let json = serde_json::to_vec(&recording).expect("all map keys are strings");
                    save::bytes("raftwerk-recording.json", "application/json", &json)
                }
                None => Err(t!("connection.no_recording").to_string()),
            };
            if let Err(err) = saved {
                dispatch.emit(Action::Toast(err));
            }
        });
    })
}

/// Copies a link to the clipboard and reports the result in a toast.
pub fn copy(link: &str, dispatch: Callback<Action>) {
    browser::copy(link, move |is_copied| {
        let text = match is_copied {
            true => t!("share.copied"),
            false if browser::can_copy() => t!("share.copy-failed"),
            false => t!("share.no-clipboard"),
        };
        dispatch.emit(Action::Toast(text.to_string()));
    });
}

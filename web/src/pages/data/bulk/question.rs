//! Lets the user choose between two destinations.

use super::task::display;
use super::{Bulk, Msg, callback, sentence};
use crate::base::text::t;
use raftwerk_bulk::{Ambiguity, Destination, Document, Error};
use yew::prelude::*;

pub struct Question {
    text: String,
    choices: Vec<Choice>,
}

struct Choice {
    id: &'static str,
    label: &'static str,
    /// The resulting folder, or an example key.
    example: String,
    destination: Destination,
}

impl Question {
    /// Returns `None` if the file's keys already lie within the open folder.
    pub fn about_folder(document: &Document, open: &[u8]) -> Option<Question> {
        let folder = document.folder();
        let choice = |id, label, to: &[u8]| Choice {
            id,
            label,
            example: display(to),
            destination: Destination::new(&folder, to),
        };
        let is_outside = document.entries.keys().any(|key| !key.starts_with(open));
        is_outside.then(|| Question {
            text: t!("bulk.other_folder").to_string(),
            choices: vec![
                choice("bulk-file-folder", t!("bulk.use_file_folder"), &folder),
                choice("bulk-open-folder", t!("bulk.use_open_folder"), open),
            ],
        })
    }

    pub fn about_prefix(ambiguity: &Ambiguity, entered: Destination) -> Question {
        let mut text = sentence(&Error::Ambiguous(ambiguity.clone().into()).to_string());
        let mut choices = Vec::new();
        if let Some(key) = &ambiguity.folder_key {
            choices.push(Choice {
                id: "bulk-as-folder",
                label: t!("bulk.as_folder"),
                example: display(key),
                destination: ambiguity.folder.clone(),
            });
        } else {
            text += " ";
            text += &t!("bulk.neighbor", folder = display(&ambiguity.folder.from));
        }
        choices.push(Choice {
            id: "bulk-literal",
            label: t!("bulk.literal"),
            example: display(&ambiguity.literal_key),
            destination: Destination {
                is_literal: true,
                ..entered
            },
        });
        Question { text, choices }
    }

    pub fn view(&self, bulk: &Bulk) -> Html {
        let button = |choice: &Choice| {
            let destination = choice.destination.clone();
            let onclick = callback(bulk, move |_| Msg::Choose(destination.clone()));
            html! { <button id={choice.id} {onclick}><b>{ choice.label }</b><span class="mono">{ &choice.example }</span></button> }
        };
        html! { <>
            <p id="bulk-question" role="alert">{ &self.text }</p>
            <div id="bulk-choices" role="group" aria-labelledby="bulk-question">{ for self.choices.iter().map(button) }</div>
        </> }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_bulk::{Bytes, Format};

    #[test]
    fn file_from_outside_the_open_folder_needs_a_choice() {
        for (prefix, open, expected) in [
            ("a/b/", "c/", &["a/b/", "c/"][..]),
            ("a/b", "c/", &["a/b/", "c/"]),
            ("", "c/", &["top level", "c/"]),
            ("", "a/b/", &[]),
            ("a/b/", "a/", &[]),
        ] {
            let document = Document {
                format: Format::Raftwerk,
                prefix: prefix.as_bytes().into(),
                entries: [(Bytes::from(&b"a/b/port"[..]), Bytes::default())].into(),
                leased: 0,
            };
            let question = Question::about_folder(&document, open.as_bytes());
            let choices = question.into_iter().flat_map(|question| question.choices);
            assert_eq!(
                Vec::from_iter(choices.map(|choice| choice.example)),
                expected
            );
        }
    }
}

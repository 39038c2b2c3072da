//! Whole pieces of markup in the reader's language, so that a panel need not ask for each of its labels.

use super::{Words, words};
use std::rc::Rc;
use yew::Html;

/// The attributes that are seen or read aloud.
const SPOKEN: [&str; 3] = ["title", "aria-label", "placeholder"];

/// `html!` whose texts are translated. Components inside it translate their own. What a user has
/// written belongs into an element with `translate="no"`.
macro_rules! translated {
    ($($markup:tt)*) => {
        $crate::lessons::words::translate(yew::html! { $($markup)* })
    };
}
pub(crate) use translated;

/// See [`translated`].
pub fn translate(mut html: Html) -> Html {
    if words().phrases.is_some() {
        visit(&mut html, words());
    }
    html
}

fn visit(html: &mut Html, words: &Words) {
    match html {
        Html::VText(text) => text.text = words.say(&text.text).into(),
        Html::VList(list) => {
            for child in Rc::make_mut(list).iter_mut() {
                visit(child, words);
            }
        }
        Html::VTag(tag) => {
            if tag
                .attributes
                .iter()
                .any(|pair| pair == ("translate", "no"))
            {
                return;
            }
            let tag = Rc::make_mut(tag);
            for name in SPOKEN {
                let found = tag.attributes.iter().find(|(other, _)| *other == name);
                if let Some(said) = found.map(|(_, text)| words.say(text)) {
                    tag.add_attribute(name, said);
                }
            }
            if let Some(children) = tag.children_mut() {
                visit(children, words);
            }
        }
        _ => {}
    }
}

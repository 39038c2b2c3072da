//! Texts that may be long: shown shortened, and whole after one click.

use crate::text::t;
use yew::prelude::*;

/// Most characters shown at first.
const SHORT: usize = 48;

/// The beginning of a text, if it is a long one.
#[must_use]
pub fn shortened(text: &str) -> Option<String> {
    let more = text.char_indices().nth(SHORT).is_some();
    more.then(|| text.chars().take(SHORT - 1).chain(['\u{2026}']).collect())
}

/// Props of [`Long`].
#[derive(Properties, PartialEq)]
pub struct LongProps {
    /// The text.
    pub text: AttrValue,
    /// Gets the text where only its beginning is known, as of a live node; it is asked for when all of it
    /// is wanted, and answers by the callback that it gets.
    #[prop_or_default]
    pub fetch: Option<Callback<Callback<AttrValue>>>,
}

/// A text with a button for the rest of it.
#[function_component]
pub fn Long(props: &LongProps) -> Html {
    let open = use_state_eq(|| false);
    let fetched = use_state_eq(|| None::<AttrValue>);
    {
        // Another text is shortened again.
        let (open, fetched) = (open.clone(), fetched.clone());
        use_effect_with(props.text.clone(), move |_| {
            open.set(false);
            fetched.set(None);
        });
    }
    let short = match &props.fetch {
        Some(_) => Some(props.text.to_string()),
        None => shortened(&props.text),
    };
    let Some(short) = short else {
        return html! { <>{ &props.text }</> };
    };
    let onclick = {
        let (open, fetched, fetch) = (open.clone(), fetched.clone(), props.fetch.clone());
        Callback::from(move |_: MouseEvent| {
            if let Some(fetch) = fetch.as_ref().filter(|_| !*open) {
                let fetched = fetched.clone();
                fetch.emit(Callback::from(move |text| fetched.set(Some(text))));
            }
            open.set(!*open);
        })
    };
    let whole = match (&*fetched, &props.fetch) {
        (Some(text), _) => text.clone(),
        (None, Some(_)) => AttrValue::from(format!("{short} (loading)")),
        (None, None) => props.text.clone(),
    };
    html! { <>
        <span class="long">{ if *open { whole } else { short.into() } }</span>
        { " " }
        <button class="link" aria-expanded={open.to_string()} {onclick}>
            { if *open { t!("app.show-less") } else { t!("app.show-all") } }</button>
    </> }
}

#[cfg(test)]
mod tests {
    use super::shortened;

    #[test]
    fn only_long_texts_are_shortened() {
        assert_eq!(shortened(&"x".repeat(48)), None);
        let short = shortened(&"\u{e9}".repeat(49)).unwrap();
        assert_eq!(short.chars().count(), 48);
        assert!(short.ends_with('\u{2026}'));
    }
}

//! Text that is truncated until the user expands it.

use crate::base::text::t;
use yew::prelude::*;

/// The maximum length of collapsed text, in characters.
const MAX_CHARS: usize = 48;

/// Truncates text with an ellipsis. Returns `None` if it already fits.
#[must_use]
pub fn shortened(text: &str) -> Option<String> {
    let is_long = text.char_indices().nth(MAX_CHARS).is_some();
    is_long.then(|| {
        text.chars()
            .take(MAX_CHARS - 1)
            .chain(['\u{2026}'])
            .collect()
    })
}

/// Props of [`ExpandableText`].
#[derive(Properties, PartialEq)]
pub struct ExpandableTextProps {
    /// The text, or its prefix if `fetch` is set.
    pub text: AttrValue,
    /// Fetches the full text, for example from a live node. It is called on expansion, and passes
    /// the result to the callback that it receives.
    #[prop_or_default]
    pub fetch: Option<Callback<Callback<AttrValue>>>,
}

/// Text with a button that expands or collapses it.
#[function_component]
pub fn ExpandableText(props: &ExpandableTextProps) -> Html {
    let open = use_state_eq(|| false);
    let fetched = use_state_eq(|| None::<AttrValue>);
    {
        // Collapse whenever the text changes.
        let open = open.clone();
        let fetched = fetched.clone();
        use_effect_with(props.text.clone(), move |_| {
            open.set(false);
            fetched.set(None);
        });
    }
    // If the full text must be fetched, `props.text` is already just its beginning.
    let short = match &props.fetch {
        Some(_) => Some(props.text.to_string()),
        None => shortened(&props.text),
    };
    let Some(short) = short else {
        return html! { <>{ &props.text }</> };
    };
    let onclick = {
        let open = open.clone();
        let fetched = fetched.clone();
        let fetch = props.fetch.clone();
        Callback::from(move |_: MouseEvent| {
            if let Some(fetch) = fetch.as_ref().filter(|_| !*open) {
                let fetched = fetched.clone();
                fetch.emit(Callback::from(move |text| fetched.set(Some(text))));
            }
            open.set(!*open);
        })
    };
    let full_text = match (&*fetched, &props.fetch) {
        (Some(text), _) => text.clone(),
        (None, Some(_)) => AttrValue::from(format!("{short} (loading)")),
        (None, None) => props.text.clone(),
    };
    html! { <>
        <span class="long">{ if *open { full_text } else { short.into() } }</span>
        { " " }
        <button class="link" aria-expanded={open.to_string()} {onclick}>
            { if *open { t!("app.show-less") } else { t!("app.show-all") } }</button>
    </> }
}

#[cfg(test)]
mod tests {
    use super::shortened;

    #[test]
    fn only_long_text_is_truncated() {
        assert_eq!(shortened(&"x".repeat(48)), None);
        let short = shortened(&"\u{e9}".repeat(49)).unwrap();
        assert_eq!(short.chars().count(), 48);
        assert!(short.ends_with('\u{2026}'));
    }
}

//! What stands behind the page, as its server says in `<meta name="raftwerk-mode">`.
//!
//! `cargo xtask play` serves the page before the real nodes are built. The page then fetches itself again
//! and again until that tag names a cluster, so it offers *Live* without a reload.

use crate::action::{Action, Mode};
use crate::live::http;
use crate::live::requests::Request;
use crate::text::{self, t};
use gloo_timers::callback::Timeout;
use web_sys::Element;
use yew::prelude::*;

/// How often the page asks whether the real nodes run (milliseconds).
const PAUSE: u32 = 1_000;

/// What stands behind the page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Host {
    /// The server does not say. It may pass requests on to a cluster, as `trunk serve` does.
    Unknown,
    /// A server of a cluster. It lets no other page show this one.
    Cluster,
    /// A plain web server.
    Site,
    /// `cargo xtask play`, while it builds the real nodes.
    Building,
    /// The same, after that build failed.
    Failed,
    /// The same, on a system on which real nodes do not run.
    Unsupported,
    /// It ended before the real nodes ran.
    Ended,
}

/// The word of a single node; `raftwerk play` has another.
const NODE: &str = "live";

/// The words of the tag.
const WORDS: [(Host, &str); 7] = [
    (Host::Cluster, "play"),
    (Host::Cluster, NODE),
    (Host::Site, "playground"),
    (Host::Building, "building"),
    (Host::Failed, "failed"),
    (Host::Unsupported, "unsupported"),
    (Host::Ended, "ended"),
];

fn tag() -> Option<Element> {
    let document = web_sys::window()?.document()?;
    document
        .query_selector("meta[name=\"raftwerk-mode\"]")
        .ok()?
}

impl Host {
    /// What stands behind this page now.
    #[must_use]
    pub fn now() -> Host {
        let word = tag().and_then(|tag| tag.get_attribute("content"));
        Host::named(&word.unwrap_or_default())
    }

    /// Whether a node itself serves the page, which then opens on its cluster.
    #[must_use]
    pub fn is_node() -> bool {
        tag()
            .and_then(|tag| tag.get_attribute("content"))
            .as_deref()
            == Some(NODE)
    }

    fn named(word: &str) -> Host {
        let found = WORDS.iter().find(|(_, name)| *name == word);
        found.map_or(Host::Unknown, |(host, _)| *host)
    }

    /// What the text of a page says.
    fn of_page(page: &str) -> Host {
        let tag = page.split_once("\"raftwerk-mode\" content=\"");
        let word = tag.and_then(|(_, rest)| rest.split('"').next());
        Host::named(word.unwrap_or_default())
    }

    /// Whether there may be a cluster to ask.
    #[must_use]
    pub fn has_live(self) -> bool {
        matches!(self, Host::Unknown | Host::Cluster)
    }

    /// Whether the real nodes may still come, in this start of `cargo xtask play` or in the next.
    fn may_change(self) -> bool {
        matches!(self, Host::Building | Host::Failed | Host::Ended)
    }

    /// What there is to say about the real nodes.
    #[must_use]
    pub fn news(self) -> Option<&'static str> {
        Some(match self {
            Host::Unknown => return None,
            Host::Site => t!("host.none"),
            Host::Cluster => t!("host.running"),
            Host::Building => t!("host.building"),
            Host::Failed => t!("host.failed"),
            Host::Unsupported => t!("host.unsupported"),
            Host::Ended => t!("host.ended"),
        })
    }
}

/// Reports every change of [`Host::now`], for as long as one may come.
pub fn watch(changed: Callback<Host>) {
    if !Host::now().may_change() {
        return;
    }
    let ask = async move {
        let request = Request {
            method: "GET",
            path: "./".to_string(),
            body: None,
        };
        let host = match http::send(&request).await {
            Ok(reply) => Host::of_page(&reply.body),
            Err(http::NoAnswer::Broke) => Host::Ended,
            // The real server accepts connections only when its nodes have started.
            Err(_) => Host::Unknown,
        };
        let word = WORDS.iter().find(|(named, _)| *named == host);
        if let Some(((_, word), tag)) = word.zip(tag()).filter(|_| host != Host::now()) {
            let _ = tag.set_attribute("content", word);
            changed.emit(host);
        }
        watch(changed);
    };
    Timeout::new(PAUSE, || wasm_bindgen_futures::spawn_local(ask)).forget();
}

/// The line below the top bar that says how far the real nodes are.
pub fn line(host: Host, act: &Callback<Action>, close: &Callback<()>) -> Html {
    let Some(news) = host.news() else {
        return html! {};
    };
    let live = act.reform(|_: MouseEvent| Action::Mode(Mode::Live));
    html! {
        <section id="nodes-news" class="notice nodes-news" lang={text::language()} aria-label={t!("host.name")}>
            <p role="status">{ news }</p>
            if host == Host::Cluster {
                <button id="show-live" class="primary" onclick={live}>{ t!("host.show") }</button>
            }
            <button id="nodes-news-close" onclick={close.reform(|_: MouseEvent| ())}>{ t!("common.close") }</button>
        </section>
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tag_is_found_in_the_text_of_a_page() {
        for (host, word) in WORDS {
            let page = format!("<head><meta name=\"raftwerk-mode\" content=\"{word}\" /><title>");
            assert_eq!(Host::of_page(&page), host);
        }
        assert_eq!(Host::of_page(include_str!("../index.html")), Host::Unknown);
    }
}

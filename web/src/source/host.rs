//! The kind of server that hosts the web UI, read from `<meta name="raftwerk-mode">`.
//!
//! `cargo xtask play` serves the UI while the server is still compiling. The UI polls its own URL
//! until the tag reports a cluster, so that it can offer Live mode without a reload.

use crate::base::browser::document;
use crate::base::text::t;
use crate::source::live::http;
use crate::source::live::requests::Request;
use gloo_timers::callback::Timeout;
use web_sys::Element;
use yew::prelude::*;

const POLL_INTERVAL_MS: u32 = 1_000;

/// The kind of server that hosts the web UI.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Host {
    /// The page has no `raftwerk-mode` meta tag. The server may still proxy requests to a cluster,
    /// as `trunk serve` does.
    Unknown,
    /// A cluster's server, which forbids embedding the UI in other pages.
    Cluster,
    /// A static web server.
    StaticSite,
    /// `cargo xtask play`, while it builds the server.
    Building,
    /// `cargo xtask play`, after the build failed.
    Failed,
    /// `cargo xtask play`, on a platform that the server does not support.
    Unsupported,
    /// `cargo xtask play` exited before the cluster started.
    Ended,
}

/// The mode that a single node reports. `raftwerk play` reports "play".
const NODE_MODE: &str = "live";

/// The values of the `raftwerk-mode` meta tag, with which a server identifies itself to the UI.
const MODES: [(Host, &str); 7] = [
    (Host::Cluster, "play"),
    (Host::Cluster, NODE_MODE),
    (Host::StaticSite, "playground"),
    (Host::Building, "building"),
    (Host::Failed, "failed"),
    (Host::Unsupported, "unsupported"),
    (Host::Ended, "ended"),
];

fn mode_tag() -> Option<Element> {
    let document = document()?;
    document
        .query_selector("meta[name=\"raftwerk-mode\"]")
        .ok()?
}

impl Host {
    /// Reads the current page's tag.
    #[must_use]
    pub fn current() -> Host {
        let mode = mode_tag().and_then(|tag| tag.get_attribute("content"));
        Host::from_mode(&mode.unwrap_or_default())
    }

    /// Whether a node serves the UI directly. The UI then opens in Live mode.
    #[must_use]
    pub fn is_node() -> bool {
        mode_tag()
            .and_then(|tag| tag.get_attribute("content"))
            .as_deref()
            == Some(NODE_MODE)
    }

    fn from_mode(mode: &str) -> Host {
        let found = MODES.iter().find(|(_, name)| *name == mode);
        found.map_or(Host::Unknown, |(host, _)| *host)
    }

    /// Reads the `raftwerk-mode` meta tag, with which the server identifies itself, from a page's
    /// HTML.
    fn from_html(page: &str) -> Host {
        let tag = page.split_once("\"raftwerk-mode\" content=\"");
        let mode = tag.and_then(|(_, rest)| rest.split('"').next());
        Host::from_mode(mode.unwrap_or_default())
    }

    /// Whether a live cluster may be reachable.
    #[must_use]
    pub fn may_have_cluster(self) -> bool {
        matches!(self, Host::Unknown | Host::Cluster)
    }

    /// Whether `cargo xtask play` serves the page but has no cluster, for example because the build
    /// is still running or has failed.
    #[must_use]
    pub fn is_play_without_cluster(self) -> bool {
        !self.may_have_cluster() && self != Host::StaticSite
    }

    /// Whether this or a later run of `cargo xtask play` may still start a cluster.
    fn may_change(self) -> bool {
        matches!(self, Host::Building | Host::Failed | Host::Ended)
    }

    /// The local cluster's status message.
    #[must_use]
    pub fn status_message(self) -> Option<&'static str> {
        Some(match self {
            Host::Unknown => return None,
            Host::StaticSite => t!("host.none"),
            Host::Cluster => t!("host.running"),
            Host::Building => t!("host.building"),
            Host::Failed => t!("host.failed"),
            Host::Unsupported => t!("host.unsupported"),
            Host::Ended => t!("host.ended"),
        })
    }
}

/// Polls the server and reports each change of [`Host::current`], until no further change is possible.
pub fn watch(changed: Callback<Host>) {
    if !Host::current().may_change() {
        return;
    }
    let poll = async move {
        let request = Request {
            method: "GET",
            path: "./".to_string(),
            body: None,
        };
        let host = match http::send(&request).await {
            Ok(reply) => Host::from_html(&reply.body),
            Err(http::HttpError::ConnectionFailed) => Host::Ended,
            // Other errors can occur while the cluster is starting. `Unknown` has no value for the
            // meta tag in `MODES`, so the code below keeps the old status.
            Err(_) => Host::Unknown,
        };
        // Write a changed status to this page's own meta tag, which `Host::current` reads.
        if host != Host::current()
            && let Some((_, mode)) = MODES.iter().find(|(candidate, _)| *candidate == host)
            && let Some(tag) = mode_tag()
        {
            let _ = tag.set_attribute("content", mode);
            changed.emit(host);
        }
        // Schedule the next poll.
        watch(changed);
    };
    Timeout::new(POLL_INTERVAL_MS, || wasm_bindgen_futures::spawn_local(poll)).forget();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mode_is_parsed_from_html() {
        for (host, mode) in MODES {
            let page = format!("<head><meta name=\"raftwerk-mode\" content=\"{mode}\" /><title>");
            assert_eq!(Host::from_html(&page), host);
        }
        // The page has no mode tag until a server inserts one.
        assert_eq!(
            Host::from_html(include_str!("../../index.html")),
            Host::Unknown
        );
    }
}

//! The address to which all of the page's API requests and streams go.
//!
//! At first this is the server that served the page. The page probes it continually, and so learns the
//! members' URLs and a token. If it dies, freezes or loses its leader, the page probes the other members
//! and moves to one of them (`selection`).
//!
//! A page belongs to one cluster until it is reloaded. A member gets the token only after it has shown
//! that cluster's ID, and every request names the ID, so that any other cluster rejects it. It also
//! belongs to one user (`login`).

mod login;
mod selection;

pub use login::LoginState;

use super::demo_key::STORED_WRITES;
use super::requests::{Request, encode};
use super::{browser_now, http};
use crate::base::browser::{document, find, real_now, store, stored};
use crate::base::text::t;
use selection::{HOME, Probe, Selection};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::time::Duration;
use wasm_bindgen::JsValue;
use wasm_bindgen_futures::JsFuture;
use web_sys::{AbortController, AbortSignal, XmlHttpRequest};
use yew::platform::time::sleep;

/// How often a waiting request checks whether the search for a node has ended.
const SEARCH_POLL: Duration = Duration::from_millis(20);
/// Checking a password is slow on purpose, and may have to wait for other checks.
const SIGN_IN_TIMEOUT_MS: u32 = 30_000;
/// The feed lists this many moves.
const MAX_MOVES: usize = 20;
/// The local storage key with the time of the last sign-out in any tab.
const SIGN_OUT_KEY: &str = "raftwerk-signed-out";
/// The local storage key that is set while a sign-out waits for the page's own server. The sign-in
/// form removes it.
const PENDING_SIGN_OUT_KEY: &str = "raftwerk-sign-out-pending";

thread_local! {
    static LAST_SIGN_OUT: RefCell<Option<String>> = RefCell::new(stored(SIGN_OUT_KEY));
    static SELECTION: RefCell<Selection> = {
        let origin = web_sys::window().and_then(|window| window.location().origin().ok());
        RefCell::new(Selection::new(origin.unwrap_or_default(), proxies()))
    };
    /// Aborts the requests to the address in use.
    static REQUESTS: RefCell<Option<AbortController>> = RefCell::new(AbortController::new().ok());
    static MOVES: RefCell<VecDeque<Move>> = RefCell::default();
}

/// Where and how to send a request. The default is the page's own server, for any cluster.
#[derive(Default)]
pub struct Target {
    /// The prefix that turns a relative path into its URL.
    pub base: String,
    pub cluster: Option<String>,
    pub token: Option<String>,
    /// Keeps the browser from adding its password.
    pub is_anonymous: bool,
    /// Fires when the page leaves this address.
    pub abandoned: Option<AbortSignal>,
}

/// The address in use, unless it is not known to belong to the page's cluster, or the login is not valid.
#[must_use]
pub fn target() -> Option<Target> {
    SELECTION.with_borrow(|selection| {
        selection.may_send().then(|| Target {
            base: selection.base.clone(),
            cluster: selection.cluster.clone(),
            // The browser itself sends the password to the page's own server.
            token: selection.token.clone().filter(|_| selection.base != HOME),
            is_anonymous: false,
            abandoned: REQUESTS
                .with_borrow(|requests| requests.as_ref().map(AbortController::signal)),
        })
    })
}

/// The token of the user who is signed in, unless the address in use has failed.
#[must_use]
pub fn token() -> Option<String> {
    SELECTION.with_borrow(|selection| {
        selection
            .token
            .clone()
            .filter(|_| selection.failed_at().is_none())
    })
}

/// The paths at which `trunk serve` forwards to further nodes, as listed in `Trunk.toml`.
#[must_use]
pub fn proxies() -> Vec<String> {
    let paths = find("meta[name=raftwerk-proxies]").and_then(|tag| tag.get_attribute("content"));
    paths
        .unwrap_or_default()
        .split_whitespace()
        .map(String::from)
        .collect()
}

/// Whether a base URL is the page's own server or one of its proxies.
#[must_use]
pub fn is_same_origin(base: &str) -> bool {
    !base.contains("://")
}

/// Like [`target`], but waits briefly if the page is looking for another node.
pub async fn settled_target() -> Option<Target> {
    while is_searching() {
        sleep(SEARCH_POLL).await;
    }
    target()
}

/// Whether the address has just failed, and another may soon take its place.
#[must_use]
pub fn is_searching() -> bool {
    SELECTION.with_borrow(|selection| selection.is_searching(real_now()))
}

/// The prefix of URLs at the address in use. It is empty for the page's own server.
#[must_use]
pub fn base() -> String {
    SELECTION.with_borrow(|selection| selection.base.clone())
}

/// Increases whenever the page changes nodes, or its node or login comes back.
#[must_use]
pub fn epoch() -> u64 {
    SELECTION.with_borrow(|selection| selection.epoch)
}

/// The node in use, or `None` for a supervisor.
#[must_use]
pub fn node() -> Option<u64> {
    SELECTION.with_borrow(|selection| selection.node)
}

/// The members to which the node in use has no connection.
#[must_use]
pub fn disconnected() -> Vec<u64> {
    SELECTION.with_borrow(|selection| selection.disconnected.clone())
}

/// The node in use, if the page reaches neither it nor another member.
#[must_use]
pub fn lost_node() -> Option<u64> {
    node().filter(|_| SELECTION.with_borrow(|selection| selection.is_lost(real_now())))
}

/// Whether the page has reached its cluster before, and reaches none of its addresses now.
#[must_use]
pub fn is_lost() -> bool {
    SELECTION.with_borrow(|selection| selection.cluster.is_some() && selection.is_lost(real_now()))
}

/// The URL of the console that links must open, if the page has left its own server for a member.
#[must_use]
pub fn console_url() -> Option<String> {
    Some(base()).filter(|base| base.starts_with("http"))
}

/// Whether `id` is the page's cluster. The first ID always is.
pub fn accept_cluster(id: &str) -> bool {
    SELECTION.with_borrow_mut(|selection| selection.accept_cluster(id))
}

/// The base URL at which another cluster has replaced the page's. Nothing is sent from then on.
#[must_use]
pub fn replaced_at() -> Option<String> {
    let base = SELECTION.with_borrow(|selection| selection.replaced_at.clone())?;
    Some(if is_same_origin(&base) {
        HOME.to_string()
    } else {
        base
    })
}

/// Reports that the address in use belongs to another cluster.
pub fn on_other_cluster() {
    SELECTION.with_borrow_mut(|selection| selection.replaced_at = Some(selection.base.clone()));
}

/// Reports a broken connection to the base URL `failed`.
pub fn on_failure(failed: &str) {
    if failed == base() {
        SELECTION.with_borrow_mut(|selection| selection.on_failure(real_now()));
        tick();
    }
}

/// A change of the node in use.
#[derive(Clone)]
pub struct Move {
    pub at: u64,
    pub node: u64,
    /// Its [`console_url`].
    pub url: Option<String>,
}

/// The latest moves, oldest first.
#[must_use]
pub fn moves() -> VecDeque<Move> {
    MOVES.with_borrow(VecDeque::clone)
}

/// Gives the browser a password for the page's own server, as that server's sign-in form does.
///
/// # Errors
/// The HTTP status, or 0 if there was no response.
pub async fn sign_in(user: &str, password: &str) -> Result<(), u16> {
    let status = send_password(user, password).await.unwrap_or(0);
    if status != 200 {
        return Err(status);
    }
    store(PENDING_SIGN_OUT_KEY, None);
    if base() != HOME {
        MOVES.take();
    }
    SELECTION.with_borrow_mut(Selection::on_sign_in);
    Ok(())
}

/// Unlike `fetch`, `XMLHttpRequest` updates the browser's credential cache.
async fn send_password(user: &str, password: &str) -> Result<u16, JsValue> {
    let request = XmlHttpRequest::new()?;
    let is_async = true;
    request.open_with_async_and_user_and_password(
        "GET",
        "./?prompt",
        is_async,
        Some(&encode(user)),
        Some(&encode(password)),
    )?;
    request.set_timeout(SIGN_IN_TIMEOUT_MS);
    let ended = js_sys::Promise::new(&mut |resolve, _| request.set_onloadend(Some(&resolve)));
    request.send()?;
    JsFuture::from(ended).await?;
    request.status()
}

#[must_use]
pub fn login_state() -> LoginState {
    SELECTION.with_borrow(|selection| selection.login.state)
}

/// Whether the cluster is known to need no login. Only then may the browser store the names of keys.
#[must_use]
pub fn is_anonymous() -> bool {
    SELECTION.with_borrow(|selection| selection.login.is_anonymous())
}

/// Whether the same user can sign in again and continue.
#[must_use]
pub fn can_continue() -> bool {
    SELECTION.with_borrow(|selection| selection.login.can_continue())
}

/// Reports that a node has rejected the credentials of a request that was sent in `epoch`.
pub fn on_rejected(epoch: u64) {
    SELECTION.with_borrow_mut(|selection| {
        if selection.epoch == epoch {
            selection.on_rejected(real_now());
        }
    });
}

/// Reports that the user has lost the root role, with which the page has seen all keys.
pub fn on_demoted() {
    SELECTION.with_borrow_mut(|selection| selection.login.enter(LoginState::Replaced));
}

/// Ends the login in all tabs, and leaves the console. Only the page's own server can make the
/// browser discard the password, so that step waits until it responds.
pub async fn sign_out() {
    SELECTION.with_borrow_mut(Selection::on_sign_out);
    store(SIGN_OUT_KEY, Some(&js_sys::Date::now().to_string()));
    store(PENDING_SIGN_OUT_KEY, Some("true"));
    // Up to 0.11.0, this also held the writes of signed-in users.
    store(STORED_WRITES, None);
    replace_page(t!("connection.signing_out"));
    match probe(HOME).await {
        Probe::Failed => replace_page(t!("connection.sign_out_pending")),
        _ => discard_password(),
    }
}

/// The app keeps running outside the document, and so notices when the page's server returns.
fn replace_page(text: &'static str) {
    if let Some(body) = document().and_then(|document| document.body()) {
        body.set_inner_html(&format!(
            r#"<p id="message" class="notice alone" role="alert">{text}</p>"#
        ));
    }
}

fn discard_password() {
    store(PENDING_SIGN_OUT_KEY, None);
    if let Some(window) = web_sys::window() {
        let _ = window.location().replace("./?sign-out");
    }
}

/// Notices a sign-out, and starts the probes that are due.
pub fn tick() {
    let signed_out = stored(SIGN_OUT_KEY);
    if LAST_SIGN_OUT.replace(signed_out.clone()) != signed_out {
        SELECTION.with_borrow_mut(Selection::on_sign_out);
    }
    for probed in SELECTION.with_borrow_mut(|selection| selection.poll_probes(real_now())) {
        wasm_bindgen_futures::spawn_local(async move {
            let result = probe(&probed).await;
            let is_home_up = probed == HOME && !matches!(result, Probe::Failed);
            if is_home_up && stored(PENDING_SIGN_OUT_KEY).is_some() {
                discard_password();
            }
            let previous = base();
            let doubts_login = probed == previous && result.lacks_login();
            SELECTION.with_borrow_mut(|selection| selection.on_probe(real_now(), &probed, result));
            if base() != previous {
                on_move();
            }
            tick();
            if doubts_login {
                check_login().await;
            }
        });
    }
}

/// Only a 401 ends a login, and a page that shows the playground sends no other request.
async fn check_login() {
    let request = Request {
        method: "GET",
        path: "v1/figures?seconds=1".to_string(),
        body: None,
    };
    let _ = http::send(&request).await;
}

fn on_move() {
    MOVES.with_borrow_mut(|moves| {
        moves.extend(node().map(|node| Move {
            at: browser_now(),
            node,
            url: console_url(),
        }));
        if moves.len() > MAX_MOVES {
            moves.pop_front();
        }
    });
    if let Some(requests) = REQUESTS.replace(AbortController::new().ok()) {
        requests.abort();
    }
}

/// Probes an address without credentials, and then with them if the cluster ID is right.
async fn probe(base: &str) -> Probe {
    let is_proxy = base != HOME && is_same_origin(base);
    let mut target = Target {
        is_anonymous: is_proxy,
        base: base.to_string(),
        ..Target::default()
    };
    if base != HOME {
        // The members require the ID once the page's own node has been removed.
        target.cluster = SELECTION.with_borrow(|selection| selection.cluster.clone());
    }
    let first = probe_once(&target).await;
    target.is_anonymous = false;
    target.token = SELECTION.with_borrow(|selection| selection.token.clone());
    match first {
        Probe::Node(info)
            if base != HOME
                && (is_proxy || target.token.is_some())
                && accept_cluster(&info.cluster) =>
        {
            probe_once(&target).await
        }
        Probe::Standalone(_) if base != HOME => Probe::Failed,
        first => first,
    }
}

async fn probe_once(target: &Target) -> Probe {
    let request = Request {
        method: "GET",
        path: "v1/cluster/console".to_string(),
        body: None,
    };
    match http::send_to(target, &request).await {
        Ok(reply) if reply.status == 204 => Probe::Standalone(None),
        Ok(reply) => serde_json::from_str(&reply.body)
            .map(Probe::Node)
            .or_else(|_| serde_json::from_str(&reply.body).map(Probe::Standalone))
            .unwrap_or(Probe::Failed),
        Err(_) => Probe::Failed,
    }
}

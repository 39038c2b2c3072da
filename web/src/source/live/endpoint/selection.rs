//! Decides which addresses to probe and which one to use. It does no I/O. Times are in milliseconds.

use super::login::{Login, LoginState};
use serde::Deserialize;
use std::collections::BTreeMap;

/// The base URL of the server that served the page.
pub const HOME: &str = "";

const PROBE_INTERVAL: f64 = 400.0;
/// A node that leaves a probe unanswered for this long may be frozen.
const MAX_SILENCE: f64 = 1_500.0;
/// How long a node may lack a leader. An ordinary election is no reason to leave it.
const MAX_UNREADY: f64 = 700.0;
/// After a failure, requests wait this long for another node.
const MAX_SEARCH: f64 = 1_500.0;
/// Further members are not tried.
const MAX_MEMBERS: usize = 32;

/// The response of `GET /v1/cluster/console`.
#[derive(Deserialize)]
pub struct NodeInfo {
    pub cluster: String,
    node: u64,
    is_ready: bool,
    /// `None` if the node accepted no credentials.
    login: Option<Accepted>,
}

/// What a server tells a caller whose credentials it accepts. `raftwerk play` lists no members.
#[derive(Deserialize)]
pub struct Accepted {
    /// Always present, so that no other JSON object passes for this one.
    #[serde(deserialize_with = "Option::deserialize")]
    user: Option<String>,
    token: Option<Token>,
    #[serde(default)]
    member_urls: Vec<String>,
    #[serde(default)]
    disconnected: Vec<u64>,
}

#[derive(Deserialize)]
struct Token {
    token: String,
    seconds: u64,
}

/// The result of a probe.
pub enum Probe {
    Node(NodeInfo),
    /// A server that names no other address, such as `raftwerk play`.
    Standalone(Option<Accepted>),
    Failed,
}

impl Probe {
    /// Whether the server has responded without accepting the credentials. It may only be busy.
    pub fn lacks_login(&self) -> bool {
        matches!(
            self,
            Probe::Node(NodeInfo { login: None, .. }) | Probe::Standalone(None)
        )
    }
}

/// The condition of the address in use.
#[derive(Clone, Copy, Default)]
enum Condition {
    #[default]
    Ready,
    /// It responds, but has no leader or rejects the token.
    Unready {
        since: f64,
    },
    /// A request or stream has failed, and the next probe decides.
    Suspect {
        since: f64,
    },
    Down {
        since: f64,
    },
}

#[derive(Clone, Copy)]
enum Schedule {
    InFlight { since: f64 },
    Due { at: f64 },
}

#[derive(Default)]
pub struct Selection {
    /// The base URL in use: [`HOME`], or a member's URL or a proxy's path with a final slash.
    pub base: String,
    /// The node that last responded there.
    pub node: Option<u64>,
    /// The members to which that node has no connection.
    pub disconnected: Vec<u64>,
    /// The first cluster ID that the page saw. It never changes.
    pub cluster: Option<String>,
    /// The base URL at which another cluster has taken the place of this one.
    pub replaced_at: Option<String>,
    /// Increases whenever the page changes nodes, or its node or login comes back.
    pub epoch: u64,
    pub token: Option<String>,
    renew_token_at: f64,
    pub login: Login,
    /// When the cluster last rejected the credentials.
    rejected_at: Option<f64>,
    condition: Condition,
    /// The page's own origin, which [`HOME`] covers.
    origin: String,
    members: Vec<String>,
    /// Paths at which the page's server forwards to further nodes. They replace the members' URLs,
    /// which would reject the page's origin.
    proxies: Vec<String>,
    probes: BTreeMap<String, Schedule>,
}

impl Selection {
    pub fn new(origin: String, proxies: Vec<String>) -> Selection {
        Selection {
            origin,
            members: proxies.clone(),
            proxies,
            ..Selection::default()
        }
    }

    /// Whether `id` is the page's cluster. The first ID always is.
    pub fn accept_cluster(&mut self, id: &str) -> bool {
        self.cluster.get_or_insert_with(|| id.to_string()) == id
    }

    /// The base URLs to probe now. Each needs one call of [`Selection::on_probe`].
    pub fn poll_probes(&mut self, now: f64) -> Vec<String> {
        let mut bases = vec![self.base.clone()];
        if self.is_unresponsive(now) || self.stays_unready(now) {
            bases.push(HOME.to_string());
            bases.extend(self.members.iter().cloned());
        }
        self.probes
            .retain(|_, schedule| !matches!(schedule, Schedule::Due { at } if *at <= now));
        bases.retain(|base| {
            let is_due = self.replaced_at.is_none() && !self.probes.contains_key(base);
            if is_due {
                self.probes
                    .insert(base.clone(), Schedule::InFlight { since: now });
            }
            is_due
        });
        bases
    }

    /// Returns to [`HOME`], because only that server gets the new password.
    pub fn on_sign_in(&mut self) {
        self.base = HOME.to_string();
        self.condition = Condition::Ready;
        self.epoch += 1;
    }

    pub fn on_sign_out(&mut self) {
        self.token = None;
        self.login.enter(LoginState::SignedOut);
    }

    /// Handles a 401 from the address in use.
    pub fn on_rejected(&mut self, now: f64) {
        self.login.enter(LoginState::Ended);
        self.rejected_at = Some(now);
        // A member may only be behind, but the token must not outlast its password.
        if self.base == HOME {
            self.token = None;
        }
    }

    /// Handles a broken connection to the address in use.
    pub fn on_failure(&mut self, now: f64) {
        if self.failed_at().is_none() {
            self.condition = Condition::Suspect { since: now };
            self.probes
                .retain(|_, schedule| matches!(schedule, Schedule::InFlight { .. }));
        }
    }

    pub fn on_probe(&mut self, now: f64, base: &str, probe: Probe) {
        let is_current = base == self.base;
        // A response from before a failure or a rejection says nothing about it, so probe again at once.
        if let Some(Schedule::InFlight { since: sent_at }) = self.probes.remove(base)
            && (matches!(self.condition, Condition::Suspect { since } if is_current && sent_at < since)
                || self.rejected_at.is_some_and(|at| sent_at < at))
        {
            return;
        }
        let at = now + PROBE_INTERVAL;
        self.probes.insert(base.to_string(), Schedule::Due { at });
        match probe {
            Probe::Node(info) => {
                if !self.accept_cluster(&info.cluster) {
                    // One reused address must not take the page away from a cluster that still runs.
                    if is_current || self.is_lost(now) {
                        self.replaced_at = Some(base.to_string());
                    }
                } else if is_current {
                    self.on_node(now, info);
                } else if self.prefers(now, &info) {
                    self.base = base.to_string();
                    self.epoch += 1;
                    self.condition = Condition::Ready;
                    self.on_node(now, info);
                }
            }
            // The next request shows whether this server has the same cluster.
            Probe::Standalone(_) if !is_current && self.is_lost(now) => {
                self.base = HOME.to_string();
                self.on_probe(now, HOME, probe);
            }
            _ if !is_current => {}
            Probe::Standalone(login) => {
                self.on_login(now, login.as_ref());
                self.node = None;
                self.members.clear();
                self.on_response(Condition::Ready);
            }
            Probe::Failed => {
                let since = self.failed_at().unwrap_or(now);
                self.condition = Condition::Down { since };
            }
        }
    }

    /// Whether to leave the address in use for this node.
    fn prefers(&self, now: f64, other: &NodeInfo) -> bool {
        // The browser may have another user's password for that address.
        let is_same_user = |login: &Accepted| self.login.admits(&login.user);
        other.login.as_ref().is_some_and(is_same_user)
            && (self.is_unresponsive(now) || other.is_ready && self.stays_unready(now))
    }

    fn on_node(&mut self, now: f64, info: NodeInfo) {
        self.node = Some(info.node);
        // After a token has expired, the page's own server still gets the password.
        let needs_password = info.login.is_none() && self.base != HOME;
        self.on_response(match self.condition {
            _ if info.is_ready && !needs_password => Condition::Ready,
            // A node that is shutting down closes its streams first.
            Condition::Suspect { since } => Condition::Down { since },
            unready @ Condition::Unready { .. } => unready,
            _ => Condition::Unready { since: now },
        });
        self.on_login(now, info.login.as_ref());
        let Some(login) = info.login else { return };
        self.disconnected = login.disconnected;
        if !self.proxies.is_empty() {
            self.members.clone_from(&self.proxies);
        } else if !login.member_urls.is_empty() {
            // The list is empty while the node is still joining.
            let is_web = |url: &str| url.starts_with("http://") || url.starts_with("https://");
            let others = login
                .member_urls
                .iter()
                .filter(|url| is_web(url) && **url != self.origin);
            self.members = others
                .take(MAX_MEMBERS)
                .map(|url| format!("{url}/"))
                .collect();
        }
    }

    fn on_login(&mut self, now: f64, accepted: Option<&Accepted>) {
        let Some(Accepted { user, token, .. }) = accepted else {
            // A node that is starting accepts nobody, so the token may still be good.
            self.renew_token_at = now;
            return;
        };
        let previous = self.login.state;
        self.login.on_accepted(user.clone());
        if self.login.state != previous {
            self.epoch += 1;
        }
        match token.as_ref().filter(|_| !self.login.state.is_final()) {
            None => self.token = None,
            // Nodes cache each token that is used, so keep one for a tenth of its lifetime.
            Some(_) if self.token.is_some() && now < self.renew_token_at => {}
            Some(Token { token, seconds }) => {
                self.token = Some(token.clone());
                self.renew_token_at = now + *seconds as f64 * 100.0;
            }
        }
    }

    fn on_response(&mut self, condition: Condition) {
        if matches!(self.condition, Condition::Down { .. }) {
            self.epoch += 1;
        }
        self.condition = condition;
    }

    pub fn failed_at(&self) -> Option<f64> {
        match self.condition {
            Condition::Suspect { since } | Condition::Down { since } => Some(since),
            Condition::Ready | Condition::Unready { .. } => None,
        }
    }

    fn is_unresponsive(&self, now: f64) -> bool {
        let probe = self.probes.get(&self.base);
        matches!(self.condition, Condition::Down { .. })
            || matches!(probe, Some(Schedule::InFlight { since }) if now - since >= MAX_SILENCE)
    }

    fn stays_unready(&self, now: f64) -> bool {
        matches!(self.condition, Condition::Unready { since } if now - since >= MAX_UNREADY)
    }

    /// Whether the address has just failed, and another may soon take its place.
    pub fn is_searching(&self, now: f64) -> bool {
        !self.members.is_empty()
            && self
                .failed_at()
                .is_some_and(|since| now - since < MAX_SEARCH)
    }

    /// Whether the address is down, and no other has been found.
    pub fn is_lost(&self, now: f64) -> bool {
        matches!(self.condition, Condition::Down { .. }) && !self.is_searching(now)
    }

    /// Whether requests may be sent. After a failure, anything could be listening at a member's
    /// address, so a probe must confirm the cluster again.
    pub fn may_send(&self) -> bool {
        self.login.state == LoginState::Valid
            && self.replaced_at.is_none()
            && (self.base == HOME || self.failed_at().is_none())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: &str = "http://s2/";

    fn node(edit: impl FnOnce(&mut NodeInfo)) -> Probe {
        let json = r#"{"cluster":"ace","node":1,"is_ready":true,"login":{"user":"ada","disconnected":[],
            "token":{"token":"t","seconds":300},"member_urls":["http://s1","http://s2",""]}}"#;
        let mut info = serde_json::from_str(json).unwrap();
        edit(&mut info);
        Probe::Node(info)
    }

    fn ready() -> Probe {
        node(|_| {})
    }

    fn connected() -> Selection {
        let mut selection = Selection::new("http://s1".into(), Vec::new());
        selection.on_probe(0.0, HOME, ready());
        selection
    }

    #[test]
    fn proxies_replace_the_members_even_before_the_first_response() {
        for has_responded in [false, true] {
            let mut selection = Selection::new("http://trunk".into(), vec!["via/".into()]);
            if has_responded {
                selection.on_probe(0.0, HOME, ready());
            }
            selection.on_probe(1.0, HOME, Probe::Failed);
            assert_eq!(selection.poll_probes(1.0), ["via/"]);
        }
    }

    #[test]
    fn killed_node_is_left_without_waiting_for_a_timer() {
        let mut selection = connected();
        selection.on_failure(1.0);
        assert_eq!(selection.poll_probes(1.0), [HOME]);
        selection.on_probe(1.0, HOME, Probe::Failed);
        assert_eq!(selection.poll_probes(1.0), [SECOND]);
        selection.on_probe(1.0, SECOND, ready());
        assert!(selection.base == SECOND && selection.may_send());
        selection.on_failure(2.0);
        assert!(!selection.may_send());
    }

    #[test]
    fn response_from_before_a_failure_is_ignored() {
        let mut selection = connected();
        assert_eq!(selection.poll_probes(400.0), [HOME]);
        selection.on_failure(401.0);
        selection.on_probe(402.0, HOME, ready());
        assert!(selection.is_searching(402.0));
        assert_eq!(selection.poll_probes(402.0), [HOME]);
    }

    #[test]
    fn token_cannot_renew_itself_after_a_sign_out() {
        let mut selection = connected();
        selection.base = SECOND.into();
        selection.on_sign_out();
        selection.on_probe(1.0, SECOND, ready());
        assert_eq!(selection.token, None);
    }

    #[test]
    fn lost_page_returns_to_a_supervisor_at_its_own_address() {
        let mut selection = connected();
        selection.base = SECOND.into();
        selection.on_probe(0.0, SECOND, Probe::Failed);
        selection.on_probe(2_000.0, HOME, Probe::Standalone(None));
        assert!(selection.base == HOME && !selection.is_lost(2_000.0));
    }

    #[test]
    fn frozen_node_is_left_within_two_seconds() {
        let mut selection = connected();
        assert_eq!(selection.poll_probes(400.0), [HOME]);
        assert!(selection.poll_probes(1_000.0).is_empty());
        assert_eq!(selection.poll_probes(2_000.0), [SECOND]);
        selection.on_probe(2_000.0, SECOND, ready());
        selection.on_probe(2_001.0, HOME, ready());
        assert_eq!(selection.base, SECOND);
    }

    #[test]
    fn leaderless_node_is_left_only_for_a_ready_one_and_not_during_an_election() {
        let leaderless = || node(|info| info.is_ready = false);
        let mut selection = connected();
        selection.on_probe(0.0, HOME, leaderless());
        selection.on_probe(100.0, SECOND, ready());
        selection.on_probe(1_000.0, SECOND, leaderless());
        assert_eq!(selection.base, HOME);
        selection.on_probe(1_000.0, SECOND, ready());
        assert_eq!(selection.base, SECOND);
    }

    #[test]
    fn another_cluster_or_user_is_never_selected() {
        let foreign = || node(|info| info.cluster = "bad".into());
        let mut selection = connected();
        selection.on_probe(0.0, HOME, Probe::Failed);
        let other_user = node(|info| info.login.as_mut().unwrap().user = Some("root".into()));
        for probe in [foreign(), other_user, node(|info| info.login = None)] {
            selection.on_probe(1.0, SECOND, probe);
            assert!(selection.base == HOME && selection.replaced_at.is_none());
        }
        selection.on_probe(2.0, HOME, foreign());
        assert!(selection.replaced_at.is_some() && !selection.may_send());
    }

    #[test]
    fn token_is_renewed_before_it_expires_and_dropped_with_its_password() {
        let mut selection = connected();
        selection.token = Some("old".into());
        for (now, expected) in [(1_000.0, "old"), (60_000.0, "t")] {
            selection.on_probe(now, HOME, ready());
            assert_eq!(selection.token.as_deref(), Some(expected));
        }
        selection.on_rejected(60_001.0);
        assert_eq!(selection.token, None);
    }

    #[test]
    fn outage_ends_no_login() {
        let mut selection = connected();
        selection.on_probe(1.0, HOME, node(|info| info.login = None));
        selection.on_probe(2.0, HOME, Probe::Failed);
        assert!(selection.may_send() && selection.token.is_some());
    }

    #[test]
    fn only_a_later_probe_resumes_a_login() {
        let mut selection = connected();
        assert_eq!(selection.poll_probes(400.0), [HOME]);
        selection.on_rejected(401.0);
        selection.on_probe(402.0, HOME, ready());
        assert!(!selection.may_send());
        assert_eq!(selection.poll_probes(402.0), [HOME]);
        selection.on_probe(403.0, HOME, ready());
        assert!(selection.may_send());
    }
}

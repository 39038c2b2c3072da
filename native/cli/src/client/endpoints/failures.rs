//! Combines the failed attempts of one request into the error that the user sees.

use super::Endpoints;
use crate::base::output::Failure;
use raftwerk_wire::problem::ErrorKind;

/// The command that shows the result of a change, by route prefix.
const HOW_TO_CHECK: [(&str, &str); 6] = [
    ("/v1/access", "access"),
    ("/v1/alarms", "alarm list"),
    ("/v1/cluster", "member list"),
    ("/v1/leases", "lease list"),
    ("/v1/ranges", "range list"),
    ("/v1/restore", "status"),
];

/// The failed attempts so far.
pub struct Failures<'a> {
    endpoints: &'a Endpoints,
    path: &'a str,
    /// The endpoint of the latest attempt.
    pub last_url: Option<&'a str>,
    most_informative: Option<(&'a str, Failure)>,
    /// Whether any attempt may have taken effect.
    outcome_unknown: bool,
}

impl<'a> Failures<'a> {
    pub fn new(endpoints: &'a Endpoints, path: &'a str) -> Failures<'a> {
        Failures {
            endpoints,
            path,
            last_url: None,
            most_informative: None,
            outcome_unknown: false,
        }
    }

    pub fn add(&mut self, url: &'a str, failure: Failure) {
        self.last_url = Some(url);
        self.outcome_unknown |= failure.outcome_unknown;
        let best = self.most_informative.as_ref();
        if best.is_none_or(|(_, best)| ErrorScope::of(best) <= ErrorScope::of(&failure)) {
            self.most_informative = Some((url, failure));
        }
    }

    /// The error for a request whose timeout has expired. `probe_errors` is set if no endpoint passed its
    /// health probe, and lists the reasons.
    pub fn timed_out(mut self, probe_errors: Option<String>) -> Failure {
        let seconds = self.endpoints.timeout().as_secs();
        let failure = match self.most_informative.take() {
            // A server has responded with an error, which tells the user the most.
            Some((url, failure)) if ErrorScope::of(&failure) > ErrorScope::Network => Failure {
                detail: format!("{} (from {url}; tried for {seconds} s)", failure.detail),
                ..failure
            },
            // There were only network errors, or no attempt was made.
            network_failure => {
                let mut reason = probe_errors
                    .or(network_failure.map(|(_, failed)| failed.detail))
                    .unwrap_or_default();
                if !self.outcome_unknown {
                    reason += &format!(
                        "\nNo node served the request within {seconds} s, and nothing was done. {}",
                        self.advice()
                    );
                }
                Failure::new("unreachable", reason)
            }
        };
        self.conclude(failure)
    }

    /// What the user should try next, depending on whether any endpoint has ever responded.
    fn advice(&self) -> &'static str {
        // With several endpoints, an attempt is made only after a successful probe.
        let passed_probe = self.endpoints.urls.len() > 1 && self.last_url.is_some();
        // The cluster ID is recorded from the first successful response.
        let had_earlier_response = self.endpoints.cluster.get().is_some();
        if passed_probe || had_earlier_response {
            "Check the cluster with `raftwerk status`, or raise --timeout."
        } else {
            "Set --endpoint or RAFTWERK_ENDPOINT to a running node, or start a cluster with \
             `raftwerk play`."
        }
    }

    /// Turns the last `failure` into the final error. If any attempt may have taken effect, the
    /// error reports an unknown outcome, even if the last attempt was definitely rejected. A node's
    /// own "outcome unknown" error is returned unchanged.
    pub fn conclude(self, failure: Failure) -> Failure {
        if !(self.outcome_unknown || failure.outcome_unknown)
            || failure.server_error == Some(ErrorKind::OutcomeUnknown)
        {
            return failure;
        }
        let check = HOW_TO_CHECK
            .iter()
            .find(|(route, _)| self.path.starts_with(route));
        let advice = match check {
            Some((_, command)) => format!("Check with `raftwerk {command}`"),
            None => "It can still be applied later".to_string(),
        };
        Failure {
            server_error: failure.server_error,
            ..Failure::outcome_unknown(format!(
                "outcome unknown: {}\nThe change may or may not have been applied. {advice}",
                failure.detail
            ))
        }
    }
}

/// What an error describes, from least to most informative.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum ErrorScope {
    Network,
    Endpoint,
    Cluster,
}

impl ErrorScope {
    fn of(failure: &Failure) -> ErrorScope {
        use ErrorKind::{
            Fenced, Starting, Stopping, Timeout, Unhealthy, Unreachable, Unrecognized,
        };
        match failure.server_error {
            None | Some(Unreachable) => ErrorScope::Network,
            Some(Fenced | Starting | Stopping | Timeout | Unhealthy | Unrecognized(_)) => {
                ErrorScope::Endpoint
            }
            Some(kind) if kind.is_not_participating() => ErrorScope::Endpoint,
            Some(_) => ErrorScope::Cluster,
        }
    }
}

//! Combines the failed attempts of one request into the error that the user sees.

use super::Endpoints;
use crate::cli::output::Failure;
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
    unknown: bool,
}

impl<'a> Failures<'a> {
    pub fn new(endpoints: &'a Endpoints, path: &'a str) -> Failures<'a> {
        Failures {
            endpoints,
            path,
            last_url: None,
            most_informative: None,
            unknown: false,
        }
    }

    pub fn add(&mut self, url: &'a str, failure: Failure) {
        self.last_url = Some(url);
        self.unknown |= failure.unknown;
        let best = self.most_informative.as_ref();
        if best.is_none_or(|(_, best)| Source::of(best) <= Source::of(&failure)) {
            self.most_informative = Some((url, failure));
        }
    }

    /// The error after the timeout. `probes` explains why no endpoint passed its probe.
    pub fn timed_out(mut self, probes: Option<String>) -> Failure {
        let seconds = self.endpoints.timeout().as_secs();
        let failure = match self.most_informative.take() {
            Some((url, failure)) if Source::of(&failure) > Source::Network => Failure {
                detail: format!("{} (from {url}; tried for {seconds} s)", failure.detail),
                ..failure
            },
            best => {
                let mut reason = probes
                    .or(best.map(|(_, failed)| failed.detail))
                    .unwrap_or_default();
                if !self.unknown {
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

    fn advice(&self) -> &'static str {
        // With several endpoints, an attempt is made only after a successful probe.
        let passed_probe = self.endpoints.urls.len() > 1 && self.last_url.is_some();
        if passed_probe || self.endpoints.cluster.get().is_some() {
            "Check the cluster with `raftwerk status`, or raise --timeout."
        } else {
            "Set --endpoint or RAFTWERK_ENDPOINT to a running node, or start a cluster with \
             `raftwerk play`."
        }
    }

    /// The final error. A rejection says nothing about an earlier attempt whose response was lost.
    pub fn conclude(self, failure: Failure) -> Failure {
        if !(self.unknown || failure.unknown)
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
            ..Failure::unknown(format!(
                "outcome unknown: {}\nThe change may or may not have been applied. {advice}",
                failure.detail
            ))
        }
    }
}

/// What an error describes, from least to most informative.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Network,
    Endpoint,
    Cluster,
}

impl Source {
    fn of(failure: &Failure) -> Source {
        use ErrorKind::{
            Fenced, Starting, Stopping, Timeout, Unhealthy, Unreachable, Unrecognized,
        };
        match failure.server_error {
            None | Some(Unreachable) => Source::Network,
            Some(Fenced | Starting | Stopping | Timeout | Unhealthy | Unrecognized(_)) => {
                Source::Endpoint
            }
            Some(kind) if kind.is_not_participating() => Source::Endpoint,
            Some(_) => Source::Cluster,
        }
    }
}

//! Explains why a connection was refused, and limits how often that is logged.
//!
//! Most clients show only a timeout, so the node's log is the one place that has the reason.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::{Duration, Instant};
use tokio_rustls::rustls::{CertificateError, Error};

/// A reason is logged once in this time for each address.
const PERIOD: Duration = Duration::from_secs(60);

/// Lines in one period.
const LINES: usize = 32;

/// What was logged in the current period.
#[derive(Default)]
pub struct Refusals {
    began: Option<Instant>,
    logged: BTreeSet<(IpAddr, String)>,
    left_out: u64,
}

impl Refusals {
    /// `None`: this refusal is not logged. Otherwise, how many were left out since the last line.
    pub fn count(&mut self, from: IpAddr, why: &str, now: Instant) -> Option<u64> {
        if self.began.is_none_or(|began| now >= began + PERIOD) {
            self.began = Some(now);
            self.logged.clear();
        }
        if self.logged.len() < LINES && self.logged.insert((from, why.to_string())) {
            return Some(std::mem::take(&mut self.left_out));
        }
        self.left_out += 1;
        None
    }
}

/// An error of an incoming connection, in words. The same mistake always gives the same words.
pub fn explain(error: &Error) -> String {
    use CertificateError as Why;
    let certificate = match error {
        Error::NoCertificatesPresented => {
            "is missing, or has a key other than RSA, P-256, P-384 or Ed25519"
        }
        Error::InvalidCertificate(why) => match why {
            Why::Expired | Why::ExpiredContext { .. } => "has expired",
            Why::NotValidYet | Why::NotValidYetContext { .. } => "is not valid yet",
            Why::Revoked => "is revoked",
            Why::UnknownIssuer | Why::BadSignature => "is signed by an unknown CA",
            Why::Other(why)
                if why.0.downcast_ref() == Some(&webpki::Error::UnsupportedCertVersion) =>
            {
                "is not X.509 version 3: reissue it with an extension, such as \
                 extendedKeyUsage=clientAuth"
            }
            other => return format!("its certificate is not valid: {other}"),
        },
        Error::AlertReceived(alert) => {
            return format!("it sent {alert:?}; it may not trust this node's certificate");
        }
        other => return other.to_string(),
    };
    format!("its certificate {certificate}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_that_keeps_trying_does_not_hide_others_and_many_do_not_flood_the_log() {
        let (mut refusals, now) = (Refusals::default(), Instant::now());
        let from = |last: u8| IpAddr::from([192, 0, 2, last]);
        assert_eq!(refusals.count(from(0), "why", now), Some(0));
        assert!((0..100).all(|_| refusals.count(from(0), "why", now).is_none()));
        assert_eq!(refusals.count(from(1), "why", now), Some(100));
        let logged = (2..=255).filter_map(|last| refusals.count(from(last), "why", now));
        assert_eq!(logged.count(), LINES - 2);
        assert_eq!(refusals.count(from(0), "why", now + PERIOD), Some(224));
    }
}

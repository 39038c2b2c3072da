//! Explains why a TLS connection was rejected.
//!
//! Most clients report only a timeout, so the node's log is the only place that has the reason.

use super::describe;
use tokio_rustls::rustls::Error;

/// Describes an incoming connection's TLS error.
pub fn explain(error: &Error) -> String {
    match error {
        Error::NoCertificatesPresented => {
            "its certificate is missing, or has a key other than RSA, P-256, P-384 or Ed25519"
                .to_string()
        }
        Error::InvalidCertificate(cause) => format!("its certificate {}", describe(cause)),
        Error::AlertReceived(alert) => format!(
            "it sent {alert:?}; it may not trust this node's certificate, or use a name that is \
             not in it. --allowed-hosts adds names to a generated certificate"
        ),
        other => other.to_string(),
    }
}

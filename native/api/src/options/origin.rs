//! The origin of a web page, for `--console-urls` and CORS.

use axum::http::Uri;

/// The origin of a web page, in a form that can be compared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    is_tls: bool,
    host: String,
    port: u16,
}

impl Origin {
    /// Parses an HTTP or HTTPS URL that has only a host and an optional port.
    pub(crate) fn parse(url: &str) -> Option<Origin> {
        let url: Uri = url.parse().ok()?;
        let (is_tls, default_port) = match url.scheme_str()? {
            "http" => (false, 80),
            "https" => (true, 443),
            _ => return None,
        };
        let port = match url.authority()?.as_str().strip_prefix(url.host()?)? {
            "" => default_port,
            port => port.strip_prefix(':')?.parse().ok()?,
        };
        let mut host = url.host()?.to_ascii_lowercase();
        if host.is_empty() || host.contains('*') || url.path() != "/" || url.query().is_some() {
            return None;
        }
        // Browsers resolve these names to loopback without DNS (RFC 6761, section 6.3).
        if host == "localhost" || host.ends_with(".localhost") {
            host = "127.0.0.1".to_string();
        }
        Some(Origin { is_tls, host, port })
    }
}

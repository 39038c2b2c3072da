//! Node URLs, as used in flags, handshakes and the data directory.

use std::time::Duration;

/// How long a node reuses a DNS lookup. It finds a name's new address up to this much later, so a
/// sole voter that is known by a name waits this much longer before it campaigns.
pub const LOOKUP_REUSE: Duration = Duration::from_secs(2);

/// The URL of a node: `http://host:port` or `https://host:port`, with nothing after it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PeerUrl {
    /// `host:port`, for connecting and for the `Host` header. The name is resolved on every
    /// connection.
    pub authority: String,
    /// Whether the scheme is `https`.
    pub tls: bool,
}

/// The limit on `host:port`. A host name has at most 253 characters (RFC 1035).
const MAX_AUTHORITY: usize = 260;

/// The hint that ends most [`UrlError`] messages.
const USAGE: &str = "expected the form http://host:port";

/// Why a text is not a node URL. It quotes the text without any password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    /// The scheme is missing or unsupported.
    #[error("\"{0}\" does not begin with http:// or https://; {USAGE}")]
    InvalidScheme(String),
    /// No port follows the host.
    #[error("\"{0}\" has no port; {USAGE}")]
    MissingPort(String),
    /// `host:port` exceeds the length limit.
    #[error("the host and port are too long: {0} bytes")]
    TooLong(usize),
    /// The host is empty or malformed.
    #[error("\"{0}\" has no usable host; {USAGE}")]
    InvalidHost(String),
    /// The port is not a number from 1 to 65535.
    #[error("\"{0}\" has no usable port; {USAGE}")]
    InvalidPort(String),
}

impl PeerUrl {
    /// Parses a URL.
    ///
    /// # Errors
    ///
    /// The text is not of the form `http://host:port` or `https://host:port`.
    pub fn parse(text: &str) -> Result<PeerUrl, UrlError> {
        let Some((scheme @ ("http" | "https"), rest)) = text.split_once("://") else {
            return Err(UrlError::InvalidScheme(hide_login(text)));
        };
        let authority = rest.trim_suffix('/');
        let Some((host, port)) = authority.rsplit_once(':') else {
            return Err(UrlError::MissingPort(hide_login(text)));
        };
        let has_valid_chars = host.starts_with('[') == host.ends_with(']')
            && host
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-_.[]:".contains(c));
        if authority.len() > MAX_AUTHORITY {
            return Err(UrlError::TooLong(authority.len()));
        }
        if host.is_empty() || !has_valid_chars || (host.contains(':') && !host.starts_with('[')) {
            return Err(UrlError::InvalidHost(hide_login(text)));
        }
        match port.parse::<u16>() {
            Ok(port) if port != 0 => Ok(PeerUrl {
                authority: authority.to_string(),
                tls: scheme == "https",
            }),
            _ => Err(UrlError::InvalidPort(hide_login(text))),
        }
    }

    /// The port.
    #[must_use]
    pub fn port(&self) -> u16 {
        let port = self.authority.rsplit(':').next();
        port.and_then(|port| port.parse().ok()).unwrap_or_default()
    }

    /// The host without the port.
    #[must_use]
    pub fn host(&self) -> &str {
        self.authority
            .rsplit_once(':')
            .map_or(&self.authority, |(host, _)| host)
    }

    /// Whether the host is a name, and not an IP address.
    #[must_use]
    pub fn has_host_name(&self) -> bool {
        let host = self.host().trim_matches(['[', ']']);
        host.parse::<std::net::IpAddr>().is_err()
    }
}

/// A URL for a message or a log, with `***` in place of any `NAME:PASSWORD` before its host. The URL
/// may be invalid, and a password may have any character, so this hides all up to the last `@`.
#[must_use]
pub fn hide_login(url: &str) -> String {
    let Some((login, host)) = url.rsplit_once('@') else {
        return url.to_string();
    };
    match login.split_once("://") {
        Some((scheme, _)) if !scheme.contains(':') => format!("{scheme}://***@{host}"),
        _ => format!("***@{host}"),
    }
}

impl std::fmt::Display for PeerUrl {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let scheme = if self.tls { "https" } else { "http" };
        write!(f, "{scheme}://{}", self.authority)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_parsed_strictly() {
        assert_eq!(
            PeerUrl::parse("http://a:1/").map(|url| url.to_string()),
            Ok("http://a:1".into())
        );
        assert_eq!(
            PeerUrl::parse("http://[::1]:79").map(|url| url.host().into()),
            Ok("[::1]".to_string())
        );
        for bad in [
            "a:1",
            "ftp://a:1",
            "http://a",
            "http://:1",
            "http://a:0",
            "http://a:b",
        ] {
            assert!(PeerUrl::parse(bad).is_err(), "{bad}");
        }
        for bad in [
            "http://a:1/x",
            "http://::1:5",
            "http://u@a:1",
            "http://a b:1",
            "http://[a:1",
        ] {
            assert!(PeerUrl::parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn only_a_login_is_hidden() {
        for (url, shown) in [
            ("https://a:p@s/s@h:1/x", "https://***@h:1/x"),
            ("a:p://s@h", "***@h"),
            ("http://[::1]:x/y", "http://[::1]:x/y"),
        ] {
            assert_eq!(hide_login(url), shown);
        }
    }
}

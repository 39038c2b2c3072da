//! Interprets listen URLs as etcd does.

use std::net::{Ipv6Addr, UdpSocket};

/// In Go, `0.0.0.0` means all IPv4 and IPv6 addresses.
pub fn dual_stack(urls: &str) -> String {
    const ANY: &str = "://0.0.0.0:";
    match urls.contains(ANY) && UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).is_ok() {
        true => urls.replace(ANY, "://[::]:"),
        false => urls.to_string(),
    }
}

/// Whether a list contains a `unix:` or `unixs:` URL.
pub fn has_unix_socket(urls: &str) -> bool {
    urls.split(',')
        .any(|url| matches!(url.trim().split_once(':'), Some(("unix" | "unixs", _))))
}

/// Splits a list into the URL that peers are most likely to reach, and the rest.
pub fn choose<'a>(urls: &'a str, advertised: Option<&str>) -> (&'a str, String) {
    let is_loopback = |url: &str| {
        ["://127.", "://[::1]", "://localhost:"]
            .iter()
            .any(|host| url.contains(host))
    };
    let mut urls = Vec::from_iter(urls.split(',').map(str::trim));
    // `false` sorts first: prefer the advertised URL, and then any that is not loopback.
    urls.sort_by_key(|url| (Some(*url) != advertised, is_loopback(url)));
    (urls[0], urls[1..].join(","))
}

//! Samples of short text inputs: headers, flags, file names, node positions, URLs and queries.

use super::{Samples, url};

/// Converts pairs of a sample's name and its text.
fn lines(samples: &[(&'static str, &str)]) -> Samples {
    let bytes = |(name, text): &(&'static str, &str)| (*name, text.as_bytes().to_vec());
    samples.iter().map(bytes).collect()
}

/// Request headers.
pub fn headers() -> Samples {
    lines(&[
        (
            "page",
            "host: 127.0.0.1:7878\norigin: http://127.0.0.1:7878\naccept-encoding: br;q=0.1, gzip\n\
             if-none-match: W/\"tag\", *",
        ),
        (
            "session",
            "host: localhost\nraftwerk-session: 18446744073709551615\nraftwerk-sequence: 1",
        ),
        ("six", "host: [::1]:1"),
    ])
}

/// Flag values.
pub fn flags() -> Samples {
    lines(&[
        ("cluster", "ffffffffffffffffffffffffffffffff"),
        ("member", "18446744073709551615=http://[::1]:7878"),
        ("endpoint", "http://b.example:80/"),
    ])
}

/// File names.
pub fn names() -> Samples {
    lines(&[
        ("segment", "log-00000000000000ff.rwl"),
        ("snapshot", "190-6.snap"),
        ("staged", "18446744073709551615-0.staged"),
    ])
}

/// Node positions, as stored in the web UI's URL: `NODE.X.Y`, joined with dashes.
pub fn places() -> Samples {
    lines(&[("two", "1.500.1000-9.120.0"), ("one", "65535.0.0")])
}

/// Advertised peer URLs.
pub fn urls() -> Samples {
    let plain = "http://raft-3.example:7878/".to_string();
    vec![("name", plain.into_bytes()), ("six", url().into_bytes())]
}

/// Paths with queries.
pub fn queries() -> Samples {
    [
        ("plain", "/v1/kv/a/b?read=stale"),
        ("encoded", "/v1/kv/a%2Fb%00?prev&if_revision=0"),
        (
            "list",
            "/v1/kv/?prefix=a+b%e2%82%ac&after=z&limit=18446744073709551615",
        ),
    ]
    .map(|(name, text)| (name, text.as_bytes().to_vec()))
    .to_vec()
}

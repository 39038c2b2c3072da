//! Maps the keys of etcd's `--config-file` to flag names.
//!
//! etcd silently ignores the keys that it does not know, so working files contain obsolete,
//! misplaced and misspelled ones. Such a key gets a warning, unless it looks like a protection.

use super::table::{Handling, handling_of};
use super::yaml::{self, Entry};
use super::{RawSetting, boolean, canonical_name};
use anyhow::{Result, anyhow, bail};
use std::collections::BTreeMap;

const CLIENT_SECTION: &str = "client-transport-security";
const PEER_SECTION: &str = "peer-transport-security";

/// Flags up to etcd 3.3, and their successors.
const RENAMED: [(&str, &str); 3] = [
    ("ca-file", "trusted-ca-file"),
    ("peer-ca-file", "peer-trusted-ca-file"),
    ("log-output", "log-outputs"),
];

/// With another value for one of these, an existing node would start without its data.
const IDENTIFYING: [&str; 2] = ["data-dir", "name"];

/// An unknown key looks like a protection if it has one of these words, or contains a stem.
const PROTECTIVE_WORDS: [&str; 4] = ["auth", "ca", "cn", "key"];
const PROTECTIVE_STEMS: [&str; 12] = [
    "allowed",
    "authenticat",
    "cafile",
    "cert",
    "cipher",
    "crl",
    "password",
    "secur",
    "ssl",
    "tls",
    "trust",
    "whitelist",
];

/// Returns the settings in the text of `file`, keyed by their names in `table`.
///
/// # Errors
/// The text is not YAML, or has keys that are unsafe to ignore or to repeat.
pub fn read(
    text: &str,
    file: &str,
    warnings: &mut Vec<String>,
) -> Result<BTreeMap<String, RawSetting>> {
    let mut settings = BTreeMap::<String, RawSetting>::new();
    let mut errors = Vec::new();
    let entries = yaml::read(text).map_err(|err| anyhow!("{file}: {err}"))?;
    let mut entries = Vec::from_iter(entries.into_iter().map(|entry| (flag(&entry), entry)));
    // Of the entries for one setting, the first in this order counts: the last that etcd reads.
    entries.reverse();
    entries.sort_by_key(|(name, entry)| {
        (
            entry.is_replaced,
            successor(name).is_some(),
            is_misplaced(entry),
        )
    });
    for (name, entry) in entries {
        let origin = format!("{} in {file}", entry.path.join("."));
        let successor = successor(&name);
        let name = successor.unwrap_or(&name);
        if handling_of(name).is_none() {
            match reason_to_reject(&entry) {
                Some(reason) => errors.push(format!("{origin}: {reason}")),
                None => warnings.push(format!("{origin} is unknown and has no effect")),
            }
            continue;
        }
        let value = in_flag_syntax(name, entry.value);
        let raw = RawSetting { value, origin };
        let chosen = settings.get(name);
        if chosen.is_none() && !entry.is_replaced {
            if name.ends_with("trusted-ca-file") && successor.is_some() {
                warnings.push(format!(
                    "{} is read as trusted-ca-file, so the port requires certificates, as it did \
                     up to etcd 3.3",
                    raw.origin
                ));
            }
            settings.insert(name.to_string(), raw);
            continue;
        }
        let RawSetting { value, origin } = raw;
        let chosen_value = chosen.map_or("", |chosen| &chosen.value);
        if IDENTIFYING.contains(&name) && value != chosen_value {
            errors.push(format!(
                "{origin}: it is set to both {value:?} and {chosen_value:?}. Keep only the value \
                 that this node has run with; etcd uses the last"
            ));
        } else if boolean(&value) != boolean(chosen_value) {
            warnings.push(match chosen {
                Some(chosen) => format!(
                    "{origin} has no effect with the value {value:?}, since {} is set to \
                     {chosen_value:?}",
                    chosen.origin
                ),
                None => format!("{origin} has no effect, since its key or section is repeated"),
            });
        }
    }
    if !errors.is_empty() {
        bail!(errors.join("\n"));
    }
    Ok(settings)
}

/// Converts a key path to the name of the equivalent flag. As in etcd, case does not matter.
fn flag(entry: &Entry) -> String {
    let path = Vec::from_iter(entry.path.iter().map(|key| key.to_lowercase()));
    let name = match &path[..] {
        [section, key] => match (section.as_str(), key.starts_with("allowed-")) {
            (CLIENT_SECTION, false) => key.clone(),
            (CLIENT_SECTION, true) => format!("client-cert-{key}"),
            // Many published files use the flag's full name inside the section.
            (PEER_SECTION, false) => format!("peer-{}", key.trim_start_matches("peer-")),
            (PEER_SECTION, true) => format!("peer-cert-{key}"),
            ("socket-options", _) => format!("socket-{key}"),
            ("discovery-config", _) => format!("discovery-{key}"),
            _ => path.join("."),
        },
        _ => path.join("."),
    };
    canonical_name(&name).to_string()
}

fn successor(name: &str) -> Option<&'static str> {
    let renamed = RENAMED.iter().find(|(old, _)| *old == name);
    renamed.map(|(_, new)| *new)
}

/// In the file, etcd's durations are nanoseconds. Releases up to 0.9.0 read them as milliseconds,
/// and small numbers keep that meaning.
fn in_flag_syntax(name: &str, value: String) -> String {
    // A name or a path keeps its spelling, even if it looks like a number.
    let is_text = IDENTIFYING.contains(&name) || name.ends_with("-file");
    let may_be_number = !is_text && matches!(handling_of(name), Some(Handling::Flag(_)));
    match whole_number(&value).filter(|_| may_be_number) {
        Some(nanos @ 1_000_000..) if name == "watch-progress-notify-interval" => {
            format!("{}ms", nanos / 1_000_000)
        }
        Some(number) => number.to_string(),
        None => value,
    }
}

/// Converts a number to decimal digits, if it is whole. etcd follows YAML 1.1, and Helm prints large
/// numbers with an exponent.
fn whole_number(text: &str) -> Option<i64> {
    let digits = text.replace('_', "");
    let mut prefixes = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)].into_iter();
    let integer = prefixes
        .find_map(|(prefix, radix)| i64::from_str_radix(digits.strip_prefix(prefix)?, radix).ok());
    let float = digits.parse::<f64>().ok();
    let float = float.filter(|number| number.fract() == 0.0 && number.abs() < i64::MAX as f64);
    integer.or(float.map(|number| number as i64))
}

/// Whether etcd would ignore this spelling of a setting that also has a place in a section.
fn is_misplaced(entry: &Entry) -> bool {
    match &entry.path[..] {
        [_, key] => key.to_lowercase().starts_with("peer-"),
        _ => true,
    }
}

/// Why an unknown key must not be ignored, if so.
fn reason_to_reject(entry: &Entry) -> Option<&'static str> {
    let top = entry.path[0].to_lowercase();
    if handling_of(canonical_name(&top)).is_some() {
        return Some("expected a value or a list, but found nested keys");
    }
    // A key that only holds an anchor takes effect at its aliases. A TLS section is never just
    // that, even if it is misspelled.
    let is_tls_section = top.contains("transport") || top.ends_with("-security");
    if (entry.is_aliased && !is_tls_section) || boolean(&entry.value) == "false" {
        return None;
    }
    let is_in_section = entry.path.len() > 1 && [CLIENT_SECTION, PEER_SECTION].contains(&&*top);
    let keys = entry.path[usize::from(is_in_section)..].join(".");
    let keys = keys.to_lowercase();
    let mut words = keys.split(|ch: char| !ch.is_alphanumeric());
    let protects = words.any(|word| PROTECTIVE_WORDS.contains(&word))
        || PROTECTIVE_STEMS.iter().any(|stem| keys.contains(stem))
        || (keys.contains("listen") && entry.value.contains("https://"));
    let relaxes = keys.contains("insecure") || keys.contains("skip");
    (protects && !relaxes).then_some(
        "this setting is unknown, and ignoring it could leave a port less protected than intended. \
         Correct or remove it",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The settings as `NAME=VALUE`, and the warnings.
    fn parsed(text: &str) -> (String, String) {
        let mut warnings = Vec::new();
        let settings = read(text, "f", &mut warnings).unwrap();
        let pairs = settings
            .iter()
            .map(|(name, raw)| format!("{name}={}", raw.value));
        (Vec::from_iter(pairs).join(" "), warnings.join("\n"))
    }

    #[test]
    fn other_spellings_of_a_key_take_effect() {
        for (text, expected) in [
            ("Data-Dir: no", "data-dir=no"),
            ("cert-file: c", "cert-file=c"),
            ("log-output: default", "log-outputs=default"),
            ("discovery-config: {token: t}", "discovery-token=t"),
            (
                "peer-transport-security: {peer-client-cert-auth: yes, allowed-cn: x}",
                "peer-cert-allowed-cn=x peer-client-cert-auth=yes",
            ),
            (
                "client-transport-security: {ca-file: ca, trusted-ca-file: ca}",
                "trusted-ca-file=ca",
            ),
            (
                "experimental-watch-progress-notify-interval: 5000000000",
                "watch-progress-notify-interval=5000ms",
            ),
        ] {
            assert_eq!(parsed(text), (expected.to_string(), String::new()));
        }
    }

    #[test]
    fn ca_file_applies_only_without_its_successor() {
        let (settings, warnings) = parsed("peer-transport-security: {ca-file: old}");
        assert_eq!(settings, "peer-trusted-ca-file=old");
        assert!(warnings.starts_with("peer-transport-security.ca-file in f is read as"));
        let (settings, warnings) = parsed("ca-file: old\ntrusted-ca-file: new");
        assert_eq!(settings, "trusted-ca-file=new");
        assert!(warnings.starts_with("ca-file in f has no effect"));
    }

    #[test]
    fn repeated_key_gets_the_value_that_etcd_uses() {
        for (text, expected) in [
            ("cors: a\ncors: b\ncors: c", "cors=c"),
            ("cors: a\ncors:", ""),
            ("cors: a\n<<: {cors: b}", "cors=b"),
            (
                "client-transport-security: {cert-file: a, key-file: k}\n\
                 client-transport-security: {cert-file: b}",
                "cert-file=b",
            ),
            (
                "client-transport-security: {cert-file: a}\ncert-file: b",
                "cert-file=a",
            ),
            (
                "peer-transport-security: {client-cert-auth: true, peer-client-cert-auth: false}",
                "peer-client-cert-auth=true",
            ),
        ] {
            let (settings, warnings) = parsed(text);
            assert_eq!(settings, expected);
            assert!(warnings.contains("has no effect"), "{warnings}");
        }
    }

    #[test]
    fn conflicting_name_or_data_dir_is_rejected() {
        for text in [
            "name: a\nname: b",
            "data-dir: a\nData-Dir: b",
            "data-dir: a\ndata-dir:",
        ] {
            let error = read(text, "f", &mut Vec::new()).unwrap_err().to_string();
            assert!(error.contains("is set to both \"a\" and"), "{error}");
        }
        // etcd's sample file has an empty `data-dir`, to which scripts append their own.
        for text in ["data-dir:\ndata-dir: a", "data-dir: a\ndata-dir: a"] {
            assert_eq!(parsed(text), ("data-dir=a".to_string(), String::new()));
        }
    }

    #[test]
    fn numbers_are_read_as_in_etcd_but_names_keep_their_spelling() {
        for (text, expected) in [
            ("8.589934592e+09", "8589934592"),
            ("0x200000000", "8589934592"),
            ("10_000", "10000"),
            ("010000", "4096"),
            ("0", "0"),
            ("-1", "-1"),
            ("1.5", "1.5"),
            ("8GiB", "8GiB"),
        ] {
            let (settings, _) = parsed(&format!("quota-backend-bytes: {text}"));
            assert_eq!(settings, format!("quota-backend-bytes={expected}"));
        }
        assert_eq!(
            parsed("name: 01\ndata-dir: 1e3\ninitial-cluster-token: 1_0").0,
            "data-dir=1e3 initial-cluster-token=1_0 name=01"
        );
    }

    #[test]
    fn harmless_unknown_keys_get_a_warning() {
        for (text, key) in [
            ("author: Ada", "author"),
            ("Snapshot_Count: 5", "Snapshot_Count"),
            ("enable-tls: no", "enable-tls"),
            ("insecure-skip-tls-verify: true", "insecure-skip-tls-verify"),
            ("labels: [{zone: a}]", "labels.zone"),
            (
                "peer-transport-security: {comment: x}",
                "peer-transport-security.comment",
            ),
            (
                "tls: &tls {cert-file: c}\nclient-transport-security: *tls",
                "tls.cert-file",
            ),
        ] {
            let expected = format!("{key} in f is unknown and has no effect");
            assert_eq!(parsed(text).1, expected);
        }
    }

    #[test]
    fn unknown_protections_are_rejected_by_their_own_name() {
        for (text, key) in [
            ("clientCertAuth: true", "clientCertAuth"),
            ("tls: &unused {cert-file: c}", "tls.cert-file"),
            ("listen-client-url: https://a:1", "listen-client-url"),
            ("data-dir: {path: d}", "data-dir.path"),
            (
                "client-transport-security: {crl-file: l}",
                "client-transport-security.crl-file",
            ),
            (
                "peer-transport-security: {alowed-cn: node}",
                "peer-transport-security.alowed-cn",
            ),
            (
                "cleint-transport-security: &a {key-file: k}\npeer-transport-security: *a",
                "cleint-transport-security.key-file",
            ),
        ] {
            let error = read(text, "f", &mut Vec::new()).unwrap_err().to_string();
            assert!(error.starts_with(&format!("{key} in f: ")), "{error}");
        }
    }
}

//! Maps the keys of etcd's `--config-file` to flag names.
//!
//! etcd silently ignores the keys that it does not know, so working files contain obsolete,
//! misplaced and misspelled ones. Such a key gets a warning, unless it looks like a protection.

use super::table::handling_of;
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
/// The text is not YAML, or has keys that are unsafe to ignore.
pub fn read(
    text: &str,
    file: &str,
    warnings: &mut Vec<String>,
) -> Result<BTreeMap<String, RawSetting>> {
    let mut settings = BTreeMap::<String, RawSetting>::new();
    let mut errors = Vec::new();
    let entries = yaml::read(text).map_err(|err| anyhow!("{file}: {err}"))?;
    let mut entries = Vec::from_iter(entries.into_iter().map(|entry| (flag(&entry), entry)));
    // A key that today's etcd reads takes precedence over its older name.
    entries.sort_by_key(|(name, _)| successor(name).is_some());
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
        let Some(first) = settings.get_mut(name) else {
            if name.ends_with("trusted-ca-file") && successor.is_some() {
                warnings.push(format!(
                    "{} is read as trusted-ca-file, so the port requires certificates, as it did \
                     up to etcd 3.3",
                    raw.origin
                ));
            }
            settings.insert(name.to_string(), raw);
            continue;
        };
        if boolean(&first.value) == boolean(&raw.value) {
            continue;
        }
        let ignored = match protects_more(name, &raw.value, &first.value) {
            true => std::mem::replace(first, raw),
            false => raw,
        };
        warnings.push(format!(
            "{} has no effect, since {} is set to {:?}",
            ignored.origin, first.origin, first.value
        ));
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
    match value.parse::<u64>() {
        Ok(nanos @ 1_000_000..) if name == "watch-progress-notify-interval" => {
            format!("{}ms", nanos / 1_000_000)
        }
        _ => value,
    }
}

/// The first value of a repeated setting counts, unless only the `later` one protects the port.
fn protects_more(name: &str, later: &str, first: &str) -> bool {
    let uses_tls = |urls: &str| urls.contains("https://");
    (name.starts_with("listen-") && uses_tls(later) && !uses_tls(first))
        || (name.ends_with("client-cert-auth") && boolean(later) == "true")
        || (name == "tls-min-version" && later == "TLS1.3")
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
    fn repeated_key_keeps_its_first_value_unless_that_protects_less() {
        assert_eq!(parsed("name: a\nname: b").0, "name=a");
        let urls = "listen-peer-urls: http://a:1\nlisten-peer-urls: https://a:1";
        assert_eq!(parsed(urls).0, "listen-peer-urls=https://a:1");
        let versions = "tls-min-version: TLS1.2\ntls-min-version: TLS1.3";
        assert_eq!(parsed(versions).0, "tls-min-version=TLS1.3");
        for (first, later) in [("false", "true"), ("true", "false")] {
            let (settings, warnings) = parsed(&format!(
                "peer-transport-security: {{client-cert-auth: {first}, peer-client-cert-auth: {later}}}"
            ));
            assert_eq!(settings, "peer-client-cert-auth=true");
            assert!(warnings.contains("has no effect"), "{warnings}");
        }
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

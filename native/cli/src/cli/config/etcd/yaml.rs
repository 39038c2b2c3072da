//! Parses etcd's `--config-file`: YAML with flag names as keys.

use anyhow::{Result, anyhow, bail};
use saphyr_parser::{Event, Parser, ScalarStyle};

/// Flag names and their values in command-line syntax.
type Entries = Vec<(String, String)>;

/// Flattens a YAML document into flag names and values.
pub fn read(text: &str) -> Result<Entries> {
    let mut entries = Entries::new();
    // The key path to the next value, and the current mapping depth.
    let mut keys = Vec::<String>::new();
    let mut depth = 0;
    let mut list: Option<Vec<String>> = None;
    for event in Parser::new_from_str(text.trim_start_matches('\u{feff}')) {
        let (event, span) = event.map_err(|err| anyhow!("{err}"))?;
        // Each open mapping contributes one key to the path. If the innermost mapping has not done
        // so yet, the next scalar is a key.
        let wants_key = keys.len() < depth;
        // Events that only open a structure or name a key continue the loop. The rest complete a
        // value.
        let value = match (event, &mut list) {
            // An item of a list. The items are joined with commas when the list ends.
            (Event::Scalar(item, ..), Some(items)) => {
                items.push(item.into_owned());
                continue;
            }
            (Event::Scalar(key, ..), None) if wants_key => {
                keys.push(key.into_owned());
                continue;
            }
            // A YAML null leaves the flag unset.
            (Event::Scalar(text, ScalarStyle::Plain, ..), None)
                if ["~", "null"].contains(&&*text) =>
            {
                String::new()
            }
            (Event::Scalar(text, ..), None) if depth > 0 => text.into_owned(),
            (Event::SequenceStart(..), None) if depth > 0 && !wants_key => {
                list = Some(Vec::new());
                continue;
            }
            (Event::SequenceEnd, _) => list.take().unwrap_or_default().join(","),
            (Event::MappingStart(..), None) if !wants_key => {
                depth += 1;
                continue;
            }
            (Event::MappingEnd, _) => {
                // The mapping was the value of the last key, so that key is finished too.
                depth -= 1;
                keys.pop();
                continue;
            }
            (
                Event::StreamStart
                | Event::DocumentStart(_)
                | Event::DocumentEnd
                | Event::StreamEnd,
                _,
            ) => continue,
            _ => {
                bail!("line {}: expected `name: value`", span.start.line());
            }
        };
        if !value.is_empty() {
            entries.push((flag(&keys), value));
        }
        keys.pop();
    }
    Ok(entries)
}

/// Converts a YAML key path to the equivalent etcd flag name.
fn flag(keys: &[String]) -> String {
    let [section, key] = keys else {
        return keys.join(".");
    };
    match (section.as_str(), key.starts_with("allowed-")) {
        ("client-transport-security", false) => key.clone(),
        ("client-transport-security", true) => format!("client-cert-{key}"),
        ("peer-transport-security", false) => format!("peer-{key}"),
        ("peer-transport-security", true) => format!("peer-cert-{key}"),
        ("socket-options", _) => format!("socket-{key}"),
        _ => keys.join("."),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sections_lists_and_empty_values_become_flags() {
        let text = "name: 'a' # comment\nwal-dir:\npeer-transport-security:\n  cert-file: p.pem\n  \
                    key-file: ~\n  allowed-cn: [x,\n    y]\nclient-transport-security:\n  \
                    client-cert-auth: true\nother: {a: 1}\nmax-wals: 5";
        let entries = read(text).unwrap();
        let entries = entries
            .iter()
            .map(|(name, value)| format!("{name}={value}"));
        assert_eq!(
            entries.collect::<Vec<_>>().join(" "),
            "name=a peer-cert-file=p.pem peer-cert-allowed-cn=x,y client-cert-auth=true other.a=1 max-wals=5"
        );
        for invalid in ["name = 'a'", "- a", "a: &x 1\nb: *x", "a: [[1]]", "a: 'b"] {
            assert!(read(invalid).is_err(), "{invalid}");
        }
    }
}

//! Formats the changes of `import --dry-run`.

use crate::base::encoding::base64_if_binary;
use raftwerk_bulk::{Change, Diff, Kind, Plan, escape_key, escape_line, is_binary};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

const HEX_LINE_BYTES: usize = 32;

fn old_value(change: &Change) -> Option<&[u8]> {
    change.before.as_ref().map(|stored| &*stored.value)
}

/// Identifies a plan's changes and the revisions that they replace, for `--if-preview`.
pub fn id(plan: &Plan) -> String {
    let mut hash = Sha256::new();
    // The order of the writes depends on the free space.
    let mut changes = Vec::from_iter(&plan.changes);
    changes.sort_by_key(|change| &change.key);
    for change in changes {
        let revision = change.before.as_ref().map_or(0, |stored| stored.revision);
        hash.update(revision.to_le_bytes());
        for bytes in [
            Some(&*change.key),
            old_value(change),
            change.after.as_deref(),
        ] {
            let bytes = bytes.unwrap_or_default();
            hash.update((bytes.len() as u64).to_le_bytes());
            hash.update(bytes);
        }
        // A deletion differs from an empty value.
        if change.after.is_none() {
            hash.update(u64::MAX.to_le_bytes());
        }
    }
    let digest: [u8; 32] = hash.finalize().into();
    let head = digest.first_chunk().expect("a digest has 32 bytes");
    format!("{:016x}", u64::from_be_bytes(*head))
}

pub fn json(change: &Change) -> Value {
    let mut object = json!({});
    for (name, bytes) in [
        ("key", Some(&*change.key)),
        ("before", old_value(change)),
        ("after", change.after.as_deref()),
    ] {
        object[name] = json!(bytes.map(String::from_utf8_lossy));
        if let Some(base64) = bytes.and_then(base64_if_binary) {
            object[format!("{name}_base64")] = base64.into();
        }
    }
    object
}

pub fn text(change: &Change) -> String {
    let old = old_value(change).unwrap_or_default();
    let new = change.after.as_deref().unwrap_or_default();
    let (verb, diff) = match change.kind() {
        Kind::Create => ("create", whole('+', new)),
        Kind::Update => ("change", diff(old, new)),
        Kind::Delete => ("delete", whole('-', old)),
    };
    format!("{verb} {}\n{diff}", escape_key(&change.key))
}

/// A value as text. A binary value becomes its size, followed by lines of hexadecimal digits.
fn readable(value: &[u8]) -> String {
    if !is_binary(value) {
        return String::from_utf8_lossy(value).into_owned();
    }
    let mut text = format!("({}-byte binary value)", value.len());
    for line in value.chunks(HEX_LINE_BYTES) {
        text.push('\n');
        text.extend(line.iter().map(|byte| format!("{byte:02x}")));
    }
    text
}

fn marked(sign: char, line: &str) -> String {
    format!("  {sign} {}\n", escape_line(line))
}

fn whole(sign: char, value: &[u8]) -> String {
    let text = readable(value);
    text.split('\n').map(|line| marked(sign, line)).collect()
}

fn diff(old: &[u8], new: &[u8]) -> String {
    let mut text = String::new();
    let mut print = |sign: char, lines: &[&str]| {
        text.extend(lines.iter().map(|line| marked(sign, line)));
    };
    let old = readable(old);
    let new = readable(new);
    let diff = Diff::new(&old, &new);
    for note in &diff.endings {
        print('!', &[note]);
    }
    for (index, hunk) in diff.hunks.iter().enumerate() {
        let [head, hidden, tail] = diff.split_context(index);
        print(' ', head);
        if !hidden.is_empty() {
            print(' ', &["..."]);
        }
        print(' ', tail);
        print('-', &hunk.removed);
        print('+', &hunk.added);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invisible_and_binary_differences_are_printed() {
        assert_eq!(diff(b"a", b"a "), "  - a\n  + a\\x20\n");
        assert_eq!(
            diff(b"\0a", b"\0b"),
            "    (2-byte binary value)\n  - 0061\n  + 0062\n"
        );
        assert_eq!(
            diff(b"a\r\nb", b"a\nc"),
            "  ! line endings change to LF in line 1\n    a\n  - b\n  + c\n"
        );
    }
}

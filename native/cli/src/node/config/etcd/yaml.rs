//! Flattens the YAML of etcd's `--config-file` into key paths and values.

use anyhow::{Context, Result, anyhow, bail};
use granit_parser::{Event, Parser, ScalarStyle, StrInput};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The limit on the keys and values that aliases and nesting may repeat. Without it, a few lines
/// of aliases that refer to each other would fill the memory.
const MAX_EXPANSION_BYTES: usize = 4 << 20;

/// What each copy of a key or value costs in addition to its text.
const OVERHEAD_BYTES: usize = 32;

/// etcd's own keys are at most three levels deep.
const MAX_DEPTH: usize = 32;

/// One value of the file.
#[derive(Clone, Debug, Default)]
pub struct Entry {
    /// The keys that lead to the value, as the file spells them.
    pub path: Vec<String>,
    /// The value in command-line syntax. A list is joined with commas, and a null is empty.
    pub value: String,
    /// Whether an alias repeats this value elsewhere.
    pub is_aliased: bool,
    /// Whether a later key repeats one in `path`, and so discards this value.
    pub is_replaced: bool,
    /// The anchors of the value and of the collections around it.
    anchors: Vec<usize>,
}

/// Returns the values that are not empty, with aliases and merge keys expanded.
pub fn read(text: &str) -> Result<Vec<Entry>> {
    let mut reader = Reader {
        parser: Parser::new_from_str(text.trim_start_matches('\u{feff}')),
        line: 1,
        anchored: BTreeMap::new(),
        aliased: BTreeSet::new(),
        expanded_bytes: 0,
    };
    let mut entries = Vec::new();
    loop {
        match reader.next()? {
            Event::StreamEnd { .. } => break,
            Event::StreamStart { .. } | Event::DocumentStart { .. } | Event::DocumentEnd { .. } => {
            }
            Event::SequenceStart { .. } => return Err(reader.syntax_error()),
            event => {
                let line = reader.line;
                let mut document = reader.node(event, 0)?;
                document.retain(|entry| !entry.value.is_empty());
                if document.iter().any(|entry| entry.path.is_empty()) {
                    return Err(reader.syntax_error());
                }
                if !entries.is_empty() && !document.is_empty() {
                    bail!(
                        "line {line}: etcd ignores the settings after `---`; remove either them \
                         or that line"
                    );
                }
                entries.extend(document);
            }
        }
    }
    for entry in &mut entries {
        entry.is_aliased = entry.anchors.iter().any(|id| reader.aliased.contains(id));
    }
    Ok(entries)
}

struct Reader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    /// The line of the last event.
    line: usize,
    /// The entries of each complete node that has an anchor.
    anchored: BTreeMap<usize, Vec<Entry>>,
    /// The anchors that an alias has referred to.
    aliased: BTreeSet<usize>,
    expanded_bytes: usize,
}

impl<'a> Reader<'a> {
    fn next(&mut self) -> Result<Event<'a>> {
        let next = self.parser.next().context("the file ends too early")?;
        let (event, span) = next.map_err(|err| anyhow!("{err}"))?;
        self.line = span.start.line();
        Ok(event)
    }

    /// Reads the node that begins with `event`. The entries' paths are relative to that node.
    fn node(&mut self, event: Event<'a>, depth: usize) -> Result<Vec<Entry>> {
        if depth > MAX_DEPTH {
            bail!(
                "line {}: more than {MAX_DEPTH} levels are nested",
                self.line
            );
        }
        let (mut entries, anchor) = match event {
            Event::Alias { anchor_id, .. } => return self.alias(anchor_id),
            Event::Scalar {
                value,
                style: ScalarStyle::Plain { .. },
                anchor_id,
                ..
            } if ["~", "null", "Null", "NULL"].contains(&&*value) => {
                (scalar(String::new()), anchor_id)
            }
            Event::Scalar {
                value, anchor_id, ..
            } => (scalar(value.into_owned()), anchor_id),
            Event::SequenceStart { anchor_id, .. } => (self.sequence(depth)?, anchor_id),
            Event::MappingStart { anchor_id, .. } => (self.mapping(depth)?, anchor_id),
            _ => return Err(self.syntax_error()),
        };
        // The parser numbers anchors from 1.
        if anchor > 0 {
            let mut copy = entries.clone();
            copy.retain(|entry| !entry.is_replaced);
            copy.iter_mut().for_each(|entry| entry.anchors.clear());
            self.charge(size(&copy))?;
            self.anchored.insert(anchor, copy);
            for entry in &mut entries {
                entry.anchors.push(anchor);
            }
        }
        Ok(entries)
    }

    fn alias(&mut self, anchor: usize) -> Result<Vec<Entry>> {
        let Some(entries) = self.anchored.get(&anchor).cloned() else {
            bail!("line {}: an alias is inside its own anchor", self.line);
        };
        self.charge(size(&entries))?;
        self.aliased.insert(anchor);
        Ok(entries)
    }

    fn sequence(&mut self, depth: usize) -> Result<Vec<Entry>> {
        let mut items = Vec::new();
        loop {
            match self.next()? {
                Event::SequenceEnd { .. } => break,
                event => items.extend(self.node(event, depth + 1)?),
            }
        }
        if items.iter().any(|item| !item.path.is_empty()) {
            return Ok(items);
        }
        let values = Vec::from_iter(items.iter().map(|item| item.value.as_str()));
        Ok(vec![Entry {
            value: values.join(","),
            anchors: items.into_iter().flat_map(|item| item.anchors).collect(),
            ..Entry::default()
        }])
    }

    fn mapping(&mut self, depth: usize) -> Result<Vec<Entry>> {
        let mut entries = Vec::<Entry>::new();
        // The positions in `entries` of each key's latest value.
        let mut own_keys = BTreeMap::<String, Range<usize>>::new();
        // The entries of each `<<`, and which of those had each key last.
        let mut merges = Vec::new();
        let mut last_merge = BTreeMap::new();
        loop {
            let key = match self.next()? {
                Event::MappingEnd { .. } => break,
                Event::Scalar { value, .. } => value.into_owned(),
                _ => return Err(self.syntax_error()),
            };
            let event = self.next()?;
            let mut values = self.node(event, depth + 1)?;
            if key == "<<" {
                // In a list of mappings, the first has precedence.
                let mut paths = BTreeSet::new();
                values.retain(|entry| !entry.is_replaced && paths.insert(entry.path.clone()));
                for entry in &values {
                    let key = entry.path.first().ok_or_else(|| self.syntax_error())?;
                    last_merge.insert(key.clone(), merges.len());
                    // Unlike the YAML standard, etcd lets a merge replace the keys above it.
                    for earlier in &mut entries[own_keys.remove(key).unwrap_or_default()] {
                        earlier.is_replaced = true;
                    }
                }
                merges.push(values);
                continue;
            }
            self.charge(values.len() * (key.len() + OVERHEAD_BYTES))?;
            let positions = entries.len()..entries.len() + values.len();
            for mut entry in values {
                entry.path.insert(0, key.clone());
                entries.push(entry);
            }
            if let Some(earlier) = own_keys.insert(key, positions) {
                entries[earlier]
                    .iter_mut()
                    .for_each(|entry| entry.is_replaced = true);
            }
        }
        for (index, merged) in merges.into_iter().enumerate() {
            entries.extend(merged.into_iter().filter(|entry| {
                let key = &entry.path[0];
                last_merge[key] == index && !own_keys.contains_key(key)
            }));
        }
        Ok(entries)
    }

    fn charge(&mut self, bytes: usize) -> Result<()> {
        self.expanded_bytes += bytes;
        if self.expanded_bytes > MAX_EXPANSION_BYTES {
            bail!(
                "line {}: aliases and nested keys expand to more than {MAX_EXPANSION_BYTES} bytes",
                self.line
            );
        }
        Ok(())
    }

    fn syntax_error(&self) -> anyhow::Error {
        anyhow!("line {}: expected `name: value`", self.line)
    }
}

fn scalar(value: String) -> Vec<Entry> {
    vec![Entry {
        value,
        ..Entry::default()
    }]
}

fn size(entries: &[Entry]) -> usize {
    let texts = entries
        .iter()
        .flat_map(|entry| entry.path.iter().chain([&entry.value]));
    texts.map(|text| text.len() + OVERHEAD_BYTES).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flattened(text: &str) -> String {
        let entries = read(text).unwrap().into_iter();
        let pairs = entries.map(|entry| format!("{}={}", entry.path.join("."), entry.value));
        Vec::from_iter(pairs).join(" ")
    }

    #[test]
    fn sections_and_lists_are_flattened_without_empty_values() {
        let text = "name: 'a' # comment\nwal-dir:\npeer:\n  cert-file: p.pem\n  key-file: ~\n  \
                    allowed-cn: [x,\n    y]\nother: [{a: 1}]\nmax-wals: 5\n---\n";
        assert_eq!(
            flattened(text),
            "name=a peer.cert-file=p.pem peer.allowed-cn=x,y other.a=1 max-wals=5"
        );
        for invalid in [
            "name = 'a'",
            "- a",
            "a: *x",
            "a: &x [*x]",
            "a: 'b",
            "<<: 1",
            "a: 1\n---\nb: 2",
        ] {
            assert!(read(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn brackets_and_quotes_need_no_indentation() {
        for (text, expected) in [
            ("a: [\n  \"x\",\n  \"y\"\n]", "a=x,y"),
            ("a: [\n#  x,\n#  y\n]\nb: 1", "b=1"),
            ("a: [\nx,\n\ty,\n]", "a=x,y"),
            ("a: 'x,\ny'", "a=x, y"),
            ("\u{feff}---\r\na: x\r\n", "a=x"),
        ] {
            assert_eq!(flattened(text), expected, "{text}");
        }
    }

    #[test]
    fn aliases_and_merge_keys_are_expanded() {
        assert_eq!(
            flattened("a: &x 1\nb: [*x, 2]\nc: &y {d: *x}\ne: *y"),
            "a=1 b=1,2 c.d=1 e.d=1"
        );
        let text = "a: &a {x: 1, y: 1, z: 1}\nb: &b {x: 2, w: 2}\nc: {<<: [*a, *b], y: 3, z: ~}";
        assert!(flattened(text).ends_with("b.w=2 c.y=3 c.x=1 c.w=2"));
        assert_eq!(flattened("<<: {x: 1, y: 1}\n<<: {x: 2}"), "y=1 x=2");
    }

    #[test]
    fn expansion_and_depth_are_limited() {
        let mut doubling = "k0: &k0 [a]\n".to_string();
        for level in 1..60 {
            doubling += &format!("k{level}: &k{level} [*k{0}, *k{0}]\n", level - 1);
        }
        let long_key = format!("? {}\n: [{}]", "k".repeat(30_000), "{a},".repeat(5_000));
        let nested = format!("a:\n  {}x", "- ".repeat(10_000));
        for (text, reason) in [
            (doubling, "expand"),
            (long_key, "expand"),
            (nested, "nested"),
        ] {
            let error = read(&text).unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
        // The largest file without aliases stays below the limit.
        assert_eq!(read(&"a: 1\n".repeat(13_000)).unwrap().len(), 13_000);
    }
}

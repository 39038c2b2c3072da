//! The trace of a run as text: one line per event, the same on every platform.

use raftwerk_wire::view::EventView;

/// All events of a run so far.
#[derive(Clone, Debug, Default)]
pub struct Trace {
    events: Vec<Line>,
}

/// One event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// The node.
    pub node: u64,
    /// The kind of event.
    pub kind: String,
    /// The whole line.
    pub text: String,
}

impl Line {
    /// Formats an event.
    #[must_use]
    pub fn of(event: &EventView) -> Line {
        let event = &event.event;
        let description = strip_wrappers(&format!("{:?}", event.kind));
        let end = description.find([' ', '(']).unwrap_or(description.len());
        let kind = description[..end].to_string();
        let at = event.at.0;
        let node = event.node.0;
        let term = event.term.0;
        let ms = at / 1_000;
        let us = at % 1_000;
        let text = format!("{ms:6}.{us:03} S{node} t{term} {description}");
        Line { node, kind, text }
    }
}

/// Shortens `Debug` output: `NodeId(1)` becomes `S1`, and `Index(3)` becomes `3`. Lessons match on
/// the result and their golden traces contain it, so the format is fixed.
fn strip_wrappers(text: &str) -> String {
    let wrappers = [
        ("NodeId(", "S"),
        ("Index(", ""),
        ("Term(", ""),
        ("Span(", ""),
        ("Time(", ""),
        ("Round(", ""),
        ("Ticket(", ""),
        ("WriteSeq(", ""),
        ("LogId { term: ", ""),
    ];
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    'outer: while let Some(first) = rest.chars().next() {
        let is_word_start = !out.ends_with(char::is_alphanumeric);
        // Replace a wrapper that starts here with its content, or else copy one character.
        for (wrapper, prefix) in wrappers {
            if !is_word_start || !rest.starts_with(wrapper) {
                continue;
            }
            let inside = &rest[wrapper.len()..];
            if wrapper.starts_with("LogId") {
                // `LogId { term: Term(2), index: Index(3) }` is `2:3`.
                let Some((id, after)) = inside.split_once(" }") else {
                    continue;
                };
                let id = strip_wrappers(id).replace(", index: ", ":");
                out.push_str(&id);
                rest = after;
                continue 'outer;
            }
            let Some((number, after)) = inside.split_once(')') else {
                continue;
            };
            out.push_str(prefix);
            out.push_str(number);
            rest = after;
            continue 'outer;
        }
        out.push(first);
        rest = &rest[first.len_utf8()..];
    }
    out
}

impl Trace {
    /// Records an event and returns its line.
    pub fn record(&mut self, event: &EventView) -> &Line {
        let at = self.events.len();
        self.events.push(Line::of(event));
        &self.events[at]
    }

    /// The number of events.
    #[must_use]
    pub fn len(&self) -> usize {
        self.events.len()
    }

    /// Whether nothing has happened.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    /// Counts the events that match a kind (`*` for any), a node (`None` for any) and a substring.
    #[must_use]
    pub fn count(&self, kind: &str, node: Option<u64>, substring: &str) -> u64 {
        self.count_since(0, kind, node, substring)
    }

    /// Like [`Trace::count`], starting at an index.
    #[must_use]
    pub fn count_since(&self, from: usize, kind: &str, node: Option<u64>, substring: &str) -> u64 {
        let matches = |line: &&Line| {
            (kind == "*" || line.kind == kind)
                && node.is_none_or(|node| node == line.node)
                && line.text.contains(substring)
        };
        self.events[from.min(self.events.len())..]
            .iter()
            .filter(matches)
            .count() as u64
    }
}

//! A Raft node. Test it with: rustc -O my_raft.rs && raftwerk check -- ./my_raft
//!
//! The checker starts one process per node and owns the network, the timers and the disk.
//! Do not use threads, clocks or random numbers. Print debug output to standard error.
//! Implement the handlers in the order of their stages, following Figure 2 of the Raft paper.
//!
//! Messages and their required fields (you may add more):
//!   request_vote        term, last_log_index, last_log_term
//!   request_vote_res    term, vote_granted
//!   append_entries      term, prev_log_index, prev_log_term, entries, leader_commit
//!   append_entries_res  term, success (add match_index to say what was accepted)
//!   write, from C1      msg_id, key, value; respond with write_ok: in_reply_to
//!   read, from C1       msg_id, key; respond with read_ok: in_reply_to, value
//!
//! A log entry is {"term": 1, "command": <the request's body>}. The first entry has index 1.

// Remove this once the handlers are written.
#![allow(dead_code, unused_variables)]

use json::Json;

/// Builds a JSON object: `object! { type: "request_vote_res", term: 1, vote_granted: false }`.
macro_rules! object {
    ($($name:ident: $value:expr),* $(,)?) => {
        Json::Object(vec![$((stringify!($name).into(), Json::from($value.to_owned()))),*])
    };
}

struct Node {
    id: String,
    peers: Vec<String>,
    /// "follower", "candidate" or "leader".
    role: &'static str,
    term: usize,
    voted_for: Option<String>,
    log: Vec<Json>,
    commit_index: usize,
}

impl Node {
    /// Called for every start and restart.
    fn new(id: &str, node_ids: &[Json], saved: &Json) -> Node {
        let peers = node_ids.iter().map(Json::text).filter(|peer| *peer != id);
        // Stage 4: restore from `saved`, the last data passed to save(), unless it is Json::Null.
        Node {
            id: id.into(),
            peers: peers.map(String::from).collect(),
            role: "follower",
            term: 0,
            voted_for: None,
            log: Vec::new(),
            commit_index: 0,
        }
    }

    /// Stage 1: become a candidate and send request_vote to every peer.
    fn on_election_timeout(&mut self, src: &str, body: &Json) {}

    /// Stage 1: respond with request_vote_res. Reset the timer if you grant the vote.
    fn on_request_vote(&mut self, src: &str, body: &Json) {}

    /// Stage 1: count the vote. With a majority, become leader and send heartbeats.
    fn on_request_vote_res(&mut self, src: &str, body: &Json) {}

    /// Stage 1: send append_entries to every peer.
    fn on_heartbeat_timeout(&mut self, src: &str, body: &Json) {}

    /// Stage 1: follow the leader, reset the timer and respond. Stage 2: update the log.
    fn on_append_entries(&mut self, src: &str, body: &Json) {}

    /// Stage 2: update nextIndex and matchIndex, and commit. Stage 3: retry on rejection.
    fn on_append_entries_res(&mut self, src: &str, body: &Json) {}

    /// Stage 2: as leader, append an entry. Send write_ok to C1 once it is committed.
    fn on_write(&mut self, src: &str, body: &Json) {}

    /// Stage 2: like a write, but send read_ok with the key's value.
    fn on_read(&mut self, src: &str, body: &Json) {}

    /// Dispatches an input. Stage 1: first adopt a higher term, if the body has one.
    fn handle(&mut self, src: &str, body: &Json) {
        match body["type"].text() {
            "election_timeout" => self.on_election_timeout(src, body),
            "request_vote" => self.on_request_vote(src, body),
            "request_vote_res" => self.on_request_vote_res(src, body),
            "heartbeat_timeout" => self.on_heartbeat_timeout(src, body),
            "append_entries" => self.on_append_entries(src, body),
            "append_entries_res" => self.on_append_entries_res(src, body),
            "write" => self.on_write(src, body),
            "read" => self.on_read(src, body),
            other => panic!("unknown message type {}", other),
        }
    }

    fn send(&self, dest: &str, body: Json) {
        println!("{}", object! { src: self.id, dest: dest, body: body });
    }

    fn reset_timer(&self) {
        self.send("check", object! { type: "reset_timer" });
    }

    /// Stage 4: call this after changing the term, vote or log, and before sending.
    fn save(&self, data: Json) {
        self.send("check", object! { type: "save", data: data });
    }

    fn end_step(&self) {
        let state = object! {
            type: "state",
            role: self.role,
            term: self.term,
            voted_for: self.voted_for,
            log: self.log,
            commit_index: self.commit_index,
        };
        self.send("check", state);
    }
}

fn main() {
    let mut current = None;
    for line in std::io::stdin().lines() {
        let message = Json::parse(&mut line.expect("cannot read the input").as_str());
        let body = &message["body"];
        if body["type"].text() == "init" {
            let node = Node::new(
                body["node_id"].text(),
                body["node_ids"].list(),
                &body["saved"],
            );
            current.insert(node).end_step();
        } else if let Some(node) = &mut current {
            node.handle(message["src"].text(), body);
            node.end_step();
        }
    }
}

/// The subset of JSON that this protocol needs, so that plain `rustc` can build the file: unsigned
/// integers, strings without escapes, and no whitespace. In a Cargo project, use serde_json instead.
mod json {
    use std::fmt;

    #[derive(Clone, Debug, PartialEq)]
    pub enum Json {
        Null,
        Bool(bool),
        Number(usize),
        Text(String),
        List(Vec<Json>),
        Object(Vec<(String, Json)>),
    }

    impl Json {
        pub fn is_true(&self) -> bool {
            *self == Json::Bool(true)
        }

        pub fn number(&self) -> usize {
            match self {
                Json::Number(number) => *number,
                _ => panic!("expected a number, got {}", self),
            }
        }

        pub fn text(&self) -> &str {
            match self {
                Json::Text(text) => text,
                _ => panic!("expected a string, got {}", self),
            }
        }

        pub fn list(&self) -> &[Json] {
            match self {
                Json::List(items) => items,
                _ => panic!("expected a list, got {}", self),
            }
        }

        /// Consumes one value from the start of `rest`.
        pub fn parse(rest: &mut &str) -> Json {
            if skip(rest, "{") {
                Json::Object(sequence(rest, "}", |rest| {
                    let name = Json::parse(rest).text().into();
                    skip(rest, ":");
                    (name, Json::parse(rest))
                }))
            } else if skip(rest, "[") {
                Json::List(sequence(rest, "]", Json::parse))
            } else if skip(rest, "\"") {
                let (text, tail) = rest.split_once('"').expect("unterminated string");
                *rest = tail;
                Json::Text(text.into())
            } else {
                let (word, tail) = rest.split_at(rest.find([',', ']', '}']).unwrap_or(rest.len()));
                *rest = tail;
                match word {
                    "null" => Json::Null,
                    "true" | "false" => Json::Bool(word == "true"),
                    _ => Json::Number(word.parse().expect("invalid number")),
                }
            }
        }
    }

    /// Consumes `token` if it comes next.
    fn skip(rest: &mut &str, token: &str) -> bool {
        rest.strip_prefix(token).map(|tail| *rest = tail).is_some()
    }

    /// Parses comma-separated items up to the closing delimiter `end`.
    fn sequence<T>(rest: &mut &str, end: &str, item: fn(&mut &str) -> T) -> Vec<T> {
        let mut items = Vec::new();
        while !skip(rest, end) {
            items.push(item(rest));
            skip(rest, ",");
        }
        items
    }

    /// A missing field is `Json::Null`.
    impl std::ops::Index<&str> for Json {
        type Output = Json;

        fn index(&self, name: &str) -> &Json {
            let Json::Object(fields) = self else {
                return &Json::Null;
            };
            let field = fields.iter().find(|field| field.0 == name);
            field.map_or(&Json::Null, |field| &field.1)
        }
    }

    impl fmt::Display for Json {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            match self {
                Json::Null => write!(f, "null"),
                Json::Bool(value) => write!(f, "{value}"),
                Json::Number(number) => write!(f, "{number}"),
                Json::Text(text) => write!(f, "\"{text}\""),
                Json::List(items) => {
                    let items: Vec<_> = items.iter().map(Json::to_string).collect();
                    write!(f, "[{}]", items.join(","))
                }
                Json::Object(fields) => {
                    let fields = fields
                        .iter()
                        .map(|(name, value)| format!("\"{name}\":{value}"));
                    write!(f, "{{{}}}", fields.collect::<Vec<_>>().join(","))
                }
            }
        }
    }

    macro_rules! conversions {
        ($($source:ty => $variant:ident),*) => {$(
            impl From<$source> for Json {
                fn from(value: $source) -> Json {
                    Json::$variant(value)
                }
            }
        )*};
    }
    conversions!(bool => Bool, usize => Number, String => Text, Vec<Json> => List);

    impl<T: Into<Json>> From<Option<T>> for Json {
        fn from(value: Option<T>) -> Json {
            value.map_or(Json::Null, T::into)
        }
    }
}

//! One-line expressions on a run, used in a scenario's `when`, `expect` and `ask`.
//!
//! Examples: `S1.role = 'leader' and not (S2.commit < 3 or C1.waiting)`,
//! `count(RefusedVote, 2, 'LogBehind') > 0`. All values come from the UI's view types
//! (`wire::view`) and from the trace. A missing value is `none`.
//!
//! Node fields: `role`, `term`, `vote`, `leader`, `commit`, `applied`, `last`, `last_term`,
//! `first`, `durable`, `disk_term`, `disk_vote`, `writing`, `up`, `condition`, `yes` (votes),
//! `revision`, `keys`, `voters`, `learners`, `snapshot`, `fenced`, `entry(3)` (the entry's term),
//! `key(x)`, `peer(2).next`, `.match`, `.pace`, `.in_flight`, and `hears` and `heard` (the number
//! of open inbound and outbound links).
//!
//! Client fields: `waiting`, `done`, `outcome`, `read` (such as `x=1`) and `answer` (a description
//! whose wording may change).
//!
//! Cluster values: `leader`, `committed`, `violation`, and `least.commit` and `most.commit` over
//! the running nodes. `nodes(S.up and S.last > 3)` counts matching nodes, `count(Kind, 1, 'text')`
//! counts events, and `flying('Append 1->2')` counts messages in flight.

mod parser;

use super::command::Pattern;
use super::error::{ScenarioError, evaluation_error};
use super::trace::Trace;
use raftwerk_core::trace::Role;
use raftwerk_wire::view::{ClusterView, NodeCard, NodeCondition, NodeView};
use std::fmt;

/// A parsed expression, which can be evaluated repeatedly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Expression {
    /// Logical or.
    Or(Box<Expression>, Box<Expression>),
    /// Logical and.
    And(Box<Expression>, Box<Expression>),
    /// Logical negation.
    Not(Box<Expression>),
    /// Compares two values.
    Compare(Box<Expression>, Comparison, Box<Expression>),
    /// A literal.
    Value(Value),
    /// A field path such as `S1.peer(2).next`.
    Path(Vec<Part>),
    /// Counts the nodes `S` that satisfy a condition. Also holds the source text.
    Nodes(String, Box<Expression>),
}

/// A comparison operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// `=`
    Equal,
    /// `!=`
    Unequal,
    /// `<`
    Less,
    /// `<=`
    AtMost,
    /// `>`
    More,
    /// `>=`
    AtLeast,
}

/// The result of an expression.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// A number.
    Number(u64),
    /// A string.
    Text(String),
    /// True or false.
    Truth(bool),
    /// The value does not exist now.
    None,
}

/// A path segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    name: String,
    arguments: Vec<String>,
}

/// The evaluation context: the current view and the trace.
#[derive(Clone, Copy)]
pub struct Facts<'a> {
    /// The cluster now.
    pub view: &'a ClusterView,
    /// All events so far.
    pub trace: &'a Trace,
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Number(number) => write!(f, "{number}"),
            Value::Text(text) => f.write_str(text),
            Value::Truth(truth) => write!(f, "{truth}"),
            Value::None => f.write_str("none"),
        }
    }
}

/// Valid field names, for lookup and error messages.
const NODE: &str = "role, term, vote, leader, commit, applied, last, last_term, first, durable, \
                    disk_term, disk_vote, writing, up, condition, yes, revision, keys, voters, \
                    learners, snapshot, fenced, entry(3), key(x), peer(2), hears, heard";
const PEER: &str = "next, match, pace, in_flight";
const CLIENT: &str = "waiting, done, outcome, read, answer";
const ROOTS: &str = "S1, C1, least.commit, most.commit, leader, committed, violation, count(Kind, \
                     1, 'text'), flying('Append 1->2'), nodes(S.up), none, true, false";

impl Expression {
    /// Evaluates the expression as a condition.
    ///
    /// # Errors
    /// The result is not a boolean, or a comparison has mismatched types.
    pub fn holds(&self, facts: Facts) -> Result<bool, ScenarioError> {
        match self.value(facts)? {
            Value::Truth(truth) => Ok(truth),
            other => Err(evaluation_error(format!(
                "the result is {other}, which is neither true nor false"
            ))),
        }
    }

    /// Evaluates the expression.
    ///
    /// # Errors
    /// A comparison has mismatched types, or a path does not exist in this world.
    pub fn value(&self, facts: Facts) -> Result<Value, ScenarioError> {
        Ok(match self {
            Expression::Or(one, other) => Value::Truth(one.holds(facts)? || other.holds(facts)?),
            Expression::And(one, other) => Value::Truth(one.holds(facts)? && other.holds(facts)?),
            Expression::Not(one) => Value::Truth(!one.holds(facts)?),
            Expression::Compare(one, sign, other) => {
                Value::Truth(compare(&one.value(facts)?, *sign, &other.value(facts)?)?)
            }
            Expression::Value(value) => value.clone(),
            Expression::Path(parts) => resolve(parts, facts)?,
            Expression::Nodes(_, each) => {
                let mut found = 0;
                for card in &facts.view.nodes {
                    found += u64::from(each.of(card.id).holds(facts)?);
                }
                Value::Number(found)
            }
        })
    }

    /// Substitutes this node for `S`.
    fn of(&self, id: u64) -> Expression {
        let of = |one: &Expression| Box::new(one.of(id));
        match self {
            Expression::Or(one, other) => Expression::Or(of(one), of(other)),
            Expression::And(one, other) => Expression::And(of(one), of(other)),
            Expression::Not(one) => Expression::Not(of(one)),
            Expression::Compare(one, sign, other) => Expression::Compare(of(one), *sign, of(other)),
            Expression::Path(parts) if parts.first().is_some_and(|part| part.name == "S") => {
                let mut parts = parts.clone();
                parts[0].name = format!("S{id}");
                Expression::Path(parts)
            }
            other => other.clone(),
        }
    }
}

impl Expression {
    /// The current value of each path in the expression, to explain a failed expectation.
    #[must_use]
    pub fn sides(&self, facts: Facts) -> Vec<String> {
        match self {
            Expression::Or(one, other) | Expression::And(one, other) => {
                [one.sides(facts), other.sides(facts)].concat()
            }
            Expression::Not(one) => one.sides(facts),
            Expression::Compare(one, _, other) => [one.sides(facts), other.sides(facts)].concat(),
            Expression::Value(_) => Vec::new(),
            Expression::Nodes(text, _) => {
                let found = self.value(facts);
                let found = found.map_or_else(String::from, |found| found.to_string());
                vec![format!("nodes({text}) is {found}")]
            }
            Expression::Path(parts) => {
                let names: Vec<String> = parts.iter().map(Part::to_string).collect();
                let actual = self
                    .value(facts)
                    .map_or_else(String::from, |actual| actual.to_string());
                vec![format!("{} is {actual}", names.join("."))]
            }
        }
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.arguments.is_empty() {
            f.write_str(&self.name)
        } else {
            write!(f, "{}({})", self.name, self.arguments.join(", "))
        }
    }
}

fn compare(one: &Value, sign: Comparison, other: &Value) -> Result<bool, ScenarioError> {
    match (one, other) {
        (Value::Number(one), Value::Number(other)) => Ok(match sign {
            Comparison::Equal => one == other,
            Comparison::Unequal => one != other,
            Comparison::Less => one < other,
            Comparison::AtMost => one <= other,
            Comparison::More => one > other,
            Comparison::AtLeast => one >= other,
        }),
        (one, other) => {
            let same_kind = std::mem::discriminant(one) == std::mem::discriminant(other);
            let comparable = same_kind || *one == Value::None || *other == Value::None;
            match sign {
                Comparison::Equal if comparable => Ok(one == other),
                Comparison::Unequal if comparable => Ok(one != other),
                // A missing value is unordered.
                _ if comparable && !same_kind => Ok(false),
                _ => Err(evaluation_error(format!(
                    "{one} cannot be compared with {other} like this"
                ))),
            }
        }
    }
}

// ---------------------------------------------------------------------- path lookup

fn maybe(number: Option<u64>) -> Value {
    number.map_or(Value::None, Value::Number)
}

fn count(number: usize) -> Value {
    Value::Number(number as u64)
}

fn text(text: &str) -> Value {
    Value::Text(text.to_string())
}

fn list(nodes: &[u64]) -> Value {
    let words: Vec<String> = nodes.iter().map(u64::to_string).collect();
    Value::Text(words.join(" "))
}

/// Parses a name such as `S1` or `C2`.
fn numbered(name: &str, letter: char) -> Option<u64> {
    name.strip_prefix(letter)?.parse().ok()
}

fn resolve(parts: &[Part], facts: Facts) -> Result<Value, ScenarioError> {
    let [first, rest @ ..] = parts else {
        return Ok(Value::None);
    };
    let view = facts.view;
    if let Some(id) = numbered(&first.name, 'S') {
        let card = view.nodes.iter().find(|card| card.id == id);
        let card = card.ok_or_else(|| evaluation_error(format!("there is no S{id}")))?;
        return node(view, card, rest);
    }
    if let Some(id) = numbered(&first.name, 'C') {
        return client(view, id, rest);
    }
    Ok(match first.name.as_str() {
        "least" | "most" => return extreme(view, first.name == "least", rest),
        "leader" => maybe(leader(view)),
        "committed" => Value::Number(view.committed),
        "violation" => match &view.violation {
            Some(violation) => text(&violation.check),
            None => Value::None,
        },
        "count" => {
            let mut arguments = first.arguments.iter().map(String::as_str);
            let kind = arguments.next().unwrap_or("*");
            let node = arguments.next().and_then(|node| node.parse().ok());
            Value::Number(
                facts
                    .trace
                    .count(kind, node, arguments.next().unwrap_or("")),
            )
        }
        "flying" => {
            let pattern = Pattern::read(first.arguments.first().map_or("any *->*", |text| text))?;
            let fits = |flight: &&raftwerk_wire::view::Flight| {
                pattern.fits(&flight.content.kind, flight.from, flight.to)
            };
            count(view.flights.iter().filter(fits).count())
        }
        other => {
            return Err(evaluation_error(format!(
                "unknown name {other:?}; the names are: {ROOTS}"
            )));
        }
    })
}

/// The minimum or maximum of a field over the running nodes.
fn extreme(view: &ClusterView, least: bool, rest: &[Part]) -> Result<Value, ScenarioError> {
    let running = view
        .nodes
        .iter()
        .filter(|card| card.condition == NodeCondition::Up);
    let mut numbers = Vec::new();
    for card in running {
        match node(view, card, rest)? {
            Value::Number(number) => numbers.push(number),
            other => {
                return Err(evaluation_error(format!(
                    "{other} of S{} is not a number",
                    card.id
                )));
            }
        }
    }
    Ok(maybe(if least {
        numbers.into_iter().min()
    } else {
        numbers.into_iter().max()
    }))
}

/// The running leader with the highest term.
fn leader(view: &ClusterView) -> Option<u64> {
    let running = |card: &&NodeCard| card.condition == NodeCondition::Up;
    let views = view.nodes.iter().filter(running);
    let leads = views
        .filter_map(|card| card.view.as_ref())
        .filter(|view| view.role == Role::Leader);
    leads.max_by_key(|view| view.term).map(|view| view.id)
}

fn node(cluster: &ClusterView, card: &NodeCard, rest: &[Part]) -> Result<Value, ScenarioError> {
    let view = card
        .view
        .as_ref()
        .ok_or_else(|| evaluation_error("its state is not known"))?;
    let Some((field, rest)) = rest.split_first() else {
        return Err(evaluation_error(format!("name one of its values: {NODE}")));
    };
    let argument = || field.arguments.first().map_or("", String::as_str);
    Ok(match field.name.as_str() {
        "up" => Value::Truth(card.condition == NodeCondition::Up),
        "condition" => text(match card.condition {
            NodeCondition::Up => "up",
            NodeCondition::Crashed => "crashed",
            NodeCondition::Frozen => "frozen",
            NodeCondition::Unknown => "unknown",
        }),
        "role" => text(match view.role {
            Role::Follower => "follower",
            Role::PreCandidate => "pre-candidate",
            Role::Candidate => "candidate",
            Role::Leader => "leader",
        }),
        "entry" => {
            let index: u64 = argument()
                .parse()
                .map_err(|_| evaluation_error("entry needs a number"))?;
            let mut entries = view.log.entries.iter();
            maybe(
                entries
                    .find(|entry| entry.index == index)
                    .map(|entry| entry.term),
            )
        }
        "key" => {
            let mut items = view.store.items.iter();
            let item = items.find(|item| item.key == argument());
            item.map_or(Value::None, |item| text(&item.value))
        }
        "peer" => return peer(view, argument(), rest),
        "yes" => count(
            view.votes
                .iter()
                .filter(|vote| vote.granted == Some(true))
                .count(),
        ),
        "hears" => open_links(cluster, |other| (other, card.id)),
        "heard" => open_links(cluster, |other| (card.id, other)),
        "voters" => list(&view.voters),
        "learners" => list(&view.learners),
        "fenced" => view.fenced.as_deref().map_or(Value::None, text),
        name => number(view, name).ok_or_else(|| {
            evaluation_error(format!("a node has no {name:?}; the names are: {NODE}"))
        })?,
    })
}

/// Counts the directed links that are not cut.
fn open_links(view: &ClusterView, way: impl Fn(u64) -> (u64, u64)) -> Value {
    let ways = view.nodes.iter().map(|card| way(card.id));
    let open = ways.filter(|way| way.0 != way.1 && !view.cuts.contains(way));
    count(open.count())
}

fn number(view: &NodeView, name: &str) -> Option<Value> {
    Some(match name {
        "term" => Value::Number(view.term),
        "vote" => maybe(view.vote),
        "leader" => maybe(view.leader),
        "commit" => Value::Number(view.commit),
        "applied" => Value::Number(view.applied),
        "last" => Value::Number(view.log.last),
        "last_term" => Value::Number(view.log.last_term),
        "first" => Value::Number(view.first),
        "durable" => Value::Number(view.disk.durable),
        "disk_term" => Value::Number(view.disk.term),
        "disk_vote" => maybe(view.disk.vote),
        "writing" => count(view.disk.writing),
        "revision" => Value::Number(view.store.revision),
        "keys" => count(view.store.keys),
        "snapshot" => maybe(view.snapshot.as_ref().map(|snapshot| snapshot.last)),
        _ => return None,
    })
}

fn peer(view: &NodeView, id: &str, rest: &[Part]) -> Result<Value, ScenarioError> {
    let peer = view.peers.iter().find(|peer| peer.id.to_string() == id);
    let (Some(peer), Some(field)) = (peer, rest.first()) else {
        return Ok(Value::None);
    };
    Ok(match field.name.as_str() {
        "next" => Value::Number(peer.next),
        "match" => Value::Number(peer.matched),
        "in_flight" => count(peer.in_flight),
        "pace" => text(&format!("{:?}", peer.pace).to_ascii_lowercase()),
        name => {
            return Err(evaluation_error(format!(
                "a peer has no {name:?}; the names are: {PEER}"
            )));
        }
    })
}

fn client(view: &ClusterView, id: u64, rest: &[Part]) -> Result<Value, ScenarioError> {
    let client = view.clients.iter().find(|client| client.id == id);
    let client = client.ok_or_else(|| evaluation_error(format!("there is no C{id}")))?;
    let last = client.done.last();
    let field = rest.first().map_or("", |part| part.name.as_str());
    Ok(match field {
        "waiting" => Value::Truth(client.current.is_some()),
        "done" => count(client.done.len()),
        "outcome" => last
            .and_then(|last| last.outcome.as_deref())
            .map_or(Value::None, text),
        "read" => last
            .and_then(|last| last.read.as_deref())
            .map_or(Value::None, text),
        "answer" => last
            .and_then(|last| last.answer.as_deref())
            .map_or(Value::None, text),
        name => {
            return Err(evaluation_error(format!(
                "a client has no {name:?}; the names are: {CLIENT}"
            )));
        }
    })
}

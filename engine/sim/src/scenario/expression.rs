//! One-line expressions on a run, used in a scenario's `when`, `expect` and `ask`.
//!
//! Examples: `S1.role = 'leader' and not (S2.commit < 3 or C1.waiting)`,
//! `count(RefusedVote, 2, 'LogBehind') > 0`. All values come from the UI's view types
//! (`wire::view`) and from the trace. A missing value is `none`.
//!
//! Node fields: `role`, `term`, `vote`, `leader`, `commit`, `applied`, `last`, `last_term`,
//! `first`, `durable`, `disk_term`, `disk_vote`, `writing`, `up`, `condition`, `yes` (votes),
//! `timeout` (the length of the election timer in milliseconds),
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
    Path(Vec<Segment>),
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
    Bool(bool),
    /// The value does not exist now.
    None,
}

/// A path segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Segment {
    name: String,
    arguments: Vec<String>,
}

/// The evaluation context: the current view and the trace.
#[derive(Clone, Copy)]
pub struct EvalContext<'a> {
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
            Value::Bool(truth) => write!(f, "{truth}"),
            Value::None => f.write_str("none"),
        }
    }
}

/// The fields that an expression can read from a node, as in `S1.commit`; `node_field` defines
/// them. This list and those below serve both to validate names and as the text of error messages.
const NODE_FIELDS: &str = "role, term, vote, leader, commit, applied, last, last_term, first, durable, \
                    disk_term, disk_vote, writing, up, condition, yes, timeout, revision, keys, \
                    voters, learners, snapshot, fenced, entry(3), key(x), peer(2), hears, heard";
const PEER_FIELDS: &str = "next, match, pace, in_flight";
const CLIENT_FIELDS: &str = "waiting, done, outcome, read, answer";
const ROOT_NAMES: &str = "S1, C1, least.commit, most.commit, leader, committed, violation, count(Kind, \
                     1, 'text'), flying('Append 1->2'), nodes(S.up), none, true, false";

impl Expression {
    /// Evaluates the expression as a condition.
    ///
    /// # Errors
    /// The result is not a boolean, or a comparison has mismatched types.
    pub fn holds(&self, context: EvalContext) -> Result<bool, ScenarioError> {
        match self.value(context)? {
            Value::Bool(truth) => Ok(truth),
            other => Err(evaluation_error(format!(
                "the result is {other}, which is neither true nor false"
            ))),
        }
    }

    /// Evaluates the expression.
    ///
    /// # Errors
    /// A comparison has mismatched types, or a path does not exist in this world.
    pub fn value(&self, context: EvalContext) -> Result<Value, ScenarioError> {
        Ok(match self {
            Expression::Or(left, right) => {
                Value::Bool(left.holds(context)? || right.holds(context)?)
            }
            Expression::And(left, right) => {
                Value::Bool(left.holds(context)? && right.holds(context)?)
            }
            Expression::Not(operand) => Value::Bool(!operand.holds(context)?),
            Expression::Compare(left, operator, right) => Value::Bool(compare(
                &left.value(context)?,
                *operator,
                &right.value(context)?,
            )?),
            Expression::Value(value) => value.clone(),
            Expression::Path(segments) => resolve(segments, context)?,
            // For example, `nodes(S.up)` counts the running nodes.
            Expression::Nodes(_, condition) => {
                let mut found = 0;
                for node in &context.view.nodes {
                    found += u64::from(condition.with_node(node.id).holds(context)?);
                }
                Value::Number(found)
            }
        })
    }

    /// Replaces the placeholder `S` with a node: for ID 2, `S.up` becomes `S2.up`.
    fn with_node(&self, id: u64) -> Expression {
        let with_node = |operand: &Expression| Box::new(operand.with_node(id));
        match self {
            Expression::Or(left, right) => Expression::Or(with_node(left), with_node(right)),
            Expression::And(left, right) => Expression::And(with_node(left), with_node(right)),
            Expression::Not(operand) => Expression::Not(with_node(operand)),
            Expression::Compare(left, operator, right) => {
                Expression::Compare(with_node(left), *operator, with_node(right))
            }
            Expression::Path(segments)
                if segments.first().is_some_and(|segment| segment.name == "S") =>
            {
                let mut segments = segments.clone();
                segments[0].name = format!("S{id}");
                Expression::Path(segments)
            }
            other => other.clone(),
        }
    }
}

impl Expression {
    /// The current value of each path in the expression, to explain a failed expectation.
    #[must_use]
    pub fn describe_operands(&self, context: EvalContext) -> Vec<String> {
        match self {
            Expression::Or(left, right) | Expression::And(left, right) => [
                left.describe_operands(context),
                right.describe_operands(context),
            ]
            .concat(),
            Expression::Not(operand) => operand.describe_operands(context),
            Expression::Compare(left, _, right) => [
                left.describe_operands(context),
                right.describe_operands(context),
            ]
            .concat(),
            Expression::Value(_) => Vec::new(),
            Expression::Nodes(text, _) => {
                let found = self.value(context);
                // If the evaluation fails, show the error in place of the value.
                let found = found.map_or_else(String::from, |found| found.to_string());
                vec![format!("nodes({text}) is {found}")]
            }
            Expression::Path(segments) => {
                let names: Vec<String> = segments.iter().map(Segment::to_string).collect();
                let actual = self
                    .value(context)
                    .map_or_else(String::from, |actual| actual.to_string());
                vec![format!("{} is {actual}", names.join("."))]
            }
        }
    }
}

impl fmt::Display for Segment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.arguments.is_empty() {
            f.write_str(&self.name)
        } else {
            write!(f, "{}({})", self.name, self.arguments.join(", "))
        }
    }
}

fn compare(left: &Value, operator: Comparison, right: &Value) -> Result<bool, ScenarioError> {
    match (left, right) {
        (Value::Number(left), Value::Number(right)) => Ok(match operator {
            Comparison::Equal => left == right,
            Comparison::Unequal => left != right,
            Comparison::Less => left < right,
            Comparison::AtMost => left <= right,
            Comparison::More => left > right,
            Comparison::AtLeast => left >= right,
        }),
        (left, right) => {
            let same_kind = std::mem::discriminant(left) == std::mem::discriminant(right);
            let comparable = same_kind || *left == Value::None || *right == Value::None;
            match operator {
                Comparison::Equal if comparable => Ok(left == right),
                Comparison::Unequal if comparable => Ok(left != right),
                // `none` is neither less nor greater than another value.
                _ if comparable && !same_kind => Ok(false),
                _ => Err(evaluation_error(format!(
                    "{left} cannot be compared with {right} like this"
                ))),
            }
        }
    }
}

fn optional(number: Option<u64>) -> Value {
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
fn parse_numbered(name: &str, letter: char) -> Option<u64> {
    name.strip_prefix(letter)?.parse().ok()
}

/// Evaluates a path. Its first segment selects a node, a client or a value of the whole cluster.
fn resolve(segments: &[Segment], context: EvalContext) -> Result<Value, ScenarioError> {
    let [first, rest @ ..] = segments else {
        return Ok(Value::None);
    };
    let view = context.view;
    if let Some(id) = parse_numbered(&first.name, 'S') {
        let node = view.nodes.iter().find(|node| node.id == id);
        let node = node.ok_or_else(|| evaluation_error(format!("there is no S{id}")))?;
        return node_field(view, node, rest);
    }
    if let Some(id) = parse_numbered(&first.name, 'C') {
        return client_field(view, id, rest);
    }
    Ok(match first.name.as_str() {
        "least" | "most" => return min_or_max(view, first.name == "least", rest),
        "leader" => optional(leader(view)),
        "committed" => Value::Number(view.committed),
        "violation" => match &view.violation {
            Some(violation) => text(&violation.check),
            None => Value::None,
        },
        // `count(Kind, node, 'text')` counts matching trace events.
        "count" => {
            let mut arguments = first.arguments.iter().map(String::as_str);
            let kind = arguments.next().unwrap_or("*");
            let node = arguments.next().and_then(|node| node.parse().ok());
            Value::Number(
                context
                    .trace
                    .count(kind, node, arguments.next().unwrap_or("")),
            )
        }
        // `flying('Append 1->2')` counts matching messages in flight.
        "flying" => {
            let pattern = Pattern::read(first.arguments.first().map_or("any *->*", |text| text))?;
            let is_match = |message: &&raftwerk_wire::view::InFlightMessage| {
                pattern.matches(&message.content.kind, message.from, message.to)
            };
            count(view.flights.iter().filter(is_match).count())
        }
        other => {
            return Err(evaluation_error(format!(
                "unknown name {other:?}; the names are: {ROOT_NAMES}"
            )));
        }
    })
}

/// The minimum or maximum of a field over the running nodes.
fn min_or_max(view: &ClusterView, is_min: bool, rest: &[Segment]) -> Result<Value, ScenarioError> {
    let running = view
        .nodes
        .iter()
        .filter(|node| node.condition == NodeCondition::Up);
    let mut numbers = Vec::new();
    for node in running {
        match node_field(view, node, rest)? {
            Value::Number(number) => numbers.push(number),
            other => {
                return Err(evaluation_error(format!(
                    "{other} of S{} is not a number",
                    node.id
                )));
            }
        }
    }
    Ok(optional(if is_min {
        numbers.into_iter().min()
    } else {
        numbers.into_iter().max()
    }))
}

/// The running leader with the highest term.
fn leader(view: &ClusterView) -> Option<u64> {
    let running = |node: &&NodeCard| node.condition == NodeCondition::Up;
    let views = view.nodes.iter().filter(running);
    let leaders = views
        .filter_map(|node| node.view.as_ref())
        .filter(|view| view.role == Role::Leader);
    leaders.max_by_key(|view| view.term).map(|view| view.id)
}

/// Evaluates the rest of a path that starts at a node, such as `role` in `S1.role`.
fn node_field(
    cluster: &ClusterView,
    node: &NodeCard,
    rest: &[Segment],
) -> Result<Value, ScenarioError> {
    let view = node
        .view
        .as_ref()
        .ok_or_else(|| evaluation_error("its state is not known"))?;
    let Some((field, rest)) = rest.split_first() else {
        return Err(evaluation_error(format!(
            "name one of its values: {NODE_FIELDS}"
        )));
    };
    let argument = || field.arguments.first().map_or("", String::as_str);
    Ok(match field.name.as_str() {
        "up" => Value::Bool(node.condition == NodeCondition::Up),
        "condition" => text(match node.condition {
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
        // `entry(3)` is the term of the log entry at index 3.
        "entry" => {
            let index: u64 = argument()
                .parse()
                .map_err(|_| evaluation_error("entry needs a number"))?;
            let mut entries = view.log.entries.iter();
            optional(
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
        "peer" => return peer_field(view, argument(), rest),
        // The votes that a candidate has been granted.
        "yes" => count(
            view.votes
                .iter()
                .filter(|vote| vote.granted == Some(true))
                .count(),
        ),
        // The number of nodes that this node can receive from, and that it can send to.
        "hears" => open_links(cluster, |other| (other, node.id)),
        "heard" => open_links(cluster, |other| (node.id, other)),
        "voters" => list(&view.voters),
        "learners" => list(&view.learners),
        // The reason for which the node has stopped itself, if it has.
        "fenced" => view.fenced.as_deref().map_or(Value::None, text),
        name => numeric_field(view, name).ok_or_else(|| {
            evaluation_error(format!(
                "a node has no {name:?}; the names are: {NODE_FIELDS}"
            ))
        })?,
    })
}

/// Counts a node's links that are not cut, in one direction. `link` maps each node ID to the
/// (sender, receiver) pair to test.
fn open_links(cluster: &ClusterView, link: impl Fn(u64) -> (u64, u64)) -> Value {
    let links = cluster.nodes.iter().map(|node| link(node.id));
    let open = links.filter(|&(from, to)| from != to && !cluster.cuts.contains(&(from, to)));
    count(open.count())
}

fn numeric_field(view: &NodeView, name: &str) -> Option<Value> {
    Some(match name {
        "term" => Value::Number(view.term),
        "vote" => optional(view.vote),
        "leader" => optional(view.leader),
        "commit" => Value::Number(view.commit),
        "applied" => Value::Number(view.applied),
        "last" => Value::Number(view.log.last),
        "last_term" => Value::Number(view.log.last_term),
        // The first index that has not been compacted.
        "first" => Value::Number(view.first),
        // The last index at which the log on disk agrees with the log in memory.
        "durable" => Value::Number(view.disk.durable),
        "disk_term" => Value::Number(view.disk.term),
        "disk_vote" => optional(view.disk.vote),
        // The number of disk writes in flight.
        "writing" => count(view.disk.writing),
        "timeout" => optional(view.election.map(|timer| (timer.due - timer.set) / 1_000)),
        "revision" => Value::Number(view.store.revision),
        "keys" => count(view.store.keys),
        "snapshot" => optional(view.snapshot.as_ref().map(|snapshot| snapshot.last)),
        _ => return None,
    })
}

/// Evaluates a field of a leader's replication progress. It is `none` if there is no such peer.
fn peer_field(view: &NodeView, id: &str, rest: &[Segment]) -> Result<Value, ScenarioError> {
    let peer = view.peers.iter().find(|peer| peer.id.to_string() == id);
    let (Some(peer), Some(field)) = (peer, rest.first()) else {
        return Ok(Value::None);
    };
    Ok(match field.name.as_str() {
        "next" => Value::Number(peer.next),
        "match" => Value::Number(peer.matched),
        "in_flight" => count(peer.in_flight),
        // The replication state: probe, replicate or snapshot.
        "pace" => text(&format!("{:?}", peer.pace).to_ascii_lowercase()),
        name => {
            return Err(evaluation_error(format!(
                "a peer has no {name:?}; the names are: {PEER_FIELDS}"
            )));
        }
    })
}

/// Evaluates the rest of a path that starts at a client, such as `outcome` in `C1.outcome`.
fn client_field(view: &ClusterView, id: u64, rest: &[Segment]) -> Result<Value, ScenarioError> {
    let client = view.clients.iter().find(|client| client.id == id);
    let client = client.ok_or_else(|| evaluation_error(format!("there is no C{id}")))?;
    let last_operation = client.done.last();
    let field = rest.first().map_or("", |segment| segment.name.as_str());
    Ok(match field {
        "waiting" => Value::Bool(client.current.is_some()),
        "done" => count(client.done.len()),
        // `ok`, `failed` or `unknown`.
        "outcome" => last_operation
            .and_then(|operation| operation.outcome.as_deref())
            .map_or(Value::None, text),
        // The `key=value` that a read returned.
        "read" => last_operation
            .and_then(|operation| operation.read.as_deref())
            .map_or(Value::None, text),
        // The result as text.
        "answer" => last_operation
            .and_then(|operation| operation.answer.as_deref())
            .map_or(Value::None, text),
        name => {
            return Err(evaluation_error(format!(
                "a client has no {name:?}; the names are: {CLIENT_FIELDS}"
            )));
        }
    })
}

//! Parses expressions and validates their names. Precedence, lowest first: `or`, `and`, `not`,
//! comparison.

use super::{
    CLIENT_FIELDS, Comparison, Expression, NODE_FIELDS, PEER_FIELDS, ROOT_NAMES, Segment, Value,
    parse_numbered,
};
use crate::scenario::error::{ScenarioError, syntax_error};

impl Expression {
    /// Parses an expression.
    ///
    /// # Errors
    /// Describes the problem and the valid alternatives.
    pub fn parse(text: &str) -> Result<Expression, ScenarioError> {
        let mut parser = Parser {
            text,
            rest: text.trim_start(),
            terms: 0,
            is_inside_nodes: false,
        };
        let result = parser.parse_or().and_then(|expression| match parser.rest {
            "" => Ok(expression),
            rest => Err(syntax_error(format!("unexpected {rest:?} at the end"))),
        });
        result.map_err(|err| err.while_parsing(parser.text))
    }
}

/// Limit on comparisons and negations per expression, which bounds the recursion depth.
const MAX_TERMS: usize = 64;

/// A recursive descent parser. `rest` is the unparsed suffix of `text`.
struct Parser<'a> {
    text: &'a str,
    rest: &'a str,
    terms: usize,
    /// Inside `nodes(...)`, where `S` is each node.
    is_inside_nodes: bool,
}

impl<'a> Parser<'a> {
    /// Consumes `token` if the input starts with it. A keyword must end at a word boundary.
    fn consume(&mut self, token: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(token) else {
            return false;
        };
        let is_keyword = token.ends_with(char::is_alphanumeric);
        if is_keyword && rest.starts_with(|next: char| next.is_alphanumeric() || next == '_') {
            return false;
        }
        self.rest = rest.trim_start();
        true
    }

    fn parse_or(&mut self) -> Result<Expression, ScenarioError> {
        let mut left = self.parse_and()?;
        while self.consume("or") {
            left = Expression::Or(Box::new(left), Box::new(self.parse_and()?));
        }
        Ok(left)
    }

    fn parse_and(&mut self) -> Result<Expression, ScenarioError> {
        let mut left = self.parse_comparison()?;
        while self.consume("and") {
            left = Expression::And(Box::new(left), Box::new(self.parse_comparison()?));
        }
        Ok(left)
    }

    /// Parses a negation, a comparison or a single value.
    fn parse_comparison(&mut self) -> Result<Expression, ScenarioError> {
        self.terms += 1;
        if self.terms > MAX_TERMS {
            return Err(syntax_error(format!(
                "more than {MAX_TERMS} parts; split the expression"
            )));
        }
        if self.consume("not") {
            return Ok(Expression::Not(Box::new(self.parse_comparison()?)));
        }
        let left = self.parse_value()?;
        let operators = [
            ("!=", Comparison::Unequal),
            ("<=", Comparison::AtMost),
            (">=", Comparison::AtLeast),
            ("=", Comparison::Equal),
            ("<", Comparison::Less),
            (">", Comparison::More),
        ];
        for (token, operator) in operators {
            if self.consume(token) {
                let right = self.parse_value()?;
                return Ok(Expression::Compare(
                    Box::new(left),
                    operator,
                    Box::new(right),
                ));
            }
        }
        Ok(left)
    }

    /// Parses a parenthesized expression, a literal or a path.
    fn parse_value(&mut self) -> Result<Expression, ScenarioError> {
        if self.consume("(") {
            let inner = self.parse_or()?;
            return if self.consume(")") {
                Ok(inner)
            } else {
                Err(syntax_error("a parenthesis is missing"))
            };
        }
        if let Some(rest) = self.rest.strip_prefix('\'') {
            let (quoted, rest) = rest
                .split_once('\'')
                .ok_or_else(|| syntax_error("a quote is not closed"))?;
            self.rest = rest.trim_start();
            return Ok(Expression::Value(Value::Text(quoted.to_string())));
        }
        let word = self.word();
        // Skip the whitespace after the word. If the word begins a path, this is undone below,
        // because `.` or `(` continues a path only if no whitespace comes before it.
        let after_word = self.rest;
        self.rest = after_word.trim_start();
        match word {
            "" => Err(syntax_error(format!(
                "something is missing before {:?}",
                self.rest
            ))),
            "none" => Ok(Expression::Value(Value::None)),
            "true" | "false" => Ok(Expression::Value(Value::Bool(word == "true"))),
            word if word.starts_with(|first: char| first.is_ascii_digit()) => {
                let number = word
                    .parse()
                    .map_err(|_| syntax_error(format!("{word:?} is not a number")))?;
                Ok(Expression::Value(Value::Number(number)))
            }
            "nodes" if self.rest.starts_with('(') => self.nodes(),
            word => {
                self.rest = after_word;
                self.path(word)
            }
        }
    }

    /// Parses the argument of `nodes(...)`, starting at the parenthesis.
    fn nodes(&mut self) -> Result<Expression, ScenarioError> {
        // Nesting would make evaluation exponential in the depth.
        if std::mem::replace(&mut self.is_inside_nodes, true) {
            return Err(syntax_error("nodes(...) cannot stand inside another"));
        }
        // Keep the source text between the parentheses for error messages.
        let before_condition = self.rest;
        let condition = self.parse_value()?;
        self.is_inside_nodes = false;
        let text = before_condition[..before_condition.len() - self.rest.len()].trim();
        let inside = text
            .strip_prefix('(')
            .and_then(|text| text.strip_suffix(')'));
        let inside = inside.unwrap_or(text).to_string();
        Ok(Expression::Nodes(inside, Box::new(condition)))
    }

    /// Consumes a name or number, which may be empty.
    fn word(&mut self) -> &'a str {
        let is_word_char = |next: char| next.is_alphanumeric() || next == '_';
        let end = self
            .rest
            .find(|next| !is_word_char(next))
            .unwrap_or(self.rest.len());
        let (word, rest) = self.rest.split_at(end);
        self.rest = rest;
        word
    }

    /// Parses a path such as `S1.peer(2).next`, whose `first` word is already consumed.
    fn path(&mut self, first: &'a str) -> Result<Expression, ScenarioError> {
        let mut segments = vec![self.segment(first)?];
        while let Some(rest) = self.rest.strip_prefix('.') {
            self.rest = rest;
            let name = self.word();
            segments.push(self.segment(name)?);
        }
        self.rest = self.rest.trim_start();
        if first == "S" && !self.is_inside_nodes {
            return Err(syntax_error("S is each node inside nodes(...); write S1"));
        }
        check_names(&segments)?;
        Ok(Expression::Path(segments))
    }

    /// Parses the optional arguments after a segment's `name`, as in `peer(2)`.
    fn segment(&mut self, name: &str) -> Result<Segment, ScenarioError> {
        let mut arguments = Vec::new();
        if let Some(rest) = self.rest.strip_prefix('(') {
            let (inside, rest) = rest
                .split_once(')')
                .ok_or_else(|| syntax_error("a parenthesis is missing"))?;
            self.rest = rest;
            let words = inside.split(',').map(|word| word.trim().trim_matches('\''));
            arguments = words.map(ToString::to_string).collect();
        }
        let name = name.to_string();
        Ok(Segment { name, arguments })
    }
}

/// Checks that every name in a path exists, so that a typo is reported before the run.
fn check_names(segments: &[Segment]) -> Result<(), ScenarioError> {
    // The lists are comma-separated, and some names carry example arguments such as `peer(2)`.
    let is_listed = |list: &str, name: &str| {
        let names = list
            .split(", ")
            .map(|known| known.split('(').next().unwrap_or(known));
        let mut names = names.map(str::trim);
        names.any(|known| known == name)
    };
    let name = |index: usize| {
        segments
            .get(index)
            .map_or("", |segment: &Segment| segment.name.as_str())
    };
    let fail = |unknown: &str, list: &str| {
        Err(syntax_error(format!(
            "unknown name {unknown:?}; the names are: {list}"
        )))
    };
    // `S1` is a node, and a bare `S` is each node in turn inside `nodes(...)`. `least.commit` and
    // `most.commit` are the minimum and maximum of a field over the running nodes. `C1` is a
    // client.
    let is_node = name(0) == "S" || parse_numbered(name(0), 'S').is_some();
    if is_node || ["least", "most"].contains(&name(0)) {
        return match name(1) {
            "peer" if !is_listed(PEER_FIELDS, name(2)) => fail(name(2), PEER_FIELDS),
            field if is_listed(NODE_FIELDS, field) => Ok(()),
            field => fail(field, NODE_FIELDS),
        };
    }
    if parse_numbered(name(0), 'C').is_some() {
        return if is_listed(CLIENT_FIELDS, name(1)) {
            Ok(())
        } else {
            fail(name(1), CLIENT_FIELDS)
        };
    }
    if ["leader", "committed", "violation", "count", "flying"].contains(&name(0)) {
        Ok(())
    } else {
        fail(name(0), ROOT_NAMES)
    }
}

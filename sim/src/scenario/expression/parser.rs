//! Parses expressions and validates their names. Precedence, lowest first: `or`, `and`, `not`, comparison.

use super::{CLIENT, Comparison, Expression, NODE, PEER, Part, ROOTS, Value, numbered};
use crate::scenario::error::{ScenarioError, syntax_error};

impl Expression {
    /// Parses an expression.
    ///
    /// # Errors
    /// Describes the problem and the valid alternatives.
    pub fn parse(text: &str) -> Result<Expression, ScenarioError> {
        let mut reader = Reader {
            text,
            rest: text.trim_start(),
            parts: 0,
            each: false,
        };
        let read = reader.either().and_then(|expression| match reader.rest {
            "" => Ok(expression),
            rest => Err(syntax_error(format!("unexpected {rest:?} at the end"))),
        });
        read.map_err(|err| err.while_parsing(reader.text))
    }
}

/// Limit on comparisons and negations per expression, which bounds the recursion depth.
const MAX_PARTS: usize = 64;

struct Reader<'a> {
    text: &'a str,
    rest: &'a str,
    parts: usize,
    /// Inside `nodes(...)`, where `S` is each node.
    each: bool,
}

impl<'a> Reader<'a> {
    fn take(&mut self, token: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(token) else {
            return false;
        };
        let word = token.ends_with(char::is_alphanumeric);
        if word && rest.starts_with(|next: char| next.is_alphanumeric() || next == '_') {
            return false;
        }
        self.rest = rest.trim_start();
        true
    }

    fn either(&mut self) -> Result<Expression, ScenarioError> {
        let mut one = self.both()?;
        while self.take("or") {
            one = Expression::Or(Box::new(one), Box::new(self.both()?));
        }
        Ok(one)
    }

    fn both(&mut self) -> Result<Expression, ScenarioError> {
        let mut one = self.one()?;
        while self.take("and") {
            one = Expression::And(Box::new(one), Box::new(self.one()?));
        }
        Ok(one)
    }

    fn one(&mut self) -> Result<Expression, ScenarioError> {
        self.parts += 1;
        if self.parts > MAX_PARTS {
            return Err(syntax_error(format!(
                "more than {MAX_PARTS} parts; split the expression"
            )));
        }
        if self.take("not") {
            return Ok(Expression::Not(Box::new(self.one()?)));
        }
        let left = self.value()?;
        let signs = [
            ("!=", Comparison::Unequal),
            ("<=", Comparison::AtMost),
            (">=", Comparison::AtLeast),
            ("=", Comparison::Equal),
            ("<", Comparison::Less),
            (">", Comparison::More),
        ];
        for (token, sign) in signs {
            if self.take(token) {
                let right = self.value()?;
                return Ok(Expression::Compare(Box::new(left), sign, Box::new(right)));
            }
        }
        Ok(left)
    }

    fn value(&mut self) -> Result<Expression, ScenarioError> {
        if self.take("(") {
            let inner = self.either()?;
            return if self.take(")") {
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
        let spaced = self.rest;
        self.rest = spaced.trim_start();
        match word {
            "" => Err(syntax_error(format!(
                "something is missing before {:?}",
                self.rest
            ))),
            "none" => Ok(Expression::Value(Value::None)),
            "true" | "false" => Ok(Expression::Value(Value::Truth(word == "true"))),
            word if word.starts_with(|first: char| first.is_ascii_digit()) => {
                let number = word
                    .parse()
                    .map_err(|_| syntax_error(format!("{word:?} is not a number")))?;
                Ok(Expression::Value(Value::Number(number)))
            }
            "nodes" if self.rest.starts_with('(') => self.nodes(),
            word => {
                self.rest = spaced;
                self.path(word)
            }
        }
    }

    /// Parses the argument of `nodes(...)`, starting at the parenthesis.
    fn nodes(&mut self) -> Result<Expression, ScenarioError> {
        // Nesting would make evaluation exponential in the depth.
        if std::mem::replace(&mut self.each, true) {
            return Err(syntax_error("nodes(...) cannot stand inside another"));
        }
        let from = self.rest;
        let each = self.value()?;
        self.each = false;
        let text = from[..from.len() - self.rest.len()].trim();
        let inside = text
            .strip_prefix('(')
            .and_then(|text| text.strip_suffix(')'));
        let inside = inside.unwrap_or(text).to_string();
        Ok(Expression::Nodes(inside, Box::new(each)))
    }

    fn word(&mut self) -> &'a str {
        let inside = |next: char| next.is_alphanumeric() || next == '_';
        let end = self
            .rest
            .find(|next| !inside(next))
            .unwrap_or(self.rest.len());
        let (word, rest) = self.rest.split_at(end);
        self.rest = rest;
        word
    }

    fn path(&mut self, first: &'a str) -> Result<Expression, ScenarioError> {
        let mut parts = vec![self.part(first)?];
        while let Some(rest) = self.rest.strip_prefix('.') {
            self.rest = rest;
            let name = self.word();
            parts.push(self.part(name)?);
        }
        self.rest = self.rest.trim_start();
        if first == "S" && !self.each {
            return Err(syntax_error("S is each node inside nodes(...); write S1"));
        }
        check_names(&parts)?;
        Ok(Expression::Path(parts))
    }

    fn part(&mut self, name: &str) -> Result<Part, ScenarioError> {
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
        Ok(Part { name, arguments })
    }
}

/// Checks that every name in a path exists, so that a typo is reported before the run.
fn check_names(parts: &[Part]) -> Result<(), ScenarioError> {
    let is_in = |list: &str, name: &str| {
        let names = list
            .split(", ")
            .map(|known| known.split('(').next().unwrap_or(known));
        let mut names = names.map(str::trim);
        names.any(|known| known == name)
    };
    let name = |at: usize| parts.get(at).map_or("", |part: &Part| part.name.as_str());
    let fail = |what: &str, list: &str| {
        Err(syntax_error(format!(
            "unknown name {what:?}; the names are: {list}"
        )))
    };
    let node = name(0) == "S" || numbered(name(0), 'S').is_some();
    if node || ["least", "most"].contains(&name(0)) {
        return match name(1) {
            "peer" if !is_in(PEER, name(2)) => fail(name(2), PEER),
            field if is_in(NODE, field) => Ok(()),
            field => fail(field, NODE),
        };
    }
    if numbered(name(0), 'C').is_some() {
        return if is_in(CLIENT, name(1)) {
            Ok(())
        } else {
            fail(name(1), CLIENT)
        };
    }
    if ["leader", "committed", "violation", "count", "flying"].contains(&name(0)) {
        Ok(())
    } else {
        fail(name(0), ROOTS)
    }
}

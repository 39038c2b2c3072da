//! A scenario's localized text. Expressions in braces are replaced with values from the run.
//!
//! A [`CapturedText`] stores the text key and the captured values, so the reader can switch languages
//! later.

use super::error::{ScenarioError, syntax_error};
use super::expression::{EvalContext, Expression};
use super::file::ScenarioFile;

/// A text key with the values captured when it was shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CapturedText {
    /// The text key.
    pub key: String,
    /// The expressions in braces with their values.
    pub values: Vec<(String, String)>,
}

impl ScenarioFile {
    /// Looks up a text, falling back to English.
    #[must_use]
    pub fn text<'a>(&'a self, language: &str, key: &str) -> Option<&'a str> {
        let languages = [language, "en"];
        let mut texts = languages
            .iter()
            .filter_map(|language| self.texts.get(*language)?.get(key));
        texts.next().map(String::as_str)
    }

    /// Renders a text with its values, falling back to English.
    #[must_use]
    pub fn render(&self, language: &str, captured: &CapturedText) -> String {
        let text = self.text(language, &captured.key).unwrap_or(&captured.key);
        let mut rendered = String::new();
        for (literal, placeholder) in split_placeholders(text).unwrap_or_default() {
            rendered.push_str(literal);
            let value = captured
                .values
                .iter()
                .find(|(name, _)| Some(&**name) == placeholder);
            rendered.push_str(value.map_or("", |(_, value)| value));
        }
        rendered
    }

    /// Captures the values of a text's placeholders.
    ///
    /// # Errors
    /// A placeholder cannot be evaluated in this run.
    pub fn capture(&self, key: &str, context: EvalContext) -> Result<CapturedText, ScenarioError> {
        let text = self.text("en", key).unwrap_or(key);
        let mut values = Vec::new();
        for placeholder in placeholders(text)? {
            let value = Expression::parse(placeholder)?.value(context)?;
            values.push((placeholder.to_string(), value.to_string()));
        }
        Ok(CapturedText {
            key: key.to_string(),
            values,
        })
    }
}

/// Splits a text into plain parts, each with the expression in braces that follows it.
fn split_placeholders(text: &str) -> Result<Vec<(&str, Option<&str>)>, ScenarioError> {
    let mut parts = Vec::new();
    let mut rest = text;
    while let Some((literal, after)) = rest.split_once('{') {
        let (inside, after) = after
            .split_once('}')
            .ok_or_else(|| syntax_error("a brace is not closed"))?;
        parts.push((literal, Some(inside)));
        rest = after;
    }
    parts.push((rest, None));
    Ok(parts)
}

/// The expressions in the braces of a text.
///
/// # Errors
/// A brace is not closed.
pub fn placeholders(text: &str) -> Result<Vec<&str>, ScenarioError> {
    let parts = split_placeholders(text)?.into_iter();
    Ok(parts.filter_map(|(_, placeholder)| placeholder).collect())
}

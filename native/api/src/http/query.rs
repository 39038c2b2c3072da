//! Query strings and keys in paths: percent-decoding to bytes, and parameters by name.
//!
//! Keys are bytes, so paths are decoded here instead of in the router. Unknown parameters are rejected:
//! a misspelled `if_revision` must not become an unconditional write.

use crate::encoding::bytes::last_key;
use raftwerk_net::percent::decode;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;

/// The maximum number of parameters per request.
const MAX_PARAMETERS: usize = 16;

/// Parameters of one request.
#[derive(Debug)]
pub struct QueryParams {
    parameters: Vec<(String, Vec<u8>)>,
    /// The parameters given as `name=`, with an empty value.
    blank: Vec<String>,
}

impl QueryParams {
    /// Parses a query string that may contain only `names`. `node`, which selects the serving node,
    /// is always allowed.
    ///
    /// # Errors
    /// A parameter is unknown, repeated or malformed.
    pub fn parse(query: &str, names: &[&str]) -> Result<QueryParams, ApiError> {
        let query = QueryParams::read(query)?;
        let mut given = query.parameters.iter().map(|(name, _)| name.as_str());
        let Some(name) = given.find(|name| *name != "node" && !names.contains(name)) else {
            return Ok(query);
        };
        let known = match names {
            [] => "none".to_string(),
            _ => names.join(", "),
        };
        let message = format!(
            "unknown parameter {name:?}; this route accepts {known}. Nothing was \
                           done"
        );
        Err(ApiError::new(ErrorKind::BadParameter, message))
    }

    /// Parses a query string whose names have already been validated.
    pub(crate) fn read(query: &str) -> Result<QueryParams, ApiError> {
        let mut parameters: Vec<(String, Vec<u8>)> = Vec::new();
        let mut blank = Vec::new();
        for part in query.split('&').filter(|part| !part.is_empty()) {
            let (name, value) = part.split_once('=').unwrap_or((part, ""));
            let bad = |message: String| ApiError::new(ErrorKind::BadParameter, message);
            if parameters.iter().any(|(seen, _)| seen == name) {
                return Err(bad(format!("the parameter {name:?} is given twice")));
            }
            if parameters.len() >= MAX_PARAMETERS {
                return Err(bad(format!(
                    "too many parameters: {MAX_PARAMETERS} at most"
                )));
            }
            let value = decode(&value.replace('+', " "))
                .ok_or_else(|| bad(format!("the value of {name:?} has an invalid %-sequence")))?;
            // Remember `name=`, as opposed to a bare `name`, for `strict_flag`.
            if value.is_empty() && part.ends_with('=') {
                blank.push(name.to_string());
            }
            parameters.push((name.to_string(), value));
        }
        Ok(QueryParams { parameters, blank })
    }

    /// The bytes of a parameter.
    #[must_use]
    pub fn bytes(&self, name: &str) -> Option<&[u8]> {
        self.parameters
            .iter()
            .find(|(key, _)| key == name)
            .map(|(_, value)| value.as_slice())
    }

    /// The text of a parameter.
    ///
    /// # Errors
    /// It is not valid UTF-8.
    pub fn text(&self, name: &str) -> Result<Option<&str>, ApiError> {
        let text = self.bytes(name).map(std::str::from_utf8).transpose();
        text.map_err(|_| {
            ApiError::new(
                ErrorKind::BadParameter,
                format!("{name} is not valid UTF-8"),
            )
        })
    }

    /// A parameter as a number.
    ///
    /// # Errors
    /// It is not a number.
    pub fn number(&self, name: &str) -> Result<Option<u64>, ApiError> {
        let Some(text) = self.text(name)? else {
            return Ok(None);
        };
        text.parse().map(Some).map_err(|_| {
            ApiError::new(
                ErrorKind::BadParameter,
                format!("{name} must be an integer up to {}, not {text:?}", u64::MAX),
            )
        })
    }

    /// A parameter that is true or false: `?prev` is the same as `?prev=true`.
    ///
    /// # Errors
    /// It has another value.
    pub fn flag(&self, name: &str) -> Result<bool, ApiError> {
        match self.text(name)? {
            None | Some("false" | "0") => Ok(false),
            Some("" | "true" | "1") => Ok(true),
            Some(other) => Err(ApiError::new(
                ErrorKind::BadParameter,
                format!("{name} must be true or false, not {other:?}"),
            )),
        }
    }

    /// A flag that makes a request more dangerous. Unlike [`QueryParams::flag`], it rejects `?force=`,
    /// which is what a script sends when its variable is empty.
    ///
    /// # Errors
    /// It is neither true nor false.
    pub(crate) fn strict_flag(&self, name: &str) -> Result<bool, ApiError> {
        if self.blank.iter().any(|blank| blank == name) {
            let message = format!("{name} must be true or false. Nothing was done");
            return Err(ApiError::new(ErrorKind::BadParameter, message));
        }
        self.flag(name)
    }
}

/// The key in `/v1/kv/{key}`: everything after the prefix, slashes included, as bytes.
///
/// # Errors
/// It has an invalid percent sequence.
pub fn key(path: &str) -> Result<Vec<u8>, ApiError> {
    let encoded = path.strip_prefix("/v1/kv/").unwrap_or_default();
    decode(encoded).ok_or_else(|| {
        ApiError::new(
            ErrorKind::BadKey,
            "the key has an invalid %-sequence; write % itself as %25",
        )
    })
}

/// Parses the `next` parameter.
///
/// # Errors
/// It is not a cursor.
pub fn next(query: &QueryParams) -> Result<Option<Vec<u8>>, ApiError> {
    let message = "next must be the value of \"next\" in the previous page";
    let key =
        |cursor| last_key(cursor).ok_or_else(|| ApiError::new(ErrorKind::BadParameter, message));
    query.bytes("next").map(key).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn keys_are_bytes() {
        let key = |path| super::key(path).ok();
        assert_eq!(key("/v1/kv/a/b%2Fc%00%ff"), Some(b"a/b/c\0\xff".to_vec()));
        assert_eq!(key("/v1/kv/a+b"), Some(b"a+b".to_vec()));
        assert_eq!(key("/v1/kv/%e2%82%ac"), Some("€".as_bytes().to_vec()));
        assert_eq!(key("/v1/kv/%4"), None);
        assert_eq!(key("/v1/kv/%zz"), None);
    }

    #[test]
    fn parameters_are_checked() {
        let query =
            QueryParams::parse("a=1&b&c=x+y%21&node=3", &["a", "b", "c"]).expect("a valid query");
        assert_eq!(query.number("a").ok(), Some(Some(1)));
        assert_eq!(query.flag("b").ok(), Some(true));
        assert_eq!(query.bytes("c"), Some(b"x y!".as_slice()));
        assert_eq!(query.number("d").ok(), Some(None));
        assert!(query.number("c").is_err() && query.flag("c").is_err());
        for bad in ["z=1", "a=1&a=2", "a=%f"] {
            assert!(QueryParams::parse(bad, &["a"]).is_err(), "{bad}");
        }
    }

    proptest! {
        #[test]
        fn encoding_round_trips(bytes: Vec<u8>) {
            prop_assert_eq!(decode(&raftwerk_wire::encoding::percent_encode(&bytes)), Some(bytes));
        }

        #[test]
        fn parsing_never_panics(text in "\\PC{0,40}") {
            let _ = QueryParams::parse(&text, &["a"]);
            let _ = key(&format!("/v1/kv/{text}"));
        }
    }
}

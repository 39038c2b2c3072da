//! Parses etcd's `--auth-token`, such as `jwt,priv-key=jwt.pem,sign-method=RS256,ttl=10m`.

use anyhow::{Context, Result, bail, ensure};
use raftwerk_api::options::units;
use std::collections::BTreeMap;

pub const JWT_WARNING: &str = "JWT is not supported, so logins get Raftwerk's own tokens. They are \
    valid on all nodes, and each use restarts their TTL. Tokens signed elsewhere are rejected";

/// etcd's default. `--auth-token-ttl` applies only to its simple tokens.
const JWT_TTL: &str = "5m";

/// Returns the token TTL if the value selects JWT, and `None` for simple tokens.
pub fn jwt_ttl(value: &str) -> Result<Option<&str>> {
    let mut parts = value.split(',');
    match parts.next() {
        Some("simple") => return Ok(None),
        Some("jwt") => {}
        _ => bail!("the token type must be `simple` or `jwt`"),
    }
    let options: Option<BTreeMap<_, _>> = parts.map(|part| part.split_once('=')).collect();
    let options = options.context("expected options of the form NAME=VALUE")?;
    // Such an etcd issues no tokens. Replacing it would reject its clients and enable password logins.
    let has = |name: &str| options.get(name).is_some_and(|path| !path.is_empty());
    ensure!(
        has("priv-key") || !has("pub-key"),
        "`pub-key` without `priv-key` verifies externally issued JWTs, which are not supported; \
         use passwords or client certificates, and remove this setting"
    );
    let ttl = options.get("ttl").copied();
    Ok(Some(
        ttl.filter(|ttl| units::seconds(ttl) != Ok(0))
            .unwrap_or(JWT_TTL),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_or_zero_ttl_is_five_minutes() {
        for value in ["jwt,pub-key=p,priv-key=k", "jwt,priv-key=k,ttl=0s"] {
            assert_eq!(jwt_ttl(value).unwrap(), Some("5m"));
        }
    }

    #[test]
    fn external_issuers_and_typos_are_rejected() {
        for value in ["jwt,pub-key=p", "jwt,pub-key=p,priv-key=", "jwt,ttl", "jtw"] {
            assert!(jwt_ttl(value).is_err(), "{value}");
        }
    }
}

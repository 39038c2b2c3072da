//! The subcommands that set and remove limits. Unlike the API, they take sizes with units.

use super::send;
use crate::base::hints;
use crate::base::output::{Failure, Output};
use crate::client::endpoints::Endpoints;
use crate::client::neighbor;
use raftwerk_server::options::units;
use raftwerk_wire::access::AccessChange;
use raftwerk_wire::metrics::format_size;
use raftwerk_wire::problem::ErrorKind;

#[derive(Debug, clap::Subcommand)]
pub enum LimitCommand {
    /// Limit the size of the keys and values under a prefix, in each range. Only writes that would grow it further are refused.
    LimitBytes {
        /// Key prefix, such as shop/.
        prefix: String,
        /// Size, such as 10MiB. 0 stops all growth.
        #[arg(value_parser = units::bytes)]
        size: u64,
        /// Allow a PREFIX such as `data`, which matches the folder data/ but also database/.
        #[arg(long)]
        literal_prefix: bool,
    },
    /// Remove the limit on a prefix.
    UnlimitBytes {
        /// Key prefix, exactly as it was limited.
        prefix: String,
    },
    /// Limit the watches of each of a role's users, on each node. Open watches continue.
    LimitWatches {
        /// Role name.
        role: String,
        /// Number of watches.
        count: u64,
    },
    /// Remove the limit on a role's watches.
    UnlimitWatches {
        /// Role name.
        role: String,
    },
}

pub async fn run(endpoints: &Endpoints, command: &LimitCommand) -> Result<Output, Failure> {
    let mut note = None;
    let change = match command {
        LimitCommand::LimitBytes {
            prefix,
            size,
            literal_prefix,
        } => {
            if !literal_prefix {
                neighbor::check(endpoints, prefix.as_bytes(), /* reserved */ &[]).await?;
            }
            if hints::is_pattern(prefix.as_bytes()) {
                note = Some("the prefix is taken literally, because there are no wildcards".into());
            }
            AccessChange::LimitBytes {
                prefix: prefix.clone(),
                bytes: *size,
            }
        }
        LimitCommand::UnlimitBytes { prefix } => AccessChange::UnlimitBytes {
            prefix: prefix.clone(),
        },
        LimitCommand::LimitWatches { role, count } => AccessChange::LimitWatches {
            role: role.clone(),
            watches: *count,
        },
        LimitCommand::UnlimitWatches { role } => {
            AccessChange::UnlimitWatches { role: role.clone() }
        }
    };
    let result = send(endpoints, &change, note).await;
    result.map_err(explain_unknown_change)
}

/// 0.11.0 has no limits, and its error kind is that of any malformed change.
fn explain_unknown_change(mut failure: Failure) -> Failure {
    if failure.server_error == Some(ErrorKind::BadChange)
        && failure.detail.contains("unknown variant")
    {
        failure.detail =
            "the node is too old for limits. Nothing was changed. Upgrade every node first".into();
    }
    failure
}

pub fn describe_bytes(prefix: &str, bytes: u64) -> String {
    format!("limit on the prefix {prefix}: {}", format_size(bytes))
}

pub fn describe_watches(role: &str, watches: u64) -> String {
    let noun = if watches == 1 { "watch" } else { "watches" };
    format!("limit on the role {role}: {watches} {noun} per user and node")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unknown_change_asks_for_an_upgrade() {
        for (detail, is_old) in [
            ("cannot read the body: unknown variant `limit_bytes`", true),
            ("cannot read the body: invalid value", false),
        ] {
            let failure = explain_unknown_change(Failure {
                server_error: Some(ErrorKind::BadChange),
                ..Failure::new(ErrorKind::BadChange.name(), detail)
            });
            assert_eq!(failure.detail.contains("Upgrade"), is_old);
        }
    }
}

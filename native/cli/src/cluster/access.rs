//! `access`: manages users, roles and limits.

mod apply;
mod init;
mod limits;
mod reach;
mod trusted;

use crate::base::encoding::escape_bytes;
use crate::base::hints;
use crate::base::output::{CommandKind, Failure, Output, warn};
use crate::base::terminal::read_hidden;
use crate::client::credentials::{ACCESS_PATH, is_file_name, password_from};
use crate::client::endpoints::{Endpoints, parse_json};
use crate::client::{ClientFlags, run_client};
use clap::Args;
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_kv::Keys;
use raftwerk_wire::access::{AccessChange, AccessList, KeyPermission};
use raftwerk_wire::problem::ErrorKind;
use serde_json::json;
use std::io::IsTerminal;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

pub const HELP: &str = "\
Without a subcommand, lists users, roles and limits. A password of `-` is read from standard input, or
from a hidden prompt on a terminal.

Examples:
  raftwerk access init root.password
  export RAFTWERK_USER=root RAFTWERK_PASSWORD_FILE=root.password
  raftwerk access add-role shop
  raftwerk access permit shop readwrite shop/ --prefix
  raftwerk access add-user ada -
  raftwerk access grant ada shop
  raftwerk access limit-bytes shop/ 10MiB";

/// Extra time for the `enable` request. While a range is unavailable, a node with the default timing
/// delays its response for this long.
const ENABLE_WAIT: Duration = Duration::from_secs(11);

/// The subcommands of `access`.
#[derive(Debug, clap::Subcommand)]
pub enum AccessCommand {
    /// Create the user `root` and enable authentication. Does nothing if it is already enabled.
    Init {
        /// File whose first line is the password for `root`.
        file: PathBuf,
    },
    /// Make users, roles, grants and limits match a file.
    #[command(after_help = apply::HELP)]
    Apply(apply::ApplyFlags),
    #[command(flatten)]
    Change(AccessChange),
    #[command(flatten)]
    Limit(limits::LimitCommand),
}

/// Flags of `access`.
#[derive(Debug, Args)]
#[command(mut_args = |flag: clap::Arg| flag.global(true))]
pub struct AccessFlags {
    #[command(subcommand)]
    pub command: Option<AccessCommand>,
    #[command(flatten)]
    pub client_flags: ClientFlags,
}

/// `access [SUBCOMMAND]`.
pub fn run(flags: &AccessFlags) -> ExitCode {
    let kind = match &flags.command {
        None => CommandKind::Query,
        Some(AccessCommand::Apply(apply)) if apply.dry_run => CommandKind::Query,
        Some(_) => CommandKind::Write,
    };
    run_client(&flags.client_flags, kind, async |endpoints| {
        match &flags.command {
            None => list(endpoints).await,
            Some(AccessCommand::Init { file }) => init::run(endpoints, file).await,
            Some(AccessCommand::Apply(flags)) => apply::run(endpoints, flags).await,
            Some(AccessCommand::Change(change)) => check_and_send(endpoints, change).await,
            Some(AccessCommand::Limit(command)) => limits::run(endpoints, command).await,
        }
    })
}

async fn check_and_send(endpoints: &Endpoints, change: &AccessChange) -> Result<Output, Failure> {
    if let AccessChange::Permit {
        key,
        prefix: true,
        all: false,
        ..
    } = change
        && key.is_empty()
    {
        let message = "an empty KEY matches every key; add --all to permit all keys";
        return Err(Failure::new("usage", message));
    }
    if let AccessChange::Permit {
        role,
        key,
        prefix: true,
        literal_prefix: false,
        ..
    } = change
    {
        reach::check(endpoints, &[(role.as_str(), key.as_str())]).await?;
    }
    // `etcdctl user add` and --user take NAME:PASSWORD, which would make the password part of the name.
    if let AccessChange::AddUser { user, .. } = change
        && user.contains(':')
    {
        let message = "the name contains a colon, so it may include a password. Nothing was sent; \
                       run `raftwerk access add-user NAME -` to enter the password. For a \
                       certificate whose name has a colon, use `etcdctl user add --no-password NAME` \
                       or POST /v1/access";
        return Err(Failure::new("usage", message));
    }
    let endpoints = match change {
        AccessChange::Enable { .. } => &endpoints.with_extra_time(ENABLE_WAIT),
        _ => endpoints,
    };
    let note = match change {
        AccessChange::Enable { .. } => trusted::describe(endpoints).await,
        _ => note(change),
    };
    send(endpoints, change, note).await
}

async fn send(
    endpoints: &Endpoints,
    change: &AccessChange,
    note: Option<String>,
) -> Result<Output, Failure> {
    let lacks_password = matches!(change, AccessChange::AddUser { password: None, .. });
    let mut change = json!(change);
    // The password `-` is read from standard input.
    if change["password"] == "-" {
        change["password"] = read_password()?.into();
    } else if change["password"].as_str().is_some_and(is_file_name) {
        warn(
            "the password is the name of a file, and that name itself is used, not the file's \
             content. To use the content, run `raftwerk access set-password NAME - < FILE`",
        );
    }
    let result = endpoints
        .request(Method::POST, ACCESS_PATH, change.to_string().into())
        .await;
    result.map_err(|mut failure| {
        // Name the user and the role, in case the arguments were swapped.
        if failure.server_error == Some(ErrorKind::NotPossible) {
            let describe = |kind| Some(format!("{kind} {}", change.get(kind)?));
            let names: Vec<String> = ["user", "role"].into_iter().filter_map(describe).collect();
            if !names.is_empty() {
                failure.detail += &format!(" ({})", names.join(", "));
            }
        }
        let login = endpoints.credentials.as_ref();
        if lacks_password
            && failure.server_error == Some(ErrorKind::Unauthenticated)
            && login.is_some_and(|login| login.file.is_some())
        {
            failure.detail += "\n--password-file has the password of --user. To give the new user \
                               one, run `raftwerk access add-user NAME - < FILE`";
        }
        failure
    })?;
    Ok(Output {
        note,
        ..Output::line(json!({}), "done".to_string())
    })
}

/// Points out a change that probably does less than intended.
fn note(change: &AccessChange) -> Option<String> {
    let note = match change {
        AccessChange::AddUser { password: None, .. } => {
            "this user has no password, and can log in only with a client certificate. To set one, \
             run `raftwerk access set-password NAME -`"
        }
        AccessChange::Permit { key, .. } if hints::is_pattern(key.as_bytes()) => {
            "the key is taken literally, because there are no wildcards. To permit all keys that \
             start with a text, pass only that text, and --prefix"
        }
        AccessChange::Permit {
            key, prefix: false, ..
        } if key.ends_with('/') => {
            "this permits only one key. To permit all keys that start with it, add --prefix"
        }
        _ => return None,
    };
    Some(note.to_string())
}

fn read_password() -> Result<String, Failure> {
    let password = match std::io::stdin().is_terminal() {
        true => prompt_password()?,
        false => password_from(std::io::stdin().lock())?,
    };
    if password.trim() != password {
        warn("the password starts or ends with whitespace, which is kept as part of it");
    }
    Ok(password)
}

/// Prompts twice, because a typo is invisible.
fn prompt_password() -> Result<String, Failure> {
    let [password, repeated] = read_hidden(["Password: ", "Repeat it: "])
        .map_err(|err| Failure::new("input", format!("cannot read the password: {err}")))?;
    if password != repeated {
        return Err(Failure::new(
            "input",
            "the passwords differ. Nothing was changed",
        ));
    }
    password_from(&password[..])
}

async fn fetch(endpoints: &Endpoints) -> Result<AccessList, Failure> {
    let request = endpoints.request(Method::GET, ACCESS_PATH, Bytes::new());
    parse_json(&request.await?.1)
}

async fn list(endpoints: &Endpoints) -> Result<Output, Failure> {
    let list = fetch(endpoints).await?;
    let text = render(&list);
    Ok(Output::line(json!(list), text))
}

fn render(list: &AccessList) -> String {
    let state = if list.enabled { "enabled" } else { "disabled" };
    let mut lines = vec![format!("authentication is {state}")];
    for (name, roles) in &list.users {
        lines.push(format!("user {name}: {}", roles.join(", ")));
    }
    for (name, permissions) in &list.roles {
        lines.push(format!("role {name}"));
        for permission in permissions {
            lines.push(format!("  {}", describe_permission(permission)));
        }
    }
    for (prefix, bytes) in &list.byte_limits {
        lines.push(limits::describe_bytes(prefix, *bytes));
    }
    for (role, watches) in &list.watch_limits {
        lines.push(limits::describe_watches(role, *watches));
    }
    let lines = lines.iter().map(|line| escape_bytes(line.as_bytes()));
    Vec::from_iter(lines).join("\n")
}

/// The caller must escape the result.
fn describe_permission(permission: &KeyPermission) -> String {
    let KeyPermission { right, key, end } = permission;
    // As in etcd, an empty end means a single key, and a NUL byte means no upper bound.
    let keys = match end.as_str() {
        "" => format!("only the key {key}"),
        "\0" if matches!(key.as_str(), "" | "\0") => "all keys".to_string(),
        _ if is_prefix(permission) => format!("all keys with the prefix {key}"),
        "\0" => format!("from {key}"),
        end => format!("from {key} below {end}"),
    };
    format!("{} {keys}", right.name())
}

fn is_prefix(permission: &KeyPermission) -> bool {
    matches!(
        Keys::prefix(permission.key.as_bytes()),
        Keys::Between(_, end) if end[..] == *permission.end.as_bytes()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_tells_a_key_from_a_prefix() {
        let permissions = [("pub/", ""), ("shop/", "shop0"), ("a", "c"), ("\0", "\0")];
        let permissions = permissions.map(|(key, end)| KeyPermission {
            right: raftwerk_wire::access::PermissionType::Read,
            key: key.into(),
            end: end.into(),
        });
        let list = AccessList {
            roles: [("r".to_string(), permissions.into())].into(),
            ..AccessList::default()
        };
        assert_eq!(
            render(&list),
            "authentication is disabled\nrole r\n  read only the key pub/\n  read all keys with the \
             prefix shop/\n  read from a below c\n  read all keys"
        );
    }
}

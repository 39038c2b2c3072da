//! `access`: manages users and roles. Also builds the credentials for all commands.

pub(super) mod init;

use super::ClientFlags;
use super::encoding::escape_bytes;
use super::endpoints::{Endpoints, parse_json};
use super::hints;
use super::output::{Failure, Output, print_stderr, warn};
use base64::prelude::{BASE64_STANDARD, Engine};
use clap::Args;
use hyper::body::Bytes;
use hyper::http::{HeaderValue, Method};
use raftwerk_kv::Keys;
use raftwerk_wire::access::{AccessChange, AccessList, KeyPermission};
use raftwerk_wire::problem::ErrorKind;
use serde_json::json;
use std::fs::File;
use std::io::{BufRead, IsTerminal, Read};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

pub const HELP: &str = "\
Without a subcommand, lists users and roles. A password of `-` is read from standard input.

Examples:
  raftwerk access init root.password
  export RAFTWERK_USER=root RAFTWERK_PASSWORD_FILE=root.password
  raftwerk access add-role shop
  raftwerk access permit shop readwrite shop/ --prefix
  raftwerk access add-user ada -
  raftwerk access grant ada shop";

const PATH: &str = "/v1/access";

/// Extra time for the `enable` request. While a range is unavailable, a node with the default timing
/// delays its response for this long.
const ENABLE_WAIT: Duration = Duration::from_secs(11);

/// The maximum length of a password line or file.
const MAX_LINE_BYTES: usize = 4_096;

/// The subcommands of `access`.
#[derive(Debug, clap::Subcommand)]
pub enum AccessCommand {
    /// Create the user `root` and enable authentication. Does nothing if it is already enabled.
    Init {
        /// File whose first line is the password for `root`.
        file: PathBuf,
    },
    #[command(flatten)]
    Change(AccessChange),
}

/// Flags of `access`.
#[derive(Debug, Args)]
#[command(mut_args = |flag: clap::Arg| flag.global(true))]
pub struct AccessFlags {
    #[command(subcommand)]
    pub command: Option<AccessCommand>,
    #[command(flatten)]
    pub(super) client_flags: ClientFlags,
}

/// The `Authorization` header from `--user` and `--password-file`, or their variables.
#[derive(Debug)]
pub struct Credentials {
    user: String,
    /// The file that the password came from.
    file: Option<PathBuf>,
    header: Mutex<HeaderValue>,
}

impl Credentials {
    /// Returns `None` without a user.
    pub fn read(
        user: Option<&str>,
        password_file: Option<&Path>,
    ) -> Result<Option<Credentials>, Failure> {
        let user = user.map_or_else(
            || std::env::var("RAFTWERK_USER").unwrap_or_default(),
            String::from,
        );
        let default_file =
            std::env::var_os("RAFTWERK_PASSWORD_FILE").filter(|path| !path.is_empty());
        let default_file = default_file.as_deref().map(Path::new);
        let login = complete_login(&user, password_file, default_file)?;
        let file = password_file
            .or(default_file)
            .filter(|_| !user.contains(':'));
        Ok(login.map(|login| Credentials {
            user,
            file: file.map(Path::to_path_buf),
            header: Mutex::new(basic_auth(&login)),
        }))
    }

    pub fn header(&self) -> HeaderValue {
        self.header
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// A likely reason why the server has rejected these credentials.
    pub fn slip(&self) -> Option<&'static str> {
        let (_, password) = self.user.split_once(':')?;
        is_file_name(password).then_some(
            "the password is the name of a file. To use that file's content, pass --user NAME \
             --password-file FILE",
        )
    }

    /// Reads the password file again. If it is unusable, the previous password stays.
    pub fn reload(&self) {
        // A pipe would block, or consume input that is meant for a job.
        if let Some(file) = self.file.as_ref().filter(|file| file.is_file())
            && let Ok(password) = read_password_file(file)
        {
            let header = basic_auth(&format!("{}:{password}", self.user));
            *self.header.lock().unwrap_or_else(PoisonError::into_inner) = header;
        }
    }
}

/// Also true for a pipe, as in `<(command)`.
fn is_file_name(password: &str) -> bool {
    std::fs::metadata(password).is_ok_and(|found| !found.is_dir())
}

fn basic_auth(login: &str) -> HeaderValue {
    let value = HeaderValue::try_from(format!("Basic {}", BASE64_STANDARD.encode(login)));
    value.expect("base64 is plain text")
}

/// Returns `NAME:PASSWORD`, or `None` without a user. If `user` has no password, it is read from
/// `password_file` (the flag) or else from `default_file` (the environment variable). An unneeded
/// flag is an error. An unneeded variable is not, because it may be set for other commands.
fn complete_login(
    user: &str,
    password_file: Option<&Path>,
    default_file: Option<&Path>,
) -> Result<Option<String>, Failure> {
    let needs_password = !user.is_empty() && !user.contains(':');
    if !needs_password {
        if password_file.is_some() {
            let message =
                "--password-file needs --user NAME or RAFTWERK_USER=NAME, without a password";
            return Err(Failure::new("usage", message));
        }
        return Ok((!user.is_empty()).then(|| user.to_string()));
    }
    let Some(path) = password_file.or(default_file) else {
        let message = "--user and RAFTWERK_USER must have the form NAME:PASSWORD, unless \
                       --password-file is set";
        return Err(Failure::new("usage", message));
    };
    let password = read_password_file(path)?;
    Ok(Some(format!("{user}:{password}")))
}

/// The first line of a password file.
fn read_password_file(path: &Path) -> Result<String, Failure> {
    let unusable = |reason: &str| {
        let message = format!("cannot use the password file {}: {reason}", path.display());
        Failure::new("input", message)
    };
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(MAX_LINE_BYTES as u64).read_to_end(&mut bytes))
        .map_err(|err| unusable(&err.to_string()))?;
    if bytes.len() == MAX_LINE_BYTES {
        return Err(unusable(&format!(
            "it must be smaller than {MAX_LINE_BYTES} bytes"
        )));
    }
    // Without a byte order mark, ASCII text in UTF-16 is valid UTF-8 with NUL bytes in between.
    if matches!(bytes[..], [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) || bytes.contains(&0) {
        return Err(unusable("it is UTF-16 or binary; save it as UTF-8"));
    }
    password_from(bytes.as_slice()).map_err(|err| unusable(&err.detail))
}

/// `access [CHANGE]`.
pub async fn access(
    endpoints: &Endpoints,
    change: Option<&AccessChange>,
) -> Result<Output, Failure> {
    let Some(change) = change else {
        return list(endpoints).await;
    };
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
    let endpoints = match change {
        AccessChange::Enable { .. } => &endpoints.with_extra_time(ENABLE_WAIT),
        _ => endpoints,
    };
    let note = note(change);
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
        .request(Method::POST, PATH, change.to_string().into())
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
    if std::io::stdin().is_terminal() {
        print_stderr("Enter the password (input is visible; pipe it in to avoid this).");
    }
    let password = password_from(std::io::stdin().lock())?;
    if password.trim() != password {
        warn("the password starts or ends with whitespace, which is kept as part of it");
    }
    Ok(password)
}

/// The first line, without a byte order mark or line ending.
fn password_from(input: impl BufRead) -> Result<String, Failure> {
    let mut input = input.take(MAX_LINE_BYTES as u64);
    let mut line = String::new();
    let length = input.read_line(&mut line);
    let mut lines = line.trim_start_matches('\u{feff}').split(['\r', '\n']);
    match (length, lines.next()) {
        (Ok(..MAX_LINE_BYTES), Some("")) => Err(Failure::new(
            "input",
            "the password must be on the first line, which is empty",
        )),
        (Ok(..MAX_LINE_BYTES), Some(password)) => Ok(password.to_string()),
        _ => {
            let message = format!(
                "the password must be a line of UTF-8 text, shorter than {MAX_LINE_BYTES} bytes"
            );
            Err(Failure::new("input", message))
        }
    }
}

/// Whether the cluster has authentication enabled.
pub async fn is_enabled(endpoints: &Endpoints) -> Result<bool, Failure> {
    match endpoints.request(Method::GET, PATH, Bytes::new()).await {
        Ok((_, response)) => Ok(parse_json::<AccessList>(&response)?.enabled),
        // A request can be denied only if authentication is enabled.
        Err(failure) if failure.server_error == Some(ErrorKind::Denied) => Ok(true),
        Err(failure) => Err(failure),
    }
}

async fn list(endpoints: &Endpoints) -> Result<Output, Failure> {
    let list: AccessList =
        parse_json(&endpoints.request(Method::GET, PATH, Bytes::new()).await?.1)?;
    let text = render(&list, std::io::stdout().is_terminal());
    Ok(Output::line(json!(list), text))
}

/// Scripts depend on the piped wording, so only a terminal gets the clearer one.
fn render(list: &AccessList, is_terminal: bool) -> String {
    let text = |name: &str| escape_bytes(name.as_bytes());
    let state = if list.enabled { "enabled" } else { "disabled" };
    let subject = if is_terminal {
        "authentication is"
    } else {
        "users are"
    };
    let mut lines = vec![format!("{subject} {state}")];
    for (name, roles) in &list.users {
        lines.push(format!("user {}: {}", text(name), text(&roles.join(", "))));
    }
    for (name, permissions) in &list.roles {
        lines.push(format!("role {}", text(name)));
        for KeyPermission { right, key, end } in permissions {
            // As in etcd, an empty end means a single key, and a NUL byte means no upper bound.
            let is_prefix = matches!(
                Keys::prefix(key.as_bytes()),
                Keys::Between(_, prefix_end) if prefix_end[..] == *end.as_bytes()
            );
            let keys = match end.as_str() {
                "" if is_terminal => format!("only the key {}", text(key)),
                "\0" if is_terminal && matches!(key.as_str(), "" | "\0") => "all keys".to_string(),
                _ if is_terminal && is_prefix => format!("all keys with the prefix {}", text(key)),
                "" => text(key),
                "\0" => format!("from {}", text(key)),
                end => format!("from {} below {}", text(key), text(end)),
            };
            lines.push(format!("  {} {keys}", right.name()));
        }
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terminal_tells_a_key_from_a_prefix() {
        let permissions = [("pub/", ""), ("shop/", "shop0"), ("a", "c"), ("\0", "\0")];
        let permissions = permissions.map(|(key, end)| KeyPermission {
            right: raftwerk_wire::access::PermissionType::Read,
            key: key.into(),
            end: end.into(),
        });
        let list = AccessList {
            enabled: false,
            users: [].into(),
            roles: [("r".to_string(), permissions.into())].into(),
        };
        assert_eq!(
            render(&list, /* is_terminal */ true),
            "authentication is disabled\nrole r\n  read only the key pub/\n  read all keys with the \
             prefix shop/\n  read from a below c\n  read all keys"
        );
    }

    #[test]
    fn password_file_allows_bom_and_any_line_ending() {
        for bom in ["", "\u{feff}"] {
            for ending in ["", "\n", "\r\n", "\r", "\rnext\r"] {
                let read = |text| password_from(format!("{bom}{text}{ending}").as_bytes());
                assert_eq!(read(" a b ").unwrap(), " a b ");
                assert!(read("").is_err());
            }
        }
    }

    #[test]
    fn password_file_completes_a_user_name() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("password");
        let missing = dir.path().join("missing");
        std::fs::write(&file, "\u{feff}a:b\r\n").unwrap();
        let file = Some(file.as_path());
        let missing = Some(missing.as_path());
        // The second argument is the file from the flag, and the third is the one from the
        // environment. The flag takes precedence.
        let expected = Ok(Some("ada:a:b".to_string()));
        assert_eq!(complete_login("ada", file, missing), expected);
        assert_eq!(complete_login("ada", None, file), expected);
        let failure = complete_login("ada", missing, file).unwrap_err();
        assert!(failure.detail.contains("missing"), "{failure:?}");
        assert!(complete_login("ada", None, None).is_err());
    }

    #[test]
    fn unusable_password_file_names_the_cause() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("password");
        let large = "short line\n".repeat(MAX_LINE_BYTES);
        let cases: [(&[u8], &str); 8] = [
            (b"", "empty"),
            (b"\xef\xbb\xbf\r\n", "empty"),
            (b"\xff\xfea\0b\0", "UTF-16"),
            (b"\xfe\xff\x5b\xc6", "UTF-16"),
            (b"a\0b\0\r\0\n\0", "UTF-16"),
            (b"\0a\0b", "UTF-16"),
            (b"Z\xfcrich\n", "line of UTF-8"),
            (large.as_bytes(), "smaller than 4096 bytes"),
        ];
        for (content, cause) in cases {
            std::fs::write(&file, content).unwrap();
            let failure = read_password_file(&file).unwrap_err();
            assert!(failure.detail.contains(cause), "{failure:?}");
        }
    }

    #[test]
    fn unused_password_file_is_an_error_only_as_a_flag() {
        // Neither user needs the file, so it is never opened. It is passed first as the environment
        // variable, and then as the flag.
        let file = Some(Path::new("unread"));
        for (user, expected) in [("", None), ("ada:secret", Some("ada:secret"))] {
            assert_eq!(
                complete_login(user, None, file).unwrap().as_deref(),
                expected
            );
            assert_eq!(complete_login(user, file, None).unwrap_err().kind, "usage");
        }
    }
}

//! The user name and password that a command sends.

use super::endpoints::{Endpoints, parse_json};
use crate::base::output::Failure;
use base64::prelude::{BASE64_STANDARD, Engine};
use hyper::body::Bytes;
use hyper::http::{HeaderValue, Method};
use parking_lot::Mutex;
use raftwerk_wire::access::AccessList;
use raftwerk_wire::problem::ErrorKind;
use std::fs::File;
use std::io::{BufRead, Read};
use std::path::{Path, PathBuf};

pub const ACCESS_PATH: &str = "/v1/access";

/// The maximum length of a password line or file.
const MAX_LINE_BYTES: usize = 4_096;

/// The `Authorization` header from `--user` and `--password-file`, or their variables.
#[derive(Debug)]
pub struct Credentials {
    user: String,
    /// The file that the password came from.
    pub file: Option<PathBuf>,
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

    /// The user's name, without a password.
    pub fn name(&self) -> &str {
        self.user.split(':').next().unwrap_or_default()
    }

    pub fn header(&self) -> HeaderValue {
        self.header.lock().clone()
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
            *self.header.lock() = header;
        }
    }
}

/// Also true for a pipe, as in `<(command)`.
pub fn is_file_name(password: &str) -> bool {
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
        let message = "the user needs a password: add --password-file FILE, or set \
                       RAFTWERK_USER=NAME:PASSWORD instead of --user";
        return Err(Failure::new("usage", message));
    };
    let password = read_password_file(path)?;
    Ok(Some(format!("{user}:{password}")))
}

/// The first line of a password file.
pub fn read_password_file(path: &Path) -> Result<String, Failure> {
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

/// The first line, without a byte order mark or line ending.
pub fn password_from(input: impl BufRead) -> Result<String, Failure> {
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
    match endpoints
        .request(Method::GET, ACCESS_PATH, Bytes::new())
        .await
    {
        Ok((_, response)) => Ok(parse_json::<AccessList>(&response)?.enabled),
        // A request can be denied only if authentication is enabled.
        Err(failure) if failure.server_error == Some(ErrorKind::Denied) => Ok(true),
        Err(failure) => Err(failure),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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

//! The value of a `lock` contender's key, which tells an operator where to find the process.
//!
//! It omits the command line, which may contain secrets.

#![allow(unsafe_code)]

use crate::base::encoding::escape_bytes;
use crate::client::endpoints::Endpoints;
use raftwerk_wire::client::Item;
use serde::{Deserialize, Serialize};
use std::ffi::CStr;
use std::time::SystemTime;

/// Any client can write a contender, so a longer value is not printed.
const MAX_VALUE_BYTES: usize = 2_048;

#[derive(Serialize, Deserialize)]
pub struct Holder {
    user: String,
    host: String,
    pid: u32,
    started: String,
}

impl Holder {
    /// Describes this process. Call it before the fork, so that it has the ID that the shell knows.
    pub fn current() -> Holder {
        let account = std::env::var("LOGNAME").or_else(|_| std::env::var("USER"));
        let uid = rustix::process::geteuid().as_raw();
        Holder {
            user: account.unwrap_or_else(|_| uid.to_string()),
            host: host_name(),
            pid: std::process::id(),
            started: humantime::format_rfc3339_seconds(SystemTime::now()).to_string(),
        }
    }

    /// The value to store. A login names a team better than the local account does.
    pub fn into_value(mut self, endpoints: &Endpoints) -> Vec<u8> {
        if let Some(credentials) = &endpoints.credentials {
            self.user = credentials.name().to_string();
        }
        serde_json::to_vec(&self).expect("strings and numbers are valid JSON")
    }
}

fn host_name() -> String {
    let mut buffer = [0_u8; 257];
    // SAFETY: The call writes at most this many bytes, so the last one remains a terminator.
    unsafe { libc::gethostname(buffer.as_mut_ptr().cast(), buffer.len() - 1) };
    let name = CStr::from_bytes_until_nul(&buffer).unwrap_or_default();
    name.to_string_lossy().into_owned()
}

/// Describes a contender. One from `elect` or an etcd client is known only by its key.
pub fn describe(contender: &Item) -> String {
    let value = Some(&contender.value).filter(|value| value.len() <= MAX_VALUE_BYTES);
    let text = match value.and_then(|value| serde_json::from_str(value).ok()) {
        Some(Holder {
            user,
            host,
            pid,
            started,
        }) => format!("user {user} on host {host} (process {pid}, started {started})"),
        None => format!("the contender with the key {}", contender.key),
    };
    escape_bytes(text.as_bytes())
}

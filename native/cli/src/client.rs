//! The client side of a command: its connection flags, its runtime, and the requests and files that
//! several families of commands share.

pub mod backup_download;
pub mod backup_file;
pub mod connection;
pub mod credentials;
pub mod endpoints;
pub mod neighbor;
pub mod ranges;

use crate::base::output::{self, CommandKind, Failure, Output, StreamedArray};
use crate::base::runtime;
use anyhow::{Result, anyhow};
use clap::Args;
use credentials::Credentials;
use endpoints::Endpoints;
use raftwerk_net::tls::ClientTlsOptions;
use raftwerk_server::options::{DEFAULT_LISTEN, units};
use raftwerk_wire::client::ReadMode;
use std::env::VarError;
use std::pin::{Pin, pin};
use std::process::ExitCode;
use tokio::runtime::Builder;

/// Flags shared by all subcommands that connect to a cluster.
#[derive(Clone, Debug, Args)]
pub struct ClientFlags {
    /// Address of a node or of `raftwerk play`, such as host1:7878. Use a comma-separated list
    /// for failover [env: RAFTWERK_ENDPOINT] [default: 127.0.0.1:7878]
    // Not `env` and `default_value` of clap: its usage errors would show the flag as required.
    #[arg(long = "endpoint", value_name = "URL", value_delimiter = ',')]
    pub endpoints: Vec<String>,
    /// Command timeout. Requests that are known to have had no effect are retried until it expires.
    #[arg(long, value_name = "SECONDS", default_value_t = 10, value_parser = units::within::<i64>(units::seconds, 1..=600))]
    pub timeout: i64,
    /// User name, with --password-file. NAME:PASSWORD also works, but other local users can see
    /// arguments, so put that form in the variable [env: RAFTWERK_USER]
    #[arg(long = "user", value_name = "NAME")]
    pub login: Option<String>,
    /// File whose first line is the password of --user [env: RAFTWERK_PASSWORD_FILE]
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<std::path::PathBuf>,
    /// Range to operate on, or `main`. Required for a lease or a revision in a range
    /// [default: every range, or the range of the key]
    #[arg(long, value_name = "NAME", value_parser = raftwerk_server::options::placement::name)]
    pub range: Option<String>,
    /// Print JSON.
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub tls: ClientTlsOptions,
}

impl ClientFlags {
    /// The endpoints, with TLS, credentials and the selected range.
    pub fn connect(&self) -> Result<Endpoints, Failure> {
        let mut endpoints = self.configured_endpoints()?.with_tls(&self.tls)?;
        let credentials = Credentials::read(self.login.as_deref(), self.password_file.as_deref())?;
        endpoints.credentials = credentials.map(std::sync::Arc::new);
        Ok(endpoints.in_range(self.range.as_ref().and_then(|name| name.parse().ok())))
    }

    /// The endpoints from the flag or the environment, or the default.
    pub fn configured_endpoints(&self) -> Result<Endpoints, Failure> {
        let urls = match std::env::var(ENDPOINT) {
            _ if !self.endpoints.is_empty() => self.endpoints.clone(),
            Ok(text) => text.split(',').map(str::to_string).collect(),
            Err(VarError::NotPresent) => vec![format!("http://{DEFAULT_LISTEN}")],
            Err(err) => {
                return Err(Failure::new("bad_endpoint", format!("{ENDPOINT}: {err}")));
            }
        };
        Endpoints::new(&urls, self.timeout)
    }
}

/// The environment variable equivalent of `--endpoint`.
pub const ENDPOINT: &str = "RAFTWERK_ENDPOINT";

pub fn read_mode(name: &str) -> Result<ReadMode> {
    ReadMode::parse(name).ok_or_else(|| anyhow!("expected {}", ReadMode::NAMES))
}

/// Runs a one-shot client command and prints its result.
pub fn run_client(
    client_flags: &ClientFlags,
    kind: CommandKind,
    work: impl AsyncFnOnce(&Endpoints) -> Result<Output, Failure>,
) -> ExitCode {
    output::print(execute(client_flags, work), client_flags.json, kind)
}

/// Runs a one-shot command whose JSON has a long array in `field`.
pub fn run_with_array(
    client_flags: &ClientFlags,
    kind: CommandKind,
    field: &'static str,
    work: impl AsyncFnOnce(&Endpoints, &mut StreamedArray) -> Result<Output, Failure>,
) -> ExitCode {
    let mut array = StreamedArray::new(field);
    let result = execute(client_flags, async |endpoints| {
        work(endpoints, &mut array).await
    });
    array.finish(result, client_flags.json, kind)
}

/// Runs a command that prints while it runs, and returns its exit status.
pub fn run_streaming(
    client_flags: &ClientFlags,
    kind: CommandKind,
    work: impl AsyncFnOnce(&Endpoints) -> Result<u8, Failure>,
) -> ExitCode {
    output::finish(execute(client_flags, work), client_flags.json, kind)
}

/// Runs an async client operation to completion on a single-threaded runtime.
pub fn execute<T>(
    client_flags: &ClientFlags,
    work: impl AsyncFnOnce(&Endpoints) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let endpoints = client_flags.connect()?;
    let mut result = None;
    block_on(pin!(async { result = Some(work(&endpoints).await) }))?;
    let result = result.expect("the future has completed");
    if let (Err(failure), Some(credentials)) = (&result, &endpoints.credentials)
        && failure.kind == "unauthenticated"
        && let Some(slip) = credentials.slip()
    {
        output::warn(slip);
    }
    result
}

/// Not generic, so that the scheduler is compiled once instead of for every subcommand.
pub fn block_on(work: Pin<&mut dyn Future<Output = ()>>) -> Result<(), Failure> {
    let runtime = runtime(Builder::new_current_thread());
    runtime
        .map_err(|err| Failure::new("runtime", err.to_string()))?
        .block_on(work);
    Ok(())
}

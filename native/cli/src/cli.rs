//! The `raftwerk` command line: argument parsing and subcommand dispatch.
//!
//! The exit status is 0 if the command succeeded, 1 if it definitely failed, and 2 if the outcome
//! is unknown (see `output::CommandKind`). With `--json`, standard output holds exactly one JSON value,
//! even on failure. Streaming commands print one value per line.

mod help;
mod reference;
mod reorder;
mod unused;

pub use crate::base::VERSION;
// Parsers of untrusted input are public so that `tests/decoders` can fuzz them.
#[doc(hidden)]
pub use {crate::base::cluster_id, raftwerk_server::options::urls::member};

use crate::base::output::{self, CommandKind, Failure, Output};
use crate::base::{examples, hints, process_one, runtime};
use crate::client::{ClientFlags, execute, run_client, run_streaming, run_with_array};
use crate::cluster::{access, maintenance, member, record, status, top};
use crate::jobs::{elect, lease, lock, register};
use crate::keys::{files, kv, txn, watch};
use crate::node::{self, config, variables};
use crate::play::{self, PlayFlags};
use crate::stores::{backup, inspect, range, recover, restore};
use crate::{bench, check};
use anyhow::Result;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, CommandFactory, FromArgMatches, Parser, Subcommand};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::newer::LEVEL;
use raftwerk_wire::peer_url::hide_login;
use std::ffi::OsString;
use std::process::ExitCode;
use std::sync::LazyLock;
use tokio::runtime::Builder;

const STATUS_HELP: &str = "\
Examples:
  raftwerk play              # start a local cluster
  raftwerk put city Basel
  raftwerk get city
  raftwerk status

Exit status:
  0  Success.
  1  Failure; nothing was changed. For `get`, this always means that the key does not exist.
  2  Unknown outcome: the write may have been applied, in whole or in part. For `get`, the read
     failed.
  3  A condition (--if-..., or of a `txn` without `else`) was false; nothing was changed.

Requests that had no effect, for example during an election, are retried until --timeout.";

/// Includes the feature level, because the error about data from a newer version refers to it.
fn version() -> &'static str {
    static TEXT: LazyLock<String> = LazyLock::new(|| format!("{VERSION} (feature level {LEVEL})"));
    &TEXT
}

/// An etcd-compatible key-value store with a Raft playground.
#[derive(Debug, Parser)]
#[command(name = "raftwerk", version = version(), after_help = STATUS_HELP, max_term_width = 100)]
struct Cli {
    #[command(subcommand)]
    command: CliCommand,
}

#[derive(Debug, Subcommand)]
enum CliCommand {
    /// Start a local cluster with a web UI for observing it and injecting faults.
    #[command(after_help = examples(&["play", "play --nodes 3 --data /tmp/demo --no-open"]))]
    Play(PlayFlags),
    /// Test your own Raft implementation, written in any language.
    #[command(after_help = check::HELP)]
    Check(check::CheckFlags),
    /// Run a cluster node.
    #[command(after_help = config::SHORT_HELP, after_long_help = config::HELP)]
    Node(Box<node::NodeCommand>),
    /// Show the effective node configuration and the source of each value.
    #[command(after_help = config::SHORT_HELP, after_long_help = config::HELP)]
    Config(config::ConfigFlags),
    /// Set a key.
    #[command(after_help = examples(&["put city Basel", "put config - < config.json", "put city Bern --if-value Basel"]) + WRITE_HELP)]
    Put(Box<kv::PutFlags>),
    /// Print a key's value. A newline is appended only on a terminal.
    #[command(after_help = examples(&["get city", "get city --revision 2 --json", "get city --read stale"]))]
    Get(kv::GetFlags),
    /// Delete a key, or all keys with a prefix. Succeeds even if the key does not exist.
    #[command(after_help = examples(&["del city", "del cache/ --prefix --dry-run"]) + WRITE_HELP)]
    Del(Box<kv::DelFlags>),
    /// List keys and values, sorted by key, one per line.
    #[command(after_help = examples(&["list user/", "list --keys --limit 10"]))]
    List(Box<kv::ListFlags>),
    /// Run an atomic, conditional transaction on multiple keys.
    #[command(after_help = txn::HELP)]
    Txn(txn::TxnFlags),
    /// Stream changes to a key or prefix.
    #[command(after_help = watch::HELP)]
    Watch(watch::WatchFlags),
    /// Print all keys with a prefix as sorted, editable JSON.
    #[command(after_help = files::EXPORT_HELP)]
    Export(files::ExportFlags),
    /// Write the keys of a file that was exported from Raftwerk, etcd or Consul.
    #[command(after_help = files::IMPORT_HELP)]
    Import(files::ImportFlags),
    /// Manage leases. Keys attached to a lease are deleted when it expires.
    #[command(subcommand, after_help = lease::HELP)]
    Lease(lease::LeaseCommand),
    /// Acquire a distributed lock and hold it while a command runs.
    #[command(after_help = lock::HELP)]
    Lock(lock::LockFlags),
    /// Campaign in a client leader election, or show its leader.
    #[command(after_help = elect::HELP)]
    Elect(elect::ElectFlags),
    /// Register a service in DNS while a command runs.
    #[command(after_help = register::HELP)]
    Register(register::RegisterFlags),
    /// Show the leader, the status of each member and any health problems.
    #[command(after_help = examples(&["status", "status --check --endpoint host1:7878"]))]
    Status {
        /// Exit with status 1 if there is any health problem other than a warning.
        #[arg(long)]
        check: bool,
        #[command(flatten)]
        client_flags: ClientFlags,
    },
    /// Show the busiest clients and the largest folders.
    #[command(after_help = top::HELP)]
    Top(top::TopFlags),
    /// Check node liveness. Exits with status 0 if the node responds.
    #[command(after_help = HEALTH_HELP)]
    Health {
        /// Probe the node that runs as this process, at its configured address. Linux only.
        #[arg(long, value_name = "PID")]
        pid: Option<u32>,
        #[command(flatten)]
        client_flags: ClientFlags,
    },
    /// Discard past revisions to free space, or to make deleted values unreadable.
    #[command(after_help = maintenance::HELP)]
    Compact {
        /// Oldest revision to retain. With ranges, this needs --range [default: the current revision
        /// of every range].
        revision: Option<u64>,
        #[command(flatten)]
        client_flags: ClientFlags,
    },
    /// List or disarm alarms.
    #[command(subcommand, after_help = maintenance::HELP)]
    Alarm(maintenance::AlarmCommand),
    /// Manage cluster membership.
    #[command(after_help = examples(&["member list", "member add 4 host4:7878", "member promote 4", "member replace 3 4"]))]
    Member {
        #[command(subcommand)]
        command: member::MemberCommand,
    },
    /// Manage ranges, which shard the keyspace across nodes.
    #[command(subcommand, after_help = examples(&["range add users u..v", "range split users --dry-run"]))]
    Range(range::RangeCommand),
    /// Move all range replicas off a node to prepare it for removal.
    #[command(after_help = examples(&["drain 2", "drain 2 --undo"]))]
    Drain(range::DrainFlags),
    /// Manage authentication, users, roles and limits.
    #[command(after_help = access::HELP)]
    Access(access::AccessFlags),
    /// Examine a data directory or backup for corruption without modifying it.
    ///
    /// Stop the node first: data that is still being written may appear incomplete. A node cannot
    /// start on the directory while this command runs.
    #[command(after_help = examples(&["inspect n1 --entries 17..20", "inspect monday.backup --check"]))]
    Inspect(inspect::InspectFlags),
    /// Save a consistent backup of a running cluster's keys, leases and users.
    #[command(after_help = examples(&["backup monday.backup", "backup - --prefix config/ > config.backup"]))]
    Backup(backup::BackupFlags),
    /// Save the last ten minutes of cluster events for replay in the web UI.
    Record(record::RecordFlags),
    /// Restore a backup to a running cluster.
    #[command(after_help = restore::HELP)]
    Restore(restore::RestoreFlags),
    /// Recover from quorum loss by creating a single-node cluster from a surviving data directory.
    #[command(after_help = recover::HELP)]
    Recover(recover::RecoverFlags),
    /// Transfer leadership to another voter.
    #[command(after_help = examples(&["transfer", "transfer 4 --range users"]))]
    Transfer {
        /// Node ID of the new leader. With --range, this pins the leader
        /// [default: the most up-to-date voter].
        #[arg(value_parser = hints::node_id)]
        to: Option<NodeId>,
        #[command(flatten)]
        client_flags: ClientFlags,
    },
    /// Measure the throughput and latency of a Raftwerk or etcd cluster.
    #[command(after_help = bench::HELP)]
    Bench(bench::BenchFlags),
    /// Generate a shell completion script.
    #[command(after_help = "For bash, add to ~/.bashrc: source <(raftwerk completion bash)")]
    Completion {
        /// Shell to generate the script for.
        shell: clap_complete::Shell,
    },
    /// Generate man pages for all subcommands.
    Man {
        /// Output directory, such as ~/.local/share/man/man1. Created if missing.
        dir: std::path::PathBuf,
    },
}

const WRITE_HELP: &str = "

Exit status 2 means that the request was sent but its outcome is unknown. The write may still be
applied later, so a read cannot prove that it failed. To make a write safe to retry, use --if-revision.";

const HEALTH_HELP: &str = "\
Intended for liveness probes, such as a container health check. With several endpoints, one live node
is enough. A live node may have no leader; use `raftwerk status --check` to check the cluster.";

/// The definition of all subcommands and flags.
#[must_use]
pub fn command_definition() -> Command {
    help::with_headings(unused::with_range_help(
        Cli::command(),
        /* command_name */ "",
    ))
}

/// Parses a command line, rejecting flags that the subcommand would ignore.
fn parse(args: impl IntoIterator<Item = OsString>) -> Result<CliCommand, clap::Error> {
    let mut program = command_definition();
    let mut args = Vec::from_iter(args);
    // Accept `raftwerk version`, as etcdctl does.
    if let [_, only] = &mut args[..]
        && only == "version"
    {
        *only = "--version".into();
    }
    let matches = program.try_get_matches_from_mut(&args);
    let matches = matches.map_err(|error| hide_logins(hints::add(error, &args)))?;
    unused::check(&program, &matches).map_err(|err| invalid(&err))?;
    Ok(Cli::from_arg_matches(&matches)?.command)
}

/// Hides the password of a URL that a usage error quotes.
fn hide_logins(mut error: clap::Error) -> clap::Error {
    for kind in [ContextKind::InvalidArg, ContextKind::InvalidValue] {
        if let Some(ContextValue::String(text)) = error.get(kind) {
            error.insert(kind, ContextValue::String(hide_login(text)));
        }
    }
    error
}

fn invalid(err: &anyhow::Error) -> clap::Error {
    clap::Error::raw(ErrorKind::InvalidValue, format!("{err}\n"))
}

/// Runs the subcommand in this process's arguments.
pub fn main() -> ExitCode {
    let mut args: Vec<_> = std::env::args_os().collect();
    let program = Cli::command();
    reorder::client_options(&program, &mut args);
    let settings = match config::Settings::read(program, &mut args) {
        Ok(settings) => settings,
        Err(err) => return report_usage_error(&invalid(&err), &args),
    };
    for warning in &settings.warnings {
        output::warn(warning);
    }
    let subcommand = match parse(args.iter().cloned().chain(settings.extra_args())) {
        Ok(subcommand) => subcommand,
        Err(error) => return report_usage_error(&settings.locate(error), &args),
    };
    match &subcommand {
        // The `play` supervisor has already printed these warnings.
        CliCommand::Node(flags) if flags.exit_with_parent => {}
        CliCommand::Completion { .. } => {}
        _ => {
            let is_node = matches!(subcommand, CliCommand::Node(_) | CliCommand::Config(_));
            variables::warn_about_unknown(is_node);
        }
    }
    // `lock`, `elect` and `register` replace the handlers with their own.
    if !matches!(
        subcommand,
        CliCommand::Play(_) | CliCommand::Check(_) | CliCommand::Node(_)
    ) {
        process_one::exit_on_stop_signals();
    }
    match subcommand {
        CliCommand::Play(flags) => serve("play", play::run(flags)),
        CliCommand::Check(flags) => check::run(flags),
        CliCommand::Node(mut flags) => {
            flags.joins_as_existing = settings.is_from_etcd("join");
            node::stop_signals::block();
            serve("node", async {
                node::run(*flags).await.map_err(|err| {
                    let mut error = FatalError::from(err);
                    error.message = settings.with_etcd_origins(&error.message);
                    error
                })
            })
        }
        CliCommand::Config(flags) => {
            let node = parse(settings.node_args()).map(|parsed| match parsed {
                CliCommand::Node(node) => node,
                _ => unreachable!("the arguments start with `node`"),
            });
            output::print(settings.show(node), flags.json, CommandKind::Query)
        }
        CliCommand::Put(flags) => {
            run_client(&flags.client_flags, CommandKind::Write, async |endpoints| {
                kv::put(endpoints, &flags).await
            })
        }
        CliCommand::Get(flags) => run_client(
            &flags.client_flags,
            CommandKind::Lookup,
            async |endpoints| kv::get(endpoints, &flags).await,
        ),
        CliCommand::Del(flags) => {
            run_client(&flags.client_flags, CommandKind::Write, async |endpoints| {
                kv::del(endpoints, &flags).await
            })
        }
        CliCommand::List(flags) => run_with_array(
            &flags.client_flags,
            CommandKind::Query,
            "items",
            async |endpoints, items| kv::list(endpoints, &flags, items).await,
        ),
        CliCommand::Txn(flags) => txn::run(&flags),
        CliCommand::Watch(flags) => {
            run_streaming(&flags.client_flags, CommandKind::Query, async |endpoints| {
                watch::watch(endpoints, &flags).await
            })
        }
        CliCommand::Export(flags) => files::export(&flags),
        CliCommand::Import(flags) => files::import(&flags),
        CliCommand::Lease(command) => lease::run(command),
        CliCommand::Lock(flags) => lock::run(&flags.name, lock::Purpose::Lock, &flags.hold),
        CliCommand::Elect(flags) => elect::run(&flags),
        CliCommand::Register(flags) => register::run(&flags),
        CliCommand::Member { command } => {
            let (client_flags, change_request) = command.split();
            let kind = change_request
                .as_ref()
                .map_or(CommandKind::Query, |_| CommandKind::Write);
            run_client(&client_flags, kind, async |endpoints| {
                member::member(endpoints, change_request).await
            })
        }
        CliCommand::Compact {
            revision,
            client_flags,
        } => run_client(&client_flags, CommandKind::Write, async |endpoints| {
            maintenance::compact(endpoints, revision).await
        }),
        CliCommand::Alarm(command) => maintenance::alarm(command),
        CliCommand::Range(command) => range::run(command),
        CliCommand::Drain(flags) => range::drain(&flags),
        CliCommand::Access(flags) => access::run(&flags),
        CliCommand::Top(flags) => {
            run_client(&flags.client_flags, CommandKind::Query, async |endpoints| {
                top::top(endpoints, &flags).await
            })
        }
        CliCommand::Transfer {
            to: node,
            client_flags,
        } => run_client(&client_flags, CommandKind::Write, async |endpoints| {
            member::transfer(endpoints, node).await
        }),
        CliCommand::Inspect(flags) => {
            print_checked(inspect::inspect(&flags), flags.json, flags.check)
        }
        CliCommand::Backup(flags) => {
            // Like a write, a backup has an unknown outcome if its file cannot be synced.
            run_client(&flags.client_flags, CommandKind::Write, async |endpoints| {
                backup::backup(endpoints, &flags).await
            })
        }
        CliCommand::Record(flags) => {
            run_client(&flags.client_flags, CommandKind::Query, async |endpoints| {
                record::record(endpoints, &flags).await
            })
        }
        CliCommand::Restore(flags) => {
            run_client(&flags.client_flags, CommandKind::Write, async |endpoints| {
                restore::restore(endpoints, &flags).await
            })
        }
        CliCommand::Recover(flags) => {
            output::print(recover::recover(&flags), flags.json, CommandKind::Write)
        }
        CliCommand::Status {
            check,
            client_flags,
        } => {
            let result = execute(&client_flags, async |endpoints| {
                status::status(endpoints).await
            });
            print_checked(result, client_flags.json, check)
        }
        CliCommand::Bench(flags) => {
            run_client(&flags.client_flags, CommandKind::Write, async |endpoints| {
                bench::bench(endpoints, &flags).await
            })
        }
        CliCommand::Completion { shell } => reference::completion(command_definition(), shell),
        CliCommand::Man { dir } => reference::man(command_definition(), &dir),
        CliCommand::Health {
            pid,
            mut client_flags,
        } => {
            if let Some(pid) = pid
                && let Err(failure) =
                    config::probe::select_node(Cli::command(), &mut client_flags, pid)
            {
                return output::print(Err(failure), client_flags.json, CommandKind::Query);
            }
            run_client(&client_flags, CommandKind::Query, async |endpoints| {
                status::health(endpoints).await
            })
        }
    }
}

/// Prints the output of `status` or `inspect`, which comes with a flag that is true if they found no
/// problem. With `--check`, a problem makes the command fail.
fn print_checked(result: Result<(Output, bool), Failure>, json: bool, check: bool) -> ExitCode {
    let unhealthy = matches!(result, Ok((_, false)));
    let printed = output::print(result.map(|(output, _)| output), json, CommandKind::Query);
    if check && unhealthy {
        ExitCode::FAILURE
    } else {
        printed
    }
}

/// Reports a usage error. clap also returns `--help` and `--version` as errors.
fn report_usage_error(error: &clap::Error, args: &[OsString]) -> ExitCode {
    if !error.use_stderr() {
        // `--help` succeeds even if it cannot print.
        let _ = error.print();
        return ExitCode::SUCCESS;
    }
    // Status 1 would mean a missing key or a failed check, so usage errors exit with 2.
    let is_lookup = |word: &OsString| word == "get" || word == "check";
    let kind = match args {
        [_, subcommand, ..] if is_lookup(subcommand) => CommandKind::Lookup,
        // An unknown option may have a value, so any later word may be the subcommand.
        [_, option, rest @ ..]
            if option.as_encoded_bytes().starts_with(b"-") && rest.iter().any(is_lookup) =>
        {
            CommandKind::Lookup
        }
        _ => CommandKind::Query,
    };
    let failure = Failure::new("usage", error.render().to_string().trim());
    if std::env::args_os().any(|arg| arg == "--json") {
        return output::print(Err(failure), /* json */ true, kind);
    }
    let _ = error.print();
    ExitCode::from(failure.code(kind))
}

/// The error that terminated a long-running command.
struct FatalError {
    /// The exit status.
    status: u8,
    message: String,
}

impl From<anyhow::Error> for FatalError {
    fn from(err: anyhow::Error) -> FatalError {
        let message = err.to_string();
        FatalError { status: 1, message }
    }
}

/// Runs a command that continues until it is stopped.
fn serve<E: Into<FatalError>>(name: &str, work: impl Future<Output = Result<(), E>>) -> ExitCode {
    // Leave half the cores for the WAL, snapshots and kernel I/O. Idle workers are not free: they
    // wake repeatedly to look for tasks.
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(cores.div_ceil(2));
    let runtime = runtime(builder).map_err(FatalError::from);
    let result = runtime.and_then(|runtime| {
        let result = runtime.block_on(work).map_err(E::into);
        // Tasks that are still running, such as the wait for a browser, must not delay the exit.
        runtime.shutdown_background();
        result
    });
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(FatalError { status, message }) => {
            output::print_stderr(&format!("raftwerk {name}: {message}"));
            ExitCode::from(status)
        }
    }
}

#[cfg(test)]
mod tests;

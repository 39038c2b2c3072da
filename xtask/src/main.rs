//! Build, test, benchmark and packaging commands: `cargo xtask <command>`.
//!
//! Building and running needs only stable Rust and a C compiler. Every command exits
//! with status 0 on success and 1 on failure, and explains a failure in one line.

mod bench;
mod bundle;
mod chart;
mod compose;
mod deb;
mod failover;
mod figures;
mod files;
mod html;
mod image;
mod installed;
mod mutation;
mod pack;
mod package;
mod pgo;
mod play;
mod report;
mod screenshots;
mod server;
mod setup;
mod sim;
mod site;
mod size;
mod steps;
mod test;
mod tidy;
mod tools;
mod ui;
mod workspace;

use std::process::ExitCode;

use anyhow::{Result, bail};

use workspace::Workspace;

const HELP: &str = "\
Build and test commands for Raftwerk

  cargo xtask play [FLAGS]     open the playground, then build and start a local cluster;
                               `cargo xtask play --help` lists the flags
  cargo xtask test [--fast | --all | --soak | STEP...] [--skip STEP]... [--job JOB] [--list]
                               run the default checks; --fast runs only lints and the tests that need
                               nothing but Rust, --all adds the slower suites, --soak runs the weekly
                               ones, --job keeps one CI job's steps (lint, unit, server or browser),
                               and --list describes every step
  cargo xtask sim [--profile NAME] [--seed N | --seeds N] [--duration TIME] [--script FILE]
                               run the deterministic simulator and shrink its failures; --list
                               describes the profiles, and `cargo xtask sim --help` all flags
  cargo xtask conformance [SUITE...] [--only raftwerk|etcd] [--cases PATTERN] [--program FILE]
                               run third-party conformance suites against Raftwerk and etcd:
                               e2e, etcd-client, etcd3gw, patroni, juicefs, traefik, vault, kubernetes
  cargo xtask ui [--dev | --into DIR]
                               build the release web UI into dist/ or DIR; --dev builds a larger
                               one more quickly, into dist-dev/
  cargo xtask site [URL]       build the static playground into target/site; given the site's URL,
                               shared links get a preview image
  cargo xtask screenshots      regenerate the README animation, link preview and screenshots
  cargo xtask failover [--program FILE]
                               kill the leader of five real nodes, and save their recording as the
                               web UI's example replay; --program names an existing binary
  cargo xtask size [--json]    print the size of the release web UI
  cargo xtask bench NAME [--quick | --debug] [--json] [--program FILE] [--baseline FILE]
                               run a benchmark and, unless --quick, update the benchmarks page;
                               it measures the binary of `package`, and the etcd on the PATH;
                               --program names an existing release binary; --debug is --quick
                               with unoptimized binaries, for testing a benchmark; --baseline
                               adds another raftwerk binary to `server` or `instructions`. NAME is one of:
                                 core              the core compared with other Raft crates; the simulator
                                 server            the server compared with etcd 3.5 or newer
                                 instructions      instructions and system calls per request, with Callgrind
                                 interfaces        the CLI, HTTP, the gateway, DNS and light loads, compared with etcd
                                 overload          a well-behaved client during overload, compared with etcd
                                 degraded          availability with slow disks, links and nodes, compared with etcd; needs root
                                 fleet             a rolling restart under 100,000 watches and 20,000 leases, compared with etcd
                                 ranges            up to 64 ranges on three nodes
                                 size              a node with ten million keys; needs 13 GiB of RAM and disk
  cargo xtask image [TAG]      build a Docker image of the server, named `raftwerk` by default;
                               --program builds only the static binary
  cargo xtask compose [--program FILE]
                               split, grow, back up, break, recover and merge a cluster in Docker
                               Compose while a client writes; --program names an existing binary
  cargo xtask package          build target/package/raftwerk-VERSION-ARCH-OS.tar.gz for this system
  cargo xtask deb [BINARY]     build a Debian package in target/package
  cargo xtask pgo              profile the Linux server under load, and print the environment variable
                               with which `package`, `deb` and `image` optimize for that profile
  cargo xtask figures [--json] repeat the Raft paper's election experiment; writes tests/lab/FIGURES.md

System packages are installed only with --install, or if CI=true. Without them, `test` skips the steps
that need them, and other commands fail and name the packages.
";

const INSTALL: &str = "--install";

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    match run(&args) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("xtask: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(args: &[String]) -> Result<()> {
    let Some((command, rest)) = args.split_first() else {
        print!("{HELP}");
        bail!("no command given; `cargo xtask help` lists them");
    };
    if matches!(command.as_str(), "help" | "-h" | "--help") {
        print!("{HELP}");
        return Ok(());
    }
    let rest = strip_separator(rest);
    // The simulator prints its own help.
    if command != "sim"
        && rest
            .iter()
            .any(|arg| matches!(arg.as_str(), "-h" | "--help"))
    {
        match command.as_str() {
            "play" => print!("{}", play::help()),
            _ => print!("{HELP}"),
        }
        return Ok(());
    }
    let mut workspace = Workspace::find()?;
    workspace.may_install |= has_flag(rest, INSTALL);
    let rest = &Vec::from_iter(rest.iter().filter(|arg| *arg != INSTALL).cloned())[..];
    match command.as_str() {
        "play" => play::run(&workspace, rest),
        "test" => test::run(&workspace, rest),
        "sim" => sim::run(&workspace, rest),
        "conformance" => steps::conformance::run(&workspace, rest),
        "bench" => bench::run(&workspace, rest),
        "figures" => figures::run(&workspace, rest),
        "image" => match rest {
            [] => image::run(&workspace, image::TAG),
            [flag] if flag == "--program" => {
                println!("{}", image::static_binary(&workspace)?.display());
                Ok(())
            }
            [tag] if !tag.starts_with('-') => image::run(&workspace, tag),
            _ => bail!("`cargo xtask image` takes one tag or --program"),
        },
        "compose" => match rest {
            [] => compose::run(&workspace, None),
            [flag, file] if flag == "--program" => compose::run(&workspace, Some(file.as_ref())),
            _ => bail!("`cargo xtask compose` takes at most --program FILE"),
        },
        "failover" => match rest {
            [] => failover::run(&workspace, None),
            [flag, file] if flag == "--program" => failover::run(&workspace, Some(file.as_ref())),
            _ => bail!("`cargo xtask failover` takes at most --program FILE"),
        },
        "package" => {
            reject_unknown(rest, &[])?;
            println!("{}", package::run(&workspace)?.display());
            Ok(())
        }
        "pgo" => {
            reject_unknown(rest, &[])?;
            pgo::run(&workspace)
        }
        "deb" => {
            let binary = match rest {
                [] => image::static_binary(&workspace)?,
                [binary] if !binary.starts_with('-') => binary.into(),
                _ => bail!("`cargo xtask deb` takes at most the path of a binary"),
            };
            println!("{}", deb::run(&workspace, &binary)?.display());
            Ok(())
        }
        "ui" => match rest {
            [] => ui::run(&workspace, ui::Profile::Release),
            [flag] if flag == "--dev" => ui::run(&workspace, ui::Profile::Quick),
            [flag, dist] if flag == "--into" => {
                workspace.dist = dist.into();
                ui::run(&workspace, ui::Profile::Release)
            }
            _ => bail!("`cargo xtask ui` takes --dev or --into DIR"),
        },
        "screenshots" => {
            reject_unknown(rest, &[])?;
            screenshots::run(&workspace)
        }
        "site" => {
            let url = match rest {
                [] => None,
                [url] => Some(url.as_str()),
                _ => bail!("`cargo xtask site` takes at most the site's URL"),
            };
            println!("{}", site::run(&workspace, url)?.display());
            Ok(())
        }
        "size" => {
            reject_unknown(rest, &["--json"])?;
            size::run(&workspace, has_flag(rest, "--json"))
        }
        other => bail!("unknown command {other:?}; `cargo xtask help` lists them"),
    }
}

/// Strips a leading `--`, which users add out of habit from `cargo run`.
fn strip_separator(rest: &[String]) -> &[String] {
    match rest {
        [first, rest @ ..] if first == "--" => rest,
        rest => rest,
    }
}

/// Whether the flag is among the arguments.
fn has_flag(args: &[String], flag: &str) -> bool {
    args.iter().any(|arg| arg == flag)
}

/// Rejects arguments that the command does not know.
fn reject_unknown(args: &[String], known: &[&str]) -> Result<()> {
    match args.iter().find(|arg| !known.contains(&arg.as_str())) {
        Some(arg) => bail!("unknown argument {arg:?}; `cargo xtask help` lists them"),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn leading_separator_is_ignored() {
        for line in ["-- --no-open --port 0", "--no-open --port 0"] {
            assert_eq!(strip_separator(&words(line)), words("--no-open --port 0"));
        }
    }
}

//! Build and test commands of Raftwerk: `cargo xtask <command>`.
//!
//! Building and running needs only the pinned Rust toolchain and a C compiler. Every command exits
//! with status 0 on success and 1 on failure, and explains a failure in one line.

mod bench;
mod bundle;
mod changes;
mod chart;
mod compose;
mod deb;
mod figures;
mod files;
mod html;
mod image;
mod installed;
mod pack;
mod package;
mod page;
mod pictures;
mod play;
mod reorder;
mod sabotage;
mod server;
mod setup;
mod shrink;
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
Build and test commands of Raftwerk

  cargo xtask play [flags]     open the playground, then build and start a cluster on this machine;
                               `cargo xtask play --help` lists the flags
  cargo xtask test [--fast | --all | --soak | step...]
                               install what the checks need, and run them, or the named ones;
                               --fast runs only lints, unit tests and a few storms; --all also those
                               whose files have not changed; --soak the weekly ones
  cargo xtask judges [judge...] [--only raftwerk|etcd] [--cases PATTERN] [--program FILE]
                               run other people's suites and programs on Raftwerk and on etcd:
                               e2e, etcd-client, etcd3gw, patroni, juicefs, traefik
  cargo xtask ui [--dev | --into DIR]
                               build the small page into dist/, or into DIR; --dev builds the quick
                               page, which is bigger, into target/quick-page
  cargo xtask site [address]   build target/site, the page for any web server, without a cluster;
                               with the address of the site, shared links get a preview picture
  cargo xtask pictures         film the page for the README, and take the preview picture of links
  cargo xtask size [--json] [--check]
                               print the size of the page; --check fails above the budget
  cargo xtask bench NAME [--quick] [--json] [--program FILE]
                               measure, and write docs/measurements.md unless --quick; --program
                               names a server that is built already. NAME is one of:
                                 core     the core beside other Raft crates, and the simulator
                                 server   the server beside etcd 3.5 or newer
                                 rude     a polite client beside rude ones, in etcd and in Raftwerk
                                 ranges   up to 64 ranges on three and five nodes
                                 size     a node with ten million keys; needs 13 GiB of memory and of disk
                                 watched  the writes of a cluster that a page watches
                                 page     Live under load: the age of its picture, its idle time
  cargo xtask image [tag]      build a Docker image of the server, named `raftwerk` by default;
                               --program builds only the static program that goes into it
  cargo xtask compose [--program FILE]
                               split, grow, back up, break, recover and merge a cluster in Docker
                               Compose while a client writes; --program names a server that is built
  cargo xtask package          build target/package/raftwerk-VERSION-ARCH-linux.tar.gz, a server
                               that runs on every Linux
  cargo xtask deb [program]    build a Debian package in target/package, of that server or this program
  cargo xtask figures [--json] repeat the paper's experiment; writes lab/FIGURES.md
";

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
    let rest = arguments(rest);
    if rest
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
    match command.as_str() {
        "play" => play::run(&workspace, rest),
        "test" => test::run(&workspace, rest),
        "judges" => steps::judges::run(&workspace, rest),
        "bench" => bench::run(&workspace, rest),
        "figures" => figures::run(&workspace, rest),
        "image" => match rest {
            [] => image::run(&workspace, image::TAG),
            [flag] if flag == "--program" => {
                println!("{}", image::program(&workspace)?.display());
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
        "package" => {
            only(rest, &[])?;
            println!("{}", package::run(&workspace)?.display());
            Ok(())
        }
        "deb" => {
            let program = match rest {
                [] => image::program(&workspace)?,
                [program] if !program.starts_with('-') => program.into(),
                _ => bail!("`cargo xtask deb` takes at most the path of a program"),
            };
            println!("{}", deb::run(&workspace, &program)?.display());
            Ok(())
        }
        "ui" => match rest {
            [] => ui::run(&workspace, ui::Profile::Small),
            [flag] if flag == "--dev" => ui::run(&workspace, ui::Profile::Quick),
            [flag, dist] if flag == "--into" => {
                workspace.dist = dist.into();
                ui::run(&workspace, ui::Profile::Small)
            }
            _ => bail!("`cargo xtask ui` takes --dev or --into DIR"),
        },
        "pictures" => {
            only(rest, &[])?;
            pictures::run(&workspace)
        }
        "site" => {
            let address = match rest {
                [] => None,
                [address] => Some(address.as_str()),
                _ => bail!("`cargo xtask site` takes at most the address of the site"),
            };
            println!("{}", site::run(&workspace, address)?.display());
            Ok(())
        }
        "size" => {
            only(rest, &["--json", "--check"])?;
            size::run(&workspace, has(rest, "--json"), has(rest, "--check"))
        }
        other => bail!("unknown command {other:?}; `cargo xtask help` lists them"),
    }
}

/// Cargo's own commands need `--` before the arguments of a program, so people write it here, too.
fn arguments(rest: &[String]) -> &[String] {
    match rest {
        [first, rest @ ..] if first == "--" => rest,
        rest => rest,
    }
}

/// Whether the flag is among the arguments.
fn has(args: &[String], flag: &str) -> bool {
    args.iter().any(|arg| arg == flag)
}

/// Rejects arguments that the command does not know.
fn only(args: &[String], known: &[&str]) -> Result<()> {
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
    fn dashes_before_the_arguments_are_no_argument() {
        for line in ["-- --no-open --port 0", "--no-open --port 0"] {
            assert_eq!(arguments(&words(line)), words("--no-open --port 0"));
        }
    }

    /// It must not build anything, because `play` becomes the server.
    #[test]
    fn help_needs_no_build() {
        for line in ["play --help", "play -- -h", "help", "test --help"] {
            run(&words(line)).unwrap();
        }
    }
}

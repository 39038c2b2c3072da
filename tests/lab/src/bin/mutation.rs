//! Mutation testing. See [`raftwerk_lab::cli::mutation`].

fn main() -> std::process::ExitCode {
    raftwerk_lab::cli::mutation::main()
}

//! The simulator. See [`raftwerk_lab::cli::sim`].

fn main() -> std::process::ExitCode {
    raftwerk_lab::cli::sim::main()
}

//! The former name of the `sim` binary.

fn main() -> std::process::ExitCode {
    raftwerk_lab::cli::sim::main()
}

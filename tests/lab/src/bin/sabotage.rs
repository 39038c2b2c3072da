//! The former name of the `mutation` binary.

fn main() -> std::process::ExitCode {
    raftwerk_lab::cli::mutation::main()
}

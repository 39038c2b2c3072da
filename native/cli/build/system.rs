//! Fails the build early on an unsupported operating system.

/// Named `main` because a test also compiles this file as a standalone binary.
pub fn main() {
    if std::env::var_os("CARGO_CFG_UNIX").is_none() {
        // Otherwise the compiler would report every use of a signal or a file mode.
        println!(
            "cargo::error=the server runs on Linux and macOS. On Windows, build it in WSL (`wsl \
             --install`). The playground and the lessons need no server: `cargo xtask play`"
        );
        std::process::exit(1);
    }
}

//! Checks the target system and records the version.

mod system;
mod version;

fn main() {
    system::main();
    version::main();
}

//! Checks the target system, records the version and provides the web UI.

mod page;
mod system;
mod version;

fn main() {
    system::main();
    version::main();
    page::main();
}

//! Checks the system, and makes the page.

mod page;
mod system;

fn main() {
    system::main();
    page::main();
}

//! Warns of variables of the environment that look like settings, but that no command reads.
//!
//! They are not refused, since the environment is shared with other programs.

use super::{config, output};
use raftwerk_api::login::supervisor;

const PREFIX: &str = "RAFTWERK_";

/// What follows the prefix in the variables of clients, and in those that `lock` sets.
#[rustfmt::skip]
const OF_CLIENTS: [&str; 7] = ["ENDPOINT", "USER", "CACERT", "CERT", "CERT_KEY", "LOCK_KEY", "LOCK_REVISION"];

/// The same for the build and the tests, which start this program.
#[rustfmt::skip]
const OF_THE_BUILD: [&str; 11] = ["AXE", "BASELINE", "BIN", "BLESS", "DIST", "NO_PAGE", "PAGE", "RELEASED", "SCHEMATHESIS", "TEST_INSIDE", "VERSION"];

/// Prints the warnings.
pub fn warn(is_node: bool) {
    for (name, _) in std::env::vars_os() {
        let name = name.to_string_lossy();
        let is_unknown = name
            .strip_prefix(PREFIX)
            .is_some_and(|rest| !is_known(&name, rest));
        if is_unknown && !is_from_kubernetes(&name) {
            let list = if is_node { "help node" } else { "help get" };
            output::warn(&format!(
                "the variable {name} is unknown and has no effect; see `raftwerk {list}`"
            ));
        }
    }
}

/// The variable that sets the flag of a node with this id.
pub fn of_flag(id: &str) -> String {
    format!("{PREFIX}{}", id.to_uppercase())
}

/// Kubernetes gives each pod variables for the services beside it, such as `RAFTWERK_PORT_7878_TCP`.
pub fn is_from_kubernetes(name: &str) -> bool {
    let names_a_service = |word| ["PORT", "SERVICE"].contains(&word);
    std::env::var_os("KUBERNETES_SERVICE_HOST").is_some() && name.split('_').any(names_a_service)
}

fn is_known(name: &str, rest: &str) -> bool {
    let sets = |flag: &clap::Arg| of_flag(flag.get_id().as_str()) == name;
    OF_CLIENTS.contains(&rest)
        || OF_THE_BUILD.contains(&rest)
        || name == supervisor::VARIABLE
        || config::flags().iter().any(sets)
}

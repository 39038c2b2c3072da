//! Warns about unknown `RAFTWERK_` environment variables.
//!
//! They are not errors, because the environment is shared with other programs.

use crate::base::output;
use crate::node::config;
use crate::node::restart::CRASHED_VARIABLE;
use raftwerk_api::auth::login::supervisor;

const PREFIX: &str = "RAFTWERK_";

/// Variables that client commands read or that `lock` sets, without the prefix.
#[rustfmt::skip]
const CLIENT_VARIABLES: [&str; 8] = ["ENDPOINT", "USER", "PASSWORD_FILE", "CACERT", "CERT", "CERT_KEY", "LOCK_KEY", "LOCK_REVISION"];

/// Variables that the build and the tests use, without the prefix.
#[rustfmt::skip]
const BUILD_VARIABLES: [&str; 13] = ["AXE", "BASELINE", "BIN", "BLESS", "DIST", "NO_PAGE", "PAGE", "RELEASED", "SCHEMATHESIS", "SEED", "TEST_INSIDE", "TEST_SPEEDUP", "VERSION"];

/// Warns about each `RAFTWERK_` variable that is unknown. `is_node` selects the help page that
/// the warning refers to.
pub fn warn_about_unknown(is_node: bool) {
    for (name, _) in std::env::vars_os() {
        let name = name.to_string_lossy();
        let is_unknown = name
            .strip_prefix(PREFIX)
            .is_some_and(|name_without_prefix| !is_known(&name, name_without_prefix));
        if is_unknown && !is_from_kubernetes(&name) {
            let list = if is_node { "help node" } else { "help get" };
            output::warn(&format!(
                "the variable {name} is unknown and has no effect; see `raftwerk {list}`"
            ));
        }
    }
}

/// The environment variable for the node flag with this clap ID.
pub fn of_flag(id: &str) -> String {
    format!("{PREFIX}{}", id.to_uppercase())
}

/// Kubernetes injects variables for each service in the namespace, such as
/// `RAFTWERK_PORT_7878_TCP`.
pub fn is_from_kubernetes(name: &str) -> bool {
    let names_a_service = |word| ["PORT", "SERVICE"].contains(&word);
    std::env::var_os("KUBERNETES_SERVICE_HOST").is_some() && name.split('_').any(names_a_service)
}

fn is_known(name: &str, name_without_prefix: &str) -> bool {
    let is_variable_of = |flag: &clap::Arg| of_flag(flag.get_id().as_str()) == name;
    CLIENT_VARIABLES.contains(&name_without_prefix)
        || BUILD_VARIABLES.contains(&name_without_prefix)
        || name == supervisor::VARIABLE
        || name == CRASHED_VARIABLE
        || [config::piped::TOML.variable, config::piped::YAML.variable].contains(&name)
        || config::flags().iter().any(is_variable_of)
}

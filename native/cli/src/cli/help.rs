//! Groups the subcommands and flags in `--help`.

use clap::{Arg, Command};

/// A heading, and the names under it.
type Group = (&'static str, &'static str);

#[rustfmt::skip]
const COMMANDS: [Group; 7] = [
    ("RUN A CLUSTER", "play node config"),
    ("KEYS", "put get del list txn watch export import"),
    ("COORDINATION", "lease lock elect register"),
    ("MONITORING", "status top health alarm record"),
    ("ADMINISTRATION", "member transfer range drain access compact"),
    ("BACKUP AND RECOVERY", "backup restore inspect recover"),
    (OTHER, ""),
];

/// The heading for all remaining subcommands.
const OTHER: &str = "TOOLS";

#[rustfmt::skip]
const CLIENT_FLAGS: [Group; 1] = [("Client options", "endpoint timeout user password-file range json cacert cert key")];

#[rustfmt::skip]
const NODE_FLAGS: [Group; 5] = [
    ("Cluster", "id cluster initial-cluster bootstrap-members expect leave zone preemptible ranges autopilot autopilot-stable-ms autopilot-dead-ms"),
    ("Timeouts", "heartbeat-ms election-ms-min election-ms-max lease-reads clock-drift-ppm"),
    ("Storage", "snapshot-entries snapshot-bytes snapshot-keep disk-reserve quota-bytes memory-bytes history-seconds \
                 history-bytes backup-dir backup-interval backup-keep"),
    ("TLS", "tls-dir tls-cert tls-key client-ca require-client-cert client-crl peer-cert peer-key peer-ca require-peer-cert \
             tls-migration cipher-suites tls-min-version tls-max-version"),
    ("etcd API", "etcd-listen etcd-advertise etcd-range etcd-version name max-concurrent-streams max-request-bytes \
                  max-txn-ops watch-progress-notify-interval"),
];

/// The flags in `node -h`, in order, each with a summary that fits on one line.
#[rustfmt::skip]
const COMMON_NODE_FLAGS: [(&str, &str); 7] = [
    ("data", "Data directory. Created if missing"),
    ("bootstrap", "Create a cluster. Use it on one node only"),
    ("listen", "Listen address"),
    ("join", "Join a running cluster through these nodes"),
    ("advertise", "URL that peers use to reach this node"),
    ("keep-size", "Keep members that are down, as on permanent hosts"),
    ("config", "TOML configuration file"),
];

/// Adds the headings. clap has none for subcommands, so their list is part of the template.
pub fn with_headings(program: Command) -> Command {
    let sections = COMMANDS.map(|(heading, _)| {
        let members = program.get_subcommands().filter(|command| {
            heading_of(&COMMANDS, command.get_name()).unwrap_or(OTHER) == heading
        });
        let lines = members.map(|command| {
            let about = command.get_about().cloned().unwrap_or_default();
            format!("  {:<12}{about}\n", command.get_name())
        });
        format!("  {heading}\n{}", String::from_iter(lines))
    });
    // Even blank lines are indented, because tools read the indented block after `Commands:`.
    let commands = sections.join("  \n");
    with_flag_headings(program).help_template(format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\nCommands:\n{commands}  \
         help        Print help for a subcommand\n\nOptions:\n{{options}}{{after-help}}"
    ))
}

fn with_flag_headings(command: Command) -> Command {
    let has = |name| {
        command
            .get_arguments()
            .any(|flag| flag.get_long() == Some(name))
    };
    let groups: &[Group] = match (has("endpoint"), has("initial-cluster")) {
        (true, _) => &CLIENT_FLAGS,
        (_, true) => &NODE_FLAGS,
        _ => &[],
    };
    let is_node = has("initial-cluster");
    command
        .mut_args(|flag| if is_node { with_summary(flag) } else { flag })
        .mut_args(
            |flag| match flag.get_long().and_then(|name| heading_of(groups, name)) {
                Some(heading) => flag.help_heading(heading),
                None => flag,
            },
        )
        .mut_subcommands(with_flag_headings)
}

/// Lists a common node flag first and summarizes it in `-h`. Only `--help` has the others.
fn with_summary(flag: Arg) -> Arg {
    let common = COMMON_NODE_FLAGS
        .iter()
        .position(|(name, _)| flag.get_long() == Some(name));
    let Some(order) = common else {
        let order = COMMON_NODE_FLAGS.len() + flag.get_display_order();
        let is_setting = flag.get_long() != Some("json");
        return flag.display_order(order).hide_short_help(is_setting);
    };
    let full = flag.get_help().cloned().unwrap_or_default();
    flag.display_order(order)
        .long_help(full)
        .help(COMMON_NODE_FLAGS[order].1)
}

fn heading_of(groups: &[Group], name: &str) -> Option<&'static str> {
    let group = groups
        .iter()
        .find(|(_, names)| names.split(' ').any(|candidate| candidate == name));
    group.map(|(heading, _)| *heading)
}

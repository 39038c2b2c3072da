//! Groups the subcommands and flags in `--help`.

use clap::Command;

/// A heading, and the names under it.
type Group = (&'static str, &'static str);

#[rustfmt::skip]
const COMMANDS: [Group; 7] = [
    ("RUN A CLUSTER", "play check node config"),
    ("KEYS", "put get del list txn watch export import"),
    ("COORDINATION", "lease lock elect register"),
    ("MONITORING", "status health alarm record"),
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
    ("Cluster", "bootstrap cluster initial-cluster bootstrap-members join expect keep-size leave zone preemptible ranges autopilot autopilot-stable-ms autopilot-dead-ms"),
    ("Timeouts", "heartbeat-ms election-ms-min election-ms-max lease-reads clock-drift-ppm"),
    ("Storage", "snapshot-entries snapshot-bytes snapshot-keep disk-reserve quota-bytes memory-bytes history-seconds \
                 history-bytes backup-dir backup-interval backup-keep"),
    ("TLS", "tls-dir tls-cert tls-key client-ca require-client-cert client-crl peer-cert peer-key peer-ca require-peer-cert \
             tls-migration cipher-suites tls-min-version tls-max-version"),
    ("etcd API", "etcd-listen etcd-advertise etcd-range etcd-version name max-concurrent-streams max-request-bytes \
                  max-txn-ops watch-progress-notify-interval"),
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
    command
        .mut_args(
            |flag| match flag.get_long().and_then(|name| heading_of(groups, name)) {
                Some(heading) => flag.help_heading(heading),
                None => flag,
            },
        )
        .mut_subcommands(with_flag_headings)
}

fn heading_of(groups: &[Group], name: &str) -> Option<&'static str> {
    let group = groups
        .iter()
        .find(|(_, names)| names.split(' ').any(|candidate| candidate == name));
    group.map(|(heading, _)| *heading)
}

//! Renders the clap definition as Markdown.

use super::table;
use clap::{Arg, Command};

pub fn page() -> String {
    let mut program = raftwerk_native::cli::program();
    program.build();
    let options = |name| arguments(program.find_subcommand(name).unwrap());
    // `transfer` has one positional argument, and no options other than the shared ones.
    let client = options("transfer").split_off(1);
    let mut page = section(&program, &client);
    page += "## Client options\n\nThese apply to every subcommand that connects to a cluster.\n\n";
    page += &table(["Argument", "Description"], client.iter().cloned());
    for command in subcommands(&program) {
        page += &format!("## {}\n\n", name(command));
        page += &match command.get_name() {
            "config" => format!(
                "{}. Accepts `--json` and the options of [`raftwerk node`](#raftwerk-node).\n\n",
                command.get_about().unwrap()
            ),
            _ => section(command, &client),
        };
        for nested in subcommands(command) {
            page += &format!("### {}\n\n{}", name(nested), section(nested, &client));
        }
    }
    page
}

fn name(command: &Command) -> &str {
    command.get_bin_name().unwrap()
}

fn subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    command
        .get_subcommands()
        .filter(|nested| nested.get_name() != "help")
}

fn section(command: &Command, client: &[[String; 2]]) -> String {
    let about = command
        .get_long_about()
        .or(command.get_about())
        .unwrap()
        .to_string();
    let usage = command.clone().render_usage();
    let mut text = format!(
        "{}.\n\n```text\n{usage}\n```\n\n",
        about.trim_end_matches('.')
    );
    let links = subcommands(command).map(|nested| {
        let link = format!(
            "[`{}`](#{})",
            nested.get_name(),
            name(nested).replace(' ', "-")
        );
        [link, nested.get_about().unwrap().to_string()]
    });
    text += &table(["Subcommand", "Description"], links);
    let mut rows = arguments(command);
    if rows.contains(&client[0]) {
        rows.retain(|row| !client.contains(row));
        text += "Accepts the [client options](#client-options).\n\n";
    }
    text += &table(["Argument", "Description"], rows.into_iter());
    text.extend(
        command
            .get_after_help()
            .map(|notes| format!("```text\n{notes}\n```\n\n")),
    );
    text
}

fn arguments(command: &Command) -> Vec<[String; 2]> {
    let is_listed = |arg: &&Arg| !arg.is_hide_set() && arg.get_id() != "help";
    command.get_arguments().filter(is_listed).map(row).collect()
}

fn row(arg: &Arg) -> [String; 2] {
    let mut help = arg.get_help().expect("every argument has help").to_string();
    if arg.get_action().takes_values() {
        let values = arg.get_possible_values();
        let names = Vec::from_iter(values.iter().map(|value| value.get_name()));
        if !names.is_empty() {
            help += &format!(" [values: {}]", names.join(", "));
        }
        let defaults = arg
            .get_default_values()
            .iter()
            .filter(|value| !value.is_empty());
        help.extend(defaults.map(|value| format!(" [default: {}]", value.display())));
    }
    help.extend(
        arg.get_env()
            .map(|name| format!(" [env: {}]", name.display())),
    );
    [format!("`{arg}`"), help]
}

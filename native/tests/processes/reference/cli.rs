//! Renders the clap definition as Markdown.

use super::table;
use clap::{Arg, Command};
use std::collections::BTreeSet;

const CLIENT: &str = "Client options";

pub fn page() -> String {
    let mut program = raftwerk_cli::cli::command_definition();
    program.build();
    let options = |name| arguments(program.find_subcommand(name).unwrap(), Some(CLIENT));
    let client = options("get");
    let mut page = section(&program);
    page += "## Client options\n\nThese apply to every subcommand that connects to a cluster. `--range` is rejected where it has no effect.\n\n";
    page += &table(["Argument", "Description"], client.into_iter());
    for command in subcommands(&program) {
        page += &format!("## {}\n\n", name(command));
        page += &match command.get_name() {
            "config" => format!(
                "{}. Accepts `--json` and the options of [`raftwerk node`](#raftwerk-node).\n\n",
                command.get_about().unwrap()
            ),
            _ => section(command),
        };
        for nested in subcommands(command) {
            page += &format!("### {}\n\n{}", name(nested), section(nested));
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

fn section(command: &Command) -> String {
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
    for heading in BTreeSet::from_iter(command.get_arguments().map(Arg::get_help_heading)) {
        if heading == Some(CLIENT) {
            text += "Accepts the [client options](#client-options).\n\n";
            continue;
        }
        text.extend(heading.map(|heading| format!("### {heading}\n\n")));
        text += &table(
            ["Argument", "Description"],
            arguments(command, heading).into_iter(),
        );
    }
    text.extend(
        command
            .get_after_long_help()
            .or(command.get_after_help())
            .map(|notes| format!("```text\n{notes}\n```\n\n")),
    );
    text
}

fn arguments(command: &Command, heading: Option<&str>) -> Vec<[String; 2]> {
    let is_listed = |arg: &&Arg| {
        !arg.is_hide_set() && arg.get_id() != "help" && arg.get_help_heading() == heading
    };
    command.get_arguments().filter(is_listed).map(row).collect()
}

fn row(arg: &Arg) -> [String; 2] {
    let mut help = arg
        .get_long_help()
        .or(arg.get_help())
        .expect("every argument has help")
        .to_string();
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

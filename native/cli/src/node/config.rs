//! Merges node settings from the command line, the environment and a file, in that order of
//! precedence.
//!
//! Values from the environment and the file are appended to the command line, so every `node` flag
//! can be set in all three ways and one parser validates them. etcd settings (see `etcd`) have the
//! lowest precedence.

mod etcd;
mod file;
pub mod piped;
pub mod probe;

use crate::base::output::{Failure, Output, warn};
use crate::node::NodeCommand;
use crate::node::variables;
use anyhow::{Result, anyhow, bail};
use clap::error::{ContextKind, ContextValue};
use clap::parser::ValueSource;
use clap::{Arg, Args, Command};
use etcd::EtcdSettings;
use raftwerk_wire::peer_url::hide_login;
use serde_json::{Map, json};
use std::collections::BTreeMap;
use std::error::Error;
use std::ffi::{OsStr, OsString};
use std::path::Path;

pub const SHORT_HELP: &str = "\
Examples:
  raftwerk node --data n1 --bootstrap
  raftwerk node --data n2 --listen :7879 --join :7878
  raftwerk node --data n3 --listen :7880 --join :7878

--help lists all flags, including those for TLS, storage and etcd clients.";

pub const HELP: &str = "\
Examples:
  raftwerk node --data n1 --bootstrap
  raftwerk node --data n2 --listen :7879 --join :7878
  raftwerk node --data n3 --listen :7880 --join :7878
  raftwerk config --config raftwerk.toml

Every node flag can also be set as an environment variable, such as RAFTWERK_HEARTBEAT_MS=50, or in
the --config file:
  data = \"n1\"    # relative to the file
  heartbeat-ms = 50
  join = [\"host1:7878\", \"host2:7878\"]
  lease-reads = true

Flags override the environment, which overrides the file. `raftwerk config` shows the result.
Durations and sizes accept units, such as 5s or 2GB. A bare number uses the flag's own unit.

A node also accepts etcd's flags and YAML file (--config-file), and reads ETCD_ variables unless
--data is set. See docs/reference/etcd-flags.md.";

/// The flag that selects the config file.
const CONFIG: &str = "config";

/// Flags of `config`.
#[derive(Debug, Args)]
#[command(args = flags())]
pub struct ConfigFlags {
    /// Print JSON.
    #[arg(long)]
    pub json: bool,
}

/// The value and source of every node flag. Empty for other subcommands.
#[derive(Debug, Default)]
pub struct Settings {
    all: Vec<Setting>,
    /// The flags that the config file has set, each with its line number.
    lines: Vec<(String, usize)>,
    /// For each flag that is a translation, the etcd setting as the user has spelled it.
    etcd_origins: BTreeMap<String, String>,
    /// Warnings about ignored settings.
    pub warnings: Vec<String>,
}

#[derive(Debug)]
struct Setting {
    flag: Arg,
    /// The value in command-line syntax. A boolean flag is `true` or `false`.
    value: Option<OsString>,
    source: Source,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    Flag,
    Environment,
    File,
    Etcd,
    Default,
}

/// The documented flags of `node`, none of them required.
pub fn flags() -> Vec<Arg> {
    let node = NodeCommand::augment_args(Command::new("node"));
    let visible = node.get_arguments().filter(|flag| !flag.is_hide_set());
    visible.map(|flag| flag.clone().required(false)).collect()
}

fn is_flag(wanted: &str) -> bool {
    flags().iter().any(|flag| name(flag) == wanted)
}

fn name(flag: &Arg) -> &str {
    flag.get_long().unwrap_or_default()
}

/// Extracts the `[default: ...]` value from a flag's help text.
fn default_of(flag: &Arg) -> String {
    let help = flag.get_help().map_or_default(ToString::to_string);
    let named = help
        .split_once("[default: ")
        .and_then(|(_, rest)| rest.split_once(']'));
    named.map_or("-", |(default, _)| default).to_string()
}

impl Settings {
    /// Reads all sources if the subcommand is `node` or `config`, and removes etcd's flags from the
    /// arguments.
    ///
    /// # Errors
    /// The environment or the config file has an invalid value.
    pub fn read(program: Command, args: &mut Vec<OsString>) -> Result<Settings> {
        let is_node = args
            .get(1)
            .is_some_and(|subcommand| subcommand == "node" || subcommand == "config");
        // `play` starts its nodes with `--exit-with-parent`. They inherit its environment, whose
        // settings are meant for another node.
        if !is_node || args.iter().any(|word| word == "--exit-with-parent") {
            return Ok(Self::default());
        }
        let etcd = EtcdSettings::take_flags(args);
        // Ignore errors for now: another source may still supply a required flag.
        let matches = program.ignore_errors(true).try_get_matches_from(&*args);
        let matches = matches.unwrap_or_default();
        let Some((_, node_matches)) = matches.subcommand() else {
            return Ok(Self::default());
        };
        let mut settings = Settings::default();
        for flag in flags() {
            let id = flag.get_id().as_str();
            let value = node_matches
                .get_raw(id)
                .map(|raw| raw.collect::<Vec<_>>().join(",".as_ref()));
            let source = match node_matches.value_source(id) {
                Some(ValueSource::CommandLine) => Source::Flag,
                _ => Source::Default,
            };
            let variable = variables::of_flag(id);
            let mut setting = Setting {
                flag,
                value,
                source,
            };
            if let Some(value) = std::env::var_os(&variable).filter(|value| !value.is_empty()) {
                let offered = setting.set_if_unset(value, Source::Environment);
                offered.map_err(|err| anyhow!("{variable}: {err}"))?;
            }
            settings.all.push(setting);
        }
        if let Some(path) = settings.file().map(OsStr::to_os_string) {
            let read = file::read(Path::new(&path), &mut settings);
            read.map_err(|err| anyhow!("{}: {err}", path.display()))?;
        }
        etcd.apply(&mut settings)?;
        Ok(settings)
    }

    fn get(&self, wanted: &str) -> Option<&Setting> {
        self.all.iter().find(|entry| name(&entry.flag) == wanted)
    }

    fn get_mut(&mut self, wanted: &str) -> Option<&mut Setting> {
        self.all
            .iter_mut()
            .find(|entry| name(&entry.flag) == wanted)
    }

    /// The arguments to append to the command line for values from other sources.
    pub fn extra_args(&self) -> impl Iterator<Item = OsString> {
        let added = self
            .all
            .iter()
            .filter(|entry| !matches!(entry.source, Source::Flag | Source::Default));
        added.filter_map(Setting::to_arg)
    }

    /// Whether a flag's value is a translation of etcd's settings.
    pub fn is_from_etcd(&self, flag: &str) -> bool {
        self.get(flag)
            .is_some_and(|setting| setting.source == Source::Etcd)
    }

    fn file(&self) -> Option<&OsStr> {
        self.get(CONFIG)?.value.as_deref()
    }

    /// If a usage error names flags that the config file has set, adds their lines.
    pub fn locate(&self, mut error: clap::Error) -> clap::Error {
        let named = [ContextKind::InvalidArg, ContextKind::PriorArg]
            .map(|kind| error.get(kind).map_or_default(ToString::to_string));
        let flags = named
            .iter()
            .flat_map(|usage| usage.split([' ', ',']))
            .filter_map(|word| word.strip_prefix("--"));
        let tips = Vec::from_iter(flags.filter_map(|flag| {
            let (_, line) = self.lines.iter().find(|(name, _)| name == flag)?;
            Some(format!("{flag} is set in {}, line {line}", self.file()?.display()).into())
        }));
        if !tips.is_empty() {
            error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tips));
        }
        error
    }

    /// If a message names flags that are translations, adds the etcd settings that they come from.
    pub fn with_etcd_origins(&self, message: &str) -> String {
        let words = Vec::from_iter(message.split(|ch: char| ch != '-' && !ch.is_alphanumeric()));
        let mut text = message.to_string();
        for (flag, origin) in &self.etcd_origins {
            let flag = format!("--{flag}");
            if words.contains(&flag.as_str()) && flag != *origin {
                text += &format!("\n{flag} comes from {origin}");
            }
        }
        text
    }

    /// The `node` command line that has these settings. `--data` is required, so a placeholder stands
    /// in for it if it is unset: the node's own command line may supply it.
    pub fn node_args(&self) -> Vec<OsString> {
        let placeholder = (!self.has_data_flag()).then_some("--data=.");
        let start = ["raftwerk", "node"].into_iter().chain(placeholder);
        let flags = self.explicit().filter_map(Setting::to_arg);
        start.map(OsString::from).chain(flags).collect()
    }

    fn explicit(&self) -> impl Iterator<Item = &Setting> {
        let all = self.all.iter();
        all.filter(|entry| entry.source != Source::Default)
    }

    fn has_data_flag(&self) -> bool {
        self.explicit().any(|entry| name(&entry.flag) == "data")
    }

    /// Implements `config`: lists each value with its source. `node` is the result of parsing
    /// [`Settings::node_args`].
    ///
    /// # Errors
    /// A node would reject the settings.
    pub fn show(&self, node: Result<Box<NodeCommand>, clap::Error>) -> Result<Output, Failure> {
        let warnings = node
            .map_err(|err| self.locate(err).into())
            .and_then(|node| node.check(self.has_data_flag()))
            .map_err(|err| Failure::new("usage", self.with_etcd_origins(&err.to_string())))?;
        for warning in warnings {
            warn(&self.with_etcd_origins(&warning));
        }
        let mut all = Map::new();
        let mut lines = Vec::new();
        let lengths = self.all.iter().map(|entry| name(&entry.flag).len());
        let width = lengths.max().unwrap_or_default();
        for Setting {
            flag,
            value,
            source,
        } in &self.all
        {
            let source = match source {
                Source::Flag => "flag",
                Source::Environment => "environment",
                Source::File => "file",
                Source::Etcd => "etcd",
                Source::Default => "default",
            };
            let name = name(flag);
            let value = value.as_ref().map(|text| text.to_string_lossy());
            all.insert(name.into(), json!({"value": value, "source": source}));
            lines.push(format!(
                "{name:width$}  {source:13}{}",
                value.as_deref().unwrap_or(&default_of(flag))
            ));
        }
        Ok(Output::line(all.into(), lines.join("\n")))
    }
}

impl Setting {
    /// Sets the value unless a higher-precedence source already has. It is validated here so that
    /// the error can name its source.
    fn set_if_unset(&mut self, value: OsString, source: Source) -> Result<()> {
        if self.source != Source::Default {
            return Ok(());
        }
        // A flag with an optional value can be switched on or off with `true` or `false`, which
        // the flag's own parser would reject.
        if self.toggles_optional_flag(&value) {
            self.value = Some(value);
            self.source = source;
            return Ok(());
        }
        // Run the flag's own parser on the value, through a command with one positional argument.
        let validator = Arg::new("value")
            .value_parser(self.flag.get_value_parser().clone())
            .ignore_case(self.flag.is_ignore_case_set())
            .value_delimiter(self.flag.get_value_delimiter());
        // The first argument is the program name, and `--` lets the value begin with a dash.
        let args = ["".into(), "--".into(), value.clone()];
        if let Err(error) = Command::new("").arg(validator).try_get_matches_from(args) {
            let message = match error.source() {
                _ if self.is_switch() => "expected true or false".to_string(),
                Some(message) => message.to_string(),
                None => match error.get(ContextKind::ValidValue) {
                    Some(values) => format!("expected one of {values}"),
                    None => error.kind().to_string(),
                },
            };
            let value = hide_login(&value.to_string_lossy());
            bail!("{value:?} is not valid for {}: {message}", name(&self.flag));
        }
        self.value = Some(value);
        self.source = source;
        Ok(())
    }

    fn is_switch(&self) -> bool {
        !self.flag.get_action().takes_values()
    }

    /// Whether `value` is `true` or `false` and the flag's value is optional. For example,
    /// `etcd-listen = true` means a bare `--etcd-listen`, and `false` omits the flag.
    fn toggles_optional_flag(&self, value: &OsStr) -> bool {
        let is_optional = self
            .flag
            .get_num_args()
            .is_some_and(|count| count.min_values() == 0);
        is_optional && (value == "true" || value == "false")
    }

    /// Formats the setting as a command-line argument.
    fn to_arg(&self) -> Option<OsString> {
        let value = self.value.as_deref()?;
        let flag = OsString::from(format!("--{}", name(&self.flag)));
        if self.is_switch() || self.toggles_optional_flag(value) {
            return (value == "true").then_some(flag);
        }
        Some([&flag, value].join("=".as_ref()))
    }
}

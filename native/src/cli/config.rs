//! The flags of a node from three sources: the command line before the environment before a file.
//!
//! Values of the other two sources are appended to the command line. So every flag of `node` can be
//! set in all three ways, and one parser checks them. The settings of etcd come last (`etcd`).

mod etcd;
mod file;

use super::node::NodeCommand;
use super::output::{Failure, Output, warn};
use super::{Verb, variables};
use clap::parser::ValueSource;
use clap::{Arg, Args, Command};
use etcd::EtcdSettings;
use serde_json::{Map, json};
use std::error::Error;
use std::ffi::{OsStr, OsString};
use std::path::Path;

pub const HELP: &str = "\
Examples:
  raftwerk node --data n1 --id 1 --cluster c0ffee --listen :7001 --initial-cluster 1=:7001
  raftwerk node --data n2 --listen :7002 --join 127.0.0.1:7001
  raftwerk config --config raftwerk.toml

Every node flag can also be set as an environment variable, such as RAFTWERK_HEARTBEAT_MS=50, or in
the --config file:
  data = \"n1\"    # relative to the file
  heartbeat-ms = 50
  join = [\"host1:7001\", \"host2:7001\"]
  lease-reads = true

Flags override the environment, which overrides the file. `raftwerk config` shows the result.
Durations and sizes accept units, such as 5s or 2GB. A bare number uses the flag's own unit.

A node also accepts etcd's flags and YAML file (--config-file), and reads ETCD_ variables unless
--data is set. See docs/reference/etcd-flags.md.";

/// The name of the flag that names the file.
const CONFIG: &str = "config";

/// Flags of `config`.
#[derive(Debug, Args)]
#[command(args = flags())]
pub struct ConfigFlags {
    /// Print JSON.
    #[arg(long)]
    pub json: bool,
}

/// The values of all flags of a node. It is empty for other commands.
#[derive(Debug, Default)]
pub struct Settings {
    all: Vec<Setting>,
    /// About settings that have no effect.
    pub warnings: Vec<String>,
}

#[derive(Debug)]
struct Setting {
    flag: Arg,
    /// As on the command line; a switch is `true` or `false`.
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
    let shown = node.get_arguments().filter(|flag| !flag.is_hide_set());
    shown.map(|flag| flag.clone().required(false)).collect()
}

fn is_flag(wanted: &str) -> bool {
    flags().iter().any(|flag| name(flag) == wanted)
}

fn name(flag: &Arg) -> &str {
    flag.get_long().unwrap_or_default()
}

/// The default that the help of a flag names.
fn default_of(flag: &Arg) -> String {
    let help = flag.get_help().map(ToString::to_string).unwrap_or_default();
    let named = help
        .split_once("[default: ")
        .and_then(|(_, rest)| rest.split_once(']'));
    named.map_or("-", |(default, _)| default).to_string()
}

impl Settings {
    /// Reads all sources, if these words run `node` or `config`. Takes the flags of etcd out of them.
    ///
    /// # Errors
    /// A value of the environment or of the file is wrong.
    pub fn read(program: Command, words: &mut Vec<OsString>) -> Result<Settings, String> {
        let is_node = words
            .get(1)
            .is_some_and(|verb| verb == "node" || verb == "config");
        // The nodes of `play` must not take over what is meant for another node.
        if !is_node || words.iter().any(|word| word == "--exit-with-parent") {
            return Ok(Self::default());
        }
        let etcd = EtcdSettings::take_flags(words);
        // A flag that is missing may still come from another source.
        let matches = program.ignore_errors(true).try_get_matches_from(&*words);
        let matches = matches.unwrap_or_default();
        let Some((_, given)) = matches.subcommand() else {
            return Ok(Self::default());
        };
        let mut settings = Settings::default();
        for flag in flags() {
            let id = flag.get_id().as_str();
            let value = given
                .get_raw(id)
                .map(|raw| raw.collect::<Vec<_>>().join(",".as_ref()));
            let source = match given.value_source(id) {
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
                let offered = setting.offer(value, Source::Environment);
                offered.map_err(|why| format!("{variable}: {why}"))?;
            }
            settings.all.push(setting);
        }
        if let Some(path) = settings.find(CONFIG).and_then(|file| file.value.clone()) {
            let read = file::read(Path::new(&path), &mut settings);
            read.map_err(|why| format!("{}: {why}", path.display()))?;
        }
        etcd.apply(&mut settings)?;
        Ok(settings)
    }

    fn get(&self, wanted: &str) -> Option<&Setting> {
        self.all.iter().find(|one| name(&one.flag) == wanted)
    }

    fn find(&mut self, wanted: &str) -> Option<&mut Setting> {
        self.all.iter_mut().find(|one| name(&one.flag) == wanted)
    }

    /// What the other sources add to the command line.
    pub fn words(&self) -> impl Iterator<Item = OsString> {
        let added = self
            .all
            .iter()
            .filter(|one| !matches!(one.source, Source::Flag | Source::Default));
        added.filter_map(Setting::word)
    }

    /// The errors and the warnings that `node` would have. What is missing may still be added.
    fn check(&self) -> Result<Vec<String>, String> {
        let given = self.all.iter().filter(|one| one.source != Source::Default);
        let lacks_data = !given.clone().any(|one| name(&one.flag) == "data");
        let start = ["raftwerk", "node"].into_iter();
        let start = start
            .chain(lacks_data.then_some("--data=."))
            .map(OsString::from);
        match super::parse(start.chain(given.filter_map(Setting::word))) {
            Ok(Verb::Node(flags)) => flags.check(!lacks_data),
            Ok(_) => Ok(Vec::new()),
            Err(why) => Err(why.to_string()),
        }
    }

    /// `config`: each value with its source.
    ///
    /// # Errors
    /// A node would refuse one of them.
    pub fn show(&self) -> Result<Output, Failure> {
        let warnings = self.check().map_err(|why| Failure::new("usage", why))?;
        warnings.iter().for_each(|warning| warn(warning));
        let (mut all, mut lines) = (Map::new(), Vec::new());
        let lengths = self.all.iter().map(|one| name(&one.flag).len());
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
            let (name, value) = (
                name(flag),
                value.as_ref().map(|text| text.to_string_lossy()),
            );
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
    /// Takes a value, unless an earlier source has set one. It is checked here, where the error can
    /// still name its source.
    fn offer(&mut self, value: OsString, source: Source) -> Result<(), String> {
        if self.source != Source::Default {
            return Ok(());
        }
        if self.is_bare(&value) {
            (self.value, self.source) = (Some(value), source);
            return Ok(());
        }
        let alone = Arg::new("value")
            .value_parser(self.flag.get_value_parser().clone())
            .value_delimiter(self.flag.get_value_delimiter());
        let words = ["".into(), "--".into(), value.clone()];
        if let Err(error) = Command::new("").arg(alone).try_get_matches_from(words) {
            let why = match error.source() {
                _ if self.is_switch() => "expected true or false".to_string(),
                Some(why) => why.to_string(),
                None => error.kind().to_string(),
            };
            return Err(format!(
                "{value:?} is not valid for {}: {why}",
                name(&self.flag)
            ));
        }
        (self.value, self.source) = (Some(value), source);
        Ok(())
    }

    fn is_switch(&self) -> bool {
        !self.flag.get_action().takes_values()
    }

    /// Whether this value switches a flag on or off whose own value may be left out.
    fn is_bare(&self, value: &OsStr) -> bool {
        let is_optional = self
            .flag
            .get_num_args()
            .is_some_and(|count| count.min_values() == 0);
        is_optional && (value == "true" || value == "false")
    }

    fn word(&self) -> Option<OsString> {
        let value = self.value.as_deref()?;
        let flag = OsString::from(format!("--{}", name(&self.flag)));
        if self.is_switch() || self.is_bare(value) {
            return (value == "true").then_some(flag);
        }
        Some([&flag, value].join("=".as_ref()))
    }
}

//! The flags, variables and YAML file of etcd, as a further source of a node's flags.
//!
//! Guarantee: each setting is translated, asks for what a node does anyway, gets a warning, or is
//! refused. `table` says which.

mod members;
mod table;
mod urls;
mod yaml;

use super::{Settings, Source, file, is_flag};
use crate::cli::variables::is_from_kubernetes;
use raftwerk_disk::identity::{Identity, read_small};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use table::{Meaning, meaning};

/// The settings of etcd that a node was given, by the names in `table`.
#[derive(Debug, Default)]
pub struct EtcdSettings(BTreeMap<String, Given>);

#[derive(Debug)]
struct Given {
    value: String,
    /// How it was written, for messages.
    written: String,
}

/// The name of a flag in `table`.
fn plain(name: &str) -> &str {
    name.strip_prefix("experimental-").unwrap_or(name)
}

/// Go accepts `-flag` as well as `--flag`.
fn with_two_dashes(word: OsString) -> OsString {
    let flag = word
        .to_str()
        .and_then(|word| word.strip_prefix('-'))
        .unwrap_or_default();
    let name = flag.split_once('=').map_or(flag, |(name, _)| name);
    match meaning(plain(name)) {
        Some(_) => format!("--{flag}").into(),
        None => word,
    }
}

/// Normalizes the spellings that Go accepts for a boolean.
fn boolean(value: &str) -> &str {
    match value.to_ascii_lowercase().as_str() {
        "1" | "t" | "true" => "true",
        "0" | "f" | "false" => "false",
        _ => value,
    }
}

impl EtcdSettings {
    /// Takes etcd's flags out of the command line of a node. Those that are also ours stay.
    pub fn take_flags(words: &mut Vec<OsString>) -> EtcdSettings {
        let mut taken = EtcdSettings::default();
        let has_data_dir = words.iter().any(|word| {
            word.to_string_lossy()
                .trim_start_matches('-')
                .starts_with("data-dir")
        });
        let mut rest = std::mem::take(words)
            .into_iter()
            .map(with_two_dashes)
            .peekable();
        while let Some(word) = rest.next() {
            let flag = word.to_str().and_then(|word| word.strip_prefix("--"));
            let flag = flag.unwrap_or_default();
            // A node has no arguments besides its flags, so a word that is not a flag is a value.
            let next = rest.peek().and_then(|next| next.to_str());
            let is_value = |word: &str| !word.starts_with('-') || word.parse::<i64>().is_ok();
            let next = next.filter(|next| is_value(next) && !flag.contains('='));
            let (name, value) = flag
                .split_once('=')
                .unwrap_or((flag, next.unwrap_or("true")));
            let is_etcds = match name {
                "initial-cluster" => !value.split(',').any(|one| crate::cli::member(one).is_ok()),
                "listen-metrics-urls" => value.is_empty() || has_data_dir,
                "cipher-suites" | "tls-min-version" | "tls-max-version" => value.is_empty(),
                _ => meaning(plain(name)).is_some() && !is_flag(name),
            };
            if !is_etcds {
                words.push(word);
                continue;
            }
            // As in etcd, the last one counts.
            taken.0.remove(plain(name));
            taken.add(name, value, format!("--{name}"));
            if next.is_some() {
                rest.next();
            }
        }
        taken
    }

    /// Adds the variables and the file, and sets those flags of the node that have no value yet.
    ///
    /// # Errors
    /// Every setting that is refused, with what to use instead.
    pub fn apply(mut self, settings: &mut Settings) -> Result<(), String> {
        let has_own_data = settings.is_set("data");
        self.read_variables(has_own_data, &mut settings.warnings);
        if let Some(path) = self.value("config-file").map(str::to_string) {
            self.drop_for_file(&mut settings.warnings);
            self.read_file(&path)
                .map_err(|why| format!("{path}: {why}"))?;
        }
        if self.value("auto-compaction-mode") == Some("revision") {
            self.0.remove("auto-compaction-retention");
        }
        if let Some(mut urls) = self.0.remove("listen-client-http-urls") {
            let grpc = self.value("listen-client-urls").unwrap_or("localhost:2379");
            urls.value = format!("{grpc},{}", urls.value);
            self.0.insert("listen-client-urls".to_string(), urls);
        }
        let refused = self.0.iter().filter_map(|(name, given)| {
            let why = given.translate(name, settings).err()?;
            Some(format!("{}: {why}", given.written))
        });
        let refused: Vec<String> = refused.collect();
        if !refused.is_empty() {
            return Err(refused.join("\n"));
        }
        let replaces_etcd = !has_own_data && !self.0.is_empty();
        if replaces_etcd {
            settings.offer("listen", "localhost:2380")?;
            settings.offer("etcd-listen", "localhost:2379")?;
        }
        self.place(settings, replaces_etcd)
    }

    /// Takes a value, unless an earlier source has set one.
    fn add(&mut self, name: &str, value: &str, written: String) {
        if !value.is_empty() {
            let value = value.to_string();
            self.0
                .entry(plain(name).to_string())
                .or_insert(Given { value, written });
        }
    }

    fn value(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|given| given.value.as_str())
    }

    /// A node with `--data` may share its environment with an etcd, and must not take its ports.
    fn read_variables(&mut self, has_own_data: bool, warnings: &mut Vec<String>) {
        for (variable, value) in std::env::vars_os() {
            let variable = variable.to_string_lossy();
            let Some(name) = variable.strip_prefix("ETCD_") else {
                continue;
            };
            let (name, written) = (
                name.to_lowercase().replace('_', "-"),
                format!("the variable {variable}"),
            );
            match meaning(plain(&name)) {
                None if is_from_kubernetes(&variable) => {}
                None => warnings.push(format!("{written} is unknown and has no effect")),
                Some(meaning) if has_own_data => warnings.push(format!(
                    "{written} is ignored because --data is set. In Raftwerk: {meaning}"
                )),
                Some(_) => self.add(&name, &value.to_string_lossy(), written),
            }
        }
    }

    /// As in etcd: a stale variable must not open a port that the file keeps closed.
    fn drop_for_file(&mut self, warnings: &mut Vec<String>) {
        self.0.retain(|name, given| {
            let names_file = name == "config-file";
            if !names_file {
                warnings.push(given.overridden_by("config-file"));
            }
            names_file
        });
    }

    fn read_file(&mut self, path: &str) -> Result<(), String> {
        for (name, value) in yaml::read(&file::text(Path::new(path))?)? {
            self.add(&name, &value, format!("{name} in {path}"));
        }
        Ok(())
    }

    /// Sets the flags that bootstrap or join a cluster.
    fn place(&self, settings: &mut Settings, replaces_etcd: bool) -> Result<(), String> {
        let own = ["id", "join", "initial-cluster"];
        if let Some(own) = own.into_iter().find(|own| settings.is_set(own)) {
            let unused = self
                .0
                .iter()
                .filter(|(name, _)| name.starts_with("initial-cluster"));
            let unused = unused.map(|(_, given)| given.overridden_by(own));
            settings.warnings.extend(unused);
            return Ok(());
        }
        let name = settings.text("name").unwrap_or("default".to_string());
        let url = settings.text("advertise");
        let alone = format!(
            "{name}={}",
            url.as_deref().unwrap_or("http://localhost:2380")
        );
        let Some(list) = self
            .value("initial-cluster")
            .or(replaces_etcd.then_some(&alone))
        else {
            return Ok(());
        };
        let token = self
            .value("initial-cluster-token")
            .unwrap_or("etcd-cluster");
        let flags = members::flags(list, token, &name);
        let data = settings.text("data");
        let identity = data.map(|data| Path::new(&data).join("identity.json"));
        // The members may have changed since the first start, and the list with them.
        if let Some(identity) = identity.filter(|identity| identity.exists()) {
            let is_given = self.value("initial-cluster").is_some();
            return match flags {
                // The default list counts only for a node that began with it, as its id shows.
                Ok([(_, id), .., (flag, url)]) if is_given || has_id(&identity, &id) => {
                    settings.offer(flag, &url)
                }
                _ => Ok(()),
            };
        }
        if name.contains([',', '=']) {
            return Err(format!("the name {name:?} must not contain `,` or `=`"));
        }
        let flags = flags.map_err(|why| format!("--initial-cluster: {why}"))?;
        match self.value("initial-cluster-state").unwrap_or("new") {
            "new" => flags
                .iter()
                .try_for_each(|(flag, value)| settings.offer(flag, value)),
            "existing" => {
                let [.., (advertise, own_url)] = flags;
                settings.offer(advertise, &own_url)?;
                settings.offer("join", &members::other_urls(list, &name)?)
            }
            _ => Err("--initial-cluster-state must be `new` or `existing`".to_string()),
        }
    }
}

/// A file that cannot be read is reported when the node starts.
fn has_id(identity: &Path, id: &str) -> bool {
    let found = read_small::<Identity>(identity).ok().flatten();
    found.is_some_and(|found| found.node.to_string() == id)
}

impl Given {
    fn translate(&self, name: &str, settings: &mut Settings) -> Result<(), String> {
        let (value, switch, written) = (self.value.as_str(), boolean(&self.value), &self.written);
        if name.ends_with("-urls") && urls::has_unix_socket(value) {
            let why =
                "Unix sockets are not supported; use a loopback URL such as http://127.0.0.1:2379";
            return Err(why.to_string());
        }
        match meaning(name).ok_or("this setting is unknown")? {
            // These select etcd's default and no quota, respectively.
            Meaning::Flag("snapshot-entries") if value == "0" => Ok(()),
            Meaning::Flag("quota-bytes") if value.parse().is_ok_and(i64::is_negative) => Ok(()),
            Meaning::Flag(ours @ ("etcd-listen" | "listen-metrics-urls")) => {
                self.set(settings, ours, &urls::dual_stack(value))
            }
            Meaning::Flag(ours) => self.set(settings, ours, value),
            Meaning::Unneeded(usual, _) | Meaning::Refused(usual, _) if usual.contains(&switch) => {
                Ok(())
            }
            Meaning::Unneeded(_, why) => {
                settings
                    .warnings
                    .push(format!("{written} has no effect: {why}"));
                Ok(())
            }
            refused @ Meaning::Refused(..) => Err(refused.to_string()),
            Meaning::Read(_) => match name {
                "listen-peer-urls" => self.set_one(settings, "listen", &urls::dual_stack(value)),
                "initial-advertise-peer-urls" => self.set_one(settings, "advertise", value),
                "auto-compaction-retention" if value.parse::<u64>().is_ok() => {
                    self.set(settings, "history-seconds", &format!("{value}h"))
                }
                "auto-compaction-retention" => self.set(settings, "history-seconds", value),
                // It cannot switch off what the next one switches on.
                "client-cert-auth" if switch != "false" => {
                    self.set(settings, "require-client-cert", switch)
                }
                "trusted-ca-file" => {
                    self.set(settings, "client-ca", value)?;
                    self.set(settings, "require-client-cert", "true")
                }
                "peer-client-cert-auth" if switch != "false" => {
                    self.set(settings, "require-peer-cert", switch)
                }
                "peer-trusted-ca-file" => {
                    self.set(settings, "peer-ca", value)?;
                    self.set(settings, "require-peer-cert", "true")
                }
                _ => Ok(()),
            },
        }
    }

    fn set(&self, settings: &mut Settings, ours: &str, value: &str) -> Result<(), String> {
        if settings.is_set(ours) && settings.text(ours).as_deref() != Some(value) {
            settings.warnings.push(self.overridden_by(ours));
        }
        settings.offer(ours, value)
    }

    fn set_one(&self, settings: &mut Settings, ours: &str, list: &str) -> Result<(), String> {
        let (chosen, others) = urls::choose(list, settings.text("advertise").as_deref());
        if !others.is_empty() {
            let warning = format!(
                "{}: only one URL is supported, so {others} is not used",
                self.written
            );
            settings.warnings.push(warning);
        }
        self.set(settings, ours, chosen)
    }

    fn overridden_by(&self, ours: &str) -> String {
        format!("{} has no effect, since --{ours} is set", self.written)
    }
}

impl Settings {
    fn text(&self, flag: &str) -> Option<String> {
        let value = self.get(flag)?.value.as_ref()?;
        Some(value.to_string_lossy().into_owned())
    }

    fn is_set(&self, flag: &str) -> bool {
        self.get(flag)
            .is_some_and(|one| one.source != Source::Default)
    }

    fn offer(&mut self, flag: &str, value: &str) -> Result<(), String> {
        let setting = self
            .find(flag)
            .expect("the table names only flags of a node");
        setting.offer(value.into(), Source::Etcd)
    }
}

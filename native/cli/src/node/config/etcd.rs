//! Reads etcd's flags, environment variables and YAML file as another source of node settings.
//!
//! No setting is silently ignored. Each one is translated, matches the default behavior, produces a
//! warning, or is rejected, as listed in `table`.

mod keys;
mod members;
mod table;
mod token;
mod urls;
mod yaml;

use super::{Settings, Source, is_flag, piped};
use crate::node::variables::is_from_kubernetes;
use anyhow::{Context, Result, anyhow, bail};
use raftwerk_api::options::units;
use raftwerk_disk::identity::{Identity, read_json};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use table::{Handling, handling_of};

/// The maximum of `--history-seconds` and `--token-seconds`. etcd has none.
const YEAR_SECONDS: u64 = 365 * 24 * 3600;

/// The etcd settings passed to a node, keyed by their names in `table`.
#[derive(Debug, Default)]
pub struct EtcdSettings {
    by_name: BTreeMap<String, RawSetting>,
}

#[derive(Debug)]
struct RawSetting {
    value: String,
    /// The setting's original spelling and source, for messages.
    origin: String,
}

/// Strips the `experimental-` prefix, which `table` omits.
fn canonical_name(name: &str) -> &str {
    name.trim_prefix("experimental-")
}

/// Go accepts `-flag` as well as `--flag`.
fn with_two_dashes(word: OsString) -> OsString {
    let flag = word
        .to_str()
        .and_then(|word| word.strip_prefix('-'))
        .unwrap_or_default();
    let name = flag.split_once('=').map_or(flag, |(name, _)| name);
    match handling_of(canonical_name(name)) {
        Some(_) => format!("--{flag}").into(),
        None => word,
    }
}

/// Normalizes the spellings that Go and YAML 1.1 accept for a boolean.
fn boolean(value: &str) -> &str {
    match value.to_ascii_lowercase().as_str() {
        "1" | "t" | "true" | "y" | "yes" | "on" => "true",
        "0" | "f" | "false" | "n" | "no" | "off" => "false",
        _ => value,
    }
}

impl EtcdSettings {
    /// Removes etcd's flags from a node's arguments, except those that Raftwerk shares.
    pub fn take_flags(args: &mut Vec<OsString>) -> EtcdSettings {
        let mut taken = EtcdSettings::default();
        let has_data_dir = args.iter().any(|arg| {
            arg.to_string_lossy()
                .trim_start_matches('-')
                .starts_with("data-dir")
        });
        let mut rest = std::mem::take(args)
            .into_iter()
            .map(with_two_dashes)
            .peekable();
        while let Some(arg) = rest.next() {
            let flag = arg.to_str().and_then(|arg| arg.strip_prefix("--"));
            let flag = flag.unwrap_or_default();
            // `node` has no positional arguments, so anything that is not a flag is a value.
            let next = rest.peek().and_then(|next| next.to_str());
            let is_value = |arg: &str| !arg.starts_with('-') || arg.parse::<i64>().is_ok();
            let next = next.filter(|next| is_value(next) && !flag.contains('='));
            // A flag without a value is a boolean that is switched on.
            let (name, value) = flag
                .split_once('=')
                .unwrap_or((flag, next.unwrap_or("true")));
            // Some flag names exist in both etcd and Raftwerk, so the value must show which is meant.
            // Only etcd accepts an empty value.
            let is_etcd_flag = match name {
                // Raftwerk lists members as `ID=URL` with a numeric ID, and etcd as `NAME=URL`.
                "initial-cluster" => !value
                    .split(',')
                    .any(|member| raftwerk_server::options::urls::member(member).is_ok()),
                // `--data-dir` shows that the command line was written for etcd. The URLs then need
                // translation, because in etcd the address `0.0.0.0` includes IPv6.
                "listen-metrics-urls" => value.is_empty() || has_data_dir,
                "cipher-suites" | "tls-min-version" | "tls-max-version" => value.is_empty(),
                _ => handling_of(canonical_name(name)).is_some() && !is_flag(name),
            };
            if !is_etcd_flag {
                args.push(arg);
                continue;
            }
            // As in etcd, the last occurrence wins.
            taken.by_name.remove(canonical_name(name));
            taken.add(name, value, format!("--{name}"));
            // The value was a separate argument, so consume it too.
            if next.is_some() {
                rest.next();
            }
        }
        taken
    }

    /// Reads the `ETCD_` variables and the YAML file, then fills in the node flags that are still
    /// unset.
    ///
    /// # Errors
    /// Lists every unsupported setting with its replacement.
    pub fn apply(mut self, settings: &mut Settings) -> Result<()> {
        let has_own_data = settings.is_set("data");
        self.read_variables(has_own_data, &mut settings.warnings);
        if let Some(path) = self.value("config-file").map(str::to_string) {
            self.drop_for_file(&mut settings.warnings);
            let text = piped::YAML.read(Path::new(&path));
            let text = text.map_err(|err| anyhow!("{path}: {err}"))?;
            self.by_name
                .extend(keys::read(&text, &path, &mut settings.warnings)?);
        }
        // Raftwerk retains history by time, so a number of revisions cannot be translated. The
        // operator still expects old values to go away, so even a small history expires.
        if self.value("auto-compaction-mode") == Some("revision")
            && let Some(revisions) = self.by_name.remove("auto-compaction-retention")
            && revisions.value != "0"
        {
            settings.set_default("history-seconds", "10m")?;
        }
        // Every client listener serves both gRPC and HTTP, so the two URL lists are combined.
        if let Some(mut urls) = self.by_name.remove("listen-client-http-urls") {
            let grpc = self.value("listen-client-urls").unwrap_or("localhost:2379");
            urls.value = format!("{grpc},{}", urls.value);
            self.by_name.insert("listen-client-urls".to_string(), urls);
        }
        let rejected = self.by_name.iter().filter_map(|(name, raw)| {
            let message = raw.translate(name, settings).err()?;
            Some(format!("{}: {message}", raw.origin))
        });
        let rejected: Vec<String> = rejected.collect();
        if !rejected.is_empty() {
            bail!(rejected.join("\n"));
        }
        check_companions(settings)?;
        // A node that has etcd settings but no `--data` is a drop-in replacement for etcd.
        let replaces_etcd = !has_own_data && !self.by_name.is_empty();
        if replaces_etcd {
            self.apply_defaults(settings)?;
        }
        self.apply_tls_migration(settings)?;
        self.apply_cluster_flags(settings, replaces_etcd)
    }

    /// Handles peer certificates that come with an `http://` peer URL. In etcd, that is the first
    /// step of moving a running cluster to TLS. Raftwerk's equivalent is `--tls-migration`. Other
    /// nodes may have no certificate yet, so this also undoes a `--require-peer-cert` that came from
    /// etcd's settings.
    fn apply_tls_migration(&self, settings: &mut Settings) -> Result<()> {
        let listen = settings.text("listen").unwrap_or_default();
        if self.value("peer-cert-file").is_none() || listen.trim().starts_with("https://") {
            return Ok(());
        }
        if let Some(required) = settings.get_mut("require-peer-cert")
            && required.source == Source::Etcd
        {
            required.value = Some("false".into());
        }
        settings.set_default("tls-migration", "true")
    }

    /// Applies etcd's default ports, data directory and election timeout, because a configuration
    /// that was written for etcd relies on them.
    fn apply_defaults(&self, settings: &mut Settings) -> Result<()> {
        settings.set_default("listen", "localhost:2380")?;
        settings.set_default("etcd-listen", "localhost:2379")?;
        if !settings.is_set("data") {
            let data = format!("{}.etcd", settings.member_name());
            settings.warnings.push(format!(
                "--data-dir is not set, so the data is stored in {data} in the working directory"
            ));
            settings.set_default("data", &data)?;
        }
        // A heartbeat interval that was chosen for etcd assumes etcd's election timeout of one
        // second, so one second becomes the default minimum. Raftwerk's own default stays if the
        // user has set a maximum, which may be lower. It also stays with lease reads, which need the
        // same timeout on all nodes, including nodes that have not been upgraded yet.
        let must_keep_timeout =
            settings.is_set("election-ms-max") || settings.is_set("lease-reads");
        if self.value("heartbeat-interval").is_some() && !must_keep_timeout {
            settings.set_default("election-ms-min", "1000")?;
        }
        Ok(())
    }

    /// Records a value unless a higher-precedence source already set one.
    fn add(&mut self, name: &str, value: &str, origin: String) {
        if !value.is_empty() {
            let value = value.to_string();
            self.by_name
                .entry(canonical_name(name).to_string())
                .or_insert(RawSetting { value, origin });
        }
    }

    fn value(&self, name: &str) -> Option<&str> {
        self.by_name.get(name).map(|raw| raw.value.as_str())
    }

    /// How the user has spelled a setting, or else its flag.
    fn origin(&self, name: &str) -> String {
        let raw = self.by_name.get(name);
        raw.map_or(format!("--{name}"), |raw| raw.origin.clone())
    }

    /// Reads the `ETCD_` environment variables. If Raftwerk's own `--data` is set (`has_own_data`),
    /// they only cause warnings: such a node may share its environment with an etcd, and must not
    /// take its ports.
    fn read_variables(&mut self, has_own_data: bool, warnings: &mut Vec<String>) {
        for (variable, value) in std::env::vars_os() {
            let variable = variable.to_string_lossy();
            let Some(name) = variable.strip_prefix("ETCD_") else {
                continue;
            };
            let name = name.to_lowercase().replace('_', "-");
            let origin = format!("the variable {variable}");
            match handling_of(canonical_name(&name)) {
                None if is_from_kubernetes(&variable) => {}
                None => warnings.push(format!("{origin} is unknown and has no effect")),
                Some(meaning) if has_own_data => warnings.push(format!(
                    "{origin} is ignored because --data is set. In Raftwerk: {meaning}"
                )),
                Some(_) => self.add(&name, &value.to_string_lossy(), origin),
            }
        }
    }

    /// Discards all etcd flags and variables, with a warning for each, because `--config-file` is
    /// set. etcd does the same, so that a stale variable cannot open a port that the file keeps
    /// closed.
    fn drop_for_file(&mut self, warnings: &mut Vec<String>) {
        self.by_name.retain(|name, raw| {
            let names_file = name == "config-file";
            if !names_file {
                warnings.push(raw.overridden_by("config-file"));
            }
            names_file
        });
    }

    /// Translates etcd's `initial-cluster*` settings to the flags that bootstrap or join a cluster.
    /// If `replaces_etcd` is set and no members are listed, the node forms a cluster on its own, as
    /// etcd would.
    fn apply_cluster_flags(&self, settings: &mut Settings, replaces_etcd: bool) -> Result<()> {
        // Raftwerk's own cluster flags take precedence over etcd's `initial-cluster*` settings.
        let native_flags = ["id", "join", "initial-cluster"];
        if let Some(native_flag) = native_flags
            .into_iter()
            .find(|native_flag| settings.is_set(native_flag))
            .or((settings.text("bootstrap").as_deref() == Some("true")).then_some("bootstrap"))
        {
            let unused = self
                .by_name
                .iter()
                .filter(|(name, _)| name.starts_with("initial-cluster"));
            let unused = unused.map(|(_, raw)| raw.overridden_by(native_flag));
            settings.warnings.extend(unused);
            return Ok(());
        }
        let name = settings.member_name();
        let url = settings.text("advertise");
        let single_node_list = format!(
            "{name}={}",
            url.as_deref().unwrap_or("http://localhost:2380")
        );
        let Some(member_list) = self
            .value("initial-cluster")
            .or(replaces_etcd.then_some(&single_node_list))
        else {
            return Ok(());
        };
        let token = self
            .value("initial-cluster-token")
            .unwrap_or("etcd-cluster");
        let bootstrap_flags = members::bootstrap_flags(member_list, token, &name);
        let data = settings.text("data");
        let identity_file = data.map(|data| Path::new(&data).join("identity.json"));
        // A node that has an identity file is restarting. Its member list may be out of date, so it
        // neither bootstraps nor joins, and an invalid list is not an error.
        if let Some(identity_file) = identity_file.filter(|path| path.exists()) {
            let has_explicit_list = self.value("initial-cluster").is_some();
            return match bootstrap_flags {
                // Take only the node's own URL from the list. An explicit list is trusted.
                // `single_node_list` is only a guess, which is right if the node was bootstrapped
                // from it. In that case the ID derived from the list equals the stored ID.
                Ok(derived) if has_explicit_list || has_id(&identity_file, &derived.node_id) => {
                    settings.set_default("advertise", &derived.own_url)
                }
                _ => Ok(()),
            };
        }
        if name.contains([',', '=']) {
            bail!("the name {name:?} must not contain `,` or `=`");
        }
        let in_list = |err| anyhow!("{}: {err}", self.origin("initial-cluster"));
        let derived = bootstrap_flags.map_err(in_list)?;
        match self.value("initial-cluster-state").unwrap_or("new") {
            "new" => {
                settings.set_default("id", &derived.node_id)?;
                settings.set_default("cluster", &derived.cluster_id)?;
                settings.set_default("initial-cluster", &derived.initial_cluster)?;
                settings.set_default("advertise", &derived.own_url)
            }
            "existing" => {
                settings.set_default("advertise", &derived.own_url)?;
                let others = members::other_urls(member_list, &name).map_err(in_list)?;
                settings.set_default("join", &others)
            }
            _ => Err(anyhow!(
                "{} must be `new` or `existing`",
                self.origin("initial-cluster-state")
            )),
        }
    }
}

/// Rejects a translated TLS flag that lacks a companion. The parser would too, but only with
/// Raftwerk's names for both.
fn check_companions(settings: &Settings) -> Result<()> {
    for (flag, companion, etcd_name) in [
        ("tls-cert", "tls-key", "key-file"),
        ("tls-key", "tls-cert", "cert-file"),
        ("require-client-cert", "client-ca", "trusted-ca-file"),
        ("client-crl", "client-ca", "trusted-ca-file"),
        ("peer-cert", "peer-key", "key-file for peers"),
        ("peer-cert", "peer-ca", "trusted-ca-file for peers"),
        ("peer-key", "peer-cert", "cert-file for peers"),
        ("peer-ca", "peer-cert", "cert-file for peers"),
    ] {
        if let Some(origin) = settings.etcd_origins.get(flag)
            && !settings.is_set(companion)
        {
            bail!("{origin} also needs {etcd_name}, or --{companion}");
        }
    }
    Ok(())
}

/// Whether the identity file has this node ID. An unreadable file is reported later, at startup.
fn has_id(identity: &Path, id: &str) -> bool {
    let found = read_json::<Identity>(identity).ok().flatten();
    found.is_some_and(|found| found.node.to_string() == id)
}

impl RawSetting {
    /// Maps this etcd setting to the equivalent Raftwerk flags.
    fn translate(&self, name: &str, settings: &mut Settings) -> Result<()> {
        let value = self.value.as_str();
        let as_bool = boolean(&self.value);
        let origin = &self.origin;
        if name.ends_with("-urls") && urls::has_unix_socket(value) {
            let message =
                "Unix sockets are not supported; use a loopback URL such as http://127.0.0.1:2379";
            bail!(message);
        }
        match handling_of(name).context("this setting is unknown")? {
            // In etcd, a snapshot count or token TTL of 0 selects the default, and a negative quota
            // disables the quota.
            Handling::Flag("snapshot-entries" | "token-seconds") if value == "0" => Ok(()),
            Handling::Flag(flag @ "token-seconds") => self.set_seconds(settings, flag, value),
            Handling::Flag("quota-bytes") if value.parse().is_ok_and(i64::is_negative) => Ok(()),
            Handling::Flag(target_flag @ ("etcd-listen" | "listen-metrics-urls")) => {
                self.set(settings, target_flag, &urls::dual_stack(value))
            }
            Handling::Flag(target_flag) => self.set(settings, target_flag, value),
            // The `accepted` values ask for what Raftwerk does anyway, so they need no warning.
            Handling::Ignored(accepted, _) | Handling::Rejected(accepted, _)
                if accepted.contains(&as_bool) =>
            {
                Ok(())
            }
            Handling::Ignored(_, message) => {
                settings
                    .warnings
                    .push(format!("{origin} has no effect: {message}"));
                Ok(())
            }
            rejected @ Handling::Rejected(..) => Err(anyhow!("{rejected}")),
            Handling::Translated(_) => match name {
                "listen-peer-urls" => {
                    self.set_single_url(settings, "listen", &urls::dual_stack(value))
                }
                "initial-advertise-peer-urls" => self.set_single_url(settings, "advertise", value),
                "auto-compaction-retention" if value.parse::<u64>().is_ok() => {
                    self.set_seconds(settings, "history-seconds", &format!("{value}h"))
                }
                "auto-compaction-retention" => self.set_seconds(settings, "history-seconds", value),
                "auth-token" => {
                    let Some(ttl) = token::jwt_ttl(value)? else {
                        return Ok(());
                    };
                    settings
                        .warnings
                        .push(format!("{origin}: {}", token::JWT_WARNING));
                    self.set_seconds(settings, "token-seconds", ttl)
                }
                // `false` is ignored, because `trusted-ca-file` alone enables client
                // authentication.
                "client-cert-auth" if as_bool != "false" => {
                    self.set(settings, "require-client-cert", as_bool)
                }
                "trusted-ca-file" => {
                    self.set(settings, "client-ca", value)?;
                    self.set(settings, "require-client-cert", "true")
                }
                "peer-client-cert-auth" if as_bool != "false" => {
                    self.set(settings, "require-peer-cert", as_bool)
                }
                "peer-trusted-ca-file" => {
                    self.set(settings, "peer-ca", value)?;
                    self.set(settings, "require-peer-cert", "true")
                }
                // `EtcdSettings::apply` handles the other settings, such as `initial-cluster`.
                _ => Ok(()),
            },
        }
    }

    /// Sets a Raftwerk flag, or warns if a higher-precedence source has given it another value.
    fn set(&self, settings: &mut Settings, target_flag: &str, value: &str) -> Result<()> {
        if !settings.is_set(target_flag) {
            let origins = &mut settings.etcd_origins;
            origins.insert(target_flag.to_string(), self.origin.clone());
        } else if settings.text(target_flag).as_deref() != Some(value) {
            settings.warnings.push(self.overridden_by(target_flag));
        }
        settings.set_default(target_flag, value)
    }

    /// Sets a duration flag, and warns if the value has to be lowered to one year.
    fn set_seconds(&self, settings: &mut Settings, target_flag: &str, value: &str) -> Result<()> {
        let is_too_long = units::seconds(value).is_ok_and(|seconds| seconds > YEAR_SECONDS);
        if !is_too_long || settings.is_set(target_flag) {
            return self.set(settings, target_flag, value);
        }
        let warning = format!(
            "{}: {value} is lowered to the maximum of one year",
            self.origin
        );
        settings.warnings.push(warning);
        settings.set_default(target_flag, &YEAR_SECONDS.to_string())
    }

    /// Sets a flag that takes a single URL from an etcd URL list, and warns about the unused URLs.
    fn set_single_url(&self, settings: &mut Settings, target_flag: &str, list: &str) -> Result<()> {
        let (chosen, others) = urls::choose(list, settings.text("advertise").as_deref());
        if !others.is_empty() {
            let warning = format!(
                "{}: only one URL is supported, so {others} is not used",
                self.origin
            );
            settings.warnings.push(warning);
        }
        self.set(settings, target_flag, chosen)
    }

    fn overridden_by(&self, target_flag: &str) -> String {
        format!(
            "{} has no effect, since --{target_flag} is set",
            self.origin
        )
    }
}

impl Settings {
    fn text(&self, flag: &str) -> Option<String> {
        let value = self.get(flag)?.value.as_ref()?;
        Some(value.to_string_lossy().into_owned())
    }

    /// `--name`, or etcd's default.
    fn member_name(&self) -> String {
        self.text("name").unwrap_or("default".to_string())
    }

    fn is_set(&self, flag: &str) -> bool {
        self.get(flag)
            .is_some_and(|setting| setting.source != Source::Default)
    }

    /// Sets a flag with the lowest precedence: any other source's value is kept.
    fn set_default(&mut self, flag: &str, value: &str) -> Result<()> {
        let setting = self
            .get_mut(flag)
            .expect("the table names only flags of a node");
        setting.set_if_unset(value.into(), Source::Etcd)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::config::{Setting, flags};

    /// The node settings that these etcd flags produce.
    fn translated(line: &str) -> Settings {
        translated_with(&[], line)
    }

    /// Like `translated`, but first turns on these boolean Raftwerk flags.
    fn translated_with(switches: &[&str], line: &str) -> Settings {
        let unset = |flag| Setting {
            flag,
            value: None,
            source: Source::Default,
        };
        let mut settings = Settings {
            all: flags().into_iter().map(unset).collect(),
            ..Settings::default()
        };
        for switch in switches {
            settings.set_default(switch, "true").unwrap();
        }
        let mut args: Vec<OsString> = line.split_whitespace().map(OsString::from).collect();
        let etcd = EtcdSettings::take_flags(&mut args);
        assert!(args.is_empty(), "{args:?}");
        etcd.apply(&mut settings).unwrap();
        settings
    }

    fn warns(settings: &Settings, text: &str) -> bool {
        settings.warnings.iter().any(|line| line.contains(text))
    }

    #[test]
    fn enable_v2_is_ignored_with_a_warning() {
        let warning = "--enable-v2 has no effect";
        assert!(warns(&translated("--enable-v2=true"), warning));
        assert!(!warns(&translated("--enable-v2=false"), warning));
    }

    #[test]
    fn jwt_keeps_its_ttl_with_a_warning() {
        let settings = translated("--auth-token jwt,priv-key=k,ttl=10m --auth-token-ttl 7");
        assert_eq!(settings.text("token-seconds").unwrap(), "10m");
        assert!(warns(&settings, "JWT is not supported"));
        assert!(warns(&settings, "--auth-token-ttl has no effect"));
        assert!(!warns(&translated("--auth-token simple"), "--auth-token"));
    }

    #[test]
    fn durations_are_lowered_to_one_year() {
        for (line, flag) in [
            ("--auto-compaction-retention 10000", "history-seconds"),
            ("--auth-token-ttl 999999999", "token-seconds"),
            ("--auth-token jwt,priv-key=k,ttl=87600h", "token-seconds"),
        ] {
            let settings = translated(line);
            assert_eq!(settings.text(flag).unwrap(), "31536000");
            assert!(warns(&settings, "maximum of one year"), "{line}");
        }
    }

    #[test]
    fn missing_settings_get_etcd_defaults() {
        let settings = translated("--heartbeat-interval 200");
        assert_eq!(settings.text("data").unwrap(), "default.etcd");
        assert_eq!(settings.text("election-ms-min").unwrap(), "1000");
        assert!(warns(&settings, "--data-dir is not set"));

        let settings = translated("--data-dir d --heartbeat-interval 200 --election-timeout 3000");
        assert_eq!(settings.text("data").unwrap(), "d");
        assert_eq!(settings.text("election-ms-min").unwrap(), "3000");
        assert!(!warns(&settings, "--data-dir is not set"));
    }

    /// etcd's `--heartbeat-interval` normally selects etcd's election timeout too. Lease reads need
    /// the same timeout on all nodes, so with them the timeout must stay at Raftwerk's default.
    #[test]
    fn lease_reads_keep_the_default_election_timeout() {
        let settings = translated_with(&["lease-reads"], "--heartbeat-interval 100");
        assert!(!settings.is_set("election-ms-min"));
    }

    #[test]
    fn peer_certificates_start_a_migration_until_the_url_is_https() {
        let files = "--peer-cert-file c --peer-key-file k --peer-trusted-ca-file ca";
        let plain = translated(&format!("{files} --listen-peer-urls http://127.0.0.1:1"));
        assert_eq!(plain.text("tls-migration").unwrap(), "true");
        assert_eq!(plain.text("require-peer-cert").unwrap(), "false");

        let secure = translated(&format!("{files} --listen-peer-urls https://127.0.0.1:1"));
        assert!(!secure.is_set("tls-migration"));
        assert_eq!(secure.text("require-peer-cert").unwrap(), "true");
    }
}

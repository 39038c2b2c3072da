//! Parses the `--config` file: TOML with flag names as keys.

use super::{CONFIG, Settings, Source, piped};
use anyhow::{Context, Result, anyhow, bail};
use clap::ValueHint;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Read;
use std::path::Path;
use toml::{Spanned, Value};

const MAX_FILE_BYTES: u64 = 64 << 10;

/// Sets the flags that have no value yet.
pub fn read(path: &Path, settings: &mut Settings) -> Result<()> {
    let text = piped::TOML.read(path)?;
    let entries: BTreeMap<Spanned<String>, Value> = toml::from_str(&text).map_err(|err| {
        let is_yaml = |line: &str| line.contains(": ") && !line.contains(['=', '#']);
        let is_named_yaml = path
            .extension()
            .is_some_and(|name| name == "yaml" || name == "yml");
        let advice = match is_named_yaml || text.lines().any(is_yaml) {
            true => "this looks like YAML. For an etcd configuration file, use --config-file\n",
            false => "",
        };
        anyhow!("{advice}{}", err.to_string().trim_end())
    })?;
    let mut seen = BTreeSet::new();
    for (key, value) in &entries {
        let line = 1 + text
            .bytes()
            .take(key.span().start)
            .filter(|byte| *byte == b'\n')
            .count();
        let name = key.get_ref().replace('_', "-");
        set(settings, &name, value, path).map_err(|err| anyhow!("line {line}: {err}"))?;
        if settings
            .get(&name)
            .is_some_and(|setting| setting.source == Source::File)
        {
            settings.lines.push((name.clone(), line));
        }
        if let Some(name) = seen.replace(name) {
            bail!("line {line}: {name} is set twice");
        }
    }
    Ok(())
}

/// Reads a config file, enforcing the size limit and UTF-8.
pub fn text(path: &Path) -> Result<String> {
    let mut bytes = Vec::new();
    let read =
        File::open(path).and_then(|file| file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes));
    if read.map_err(|err| anyhow!("cannot read it: {err}"))? as u64 > MAX_FILE_BYTES {
        bail!("a config file must be at most {MAX_FILE_BYTES} bytes");
    }
    let text = String::from_utf8(bytes)
        .ok()
        .filter(|text| !text.contains('\0'));
    text.context("it is not UTF-8 text; save it as UTF-8")
}

/// Converts a TOML value to its command-line form, and sets the flag `name` unless it has a value.
fn set(settings: &mut Settings, name: &str, value: &Value, file: &Path) -> Result<()> {
    let Some(setting) = settings.get_mut(name).filter(|_| name != CONFIG) else {
        bail!("unknown setting {name:?}; `raftwerk help node` lists the flags");
    };
    let is_path = setting.flag.get_value_hint() == ValueHint::AnyPath;
    let text = match value {
        Value::String(text) if text.is_empty() => bail!("{name} is empty"),
        // Resolve paths relative to the config file, so that the working directory does not matter.
        Value::String(path) if is_path => file.with_file_name("").join(path).into(),
        Value::String(text) => text.into(),
        // TOML would convert 0x10 to 16, which is a different hexadecimal cluster ID.
        _ if is_path || name == "cluster" => {
            bail!("{name} must be a quoted string");
        }
        Value::Integer(number) => number.to_string().into(),
        Value::Boolean(switch) => switch.to_string().into(),
        Value::Array(list) if setting.flag.get_value_delimiter().is_some() => {
            match list.iter().map(Value::as_str).collect::<Option<Vec<_>>>() {
                Some(texts) if texts.is_empty() => return Ok(()),
                Some(texts) => texts.join(",").into(),
                None => bail!("{name} must be a list of quoted strings"),
            }
        }
        other => bail!("{name} cannot have the type {}", other.type_str()),
    };
    setting.set_if_unset(text, Source::File)
}

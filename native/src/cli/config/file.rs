//! The file of `--config`: TOML, with the names of the flags as keys.

use super::{CONFIG, Settings, Source};
use clap::ValueHint;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Read;
use std::path::Path;
use toml::{Spanned, Value};

/// Longest file, in bytes.
const FILE_BYTES: u64 = 64 << 10;

/// Sets the flags that have no value yet.
pub fn read(path: &Path, settings: &mut Settings) -> Result<(), String> {
    let text = text(path)?;
    let entries: BTreeMap<Spanned<String>, Value> = toml::from_str(&text).map_err(|why| {
        let is_yaml = |line: &str| line.contains(": ") && !line.contains(['=', '#']);
        let advice = match text.lines().any(is_yaml) {
            true => "\nThis looks like YAML. For an etcd configuration file, use --config-file",
            false => "",
        };
        format!("{}{advice}", why.to_string().trim_end())
    })?;
    let mut seen = BTreeSet::new();
    for (key, value) in &entries {
        let line = 1 + text
            .bytes()
            .take(key.span().start)
            .filter(|byte| *byte == b'\n')
            .count();
        let name = key.get_ref().replace('_', "-");
        set(settings, &name, value, path).map_err(|why| format!("line {line}: {why}"))?;
        if let Some(name) = seen.replace(name) {
            return Err(format!("line {line}: {name} is set twice"));
        }
    }
    Ok(())
}

/// The text of a config file.
pub fn text(path: &Path) -> Result<String, String> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(FILE_BYTES + 1).read_to_end(&mut bytes));
    if read.map_err(|why| format!("cannot read it: {why}"))? as u64 > FILE_BYTES {
        return Err(format!("a config file must be at most {FILE_BYTES} bytes"));
    }
    let text = String::from_utf8(bytes)
        .ok()
        .filter(|text| !text.contains('\0'));
    text.ok_or_else(|| "it is not UTF-8 text; save it as UTF-8".to_string())
}

fn set(settings: &mut Settings, name: &str, value: &Value, file: &Path) -> Result<(), String> {
    let Some(setting) = settings.find(name).filter(|_| name != CONFIG) else {
        return Err(format!(
            "unknown setting {name:?}; `raftwerk help node` lists the flags"
        ));
    };
    let is_path = setting.flag.get_value_hint() == ValueHint::AnyPath;
    let text = match value {
        Value::String(text) if text.is_empty() => return Err(format!("{name} is empty")),
        // A node must find the same files, from whichever folder it is started.
        Value::String(path) if is_path => file.with_file_name("").join(path).into(),
        Value::String(text) => text.into(),
        // The number 0x10 would become the digits 16, which name another cluster.
        _ if is_path || name == "cluster" => {
            return Err(format!("{name} must be a quoted string"));
        }
        Value::Integer(number) => number.to_string().into(),
        Value::Boolean(switch) => switch.to_string().into(),
        Value::Array(list) if setting.flag.get_value_delimiter().is_some() => {
            match list.iter().map(Value::as_str).collect::<Option<Vec<_>>>() {
                Some(texts) if texts.is_empty() => return Ok(()),
                Some(texts) => texts.join(",").into(),
                None => return Err(format!("{name} must be a list of quoted strings")),
            }
        }
        other => return Err(format!("{name} cannot have the type {}", other.type_str())),
    };
    setting.offer(text, Source::File)
}

//! Packs scenario files into the page, without their spaces: the lessons, their earlier editions, and
//! the runs of broken rules.

use serde_json::Value;
use std::path::Path;
use std::{env, fs};

fn main() {
    pack("../static/scenarios", "scenarios.rs");
    pack("../static/scenarios/earlier", "earlier.rs");
    pack("../static/rules", "rules.rs");
}

/// Writes the texts of the files in a folder as a slice, by their `order`.
fn pack(folder: &str, name: &str) {
    println!("cargo::rerun-if-changed={folder}");
    let mut all = Vec::new();
    for entry in fs::read_dir(folder).expect("the scenarios are there") {
        let path = entry.expect("the folder is readable").path();
        if path.extension().is_some_and(|end| end == "json") {
            let text = fs::read_to_string(&path).expect("a scenario is readable");
            let file: Value = serde_json::from_str(&text)
                .unwrap_or_else(|why| panic!("{}: {why}", path.display()));
            all.push((file["order"].as_u64(), file.to_string()));
        }
    }
    all.sort();
    let lines = all.iter().map(|(_, text)| format!("{text:?},"));
    let list = format!("&[{}]", lines.collect::<String>());
    let out = env::var("OUT_DIR").expect("cargo names the folder");
    fs::write(Path::new(&out).join(name), list).expect("the folder is writable");
}

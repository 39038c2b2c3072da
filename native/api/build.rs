//! Makes the types of the etcd API.

use std::path::Path;
use std::{env, fs};

fn main() {
    etcd_messages(env::var_os("OUT_DIR").expect("cargo sets it").as_ref());
}

/// Writes the types of `proto/`, and their descriptions for the JSON gateway.
fn etcd_messages(out: &Path) {
    println!("cargo::rerun-if-changed=proto");
    let services = "auth cluster election health kv lease lock maintenance watch".split(' ');
    let mut compiler = protox::Compiler::new(["proto"]).expect("the folder is there");
    let compiled = compiler
        .include_imports(true)
        .open_files(services.map(|name| format!("{name}.proto")));
    let compiled = compiled.unwrap_or_else(|why| panic!("{why:?}"));
    prost_build::Config::new()
        .bytes(["."])
        .include_file("proto.rs")
        .compile_fds(compiled.file_descriptor_set())
        .and_then(|()| fs::write(out.join("proto.bin"), compiled.encode_file_descriptor_set()))
        .expect("cargo's folder can be written to");
}

//! Where a release build finds the page that the program carries (`build/page.rs`).

use std::fs::{Permissions, create_dir_all, read_to_string, set_permissions, write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

/// The build script runs as cargo does it, with a cargo that builds nothing.
#[test]
fn a_folder_without_a_page_is_no_page() {
    let place = tempfile::tempdir().unwrap();
    let at = |name: &str| place.path().join(name);
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("build/page.rs");
    let rustc = std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let mut compile = Command::new(rustc);
    let compile = compile.arg("--edition=2024").arg(source).arg("-o");
    assert!(compile.arg(at("script")).status().unwrap().success());
    for folder in ["native", "out", "bin"] {
        create_dir_all(at(folder)).unwrap();
    }
    write(at("bin/cargo"), "#!/bin/sh\n").unwrap();
    set_permissions(at("bin/cargo"), Permissions::from_mode(0o755)).unwrap();
    let page = |none: &str| {
        let mut script = Command::new(at("script"));
        script.env("CARGO_MANIFEST_DIR", at("native"));
        script.env("OUT_DIR", at("out")).env("PROFILE", "release");
        script.env("PATH", at("bin")).env("RAFTWERK_NO_PAGE", none);
        let output = script.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let code = read_to_string(at("out/page.rs")).unwrap();
        let folder = code.split('"').nth(1).unwrap();
        folder.rsplit_once('/').unwrap().1.to_string()
    };
    assert_eq!(page(""), "page", "built here");
    create_dir_all(at("dist")).unwrap();
    assert_eq!(
        page(""),
        "page",
        "an interrupted build left an empty folder"
    );
    assert_eq!(page("1"), "no-page");
    write(at("dist/index.html"), "<p>").unwrap();
    assert_eq!(page(""), "dist");
}

//! The build script: which systems it refuses, and where it finds the page that the program carries.

use std::fs::{Permissions, create_dir_all, read_to_string, set_permissions, write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

/// Compiles a part of the build script as a program of its own.
fn compile(part: &str, program: &Path) {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("build/{part}.rs"));
    let rustc = std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let mut compile = Command::new(rustc);
    let compile = compile.arg("--edition=2024").arg(source).arg("-o");
    assert!(compile.arg(program).status().unwrap().success());
}

#[test]
fn a_build_for_windows_ends_with_one_error_that_names_wsl() {
    let place = tempfile::tempdir().unwrap();
    let script = place.path().join("script");
    compile("system", &script);
    let build = |family: &str| Command::new(&script).env(family, "").output().unwrap();
    assert!(build("CARGO_CFG_UNIX").status.success());
    let windows = build("CARGO_CFG_WINDOWS");
    let said = String::from_utf8(windows.stdout).unwrap();
    assert!(!windows.status.success() && said.lines().count() == 1);
    assert!(said.starts_with("cargo::error=") && said.contains("WSL"));
}

/// The build script runs as cargo does it, with a cargo that builds nothing.
#[test]
fn a_folder_without_a_page_is_no_page() {
    let place = tempfile::tempdir().unwrap();
    let at = |name: &str| place.path().join(name);
    compile("page", &at("script"));
    for folder in ["native", "out", "bin"] {
        create_dir_all(at(folder)).unwrap();
    }
    write(at("bin/cargo"), "#!/bin/sh\n").unwrap();
    set_permissions(at("bin/cargo"), Permissions::from_mode(0o755)).unwrap();
    let page_with = |none: &str, other: &str| {
        let mut script = Command::new(at("script"));
        script.env("CARGO_MANIFEST_DIR", at("native"));
        script.env("OUT_DIR", at("out")).env("PROFILE", "release");
        script
            .env("CARGO", at("bin/cargo"))
            .env("RAFTWERK_NO_PAGE", none);
        let output = script.env("RAFTWERK_PAGE", other).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let code = read_to_string(at("out/page.rs")).unwrap();
        let folder = code.split('"').nth(1).unwrap();
        assert!(
            !folder.contains(".."),
            "a page that comes later is not found"
        );
        folder.rsplit_once('/').unwrap().1.to_string()
    };
    let page = |none| page_with(none, "");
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
    assert_eq!(page_with("", "target/quick"), "quick");
}

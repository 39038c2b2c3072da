//! Tests the build scripts' OS check and choice of web UI directory.

use std::fs::{Permissions, create_dir_all, read_to_string, set_permissions, write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

/// Compiles one file of a build script as a standalone binary.
fn compile(file: &str, program: &Path) {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
    let rustc = std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let mut compile = Command::new(rustc);
    let compile = compile.arg("--edition=2024").arg(source).arg("-o");
    assert!(compile.arg(program).status().unwrap().success());
}

#[test]
fn windows_build_fails_with_a_wsl_hint() {
    let temp_dir = tempfile::tempdir().unwrap();
    let script = temp_dir.path().join("script");
    compile("cli/build/system.rs", &script);
    let build = |family: &str| Command::new(&script).env(family, "").output().unwrap();
    assert!(build("CARGO_CFG_UNIX").status.success());
    let windows = build("CARGO_CFG_WINDOWS");
    let printed = String::from_utf8(windows.stdout).unwrap();
    assert!(!windows.status.success() && printed.lines().count() == 1);
    assert!(printed.starts_with("cargo::error=") && printed.contains("WSL"));
}

/// Runs the build script with cargo's environment and a stub `cargo` that builds nothing.
#[test]
fn release_build_selects_the_ui_directory() {
    let temp_dir = tempfile::tempdir().unwrap();
    let path_of = |name: &str| temp_dir.path().join(name);
    compile("build.rs", &path_of("script"));
    for dir in ["native", "out", "bin"] {
        create_dir_all(path_of(dir)).unwrap();
    }
    write(path_of("bin/cargo"), "#!/bin/sh\n").unwrap();
    set_permissions(path_of("bin/cargo"), Permissions::from_mode(0o755)).unwrap();
    // Runs the script with these values of `RAFTWERK_NO_PAGE` and `RAFTWERK_PAGE`, and returns the
    // name of the directory that it would embed.
    let embedded_directory = |no_page: &str, prebuilt: &str| {
        let mut script = Command::new(path_of("script"));
        script.env("CARGO_MANIFEST_DIR", path_of("native"));
        script
            .env("OUT_DIR", path_of("out"))
            .env("PROFILE", "release");
        script
            .env("CARGO", path_of("bin/cargo"))
            .env("RAFTWERK_NO_PAGE", no_page);
        let output = script.env("RAFTWERK_PAGE", prebuilt).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let code = read_to_string(path_of("out/page.rs")).unwrap();
        let dir = code.split('"').nth(1).unwrap();
        assert!(
            !dir.contains(".."),
            "rust-embed cannot resolve a path with `..`"
        );
        dir.rsplit_once('/').unwrap().1.to_string()
    };
    create_dir_all(path_of("dist")).unwrap();
    write(path_of("dist/index.html"), "<p>").unwrap();
    assert_eq!(
        embedded_directory("", ""),
        "page",
        "`dist` may be stale, so the script should build the UI itself"
    );
    assert_eq!(embedded_directory("1", ""), "no-page");
    assert_eq!(embedded_directory("", "target/quick"), "quick");
}

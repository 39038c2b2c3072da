//! `cargo xtask deb`: builds a Debian package with the server, its service, configuration, man
//! pages and shell completions. The binary is static, so one package works on every Debian release.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

use crate::package::CONTENT;
use crate::workspace::{Workspace, run_checked};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const CONFIG: &str = "etc/raftwerk/raftwerk.toml";

/// Each file in `native/service`, with its path in the package and its mode.
const SERVICE: [(&str, &str, &str); 6] = [
    ("raftwerk.toml", CONFIG, "644"),
    (
        "raftwerk.service",
        "usr/lib/systemd/system/raftwerk.service",
        "644",
    ),
    ("sysusers.conf", "usr/lib/sysusers.d/raftwerk.conf", "644"),
    ("postinst", "DEBIAN/postinst", "755"),
    ("prerm", "DEBIAN/prerm", "755"),
    ("postrm", "DEBIAN/postrm", "755"),
];

/// Each shell, with its completion directory under `usr/share` and the file name.
const SHELLS: [(&str, &str, &str); 3] = [
    ("bash", "bash-completion/completions", "raftwerk"),
    ("fish", "fish/vendor_completions.d", "raftwerk.fish"),
    ("zsh", "zsh/vendor-completions", "_raftwerk"),
];

/// Packages a binary for the host architecture, and returns the package's path.
pub fn run(workspace: &Workspace, binary: &Path) -> Result<PathBuf> {
    let resolved = binary.canonicalize();
    let binary = resolved.with_context(|| format!("no binary at {}", binary.display()))?;
    let arch = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => bail!("there is no Debian package for {other}; use `cargo xtask package`"),
    };
    let root = workspace.target.join("package/deb");
    if root.exists() {
        fs::remove_dir_all(&root)?;
    }
    let install = |from: &Path, to: &str, mode: &str| {
        let mut install = workspace.command("install");
        run_checked(
            install
                .args(["-D", "--mode", mode])
                .arg(from)
                .arg(root.join(to)),
        )
    };
    install(&binary, "usr/bin/raftwerk", "755")?;
    for (name, to, mode) in SERVICE {
        install(&Path::new("native/service").join(name), to, mode)?;
    }
    add_manuals(workspace, &binary, &root.join("usr/share"))?;
    fs::write(root.join("DEBIAN/conffiles"), format!("/{CONFIG}\n"))?;
    fs::write(root.join("DEBIAN/control"), control(arch))?;
    // Make the files world-readable regardless of the umask.
    run_checked(
        workspace
            .command("chmod")
            .args(["-R", "u+rwX,go+rX,go-ws"])
            .arg(&root),
    )?;
    let package = root.with_file_name(format!("raftwerk_{VERSION}_{arch}.deb"));
    let mut build = workspace.command("dpkg-deb");
    build.args(["--root-owner-group", "-Zgzip", "-z6", "--build"]);
    run_checked(build.arg(&root).arg(&package).stdout(std::io::stderr()))?;
    Ok(package)
}

/// Adds the documentation, and the man pages and completions that the binary generates.
fn add_manuals(workspace: &Workspace, binary: &Path, share: &Path) -> Result<()> {
    let docs = share.join("doc/raftwerk");
    let pages = share.join("man/man1");
    fs::create_dir_all(&docs)?;
    run_checked(
        workspace
            .command("cp")
            .args(["-R", "--parents"])
            .args(CONTENT)
            .arg(&docs),
    )?;
    fs::copy(docs.join("LICENSE-MIT"), docs.join("copyright"))?;
    run_checked(
        workspace
            .command(binary)
            .arg("man")
            .arg(&pages)
            .stdout(std::io::stderr()),
    )?;
    run_checked(workspace.command("gzip").arg("-9nr").arg(&pages))?;
    for (shell, dir, name) in SHELLS {
        fs::create_dir_all(share.join(dir))?;
        let file = File::create(share.join(dir).join(name))?;
        run_checked(
            workspace
                .command(binary)
                .args(["completion", shell])
                .stdout(file),
        )?;
    }
    Ok(())
}

fn control(arch: &str) -> String {
    // Debian sorts `0.6.0~rc.1` before `0.6.0`, but `0.6.0-rc.1` after it.
    let version = VERSION.replace('-', "~");
    format!(
        "Package: raftwerk
Version: {version}
Architecture: {arch}
Maintainer: The Raftwerk authors
Depends: systemd | systemd-sysusers
Section: database
Priority: optional
Description: replicated key-value store built on Raft
 A node, its command line, and a web page that shows the cluster at work.
"
    )
}

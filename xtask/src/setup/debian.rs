//! Installs Debian's packages, as root or through a `sudo` that asks for no password.

use std::process::{Command, Stdio};

use anyhow::Result;

use crate::tools;
use crate::workspace::{Workspace, must};

/// A way to run `apt-get` with the rights that it needs.
pub struct Installer {
    sudo: bool,
}

impl Installer {
    /// `None` on other systems, and for a user who would be asked for a password.
    pub fn find() -> Option<Self> {
        tools::find("apt-get")?;
        let sudo = !tools::is_root();
        let may_sudo = || {
            let tried = Command::new("sudo")
                .args(["--non-interactive", "true"])
                .output();
            tried.is_ok_and(|tried| tried.status.success())
        };
        (!sudo || may_sudo()).then_some(Self { sudo })
    }

    pub fn install(&self, workspace: &Workspace, packages: &[&str]) -> Result<()> {
        eprintln!("installing {}", packages.join(" "));
        must(self.apt(workspace).arg("update"))?;
        let mut install = self.apt(workspace);
        install.args(["install", "--yes", "--no-install-recommends"]);
        must(install.args(packages))
    }

    fn apt(&self, workspace: &Workspace) -> Command {
        let mut command = workspace.command(if self.sudo { "sudo" } else { "env" });
        command.args(["DEBIAN_FRONTEND=noninteractive", "apt-get", "-qq"]);
        // Errors still show; the rest is some hundred lines about unpacking.
        command.stdin(Stdio::null()).stdout(Stdio::null());
        command
    }
}

/// The command with which a person installs these packages.
pub fn command(packages: &[&str]) -> String {
    format!(
        "sudo apt-get update && sudo apt-get install --no-install-recommends {}",
        packages.join(" ")
    )
}

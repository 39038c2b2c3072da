//! Installs Debian packages if the user allowed it, as root or through a passwordless `sudo`.

use std::process::Stdio;

use anyhow::{Result, ensure};

use super::try_output;
use crate::tools;
use crate::workspace::{Workspace, run_checked};

pub fn install(workspace: &Workspace, packages: &[&str]) -> Result<()> {
    let names = packages.join(" ");
    ensure!(
        tools::find("apt-get").is_some(),
        "install your system's equivalent of the Debian packages `{names}`"
    );
    let manually = format!("run `sudo apt-get install --no-install-recommends {names}`");
    ensure!(workspace.may_install, "pass --install, or {manually}");
    let sudo = !tools::is_root();
    ensure!(
        !sudo || try_output(workspace, &["sudo", "--non-interactive", "true"]).is_some(),
        manually
    );
    let apt = || {
        let mut command = workspace.command(if sudo { "sudo" } else { "env" });
        command.args(["DEBIAN_FRONTEND=noninteractive", "apt-get", "-qq"]);
        // Discard hundreds of lines about unpacking. Errors still appear on standard error.
        command.stdin(Stdio::null()).stdout(Stdio::null());
        command
    };
    eprintln!("installing {names}");
    run_checked(apt().arg("update"))?;
    let install = ["install", "--yes", "--no-install-recommends"];
    run_checked(apt().args(install).args(packages))
}

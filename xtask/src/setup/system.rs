//! Features of the host that some tests require, and that xtask cannot install.

use super::try_output;
use crate::tools;
use crate::workspace::Workspace;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum System {
    /// The server runs only on Unix.
    Unix,
    /// For tests that read `/proc` or `/dev/full`.
    Linux,
    /// Unprivileged user, network and PID namespaces.
    Namespaces,
    /// Except as root, the tests keep Chromium's sandbox, which uses user namespaces on Linux.
    BrowserSandbox,
    /// The adapter for etcd's end-to-end suite fits the version that Debian 12 packages.
    Debian12,
    /// Debian's package is too old.
    NodeJs,
}

impl System {
    pub fn is_available(self, workspace: &Workspace) -> bool {
        match self {
            System::Unix => cfg!(unix),
            System::Linux => cfg!(target_os = "linux"),
            System::Namespaces => {
                let probe = "unshare --map-root-user --net --pid --mount-proc --kill-child true";
                try_output(workspace, &Vec::from_iter(probe.split(' '))).is_some()
            }
            System::BrowserSandbox => {
                !cfg!(target_os = "linux")
                    || tools::is_root()
                    || try_output(workspace, &["unshare", "--user", "true"]).is_some()
            }
            System::Debian12 => std::fs::read_to_string("/etc/debian_version")
                .is_ok_and(|version| version.starts_with("12.")),
            System::NodeJs => {
                let probe = "process.exit(parseInt(process.versions.node) >= 26 ? 0 : 1)";
                try_output(workspace, &["node", "--eval", probe]).is_some()
            }
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            System::Unix => "Linux or macOS",
            System::Linux => "Linux",
            System::Namespaces => "user namespaces",
            System::BrowserSandbox => "user namespaces for Chromium's sandbox",
            System::Debian12 => "Debian 12",
            System::NodeJs => "Node.js 26 or newer",
        }
    }

    pub fn remedy(self) -> &'static str {
        match self {
            System::Unix => "use WSL",
            System::Linux => "use a Linux virtual machine or container",
            System::Namespaces => {
                "run this step as root on Linux, or in a privileged container (Ubuntu 24.04 \
                 restricts them for other users)"
            }
            System::BrowserSandbox => "enable them, or run this step as root in a container",
            System::Debian12 => "use a privileged `debian:12` container",
            System::NodeJs => "download it from https://nodejs.org",
        }
    }
}

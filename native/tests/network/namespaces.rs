//! A private network of Linux namespaces for one test. Machine N has the address 10.9.0.N.

use crate::common::wait_blocking;
use crate::launcher::PROGRAM;
use raftwerk_launcher::Process;
use raftwerk_wire::client::Status;
use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

/// Set in the process that runs inside the namespaces.
const INSIDE: &str = "RAFTWERK_TEST_INSIDE";

const SETUP: &str = "
    mount -t tmpfs none /run
    echo '127.0.0.1 localhost' > hosts
    echo 'multi on' > host.conf
    echo 'nameserver 10.9.0.1' > resolv.conf
    echo 'hosts: files dns' > nsswitch.conf
    for file in hosts resolv.conf nsswitch.conf; do
        target=$(readlink -m /etc/$file)
        case $target in /run/*) install -D /dev/null $target; esac
        mount --bind $file /etc/$file
    done
    ip link set lo up
    ip link add switch up type bridge
    ip address add 10.9.0.100/24 dev switch
    for n in $(seq 8); do
        ip netns add m$n
        ip link add port$n up master switch type veth peer name eth0 netns m$n
        nsenter --net=/run/netns/m$n sh -ec \"
            ip address add 10.9.0.$n/24 dev eth0; ip link set eth0 up; ip link set lo up\"
    done";

#[derive(Default)]
pub struct Network {
    nodes_by_machine: BTreeMap<u8, Process>,
}

impl Network {
    /// Reruns the calling test in new namespaces and an empty directory. Returns `Some` in that
    /// inner run, and `None` in the outer one once it has passed. All its processes end with it.
    pub fn enter() -> Option<Network> {
        if std::env::var_os(INSIDE).is_some() {
            sh(SETUP);
            return Some(Network::default());
        }
        let dir = tempfile::tempdir().unwrap();
        let output = Command::new("unshare")
            .args([
                "--map-root-user",
                "--net",
                "--pid",
                "--mount-proc",
                "--kill-child",
            ])
            .arg(std::env::current_exe().unwrap())
            .args(["--exact", std::thread::current().name().unwrap()])
            .envs([(INSIDE, "1"), ("RAFTWERK_ENDPOINT", "10.9.0.1:7878")])
            .env("RESOLV_HOST_CONF", dir.path().join("host.conf"))
            .current_dir(&dir)
            .output()
            .unwrap();
        let log = fs::read(dir.path().join("log")).unwrap_or_default();
        let text = String::from_utf8([log, output.stdout, output.stderr].concat()).unwrap();
        assert!(
            output.status.success() && text.contains("1 passed"),
            "{text}"
        );
        None
    }

    /// Makes the host name `node` resolve to these machines.
    pub fn set_dns_hosts(&self, machines: impl IntoIterator<Item = u8>) {
        let lines = machines.into_iter().map(|n| format!("10.9.0.{n} node\n"));
        fs::write("hosts", lines.collect::<String>()).unwrap();
    }

    /// Starts a node on machine N, with the data directory `dN`.
    pub fn start(&mut self, machine: u8, flags: &str) {
        self.start_with_data(machine, machine, flags);
    }

    /// Starts a node on a machine. `data` numbers its data directory: 3 selects `d3`.
    pub fn start_with_data(&mut self, machine: u8, data: u8, flags: &str) {
        // As after a script's `&`, SIGINT is ignored. The group's leader is outside the PID namespace.
        let mut node = Command::new("sh");
        node.args(["-c", r#"trap '' INT; exec nsenter "$@""#, "sh"])
            .arg(format!("--net=/run/netns/m{machine}"))
            .args([
                PROGRAM,
                "node",
                "--disk-reserve=0",
                &format!("--data=d{data}"),
            ])
            .args(flags.split(' '))
            .env("RAFTWERK_LISTEN", "0.0.0.0:7878");
        let node = Process::start(node, "log".as_ref()).unwrap();
        self.nodes_by_machine.insert(machine, node);
    }

    pub fn kill(&mut self, machine: u8) {
        self.nodes_by_machine
            .remove(&machine)
            .unwrap()
            .kill()
            .unwrap();
    }

    /// Waits until the running nodes form one fully connected cluster. Returns their IDs by
    /// machine.
    pub fn wait_for_cluster(&self) -> BTreeMap<u8, u64> {
        wait_blocking("one cluster of all nodes", || {
            let id = |machine: &u8| {
                let status = status(*machine)?;
                let is_complete = status.members.len() == self.nodes_by_machine.len()
                    && status.members.iter().all(|member| member.connected);
                (is_complete && status.leader.is_some() && !status.removed)
                    .then_some((*machine, status.node.0))
            };
            self.nodes_by_machine.keys().map(id).collect()
        })
    }
}

pub fn status(machine: u8) -> Option<Status> {
    let json = try_sh(&format!(
        "curl -sf -m 5 --noproxy '*' http://10.9.0.{machine}:7878/v1/cluster"
    ));
    serde_json::from_str(&json.ok()?).ok()
}

/// Runs a shell script with `raftwerk` on its `PATH`, and returns its output or an error
/// description.
pub fn try_sh(script: &str) -> Result<String, String> {
    let script = format!("PATH=\"$(dirname \"$0\"):$PATH:/usr/sbin\"; {script}");
    let output = Command::new("sh")
        .args(["-ec", &script, PROGRAM])
        .output()
        .unwrap();
    if !output.status.success() {
        return Err(format!("{script}: {output:?}"));
    }
    Ok(String::from_utf8(output.stdout).unwrap().trim().to_string())
}

pub fn sh(script: &str) -> String {
    try_sh(script).unwrap()
}

/// Waits until the nodes' shared log contains `text` at least `times` times.
pub fn wait_for_log(text: &str, times: usize) {
    wait_blocking(text, || {
        (fs::read_to_string("log").ok()?.matches(text).count() >= times).then_some(())
    });
}

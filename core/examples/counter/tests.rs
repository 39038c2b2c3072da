//! Runs the counter as real processes, kills and restarts them, and checks the value.

use super::*;
use std::collections::BTreeMap;
use std::io::Write;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

/// Not a test: [`Cluster::start`] runs it in a child process to get a node.
#[test]
#[ignore = "the entry point of child processes"]
fn node_process() -> Result<()> {
    let (Ok(dir), Ok(id)) = (env::var("COUNTER_DIR"), env::var("COUNTER_ID")) else {
        return Ok(());
    };
    // Stdin closes when the test exits, even if it is killed.
    thread::spawn(|| {
        let _ = std::io::stdin().read_line(&mut String::new());
        std::process::exit(1);
    });
    node::serve(Path::new(&dir), NodeId(id.parse()?))
}

struct Cluster {
    dir: PathBuf,
    processes: BTreeMap<u64, Child>,
}

impl Cluster {
    fn start(&mut self, id: u64) -> Result<()> {
        let child = Command::new(env::current_exe()?)
            .args(["--exact", "tests::node_process", "--ignored"])
            .env("COUNTER_DIR", &self.dir)
            .env("COUNTER_ID", id.to_string())
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .spawn()?;
        self.processes.insert(id, child);
        Ok(())
    }

    fn kill(&mut self, id: u64) -> Result<()> {
        // Unpublish the port first, since another program may get it next.
        let _ = fs::remove_file(network::address_file(&self.dir, NodeId(id)));
        let mut child = self.processes.remove(&id).ok_or("not running")?;
        assert_eq!(child.try_wait()?, None, "node {id} exited by itself");
        child.kill()?;
        child.wait()?;
        Ok(())
    }

    fn add(&self, id: u64, amount: u64) -> Result<u64> {
        call(&self.dir, &Request::Add { id, amount })
    }

    /// The first successful read from this node. It must be up to date, however far behind it was.
    fn read_from(&self, id: u64) -> u64 {
        let started = Instant::now();
        loop {
            match network::request(&self.dir, NodeId(id), &Request::Get) {
                Ok(Ok(value)) => return value,
                failure => assert!(started.elapsed() < CLIENT_TIMEOUT, "{failure:?}"),
            }
            thread::sleep(Duration::from_millis(20));
        }
    }
}

#[test]
fn counter_survives_crashes_and_gains_a_member() -> Result<()> {
    let temporary = tempfile::tempdir()?;
    let dir = temporary.path().join("cluster");
    init(&dir)?;
    assert!(init(&dir).is_err(), "a second bootstrap must fail");
    let mut cluster = Cluster {
        dir: dir.clone(),
        processes: BTreeMap::new(),
    };
    (1..=3).try_for_each(|id| cluster.start(id))?;

    // Each node, and so at some point the leader, misses enough entries to need a snapshot.
    let mut total = 0;
    for id in 1..=3 {
        cluster.kill(id)?;
        for _ in 0..15 {
            total += 1;
            let request_id = total;
            assert_eq!(cluster.add(request_id, 1)?, total);
        }
        cluster.start(id)?;
        assert_eq!(cluster.read_from(id), total);
    }

    cluster.start(4)?;
    call(&dir, &Request::AddMember(NodeId(4)))?;
    assert_eq!(cluster.read_from(4), total);

    // Kill all nodes, and leave a torn write in one log.
    (1..=4).try_for_each(|id| cluster.kill(id))?;
    let mut log = fs::File::options().append(true).open(dir.join("2.log"))?;
    log.write_all(b"{\"seq\":")?;
    let joined = Storage::open(&dir, NodeId(4))?;
    assert!(
        joined.durable().snapshot.is_some(),
        "node 4 joined from a snapshot"
    );

    (2..=4).try_for_each(|id| cluster.start(id))?;
    let used_request_id = 1;
    assert_eq!(
        cluster.add(used_request_id, 1)?,
        total,
        "a retried request is ignored"
    );
    assert_eq!(cluster.add(total + 1, 100)?, total + 100);
    assert_eq!(cluster.read_from(4), total + 100);
    (2..=4).try_for_each(|id| cluster.kill(id))
}

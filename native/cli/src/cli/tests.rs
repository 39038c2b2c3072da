//! Tests command-line parsing.

use super::*;
use raftwerk_wire::client::{MemberChange, ReadMode};
use raftwerk_wire::ids::NodeId;
use std::path::Path;

fn parse(line: &str) -> anyhow::Result<CliCommand> {
    let words = std::iter::once("raftwerk").chain(line.split_whitespace());
    super::parse(words.map(OsString::from)).map_err(anyhow::Error::from)
}

#[test]
fn clap_definition_is_valid() {
    command_definition().debug_assert();
}

#[test]
fn play_defaults_match_the_readme() {
    let Ok(CliCommand::Play(flags)) = parse("play") else {
        panic!("play")
    };
    assert_eq!(
        (flags.nodes, flags.port, flags.no_open),
        (None, 7878, false)
    );
    assert_eq!(flags.data, Path::new("./data/play"));
    let Ok(CliCommand::Play(flags)) = parse("play --nodes 3 --port 0 --data d --no-open") else {
        panic!("play with flags")
    };
    assert_eq!((flags.nodes, flags.port, flags.no_open), (Some(3), 0, true));
}

#[test]
fn endpoints_are_repeated_or_separated_by_commas() {
    let Ok(CliCommand::Get(flags)) =
        parse("get k --read stale --endpoint http://a:1 --endpoint http://b:2,http://c:3 --json")
    else {
        panic!("get")
    };
    let client_flags = &flags.client_flags;
    assert_eq!(
        client_flags.endpoints,
        ["http://a:1", "http://b:2", "http://c:3"]
    );
    assert_eq!((flags.read, client_flags.json), (ReadMode::Stale, true));
}

#[test]
fn invalid_arguments_are_explained() {
    assert!(
        parse("get k --read newest")
            .unwrap_err()
            .to_string()
            .contains("leader, lease, follower, quorum or stale")
    );
    assert!(parse("put k").unwrap_err().to_string().contains("VALUE"));
    assert!(parse("play --port 70000").is_err());
    assert!(parse("play --nodes 10").is_err());
    let Ok(CliCommand::Node(flags)) = parse("node --id 1 --data ./no-such-place") else {
        panic!("node")
    };
    let message = flags.options().unwrap_err().to_string();
    assert!(
        message.contains("/no-such-place") && message.contains("--cluster"),
        "{message}"
    );
    assert!(parse("dance").is_err());
}

#[test]
fn node_flags_become_options() {
    let line = "node --id 2 --data d --listen 127.0.0.1:7902 --advertise http://h:7902 \
                --cluster 00ff --initial-cluster 1=http://h:7901,2=http://h:7902 --enable-chaos \
                --heartbeat-ms 20 --election-ms-min 200ms --election-ms-max 0.4s";
    let Ok(CliCommand::Node(flags)) = parse(line) else {
        panic!("node")
    };
    let options = flags.options().unwrap();
    assert_eq!((options.id, options.cluster.0), (NodeId(2), 255));
    assert_eq!(
        options.initial_cluster[1],
        (NodeId(2), "http://h:7902".to_string())
    );
    assert!(options.api.enable_chaos && options.page.is_some());
    assert_eq!(options.election_ms_max, Some(400));
    for bad in ["1=http://h:1,2", "x=http://h:1", "1http"] {
        let line = format!("node --id 1 --data d --cluster 1 --initial-cluster {bad}");
        assert!(
            parse(&line)
                .unwrap_err()
                .to_string()
                .contains("1=http://host:port"),
            "{bad}"
        );
    }
    assert!(parse("node --id 1 --data d --cluster xyz --initial-cluster 1=http://h:1").is_err());
}

/// `host:port` is accepted wherever a node address is, and is expanded to a full URL.
#[test]
fn host_and_port_expand_to_a_url() {
    let line =
        "node --id 1 --data d --cluster 1 --advertise :7901 --initial-cluster 1=:7901,2=h:2/";
    let Ok(CliCommand::Node(flags)) = parse(line) else {
        panic!("node")
    };
    let options = flags.options().unwrap();
    assert_eq!(options.advertise.as_deref(), Some("http://127.0.0.1:7901"));
    let urls = options.initial_cluster.iter().map(|(_, url)| url.as_str());
    assert!(urls.eq(["http://127.0.0.1:7901", "http://h:2"]));
    let line = "node --id 4 --data d --cluster 1 --advertise h:4 --join h:1,http://h:2";
    let Ok(CliCommand::Node(flags)) = parse(line) else {
        panic!("node")
    };
    assert_eq!(flags.options().unwrap().join, ["http://h:1", "http://h:2"]);
    let Ok(CliCommand::Member { command }) = parse("member add 4 h:4") else {
        panic!("member")
    };
    let (_, request) = command.split();
    let url = "http://h:4".to_string();
    assert_eq!(
        request.unwrap().change,
        MemberChange::Add { id: NodeId(4), url }
    );
}

/// Values are arbitrary, but a misspelled flag is still rejected where no value is expected.
#[test]
fn values_may_begin_with_a_dash() {
    for line in [
        "put neg -5",
        "put neg -5 --json",
        "put cert -----BEGIN",
        "put a --if-value -5 -6",
        "list --after -dash",
        "backup f --prefix -dash",
        "restore f --below -dash",
        "put a -",
    ] {
        assert!(parse(line).is_ok(), "{line}");
    }
    for line in [
        "put a b --jsno",
        "get --jsno",
        "del a --prefx",
        "del a --all",
        "del a --prefix --if-revision 5",
        "put a b --if-revision 5 --if-value 6",
        "put a b --if-absent --if-value 6",
        "put a b --if-absent --prev",
    ] {
        assert!(parse(line).is_err(), "{line}");
    }
}

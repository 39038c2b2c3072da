//! Samples of the peer protocol.

use super::{LANE, Samples, entries, snapshot};
use raftwerk_core::*;
use raftwerk_wire::frame::{self, Chunk, ChunkAck, PeerHello};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};

/// One Raft message of each kind.
fn messages() -> Vec<(&'static str, Body)> {
    let lane = LANE;
    // The leader's heartbeat round, which replies echo. `lane` is its replication session.
    let round = Round(900);
    let last = LogId::new(6, 199);
    let prev = LogId::new(6, 199);
    let append_reply = |result| Body::AppendReply {
        lane,
        round,
        result,
        token: AgeToken::default(),
    };
    let accepted = AppendResult::Accepted {
        durable: Index(199),
        received: Index(203),
    };
    // `probe` is the previous entry that did not match, and `hint` tells the leader where to retry.
    let refused = AppendResult::Refused {
        probe: prev,
        hint: LogId::new(5, 100),
    };
    // `Regaining` and `Lacking` are the success and the rejection of a follower that is recovering
    // entries lost to disk corruption.
    let regaining = AppendResult::Regaining {
        durable: Index(120),
        received: Index(150),
    };
    let lacking = AppendResult::Lacking {
        probe: prev,
        hint: LogId::new(5, 100),
    };
    let append = |entries, proof: Option<Proof>| Body::Append {
        lane,
        round,
        prev,
        entries,
        commit: Index(198),
        standing: Standing(proof.map(Box::new)),
    };
    // A heartbeat may carry a `Proof` (wrapped in `Standing`) that tells the follower how stale it
    // is. This one says that a majority confirmed the leader 3,000 time units before the follower's
    // token `heard` arrived, and that the log up to index 200 holds all writes completed by then.
    let proof = Proof {
        heard: AgeToken(u64::MAX),
        before: Span(3_000),
        covers: Index(200),
    };
    let proposed = Term(8);
    // The ID of a read request.
    let request = 1 << 33;
    let granted = true;
    let index = Some(Index(200));
    let meta = snapshot();
    let matched = Index(190);
    let membership = LogId::new(5, 150);
    vec![
        ("pre-vote", Body::PreVote { proposed, last }),
        ("pre-vote-reply", Body::PreVoteReply { proposed, granted }),
        (
            "vote",
            Body::Vote {
                last,
                transfer: true,
            },
        ),
        ("vote-reply", Body::VoteReply { granted }),
        ("heartbeat", append(Entries::default(), Some(proof))),
        ("append", append(entries().into(), None)),
        ("accepted", append_reply(accepted)),
        ("refused", append_reply(refused)),
        ("outdated", append_reply(AppendResult::Outdated)),
        ("regaining", append_reply(regaining)),
        ("lacking", append_reply(lacking)),
        ("read-index", Body::ReadIndex { request }),
        ("read-index-reply", Body::ReadIndexReply { request, index }),
        // `lane` identifies the replication session, and `round` the heartbeat round.
        (
            "offer",
            Body::SnapshotOffer {
                lane,
                round,
                meta: meta.into(),
            },
        ),
        (
            "offer-reply",
            Body::SnapshotReply {
                lane,
                round,
                matched,
            },
        ),
        ("timeout-now", Body::TimeoutNow { last, lane }),
        // For a quorum read, a node requests each voter's last log index, called its mark.
        ("read-mark", Body::ReadMark { request }),
        (
            "read-mark-reply",
            Body::ReadMarkReply {
                request,
                last: Index(203),
                membership,
            },
        ),
    ]
}

/// One peer frame of each kind.
pub fn frames() -> Samples {
    let hello = PeerHello {
        cluster: ClusterId(u128::MAX / 3),
        node: NodeId(1),
        // Random IDs of the sender's process and of its data directory.
        boot: 5,
        disk: u64::MAX,
        to: NodeId(2),
        initial_members_checksum: 0xdead_beef,
        url: "http://127.0.0.1:7901".to_string(),
    };
    let frame = |body| {
        let message = Message {
            cluster: ClusterId(77),
            from: ReplicaId(1),
            to: ReplicaId(2),
            term: Term(7),
            body,
        };
        // The envelope: the Raft group, the message's sequence number and the sender's process ID.
        let group = 0;
        let serial = 12;
        let boot = 34;
        frame::encode(GroupId(group), serial, boot, &message).expect("the frame should fit")
    };
    let chunk = Chunk {
        group: GroupId(0),
        lane: LANE,
        meta: snapshot(),
        offset: 300,
        bytes: b"some of the state".to_vec(),
    };
    let ack = ChunkAck {
        group: GroupId(0),
        lane: LANE,
        last: LogId::new(6, 190),
        received_bytes: 317,
        staged: true,
    };
    let mut samples = vec![
        ("hello", hello.encode()),
        ("chunk", chunk.encode()),
        ("got", ack.encode()),
        (
            "leaders",
            frame::encode_leaders(&[raftwerk_wire::ranges::LeaderReport {
                group: GroupId(2),
                voters: vec![ReplicaId(1), ReplicaId(2), ReplicaId(4)],
                ..Default::default()
            }]),
        ),
    ];
    samples.extend(
        messages()
            .into_iter()
            .map(|(name, body)| (name, frame(body))),
    );
    samples
}

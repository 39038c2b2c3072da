//! Pinned bytes and digests, which must be the same on every platform and in every build. If one of
//! these tests fails, replicas of different builds would disagree, and old data could not be
//! loaded.

use raftwerk_kv::{Command, CommandResult, Detail, Expect, Request};

use crate::{Log, bytes};

/// A short log that uses every basic command and result.
fn history() -> Log {
    let mut log = Log::default();
    log.put("x", "1");
    let session = log.open();
    log.submit(Request::tagged(session, 1, Command::put("x", "2")));
    log.submit(Request::tagged(session, 1, Command::put("x", "2")));
    log.submit(Request::tagged(session, 3, Command::delete("nothing")));
    log.submit(Request::tagged(session, 2, Command::put("x", "late")));
    log.submit(Request::tagged(99, 1, Command::put("x", "lost")));
    log.cas("y", Expect::Revision(0), Some("3"));
    log.cas("y", Expect::Value(bytes("4")), None);
    log.cas("z", Expect::Absent, Some("5"));
    log.delete("x");
    let short = log.open();
    log.submit(Command::CloseSession { session: short });
    assert_eq!(log.append(b"noise".to_vec()), CommandResult::Malformed);
    log
}

#[test]
fn request_bytes_are_pinned() {
    // An entry has a format version, a session flag, an optional session and sequence number, a
    // command tag, the command's fields, and a checksum. Numbers are little-endian.
    let put = Request::tagged(7, 1, Command::put("x", "hi")).encode();
    assert_eq!(
        put,
        b"\x02\x01\x07\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x01\x01\0\0\0x\x02\0\0\0hi\x0c\x92\x6c\x6f"
    );
    let delete = Request::from(Command::delete("x")).encode();
    let checksummed = |content: &[u8]| Request::with_checksum(content.to_vec());
    assert_eq!(delete, checksummed(b"\x02\0\x02\x01\0\0\0x"));
    let key = bytes("x");
    let expect = Expect::Revision(258);
    let cas = Command::CompareAndSet {
        key,
        expect,
        value: Some(bytes("")),
    };
    assert_eq!(
        Request::from(cas).encode(),
        checksummed(b"\x02\0\x03\x01\0\0\0x\x02\x02\x01\0\0\0\0\0\0\x01\0\0\0\0")
    );
    let open = Request::from(Command::OpenSession).encode();
    assert_eq!(open, checksummed(b"\x02\0\x04"));
    let close = Request::from(Command::CloseSession { session: 5 }).encode();
    assert_eq!(close, checksummed(b"\x02\0\x05\x05\0\0\0\0\0\0\0"));
    for (detail, content) in [(Detail::Value, 1), (Detail::Revisions, 2)] {
        let open = Request::from(Command::OpenSession).encode_with(detail);
        assert_eq!(open, checksummed(&[3, 0, 4, content]));
    }
}

#[test]
fn digests_are_pinned() {
    let store = history().store;
    assert_eq!((store.applied(), store.revision()), (14, 6));
    let pinned = (store.digest(), store.state_digest(), store.encode().len());
    assert_eq!(pinned, (0x554f_740d_86bc_3fea, 0xb768_0edf_4870_b77b, 321));
}

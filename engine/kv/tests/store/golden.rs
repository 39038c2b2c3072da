//! Pinned bytes and digests, which must be the same on every platform and in every build. If one of
//! these tests fails, replicas of different builds would disagree, and old data could not be
//! loaded.

use raftwerk_kv::{Command, CommandResult, Detail, Expect, Request};

use crate::{Log, bytes};

/// A short log that uses every basic command and result.
fn history() -> Log {
    let mut log = Log::default();
    log.put("x", "1");
    let session = log.open_session();
    log.submit(Request::tagged(session, 1, Command::put("x", "2")));
    log.submit(Request::tagged(session, 1, Command::put("x", "2")));
    log.submit(Request::tagged(session, 3, Command::delete("nothing")));
    log.submit(Request::tagged(session, 2, Command::put("x", "late")));
    log.submit(Request::tagged(99, 1, Command::put("x", "lost")));
    log.cas("y", Expect::Revision(0), Some("3"));
    log.cas("y", Expect::Value(bytes("4")), None);
    log.cas("z", Expect::Absent, Some("5"));
    log.delete("x");
    let short = log.open_session();
    log.submit(Command::CloseSession { session: short });
    assert_eq!(log.append(b"noise".to_vec()), CommandResult::Malformed);
    log
}

#[test]
fn request_bytes_are_pinned() {
    // Numbers are little-endian, and a byte string follows its 32-bit length.
    let put = Request::tagged(7, 1, Command::put("x", "hi")).encode();
    let put_fields: [&[u8]; 8] = [
        b"\x02",               // format 2
        b"\x01",               // has a session
        b"\x07\0\0\0\0\0\0\0", // session 7
        b"\x01\0\0\0\0\0\0\0", // sequence number 1
        b"\x01",               // put
        b"\x01\0\0\0x",        // key
        b"\x02\0\0\0hi",       // value
        b"\x0c\x92\x6c\x6f",   // checksum
    ];
    assert_eq!(put, put_fields.concat());

    let cas = Command::CompareAndSet {
        key: bytes("x"),
        expect: Expect::Revision(258),
        value: Some(bytes("")),
    };
    let cas_fields: [&[u8]; 6] = [
        b"\x02\0",               // format 2, no session
        b"\x03",                 // compare-and-set
        b"\x01\0\0\0x",          // key
        b"\x02",                 // expects a revision
        b"\x02\x01\0\0\0\0\0\0", // revision 258
        b"\x01\0\0\0\0",         // has a value, which is empty
    ];
    let checksummed = |content: &[u8]| Request::with_checksum(content.to_vec());
    assert_eq!(
        Request::from(cas).encode(),
        checksummed(&cas_fields.concat())
    );

    // The third byte is the command: 2 deletes a key, 4 opens a session, and 5 closes a session.
    let delete = Request::from(Command::delete("x")).encode();
    assert_eq!(delete, checksummed(b"\x02\0\x02\x01\0\0\0x"));
    let open = Request::from(Command::OpenSession).encode();
    assert_eq!(open, checksummed(b"\x02\0\x04"));
    let close = Request::from(Command::CloseSession { session: 5 }).encode();
    assert_eq!(close, checksummed(b"\x02\0\x05\x05\0\0\0\0\0\0\0"));
    // Format 3 appends a byte for the result detail.
    for (detail, detail_byte) in [(Detail::Value, 1), (Detail::Revisions, 2)] {
        let open = Request::from(Command::OpenSession).encode_with(detail);
        assert_eq!(open, checksummed(&[3, 0, 4, detail_byte]));
    }
}

#[test]
fn digests_are_pinned() {
    let store = history().store;
    assert_eq!((store.applied(), store.revision()), (14, 6));
    assert_eq!(store.digest(), 0x554f_740d_86bc_3fea);
    assert_eq!(store.state_digest(), 0xb768_0edf_4870_b77b);
    assert_eq!(store.encode().len(), 321);
}

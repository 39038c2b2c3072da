//! Commands above the default limits need request format 6, because older members halt at them.

use raftwerk_kv::{
    Command, CommandError, CommandResult, Limits, Operation, Put, Request, Store, Transaction,
};

use crate::Log;

fn transaction(success: Vec<Operation>) -> Transaction {
    Transaction {
        success,
        ..Transaction::default()
    }
}

fn puts(count: usize, value_bytes: usize) -> Command {
    let put = |key: usize| Operation::Put(Put::new(key.to_string(), vec![0; value_bytes]));
    Command::Transaction(transaction((0..count).map(put).collect()))
}

#[test]
fn a_larger_command_needs_format_6_and_survives_a_snapshot() {
    let large_value = Command::put("x", vec![0; Limits::DEFAULT.value_bytes + 1]);
    let max_operations = puts(Limits::MAX.operations, 0);
    // `puts` takes a count and a value size. Each command exceeds one default limit.
    for command in [large_value, puts(129, 0), puts(3, 700_000), max_operations] {
        assert!(command.validate().is_err());
        assert_eq!(command.validate_within(Limits::MAX), Ok(()));
        let mut log = Log::default();
        let session = log.open();
        log.submit(Request::tagged(session, 1, command));
        // The entry's first byte is its request format, and revision 2 shows that it was executed.
        assert_eq!((log.entries[1][0], log.store.revision()), (6, 2));
        assert_eq!(Store::decode(&log.store.encode()).as_ref(), Ok(&log.store));
        // Relabel the entry as format 5, with a new checksum.
        let mut older = log.entries[1].clone();
        older.truncate(older.len() - 4);
        older[0] = 5;
        assert_eq!(
            log.append(Request::with_checksum(older)),
            CommandResult::Malformed
        );
    }
}

#[test]
fn format_6_limits_operations_and_nesting() {
    let mut deep = transaction(Vec::new());
    for _ in 0..130 {
        deep = transaction(vec![Operation::Transaction(deep)]);
    }
    for command in [
        puts(Limits::MAX.operations + 1, 0),
        Command::Transaction(deep),
    ] {
        let result = command.validate_within(Limits::MAX);
        assert_eq!(result, Err(CommandError::TooManyOperations));
        assert_eq!(Log::default().submit(command), CommandResult::Malformed);
    }
}

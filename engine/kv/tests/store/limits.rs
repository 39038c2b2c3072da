//! Commands above the default limits need request format 6, because older members halt at them.

use raftwerk_kv::{
    Command, CommandError, CommandResult, Limits, Operation, Put, Request, Store, Transaction,
};

use crate::{Log, relabel_as_format};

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
    let many_operations = puts(Limits::DEFAULT.operations + 1, 0);
    let large_total = puts(3, 700_000);
    for command in [large_value, many_operations, large_total, max_operations] {
        assert!(command.validate().is_err());
        assert_eq!(command.validate_within(Limits::MAX), Ok(()));
        let mut log = Log::default();
        let session = log.open_session();
        log.submit(Request::tagged(session, 1, command));
        // The first entry opened the session. Revision 2 shows that the command was executed.
        let entry = log.entries[1].clone();
        assert_eq!(Request::version_of(&entry), 6);
        assert_eq!(log.store.revision(), 2);
        assert_eq!(Store::decode(&log.store.encode()).as_ref(), Ok(&log.store));
        // Format 5 must reject the same command.
        assert_eq!(
            log.append(relabel_as_format(&entry, 5)),
            CommandResult::Malformed
        );
    }
}

#[test]
fn format_6_limits_operations_and_nesting() {
    let mut deep = transaction(Vec::new());
    // The higher operation limit of format 6 does not raise the depth limit of about 128.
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

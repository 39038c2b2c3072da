//! Estimates the size of a transaction's response before its keys are read.

use super::errors::RequestError;
use super::{Call, write_size};
use raftwerk_kv::{Command, Keys, MAX_OPERATIONS, Operation, Range, Store, Transaction};
use raftwerk_net::background;
use raftwerk_net::budget::response;
use raftwerk_net::grpc::{Code, Status};
use raftwerk_net::limits::ANSWERS_BYTES;

/// The memory of a key in a response, without the bytes that it shares with the store.
pub const KEY_BYTES: usize = 256;

/// With this many keys a response is beyond what a budget counts, whatever their values are.
const COUNTED_KEYS: usize = ANSWERS_BYTES / 4 / KEY_BYTES;

/// The reads of a transaction may cover this many keys together, or twice the store if that is more.
const TRANSACTION_KEYS: usize = 1 << 20;

const REPEATS: Status = Code::ResourceExhausted.says(
    "this transaction would scan the store more than twice. Nothing was done; set limits on its \
     reads",
);

/// Reserves memory for a read-only transaction on this store.
pub async fn reserve_for_reads(transaction: &Transaction, store: &Store) -> Result<(), Status> {
    Ok(response::reserve(bytes_of(&reads(transaction), store, false)?).await?)
}

/// The response size of a write transaction, which is rejected if it would be too expensive.
pub async fn of_write(call: &Call, transaction: &Transaction) -> Result<usize, RequestError> {
    let is_copy = !call.group.leads();
    let may_be_long = |range: &Range| is_copy || !matches!(range.keys, Keys::One(_));
    let reads = reads(transaction);
    if reads.len() > MAX_OPERATIONS
        || reads.iter().any(may_be_long)
        || write_size::compares_intervals(transaction)
    {
        return Box::pin(of_large_write(call, transaction, &reads, is_copy)).await;
    }
    Ok(0)
}

async fn of_large_write(
    call: &Call,
    transaction: &Transaction,
    reads: &[Range],
    is_copy: bool,
) -> Result<usize, RequestError> {
    let found = call.group.copy(call.origin(), None).await;
    let store = found.map_err(|error| call.error(error))?.result;
    // Measuring can be expensive, and its errors reveal how many keys there are.
    let allowed = call.group.node.authorize(&call.caller, |rights| {
        rights.transaction(transaction, &store)
    });
    if allowed.is_err() {
        call.confirm().await?;
        let command = Command::Transaction(transaction.clone());
        call.group
            .check_command(&call.caller, &command)
            .await
            .map_err(|error| call.error(error))?;
    }
    write_size::check_work(transaction, &store)?;
    let (bytes, most) = (
        bytes_of(reads, &store, is_copy)?,
        write_size::longest_response(is_copy),
    );
    if write_size::may_exceed(transaction, &store, most) {
        response::reserve(bytes).await?;
        let transaction = transaction.clone();
        background::run(move || write_size::check_response(&transaction, &store, most))
            .await
            .map_err(Status::from)??;
    }
    Ok(bytes)
}

/// What a transaction may return, in either branch.
fn reads(transaction: &Transaction) -> Vec<Range> {
    let mut all = Vec::new();
    for operation in transaction.success.iter().chain(&transaction.failure) {
        match operation {
            Operation::Transaction(inner) => all.extend(reads(inner)),
            single => all.extend(write_size::returned_by(single)),
        }
    }
    all
}

fn bytes_of(reads: &[Range], store: &Store, is_copy: bool) -> Result<usize, Status> {
    let keys: usize = reads.iter().map(|range| store.keys_read(range)).sum();
    let everything = Range {
        revision: 1,
        ..Range::of(Keys::all())
    };
    if keys > TRANSACTION_KEYS && keys > 2 * store.keys_read(&everything) {
        return Err(REPEATS);
    }
    let mut bytes = KEY_BYTES * keys;
    if is_copy {
        let mut lengths = reads.iter().flat_map(|range| store.lengths_read(range));
        bytes += lengths.by_ref().take(COUNTED_KEYS).sum::<usize>();
        // The event loop runs on this thread, so the rest is not added up.
        bytes += lengths.next().map_or(0, |_| ANSWERS_BYTES);
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_kv::{Command, Order, Request};

    #[test]
    fn a_transaction_counts_what_it_can_return() {
        let mut store = Store::new();
        for index in 1..=1_000 {
            let put = Command::put(format!("{index:04}"), "v".repeat(96));
            store.apply(index, 0, &Request::from(put).encode());
        }
        let all = Range::of(Keys::all());
        let page = Range {
            limit: 10,
            ..all.clone()
        };
        let sorted = Range {
            order: Order::Version,
            ..page.clone()
        };
        for (read, keys) in [(&all, 1_000), (&page, 10), (&sorted, 1_000)] {
            let bytes = |is_copy| bytes_of(std::slice::from_ref(read), &store, is_copy);
            assert_eq!(bytes(false), Ok(keys * KEY_BYTES));
            assert_eq!(bytes(true), Ok(keys * (KEY_BYTES + 100)));
        }
        assert!(bytes_of(&vec![all.clone(); 1_000], &store, true).is_ok());
        assert_eq!(bytes_of(&vec![all; 1_100], &store, false), Err(REPEATS));
    }
}

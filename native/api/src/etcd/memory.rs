//! Waits for the memory of a response before its keys are read, by how many there can be.

use super::errors::{BUSY, RequestError};
use super::{Call, write_size};
use crate::group::store_of;
use raftwerk_channels::inbox::Query;
use raftwerk_kv::{Keys, MAX_OPERATIONS, Operation, Range, Store, Transaction};
use raftwerk_net::background;
use raftwerk_net::budget::{ANSWERS, Part};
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

/// For a response with at most this many bytes.
pub async fn for_bytes(bytes: usize) -> Result<Part, Status> {
    ANSWERS.take(bytes).await.ok_or(BUSY)
}

/// For a transaction at this store. If `is_copy`, its values will come from another node.
pub async fn for_transaction(
    transaction: &Transaction,
    store: &Store,
    is_copy: bool,
) -> Result<Part, Status> {
    for_bytes(bytes_of(&reads(transaction), store, is_copy)?).await
}

/// For a transaction that goes into the log. Afterwards it would be too late to wait.
pub async fn for_write(call: &Call, transaction: &Transaction) -> Result<Part, RequestError> {
    let is_copy = call.group.leader.borrow().leader != Some(call.group.node.id);
    let may_be_long = |range: &Range| is_copy || !matches!(range.keys, Keys::One(_));
    let reads = reads(transaction);
    if reads.len() > MAX_OPERATIONS
        || reads.iter().any(may_be_long)
        || write_size::compares_intervals(transaction)
    {
        return Box::pin(for_long_write(call, transaction, &reads, is_copy)).await;
    }
    Ok(Part::default())
}

async fn for_long_write(
    call: &Call,
    transaction: &Transaction,
    reads: &[Range],
    is_copy: bool,
) -> Result<Part, RequestError> {
    let found = call.group.read(call.origin(), None, Query::All).await;
    let store = store_of(found.map_err(|error| call.error(error))?.result)?;
    write_size::check_work(transaction, &store)?;
    let part = for_bytes(bytes_of(reads, &store, is_copy)?).await?;
    let most = write_size::longest_response(is_copy);
    if !write_size::may_exceed(transaction, &store, most) {
        return Ok(part);
    }
    let transaction = transaction.clone();
    let check = move || write_size::check_response(&transaction, &store, most);
    let (checked, part) = apart(part, check).await?;
    checked?;
    Ok(part)
}

/// Runs work on another thread, which keeps its memory even if the call is cancelled.
pub async fn apart<T: Send + 'static>(
    part: Part,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<(T, Part), Status> {
    Ok(background::run(move || (work(), part)).await?)
}

/// The same if the part is counted. Otherwise the work is short, and is done at once.
pub async fn apart_if_counted<T: Send + 'static>(
    part: Part,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<(T, Part), Status> {
    match part.is_counted() {
        true => apart(part, work).await,
        false => Ok((work(), part)),
    }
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

    #[tokio::test]
    async fn only_a_short_response_is_made_on_the_thread_of_its_connection() {
        let thread = || std::thread::current().id();
        for (keys, is_here) in [(1, true), (100, false)] {
            let part = for_bytes(keys * KEY_BYTES).await.unwrap();
            let (there, _) = apart_if_counted(part, thread).await.unwrap();
            assert_eq!(there == thread(), is_here);
        }
    }
}

//! `RangeStream` of etcd 3.7: the result of `Range` in several responses, of which only the last has
//! the header, `more` and `count`.
//!
//! All keys are read at one revision, a page at a time. So a slow client makes the node hold only one
//! page, and as in etcd, the call fails if a compaction overtakes it. With a sort target, the whole result
//! is one page, which takes as much memory as `Range`.

use super::encode::Shared;
use super::errors::rejected;
use super::pb::range_request::SortOrder;
use super::{EtcdCall, pb, requests, responses};
use crate::limits::{RANGE_STREAM_BYTES, RANGE_STREAM_KEYS};
use crate::service::read_keys;
use futures_util::{Stream, TryStreamExt, stream};
use raftwerk_kv::{KeyValue, Order, Range};
use raftwerk_net::budget::{Reservation, response};
use raftwerk_net::grpc::{Code, Status};

const UNSUPPORTED_ORDER: Status =
    Code::Unimplemented.with_static("RangeStream does not support custom sort orders; use Range");

type Response = Shared<pb::RangeStreamResponse>;

pub fn range_stream(
    call: EtcdCall,
    request: pb::RangeRequest,
) -> impl Stream<Item = Result<Response, Status>> {
    let responses = |reader| stream::try_unfold(Some(reader), next);
    stream::once(Reader::open(call, request))
        .map_ok(responses)
        .try_flatten()
}

/// The next response, and the reader if more follow.
async fn next(reader: Option<Reader>) -> Result<Option<(Response, Option<Reader>)>, Status> {
    let Some(mut reader) = reader else {
        return Ok(None);
    };
    let mut response = reader.take().await?;
    let is_last = reader.page.as_slice().is_empty() && reader.rest.is_none();
    if is_last {
        response.header = reader.call.header(reader.revision);
        response.more = reader.more;
        response.count = reader.count.cast_signed();
    }
    let range_response = Some(response);
    // The response's memory is already covered by the reservation for its page.
    response::share(&reader.reservation);
    let response = Shared(pb::RangeStreamResponse { range_response });
    Ok(Some((response, (!is_last).then_some(reader))))
}

/// Reads the keys of one call page by page. A page may fill several responses.
struct Reader {
    call: EtcdCall,
    /// The store revision and the total key count when the call started.
    revision: u64,
    count: u64,
    /// Keys read but not yet sent.
    page: std::vec::IntoIter<KeyValue>,
    /// Whether more keys follow this page.
    more: bool,
    /// The memory reservation for `page`.
    reservation: Reservation,
    /// What is left to read; `None` after the last key, or at the client's limit.
    rest: Option<Range>,
}

impl Reader {
    async fn open(call: EtcdCall, request: pb::RangeRequest) -> Result<Reader, Status> {
        let range = requests::range(&request)?;
        // As in etcd, a sort target without an order is accepted.
        let has_order = request.sort_order != i32::from(SortOrder::None);
        if range.descending || (range.order != Order::Key && has_order) {
            return Err(UNSUPPORTED_ORDER);
        }
        let mut reader = Reader {
            call,
            revision: 0,
            count: 0,
            page: Vec::new().into_iter(),
            more: false,
            reservation: Reservation::default(),
            rest: None,
        };
        let (revision, count) = reader.read(range, !request.serializable).await?;
        reader.revision = revision;
        reader.count = count;
        Ok(reader)
    }

    /// Reads the first page of `range` into `self.page`, and stores the remainder in `self.rest`.
    /// Returns the revision of the store, and the number of keys in `range`.
    async fn read(&mut self, mut range: Range, linearizable: bool) -> Result<(u64, u64), Status> {
        // A limit of 0 means no limit.
        let limit = if range.limit == 0 {
            u64::MAX
        } else {
            range.limit
        };
        // Only in key order can a page continue after the previous one.
        if range.order == Order::Key {
            range.limit = limit.min(RANGE_STREAM_KEYS);
        }
        // Release the previous page first. Waiting for the budget while holding part of it could
        // deadlock.
        self.page = Default::default();
        self.reservation = Reservation::default();
        let store = self
            .call
            .scan(vec![range.keys.clone()], linearizable)
            .await?;
        let revision = store.revision();
        let found = read_keys(store, range.clone()).await?.map_err(rejected)?;
        let keys_left = limit - found.items.len() as u64;
        let has_next_page = found.more && keys_left > 0;
        let last = found.items.last().filter(|_| has_next_page);
        // Later pages read at the same revision as this one, so that the stream is one snapshot.
        // Revision 0 means "current", so replace it with the actual number.
        self.rest = last.map(|last| Range {
            keys: range.keys.clone().after(Some(&last.key)),
            revision: if range.revision == 0 {
                revision
            } else {
                range.revision
            },
            limit: keys_left,
            ..range
        });
        self.page = found.items.into_iter();
        self.more = found.more;
        // Take over the memory that `read_keys` has reserved for the page.
        self.reservation = response::take();
        Ok((revision, found.count))
    }

    /// The keys of the next response.
    async fn take(&mut self) -> Result<pb::RangeResponse, Status> {
        if self.page.as_slice().is_empty()
            && let Some(rest) = self.rest.take()
        {
            // `rest` names a revision that this replica already has, so a stale read is enough.
            self.read(rest, /* linearizable */ false).await?;
        }
        let mut response = pb::RangeResponse::default();
        let mut bytes = 0;
        while bytes < RANGE_STREAM_BYTES
            && let Some(item) = self.page.next()
        {
            bytes += item.key.len() + item.value.len();
            response.kvs.push(responses::key_value(item));
        }
        Ok(response)
    }
}

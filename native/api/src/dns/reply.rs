//! Parses a DNS query and encodes its response.
//!
//! Queries share their threads with the event loop. There they read only the keys that fill a UDP
//! response, in time slices. Anything longer runs in the background.

use super::expiry::Expiries;
use super::records::Lookup;
use super::service::{Directory, MAX_RECORDS};
use super::{DnsSource, cluster};
use hickory_proto::op::{
    Edns, Header, Message, MessageType, Metadata, OpCode, Query, ResponseCode,
};
use hickory_proto::rr::{DNSClass, RecordType};
use hickory_proto::serialize::binary::{BinDecodable, BinEncodable, BinEncoder};
use raftwerk_net::dns::UDP_BYTES;
use raftwerk_net::{background, time_slice};
use std::sync::Arc;
use tokio::sync::Semaphore;

/// The longest TTL of records that may be outdated, in seconds.
const OUTDATED_TTL: u32 = 5;

/// The size of an A record. Others are hardly ever smaller.
const MIN_RECORD_BYTES: usize = 16;

/// The most records that a query handles on the event loop's threads.
const INLINE_RECORDS: usize = UDP_BYTES as usize / MIN_RECORD_BYTES;

/// A search that has not found enough is repeated with this many times its limit.
const LIMIT_GROWTH: usize = 8;

/// The queries that may run in the background at once. Many threads would outweigh the event loop's,
/// despite their lower priority.
const BACKGROUND_QUERIES: usize = 2;

/// The transport on which a query arrived.
#[derive(Clone, Copy)]
pub enum Transport {
    Udp,
    Tcp,
}

/// Answers DNS queries from one node's data.
pub struct Responder<S> {
    pub source: Arc<S>,
    expiries: Expiries,
    background_queries: Semaphore,
}

impl<S: DnsSource> Responder<S> {
    pub fn new(source: Arc<S>) -> Self {
        Responder {
            source,
            expiries: Expiries::default(),
            background_queries: Semaphore::new(BACKGROUND_QUERIES),
        }
    }

    /// Returns `None` if the message is not a query, so that two servers cannot reply to each other
    /// forever.
    pub async fn reply(&self, bytes: &[u8], transport: Transport) -> Option<Vec<u8>> {
        let header = Header::from_bytes(bytes)
            .ok()
            .filter(|header| header.message_type == MessageType::Query)?;
        let mut reply = Message::response(header.id, header.op_code);
        reply.metadata = Metadata::response_from_request(&header);
        let Some(question) = Message::from_vec(bytes)
            .ok()
            .filter(|question| question.queries.len() == 1)
        else {
            reply.metadata.response_code = ResponseCode::FormErr;
            return reply.to_vec().ok();
        };
        let query = question.queries.first()?;
        reply.add_query(query.clone());
        if let Some(request_edns) = &question.edns {
            let edns = reply.edns.insert(Edns::new()).set_max_payload(UDP_BYTES);
            // The "DNSSEC OK" bit must be copied to the response (RFC 3225, section 3).
            edns.set_dnssec_ok(request_edns.flags().dnssec_ok);
        }
        let is_transfer = matches!(query.query_type, RecordType::AXFR | RecordType::IXFR);
        let limit = match transport {
            Transport::Udp => question.max_payload().min(UDP_BYTES),
            Transport::Tcp => u16::MAX,
        };
        // Only EDNS version 0 exists.
        let code = if question.version() > 0 {
            ResponseCode::BADVERS
        } else if question.op_code != OpCode::Query {
            ResponseCode::NotImp
        } else if query.query_class != DNSClass::IN || is_transfer {
            ResponseCode::Refused
        } else {
            let (Ok(code) | Err(code)) = self.fill(query, &mut reply, limit).await;
            code
        };
        reply.metadata.response_code = code;
        reply.metadata.authoritative =
            matches!(code, ResponseCode::NoError | ResponseCode::NXDomain);
        let records = reply.answers.len() + reply.additionals.len();
        self.run(records, move || encode_fitting(reply, limit))
            .await?
    }

    /// Runs work on this many records. Returns `None` if it has panicked.
    async fn run<T: Send + 'static>(
        &self,
        records: usize,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        if records <= INLINE_RECORDS {
            time_slice::wait().await;
            return Some(work());
        }
        let _permit = self.background_queries.acquire().await;
        background::run(work).await.ok()
    }

    /// Searches until it has enough for a response of `limit` bytes.
    async fn look_up(&self, directory: Directory, query: &Query, limit: u16) -> Option<Lookup> {
        let capacity = usize::from(limit) / MIN_RECORD_BYTES;
        let mut max_records = capacity.min(INLINE_RECORDS);
        loop {
            let mut directory = directory.clone();
            directory.reset_limit(max_records);
            let query = query.clone();
            let search = move || {
                let mut lookup = Lookup::run(directory, &query);
                // The additional records are the first to be left out.
                if lookup.answers.len() >= capacity {
                    lookup.additionals.clear();
                }
                lookup.is_sufficient(capacity).then_some(lookup)
            };
            if let Some(lookup) = self.run(max_records, search).await? {
                return Some(lookup);
            }
            max_records = (max_records * LIMIT_GROWTH).min(MAX_RECORDS);
        }
    }

    /// Adds the records for `query` to `reply`, and returns the response code. `Err` holds the code
    /// of a query that failed without any records.
    async fn fill(
        &self,
        query: &Query,
        reply: &mut Message,
        limit: u16,
    ) -> Result<ResponseCode, ResponseCode> {
        // Ask first, because a node may catch up just after its store was copied.
        let may_be_outdated = self.source.may_be_outdated();
        let store = self
            .source
            .local_store()
            .await
            .ok_or(ResponseCode::ServFail)?;
        let nodes = self
            .source
            .node_urls()
            .await
            .ok_or(ResponseCode::ServFail)?;
        // Rotate by the query ID, to spread clients that always use the first address.
        let directory = Directory::new(store, cluster::services(&nodes), reply.id.into());
        let lookup = self.look_up(directory, query, limit).await;
        let lookup = lookup.ok_or(ResponseCode::ServFail)?;
        // The name may have been added since. After SERVFAIL, a resolver tries its other servers.
        if may_be_outdated && lookup.code == ResponseCode::NXDomain {
            return Err(ResponseCode::ServFail);
        }
        // A resolver must not cache a record for longer than the lease of its key lasts.
        let mut ttl = lookup
            .ttl
            .min(self.expiries.shortest(&*self.source, &lookup.leases).await);
        if may_be_outdated {
            ttl = ttl.min(OUTDATED_TTL);
        }
        reply.answers = lookup.answers;
        reply.additionals = lookup.additionals;
        // All records in a set must have the same TTL (RFC 2181, section 5.2).
        for record in reply.answers.iter_mut().chain(&mut reply.additionals) {
            record.ttl = ttl;
        }
        reply.authorities.extend(lookup.authority);
        reply.metadata.truncation = lookup.is_truncated;
        Ok(lookup.code)
    }
}

fn encode_fitting(mut reply: Message, limit: u16) -> Option<Vec<u8>> {
    let bytes = encode(&reply, limit)?;
    if reply.additionals.is_empty() || !Header::from_bytes(&bytes).ok()?.truncation {
        return Some(bytes);
    }
    // The answers may fit without the additional records, which saves the client a retry over TCP
    // (RFC 2181, section 9).
    reply.additionals.clear();
    encode(&reply, limit)
}

/// The encoder leaves out the records that do not fit, and sets the truncation bit.
fn encode(reply: &Message, limit: u16) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut encoder = BinEncoder::new(&mut bytes);
    encoder.set_max_size(limit);
    reply.emit(&mut encoder).ok()?;
    // Remove any partially written record.
    encoder.trim();
    Some(bytes)
}

#[cfg(test)]
mod tests;

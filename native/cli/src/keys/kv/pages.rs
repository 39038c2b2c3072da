//! Follows the cursor of a list, and keeps each range at the revision of its first page.

use crate::base::output::Failure;
use crate::client::endpoints::{Endpoints, invalid_response, parse_json};
use hyper::body::Bytes;
use hyper::http::{HeaderValue, Method};
use raftwerk_net::client::Response;
use raftwerk_wire::client::{ListPage, RangeRevision};
use raftwerk_wire::encoding::percent_encode;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::HEADER_RANGE;

/// A list in progress.
pub struct Pages {
    endpoints: Endpoints,
    /// The path, with the parameters that all pages share.
    path: String,
    /// The parameter that selects the next page.
    position: String,
    /// The revision of a list within one group.
    revision: Option<u64>,
    /// The revisions of a list across groups.
    revisions: Vec<RangeRevision>,
    /// Where the first page came from.
    source: Option<Source>,
}

#[derive(Clone, PartialEq)]
enum Source {
    /// A range, or `main`.
    Group(Option<HeaderValue>),
    Merged,
}

impl Pages {
    pub fn new(
        endpoints: &Endpoints,
        path: String,
        position: String,
        revision: Option<u64>,
    ) -> Pages {
        Pages {
            endpoints: endpoints.clone(),
            path,
            position,
            revision,
            revisions: Vec::new(),
            source: None,
        }
    }

    /// Reads up to `limit` more keys. The page's `revisions` include those of earlier pages.
    pub async fn next(&mut self, limit: u64) -> Result<(ListPage, Response), Failure> {
        let is_started = self.source.is_some();
        self.advance(limit).await.map_err(|mut failure| {
            if is_started {
                let cause = match failure.server_error {
                    Some(ErrorKind::Compacted | ErrorKind::AcrossRanges) => {
                        "a compaction or key migration interrupted it; run the command again"
                    }
                    _ => &failure.detail,
                };
                failure.detail = format!("the list is incomplete: {cause}");
            }
            failure
        })
    }

    async fn advance(&mut self, limit: u64) -> Result<(ListPage, Response), Failure> {
        let (mut page, response) = self.fetch(limit).await?;
        let source = match page.revisions[..] {
            [] => Source::Group(response.headers.get(HEADER_RANGE).cloned()),
            _ => Source::Merged,
        };
        if *self.source.get_or_insert(source.clone()) != source || !self.record_revisions(&page) {
            return Err(Failure::new(
                "interrupted",
                "its keys moved to another range; run the command again",
            ));
        }
        if page.more {
            let position = page.next.as_ref();
            let position =
                position.map(|next| format!("&next={}", percent_encode(next.as_bytes())));
            let position = position.filter(|position| *position != self.position);
            self.position =
                position.ok_or_else(|| invalid_response("its cursor does not advance"))?;
        }
        self.revision = (source != Source::Merged).then_some(page.revision);
        page.revisions.clone_from(&self.revisions);
        Ok((page, response))
    }

    async fn fetch(&mut self, limit: u64) -> Result<(ListPage, Response), Failure> {
        let mut path = format!("{}{}&limit={limit}", self.path, self.position);
        path.extend(
            self.revision
                .map(|revision| format!("&revision={revision}")),
        );
        if !self.revisions.is_empty() {
            let pairs = self
                .revisions
                .iter()
                .map(|RangeRevision { range, revision }| format!("{range}:{revision}"));
            path += "&revisions=";
            path += &percent_encode(Vec::from_iter(pairs).join(",").as_bytes());
        }
        let response = request_page(&mut self.endpoints, &path).await?;
        Ok((parse_json(&response)?, response))
    }

    /// Records the revisions of new groups. Returns false if a known group was read at another.
    fn record_revisions(&mut self, page: &ListPage) -> bool {
        for read in &page.revisions {
            match self
                .revisions
                .iter()
                .find(|known| known.range == read.range)
            {
                Some(known) if known != read => return false,
                Some(_) => {}
                None => self.revisions.push(read.clone()),
            }
        }
        true
    }
}

/// Requests one page of a list, and prefers the node that served it from then on.
pub async fn request_page(endpoints: &mut Endpoints, path: &str) -> Result<Response, Failure> {
    let (url, response) = endpoints.request(Method::GET, path, Bytes::new()).await?;
    *endpoints = endpoints.preferring(url);
    Ok(response)
}

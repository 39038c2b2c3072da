//! Follows the cursor of a list, and keeps each range at the revision of its first page.

use crate::base::output::Failure;
use crate::client::endpoints::{Endpoints, invalid_response, parse_json};
use crate::client::older_versions;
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
    /// Whether requests name `revisions`. Nodes before 0.8.0 reject that parameter, so it is sent only
    /// once a group has changed.
    names_revisions: bool,
    /// Whether requests ask for keys without their values.
    keys_only: bool,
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
        keys_only: bool,
    ) -> Pages {
        Pages {
            endpoints: endpoints.clone(),
            path,
            position,
            revision,
            revisions: Vec::new(),
            names_revisions: false,
            keys_only,
            source: None,
        }
    }

    /// Reads up to `limit` more keys. The page's `revisions` include those of earlier pages.
    pub async fn next(&mut self, limit: u64) -> Result<(ListPage, Response), Failure> {
        let is_started = self.source.is_some();
        self.advance(limit).await.map_err(|mut failure| {
            if is_started {
                let cause = match failure.server_error {
                    Some(ErrorKind::BadParameter) => {
                        "the node cannot continue it at the same revisions; use an upgraded node"
                    }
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
        let (mut page, mut response) = self.fetch(limit).await?;
        if !self.record_revisions(&page) {
            self.names_revisions = true;
            (page, response) = self.fetch(limit).await?;
        }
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
            let position = continuation(&page).map(|(flag, word)| {
                format!(
                    "&{}={}",
                    flag.trim_start_matches('-'),
                    percent_encode(word.as_bytes())
                )
            });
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
        if self.names_revisions {
            let pairs = self
                .revisions
                .iter()
                .map(|RangeRevision { range, revision }| format!("{range}:{revision}"));
            path += "&revisions=";
            path += &percent_encode(Vec::from_iter(pairs).join(",").as_bytes());
        }
        let response = request_page(&mut self.endpoints, &path, &mut self.keys_only).await?;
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

/// Requests one page of a list, and prefers the node that served it from then on. Nodes up to 0.8.0
/// reject `keys_only`, which is then turned off.
pub async fn request_page(
    endpoints: &mut Endpoints,
    path: &str,
    keys_only: &mut bool,
) -> Result<Response, Failure> {
    loop {
        let path = format!("{path}{}", if *keys_only { "&keys_only=true" } else { "" });
        match endpoints.request(Method::GET, &path, Bytes::new()).await {
            Ok((url, response)) => {
                *endpoints = endpoints.preferring(url);
                return Ok(response);
            }
            Err(failure) if *keys_only && failure.server_error == Some(ErrorKind::BadParameter) => {
                *keys_only = false;
            }
            Err(failure) => return Err(failure),
        }
    }
}

/// The flag and value that select the keys after this page, if there are any.
pub fn continuation(page: &ListPage) -> Option<(&'static str, &str)> {
    let last = page.items.last().filter(|_| page.more)?;
    Some(match &page.next {
        Some(next) => ("--next", next),
        None => older_versions::after_key(last),
    })
}

//! Sends a bulk operation's writes in a client session, so that none is applied twice.
//!
//! Their conditions are not enough. A frozen node may hold a transaction that the page has since
//! repeated at another node. If the user then undoes it, "the key does not exist" is true again by the
//! time that node wakes up.

use crate::source::live::http::{HttpError, not_sent, send_large, send_to_range};
use crate::source::live::requests::{Reply, Request, problem};
use raftwerk_wire::client::{HEADER_SEQUENCE, HEADER_SESSION, SessionOpened};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::HEADER_RANGE;
use std::cell::RefCell;
use std::collections::BTreeMap;

/// A write tries `main` and then the range that `main` names, and both again if its keys have just moved.
const MAX_ATTEMPTS: usize = 4;

/// The open sessions by range. `None` stands for `main`.
#[derive(Default)]
pub struct Writer(RefCell<BTreeMap<Option<String>, ClientSession>>);

impl Writer {
    /// Sends a write. Until it succeeds, further calls must repeat the same write.
    pub async fn send(&self, request: &Request) -> Result<Reply, HttpError> {
        use ErrorKind::{NoSuchRange, StaleSequence, UnknownSession, WrongRange};
        let mut rejection = Reply::default();
        for _ in 0..MAX_ATTEMPTS {
            // A range that is named accepts keys outside its bounds, so name only the one that the
            // cluster has chosen for this write.
            let range = problem(&rejection).range;
            let known = self.0.borrow_mut().remove(&range);
            let session = match known {
                Some(session) => Ok(session),
                None => ClientSession::open(range.clone()).await,
            };
            let mut session = match session {
                Ok(session) => session,
                Err(reply) => return Ok(reply),
            };
            let result = session.send(request).await;
            let kind = result.as_ref().map(|reply| problem(reply).error_kind());
            let is_usable = !matches!(kind, Ok(NoSuchRange | UnknownSession | StaleSequence));
            if is_usable {
                self.0.borrow_mut().insert(range, session);
            }
            if is_usable && !matches!(kind, Ok(WrongRange)) {
                if result.as_ref().is_ok_and(|reply| reply.status == 200) {
                    // The keys moved between attempts. The next write must not pass for a retry there.
                    self.0.borrow_mut().retain(|_, session| !session.is_pending);
                }
                return result;
            }
            rejection = result?;
        }
        Ok(rejection)
    }
}

/// A session in one range, or in `main`. It closes when dropped.
struct ClientSession {
    id: String,
    range: Option<String>,
    /// The first number that neither a success nor `wrong_range` has used up.
    sequence: u64,
    /// Whether a write has been sent with that number.
    is_pending: bool,
}

impl ClientSession {
    /// An error is the response for the write, which was not sent and so has no unknown outcome.
    #[expect(clippy::result_large_err, reason = "the caller returns this reply")]
    async fn open(range: Option<String>) -> Result<ClientSession, Reply> {
        let request = Request {
            method: "POST",
            path: "v1/sessions".to_string(),
            body: None,
        };
        let reply = send_to_range(&request, range.as_deref()).await;
        let reply = reply.map_err(|_| not_sent())?;
        match serde_json::from_str::<SessionOpened>(&reply.body) {
            Ok(opened) => Ok(ClientSession {
                id: opened.session.to_string(),
                range,
                sequence: 1,
                is_pending: false,
            }),
            Err(_) if reply.may_have_executed() => Err(not_sent()),
            Err(_) => Err(reply),
        }
    }

    async fn send(&mut self, request: &Request) -> Result<Reply, HttpError> {
        let sequence = self.sequence.to_string();
        let mut headers = vec![
            (HEADER_SESSION, self.id.as_str()),
            (HEADER_SEQUENCE, &sequence),
        ];
        headers.extend(self.range.as_deref().map(|range| (HEADER_RANGE, range)));
        self.is_pending = true;
        let reply = send_large(request, &headers).await?;
        if reply.status == 200 || problem(&reply).error_kind() == ErrorKind::WrongRange {
            self.sequence += 1;
            self.is_pending = false;
        }
        Ok(reply)
    }
}

impl Drop for ClientSession {
    fn drop(&mut self) {
        let request = Request {
            method: "DELETE",
            path: format!("v1/sessions/{}", self.id),
            body: None,
        };
        let range = self.range.take();
        wasm_bindgen_futures::spawn_local(async move {
            // If this fails, newer sessions evict this one eventually.
            let _ = send_to_range(&request, range.as_deref()).await;
        });
    }
}

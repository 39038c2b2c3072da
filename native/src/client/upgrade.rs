//! Opens a connection to another node, and switches it to another protocol.

use super::Client;
use super::connect::Patience;
use crate::limits::FORWARD;
use crate::peer_url::PeerUrl;
use http_body_util::Empty;
use hyper::body::Bytes;
use hyper::client::conn::http1;
use hyper::http::{Request, StatusCode, header};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use std::error::Error;
use std::time::Duration;
use tokio::time::timeout;

impl Client {
    /// The connection; `None`: that node does not know the path.
    ///
    /// # Errors
    /// Why there is none.
    pub async fn upgrade(
        &self,
        url: &PeerUrl,
        path: &str,
        protocol: &str,
        connect: Duration,
    ) -> Result<Option<Upgraded>, String> {
        let name = FORWARD;
        let stream = self.dial(url, Patience { name, connect }).await?;
        let place = super::address(&stream);
        let ask = async {
            let (mut sender, driver) = http1::handshake(TokioIo::new(stream)).await?;
            tokio::spawn(driver.with_upgrades());
            let request = Request::get(path)
                .header(header::HOST, &url.authority)
                .header(header::CONNECTION, "upgrade")
                .header(header::UPGRADE, protocol)
                .body(Empty::<Bytes>::new())?;
            let answer = sender.send_request(request).await?;
            match answer.status() {
                StatusCode::SWITCHING_PROTOCOLS => Ok(Some(hyper::upgrade::on(answer).await?)),
                StatusCode::NOT_FOUND => Ok(None),
                status => Err(format!("it answered {status}").into()),
            }
        };
        let Ok(answer) = timeout(connect, ask).await else {
            if let Some(place) = place {
                super::connect::distrust(&url.authority, place);
            }
            return Err("it accepted the connection, but does not answer".to_string());
        };
        answer.map_err(|why: Box<dyn Error>| why.to_string())
    }
}

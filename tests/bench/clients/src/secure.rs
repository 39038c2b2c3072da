//! Connections with TLS and authentication.

use std::net::SocketAddr;

use anyhow::Result;
use etcd_client::{Channel, Client, Permission};
use hyper::Request;
use hyper::header::HeaderValue;
use serde_json::{Value, json};
use tonic::transport::{Certificate, ClientTlsConfig, Endpoint};
use tower::util::BoxCloneSyncService;
use tower::{BoxError, ServiceExt};

const PASSWORD: &str = "right";

/// Connects in plaintext, or with TLS if `BENCH_CA` is set. TLS connections also send `BENCH_TOKEN`.
pub async fn connect(node: SocketAddr) -> Result<Client> {
    let Some(ca) = std::env::var_os("BENCH_CA") else {
        return Ok(Client::connect([node.to_string()], None).await?);
    };
    let tls = ClientTlsConfig::new().ca_certificate(Certificate::from_pem(std::fs::read(ca)?));
    let endpoint = Endpoint::try_from(format!("https://{node}"))?.tls_config(tls)?;
    with_token(&endpoint, std::env::var("BENCH_TOKEN").ok().as_deref()).await
}

/// A client that uses an existing token. `etcd-client` would log in once per connection, and the
/// benchmark would then measure password hashing.
pub async fn with_token(endpoint: &Endpoint, token: Option<&str>) -> Result<Client> {
    let token = token.map(HeaderValue::from_str).transpose()?;
    let sign = move |mut request: Request<_>| {
        if let Some(token) = &token {
            request.headers_mut().insert("token", token.clone());
        }
        request
    };
    let channel = endpoint.connect_lazy().map_request(sign);
    let channel = BoxCloneSyncService::new(channel.map_err(BoxError::from));
    Ok(Client::from_channel(Channel::Custom(channel), None).await?)
}

/// Enables authentication, and reports the token of a user who may only access the benchmark's keys.
pub async fn add_ordinary_user(mut client: Client) -> Result<Value> {
    add_user(&mut client, "bench").await?;
    let permission = Permission::read_write("bench/").with_prefix();
    client.role_grant_permission("bench", permission).await?;
    Ok(json!({"token": enable_authentication(client, "bench").await?}))
}

/// Creates `root`, enables authentication and returns a token for `user`.
pub async fn enable_authentication(mut client: Client, user: &str) -> Result<String> {
    add_user(&mut client, "root").await?;
    client.auth_enable().await?;
    let mut auth = client.auth_client();
    let response = auth.authenticate(user.into(), PASSWORD.into()).await?;
    Ok(response.token().to_owned())
}

/// Adds a user with a role of the same name.
async fn add_user(client: &mut Client, name: &str) -> Result<()> {
    client.user_add(name, PASSWORD, None).await?;
    client.role_add(name).await?;
    client.user_grant_role(name, name).await?;
    Ok(())
}

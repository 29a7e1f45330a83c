//! The control port: HTTP and JSON, with which a test steers a served cluster.
//!
//! | file | contents |
//! |---|---|
//! | `openapi.json` | the description of the API, which the port also serves |
//! | `access.rs` | which requests are admitted |
//! | `api.rs` | the operations |
//! | `sent.rs` | the body of `POST /sent` |
//! | `state.rs` | the body of `GET /state` |
//! | `client.rs` | the client that `kafkasim ctl` uses |

mod access;
mod api;
mod client;
mod sent;
mod state;

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::header::CONTENT_TYPE;
use hyper::{Request, Response, StatusCode};
use serde::Serialize;
use tokio::runtime::Runtime;

pub use api::{Api, Reporter};
pub use client::{ControlClient, ControlError};

use super::ServeError;

/// The default address of the control port.
pub const DEFAULT_ADDRESS: &str = "127.0.0.1:9090";
/// The largest request body, in bytes.
const MAX_BODY_BYTES: usize = 16 << 20;

/// Where the control port listens, and the token that it requires.
#[derive(Debug, Clone)]
pub struct ControlOptions {
    /// The address to listen on; port 0 selects a free one.
    pub address: SocketAddr,
    /// The bearer token. It is required unless `address` is a loopback address.
    pub token: Option<String>,
}

/// A response.
#[derive(Debug)]
struct Reply {
    status: StatusCode,
    content_type: &'static str,
    body: String,
}

impl Reply {
    fn json(status: StatusCode, body: &impl Serialize) -> Reply {
        let body = serde_json::to_string_pretty(body).expect("every map has text as its keys") + "\n";
        Reply { status, content_type: "application/json", body }
    }

    fn error(status: StatusCode, message: impl Into<String>) -> Reply {
        Reply::json(status, &serde_json::json!({ "error": message.into() }))
    }
}

/// Binds the control port.
///
/// # Errors
///
/// Fails if the address is taken, or is not a loopback address and there is no token.
pub(super) fn bind(options: &ControlOptions) -> Result<TcpListener, ServeError> {
    let address = options.address;
    if !address.ip().is_loopback() && options.token.as_ref().is_none_or(String::is_empty) {
        return Err(ServeError::InvalidAddress(format!(
            "--control {address}: other machines could steer the cluster; set KAFKASIM_TOKEN to a secret, or use a \
             loopback address"
        )));
    }
    TcpListener::bind(address).map_err(|error| {
        ServeError::Socket(format!(
            "failed to listen on {address}: {error}; choose another port with --control"
        ))
    })
}

/// Serves the API until the runtime is dropped.
pub(super) fn open(
    listener: TcpListener,
    token: Option<String>,
    api: Arc<Api>,
    runtime: &Runtime,
) -> io::Result<()> {
    let token = token.filter(|token| !token.is_empty()).map(|token| blake3::hash(token.as_bytes()));
    super::http::serve(listener, runtime, move |request| respond(request, token, api.clone()))
}

async fn respond(
    request: Request<Incoming>,
    token: Option<blake3::Hash>,
    api: Arc<Api>,
) -> io::Result<Response<Full<Bytes>>> {
    let Reply { status, content_type, body } =
        reply(request, token, &api).await.unwrap_or_else(|error| error);
    let response = Response::builder().status(status).header(CONTENT_TYPE, content_type);
    Ok(response.body(body.into()).expect("the status and the header are valid"))
}

async fn reply(
    request: Request<Incoming>,
    token: Option<blake3::Hash>,
    api: &Arc<Api>,
) -> Result<Reply, Reply> {
    access::admit(request.headers(), token)?;
    let (head, body) = request.into_parts();
    let body = Limited::new(body, MAX_BODY_BYTES).collect().await.map_err(|error| {
        Reply::error(
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("failed to read at most {MAX_BODY_BYTES} bytes: {error}"),
        )
    })?;
    let body = String::from_utf8(body.to_bytes().into())
        .map_err(|_| Reply::error(StatusCode::BAD_REQUEST, "the body is not UTF-8 text"))?;
    let is_toml =
        head.headers.get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"application/toml"));
    api.handle(head.method.as_str(), head.uri.path(), body, is_toml).await
}

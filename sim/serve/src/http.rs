//! What the HTTP servers have in common: the control port, the metrics endpoints and `kafkasim ui`.
//!
//! A web page can make the user's browser send requests to a loopback port, directly or through a host name that
//! its owner resolves to a loopback address. The first kind has an `Origin` header that a page cannot change, and
//! the second kind carries that host name.

use std::io;
use std::net::{IpAddr, TcpListener};

use axum::Router;
use axum::extract::{FromRequest, Request};
use axum::http::header::{CONTENT_TYPE, HOST};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::serve::ListenerExt;
use serde::Serialize;
use tokio::runtime::Runtime;

/// The largest request body, in bytes.
const MAX_BODY_BYTES: usize = 16 << 20;

/// Responds to the requests on a port until the runtime is dropped.
pub fn serve(listener: TcpListener, runtime: &Runtime, router: Router) -> io::Result<()> {
    let _here = runtime.enter();
    listener.set_nonblocking(true)?;
    let listener = tokio::net::TcpListener::from_std(listener)?.tap_io(|stream| _ = stream.set_nodelay(true));
    runtime.spawn(axum::serve(listener, router).into_future());
    Ok(())
}

/// A response.
#[derive(Debug)]
pub struct Reply {
    pub status: StatusCode,
    content_type: &'static str,
    body: String,
}

impl Reply {
    /// Creates a successful response.
    pub fn text(content_type: &'static str, body: String) -> Reply {
        Reply { status: StatusCode::OK, content_type, body }
    }

    /// Creates a response with a JSON body.
    pub fn json(status: StatusCode, body: &impl Serialize) -> Reply {
        let body = serde_json::to_string_pretty(body).expect("every map has text as its keys") + "\n";
        Reply { status, content_type: "application/json", body }
    }

    /// Creates a response whose body is `{"error": message}`.
    pub fn error(status: StatusCode, message: impl Into<String>) -> Reply {
        Reply::json(status, &serde_json::json!({ "error": message.into() }))
    }
}

impl IntoResponse for Reply {
    fn into_response(self) -> Response {
        (self.status, [(CONTENT_TYPE, self.content_type)], self.body).into_response()
    }
}

/// The body of a request, as text.
pub struct Text(pub String);

impl<S: Sync> FromRequest<S> for Text {
    type Rejection = Reply;

    async fn from_request(request: Request, _: &S) -> Result<Text, Reply> {
        let bytes = axum::body::to_bytes(request.into_body(), MAX_BODY_BYTES).await.map_err(|error| {
            let message = format!("failed to read at most {MAX_BODY_BYTES} bytes: {error}");
            Reply::error(StatusCode::PAYLOAD_TOO_LARGE, message)
        })?;
        let text = String::from_utf8(bytes.into());
        text.map(Text).map_err(|_| Reply::error(StatusCode::BAD_REQUEST, "the body is not UTF-8 text"))
    }
}

/// A secret that requests must carry.
#[derive(Debug, Clone, Copy)]
pub struct Token(blake3::Hash);

impl Token {
    /// Creates the token with this text.
    pub fn new(secret: &str) -> Token {
        Token(blake3::hash(secret.as_bytes()))
    }

    /// Compares the token with that of a request, in constant time.
    pub fn matches(self, given: Option<&str>) -> bool {
        given.is_some_and(|given| Token::new(given).0 == self.0)
    }
}

/// Returns the `Host` header of a request.
///
/// # Errors
///
/// Refuses the request unless the header names `localhost` or a loopback address.
pub fn loopback_host(headers: &HeaderMap) -> Result<&str, Reply> {
    let host = headers.get(HOST).and_then(|value| value.to_str().ok());
    host.filter(|host| is_loopback(host)).ok_or_else(|| {
        Reply::error(StatusCode::FORBIDDEN, "expected `localhost` or a loopback address in the Host header")
    })
}

fn is_loopback(host: &str) -> bool {
    let Ok(authority) = host.parse::<Authority>() else { return false };
    let name = authority.host().trim_matches(['[', ']']);
    name == "localhost" || name.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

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

use axum::extract::Request;
use axum::middleware::map_request;
use tokio::runtime::Runtime;

pub use api::{Api, Reporter};
pub use client::{ControlClient, ControlError};

use super::ServeError;
use crate::http::{self, Token};

/// The default address of the control port.
pub const DEFAULT_ADDRESS: &str = "127.0.0.1:9090";

/// Where the control port listens, and the token that it requires.
#[derive(Debug, Clone)]
pub struct ControlOptions {
    /// The address to listen on; port 0 selects a free one.
    pub address: SocketAddr,
    /// The bearer token. It is required unless `address` is a loopback address.
    pub token: Option<String>,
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
    let token = token.filter(|token| !token.is_empty()).as_deref().map(Token::new);
    let admit =
        move |request: Request| async move { access::admit(request.headers(), token).map(|()| request) };
    http::serve(listener, runtime, api.routes().layer(map_request(admit)))
}

//! A client of the control port.

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use hyper::{Request, Uri};
use hyper_util::rt::TokioIo;

/// The reason why a request to the control port has failed.
#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    /// The address is not an HTTP URL.
    #[error("{0} is not the URL of a control port, such as http://{default}", default = super::DEFAULT_ADDRESS)]
    InvalidUrl(String),
    /// There was no response.
    #[error(
        "failed to reach {url}: {reason}; start `kafkasim serve --control`, or give its control.url with --url"
    )]
    Unreachable { url: String, reason: String },
    /// The response has this HTTP status and message.
    #[error("{message}")]
    Refused { status: u16, message: String },
}

/// The address of a control port, and its token.
pub struct ControlClient<'a> {
    /// The URL, as `serve` prints it.
    pub url: &'a str,
    /// The bearer token, if the port requires one.
    pub token: Option<&'a str>,
}

impl ControlClient<'_> {
    /// Sends a GET request, or a POST request if there is a body (content type and text). Returns the body of
    /// the response.
    ///
    /// # Errors
    ///
    /// Fails unless the response has a status of success.
    pub fn send(&self, path: &str, body: Option<(&str, String)>) -> Result<String, ControlError> {
        let uri = self.url.parse::<Uri>().ok().filter(|uri| uri.scheme_str() == Some("http"));
        let authority = uri.as_ref().and_then(Uri::authority).filter(|authority| authority.port().is_some());
        let authority = authority.ok_or_else(|| ControlError::InvalidUrl(self.url.to_owned()))?.as_str();
        let (status, text) = self.exchange(authority, path, body).map_err(|error| {
            ControlError::Unreachable { url: self.url.to_owned(), reason: error.to_string() }
        })?;
        if (200..300).contains(&status) {
            return Ok(text);
        }
        let json: serde_json::Value = serde_json::from_str(&text).unwrap_or_default();
        let message = json["error"].as_str().map_or_else(|| format!("HTTP status {status}"), str::to_owned);
        Err(ControlError::Refused { status, message })
    }

    fn exchange(
        &self,
        authority: &str,
        path: &str,
        body: Option<(&str, String)>,
    ) -> Result<(u16, String), Box<dyn std::error::Error>> {
        let mut request = Request::builder().uri(path).header(HOST, authority);
        if let Some(token) = self.token {
            request = request.header(AUTHORIZATION, format!("Bearer {token}"));
        }
        let request: Request<Full<Bytes>> = match body {
            Some((kind, text)) => request.method("POST").header(CONTENT_TYPE, kind).body(text.into())?,
            None => request.body(Full::default())?,
        };
        tokio::runtime::Builder::new_current_thread().enable_io().build()?.block_on(async {
            let stream = TokioIo::new(tokio::net::TcpStream::connect(authority).await?);
            let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
            tokio::spawn(connection);
            let (head, body) = sender.send_request(request).await?.into_parts();
            Ok((head.status.as_u16(), String::from_utf8(body.collect().await?.to_bytes().into())?))
        })
    }
}

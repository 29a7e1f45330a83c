//! Decides which requests the control port admits.
//!
//! A web page can make the user's browser send requests to a loopback port, directly or through a host name that
//! its owner resolves to a loopback address. Browsers mark the first kind with headers that a page cannot remove,
//! and the second kind carries that host name.

use std::net::IpAddr;

use hyper::header::{AUTHORIZATION, HOST, ORIGIN};
use hyper::http::uri::Authority;
use hyper::{HeaderMap, StatusCode};

use super::Reply;

/// Checks the headers of a request. `token` is the hash of the bearer token, if one is required.
pub(super) fn admit(headers: &HeaderMap, token: Option<blake3::Hash>) -> Result<(), Reply> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    // `none` means that the user has opened the address.
    if headers.contains_key(ORIGIN) || headers.get("sec-fetch-site").is_some_and(|site| site != "none") {
        return Err(Reply::error(
            StatusCode::FORBIDDEN,
            "the control port does not accept requests from web pages",
        ));
    }
    let given = text(AUTHORIZATION).and_then(|value| value.strip_prefix("Bearer "));
    match token {
        // Hashes are compared in constant time.
        Some(token) if given.map(|given| blake3::hash(given.as_bytes())) != Some(token) => Err(Reply::error(
            StatusCode::UNAUTHORIZED,
            "expected the header `Authorization: Bearer TOKEN`, with the server's KAFKASIM_TOKEN",
        )),
        None if !text(HOST).is_some_and(is_loopback) => Err(Reply::error(
            StatusCode::FORBIDDEN,
            "expected `localhost` or a loopback address in the Host header",
        )),
        _ => Ok(()),
    }
}

fn is_loopback(host: &str) -> bool {
    let Ok(authority) = host.parse::<Authority>() else { return false };
    let name = authority.host().trim_matches(['[', ']']);
    name == "localhost" || name.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(headers: &[(&'static str, &'static str)], token: Option<&str>) -> u16 {
        let headers = headers.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
        let admitted = admit(&headers.collect(), token.map(|token| blake3::hash(token.as_bytes())));
        admitted.map_or_else(|reply| reply.status.as_u16(), |()| 200)
    }

    #[test]
    fn web_pages_are_refused() {
        let local = ("host", "127.0.0.1:9090");
        assert_eq!(status(&[local], None), 200);
        assert_eq!(status(&[("host", "[::1]:9090"), ("sec-fetch-site", "none")], None), 200);
        assert_eq!(status(&[local, ("origin", "https://example.com")], None), 403);
        assert_eq!(status(&[local, ("sec-fetch-site", "cross-site")], None), 403);
        assert_eq!(status(&[("host", "example.com:9090")], None), 403);
        assert_eq!(status(&[], None), 403);
    }

    #[test]
    fn a_token_is_required_if_one_is_set() {
        let remote = ("host", "example.com:9090");
        assert_eq!(status(&[remote, ("authorization", "Bearer right")], Some("right")), 200);
        assert_eq!(status(&[remote, ("authorization", "Bearer wrong")], Some("right")), 401);
        assert_eq!(status(&[("host", "localhost")], Some("right")), 401);
    }
}

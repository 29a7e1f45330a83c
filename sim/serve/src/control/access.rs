//! Decides which requests the control port admits.

use axum::http::header::{AUTHORIZATION, ORIGIN};
use axum::http::{HeaderMap, StatusCode};

use crate::http::{Reply, Token, loopback_host};

/// Checks the headers of a request. `token` is the bearer token, if one is required.
pub(super) fn admit(headers: &HeaderMap, token: Option<Token>) -> Result<(), Reply> {
    // `none` means that the user has opened the address.
    if headers.contains_key(ORIGIN) || headers.get("sec-fetch-site").is_some_and(|site| site != "none") {
        return Err(Reply::error(
            StatusCode::FORBIDDEN,
            "the control port does not accept requests from web pages",
        ));
    }
    let given = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok()?.strip_prefix("Bearer "));
    match token {
        Some(token) if token.matches(given) => Ok(()),
        Some(_) => Err(Reply::error(
            StatusCode::UNAUTHORIZED,
            "expected the header `Authorization: Bearer TOKEN`, with the server's KAFKASIM_TOKEN",
        )),
        None => loopback_host(headers).map(drop),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(headers: &[(&'static str, &'static str)], token: Option<&str>) -> u16 {
        let headers = headers.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
        let admitted = admit(&headers.collect(), token.map(Token::new));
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

//! The SASL state of one connection (KIP-43, KIP-152, KIP-368), and the mechanism PLAIN (RFC 4616). Source:
//! `SaslServerAuthenticator`.
//!
//! Differs from Kafka: a failed authentication is reported at once, not after
//! `connection.failed.authentication.delay.ms`. Its message is the same for every invalid credential.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use rand::RngCore;
use subtle::ConstantTimeEq;

use super::refusal;
use super::scram::{Challenge, Mechanism};
use crate::config::SaslConfig;
use crate::io::Peer;
use crate::metadata::MetadataImage;
use crate::time::Instant;
use crate::wire::messages::{SaslAuthenticateResponse, SaslHandshakeResponse};
use crate::wire::{ErrorCode, Request, Response, StrBytes};

/// The name of a client that has not authenticated.
const ANONYMOUS: &str = "ANONYMOUS";
/// The maximum size of a SASL message, in bytes: the default of `sasl.server.max.receive.size`.
const MESSAGE_BYTES_MAX: usize = 524_288;

/// An external client's identity, and the progress of its authentication.
#[derive(Debug)]
pub(crate) struct Session {
    /// The client's address.
    pub host: IpAddr,
    /// The client's principal, such as `User:alice`.
    pub principal: Arc<str>,
    /// The mechanism of the completed authentication, which a later one must use again.
    mechanism: Option<StrBytes>,
    state: State,
}

#[derive(Debug)]
enum State {
    /// Waiting for SaslHandshake, which one ApiVersions request may precede.
    Handshake {
        has_versions: bool,
    },
    /// Waiting for a message of the mechanism. After SaslHandshake v0 these are bare tokens.
    Exchange {
        mechanism: StrBytes,
        is_bare: bool,
        challenge: Option<Box<Challenge>>,
    },
    Complete {
        expires_at: Option<Instant>,
    },
    Failed,
}

/// What a session needs to handle a request.
pub(crate) struct SaslContext<'a> {
    pub config: &'a SaslConfig,
    pub image: &'a MetadataImage,
    pub now: Instant,
    /// The source of SCRAM nonces.
    pub rng: &'a mut dyn RngCore,
}

/// What a session does with a request.
#[derive(Debug)]
pub(crate) enum Authentication {
    /// Pass the request on.
    Pass,
    /// Send this response.
    Respond(Response),
    /// Send the response, if there is one, and close the connection.
    Fail(Option<Response>),
}

/// The result of one message of a mechanism.
enum Step {
    Challenge(Box<Challenge>, String),
    Authenticated { user: String, response: String },
}

impl Session {
    /// Creates the session of a new connection. Without SASL, the principal is that of the client's
    /// certificate.
    pub fn new(peer: &Peer, uses_sasl: bool) -> Session {
        let subject = if uses_sasl { None } else { peer.certificate_subject.as_deref() };
        let name = subject.unwrap_or(ANONYMOUS);
        let state = if uses_sasl {
            State::Handshake { has_versions: false }
        } else {
            State::Complete { expires_at: None }
        };
        Session { host: peer.host, principal: format!("User:{name}").into(), mechanism: None, state }
    }

    /// Returns whether the next frame is a SASL message without a request header.
    pub fn expects_bare_token(&self) -> bool {
        matches!(self.state, State::Exchange { is_bare: true, .. })
    }

    /// Handles a request on a listener with SASL.
    pub fn handle(&mut self, request: &Request, version: i16, context: SaslContext<'_>) -> Authentication {
        match (std::mem::replace(&mut self.state, State::Failed), request) {
            (State::Handshake { has_versions: false }, Request::ApiVersions(_)) => {
                self.state = State::Handshake { has_versions: true };
                Authentication::Pass
            }
            (
                State::Handshake { .. } | State::Complete { expires_at: Some(_) },
                Request::SaslHandshake(r),
            ) => self.handshake(&r.mechanism, version, context.config),
            (State::Exchange { mechanism, is_bare, challenge }, Request::SaslAuthenticate(r)) => {
                self.exchange(mechanism, is_bare, challenge, &r.auth_bytes, context)
            }
            (State::Exchange { .. }, _) => {
                Authentication::Fail(refusal(request, version, ErrorCode::IllegalSaslState))
            }
            (State::Complete { expires_at }, _) if expires_at.is_none_or(|at| context.now <= at) => {
                self.state = State::Complete { expires_at };
                Authentication::Pass
            }
            _ => Authentication::Fail(None),
        }
    }

    fn handshake(&mut self, mechanism: &StrBytes, version: i16, config: &SaslConfig) -> Authentication {
        let enabled = config.mechanisms.iter().cloned().map(StrBytes::from_string);
        let response = SaslHandshakeResponse::default().with_mechanisms(enabled.collect());
        if !response.mechanisms.contains(mechanism) {
            let refusal = response.with_error_code(ErrorCode::UnsupportedSaslMechanism.code());
            return Authentication::Fail(Some(refusal.into()));
        }
        if self.mechanism.as_ref().is_none_or(|earlier| earlier == mechanism) {
            self.state =
                State::Exchange { mechanism: mechanism.clone(), is_bare: version == 0, challenge: None };
        }
        Authentication::Respond(response.into())
    }

    fn exchange(
        &mut self,
        mechanism: StrBytes,
        is_bare: bool,
        challenge: Option<Box<Challenge>>,
        message: &Bytes,
        mut context: SaslContext<'_>,
    ) -> Authentication {
        let response = SaslAuthenticateResponse::default().with_error_message(None);
        let reason = match evaluate(&mechanism, challenge, message, &mut context) {
            Some(Step::Challenge(challenge, message)) => {
                self.state = State::Exchange { mechanism, is_bare, challenge: Some(challenge) };
                return Authentication::Respond(response.with_auth_bytes(message.into()).into());
            }
            Some(Step::Authenticated { user, response: message }) => {
                let principal: Arc<str> = format!("User:{user}").into();
                if self.mechanism.is_none() || principal == self.principal {
                    let lifetime = context.config.session_lifetime;
                    self.state = State::Complete { expires_at: lifetime.map(|time| context.now + time) };
                    self.principal = principal;
                    self.mechanism = Some(mechanism);
                    let response =
                        response.with_session_lifetime_ms(lifetime.unwrap_or_default().as_millis() as i64);
                    return Authentication::Respond(response.with_auth_bytes(message.into()).into());
                }
                "Authentication failed: a connection cannot change its principal".to_owned()
            }
            None => format!("Authentication failed: invalid credentials for SASL mechanism {mechanism}"),
        };
        let response = response.with_error_code(ErrorCode::SaslAuthenticationFailed.code());
        let response = response.with_error_message(Some(StrBytes::from_string(reason)));
        Authentication::Fail((!is_bare).then(|| response.into()))
    }
}

/// Evaluates one message of a mechanism. Returns `None` if the authentication fails.
fn evaluate(
    mechanism: &str,
    challenge: Option<Box<Challenge>>,
    message: &[u8],
    context: &mut SaslContext<'_>,
) -> Option<Step> {
    let message = std::str::from_utf8(message).ok().filter(|text| text.len() <= MESSAGE_BYTES_MAX)?;
    match (Mechanism::from_name(mechanism), challenge) {
        (None, _) => plain(message, context.config),
        (Some(mechanism), None) => {
            let mut entropy = [0; 18];
            context.rng.fill_bytes(&mut entropy);
            let (challenge, response) = Challenge::new(mechanism, message, &entropy, context.image)?;
            Some(Step::Challenge(Box::new(challenge), response))
        }
        (Some(_), Some(challenge)) => {
            challenge.verify(message).map(|(user, response)| Step::Authenticated { user, response })
        }
    }
}

/// Checks the only message of PLAIN: the user to act as, which must be empty or the same, the user and the
/// password.
fn plain(message: &str, config: &SaslConfig) -> Option<Step> {
    let [acting_as, user, password] = message.split('\0').collect::<Vec<_>>()[..] else { return None };
    let is_right = bool::from(config.plain_passwords.get(user)?.as_bytes().ct_eq(password.as_bytes()));
    let acts_as_itself = acting_as.is_empty() || acting_as == user;
    if !is_right || password.is_empty() || !acts_as_itself {
        return None;
    }
    Some(Step::Authenticated { user: user.to_owned(), response: String::new() })
}

//! The client's side of SASL with PLAIN (RFC 4616) and SCRAM (RFC 5802, KIP-84).
//!
//! Differs from Kafka: the commands for real clusters do not authenticate again (KIP-368). They reconnect
//! when a SASL session has expired.

use std::num::NonZeroU32;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use broker::security::jaas::LoginModule;
use broker::security::scram::{ITERATIONS, Mechanism};
use broker::wire::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use broker::wire::{ApiKey, Response};
use rand::Rng;
use rand::rngs::OsRng;
use scenarios::model::ConfigMap;

use super::{BrokerConnection, ClientConfigError, RemoteError, check_error_code, text};

const MECHANISM: &str = "sasl.mechanism";
const JAAS: &str = "sasl.jaas.config";

/// A mechanism with the credentials of a user.
pub(super) struct Login {
    /// `None` for PLAIN.
    scram: Option<Mechanism>,
    user: String,
    password: String,
}

impl Login {
    /// Removes the supported `sasl.*` configs, and returns their login.
    pub fn read(configs: &mut ConfigMap) -> Result<Login, ClientConfigError> {
        let name = configs.remove(MECHANISM).unwrap_or_default();
        let scram = Mechanism::from_name(&name);
        if scram.is_none() && name != "PLAIN" {
            return Err(ClientConfigError::new(MECHANISM, "expected PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512"));
        }
        let module = configs.remove(JAAS).and_then(|text| LoginModule::parse(&text));
        let mut options = module.map(|module| module.options).unwrap_or_default();
        if options.get("tokenauth").is_some_and(|value| value != "false") {
            return Err(ClientConfigError::new(JAAS, "delegation tokens are not supported; use a password"));
        }
        match (options.remove("username"), options.remove("password")) {
            (Some(user), Some(password)) => Ok(Login { scram, user, password }),
            _ => Err(ClientConfigError::new(
                JAAS,
                "expected MODULE required username=\"NAME\" password=\"PASSWORD\";",
            )),
        }
    }

    /// Authenticates a new connection.
    pub fn authenticate(&self, connection: &mut BrokerConnection) -> Result<(), RemoteError> {
        let name = self.scram.map_or("PLAIN", Mechanism::name);
        if let Response::SaslHandshake(response) =
            connection.send(SaslHandshakeRequest::default().with_mechanism(text(name)))?
        {
            let enabled = response.mechanisms.iter().map(|name| name.as_str()).collect::<Vec<_>>().join(", ");
            let hint = format!("the listener has {}", if enabled.is_empty() { "no SASL" } else { &enabled });
            check_error_code(&format!("{MECHANISM}={name}"), response.error_code, Some(text(&hint)))?;
        }
        match self.scram {
            None => exchange(connection, format!("\0{}\0{}", self.user, self.password)).map(drop),
            Some(mechanism) => {
                let nonce = format!("{:032x}", OsRng.r#gen::<u128>());
                self.prove(mechanism, &nonce, |message| exchange(connection, message))
            }
        }
    }

    /// Proves that the client knows the password, and verifies that the broker has its credential.
    fn prove(
        &self,
        mechanism: Mechanism,
        nonce: &str,
        mut send: impl FnMut(String) -> Result<String, RemoteError>,
    ) -> Result<(), RemoteError> {
        let first = format!("n={},r={nonce}", self.user.replace('=', "=3D").replace(',', "=2C"));
        let challenge = send(format!("n,,{first}"))?;
        let (nonce, salt, iterations) = parse_challenge(&challenge, nonce).ok_or(RemoteError::Unproven)?;
        let salted = mechanism.salted_password(&self.password, &salt, iterations);
        let keys = mechanism.credential(&self.user, &salted, salt.into(), iterations.get() as i32);
        let last = format!("c=biws,r={nonce}");
        let sign = |key: &[u8]| mechanism.hmac(key, format!("{first},{challenge},{last}").as_bytes());
        let client_key = mechanism.hmac(&salted, b"Client Key");
        let proof: Vec<_> = client_key.iter().zip(sign(&keys.stored_key)).map(|(a, b)| a ^ b).collect();
        let response = send(format!("{last},p={}", BASE64.encode(proof)))?;
        let expected = format!("v={}", BASE64.encode(sign(&keys.server_key)));
        if response.split(',').next() == Some(&expected) { Ok(()) } else { Err(RemoteError::Unproven) }
    }
}

/// Returns the nonce, the salt and the iteration count of the broker's first message, if they are acceptable.
fn parse_challenge<'a>(message: &'a str, own_nonce: &str) -> Option<(&'a str, Vec<u8>, NonZeroU32)> {
    let mut attributes = message.split(',');
    let mut next = |prefix| attributes.next()?.strip_prefix(prefix);
    let nonce = next("r=").filter(|nonce| nonce.starts_with(own_nonce))?;
    let salt = BASE64.decode(next("s=")?).ok()?;
    let iterations = next("i=")?.parse().ok().filter(|count| ITERATIONS.contains(count))?;
    Some((nonce, salt, NonZeroU32::new(iterations as u32)?))
}

fn exchange(connection: &mut BrokerConnection, message: String) -> Result<String, RemoteError> {
    let request = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
    let Response::SaslAuthenticate(response) = connection.send(request)? else {
        return Err(RemoteError::Unsupported(ApiKey::SaslAuthenticate));
    };
    // The broker's own message could quote the credentials.
    check_error_code(
        "the login",
        response.error_code,
        Some(text(&format!("check the username and the password in {JAAS}"))),
    )?;
    Ok(String::from_utf8_lossy(&response.auth_bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of RFC 7677, section 3.
    #[test]
    fn scram_proves_both_sides() {
        let login = Login { scram: None, user: "user".to_owned(), password: "pencil".to_owned() };
        let challenge =
            "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
        let signature = "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=";
        let run = |responses: [&str; 2]| {
            let mut sent = Vec::new();
            let result = login.prove(Mechanism::Sha256, "rOprNGfwEbeRWgbNEkqO", |message| {
                sent.push(message);
                Ok(responses[sent.len() - 1].to_owned())
            });
            (result.is_ok(), sent)
        };
        let (is_proven, sent) = run([challenge, signature]);
        assert!(
            is_proven && sent[1].ends_with(",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="),
            "{sent:?}"
        );
        assert!(!run([challenge, "v=AAAA"]).0);
        for weak in [challenge.replace("4096", "1"), challenge.replace("r=r", "r=x")] {
            assert_eq!(run([&weak, signature]), (false, sent[..1].to_vec()));
        }
    }
}

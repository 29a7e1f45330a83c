//! SCRAM credentials, and the server's side of the SCRAM exchange (RFC 5802, RFC 7677, KIP-84). As in Kafka,
//! there is no channel binding, and passwords are not normalized.

use std::num::NonZeroU32;
use std::ops::RangeInclusive;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use ring::{digest, hmac, pbkdf2};
use subtle::ConstantTimeEq;

use crate::metadata::{MetadataImage, UserScramCredentialRecord as Credential};

/// The iteration counts that Kafka accepts in a credential.
pub const ITERATIONS: RangeInclusive<i32> = 4_096..=16_384;

/// A SCRAM mechanism, with Kafka's code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mechanism {
    Sha256 = 1,
    Sha512 = 2,
}

impl Mechanism {
    const ALL: [Mechanism; 2] = [Mechanism::Sha256, Mechanism::Sha512];

    /// Returns the name of the mechanism in SASL.
    pub fn name(self) -> &'static str {
        match self {
            Mechanism::Sha256 => "SCRAM-SHA-256",
            Mechanism::Sha512 => "SCRAM-SHA-512",
        }
    }

    /// Returns the mechanism with this name in SASL.
    pub fn from_name(name: &str) -> Option<Mechanism> {
        Mechanism::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }

    /// Returns the mechanism with Kafka's code.
    pub fn from_code(code: i8) -> Option<Mechanism> {
        Mechanism::ALL.into_iter().find(|mechanism| *mechanism as i8 == code)
    }

    fn algorithms(self) -> (hmac::Algorithm, pbkdf2::Algorithm) {
        match self {
            Mechanism::Sha256 => (hmac::HMAC_SHA256, pbkdf2::PBKDF2_HMAC_SHA256),
            Mechanism::Sha512 => (hmac::HMAC_SHA512, pbkdf2::PBKDF2_HMAC_SHA512),
        }
    }

    /// Returns the HMAC of a message.
    pub fn hmac(self, key: &[u8], message: &[u8]) -> Bytes {
        Bytes::copy_from_slice(hmac::sign(&hmac::Key::new(self.algorithms().0, key), message).as_ref())
    }

    fn hash(self, message: &[u8]) -> Bytes {
        Bytes::copy_from_slice(digest::digest(self.algorithms().0.digest_algorithm(), message).as_ref())
    }

    /// Returns the `SaltedPassword` of RFC 5802.
    pub fn salted_password(self, password: &str, salt: &[u8], iterations: NonZeroU32) -> Bytes {
        let (hmac, pbkdf2) = self.algorithms();
        let mut salted = vec![0; hmac.digest_algorithm().output_len()];
        pbkdf2::derive(pbkdf2, iterations, salt, password.as_bytes(), &mut salted);
        salted.into()
    }

    /// Returns the credential that the cluster stores for a salted password.
    pub fn credential(self, user: &str, salted_password: &[u8], salt: Bytes, iterations: i32) -> Credential {
        Credential {
            name: user.to_owned(),
            mechanism: self as i8,
            salt,
            stored_key: self.hash(&self.hmac(salted_password, b"Client Key")),
            server_key: self.hmac(salted_password, b"Server Key"),
            iterations,
        }
    }
}

/// A SCRAM exchange that waits for the client's proof.
#[derive(Debug)]
pub(super) struct Challenge {
    mechanism: Mechanism,
    credential: Credential,
    nonce: String,
    /// The start of the `AuthMessage`: the first message of each side.
    transcript: String,
}

impl Challenge {
    /// Handles the client's first message, and also returns the server's. Returns `None` if the message is
    /// malformed, the user is unknown, or the client wants to act as another user or by a delegation token.
    pub fn new(
        mechanism: Mechanism,
        message: &str,
        entropy: &[u8],
        image: &MetadataImage,
    ) -> Option<(Challenge, String)> {
        let (acting_as, bare) = message.strip_prefix("n,")?.split_once(',')?;
        let mut attributes = bare.split(',');
        let name = attributes.next()?.strip_prefix("n=")?;
        let client_nonce = attributes.next()?.strip_prefix("r=")?;
        let is_same_user = acting_as.is_empty() || acting_as.strip_prefix("a=") == Some(name);
        if !is_same_user
            || client_nonce.is_empty()
            || attributes.any(|attribute| attribute == "tokenauth=true")
        {
            return None;
        }
        let user = name.replace("=2C", ",").replace("=3D", "=");
        let credential = image.scram_credentials.get(&(user, mechanism as i8))?.clone();
        let nonce = format!("{client_nonce}{}", BASE64.encode(entropy));
        let response = format!("r={nonce},s={},i={}", BASE64.encode(&credential.salt), credential.iterations);
        Some((Challenge { mechanism, credential, nonce, transcript: format!("{bare},{response}") }, response))
    }

    /// Verifies the client's final message. Returns the user's name and the server's final message, or `None`
    /// if the proof is wrong.
    pub fn verify(self, message: &str) -> Option<(String, String)> {
        let Challenge { mechanism, credential, nonce, transcript } = self;
        let (without_proof, proof) = message.rsplit_once(",p=")?;
        let sent_nonce = without_proof.strip_prefix("c=")?.split(',').nth(1)?.strip_prefix("r=")?;
        let proof = BASE64.decode(proof).ok()?;
        let signed = format!("{transcript},{without_proof}");
        let signature = mechanism.hmac(&credential.stored_key, signed.as_bytes());
        let client_key: Vec<u8> = proof.iter().zip(&signature).map(|(a, b)| a ^ b).collect();
        let is_proven = bool::from(mechanism.hash(&client_key)[..].ct_eq(&credential.stored_key[..]));
        let response =
            format!("v={}", BASE64.encode(mechanism.hmac(&credential.server_key, signed.as_bytes())));
        if is_proven && proof.len() == signature.len() && sent_nonce == nonce {
            Some((credential.name, response))
        } else {
            None
        }
    }
}

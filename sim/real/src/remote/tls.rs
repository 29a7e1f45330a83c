//! The TLS settings of a client, and the verification of a broker's certificate.

use std::sync::Arc;

use broker::config::split_list;
use scenarios::model::ConfigMap;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::crypto::{self, WebPkiSupportedAlgorithms};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::version::{TLS12, TLS13};
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};

use super::ClientConfigError;
use super::stores::{Store, StoreKind};

const PROTOCOLS: &str = "ssl.enabled.protocols";
const IDENTIFICATION: &str = "ssl.endpoint.identification.algorithm";

/// Removes the supported `ssl.*` configs, and returns their settings.
pub(super) fn client_config(configs: &mut ConfigMap) -> Result<ClientConfig, ClientConfigError> {
    #[expect(deprecated, reason = "ring lacks post-quantum key exchange, but builds much faster than aws-lc")]
    let provider = Arc::new(crypto::ring::default_provider());
    let verifier = Verifier::read(configs, provider.signature_verification_algorithms)?;
    // `ssl.protocol` only limits the newest version.
    configs.remove("ssl.protocol");
    let enabled = configs.remove(PROTOCOLS).filter(|list| !list.is_empty());
    let mut versions = Vec::new();
    for (name, version) in [("TLSv1.3", &TLS13), ("TLSv1.2", &TLS12)] {
        if enabled.as_ref().is_none_or(|list| split_list(list).any(|listed| listed == name)) {
            versions.push(version);
        }
    }
    let builder = ClientConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&versions)
        .map_err(|_| ClientConfigError::new(PROTOCOLS, "expected TLSv1.2 or TLSv1.3"))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    match Store::read(StoreKind::Key, configs)? {
        Some(Store { key: Some(key), certificates }) => {
            let key = provider.key_provider.load_private_key(key).map_err(|_| {
                ClientConfigError::new(
                    "ssl.keystore.*",
                    "expected a key for RSA of 2048 to 4096 bits, secp256r1, secp384r1 or Ed25519",
                )
            })?;
            // Only the broker reads the certificate, so it may have version 1.
            Ok(builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(CertifiedKey::new(
                certificates,
                key,
            )))))
        }
        _ => Ok(builder.with_no_client_auth()),
    }
}

/// Returns what to check after a TLS error.
pub(super) fn remedy(error: &Error) -> &'static str {
    use CertificateError::{NotValidForName, NotValidForNameContext};
    match error {
        Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. }) => {
            "the host must be among the certificate's subject alternative names (ssl.endpoint.identification.algorithm)"
        }
        Error::InvalidCertificate(_) => {
            "check the broker's certificate, and that ssl.truststore.location has its issuer"
        }
        Error::AlertReceived(_) => {
            "check the client certificate (ssl.keystore.location) and ssl.enabled.protocols"
        }
        _ => "check that the listener uses TLS",
    }
}

/// Verifies a broker as the Java client does. Unlike that of rustls, it accepts a certificate that is itself in the
/// trust store, and the configs can turn off the comparison of the host name.
///
/// Differs from Kafka: when a command verifies a real broker, the common name does not stand in for missing
/// subject alternative names.
#[derive(Debug)]
struct Verifier {
    trusted: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
    verifies_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    fn read(
        configs: &mut ConfigMap,
        algorithms: WebPkiSupportedAlgorithms,
    ) -> Result<Verifier, ClientConfigError> {
        let verifies_name = match configs.remove(IDENTIFICATION).map(|name| name.to_lowercase()).as_deref() {
            None | Some("https") => true,
            Some("") => false,
            _ => return Err(ClientConfigError::new(IDENTIFICATION, "expected https, or an empty value")),
        };
        let trusted = match Store::read(StoreKind::Trust, configs)? {
            Some(store) => store.certificates,
            None => rustls_native_certs::load_native_certs().certs,
        };
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(trusted.clone());
        if roots.is_empty() {
            return Err(ClientConfigError::new(
                "ssl.truststore.location",
                "expected a trusted certificate, found none",
            ));
        }
        Ok(Verifier { trusted, roots, verifies_name, algorithms })
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = ParsedCertificate::try_from(certificate)?;
        if !self.trusted.contains(certificate) {
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &self.roots,
                intermediates,
                now,
                self.algorithms.all,
            )?;
        }
        if self.verifies_name {
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

//! Reads the security settings of a client from the Java client's configs, as Kafka's tools do for `--command-config`.

use std::sync::Arc;

use scenarios::model::ConfigMap;
use tokio_rustls::rustls::ClientConfig;

use super::sasl::Login;

const UNSUPPORTED: &str = "not supported; docs/guides/real-clusters.md lists the configs that are";

/// A security config that cannot be used. The message never contains a secret.
#[derive(Debug, thiserror::Error)]
#[error("{name}: {why}")]
pub struct ClientConfigError {
    name: String,
    why: String,
}

impl ClientConfigError {
    pub(super) fn new(name: &str, why: impl ToString) -> ClientConfigError {
        ClientConfigError { name: name.to_owned(), why: why.to_string() }
    }
}

/// How connections are secured. The default is `PLAINTEXT`. It has secrets, and therefore no `Debug`.
#[derive(Clone, Default)]
pub struct ClientSecurity {
    pub(super) tls: Option<Arc<ClientConfig>>,
    pub(super) login: Option<Arc<Login>>,
}

impl ClientSecurity {
    /// Reads the configs, whose values still have the escapes of a properties file, and the stores that they name.
    /// Configs that are not about security are ignored.
    ///
    /// # Errors
    ///
    /// Fails on a store that cannot be read, and on a config of the chosen protocol that is invalid or unsupported.
    pub fn new(mut configs: ConfigMap) -> Result<ClientSecurity, ClientConfigError> {
        const PROTOCOL: &str = "security.protocol";
        refuse_any(&configs, "config.providers", UNSUPPORTED)?;
        // The parser names a line by its number if it has no key that is safe to print.
        refuse_any(
            &configs,
            "(line",
            "expected a config name in lower case; a value continues only after a backslash",
        )?;
        for name in ["sasl.mechanisms", "sasl.username", "ssl.ca.", "ssl.certificate."] {
            refuse_any(
                &configs,
                name,
                "that is librdkafka's name; expected Java's sasl.mechanism, sasl.jaas.config, ssl.truststore.* and ssl.keystore.*",
            )?;
        }
        if !configs.contains_key(PROTOCOL) {
            for prefix in ["ssl.", "sasl."] {
                refuse_any(&configs, prefix, "it has no effect without security.protocol")?;
            }
        }
        for value in configs.values_mut() {
            *value = unescape(value);
        }
        let (has_sasl, has_tls) = match configs.get(PROTOCOL).map(|name| name.to_uppercase()).as_deref() {
            None | Some("PLAINTEXT") => (false, false),
            Some("SSL") => (false, true),
            Some("SASL_PLAINTEXT") => (true, false),
            Some("SASL_SSL") => (true, true),
            _ => {
                return Err(ClientConfigError::new(
                    PROTOCOL,
                    "expected PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL",
                ));
            }
        };
        let mut security = ClientSecurity::default();
        if has_tls {
            security.tls = Some(Arc::new(super::tls::client_config(&mut configs)?));
            refuse_any(&configs, "ssl.", UNSUPPORTED)?;
        }
        if has_sasl {
            security.login = Some(Arc::new(Login::read(&mut configs)?));
            configs.retain(|name, _| !name.starts_with("sasl.kerberos."));
            refuse_any(&configs, "sasl.", UNSUPPORTED)?;
        }
        Ok(security)
    }

    /// Returns the value of `security.protocol`.
    pub(super) fn protocol(&self) -> &'static str {
        match (&self.login, &self.tls) {
            (None, None) => "PLAINTEXT",
            (None, Some(_)) => "SSL",
            (Some(_), None) => "SASL_PLAINTEXT",
            (Some(_), Some(_)) => "SASL_SSL",
        }
    }
}

/// Fails if a config with this prefix is left. To ignore it could make a connection less secure than the file asks for.
fn refuse_any(configs: &ConfigMap, prefix: &str, why: &str) -> Result<(), ClientConfigError> {
    match configs.iter().find(|(name, value)| name.starts_with(prefix) && !value.is_empty()) {
        Some((name, _)) => Err(ClientConfigError::new(name, why)),
        None => Ok(()),
    }
}

/// Resolves the backslashes in a value. Source: `java.util.Properties.load`.
fn unescape(value: &str) -> String {
    let mut units = Vec::new();
    let mut chars = value.chars();
    while let Some(mut next) = chars.next() {
        if next == '\\' {
            next = match chars.next() {
                Some('u')
                    if let Some(Ok(unit)) =
                        chars.as_str().get(..4).map(|hex| u16::from_str_radix(hex, 16)) =>
                {
                    units.push(unit);
                    chars.nth(3);
                    continue;
                }
                Some('f') => '\u{c}',
                Some('n') => '\n',
                Some('r') => '\r',
                Some('t') => '\t',
                Some(other) => other,
                None => break,
            };
        }
        units.extend_from_slice(next.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16_lossy(&units)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_are_resolved_as_in_java() {
        assert_eq!(unescape(r"a\\b\=\n\u00e9"), "a\\b=\n\u{e9}");
    }

    #[test]
    fn an_error_names_its_config_and_no_secret() {
        let module = "org.apache.kafka.common.security.plain.PlainLoginModule";
        let valid = format!("{module} required username=a password=swordfish;");
        for (name, value) in [
            ("security.protocol", "swordfish"),
            ("sasl.mechanism", "GSSAPI"),
            ("sasl.jaas.config", &valid.replace(';', "")),
            ("sasl.jaas.config", &valid.replace("username=a", "")),
            ("sasl.password", "swordfish"),
            ("config.providers", "file"),
            ("(line 3)", "swordfish"),
            ("sasl.mechanisms", "PLAIN"),
        ] {
            let configs = [
                ("security.protocol", "sasl_plaintext"),
                ("sasl.mechanism", "PLAIN"),
                ("sasl.jaas.config", &valid),
                (name, value),
            ];
            let configs = configs.map(|(name, value)| (name.to_owned(), value.to_owned()));
            let error = ClientSecurity::new(configs.into()).err().expect(value).to_string();
            assert!(error.starts_with(name) && !error.contains("swordfish"), "{error}");
        }
    }
}

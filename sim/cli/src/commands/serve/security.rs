//! The security options of `kafkasim serve`.

use std::path::PathBuf;

use clap::Args;
use serve::{Security, ServeError};

use crate::commands::{Exit, Failure};

/// The options that secure a served cluster.
#[derive(Debug, Args)]
pub struct SecurityArgs {
    /// A properties file with Kafka's broker configs for TLS, SASL and ACLs. Each is enforced or refused.
    #[arg(long, value_name = "FILE")]
    security: Option<PathBuf>,
    /// Create a SCRAM user in a new cluster, such as 'SCRAM-SHA-256=[name=alice,password=secret]'.
    /// Repeatable.
    #[arg(long, value_name = "CREDENTIAL", requires = "security")]
    add_scram: Vec<String>,
}

impl SecurityArgs {
    /// Reads the security settings, if there are any.
    pub fn load(&self) -> Result<Option<Security>, Failure> {
        let Some(path) = &self.security else { return Ok(None) };
        let text = std::fs::read_to_string(path)
            .map_err(|error| Failure::new(Exit::Io, format!("failed to read {}: {error}", path.display())))?;
        let mut configs = real::init::parse_properties(&text);
        for (name, value) in &mut configs {
            *value = unescape(value).ok_or_else(|| {
                let why =
                    "a backslash can escape only punctuation or a space; write other characters as they are";
                Failure::new(Exit::Usage, format!("{name}: {why}"))
            })?;
        }
        Ok(Some(Security::new(configs, &self.add_scram).map_err(ServeError::from)?))
    }
}

/// Removes the backslashes that escape characters in a property's value. Returns `None` for an escape of a
/// letter, such as `\n`.
fn unescape(value: &str) -> Option<String> {
    let mut chars = value.chars();
    let mut plain = String::new();
    while let Some(c) = chars.next() {
        plain.push(if c == '\\' { chars.next().filter(|next| !next.is_alphanumeric())? } else { c });
    }
    Some(plain)
}

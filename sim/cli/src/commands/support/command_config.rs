//! `--command-config`: the security settings for a real cluster.

use std::path::PathBuf;

use clap::Args;
use real::init::parse_properties;
use real::remote::ClientSecurity;

use super::{Exit, Failure};

/// The argument of the commands that connect to a real cluster.
#[derive(Debug, Args)]
pub(in crate::commands) struct CommandConfig {
    /// A properties file with the Java client's configs for TLS and SASL, as for Kafka's tools.
    #[arg(long, value_name = "FILE", requires = "bootstrap")]
    command_config: Option<PathBuf>,
}

impl CommandConfig {
    /// Reads the file and its stores.
    pub fn security(&self) -> Result<ClientSecurity, Failure> {
        let Some(path) = &self.command_config else { return Ok(ClientSecurity::default()) };
        let file = path.display();
        let bytes = std::fs::read(path)
            .map_err(|error| Failure::new(Exit::Io, format!("failed to read {file}: {error}")))?;
        if bytes.contains(&0) {
            return Err(Failure::new(
                Exit::Usage,
                format!("{file}: expected a properties file, found binary data or UTF-16"),
            ));
        }
        // Java reads a properties file as ISO 8859-1, and accepts any line end.
        let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
        let text = bytes
            .iter()
            .copied()
            .map(char::from)
            .collect::<String>()
            .replace("\r\n", "\n")
            .replace('\r', "\n");
        ClientSecurity::new(parse_properties(&text))
            .map_err(|error| Failure::new(Exit::Usage, format!("{file}: {error}")))
    }
}

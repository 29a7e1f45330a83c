//! Reads the security settings of a served cluster from Kafka's broker configs. Each config is either
//! enforced or refused: the reader removes those that it enforces, and fails on any that remain.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::Arc;

use broker::collections::VecMap;
use broker::config::{AuthorizerConfig, ConfigError, SaslConfig, SecurityConfig, flag, ms, split_list};
use broker::metadata::UserScramCredentialRecord;
use broker::security::jaas::LoginModule;
use broker::security::scram::{ITERATIONS, Mechanism};
use plan::Plan;
use rand::RngCore;
use rand::rngs::OsRng;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::version::{TLS12, TLS13};

use super::tls::{self, ClientAuthentication};

const PROTOCOL_MAP: &str = "listener.security.protocol.map";
/// The prefix of the configs of the client listener.
const LISTENER: &str = "listener.name.client.";
const MECHANISMS: &str = "sasl.enabled.mechanisms";
const AUTHORIZER: &str = "authorizer.class.name";
const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
const SCRAM_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";
const ADD_SCRAM: &str = "--add-scram";

/// A security setting that cannot be enforced. The message never contains a password.
#[derive(Debug, thiserror::Error)]
#[error("{name}: {why}")]
pub struct SecurityError {
    name: String,
    why: String,
}

impl SecurityError {
    pub(super) fn new(name: &str, why: impl ToString) -> SecurityError {
        SecurityError { name: name.to_owned(), why: why.to_string() }
    }
}

impl From<ConfigError> for SecurityError {
    fn from(error: ConfigError) -> SecurityError {
        SecurityError::new(&error.name, format!("expected {}", error.expected))
    }
}

/// The security settings of a served cluster.
#[derive(Debug, Clone, Default)]
pub struct Security {
    /// The settings that the nodes enforce.
    pub nodes: Arc<SecurityConfig>,
    pub(super) tls: Option<Arc<ServerConfig>>,
    /// Whether a client must present a password or a certificate.
    pub authenticates: bool,
}

/// The configs that have not been read yet, and those that have been, for DescribeConfigs.
struct Unread {
    rest: BTreeMap<String, String>,
    read: BTreeMap<String, String>,
}

impl Unread {
    /// Takes a config. One with the prefix of the client listener overrides one without, as in Kafka.
    fn take(&mut self, name: &str) -> Option<String> {
        let general = self.rest.remove(name);
        let value = self.rest.remove(&format!("{LISTENER}{name}")).or(general)?;
        self.read.insert(name.to_owned(), value.clone());
        Some(value)
    }

    /// Takes the path of a PEM file: `store` is `keystore` or `truststore`.
    fn take_pem(&mut self, store: &str) -> Result<String, SecurityError> {
        let kind = format!("ssl.{store}.type");
        let location = format!("ssl.{store}.location");
        if self.take(&kind).as_deref() != Some("PEM") {
            return Err(SecurityError::new(&kind, "expected PEM; convert other formats with openssl"));
        }
        self.take(&location).ok_or_else(|| SecurityError::new(&location, "expected the path of a PEM file"))
    }
}

impl Security {
    /// Builds the settings from broker configs and the arguments of `--add-scram`.
    ///
    /// # Errors
    ///
    /// Fails on a setting that is invalid, unsupported, or without effect in combination with the others.
    pub fn new(configs: BTreeMap<String, String>, scram: &[String]) -> Result<Security, SecurityError> {
        let mut configs = Unread { rest: configs, read: BTreeMap::new() };
        let protocol = client_protocol(&mut configs)?;
        let tls = if protocol.ends_with("SSL") { Some(read_tls(&mut configs)?) } else { None };
        let (tls, requires_certificate) = tls.unzip();
        let sasl = if protocol.starts_with("SASL") { Some(read_sasl(&mut configs)?) } else { None };
        let authorizer = read_authorizer(&mut configs)?;
        if let Some(name) = configs.rest.keys().next() {
            let why = format!(
                "it would not be enforced, with the protocol {protocol} and these other configs; remove \
                 it, or see docs/guides/security.md for the supported ones"
            );
            return Err(SecurityError::new(name, why));
        }
        let mechanisms = sasl.as_ref().map_or(&[][..], |sasl| &sasl.mechanisms);
        let initial_credentials =
            scram.iter().map(|text| credential(text, mechanisms)).collect::<Result<_, _>>()?;
        let authenticates = sasl.is_some() || requires_certificate == Some(true);
        let nodes =
            Arc::new(SecurityConfig { sasl, authorizer, initial_credentials, described: configs.read });
        Ok(Security { nodes, tls, authenticates })
    }

    /// Checks that the plan's cluster can enforce the settings. `is_formatted` says that its data directory
    /// holds a cluster already.
    pub(super) fn check(&self, plan: &Plan, is_formatted: bool) -> Result<(), SecurityError> {
        let mut mechanisms = self.nodes.sasl.iter().flat_map(|sasl| &sasl.mechanisms);
        let has_scram = mechanisms.any(|name| Mechanism::from_name(name).is_some());
        if plan.is_zookeeper_mode() && (has_scram || self.nodes.authorizer.is_some()) {
            let why =
                "ZooKeeper mode stores neither ACLs nor SCRAM credentials; use only TLS and PLAIN, or KRaft";
            return Err(SecurityError::new(if has_scram { MECHANISMS } else { AUTHORIZER }, why));
        }
        if is_formatted && !self.nodes.initial_credentials.is_empty() {
            let why =
                "the data directory already holds a cluster, which keeps its credentials; omit the option";
            return Err(SecurityError::new(ADD_SCRAM, why));
        }
        Ok(())
    }
}

/// Returns the security protocol of the client listener. Those between the nodes can only be PLAINTEXT.
fn client_protocol(configs: &mut Unread) -> Result<String, SecurityError> {
    let mut protocol = "PLAINTEXT".to_owned();
    for entry in split_list(&configs.take(PROTOCOL_MAP).unwrap_or_default().to_ascii_uppercase()) {
        match entry.split_once(':') {
            Some(("CLIENT", name @ ("PLAINTEXT" | "SSL" | "SASL_PLAINTEXT" | "SASL_SSL"))) => {
                protocol = name.to_owned()
            }
            Some(("REPLICATION" | "CONTROLLER", "PLAINTEXT")) => {}
            _ => {
                let why = format!(
                    "expected CLIENT: with PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL, found {entry}"
                );
                return Err(SecurityError::new(PROTOCOL_MAP, why));
            }
        }
    }
    Ok(protocol)
}

/// Reads the TLS settings. Also returns whether clients must present a certificate.
fn read_tls(configs: &mut Unread) -> Result<(Arc<ServerConfig>, bool), SecurityError> {
    const PROTOCOLS: &str = "ssl.enabled.protocols";
    const CLIENT_AUTH: &str = "ssl.client.auth";
    let keystore = configs.take_pem("keystore")?;
    let names = configs.take(PROTOCOLS).unwrap_or_else(|| "TLSv1.2,TLSv1.3".to_owned());
    let versions = split_list(&names).map(|name| match name {
        "TLSv1.2" => Ok(&TLS12),
        "TLSv1.3" => Ok(&TLS13),
        _ => Err(SecurityError::new(PROTOCOLS, format!("expected TLSv1.2 or TLSv1.3, found {name}"))),
    });
    let versions = versions.collect::<Result<Vec<_>, _>>()?;
    let clients = match configs.take(CLIENT_AUTH).as_deref().unwrap_or("none") {
        "none" => None,
        mode @ ("required" | "requested") => Some(ClientAuthentication {
            truststore: configs.take_pem("truststore")?,
            is_required: mode == "required",
        }),
        _ => return Err(SecurityError::new(CLIENT_AUTH, "expected required, requested or none")),
    };
    let is_required = clients.as_ref().is_some_and(|clients| clients.is_required);
    Ok((tls::server_config(&keystore, &versions, clients)?, is_required))
}

fn read_sasl(configs: &mut Unread) -> Result<SaslConfig, SecurityError> {
    const LIFETIME: &str = "connections.max.reauth.ms";
    let mechanisms: Vec<_> =
        split_list(&configs.take(MECHANISMS).unwrap_or_default()).map(str::to_owned).collect();
    if mechanisms.is_empty()
        || mechanisms.iter().any(|name| name != "PLAIN" && Mechanism::from_name(name).is_none())
    {
        return Err(SecurityError::new(
            MECHANISMS,
            "expected one or more of PLAIN, SCRAM-SHA-256 and SCRAM-SHA-512",
        ));
    }
    let mut plain_passwords = VecMap::new();
    for mechanism in &mechanisms {
        let name = format!("{LISTENER}{}.sasl.jaas.config", mechanism.to_ascii_lowercase());
        let module = if mechanism == "PLAIN" { PLAIN_MODULE } else { SCRAM_MODULE };
        let users = configs.rest.remove(&name).map_or(Some(Vec::new()), |text| jaas_users(&text, module));
        match (users, mechanism == "PLAIN") {
            (Some(users), true) if !users.is_empty() => plain_passwords.extend(users),
            (Some(users), false) if users.is_empty() => {}
            (_, true) => {
                return Err(SecurityError::new(
                    &name,
                    format!("expected {module} required user_NAME=\"PASSWORD\";"),
                ));
            }
            (_, false) => {
                return Err(SecurityError::new(
                    &name,
                    format!("expected {module} required; and users from {ADD_SCRAM}"),
                ));
            }
        }
    }
    let session_lifetime = configs.take(LIFETIME).map(|value| ms(LIFETIME, &value)).transpose()?;
    Ok(SaslConfig {
        mechanisms,
        plain_passwords,
        session_lifetime: session_lifetime.filter(|time| !time.is_zero()),
    })
}

/// Returns the names and passwords in the `user_NAME` options of a JAAS login module, or `None` if the text
/// is not that module or has other options. `username` and `password` are allowed: they are the broker's own
/// login, which Kafka does not use either if brokers connect to each other without SASL.
fn jaas_users(text: &str, class: &str) -> Option<Vec<(String, String)>> {
    let module =
        LoginModule::parse(text).filter(|module| module.class == class && module.flag == "required")?;
    let mut users = Vec::new();
    for (key, value) in module.options {
        if let Some(user) = key.strip_prefix("user_") {
            users.push((user.to_owned(), value));
        } else if key != "username" && key != "password" {
            return None;
        }
    }
    Some(users)
}

/// Splits the options of `--add-scram` at their commas. A value may be quoted, and cannot contain a backslash.
fn scram_options(text: &str) -> Option<Vec<(&str, &str)>> {
    let mut rest = text.trim();
    let mut options = Vec::new();
    while !rest.is_empty() {
        let (key, after) = rest.split_once('=')?;
        let after = after.trim_start();
        let (value, after) = match after.strip_prefix(['"', '\'']) {
            Some(quoted) => quoted.split_once(&after[..1])?,
            None => after.split_once(',').unwrap_or((after, "")),
        };
        options.push((key.trim(), value));
        rest = after.trim_start_matches(',').trim_start();
    }
    if text.contains('\\') {
        return None;
    }
    Some(options)
}

fn read_authorizer(configs: &mut Unread) -> Result<Option<AuthorizerConfig>, SecurityError> {
    const SUPER_USERS: &str = "super.users";
    const OPEN: &str = "allow.everyone.if.no.acl.found";
    match configs.take(AUTHORIZER).as_deref() {
        None | Some("") => return Ok(None),
        Some(STANDARD_AUTHORIZER) => {}
        Some(_) => return Err(SecurityError::new(AUTHORIZER, format!("expected {STANDARD_AUTHORIZER}"))),
    }
    let users = configs.take(SUPER_USERS).unwrap_or_default();
    let users = users.split(';').map(str::trim).filter(|user| !user.is_empty());
    if users.clone().any(|user| !user.starts_with("User:")) {
        return Err(SecurityError::new(SUPER_USERS, "expected principals such as User:alice;User:bob"));
    }
    let allows_without_acl = configs.take(OPEN).map_or(Ok(false), |value| flag(OPEN, &value))?;
    Ok(Some(AuthorizerConfig { super_users: users.map(str::to_owned).collect(), allows_without_acl }))
}

/// Parses an argument of `--add-scram`, and salts its password. `enabled` lists the listener's mechanisms.
fn credential(text: &str, enabled: &[String]) -> Result<UserScramCredentialRecord, SecurityError> {
    let parse = || {
        let (mechanism, options) = text.split_once('=')?;
        let mut options: BTreeMap<_, _> =
            scram_options(options.strip_prefix('[')?.strip_suffix(']')?)?.into_iter().collect();
        let iterations =
            options.remove("iterations").map_or(Some(*ITERATIONS.start()), |count| count.parse().ok())?;
        let user = options.remove("name")?;
        let password = options.remove("password")?;
        let is_valid = options.is_empty() && !user.is_empty() && ITERATIONS.contains(&iterations);
        if !is_valid {
            return None;
        }
        Some((Mechanism::from_name(mechanism)?, user, password, NonZeroU32::new(iterations as u32)?))
    };
    let expected = "expected SCRAM-SHA-256=[name=NAME,password=PASSWORD] or the same for SCRAM-SHA-512, \
                    optionally with iterations from 4096 to 16384";
    let (mechanism, user, password, iterations) =
        parse().ok_or_else(|| SecurityError::new(ADD_SCRAM, expected))?;
    if !enabled.iter().any(|name| name == mechanism.name()) {
        return Err(SecurityError::new(
            ADD_SCRAM,
            format!("{} is not enabled; add it to {MECHANISMS}", mechanism.name()),
        ));
    }
    let mut salt = vec![0; 16];
    OsRng.fill_bytes(&mut salt);
    let salted = mechanism.salted_password(password, &salt, iterations);
    Ok(mechanism.credential(user, &salted, salt.into(), iterations.get() as i32))
}

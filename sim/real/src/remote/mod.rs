//! A minimal client for a real Kafka cluster, over TCP.
//!
//! | file | contents |
//! |---|---|
//! | `connection.rs` | [`BrokerConnection`]: one connection, and the API versions that its broker supports |
//! | `conversion.rs` | [`VersionConverter`]: converts messages for older brokers |
//! | `cluster.rs` | [`ClusterClient`]: requests that any broker can serve |
//! | `transport.rs` | [`Transport`]: a socket, with or without TLS |
//! | `security.rs` | [`ClientSecurity`]: the settings of `--command-config` |
//! | `tls.rs`, `stores.rs`, `sasl.rs` | its `ssl.*` configs, their stores, and its login |

mod cluster;
mod connection;
mod conversion;
mod sasl;
mod security;
mod stores;
mod tls;
mod transport;

pub use cluster::{ClusterClient, Resource, address_of, check_error_code, in_scenario_order, name_of, text};
pub use connection::{BrokerConnection, RemoteError, parse_address, read_frame};
pub use conversion::VersionConverter;
pub use security::{ClientConfigError, ClientSecurity};
pub use transport::Transport;

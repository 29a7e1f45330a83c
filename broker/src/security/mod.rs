//! Authentication and authorization of external clients. Nodes and simulated clients are trusted.
//!
//! | file | responsibility |
//! |---|---|
//! | `session.rs` | the SASL state of a connection, and PLAIN (KIP-43, KIP-152, KIP-368) |
//! | `scram.rs` | SCRAM credentials and the SCRAM exchange (RFC 5802, KIP-84) |
//! | `jaas.rs` | the syntax of `sasl.jaas.config` |
//! | `acl.rs` | the codes in ACLs, their validation, and filters |
//! | `access.rs` | the decisions of Kafka's `StandardAuthorizer` for one client (KIP-801) |
//! | `permissions.rs` | the table of the permissions that each API needs |
//! | `resources.rs` | removes the denied resources from a request, and adds their errors to the response |
//! | `refusal.rs` | the response that refuses a request |
//! | `visibility.rs` | removes from a response what the client may not see |

mod access;
pub mod acl;
pub mod jaas;
mod permissions;
mod refusal;
mod resources;
pub mod scram;
mod session;
mod visibility;

pub use access::Access;
pub use permissions::{Permission, permissions};
pub(crate) use refusal::refusal;
pub(crate) use resources::{Denied, Resource, add_refusal, take_denied};
pub(crate) use session::{Authentication, SaslContext, Session};

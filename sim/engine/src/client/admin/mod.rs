//! Admin clients: one creates the topics of a scenario, and the operator executes its administrative actions.
//!
//! | file | contents |
//! |---|---|
//! | `topics.rs` | [`Admin`]: creates topics, waits for their leaders and commits initial offsets |
//! | `task.rs` | [`AdminTask`], [`AdminStep`]: a sequence of admin requests |
//! | `step.rs` | the request of each step, its destination, and the interpretation of its response |
//! | `groups.rs` | the requests of the steps that reset a group's offsets or delete it |
//! | `voters.rs` | the lookup of a controller's directory id |
//! | `operator.rs` | [`Operator`]: executes tasks one at a time until each succeeds or is rejected |

use plan::config::AdminConfig;

use crate::client::cluster::ClusterSettings;
use crate::client::network::NetworkSettings;

mod groups;
mod operator;
mod step;
mod task;
mod topics;
mod voters;

pub use groups::commit;
pub(super) use groups::{LATEST, list_offsets};
pub use operator::Operator;
pub(super) use step::set_configs;
pub use task::{AdminStep, AdminTask, ConfigTarget, GroupAction};
pub use topics::{Admin, NewTopic};

/// Returns the connection settings of an admin client whose `client.id` is `name`.
fn cluster_settings(config: &AdminConfig, name: &str) -> ClusterSettings {
    ClusterSettings {
        network: NetworkSettings {
            client_id: name.to_string(),
            request_timeout: config.request_timeout,
            reconnect: config.reconnect(),
            setup_timeouts: (config.setup_timeout, config.setup_timeout_max),
            max_in_flight: 1,
            is_librdkafka: false,
        },
        retry: config.retry(),
        metadata_max_age: config.metadata_max_age,
        rebootstrap: Some(plan::config::Rebootstrap::ADMIN),
        disconnect_fails_refresh: false,
    }
}

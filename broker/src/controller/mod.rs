//! The KRaft quorum controller, which manages brokers, topics and partitions.
//!
//! Every controller node replays the committed metadata log into an image. The quorum leader is the active
//! controller and also holds a `term`: a second, uncommitted image that includes the records it has written
//! but not yet seen committed. A request is evaluated against the uncommitted image. Its records are appended
//! as one atomic batch and applied to that image immediately, and the response is held until the batch is
//! committed (CTL-1). When the term ends, the uncommitted image is discarded and all pending requests fail
//! with NOT_CONTROLLER. Uncommitted state therefore neither survives nor is ever exposed.
//!
//! | file | responsibility |
//! |---|---|
//! | `quorum_controller` | [`Controller`]: the entry point for the node, and the committed image |
//! | `term` | one term as the active controller: the uncommitted image, writes, timers |
//! | `deferred` | responses that wait for an offset to be committed |
//! | `sessions` | broker heartbeat sessions, kept in memory for one term |
//! | `brokers` | registration, heartbeats, fencing (CTL-2, CTL-3) |
//! | `elections` | leader election and ISR updates (CTL-5, CTL-6) |
//! | `preferred`, `unclean` | periodic preferred and unclean leader elections |
//! | `elr` | eligible leader replicas (ELR-1..5) |
//! | `elect_leaders` | ElectLeaders: elections requested by an operator (KIP-460) |
//! | `alter_partition` | AlterPartition: ISR changes requested by a leader (CTL-4) |
//! | `reassignment` | partition reassignment (CTL-7) |
//! | `configs` | IncrementalAlterConfigs: dynamic topic and broker configs (KIP-226, KIP-339) |
//! | `legacy_configs` | the legacy AlterConfigs API |
//! | `client_quotas` | client quotas (KIP-546) |
//! | `acls`, `scram` | ACLs (KIP-801) and SCRAM credentials (KIP-554) |
//! | `features` | feature levels (KIP-584) |
//! | `topics`, `topic_rules`, `placement` | topic creation, validation and deletion, and replica placement |
//! | `partitions` | CreatePartitions (KIP-195) |
//! | `log_dirs` | replica log directories, and offline or cordoned directories (KIP-858) |
//! | `unregister` | UnregisterBroker: permanent removal of a broker |
//! | `producer_ids` | producer id block allocation (IDM-5) |
//! | `migration` | the rules during a migration from ZooKeeper (KIP-866) |
//! | `events` | observer events for committed records |
//! | `not_controller` | the NOT_CONTROLLER response of each API |
//! | `config_rules.rs` | validation of dynamic configs for each resource type |

mod acls;
pub(crate) mod alter_partition;
mod api_error;
mod brokers;
mod client_quotas;
mod config_rules;
mod configs;
mod deferred;
pub(crate) mod elect_leaders;
mod elections;
mod elr;
mod events;
mod features;
mod legacy_configs;
mod log_dirs;
mod metrics;
mod migration;
pub(crate) mod not_controller;
mod partitions;
mod placement;
mod preferred;
mod producer_ids;
mod quorum_controller;
pub(crate) mod reassignment;
mod scram;
mod sessions;
mod term;
mod topic_rules;
mod topics;
mod unclean;
mod unregister;

pub use events::apply_committed;
pub(crate) use metrics::scrape_image;
pub use producer_ids::PRODUCER_ID_BLOCK;
pub use quorum_controller::Controller;
pub use topics::MAX_PARTITIONS_PER_REQUEST;

use crate::config::BrokerConfig;
use crate::defects::DefectSet;
use crate::ids::NodeId;
use crate::metadata::{MetadataImage, MetadataRecord};
use crate::wire::{ErrorCode, Request, Response};
pub(crate) use placement::Placer;

/// The inputs for handling a request: the uncommitted metadata image, the static config, and the enabled
/// defects (deliberately reintroduced Kafka bugs).
#[derive(Debug, Clone, Copy)]
pub(crate) struct ControllerContext<'a> {
    pub image: &'a MetadataImage,
    /// The controller's node id, if the dynamic configs of that id apply.
    pub node_id: Option<NodeId>,
    pub settings: &'a BrokerConfig,
    pub defects: &'a DefectSet,
}

/// The result of handling a request: the records to write, and the response to send once they are committed.
#[derive(Debug)]
pub(crate) struct ControllerResult {
    pub records: Vec<MetadataRecord>,
    pub response: Response,
}

/// Evaluates a request that changes topics, partitions, configs or quotas, whose rules are the same in
/// ZooKeeper mode. Returns `None` for any other request.
pub(crate) fn evaluate_admin_request(
    context: ControllerContext<'_>,
    placer: Placer,
    rng: &mut impl rand::Rng,
    version: i16,
    request: &Request,
) -> Option<ControllerResult> {
    Some(match request {
        Request::CreateTopics(r) => topics::create_topics(context, placer, rng, r),
        Request::DeleteTopics(_) if !context.settings.delete_topics => {
            // Version 3 introduced the error (KIP-322).
            let error =
                if version < 3 { ErrorCode::InvalidRequest } else { ErrorCode::TopicDeletionDisabled };
            ControllerResult {
                records: Vec::new(),
                response: not_controller::rejection(version, request, error)?,
            }
        }
        Request::DeleteTopics(r) => topics::delete_topics(context.image, version, r),
        Request::CreatePartitions(r) => partitions::create_partitions(context, placer, rng, r),
        Request::AlterConfigs(r) => legacy_configs::replace_configs(context, r),
        Request::IncrementalAlterConfigs(r) => configs::alter_configs(context, r),
        Request::AlterClientQuotas(r) => client_quotas::alter_client_quotas(context, r),
        _ => return None,
    })
}

//! The guarantees of MirrorMaker flows.

use broker::config::TopicConfig;
use plan::config::{MirrorConfig, ShorterRetention};
use reports::model::CauseKind::{ClientSetting, GroupMoved, MirrorGap, MirroredAgain, NotMirrored};
use reports::model::FailureMode::{
    self, BrokerPowerLoss, DiskLoss, MirrorRestart, ProducerRetry, SiteFailover, SiteLoss,
};
use reports::model::{Guarantee, GuaranteeSubject};

use super::rules::{self, Rule, Setting, Settings};
use crate::history::Acks;
use crate::plan::{Plan, PlannedMirror, PlannedTopic};

const FAILURE_MODES: [FailureMode; 6] =
    [MirrorRestart, ProducerRetry, BrokerPowerLoss, DiskLoss, SiteFailover, SiteLoss];

/// The settings of one flow and of its clusters.
struct Flow {
    /// `A->B`, the prefix of the flow's keys in `mm2.properties`.
    name: String,
    /// `B`, the prefix of the keys of the flow's workers.
    target: String,
    /// The size of the largest value that the flow has to copy.
    max_value_bytes: u32,
    config: MirrorConfig,
    has_transactions: bool,
    /// The number of replicas that must have a copy before the target acknowledges it.
    min_isr: i32,
    /// The `auto.offset.reset` of a movable group that does not start at the earliest offset.
    reset_policy: Option<String>,
    has_groups: bool,
    /// A topic of the source's producers that the flow does not copy.
    excluded_topic: Option<String>,
    /// Whether a movable group has a protocol that the target lacks.
    lacks_group_protocol: bool,
    shorter_retention: Option<ShorterRetention>,
}

impl Settings for Flow {
    fn records(&self) -> &'static str {
        "records"
    }
}

fn setting(applies: bool, reason: impl Into<String>, remedy: &[&str]) -> Option<Setting> {
    if !applies {
        return None;
    }
    Some(Setting::new(reason, remedy.iter().map(|change| (*change).into()).collect()))
}

const RULES: &[Rule<Flow>] = &[
    Rule {
        modes: &[SiteLoss],
        effect: "that are not copied yet are lost",
        setting: |_| setting(true, "asynchronous replication", &[]),
        causes: &[NotMirrored],
        source: "KIP-382",
    },
    Rule {
        modes: &[SiteFailover, SiteLoss],
        effect: "are missing on the target",
        setting: |flow| {
            setting(
                true,
                format!("a flow that excludes {}", flow.excluded_topic.as_ref()?),
                &["topics=.*", "the default topics.exclude"],
            )
        },
        causes: &[NotMirrored],
        source: "KIP-382",
    },
    Rule {
        modes: &[SiteFailover, SiteLoss],
        effect: "are deleted earlier on the target",
        setting: |flow| {
            setting(
                true,
                flow.shorter_retention?.to_string(),
                &["the same retention on the target's brokers"],
            )
        },
        causes: &[MirrorGap],
        source: "KIP-382",
    },
    Rule {
        modes: &[SiteFailover, SiteLoss],
        effect: "are not consumed on the target",
        setting: |flow| {
            setting(
                flow.lacks_group_protocol,
                "group.protocol=consumer with a target in ZooKeeper mode",
                &["group.protocol=classic"],
            )
        },
        causes: &[NotMirrored],
        source: "KIP-848",
    },
    Rule {
        modes: &[SiteFailover, SiteLoss],
        effect: "are too large to be copied",
        setting: |flow| {
            let key = format!("{}.producer.override.max.request.size", flow.name);
            let (limit, size) = (flow.config.producer.max_request_size, flow.max_value_bytes);
            setting(size >= limit, format!("{key}={limit}"), &[&format!("{key}={}", size.saturating_mul(2))])
        },
        causes: &[NotMirrored],
        source: "KIP-458",
    },
    Rule {
        modes: &[BrokerPowerLoss, DiskLoss],
        effect: "may lose their only copy",
        setting: |flow| {
            let key = format!("{}.producer.override.acks", flow.name);
            setting(
                flow.config.producer.acks != Acks::All,
                format!("{key} below all"),
                &[&format!("{key}=all")],
            )
        },
        causes: &[MirrorGap],
        source: "KIP-458",
    },
    Rule {
        modes: &[MirrorRestart, ProducerRetry, BrokerPowerLoss, DiskLoss],
        effect: "may be copied twice",
        setting: |flow| {
            setting(
                !flow.config.is_exactly_once,
                format!("{}.exactly.once.source.support=disabled", flow.target),
                &[&format!("{}.exactly.once.source.support=enabled", flow.target)],
            )
        },
        causes: &[MirroredAgain],
        source: "KIP-618",
    },
    Rule {
        modes: &[BrokerPowerLoss, DiskLoss],
        effect: "may lose their only copy",
        setting: |flow| {
            setting(
                flow.min_isr < 2,
                "a minimum ISR of 1 on the target",
                &["replication.factor=3", "min.insync.replicas=2 on the target's brokers"],
            )
        },
        causes: &[MirrorGap],
        source: "KIP-382",
    },
    Rule {
        modes: &[SiteFailover, SiteLoss],
        effect: "of aborted transactions are delivered from the copy",
        setting: |flow| {
            let applies = flow.has_transactions && !flow.config.consumer.is_read_committed;
            setting(
                applies,
                format!("{}.consumer.isolation.level=read_uncommitted", flow.name),
                &[&format!("{}.consumer.isolation.level=read_committed", flow.name)],
            )
        },
        causes: &[ClientSetting],
        source: "KIP-98",
    },
    Rule {
        modes: &[SiteFailover, SiteLoss],
        effect: "are skipped where a group has no offset",
        setting: |flow| setting(true, flow.reset_policy.clone()?, &["auto.offset.reset=earliest"]),
        causes: &[GroupMoved],
        source: "KIP-545",
    },
    Rule {
        modes: &[SiteFailover, SiteLoss],
        effect: "are skipped or all read again, because groups get no offsets",
        setting: |flow| {
            setting(
                flow.has_groups && !flow.config.syncs_group_offsets,
                "sync.group.offsets.enabled=false",
                &["sync.group.offsets.enabled=true"],
            )
        },
        causes: &[GroupMoved],
        source: "KIP-545",
    },
    Rule {
        modes: &[SiteFailover, SiteLoss],
        effect: "that are written to the target before the last copies may be skipped",
        setting: |flow| {
            let applies =
                flow.has_groups && flow.config.syncs_group_offsets && flow.config.is_identity_policy;
            setting(applies, "IdentityReplicationPolicy", &["the default replication.policy.class"])
        },
        causes: &[GroupMoved],
        source: "KAFKA-9726",
    },
];

/// Returns the retention with which the copy of a topic keeps less than the topic. A target without tiered storage
/// refuses all configs of a tiered topic.
fn shorter_retention(
    topic: &PlannedTopic,
    config: &MirrorConfig,
    [source, target]: [&Plan; 2],
) -> Option<ShorterRetention> {
    let original = TopicConfig::resolve(source.first_broker_config(), &topic.config).ok()?;
    let is_refused =
        original.is_tiered && config.copies_config("remote.storage.enable") && !target.has_tiered_storage();
    let mut copied = topic.config.clone();
    copied.retain(|name, _| config.copies_config(name) && !is_refused);
    ShorterRetention::of(&original, &TopicConfig::resolve(target.first_broker_config(), &copied).ok()?)
}

/// Returns the guarantees of each flow of a plan.
pub(super) fn promises(plan: &Plan) -> Vec<Guarantee> {
    let Some(sites) = &plan.sites else { return Vec::new() };
    let clusters = Vec::from_iter(plan.clusters());
    let of_flow = |mirror: &PlannedMirror| {
        let (config, target) = (mirror.config.typed().clone(), clusters[mirror.to].first_controller_config());
        let min_isr =
            TopicConfig::resolve(target, &Default::default()).map_or(1, |topic| topic.min_insync_replicas);
        let members =
            if sites.accepts_clients(mirror.to) { Vec::from_iter(&plan.members) } else { Vec::new() };
        let copied = clusters[mirror.from]
            .producers
            .iter()
            .filter(|producer| sites.copy_of(mirror, &producer.topic).is_some());
        let flow = Flow {
            name: sites.flow_name(mirror),
            target: sites.all[mirror.to].name.clone(),
            max_value_bytes: copied.map(|producer| producer.value_bytes.max).max().unwrap_or(0),
            has_transactions: clusters[mirror.from].has_transactions(),
            min_isr: if config.replication_factor == 1 { 1 } else { min_isr },
            reset_policy: members
                .iter()
                .find_map(|member| member.config.typed().consumer.skipping_reset_policy())
                .map(|policy| policy.to_string()),
            has_groups: !members.is_empty(),
            excluded_topic: clusters[mirror.from]
                .producers
                .iter()
                .map(|producer| producer.topic.clone())
                .find(|topic| sites.copy_of(mirror, topic).is_none()),
            lacks_group_protocol: clusters[mirror.to].is_zookeeper_mode()
                && !clusters[mirror.to].migrates()
                && members.iter().any(|member| member.config.typed().consumer.is_assigned_by_broker()),
            shorter_retention: (clusters[mirror.from].topics.iter())
                .filter(|topic| sites.copy_of(mirror, &topic.name).is_some())
                .find_map(|topic| {
                    shorter_retention(topic, &config, [clusters[mirror.from], clusters[mirror.to]])
                }),
            config,
        };
        let subject = GuaranteeSubject::Mirror { flow: flow.name.clone() };
        let mut own = FAILURE_MODES.map(|mode| {
            let promise = super::promise(&subject, mode, rules::broken(RULES, &flow, mode));
            Guarantee { remedy: if mode != SiteLoss { promise.remedy } else { None }, ..promise }
        });
        super::conditions::add_for_flow(&mut own);
        own
    };
    sites.mirrors.iter().flat_map(of_flow).collect()
}

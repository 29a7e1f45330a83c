//! The names and labels of series.

use std::collections::{BTreeMap, BTreeSet};

use broker::ids::TopicPartition;
use broker::metrics::{Kind, Metric, Subject};
use broker::wire::{ErrorCode, error_name};
use engine::world::ScrapeTarget;
use plan::Plan;

/// How the JMX exporter's configuration names the count of a `…PerSec` MBean.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum NameStyle {
    /// `…_isrshrinks_total`, as with Strimzi and the exporter's examples.
    #[default]
    Total,
    /// `…_isrshrinkspersec`, as with Grafana's and Confluent's configurations.
    #[value(name = "persec")]
    PerSec,
}

/// How series are named and labelled.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Naming {
    /// The style of names.
    pub style: NameStyle,
    /// The user's labels, for every series. They replace those of the target.
    pub labels: BTreeMap<String, String>,
}

impl Naming {
    /// The labels that tell the series of a run apart, which the user cannot set.
    pub const RESERVED_LABELS: [&str; 8] =
        ["instance", "topic", "partition", "consumergroup", "broker", "request", "error", "clientId"];

    /// Returns the name of every metric that is simulated.
    pub fn metric_names(&self) -> BTreeSet<String> {
        Metric::ALL.iter().map(|metric| self.name(*metric)).collect()
    }

    /// Returns the name of a metric.
    pub fn name(&self, metric: Metric) -> String {
        let suffix = match (metric.kind(), self.style) {
            (Kind::Meter, NameStyle::Total) => "_total",
            (Kind::Meter, NameStyle::PerSec) => "persec",
            _ => "",
        };
        format!("{}{suffix}", metric.name())
    }

    /// Returns the labels of a series, apart from those of its target.
    pub(super) fn labels_of(&self, metric: Metric, subject: &Subject) -> BTreeMap<String, String> {
        let of_partition = |partition: &TopicPartition| {
            vec![("topic", partition.topic.to_string()), ("partition", partition.partition.to_string())]
        };
        let of_group = |group: &str| vec![("consumergroup", group.to_owned())];
        let subject_labels = match subject {
            Subject::Process if metric == Metric::MaxLag => vec![("clientId", "Replica".to_owned())],
            Subject::Process => Vec::new(),
            Subject::Broker(id) => vec![("broker", id.0.to_string())],
            Subject::ProduceError(code) => {
                let error = ErrorCode::try_from_code(*code).map_or("NONE".to_owned(), error_name);
                vec![("request", "Produce".to_owned()), ("error", error)]
            }
            Subject::Topic(topic) => vec![("topic", topic.to_string())],
            Subject::Partition(partition) => of_partition(partition),
            Subject::Group(group) => of_group(group),
            Subject::GroupTopic(group, topic) => {
                [of_group(group), vec![("topic", topic.to_string())]].concat()
            }
            Subject::GroupPartition(group, partition) => [of_group(group), of_partition(partition)].concat(),
        };
        let mut labels = self.labels.clone();
        labels.extend(subject_labels.into_iter().map(|(name, value)| (name.to_owned(), value)));
        labels
    }
}

/// Returns the labels that Prometheus adds to the series of a target. With several clusters, `cluster` is among them.
pub(super) fn target_labels(target: ScrapeTarget, plan: &Plan) -> BTreeMap<String, String> {
    let sites = plan.sites.as_ref().map_or(&[][..], |sites| &sites.all);
    let of_host = |job, host| {
        (job, plan.host_name(host).to_owned(), sites.iter().find(|site| site.hosts.contains(&host)))
    };
    let (job, instance, site) = match target {
        ScrapeTarget::Node(host) => of_host("kafka", host),
        ScrapeTarget::Client(host) => of_host("kafka-client", host),
        ScrapeTarget::Exporter(index) => {
            let prefix = sites.get(index).map(|site| format!("{}-", site.name)).unwrap_or_default();
            ("kafka-exporter", format!("{prefix}kafka-exporter"), sites.get(index))
        }
    };
    let labels = [("job", job), ("instance", &instance), ("pod", &instance)];
    let labels = labels.into_iter().chain(site.map(|site| ("cluster", site.name.as_str())));
    labels.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

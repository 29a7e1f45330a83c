//! Parsing of admin operations: the actions that send admin requests to the cluster.

use std::collections::BTreeMap;

use super::{Fields, Walk};
use crate::catalogue::Section;
use crate::diagnostic::Diagnostic;
use crate::model::tables::{ADD_PARTITIONS, DELETE_RECORDS, MOVE_LOG, REFUSED, UPDATE_FEATURE};
use crate::model::{
    AlterTarget, ConfigMap, FaultAction, Operation, PartitionIndex, PartitionRef, Replicas, ResetTo,
};
use crate::spec;
use crate::syntax::scanner::Reference;
use crate::syntax::tree::{Node, Val};
use crate::table::Table;

impl Walk<'_> {
    /// Reads an admin operation, and the error with which the cluster is expected to reject it, if any.
    pub(crate) fn operate(&mut self, node: &Node, table: &'static Table<Operation>) -> Option<FaultAction> {
        let fields = self.open_node(&table.spec, node)?;
        let operation = (table.read)(self, &fields);
        let refused = self.expected_error(&fields);
        fields.close();
        Some(FaultAction::Operate { operation: operation?, refused })
    }

    pub(crate) fn replicas(&mut self, node: &Node) -> Option<Replicas> {
        let Val::Array(items) = &node.value else {
            return self.target(node).map(Replicas::Target);
        };
        let mut ids = Vec::new();
        for item in items {
            let id = self.small_int(item, 0, u32::MAX)?;
            self.refer_broker(id, item);
            ids.push(id);
        }
        if ids.is_empty() {
            self.bad_value(node.span, "a partition needs at least one replica");
            return None;
        }
        Some(Replicas::Listed(ids))
    }

    pub(crate) fn alter(&mut self, node: &Node) -> Option<FaultAction> {
        let fields = self.open_node(&spec::ALTER, node)?;
        let topic = fields.node("topic").and_then(|node| self.any_topic(node)).map(AlterTarget::Topic);
        let broker = fields.node("broker").and_then(|node| {
            let id = self.small_int(node, 0, u32::MAX)?;
            self.refer_broker(id, node);
            Some(AlterTarget::Broker(id))
        });
        let brokers = fields.node("brokers").and_then(|node| {
            let is_all = self.boolean(node)?;
            if !is_all {
                return None;
            }
            Some(AlterTarget::Brokers)
        });
        let given: Vec<AlterTarget> = [topic, broker, brokers].into_iter().flatten().collect();
        let resource = <[AlterTarget; 1]>::try_from(given).ok().map(|[resource]| resource);
        if resource.is_none() {
            let message = "`alter` must apply to exactly one of: a topic, one broker, all brokers";
            let finding = Diagnostic::error("scn::bad_alter", message).at(fields.span, "");
            self.report(finding.help("give `topic = \"...\"`, `broker = N`, or `brokers = true`"));
        }
        let section =
            if matches!(resource, Some(AlterTarget::Topic(_))) { Section::Topic } else { Section::Broker };
        let config: ConfigMap = match &resource {
            Some(_) => self.config_of(&fields, section),
            // The valid config names depend on the resource, which is unknown here.
            None => {
                fields.get("config");
                ConfigMap::new()
            }
        };
        if let (Some(_), Some(node), true) = (&resource, fields.node("config"), config.is_empty())
            && node.as_table().is_some_and(|table| table.entries.is_empty())
        {
            self.bad_value(node.span, "`alter` must set at least one config");
        }
        let refused = self.expected_error(&fields);
        if section == Section::Broker && refused.is_none() {
            self.warn_read_only(&config, fields.node("config"));
        }
        fields.close();
        Some(FaultAction::Operate { operation: Operation::Alter { whose: resource?, config }, refused })
    }

    /// Warns about read-only broker configs, which the cluster refuses to alter at run time.
    fn warn_read_only(&mut self, config: &ConfigMap, place: Option<&Node>) {
        let is_read_only = |name: &&String| {
            let spec = self.language.configs.find(Section::Broker, name);
            spec.is_some_and(|config| config.is_read_only)
        };
        let Some(name) = config.keys().find(is_read_only) else { return };
        let message = format!(
            "`{name}` is read-only and cannot be altered while brokers run: set it in `[broker.config]`"
        );
        if let Some(span) = self.config_span(place, name) {
            self.report(Diagnostic::warning("scn::read_only_config", message).at(span, ""));
        }
    }

    pub(crate) fn admin(&mut self, node: &Node) -> Option<FaultAction> {
        let fields = self.open_node(&spec::ADMIN, node)?;
        let tasks: Vec<&str> = spec::ADMIN.modelled().filter(|key| *key != REFUSED.name).collect();
        let given: Vec<&str> = tasks.iter().copied().filter(|key| fields.table.get(key).is_some()).collect();
        if given.len() != 1 {
            let message = if given.is_empty() {
                "this `admin` has no operation".to_owned()
            } else {
                format!("`admin` takes exactly one operation, but has {}", given.join(" and "))
            };
            let finding = Diagnostic::error("scn::bad_admin", message).at(fields.span, "");
            self.report(finding.help(format!("give one of {}", tasks.join(", "))));
        }
        let topic = |walk: &mut Self, key| fields.node(key).and_then(|node| walk.any_topic(node));
        let target = |walk: &mut Self, key| fields.node(key).and_then(|node| walk.target(node));
        let found = [
            topic(self, "delete_topic").map(|topic| Operation::DeleteTopic { topic }),
            topic(self, "recreate_topic").map(|topic| Operation::RecreateTopic { topic }),
            fields.node("add_partitions").and_then(|node| self.table(node, &ADD_PARTITIONS)),
            fields.node("delete_records").and_then(|node| self.table(node, &DELETE_RECORDS)),
            fields.node("move_log").and_then(|node| self.table(node, &MOVE_LOG)),
            fields.node("reset_offsets").and_then(|node| self.reset_offsets(node)),
            fields
                .node("delete_group")
                .and_then(|node| Some(Operation::DeleteGroup { group: self.group_id(node)? })),
            target(self, "unregister").map(|target| Operation::Unregister { target }),
            fields.node("update_feature").and_then(|node| self.table(node, &UPDATE_FEATURE)),
            fields.node("quota").and_then(|node| self.quota(node)),
            target(self, "add_voter").map(|target| Operation::AddVoter { target }),
            target(self, "remove_voter").map(|target| Operation::RemoveVoter { target }),
        ];
        let refused = self.expected_error(&fields);
        fields.close();
        let operation = found.into_iter().flatten().next()?;
        Some(FaultAction::Operate { operation, refused })
    }

    /// Reads the name of a topic in the file, without restricting its characters.
    pub(crate) fn any_topic(&mut self, node: &Node) -> Option<String> {
        let topic = self.text(node)?;
        self.refer_topic(&topic, node);
        Some(topic)
    }

    /// Reads a non-negative offset, or -1.
    pub(crate) fn offset(&mut self, node: &Node) -> Option<i64> {
        match &node.value {
            Val::Int(-1) => Some(-1),
            _ => self.int(node, 0, i64::MAX as u64).and_then(|n| i64::try_from(n).ok()),
        }
    }

    pub(crate) fn feature(&mut self, node: &Node) -> Option<String> {
        let name = self.text(node)?;
        if !self.known_feature(&name, node) {
            return None;
        }
        Some(name)
    }

    fn group_id(&mut self, node: &Node) -> Option<String> {
        let group = self.text(node)?;
        self.references.push((Reference::Group(group.clone()), node.span));
        Some(group)
    }

    fn reset_offsets(&mut self, node: &Node) -> Option<Operation> {
        let fields = self.open_node(&spec::RESET_OFFSETS, node)?;
        let group = fields.node("group").and_then(|node| self.group_id(node));
        let whole = |topic| PartitionRef { topic, partition: PartitionIndex::All };
        let topic = fields.node("topic").and_then(|node| self.any_topic(node)).map(whole);
        let partition = fields.node("partition").and_then(|node| self.partition(node));
        if topic.is_some() && partition.is_some() {
            self.bad_value(node.span, "`reset_offsets` takes a `topic` or a `partition`: remove one");
        }
        let given = [
            fields.node("to").map(|node| self.one_of(node, spec::LOG_ENDS)),
            fields
                .node("to_offset")
                .map(|node| Some(ResetTo::Offset(self.int(node, 0, i64::MAX as u64)? as i64))),
            fields.node("shift_by").map(|node| self.signed_int(node).map(ResetTo::ShiftBy)),
            fields.node("by_duration").map(|node| self.duration(node).map(ResetTo::ByDuration)),
        ];
        let given: Vec<Option<ResetTo>> = given.into_iter().flatten().collect();
        fields.close();
        let [to] = given[..] else {
            let message =
                "`reset_offsets` takes exactly one of `to`, `to_offset`, `shift_by` and `by_duration`";
            self.bad_value(node.span, message);
            return None;
        };
        Some(Operation::ResetOffsets { group: group?, partition: partition.or(topic), to: to? })
    }

    fn signed_int(&mut self, node: &Node) -> Option<i64> {
        let Val::Int(number) = node.value else {
            self.wrong_type(node, "an integer");
            return None;
        };
        Some(number.clamp(i64::MIN.into(), i64::MAX.into()) as i64)
    }

    fn quota(&mut self, node: &Node) -> Option<Operation> {
        let fields = self.open_node(&spec::QUOTA, node)?;
        let client = fields.node("client").map(|node| {
            let client = self.text(node)?;
            self.references.push((Reference::ClientId(client.clone()), node.span));
            Some(client)
        });
        let mut rates = BTreeMap::new();
        for key in ["producer_byte_rate", "consumer_byte_rate"] {
            let Some(node) = fields.node(key) else { continue };
            rates.insert(key.to_owned(), self.int(node, 0, i64::MAX as u64)?);
        }
        if rates.is_empty() {
            self.bad_value(node.span, "a quota must set `producer_byte_rate`, `consumer_byte_rate`, or both");
            return None;
        }
        fields.close();
        let client = match client {
            Some(client) => Some(client?),
            None => None,
        };
        Some(Operation::Quota { client, rates })
    }

    pub(super) fn known_feature(&mut self, name: &str, node: &Node) -> bool {
        let is_known = self.language.feature_levels(name).is_some();
        if !is_known {
            let known: Vec<&str> = self.language.features.iter().map(|(name, _)| *name).collect();
            self.unknown_word("scn::unknown_feature", "feature", name, &known, node.span);
        }
        is_known
    }

    pub(crate) fn level_of_feature(&mut self, node: &Node) -> Option<i16> {
        self.int(node, 0, i16::MAX as u64).and_then(|n| i16::try_from(n).ok())
    }

    /// Reads `refused`: the error with which the cluster is expected to reject the operation.
    fn expected_error(&mut self, fields: &Fields<'_>) -> Option<String> {
        let node = fields.node("refused")?;
        let text = self.text(node)?;
        let is_code = !text.is_empty() && text.bytes().all(|b| b.is_ascii_uppercase() || b == b'_');
        if !is_code {
            self.bad_value(node.span, "expected the name of a Kafka error, such as ELECTION_NOT_NEEDED");
            return None;
        }
        Some(text)
    }
}

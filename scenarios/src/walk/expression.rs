//! Reads target, condition and partition expressions. Their references to other items are collected and
//! resolved once the whole file is read.

use super::Walk;
use crate::diagnostic::Diagnostic;
use crate::model::{Condition, PartitionIndex, PartitionRef, Target};
use crate::syntax::scanner::{Parsed, Reference, Scanner};
use crate::syntax::tree::{Node, Val};
use crate::syntax::{condition, target};

/// Returns the target expression to suggest for a machine name as used in reports, such as `broker-1`.
fn suggest_target(text: &str) -> Option<String> {
    let (kind, number) = text.trim().rsplit_once('-')?;
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    let is_name = !kind.is_empty() && kind.chars().all(is_plain) && number.parse::<u32>().is_ok();
    if !is_name {
        return None;
    }
    Some(match kind {
        "broker" | "controller" => format!("{kind}({number})"),
        _ => format!("client({kind}-{number})"),
    })
}

impl Walk<'_> {
    /// Reads a target that means the same hosts throughout the run.
    pub(crate) fn fixed_target(&mut self, node: &Node) -> Option<Target> {
        let target = self.target(node)?;
        if !target.is_static() {
            let message =
                "this target changes during the run: name fixed hosts, as in `brokers` or `members(GROUP)`";
            self.bad_value(node.span, message);
            return None;
        }
        Some(target)
    }

    pub(crate) fn target(&mut self, node: &Node) -> Option<Target> {
        if let Some(target) = node.as_str().and_then(suggest_target) {
            let message = "a target must be an expression, not a machine name";
            let finding = Diagnostic::error("scn::unknown_target", message).at(node.span, "");
            self.report(finding.help(format!("write `{target}`")));
            return None;
        }
        self.expression(node, "a target is a string such as \"leader(orders/0)\"", target::target)
    }

    pub(crate) fn condition(&mut self, node: &Node) -> Option<Condition> {
        self.expression(
            node,
            "a condition is a string such as \"isr_size(orders/0) == 2\"",
            condition::condition,
        )
    }

    /// Reads a list of exactly two targets.
    pub(crate) fn two_targets(&mut self, node: &Node) -> Option<(Target, Target)> {
        let items = self.list(node, "this must be a list of two targets")?;
        let [left, right] = items else {
            self.bad_value(node.span, "expected a list of exactly two targets");
            return None;
        };
        let left = self.target(left);
        let right = self.target(right);
        left.zip(right)
    }

    fn expression<T>(
        &mut self,
        node: &Node,
        what: &str,
        parse: fn(&mut Scanner<'_>) -> Parsed<T>,
    ) -> Option<T> {
        let Val::Str(content) = &node.value else {
            self.wrong_type(node, what);
            return None;
        };
        let mut scanner = Scanner::new(content);
        scanner.points = self.language.points;
        let result = parse(&mut scanner);
        for (reference, range) in std::mem::take(&mut scanner.references) {
            let span = self.inner_span(node, content, range);
            self.references.push((reference, span));
        }
        match result {
            Ok(value) => Some(value),
            Err(error) => {
                let span = self.inner_span(node, content, error.range);
                let mut finding = Diagnostic::error(error.code, error.message).at(span, "");
                finding.help = error.help;
                self.report(finding);
                None
            }
        }
    }

    /// Reads a partition given as a string like `orders/0`.
    pub(crate) fn partition(&mut self, node: &Node) -> Option<PartitionRef> {
        self.expression(node, "a partition is a string such as \"orders/0\"", |scanner| {
            let partition = scanner.partition()?;
            scanner.end()?;
            Ok(partition)
        })
    }

    /// Records a reference to a topic, to be resolved later.
    pub(crate) fn refer_topic(&mut self, topic: &str, node: &Node) {
        self.references.push((Reference::Topic(topic.to_owned()), node.span));
    }

    /// Records a reference to a partition, to be resolved later.
    pub(crate) fn refer_partition(&mut self, topic: &str, partition: u32, node: &Node) {
        let partition = PartitionRef { topic: topic.to_owned(), partition: PartitionIndex::One(partition) };
        self.references.push((Reference::Partition(partition), node.span));
    }

    /// Records a reference to a broker, to be resolved later.
    pub(crate) fn refer_broker(&mut self, id: u32, node: &Node) {
        self.references.push((Reference::Broker(id), node.span));
    }

    /// Records a reference to the controller and the ZooKeeper server with this number, to be resolved later.
    pub(crate) fn refer_quorum_member(&mut self, id: u32, node: &Node) {
        self.references.push((Reference::QuorumMember(id), node.span));
    }

    /// Records a reference to a fault, to be resolved later.
    pub(crate) fn refer_fault(&mut self, id: &str, node: &Node) {
        self.references.push((Reference::Fault(id.to_owned()), node.span));
    }
}

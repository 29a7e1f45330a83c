//! Parsing of the network faults: `partition`, `link`, `reset` and `half_open`.

use super::Walk;
use crate::diagnostic::Diagnostic;
use crate::model::tables::{DIRECTIONS, LINK, LINKS, PARTITION};
use crate::model::{FaultAction, Halves, LinkScope, Links, PartitionShape, Ppm, Target};
use crate::spec::TableSpec;
use crate::syntax::scalar;
use crate::syntax::tree::{Node, Val};

impl Walk<'_> {
    pub(crate) fn partition_action(&mut self, node: &Node) -> Option<FaultAction> {
        let fields = self.open_node(&PARTITION, node)?;
        let isolate = fields.node("isolate").map(|node| self.target(node));
        let from = fields.node("from").map(|node| self.target(node));
        let halves = fields.node("halves").map(|node| self.halves(node));
        let one_way = fields.node("one_way").and_then(|node| self.one_of(node, DIRECTIONS));
        let links = fields.node("links").and_then(|node| self.links(node)).unwrap_or(Links::All);
        let bind = fields.node("as").and_then(|node| self.name(node));
        let groups = fields.node("groups").map(|node| self.groups(node));
        let bridge = fields.node("bridge").map(|node| self.target(node));
        let ring = fields.node("ring").map(|node| self.target(node));
        let is_symmetric = groups.is_some() || bridge.is_some() || ring.is_some();
        if let (true, Some(entry)) = (is_symmetric, fields.get("one_way")) {
            let message = "`one_way` requires `isolate` or `halves`";
            self.report(Diagnostic::error("scn::stray_key", message).at(entry.key_span, ""));
        }
        if let (None, Some(entry)) = (&isolate, fields.get("from")) {
            let message = "`from` requires `isolate`";
            self.report(Diagnostic::error("scn::stray_key", message).at(entry.key_span, ""));
        }
        // An invalid `from` has already been reported.
        let is_from_read = from != Some(None);
        let shapes = [
            isolate.map(|isolate| {
                let isolate = isolate?;
                if !is_from_read {
                    return None;
                }
                Some(PartitionShape::Isolate { isolate, from: from.flatten() })
            }),
            halves.map(|halves| halves.map(PartitionShape::Halves)),
            groups.map(|groups| groups.map(PartitionShape::Groups)),
            bridge.map(|bridge| bridge.map(|bridge| PartitionShape::Bridge { bridge })),
            ring.map(|ring| ring.map(|ring| PartitionShape::Ring { ring })),
        ];
        let mut given: Vec<Option<PartitionShape>> = shapes.into_iter().flatten().collect();
        let shape = match given.len() {
            1 => given.pop().flatten(),
            _ => {
                let finding = Diagnostic::error(
                    "scn::bad_partition",
                    "a network partition must have exactly one shape",
                )
                .at(fields.span, "");
                self.report(
                    finding.help("give `isolate` (and `from`), `halves`, `groups`, `bridge`, or `ring`"),
                );
                None
            }
        };
        fields.close();
        Some(FaultAction::Partition { shape: shape?, one_way, links, bind })
    }

    fn halves(&mut self, node: &Node) -> Option<Halves> {
        match &node.value {
            Val::Array(_) => {
                self.two_targets(node).map(|(left, right)| Halves::Given { one: left, other: right })
            }
            _ => self.target(node).map(|of| Halves::Drawn { of }),
        }
    }

    pub(crate) fn links(&mut self, node: &Node) -> Option<Links> {
        if node.as_str() == Some("group") {
            self.not_modelled_yet("partitioning group traffic", node.span);
            return None;
        }
        self.one_of(node, LINKS)
    }

    pub(crate) fn link(&mut self, node: &Node) -> Option<FaultAction> {
        let fields = self.open_node(&LINK, node)?;
        let between = fields.node("between").map(|node| self.two_targets(node));
        let target = fields.node("target").map(|node| self.target(node));
        let delay = fields.node("delay").and_then(|node| self.distribution(node));
        let loss = fields.node("loss").and_then(|node| self.probability(node)).unwrap_or(Ppm(0));
        let bandwidth = fields.node("bandwidth").and_then(|node| self.bandwidth(node));
        let scope = match (between, target) {
            (Some(pair), None) => pair.map(|(left, right)| LinkScope::Between { one: left, other: right }),
            (None, Some(target)) => target.map(|target| LinkScope::Node { target }),
            _ => {
                let finding =
                    Diagnostic::error("scn::bad_link", "a `link` fault must have exactly one scope")
                        .at(fields.span, "");
                self.report(finding.help("give `between = [A, B]`, or `target`"));
                None
            }
        };
        let has_effect = ["delay", "loss", "duplicate", "reorder", "corrupt", "bandwidth"];
        if !has_effect.iter().any(|key| fields.table.get(key).is_some()) {
            let finding =
                Diagnostic::error("scn::bad_link", "this `link` fault has no effect").at(fields.span, "");
            self.report(finding.help("give `delay`, `loss` or `bandwidth`"));
        }
        fields.close();
        Some(FaultAction::Link { scope: scope?, delay, loss, bandwidth })
    }

    /// Reads the scope of a connection fault: `"TARGET"`, or a table with `between`.
    pub(crate) fn reset_scope(&mut self, spec: &'static TableSpec, node: &Node) -> Option<LinkScope> {
        if !matches!(node.value, Val::Table(_)) {
            return self.target(node).map(|target| LinkScope::Node { target });
        }
        let fields = self.open_node(spec, node)?;
        let between = fields.node("between").and_then(|node| self.two_targets(node));
        fields.close();
        between.map(|(left, right)| LinkScope::Between { one: left, other: right })
    }

    fn groups(&mut self, node: &Node) -> Option<Vec<Target>> {
        let items = self.list(node, "this must be a list of targets")?;
        if items.len() < 2 {
            self.bad_value(node.span, "`groups` needs at least two groups");
            return None;
        }
        let groups: Vec<Target> = items.iter().filter_map(|item| self.target(item)).collect();
        if groups.len() != items.len() {
            return None;
        }
        Some(groups)
    }

    /// Reads a bandwidth and returns it in bits per second.
    pub(crate) fn bandwidth(&mut self, node: &Node) -> Option<u64> {
        let text = self.text(node)?;
        let bandwidth = scalar::bandwidth(&text);
        if bandwidth.is_none() {
            let message = format!("`{text}` is not a bandwidth");
            let finding = Diagnostic::error("scn::bad_bandwidth", message).at(node.span, "");
            self.report(
                finding.help("write a number above 0 and a unit: bit, kbit, Mbit or Gbit, as in \"1Mbit\""),
            );
        }
        bandwidth
    }
}

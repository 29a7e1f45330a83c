//! The tables of a scenario file that belong to one of its clusters.

use plan::Plan;
use scenarios::draft::Draft;
use scenarios::model::Scenario;

/// One cluster of a scenario file. Its scenario and plan number only the cluster's own topics, clients and faults.
#[derive(Clone, Copy)]
pub struct ClusterTables<'a> {
    pub scenario: &'a Scenario,
    pub plan: &'a Plan,
    pub index: usize,
    draft: &'a Draft,
}

impl<'a> ClusterTables<'a> {
    /// Returns each cluster of a file, given the scenario and the plan of the first.
    pub fn all(draft: &'a Draft, first: &'a Scenario, plan: &'a Plan) -> impl Iterator<Item = Self> {
        let clusters = std::iter::once(first).chain(&first.sites.others).zip(plan.clusters());
        clusters.enumerate().map(|(index, (scenario, plan))| ClusterTables { scenario, plan, index, draft })
    }

    /// Returns the value, in TOML, of the key `cluster` in the cluster's tables. Those of the first need none.
    pub fn key(&self) -> Option<String> {
        if self.index > 0 { self.scenario.cluster.name.as_ref().map(quoted) } else { None }
    }

    /// Returns the indexes of the cluster's tables in a list of the file, such as `fault`.
    pub fn indexes(self, list: &str) -> impl Iterator<Item = usize> {
        let name = self.scenario.cluster.name.as_ref().map(quoted);
        (0..self.draft.count(list)).filter(move |n| match self.draft.get(&format!("{list}.{n}.cluster")) {
            Some(key) => Some(key.value) == name,
            None => self.index == 0,
        })
    }

    /// Translates a path, as a file with only this cluster would have it, to the path in the file.
    pub fn path(&self, path: String) -> String {
        self.moved_path(&path).unwrap_or(path)
    }

    fn moved_path(&self, path: &str) -> Option<String> {
        let (head, rest) = path.split_once('.')?;
        let in_own_table = format!("{}.{rest}", self.draft.get(&format!("cluster.{}", self.index))?.path);
        match head {
            "cluster" => Some(in_own_table),
            // The cluster's own config overrides the shared one.
            "broker" => self.draft.get(&in_own_table).map(|part| part.path),
            list => {
                let (n, key) = rest.split_once('.')?;
                Some(format!("{list}.{}.{key}", self.indexes(list).nth(n.parse().ok()?)?))
            }
        }
    }
}

/// Formats text as a TOML string.
pub fn quoted(text: impl ToString) -> String {
    serde_json::Value::from(text.to_string()).to_string()
}

#[cfg(test)]
mod tests {
    use plan::seed::Seed;

    use super::*;
    use crate::language::LANGUAGE;

    #[test]
    fn a_path_counts_only_the_tables_of_its_cluster() {
        let text = "format = 1
            name = 'a'
            cluster = [{ name = 'a', brokers = 3 }, { name = 'b', brokers = 3, config.log.roll.ms = 1000 }]
            topic = [{ name = 't', cluster = 'b' }, { name = 'u' }, { name = 'v', cluster = 'a' },
                     { name = 'w', cluster = 'b' }]";
        let parsed = LANGUAGE.parse("a.toml", text).unwrap_or_else(|report| panic!("{report}"));
        let draft = Draft::of(&parsed);
        let plan = Plan::build(&parsed, Seed(1)).unwrap();
        for (path, expected) in [
            ("topic.0.partitions", ["topic.1.partitions", "topic.0.partitions"]),
            ("topic.1.partitions", ["topic.2.partitions", "topic.3.partitions"]),
            ("cluster.brokers", ["cluster.0.brokers", "cluster.1.brokers"]),
            ("broker.config.log.roll.ms", ["broker.config.log.roll.ms", "cluster.1.config.log.roll.ms"]),
            ("defects", ["defects", "defects"]),
        ] {
            let clusters = ClusterTables::all(&draft, &parsed.scenario, &plan);
            assert_eq!(clusters.map(|cluster| cluster.path(path.to_owned())).collect::<Vec<_>>(), expected);
        }
    }
}

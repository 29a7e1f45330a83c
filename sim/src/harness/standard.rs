//! The scenario with the standard failures, for a test that names only its topics.

/// The cluster, the faults and the length of the scenario.
const TEMPLATE: &str = include_str!("standard.toml");

/// The parameters of the standard scenario.
pub struct StandardScenario<'a> {
    /// The topics that the application consumes in a group.
    pub reads: &'a [String],
    /// The topics to which it produces.
    pub writes: &'a [String],
    /// The number of its instances.
    pub instances: u32,
}

impl StandardScenario<'_> {
    /// Returns the text of the scenario file; `None` if there is no topic.
    pub fn text(&self) -> Option<String> {
        let quoted = |topic: &String| serde_json::Value::from(topic.as_str()).to_string();
        let first = self.reads.first().or(self.writes.first())?;
        let reads = Vec::from_iter(self.reads.iter().map(quoted)).join(", ");
        let mut tables = format!(
            "[[application]]\nname      = \"app\"\ninstances = {}\nreads     = [{reads}]\n",
            self.instances
        );
        let mut declared = Vec::new();
        for topic in self.reads.iter().chain(self.writes) {
            if declared.contains(&topic) {
                continue;
            }
            declared.push(topic);
            let name = quoted(topic);
            tables += &format!(
                "\n[[topic]]\nname               = {name}\npartitions         = 4\nreplication_factor = 3\nconfig             = {{ min.insync.replicas = 2 }}\n"
            );
            if !self.writes.contains(topic) {
                tables += &format!(
                    "\n[[producer]]\nname   = \"input-{}\"\ntopic  = {name}\nrate   = \"2/s\"\nkeys   = {{ dist = \"uniform\", n = 100 }}\nvalues = {{ amount = {{ uniform = [1, 1000000000] }} }}\n",
                    declared.len()
                );
            }
        }
        // An application without a group has no coordinator.
        let coordinator =
            if self.reads.is_empty() { "random(brokers)" } else { "leader(__consumer_offsets/0)" };
        let leader = quoted(&format!("leader({first}/0)"));
        Some(
            TEMPLATE
                .replace("COORDINATOR", coordinator)
                .replace("TABLES\n", &tables)
                .replace("\"LEADER\"", &leader),
        )
    }
}

//! The scenario with the standard failures, for a test that names only its topics.

use std::collections::BTreeMap;

/// The cluster.
const CLUSTER: &str = include_str!("standard.toml");
/// The start of the line of a list of failures that stands for refused writes. Their time follows.
const REFUSED_WRITES: &str = "REFUSED_WRITES ";

/// The faults and the length of the standard scenario.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failures {
    /// Ten minutes.
    Standard,
    /// Less than three minutes, for a program that runs in real time.
    Short,
    /// No faults, until a test runner has exited.
    None,
}

/// The parameters of the standard scenario.
pub struct StandardScenario<'a> {
    /// The topics that the application consumes in a group.
    pub reads: &'a [String],
    /// The topics to which it produces.
    pub writes: &'a [String],
    /// The topics to which it writes the records that it cannot process.
    pub dead_letters: &'a [String],
    /// The lines of the user's records, by input topic.
    pub inputs: &'a BTreeMap<String, Vec<String>>,
    /// The value of `guarantee`, unless it is the default.
    pub guarantee: Option<&'a str>,
    /// The number of its instances.
    pub instances: u32,
    /// The faults.
    pub failures: Failures,
}

fn quoted(text: &str) -> String {
    toml_edit::Value::from(text).to_string()
}

fn quoted_list(texts: &[String], separator: &str) -> String {
    texts.iter().map(|text| quoted(text)).collect::<Vec<_>>().join(separator)
}

impl StandardScenario<'_> {
    /// Returns the text of the scenario file.
    pub fn text(&self) -> String {
        let is_runner = self.failures == Failures::None;
        let mut text = CLUSTER.replace("LIMIT", if is_runner { "2h" } else { "30m" });
        text = text.replace("CREATION", &is_runner.to_string());
        text += &self.application();
        let mut declared = Vec::new();
        for topic in self.reads.iter().chain(self.writes).chain(self.dead_letters) {
            if declared.contains(&topic) {
                continue;
            }
            declared.push(topic);
            text += &format!(
                "\n[[topic]]\nname               = {}\npartitions         = 4\nreplication_factor = 3\nconfig             = {{ min.insync.replicas = 2 }}\n",
                quoted(topic)
            );
            if self.reads.contains(topic) && !self.writes.contains(topic) {
                text += &self.producer(topic, declared.len());
            }
        }
        text + "\n" + &self.faults()
    }

    fn application(&self) -> String {
        let mut table = "\n[[application]]\nname      = \"app\"\n".to_owned();
        if self.failures == Failures::None {
            return table + "once      = true\n";
        }
        table += &format!("instances = {}\n", self.instances);
        for (key, topics) in
            [("reads", self.reads), ("writes", self.writes), ("dead_letters", self.dead_letters)]
        {
            if !topics.is_empty() {
                table += &format!("{key:<9} = [{}]\n", quoted_list(topics, ", "));
            }
        }
        if let Some(guarantee) = self.guarantee {
            table += &format!("guarantee = {}\n", quoted(guarantee));
        }
        table
    }

    fn producer(&self, topic: &str, number: usize) -> String {
        let records = match self.inputs.get(topic) {
            Some(lines) => format!("templates = [\n  {},\n]", quoted_list(lines, ",\n  ")),
            None => "values = { amount = { uniform = [1, 1000000000] } }".to_owned(),
        };
        format!(
            "\n[[producer]]\nname   = \"input-{number}\"\ntopic  = {}\nrate   = \"2/s\"\nkeys   = {{ dist = \"uniform\", n = 100 }}\n{records}\n",
            quoted(topic)
        )
    }

    fn faults(&self) -> String {
        let template = match self.failures {
            Failures::Standard => include_str!("failures.toml"),
            Failures::Short => include_str!("short_failures.toml"),
            Failures::None => {
                return "[[phase]]\nname   = \"tests\"\nuntil  = \"drained\"\nwithin = \"1h\"\n".to_owned();
            }
        };
        let mut text = String::new();
        for line in template.lines() {
            match line.strip_prefix(REFUSED_WRITES) {
                None => text += &format!("{line}\n"),
                Some(_) if self.writes.is_empty() => {}
                Some(at) => {
                    text += &format!(
                        "[[fault]]\nid     = \"refused-writes\"\nat     = \"{at}\"\nerror  = {{ request = \"Produce\", code = \"NOT_ENOUGH_REPLICAS\", from = \"members(app)\" }}\nfor    = \"15s\"\n\n"
                    );
                }
            }
        }
        if !self.writes.is_empty() {
            text += "\n[expect]\nunfired = \"accepted\"   # the application may write nothing while writes are refused\naccept  = [\"reordered\"]   # no guarantee is about order\n";
        }
        // An application without a group has no coordinator.
        let coordinator =
            if self.reads.is_empty() { "random(brokers)" } else { "leader(__consumer_offsets/0)" };
        let first = self.reads.first().or(self.writes.first()).map_or("", String::as_str);
        text.replace("COORDINATOR", coordinator).replace("\"LEADER\"", &quoted(&format!("leader({first}/0)")))
    }
}

//! Scenarios of a company's cluster in three zones. Each service has a topic, a producer of keyed records and a group.

use std::fmt;

/// The records per second of the services, in turn.
const RATES: [u32; 4] = [1, 2, 5, 20];

/// A cluster with its services and one fault. It is displayed as the tables of a scenario file.
#[derive(Debug, Clone)]
pub struct Estate {
    /// The number of brokers; at least 3.
    pub brokers: u32,
    pub services: u32,
    /// The partitions of each topic.
    pub partitions: u32,
    /// The members of each group.
    pub members: u32,
    /// The `acks` of the producers, unless it is the default.
    pub acks: Option<&'static str>,
    /// The keys of the `[[fault]]`.
    pub fault: String,
}

impl Estate {
    /// The action in which a zone loses its power.
    pub const POWER_LOSS: &str = "crash = { target = \"rack(a)\", mode = \"power\" }";

    /// Returns an estate that loses a zone for two minutes.
    pub fn losing_zone(brokers: u32, services: u32) -> Estate {
        let fault = format!("at = \"30s\"\n{}\nfor = \"2m\"", Estate::POWER_LOSS);
        Estate { brokers, services, partitions: 12, members: 3, acks: None, fault }
    }

    /// Returns its scenario file.
    pub fn file(&self) -> String {
        format!("format = 1\nname = \"estate-{}\"\n\n{self}", self.services)
    }

    fn write_service(&self, number: u32, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rate = RATES[number as usize % RATES.len()];
        writeln!(f, "[[topic]]\nname = \"t{number}\"")?;
        writeln!(f, "partitions = {}\nreplication_factor = 3\n", self.partitions)?;
        writeln!(f, "[[producer]]\nname = \"p{number}\"\ntopic = \"t{number}\"\nrate = \"{rate}/s\"")?;
        if let Some(acks) = self.acks {
            writeln!(f, "config.acks = \"{acks}\"")?;
        }
        writeln!(f, "keys = {{ dist = \"uniform\", n = 1000 }}\n")?;
        writeln!(f, "[[group]]\nid = \"g{number}\"\nmembers = {}\ntopics = [\"t{number}\"]", self.members)?;
        writeln!(f, "config.auto.offset.reset = \"earliest\"\n")
    }
}

impl fmt::Display for Estate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c] = [0, 1, 2].map(|zone| (zone..self.brokers).step_by(3).collect::<Vec<_>>());
        writeln!(f, "[cluster]\nbrokers = {}\ncontrollers = 3\nmode = \"isolated\"", self.brokers)?;
        writeln!(f, "racks = {{ a = {a:?}, b = {b:?}, c = {c:?} }}")?;
        writeln!(f, "controller_racks = {{ a = [0], b = [1], c = [2] }}\n")?;
        writeln!(f, "[controller.config]\nmin.insync.replicas = 2\n")?;
        writeln!(f, "[[fault]]\n{}\n", self.fault)?;
        for number in 0..self.services {
            self.write_service(number, f)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use plan::Plan;
    use plan::seed::Seed;
    use simulator::language::LANGUAGE;

    use super::*;

    #[test]
    fn the_default_event_budget_grows_with_a_large_estate() {
        let budget = |brokers, services| {
            let parsed =
                LANGUAGE.parse("estate.toml", &Estate::losing_zone(brokers, services).file()).unwrap();
            Plan::build(&parsed, Seed(1)).unwrap().event_budget
        };
        assert_eq!(budget(6, 10), Plan::EVENT_BUDGET);
        assert!(budget(48, 640) > 200_000_000);
    }
}

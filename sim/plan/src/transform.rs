//! Plans transactional read-process-write applications, whose group members are also producers.

use scenarios::model::Scenario;

use super::application::Input;
use super::build::{known_topic, parse_configs, push_client};
use super::sample::sample_value;
use super::{PlanError, PlannedHost, PlannedMember, PlannedProducer, PlannedTransform};
use crate::seed::Seed;

/// Plans the members of all transforms. Their producer numbers follow those of `producers`.
pub(super) fn transforms(
    scenario: &Scenario,
    seed: Seed,
    producers: &[PlannedProducer],
    hosts: &mut Vec<PlannedHost>,
) -> Result<Vec<PlannedMember>, PlanError> {
    let mut all = Vec::new();
    for table in &scenario.transforms {
        known_topic(scenario, &table.name, &table.from)?;
        known_topic(scenario, &table.name, &table.to)?;
        let input = Input { group: &table.group, topics: std::slice::from_ref(&table.from), producers };
        let processing = table
            .processing()
            .map(|work| input.with_records(work, table.poison.as_ref(), table.slow_record.as_ref()))
            .transpose()?;
        let count =
            sample_value(&table.members, &mut seed.stream(&format!("plan/client/{}/count", table.name)));
        let of_consumer = table.client.member_config(&table.config);
        let consumer_socket_timeout_ms = of_consumer.get("socket.timeout.ms").and_then(|ms| ms.parse().ok());
        for n in 0..count {
            let name = format!("{}-{n}", table.name);
            let transactional_id = table.transactional_id(&name);
            let mut config = table.client.transform_config(&table.config);
            // Offsets are committed with the transactions.
            config.insert("enable.auto.commit".to_owned(), "false".to_owned());
            all.push(PlannedMember {
                host: push_client(hosts, name),
                group: table.group.clone(),
                topics: vec![table.from.clone()],
                pattern: None,
                client: table.client,
                is_static: table.is_static,
                instance_id: None,
                processing: processing.clone(),
                transform: Some(PlannedTransform {
                    number: (producers.len() + all.len()) as u32 + 1,
                    to: table.to.clone(),
                    keys: table.keys,
                    transactional_id,
                    consumer_socket_timeout_ms,
                }),
                stream: None,
                config: parse_configs(&table.name, config)?,
            });
        }
    }
    Ok(all)
}

//! The `client.id` of clients that set none.
//!
//! Instances of a real application have the same default id, and so share a default quota (KIP-13).
//!
//! Differs from Kafka: without a default quota, or if a quota is set for its name, a client that sets no `client.id` has its
//! name as its id.

use scenarios::model::{ClientLibrary, FaultAction, Operation};

use crate::Plan;
use crate::config::{Configs, FromConfigMap};

const CLIENT_ID: &str = "client.id";

impl Plan {
    /// Gives clients the default id of their library, if a default quota makes it matter.
    pub(super) fn apply_default_client_ids(&mut self) {
        let mut owners = Vec::new();
        for fault in &self.faults {
            if let FaultAction::Operate { operation: Operation::Quota { client, .. }, .. } = &fault.action {
                owners.push(client.clone());
            }
        }
        if !owners.contains(&None) {
            return;
        }
        let keeps_name =
            |host: crate::HostId| owners.contains(&Some(self.hosts[host.0 as usize].name.clone()));
        for producer in self.producers.iter_mut().filter(|producer| !keeps_name(producer.host)) {
            let java = match producer.config.get("transactional.id") {
                Some(id) => format!("producer-{id}"),
                None => "producer-1".to_owned(),
            };
            set_default(&mut producer.config, producer.client, java);
        }
        // The ids of stream threads contain a random process id, and those of static members their instance id.
        let members = self.members.iter_mut().filter(|member| member.stream.is_none());
        for member in members.filter(|member| !keeps_name(member.host)) {
            let number = if member.is_static { "{client}" } else { "1" };
            set_default(&mut member.config, member.client, format!("consumer-{}-{number}", member.group));
        }
    }
}

/// Sets `client.id` unless it is set. `java` is its default in the Java client (`ProducerConfig.maybeOverrideClientId`,
/// `ConsumerConfig.maybeOverrideClientId`). The other libraries have one default id for all clients.
fn set_default<T: FromConfigMap>(config: &mut Configs<T>, library: ClientLibrary, java: String) {
    let id = match library {
        ClientLibrary::Java => &java,
        ClientLibrary::Librdkafka => "rdkafka",
        other => other.name(),
    };
    if !config.contains_key(CLIENT_ID) {
        *config = config.with(CLIENT_ID, id).expect("any text is a valid client.id");
    }
}

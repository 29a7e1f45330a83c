//! Causes that follow from the plan alone, and are open for the whole run.

use plan::HostId;
use plan::history::Acks;
use state::{CheckerConfig, ProducerSpec};

use crate::anomaly::Subject;
use crate::causes::client_setting::ClientSetting;
use crate::causes::scopes::records_of;
use crate::causes::{Detector, Label, Labels};

fn uncommitted_readers(config: &CheckerConfig) -> impl Iterator<Item = HostId> {
    let consumers =
        config.consumers.iter().filter(|consumer| !consumer.is_read_committed).map(|consumer| consumer.host);
    let groups = config.groups.values().filter(|group| !group.is_read_committed);
    consumers.chain(groups.flat_map(|group| group.members.iter().copied()))
}

/// Records the settings that waive a guarantee whatever happens.
#[derive(Debug, Default)]
pub struct PlannedSettings;

impl Detector for PlannedSettings {
    fn start(config: &CheckerConfig, labels: &mut Labels) {
        let mut add = |cause: ClientSetting, scope| _ = labels.add(Label::new(cause, scope, 0));
        for producer in &config.producers {
            let records = || Subject::Records(None).over(records_of(producer));
            // With `acks=0` there is no response, so any request may be overtaken by one on another connection.
            if let Some(reason) = producer.not_idempotent
                && producer.acks == Acks::None
            {
                add(
                    ClientSetting::NotIdempotent { reason, may_duplicate: false, may_reorder: true },
                    records(),
                );
            }
            for other in config
                .producers
                .iter()
                .filter(|other| other.topic == producer.topic && other.number > producer.number)
            {
                if let Some((hash, other_hash)) =
                    producer.key_hash.zip(other.key_hash).filter(|(hash, other_hash)| hash != other_hash)
                {
                    let name = |spec: &ProducerSpec| config.plan.host_name(spec.host).to_owned();
                    let setting =
                        ClientSetting::Partitioners([(name(producer), hash), (name(other), other_hash)]);
                    add(setting, Subject::SharedKeys(producer.number, other.number).whole());
                }
            }
            if producer.resends {
                add(ClientSetting::Resend, records());
            }
        }
        for host in uncommitted_readers(config) {
            add(ClientSetting::ReadUncommitted, Subject::Client(host).whole());
        }
    }
}

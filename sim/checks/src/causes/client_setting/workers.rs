//! Records that a group never processes because concurrent workers commit their offsets out of order.

use std::ops::Range;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{EventData, StopKind, WorldEvent};

use crate::anomaly::{ReaderClass, Subject};
use crate::causes::client_setting::ClientSetting;
use crate::causes::{Context, Detector, Observed, Taint, Taints};

/// The records of one partition that a worker has not finished.
#[derive(Debug)]
struct Poll {
    partition: TopicPartition,
    offsets: Range<Offset>,
    /// The highest offset that the member's other workers have reached since.
    overtaken_to: Offset,
}

/// The unfinished polls of each member with `out_of_order`.
#[derive(Debug, Default)]
pub struct Workers(VecMap<HostId, Vec<Poll>>);

impl Detector for Workers {
    fn observe(&mut self, observed: Observed<'_>, _: &Context, taints: &mut Taints) {
        let Observed { event, model, .. } = observed;
        if matches!(observed.event.data, EventData::Node(_)) {
            return;
        }
        let Some(host) = event.host else { return };
        let mut groups = model.config().groups.iter();
        let Some((group, _)) =
            groups.find(|(_, group)| group.processing.out_of_order_members.contains(&host))
        else {
            return;
        };
        let polls = self.0.entry(host).or_default();
        match &event.data {
            EventData::Client(HistoryEvent::Polled { partition, records, .. }) => {
                let Some(((first, _), (last, _))) = records.first().zip(records.last()) else { return };
                polls.push(Poll { partition: partition.clone(), offsets: *first..last + 1, overtaken_to: 0 });
            }
            EventData::Client(HistoryEvent::Processed { partition, offsets: (from, to) }) => {
                polls.retain(|poll| {
                    poll.partition != *partition || poll.offsets.start < *from || poll.offsets.end > *to
                });
                for poll in polls.iter_mut().filter(|poll| poll.partition == *partition) {
                    poll.overtaken_to = poll.overtaken_to.max(*to);
                }
            }
            EventData::World(WorldEvent::Stopped { kind }) if *kind != StopKind::End => {
                for Poll { partition, offsets, overtaken_to } in polls.drain(..) {
                    let Some(log) = model.log_of(&partition) else { continue };
                    let (name, from) = (model.name(host), offsets.start);
                    let what = format!("{name} stops while it processes {partition} from offset {from}");
                    taints.add(Taint::at_event(
                        ClientSetting::OutOfOrderCommit,
                        Subject::Reads(log, ReaderClass::Group(group.as_str().into()))
                            .over(from..offsets.end.min(overtaken_to)),
                        event,
                        what,
                    ));
                }
            }
            _ => {}
        }
    }
}

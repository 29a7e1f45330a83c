//! The directed links between machines: latency, loss and partitions.

use std::sync::Arc;

use broker::collections::VecMap;
use plan::seed::{ChaCha8Rng, Seed};
use rand::RngCore;

use crate::world::control::{EffectId, LinkEffect, NetworkPartition, TrafficClass};
use crate::world::event_queue::EventQueue;
use crate::world::latency::Sampler;
use crate::world::spec::NetSpec;

const MILLION: u64 = 1_000_000;
/// The loopback latency, in microseconds. Source: ours.
const LOOPBACK_US: u64 = 20;
/// The number of traffic classes.
const CLASSES: usize = 5;

struct Link {
    sampler: Arc<Sampler>,
    base_loss_ppm: u32,
    /// Created on first use, because most pairs of machines never communicate.
    rng: Option<Box<ChaCha8Rng>>,
    /// The number of active network partitions that block each traffic class.
    partitions: [u16; CLASSES],
    /// The extra latencies that active link faults add to every transmission.
    delays: Vec<Arc<Sampler>>,
    /// A separate stream for the added delays, so that they do not shift the link's own samples.
    delay_rng: Option<Box<ChaCha8Rng>>,
    bandwidth_bps: Option<u64>,
    /// The time until which the link is busy with earlier transmissions.
    busy_until: u64,
    loss_ppm: u32,
}

impl Link {
    fn new(sampler: Arc<Sampler>, loss_ppm: u32) -> Link {
        Link {
            sampler,
            base_loss_ppm: loss_ppm,
            rng: None,
            partitions: [0; CLASSES],
            delays: Vec::new(),
            delay_rng: None,
            bandwidth_bps: None,
            busy_until: 0,
            loss_ppm,
        }
    }
}

/// The links by sender, and then by receiver. A sender's row grows on demand. Nodes are the first hosts and clients only
/// send to them, so the table does not grow with the square of the number of clients.
struct LinkTable {
    rows: Vec<Vec<Link>>,
    usual_latency: Arc<Sampler>,
    usual_loss_ppm: u32,
}

impl LinkTable {
    /// Returns a link, unless it has neither been used nor changed.
    fn get(&self, from: usize, to: usize) -> Option<&Link> {
        self.rows[from].get(to)
    }

    fn get_mut(&mut self, from: usize, to: usize) -> &mut Link {
        let row = &mut self.rows[from];
        while row.len() <= to {
            row.push(if row.len() == from {
                Link::new(Arc::new(Sampler::Constant(LOOPBACK_US)), 0)
            } else {
                Link::new(self.usual_latency.clone(), self.usual_loss_ppm)
            });
        }
        &mut row[to]
    }

    fn iter_mut(&mut self) -> impl Iterator<Item = &mut Link> {
        self.rows.iter_mut().flatten()
    }
}

/// All links and their active faults.
pub(crate) struct Links {
    pub(super) seed: Seed,
    hosts: usize,
    links: LinkTable,
    partitions: VecMap<EffectId, NetworkPartition>,
    effects: VecMap<EffectId, LinkEffect>,
    last_id: u64,
}

impl Links {
    pub(crate) fn new(seed: Seed, hosts: usize, spec: &NetSpec) -> Links {
        let mut links = LinkTable {
            rows: (0..hosts).map(|_| Vec::new()).collect(),
            usual_latency: Arc::new(Sampler::new(&spec.latency)),
            usual_loss_ppm: spec.loss_ppm,
        };
        for exception in &spec.links {
            let sampler = exception.latency.as_ref().map(|dist| Arc::new(Sampler::new(dist)));
            for (from, to) in pairs(&exception.from, &exception.to, hosts) {
                let link = links.get_mut(from, to);
                if let Some(sampler) = &sampler {
                    link.sampler = sampler.clone();
                }
                link.base_loss_ppm = exception.loss_ppm.unwrap_or(link.base_loss_ppm);
                link.loss_ppm = link.base_loss_ppm;
            }
        }
        Links { seed, hosts, links, partitions: VecMap::new(), effects: VecMap::new(), last_id: 0 }
    }

    /// Switches every link to the random streams of this seed.
    pub(crate) fn reseed(&mut self, seed: Seed) {
        self.seed = seed;
        for link in self.links.iter_mut() {
            link.rng = None;
            link.delay_rng = None;
        }
    }

    /// Samples the latency of one transmission; `None` if it is lost or the link is partitioned.
    pub(crate) fn transmit(&mut self, from: u32, to: u32, class: TrafficClass) -> Option<u64> {
        let seed = self.seed;
        let link = self.links.get_mut(from as usize, to as usize);
        if link.partitions[class as usize] > 0 {
            return None;
        }
        let rng = link.rng.get_or_insert_with(|| Box::new(seed.stream(&format!("net/link/{from}-{to}"))));
        if link.loss_ppm > 0 && (u64::from(rng.next_u32()) * MILLION) >> 32 < u64::from(link.loss_ppm) {
            return None;
        }
        let mut latency = link.sampler.sample(rng);
        if !link.delays.is_empty() {
            let rng = link
                .delay_rng
                .get_or_insert_with(|| Box::new(seed.stream(&format!("net/delay/{from}-{to}"))));
            latency = link.delays.iter().fold(latency, |sum, delay| sum.saturating_add(delay.sample(rng)));
        }
        Some(latency.min(EventQueue::NEVER))
    }

    /// Like `transmit`, adding the time to send this many bytes after earlier transmissions on a
    /// bandwidth-limited link.
    pub(crate) fn transmit_bytes(
        &mut self,
        now: u64,
        from: u32,
        to: u32,
        class: TrafficClass,
        bytes: u64,
    ) -> Option<u64> {
        let latency = self.transmit(from, to, class)?;
        let link = self.links.get_mut(from as usize, to as usize);
        let Some(bps) = link.bandwidth_bps else { return Some(latency) };
        let takes = (u128::from(bytes) * 8 * u128::from(MILLION)).div_ceil(u128::from(bps.max(1)));
        link.busy_until =
            link.busy_until.max(now).saturating_add(u64::try_from(takes).unwrap_or(EventQueue::NEVER));
        Some((link.busy_until - now).saturating_add(latency).min(EventQueue::NEVER))
    }

    /// Empties the queues of the links whose bandwidth this fault limits. Returns those that had one, as (from, to).
    pub(super) fn clear_queues(&mut self, id: EffectId, now: u64) -> Vec<(u32, u32)> {
        let limit = self.effects.get(&id).filter(|effect| effect.bandwidth_bps.is_some());
        let limited = limit.into_iter().flat_map(|effect| pairs(&effect.from, &effect.to, self.hosts));
        limited
            .filter(|(from, to)| std::mem::take(&mut self.links.get_mut(*from, *to).busy_until) > now)
            .map(|(from, to)| (from as u32, to as u32))
            .collect()
    }

    /// Returns whether this traffic class is partitioned in this direction.
    pub(crate) fn is_partitioned(&self, from: u32, to: u32, class: TrafficClass) -> bool {
        !self.partitions.is_empty()
            && self
                .links
                .get(from as usize, to as usize)
                .is_some_and(|link| link.partitions[class as usize] > 0)
    }

    pub(crate) fn partition(&mut self, partition: NetworkPartition) -> EffectId {
        self.count_partition(&partition, 1);
        let id = self.next_id();
        self.partitions.insert(id, partition);
        id
    }

    pub(crate) fn degrade(&mut self, effect: LinkEffect) -> EffectId {
        let id = self.next_id();
        self.effects.insert(id, effect);
        self.recompute_effects();
        id
    }

    pub(crate) fn heal(&mut self, id: EffectId) -> bool {
        if let Some(partition) = self.partitions.remove(&id) {
            self.count_partition(&partition, -1);
            return true;
        }
        let was_there = self.effects.remove(&id).is_some();
        if was_there {
            self.recompute_effects();
        }
        was_there
    }

    /// Returns the id of the most recently injected fault effect.
    pub(super) fn last_id(&self) -> u64 {
        self.last_id
    }

    pub(crate) fn next_id(&mut self) -> EffectId {
        self.last_id += 1;
        EffectId(self.last_id)
    }

    /// Returns whether a fault partitions or degrades a link.
    pub(crate) fn has_fault(&self) -> bool {
        !self.partitions.is_empty() || !self.effects.is_empty()
    }

    fn count_partition(&mut self, partition: &NetworkPartition, by: i16) {
        const ALL: &[TrafficClass] = &[
            TrafficClass::Client,
            TrafficClass::Replication,
            TrafficClass::Controller,
            TrafficClass::ZooKeeper,
        ];
        let classes = if partition.classes.is_empty() { ALL } else { &partition.classes };
        for (from, to) in pairs(&partition.from, &partition.to, self.hosts).filter(|(from, to)| from != to) {
            for &class in classes {
                let count = &mut self.links.get_mut(from, to).partitions[class as usize];
                *count = count.saturating_add_signed(by);
            }
        }
    }

    fn recompute_effects(&mut self) {
        for link in self.links.iter_mut() {
            link.delays.clear();
            link.bandwidth_bps = None;
            link.loss_ppm = link.base_loss_ppm;
        }
        for effect in self.effects.values() {
            let delay = effect.delay.as_ref().map(|delay| Arc::new(Sampler::new(delay)));
            for (from, to) in pairs(&effect.from, &effect.to, self.hosts).filter(|(from, to)| from != to) {
                let link = self.links.get_mut(from, to);
                link.delays.extend(delay.clone());
                link.bandwidth_bps = link.bandwidth_bps.into_iter().chain(effect.bandwidth_bps).min();
                link.loss_ppm = either_ppm(link.loss_ppm, effect.loss_ppm);
            }
        }
    }
}

/// Returns the probability that at least one of two independent losses occurs, in parts per million.
fn either_ppm(p: u32, q: u32) -> u32 {
    let keep = |ppm: u32| MILLION - u64::from(ppm).min(MILLION);
    (MILLION - keep(p) * keep(q) / MILLION) as u32
}

fn pairs<'a>(
    from: &'a [plan::HostId],
    to: &'a [plan::HostId],
    hosts: usize,
) -> impl Iterator<Item = (usize, usize)> + 'a {
    from.iter()
        .flat_map(move |a| to.iter().map(move |b| (a.0 as usize, b.0 as usize)))
        .filter(move |&(a, b)| a < hosts && b < hosts)
}

#[cfg(test)]
mod tests {
    use plan::HostId;

    use super::*;
    use crate::world::latency::LatencyDist;

    fn links() -> Links {
        Links::new(
            Seed(1),
            3,
            &NetSpec {
                latency: LatencyDist::Constant(100),
                loss_ppm: 0,
                links: vec![],
                idle: Default::default(),
            },
        )
    }

    #[test]
    fn partitions_are_directed_per_class_and_may_overlap() {
        let mut links = links();
        let partition = NetworkPartition {
            from: vec![HostId(0)],
            to: vec![HostId(1)],
            classes: vec![TrafficClass::Replication],
        };
        let all = NetworkPartition { classes: vec![], ..partition.clone() };
        let a = links.partition(partition);
        let b = links.partition(all);
        assert!(
            links.is_partitioned(0, 1, TrafficClass::Replication)
                && links.is_partitioned(0, 1, TrafficClass::Client)
        );
        assert!(!links.is_partitioned(1, 0, TrafficClass::Replication));
        assert!(links.heal(b) && !links.heal(b));
        assert!(
            links.is_partitioned(0, 1, TrafficClass::Replication)
                && !links.is_partitioned(0, 1, TrafficClass::Client)
        );
        assert!(links.heal(a) && !links.is_partitioned(0, 1, TrafficClass::Replication));
    }

    #[test]
    fn delays_add_and_losses_combine() {
        let mut links = links();
        let effect = LinkEffect {
            from: vec![HostId(0)],
            to: vec![HostId(1)],
            delay: Some(LatencyDist::Constant(50)),
            loss_ppm: 0,
            bandwidth_bps: None,
        };
        let a = links.degrade(effect.clone());
        links.degrade(effect);
        assert_eq!(links.transmit(0, 1, TrafficClass::Client), Some(200));
        assert_eq!(links.transmit(1, 0, TrafficClass::Client), Some(100));
        links.heal(a);
        assert_eq!(links.transmit(0, 1, TrafficClass::Client), Some(150));
        assert_eq!(either_ppm(500_000, 500_000), 750_000);
    }

    #[test]
    fn a_narrow_link_carries_one_frame_after_another_and_the_narrowest_effect_counts() {
        let mut links = links();
        let narrow = |bps| LinkEffect {
            from: vec![HostId(0)],
            to: vec![HostId(1)],
            delay: None,
            loss_ppm: 0,
            bandwidth_bps: Some(bps),
        };
        let id = links.degrade(narrow(8_000));
        links.degrade(narrow(8_000_000));
        let class = TrafficClass::Client;
        assert_eq!(links.transmit_bytes(0, 0, 1, class, 100), Some(100_100), "a byte takes a millisecond");
        assert_eq!(links.transmit_bytes(50_000, 0, 1, class, 100), Some(150_100), "after the one before");
        assert_eq!(
            links.transmit_bytes(0, 1, 0, class, 100),
            Some(100),
            "the other direction has no bandwidth limit"
        );
        links.heal(id);
        assert_eq!(links.transmit_bytes(1_000_000, 0, 1, class, 100), Some(200));
    }

    #[test]
    fn a_delay_is_sampled_per_message_and_does_not_shift_the_base_latency() {
        let spec = NetSpec {
            latency: LatencyDist::Uniform { min: 0, max: 1_000 },
            loss_ppm: 0,
            links: vec![],
            idle: Default::default(),
        };
        let draws = |links: &mut Links| {
            (0..20).map(|_| links.transmit(0, 1, TrafficClass::Client).unwrap_or(0)).collect::<Vec<_>>()
        };
        let mut plain = Links::new(Seed(1), 3, &spec);
        let mut slow = Links::new(Seed(1), 3, &spec);
        slow.degrade(LinkEffect {
            from: vec![HostId(0)],
            to: vec![HostId(1)],
            delay: Some(LatencyDist::Exp { mean: 1_000_000 }),
            loss_ppm: 0,
            bandwidth_bps: None,
        });
        let extra: broker::collections::VecSet<u64> =
            draws(&mut plain).into_iter().zip(draws(&mut slow)).map(|(plain, slow)| slow - plain).collect();
        assert!(extra.len() > 15, "{extra:?}");
    }

    #[test]
    fn sampling_one_link_does_not_affect_another() {
        let spec = NetSpec {
            latency: LatencyDist::Uniform { min: 0, max: 1 << 40 },
            loss_ppm: 0,
            links: vec![],
            idle: Default::default(),
        };
        let mut alone = Links::new(Seed(1), 3, &spec);
        let mut busy = Links::new(Seed(1), 3, &spec);
        busy.transmit(1, 2, TrafficClass::Client);
        assert_eq!(alone.transmit(0, 1, TrafficClass::Client), busy.transmit(0, 1, TrafficClass::Client));
    }
}

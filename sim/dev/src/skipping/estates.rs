//! Random small [estates](Estate) that lose a zone for so long that their load becomes steady again.

use plan::seed::Seed;
use search::random_scenarios::{ALLOWED, SimRng};

use crate::estate::Estate;

/// Generates the scenario file of a seed.
pub fn file(seed: u64) -> String {
    let rng = &mut SimRng::new(Seed(seed), "soak/estate");
    let action =
        rng.pick(&[Estate::POWER_LOSS, Estate::POWER_LOSS, "crash = \"rack(a)\"", "shutdown = \"rack(a)\""]);
    let start = if rng.one_in(4) { rng.between(130, 160) } else { rng.between(15, 40) };
    let estate = Estate {
        brokers: rng.pick(&[3, 6]),
        services: rng.between(3, 6),
        partitions: rng.between(2, 6),
        members: rng.between(1, 3),
        acks: rng.pick(&[None, Some("1")]),
        fault: format!("at = \"{start}s\"\n{action}\nfor = \"{}s\"", rng.between(120, 180)),
    };
    format!("format = 1\nname = \"soak/estate-{seed}\"\nseed = \"{seed}\"\nallow = {ALLOWED}\n\n{estate}")
}

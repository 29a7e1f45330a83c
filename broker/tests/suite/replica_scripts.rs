//! Scripted replication tests: inputs to one broker, each with all its expected effects.
//!
//! A script begins with `script: <title>`. Lines starting with `>` are inputs, lines with `<` are all their
//! effects in order, and `#` starts a comment. The syntax is documented in `replica_world/mod.rs`.

use crate::harness::scripts;
use crate::replica_world::World;

fn execute(world: &mut World, line: &str) -> Vec<String> {
    world.execute(line).iter().map(|effect| format!("< {effect}")).collect()
}

scripts! {
    "replica", execute:
    isr,
    alter_partition,
    high_watermark,
    produce,
    fetch,
    leader_hint,
    sessions,
    closest,
    follower,
    divergence,
    offsets,
    restart,
    defects,
    defects_follower,
    defects_leader,
}

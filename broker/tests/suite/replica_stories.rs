//! Scripted replication tests: inputs to one broker, each with all its expected effects.
//!
//! A script begins with `story: <title>`. Lines starting with `>` are inputs, lines with `<` are all their
//! effects in order, and `#` starts a comment. The syntax is documented in `replica_world/mod.rs`.

use crate::harness::stories;
use crate::replica_world::World;

fn happens(world: &mut World, line: &str) -> Vec<String> {
    world.happens(line).iter().map(|effect| format!("< {effect}")).collect()
}

stories! {
    "replica", happens:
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

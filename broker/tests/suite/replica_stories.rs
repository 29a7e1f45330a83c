//! Stories about replication: conversations with one broker, with every effect that they must have.
//!
//! A story begins with `story: <title>`; lines with `>` are what happens, lines with `<` are all effects of it, in order;
//! `#` says why. The words are explained in `replica_world/mod.rs`.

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

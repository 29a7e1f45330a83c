//! Applications whose code a Rust test supplies.

use super::{Distribution, Micros, Value};
use crate::table::table;

table! {
    /// Your own application: the command of `kafkasim test`, or Rust code that a test of kafkasim-application supplies. Instance i of application a is the client a-i.
    APPLICATION "[[application]]" => struct Application {
        /// The name under which the test gives the application its function.
        name: String = name() as Text;
        /// Number of instances.
        instances: Value<u32> = int_draw(1, 1_000) as IntDraw, "1", Value::Fixed(1);
        /// The `group.id` that the code uses, for `reads` and for the target `members(GROUP)`.
        group: Option<String> = name() as Text, "the name";
        /// The topics whose last records the group must have committed at the end of the run.
        reads: Vec<String> = topic_names() as Texts, "[]", Vec::new();
        /// Whether the function of every instance must have returned successfully at the end of the run.
        finishes: bool = boolean() as Bool, "false", false;
        /// How long each operation of the key-value store takes.
        store_latency: Distribution = distribution() as Distribution, "2ms", Distribution::constant(Micros::from_millis(2));
        ..span
    }
}

impl Application {
    /// Returns the `group.id` of the application.
    pub fn group_id(&self) -> &str {
        self.group.as_deref().unwrap_or(&self.name)
    }
}

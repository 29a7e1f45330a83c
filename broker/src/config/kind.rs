//! What the value of a config may be.

/// Everything about a config that is acted upon: a row of [`crate::settings!`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConfigRow {
    /// Kafka's name.
    pub name: &'static str,
    /// Kafka's default, as Kafka prints it; `null` if it has none.
    pub default: &'static str,
    /// One sentence, after a blank.
    pub about: &'static str,
    /// `ms`, `seconds`, `minutes`, `hours`, `bytes`, `percent`, `count`, or `none` for words and switches.
    pub unit: &'static str,
    /// What its value may be.
    pub kind: ConfigKind,
    /// Do only controllers act upon it?
    pub is_for_controllers: bool,
}

/// The mark of a row that only controllers act upon.
pub const CONTROLLERS: bool = true;

/// The type of a config's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigKind {
    /// `true` or `false`.
    Bool,
    /// A 32-bit number in this range, both ends included.
    Int { min: i32, max: i32 },
    /// A 64-bit number, so large at least.
    Long { min: i64 },
    /// A decimal number.
    Decimal,
    /// One of these words.
    OneOf(&'static [&'static str]),
    /// `acks` of a producer.
    Acks,
    /// `auto.offset.reset` of a consumer.
    OffsetReset,
    /// Words between commas.
    List,
    /// Any text.
    Text,
}

/// An `int` of Kafka, zero and up.
pub const INT: ConfigKind = ConfigKind::Int { min: 0, max: i32::MAX };
/// An `int` of Kafka, one and up.
pub const POSITIVE: ConfigKind = ConfigKind::Int { min: 1, max: i32::MAX };
/// A `long` of Kafka, zero and up.
pub const LONG: ConfigKind = ConfigKind::Long { min: 0 };
/// A `long` of Kafka, one and up.
pub const LONG_POSITIVE: ConfigKind = ConfigKind::Long { min: 1 };
/// A `long` of Kafka, with -1 for "no limit".
pub const LONG_OR_NONE: ConfigKind = ConfigKind::Long { min: -1 };

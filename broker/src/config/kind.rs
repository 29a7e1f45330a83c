//! The types and valid ranges of config values.

/// The name, default, unit and valid values of one modelled Kafka config, as declared with
/// [`crate::settings!`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConfigRow {
    /// The config's name in Kafka.
    pub name: &'static str,
    /// Kafka's default value as Kafka prints it, or `null` if there is none.
    pub default: &'static str,
    /// A one-sentence description, with a leading space.
    pub about: &'static str,
    /// The unit: `ms`, `seconds`, `minutes`, `hours`, `bytes`, `percent`, `count`, or `none` for strings and
    /// booleans.
    pub unit: &'static str,
    /// The type and valid range of the value.
    pub kind: ConfigKind,
    /// Whether only controllers use the config.
    pub is_for_controllers: bool,
}

/// Marks a config declared with `settings!` as one that only controllers use.
pub const CONTROLLERS: bool = true;

/// The type of a config's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigKind {
    /// `true` or `false`.
    Bool,
    /// A 32-bit integer in this inclusive range.
    Int { min: i32, max: i32 },
    /// A 64-bit integer of at least `min`.
    Long { min: i64 },
    /// A decimal number.
    Decimal,
    /// One of these strings.
    OneOf(&'static [&'static str]),
    /// A value of the producer config `acks`.
    Acks,
    /// A value of the consumer config `auto.offset.reset`.
    OffsetReset,
    /// A comma-separated list.
    List,
    /// Any string.
    Text,
}

/// A Kafka `int` of at least 0.
pub const INT: ConfigKind = ConfigKind::Int { min: 0, max: i32::MAX };
/// A Kafka `int` of at least 1.
pub const POSITIVE: ConfigKind = ConfigKind::Int { min: 1, max: i32::MAX };
/// A Kafka `long` of at least 0.
pub const LONG: ConfigKind = ConfigKind::Long { min: 0 };
/// A Kafka `long` of at least 1.
pub const LONG_POSITIVE: ConfigKind = ConfigKind::Long { min: 1 };
/// A Kafka `long` of at least -1, where -1 means no limit.
pub const LONG_OR_NONE: ConfigKind = ConfigKind::Long { min: -1 };

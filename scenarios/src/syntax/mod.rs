//! Parses text into a syntax tree with spans, and parses the expression languages inside its strings.
//!
//! TOML and JSON produce the same [`tree::Node`], so one walker validates both. This module does not know
//! which keys exist.
//!
//! | file | purpose |
//! |---|---|
//! | `tree.rs` | the syntax tree: values with byte spans |
//! | `toml.rs` | parses TOML, reporting every syntax error |
//! | `json.rs` | parses JSON |
//! | `scalar.rs` | parses `"250ms"`, `"50/s"`, `0.05` and `">= 5"` into integers |
//! | `scanner.rs` | a cursor over an expression, with its errors and the names it refers to |
//! | `target.rs` | parses targets: `"leader(orders/0)"` |
//! | `condition.rs` | parses conditions: `"isr_size(orders/0) == 2"` |

pub(crate) mod condition;
pub(crate) mod json;
pub(crate) mod print;
pub(crate) mod scalar;
pub(crate) mod scanner;
pub(crate) mod target;
pub(crate) mod toml;
pub(crate) mod tree;

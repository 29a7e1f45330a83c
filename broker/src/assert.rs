//! The `invariant!` macro, for conditions that only a bug can violate.

/// Asserts a condition that only a bug in this code can violate. Enabled in every build profile.
///
/// The driver catches the panic and reports it as a violation with the node, time and trace position, so it
/// never aborts the whole run. Use a typed error for anything that a client or an operator can cause. Source:
/// this project's design.
#[macro_export]
macro_rules! invariant {
    ($cond:expr, $($context:tt)+) => {
        assert!($cond, "broker invariant broken: {}", format_args!($($context)+))
    };
}

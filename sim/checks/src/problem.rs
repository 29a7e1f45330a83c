//! What a check has found wrong, as a value.
//!
//! Each file of checks declares an enum that derives [`thiserror::Error`]. It has one variant for each way in
//! which its properties can be violated, with the values that were expected and seen as fields. A [`Problem`]
//! holds a variant of any of these enums.

use std::any::Any;
use std::error::Error;
use std::fmt::{self, Display};
use std::mem::discriminant;
use std::sync::Arc;

/// A value of the enum of a check.
trait Variant: Any + Error + Send + Sync {
    /// Returns whether `other` is the same variant of the same enum.
    fn is_same_variant(&self, other: &dyn Any) -> bool;
}

impl<E: Any + Error + Send + Sync> Variant for E {
    fn is_same_variant(&self, other: &dyn Any) -> bool {
        other.downcast_ref::<E>().is_some_and(|other| discriminant(self) == discriminant(other))
    }
}

/// One way in which a property is violated, with the values concerned. It is displayed as one sentence.
#[derive(Debug, Clone)]
pub struct Problem {
    /// The beginning of the message, if several variants leave it to their check to name the host, log or group.
    subject: String,
    variant: Arc<dyn Variant>,
}

impl Problem {
    /// Returns a problem that is displayed as `SUBJECT: PROBLEM`.
    pub fn about(subject: impl Display, problem: impl Into<Problem>) -> Problem {
        Problem::by(format_args!("{subject}:"), problem)
    }

    /// Returns a problem that is displayed as `SUBJECT PROBLEM`, for a message that continues a sentence.
    pub fn by(subject: impl Display, problem: impl Into<Problem>) -> Problem {
        let problem = problem.into();
        Problem { subject: format!("{subject} {}", problem.subject), ..problem }
    }

    /// Returns whether both are the same variant of the same enum, whatever their subjects and fields. This is how a
    /// violation is recognized in another run.
    pub fn is_same_kind(&self, other: &Problem) -> bool {
        // An `Arc` of an error is an error too, so a call on the field would compare the `Arc`s.
        let variant: &dyn Variant = &*self.variant;
        variant.is_same_variant(&*other.variant)
    }
}

impl<E: Error + Send + Sync + 'static> From<E> for Problem {
    fn from(variant: E) -> Problem {
        Problem { subject: String::new(), variant: Arc::new(variant) }
    }
}

impl Display for Problem {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}{}", self.subject, self.variant)
    }
}

/// Problems are equal if they are of the same kind and show the same values.
impl PartialEq for Problem {
    fn eq(&self, other: &Problem) -> bool {
        self.is_same_kind(other) && self.to_string() == other.to_string()
    }
}

impl Eq for Problem {}

/// Returns the text of an optional field, or `absent` if it has no value.
pub(crate) fn display_or(value: &Option<impl Display>, absent: &str) -> String {
    value.as_ref().map_or(absent.to_owned(), ToString::to_string)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    enum LogViolation {
        #[error("lacks offset {offset}")]
        Missing { offset: i64 },
        #[error("repeats offset {offset}")]
        Repeated { offset: i64 },
    }

    #[derive(Debug, thiserror::Error)]
    enum StoreViolation {
        #[error("lacks offset {offset}")]
        Missing { offset: i64 },
    }

    #[test]
    fn the_kind_is_the_enum_and_its_variant() {
        let missing = Problem::from(LogViolation::Missing { offset: 1 });
        let elsewhere = Problem::by("broker 2", LogViolation::Missing { offset: 7 });
        assert!(missing.is_same_kind(&elsewhere));
        assert_ne!(missing, elsewhere);
        assert!(!missing.is_same_kind(&LogViolation::Repeated { offset: 1 }.into()));
        assert!(!missing.is_same_kind(&StoreViolation::Missing { offset: 1 }.into()));
    }

    #[test]
    fn the_message_begins_with_the_outermost_subject() {
        let problem =
            Problem::about("orders/0", Problem::by("broker 2", LogViolation::Missing { offset: 7 }));
        assert_eq!(problem.to_string(), "orders/0: broker 2 lacks offset 7");
    }
}

//! Tells users of librdkafka its names for the Java errors and configs in a report.

use broker::collections::VecMap;
use broker::wire::ClientError;
use checks::Cause;
use plan::ClientNames;
use run::RunOutcome;

/// Returns a sentence with librdkafka's names for the errors and limits of failed sends,
/// where those have Java's. Source of the errors: `rd_kafka_err2str`.
pub(super) fn own_names(outcome: &RunOutcome) -> Option<String> {
    if !outcome.plan.uses_librdkafka() {
        return None;
    }
    let mut names = VecMap::new();
    let mut configs = Vec::new();
    for loss in &outcome.harms {
        let Cause::SendFailed(failure) = &loss.cause else { continue };
        configs.extend(loss.cause.exceeded_config());
        let librdkafka_name = match failure.error {
            ClientError::Timeout => "`Local: Message timed out`",
            ClientError::RecordTooLarge => "`Broker: Message size too large`",
            _ => continue,
        };
        names.insert(failure.error.to_string(), librdkafka_name);
    }
    names.extend(
        configs.into_iter().filter_map(|java| Some((java.to_owned(), ClientNames::in_librdkafka(java)?))),
    );
    let pairs: Vec<_> = names.iter().map(|(java, librdkafka)| format!("{java} is {librdkafka}")).collect();
    if pairs.is_empty() {
        return None;
    }
    Some(format!("in librdkafka, {}", pairs.join(", ")))
}

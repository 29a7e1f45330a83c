//! Parsing of the faults that select individual messages: `hold` and `drop`.

use super::{Fields, Walk};
use crate::diagnostic::Diagnostic;
use crate::model::{KafkaError, Message, MessageFilter};
use crate::syntax::tree::Node;
use crate::table::Table;

/// The errors that leave open whether a request took effect, because Kafka also returns them while it waits
/// for replication. Source: `DelayedProduce`, `CoordinatorOperationExceptionHelper`, KAFKA-13574.
const INDEFINITE_ERRORS: [&str; 8] = [
    "REQUEST_TIMED_OUT",
    "NOT_ENOUGH_REPLICAS_AFTER_APPEND",
    "NOT_LEADER_OR_FOLLOWER",
    "KAFKA_STORAGE_ERROR",
    "NETWORK_EXCEPTION",
    "NOT_COORDINATOR",
    "COORDINATOR_NOT_AVAILABLE",
    "UNKNOWN_SERVER_ERROR",
];

impl Walk<'_> {
    /// Reads a message filter, and the `as` binding that later faults can refer to.
    pub(crate) fn messages(
        &mut self,
        node: &Node,
        table: &'static Table<MessageFilter>,
    ) -> Option<(MessageFilter, Option<String>)> {
        let fields = self.open_node(&table.spec, node)?;
        let what = (table.read)(self, &fields);
        let bind = fields.node("as").and_then(|node| self.name(node));
        if let (Some(entry), None, None) = (fields.get("as"), fields.get("from"), fields.get("to")) {
            let finding = Diagnostic::error("scn::stray_key", "`as` requires `from` or `to`");
            self.report(
                finding
                    .at(entry.key_span, "")
                    .help("`as` names the senders if `from` is given, and otherwise the receivers"),
            );
        }
        fields.close();
        Some((what?, bind))
    }

    /// Reads the name of an API whose requests can be answered with an error.
    pub(crate) fn rejectable_request(&mut self, node: &Node) -> Option<Message> {
        let api = self.text(node)?;
        let rejectable =
            self.language.apis.iter().filter(|(_, key)| self.language.rejectable_apis.contains(key));
        if let Some((_, key)) = rejectable.clone().find(|(name, _)| *name == api) {
            return Some(Message { api, key: *key, is_response: false });
        }
        let names: Vec<&str> = rejectable.map(|(name, _)| name.as_str()).collect();
        let help = format!("use one of {}", names.join(", "));
        let message = format!("`error` cannot answer `{api}` requests");
        self.report(Diagnostic::error("scn::unknown_api", message).at(node.span, "").help(help));
        None
    }

    /// Reads the name of a Kafka error.
    pub(crate) fn kafka_error(&mut self, node: &Node) -> Option<KafkaError> {
        let name = self.text(node)?;
        if let Some((_, code)) = self.language.errors.iter().find(|(error, _)| *error == name) {
            return Some(KafkaError { name, code: *code });
        }
        let known: Vec<&str> = self.language.errors.iter().map(|(name, _)| name.as_str()).collect();
        let example = crate::names::nearest(&name, known).unwrap_or("NOT_COORDINATOR");
        self.bad_value(node.span, format!("expected the name of a Kafka error, such as {example}"));
        None
    }

    /// Refuses `applied` for an error that tells the client that its request had no effect.
    pub(crate) fn error_fault_rules(
        &mut self,
        fields: &Fields<'_>,
        code: &Option<KafkaError>,
        applied: &Option<bool>,
    ) {
        if let (Some(code), Some(true), Some(entry)) = (code, applied, fields.get("applied"))
            && !INDEFINITE_ERRORS.contains(&code.name.as_str())
        {
            let message = format!("{} means that the request was not applied", code.name);
            let help = format!("remove `applied`, or use one of {}", INDEFINITE_ERRORS.join(", "));
            self.report(Diagnostic::error("scn::stray_key", message).at(entry.key_span, "").help(help));
        }
    }

    /// Reads a message type such as `"AlterPartition response"`.
    pub(crate) fn message(&mut self, node: &Node) -> Option<Message> {
        let text = self.text(node)?;
        let words: Vec<&str> = text.split_whitespace().collect();
        let [api, kind @ ("request" | "response")] = words[..] else {
            let finding = Diagnostic::error("scn::bad_message", "invalid message type").at(node.span, "");
            let help = "write the name of a Kafka API and `request` or `response`, as in \"Fetch response\"";
            self.report(finding.help(help));
            return None;
        };
        let Some(key) = self.language.api_key(api) else {
            let known: Vec<&str> = self.language.apis.iter().map(|(name, _)| name.as_str()).collect();
            let help = match crate::names::nearest(api, known) {
                Some(name) => format!("did you mean `{name}`?"),
                None => "use the API's name in the Kafka protocol, such as Produce, Fetch or BrokerHeartbeat"
                    .to_owned(),
            };
            let message = format!("Kafka has no API `{api}`");
            self.report(Diagnostic::error("scn::unknown_api", message).at(node.span, "").help(help));
            return None;
        };
        Some(Message { api: api.to_owned(), key, is_response: kind == "response" })
    }
}

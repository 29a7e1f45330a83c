//! Parsing of the faults that select individual messages: `hold` and `drop`.

use super::Walk;
use crate::diagnostic::Diagnostic;
use crate::model::{Message, MessageFilter};
use crate::syntax::tree::Node;
use crate::table::Table;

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

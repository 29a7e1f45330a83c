//! The foreign-key join of two tables (KIP-213). A left row subscribes to the right row that it references,
//! in whichever task that is, and gets a response immediately and on every change. A response is used only if
//! the left row's hash is unchanged.

use super::ProcessorContext;
use super::rows::join_rows;
use crate::expression::Expr;
use crate::query::Join;
use crate::store::digest;
use crate::topology::TopicId;
use crate::value::{Record, Value};

/// The action that a subscription message asks of the right side (`SubscriptionWrapper.Instruction`).
#[derive(Clone, Copy)]
enum Instruction {
    DeleteKeyNoPropagate,
    DeleteKeyAndPropagate,
    PropagateAlways,
    PropagateIfPresent,
}

use Instruction::{DeleteKeyAndPropagate, DeleteKeyNoPropagate, PropagateAlways, PropagateIfPresent};

fn version(row: &Value) -> Value {
    Value::Int(digest(row) as i64)
}

impl ProcessorContext<'_> {
    /// Sends the subscription messages for a changed left row.
    pub(super) fn subscribe(&mut self, by: &Expr, is_outer: bool, record: &Record) {
        if record.value.is_null() && record.old.is_null() {
            return;
        }
        let named = |row: &Value| if row.is_null() { Value::Null } else { by.eval(&record.key, row) };
        let from = named(&record.old);
        let to = named(&record.value);
        let leaves = !from.is_null() && from != to;
        let arrives = is_outer || !to.is_null();
        let mut send = |key: Value, instruction: Instruction| {
            let message = [Value::Int(instruction as i64), record.key.value.clone(), version(&record.value)];
            self.forward(Record::new(key, Value::row(message), record.timestamp));
        };
        if leaves {
            send(from, if arrives { DeleteKeyNoPropagate } else { DeleteKeyAndPropagate });
        }
        if arrives {
            send(to, if leaves || is_outer { PropagateAlways } else { PropagateIfPresent });
        }
    }

    /// Handles a subscription message on the right side.
    pub(super) fn receive_subscription(&mut self, subscriptions: TopicId, table: TopicId, record: &Record) {
        let [Value::Int(instruction), left, version] = record.value.fields() else { return };
        let is = |expected: Instruction| *instruction == expected as i64;
        let kept = |value: Value| {
            if is(DeleteKeyNoPropagate) || is(DeleteKeyAndPropagate) { Value::Null } else { value }
        };
        if !record.key.value.is_null() {
            let key = Value::row([record.key.value.clone(), left.clone()]);
            self.write(subscriptions, Record::new(key, kept(version.clone()), record.timestamp));
        }
        let (right, timestamp) = self.store(table).get(&record.key);
        if is(PropagateAlways) || is(DeleteKeyAndPropagate) || (is(PropagateIfPresent) && !right.is_null()) {
            let response = Value::row([version.clone(), kept(right)]);
            self.forward(Record::new(left.clone(), response, timestamp.max(record.timestamp)));
        }
    }

    /// Sends a changed right row to all left rows that subscribe to it.
    pub(super) fn publish(&mut self, subscriptions: TopicId, record: &Record) {
        let all = self.store(subscriptions).rows_from(Value::row([record.key.value.clone()]).into());
        for subscription in all
            .take_while(|subscription| subscription.key.value.field(0) == record.key.value)
            .collect::<Vec<_>>()
        {
            let response = Value::row([subscription.value, record.value.clone()]);
            self.forward(Record::new(subscription.key.value.field(1), response, record.timestamp));
        }
    }

    /// Handles a subscription response on the left side, and emits the joined row unless the response is
    /// stale.
    pub(super) fn resolve(&mut self, join: &Join, table: TopicId, record: Record) {
        let (left, _) = self.store(table).get(&record.key);
        if version(&left) == record.value.field(0) {
            self.forward(Record { value: join_rows(join, [&left, &record.value.field(1)]), ..record });
        }
    }
}

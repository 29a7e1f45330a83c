//! The foreign-key join of two tables (KIP-213). A left row subscribes to the right row that it references,
//! in whichever task that is, and gets a response immediately and on every change. A response is used only if
//! the left row's hash is unchanged.

use super::Context;
use crate::expression::Expr;
use crate::query::Join;
use crate::store::digest;
use crate::topology::TopicId;
use crate::value::{Record, Value};

/// The action that a subscription message asks of the right side (`SubscriptionWrapper.Instruction`).
#[derive(Clone, Copy)]
enum Instruction {
    Forget,
    ForgetAndAnswer,
    Answer,
    AnswerIfThere,
}

use Instruction::{Answer, AnswerIfThere, Forget, ForgetAndAnswer};

fn version(row: &Value) -> Value {
    Value::Int(digest(row) as i64)
}

impl Context<'_> {
    /// Sends the subscription messages for a changed left row.
    pub(super) fn subscribe(&mut self, by: &Expr, is_outer: bool, record: &Record) {
        if record.value.is_null() && record.old.is_null() {
            return;
        }
        let named = |row: &Value| if row.is_null() { Value::Null } else { by.eval(&record.key, row) };
        let (from, to) = (named(&record.old), named(&record.value));
        let (leaves, arrives) = (!from.is_null() && from != to, is_outer || !to.is_null());
        let mut send = |key: Value, instruction: Instruction| {
            let message = [Value::Int(instruction as i64), record.key.value.clone(), version(&record.value)];
            self.forward(Record::new(key, Value::row(message), record.timestamp));
        };
        if leaves {
            send(from, if arrives { Forget } else { ForgetAndAnswer });
        }
        if arrives {
            send(to, if leaves || is_outer { Answer } else { AnswerIfThere });
        }
    }

    /// Handles a subscription message on the right side.
    pub(super) fn subscribed(&mut self, subscriptions: TopicId, table: TopicId, record: &Record) {
        let [Value::Int(instruction), left, version] = record.value.fields() else { return };
        let is = |one: Instruction| *instruction == one as i64;
        let kept = |value: Value| if is(Forget) || is(ForgetAndAnswer) { Value::Null } else { value };
        if !record.key.value.is_null() {
            let key = Value::row([record.key.value.clone(), left.clone()]);
            self.write(subscriptions, Record::new(key, kept(version.clone()), record.timestamp));
        }
        let (right, timestamp) = self.store(table).get(&record.key);
        if is(Answer) || is(ForgetAndAnswer) || (is(AnswerIfThere) && !right.is_null()) {
            let answer = Value::row([version.clone(), kept(right)]);
            self.forward(Record::new(left.clone(), answer, timestamp.max(record.timestamp)));
        }
    }

    /// Sends a changed right row to all left rows that subscribe to it.
    pub(super) fn publish(&mut self, subscriptions: TopicId, record: &Record) {
        let all = self.store(subscriptions).rows_from(Value::row([record.key.value.clone()]).into());
        for one in all.take_while(|one| one.key.value.field(0) == record.key.value).collect::<Vec<_>>() {
            let answer = Value::row([one.value, record.value.clone()]);
            self.forward(Record::new(one.key.value.field(1), answer, record.timestamp));
        }
    }

    /// Handles a subscription response on the left side, and emits the joined row unless the response is
    /// stale.
    pub(super) fn resolve(&mut self, join: &Join, table: TopicId, record: Record) {
        let (left, _) = self.store(table).get(&record.key);
        if version(&left) == record.value.field(0) {
            self.forward(Record { value: join.row([&left, &record.value.field(1)]), ..record });
        }
    }
}

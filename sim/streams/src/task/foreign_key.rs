//! The join of two tables by a foreign key (KIP-213). A left row subscribes to the right row that it names, in whichever task
//! that is, and is answered now and at each change. An answer counts only if the left row still has the digest that it had.

use super::Context;
use crate::expression::Expr;
use crate::query::Join;
use crate::store::digest;
use crate::topology::TopicId;
use crate::value::{Record, Value};

/// What the right side is to do (`SubscriptionWrapper.Instruction`).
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
    /// A left row has changed.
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

    /// The right side hears of it.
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

    /// A right row has changed.
    pub(super) fn publish(&mut self, subscriptions: TopicId, record: &Record) {
        let all = self.store(subscriptions).rows_from(Value::row([record.key.value.clone()]).into());
        for one in all.take_while(|one| one.key.value.field(0) == record.key.value).collect::<Vec<_>>() {
            let answer = Value::row([one.value, record.value.clone()]);
            self.forward(Record::new(one.key.value.field(1), answer, record.timestamp));
        }
    }

    /// The left side is answered.
    pub(super) fn resolve(&mut self, join: &Join, table: TopicId, record: Record) {
        let (left, _) = self.store(table).get(&record.key);
        if version(&left) == record.value.field(0) {
            self.forward(Record { value: join.row([&left, &record.value.field(1)]), ..record });
        }
    }
}

//! The format of repartition and changelog topics, which needs no schema.

use std::sync::Arc;

use crate::value::{InsertionOrder, Value};

/// Serializes each value as a type letter followed by its big-endian payload.
pub(super) fn pack(values: &[&Value]) -> Vec<u8> {
    fn put(value: &Value, out: &mut Vec<u8>) {
        let mut head = |letter: u8, rest: &[u8]| {
            out.push(letter);
            out.extend_from_slice(rest);
        };
        match value {
            Value::Null => head(b'n', &[]),
            Value::Bool(truth) => head(b'b', &[u8::from(*truth)]),
            Value::Int(number) => head(b'i', &number.to_be_bytes()),
            Value::Double(bits) => head(b'd', &bits.to_be_bytes()),
            Value::Text(text) => put_sized(b't', text.as_bytes(), out),
            Value::Decimal(number) => put_sized(b'c', number.to_plain_string().as_bytes(), out),
            Value::Bytes(bytes) => put_sized(b'y', bytes, out),
            Value::Inserted(InsertionOrder(order)) => head(b'o', &order.to_be_bytes()),
            Value::Row(fields) => {
                head(b'r', &(fields.len() as u32).to_be_bytes());
                for field in fields.iter() {
                    put(field, out);
                }
            }
        }
    }
    let mut out = Vec::with_capacity(64);
    for value in values {
        put(value, &mut out);
    }
    out
}

/// Takes one value of [`pack`] from the start of `rest`.
pub(super) fn unpack(rest: &mut &[u8]) -> Option<Value> {
    Some(match &take(rest)? {
        b"n" => Value::Null,
        b"b" => Value::Bool(take(rest)? == [1]),
        b"i" => Value::Int(i64::from_be_bytes(take(rest)?)),
        b"d" => Value::Double(i64::from_be_bytes(take(rest)?)),
        b"t" => str::from_utf8(take_sized(rest)?).ok()?.into(),
        b"c" => Value::Decimal(Arc::new(str::from_utf8(take_sized(rest)?).ok()?.parse().ok()?)),
        b"y" => take_sized(rest)?.to_vec().into(),
        b"o" => Value::Inserted(InsertionOrder(u32::from_be_bytes(take(rest)?))),
        b"r" => {
            Value::Row((0..u32::from_be_bytes(take(rest)?)).map(|_| unpack(rest)).collect::<Option<_>>()?)
        }
        _ => return None,
    })
}

fn put_sized(letter: u8, bytes: &[u8], out: &mut Vec<u8>) {
    out.push(letter);
    out.extend_from_slice(&(bytes.len() as u32).to_be_bytes());
    out.extend_from_slice(bytes);
}

fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    rest.split_off(..N)?.try_into().ok()
}

fn take_sized<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = u32::from_be_bytes(take(rest)?);
    rest.split_off(..length as usize)
}

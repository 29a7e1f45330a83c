//! Compares frames with the bytes that the classes of ZooKeeper 3.8.4 write.

use broker::zookeeper_client::wire::*;
use broker::zookeeper_client::*;
use bytes::Bytes;

const MULTI: &str = "\
    000000050000000e0000000100ffffffff000000022f610000000107000000010000001f00000005776f726c64000000\
    06616e796f6e65000000010000000d00ffffffff000000022f62000000010000000500ffffffff000000022f63000000\
    0107000000020000000200ffffffff000000022f6400000003ffffffff01ffffffff";
const MULTI_APPLIED: &str = "\
    00000005000000000000000900000000000000010000000000000000022f610000000d00000000000000000500000000\
    000000000000000001000000000000000200000000000000000000000000000000000000030000000000000000000000\
    000000000400000000000000000000000000000005000000020000000000ffffffff01ffffffff";
const MULTI_FAILED: &str = "\
    00000005000000000000000900000000ffffffff000000000000000000ffffffff00ffffff99ffffff99ffffffff00ff\
    fffffefffffffeffffffff00fffffffefffffffeffffffff01ffffffff";
const SET_WATCHES: &str = "\
    fffffff800000065000000000000000900000001000000022f610000000000000001000000022f62";
const NOTIFICATION: &str = "\
    ffffffffffffffffffffffff000000000000000400000003000000022f61";
const CONNECT: &str = "\
    000000000000000000000009000046500000000000000004000000100000000000000000000000000000000000";

fn frame(hex: &str) -> Bytes {
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
    jute::frame(|out| out.extend((0..hex.len()).step_by(2).map(byte)))
}

fn multi() -> Request {
    let data = Bytes::from_static(&[7]);
    Request::Multi(vec![
        Op::Create { path: "/a".into(), data: data.clone(), mode: CreateMode::Ephemeral },
        Op::Check { path: "/b".into(), version: 1 },
        Op::SetData { path: "/c".into(), data, version: 2 },
        Op::Delete { path: "/d".into(), version: 3 },
    ])
}

#[test]
fn requests_have_the_bytes_of_zookeeper() {
    let watches =
        SetWatches { relative_zxid: 9, data: vec!["/a".into()], exist: vec![], child: vec!["/b".into()] };
    for (hex, xid, packet) in
        [(MULTI, 5, Packet::Request(multi())), (SET_WATCHES, -8, Packet::SetWatches(watches))]
    {
        assert_eq!(packet.encode(xid), frame(hex));
        assert_eq!(Packet::decode(frame(hex)), Ok((xid, packet)));
        assert!((0..hex.len()).step_by(2).all(|end| Packet::decode(frame(&hex[..end])).is_err()));
    }
    assert_eq!(ConnectRequest { last_zxid: 9, timeout_ms: 18_000, session: 4 }.encode(), frame(CONNECT));
}

#[test]
fn replies_have_the_bytes_of_zookeeper() {
    let stat = Stat { czxid: 1, mzxid: 2, version: 3, ephemeral_owner: 4, pzxid: 5 };
    let created = OpResult::Created { path: "/a".into() };
    let applied = Ok(vec![created, OpResult::Checked, OpResult::DataSet(stat), OpResult::Deleted]);
    for (hex, results) in [(MULTI_APPLIED, applied), (MULTI_FAILED, Err((1, KeeperError::BadVersion)))] {
        let result = Ok(Response::Multi(results));
        assert_eq!(Reply::encode(5, 9, &multi(), &result), frame(hex));
        assert_eq!(Reply::decode(frame(hex)).unwrap().result(&multi()), Ok(result));
    }
    let event = WatchedEvent { path: "/a".into(), kind: WatchKind::ChildrenChanged };
    assert_eq!(Reply::encode_notification(&event), frame(NOTIFICATION));
}

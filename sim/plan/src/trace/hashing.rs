//! Defines what the fingerprint covers: all of an event, and the kind, connection and frame bytes of an
//! input.

use std::hash::{Hash, Hasher};

use broker::io::Input;
use broker::time::Instant;

use super::{EventData, Fingerprint};
use crate::HostId;

/// The size in bytes above which a frame is represented by its CRC-32, which is several times faster than BLAKE3.
const MAX_HASHED_FRAME: usize = 4096;

impl Fingerprint {
    /// Hashes an input delivered to a host and returns the event number.
    pub fn input(&mut self, at: Instant, host: HostId, input: &Input) -> u64 {
        self.update(at, &HashedInput(host, input))
    }

    /// Hashes an event and returns its number.
    pub fn event(&mut self, at: Instant, host: Option<HostId>, data: &EventData) -> u64 {
        self.update(at, &HashedEvent(host, data))
    }
}

/// The hashed form of a host's input.
struct HashedInput<'a>(HostId, &'a Input);

/// The hashed form of a host's event.
struct HashedEvent<'a>(Option<HostId>, &'a EventData);

impl Hash for HashedInput<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        1_u8.hash(state);
        self.0.hash(state);
        match self.1 {
            Input::ConnectionAccepted { connection, listener } => (1_u8, connection, listener).hash(state),
            Input::ConnectionOpened { connection } => (2_u8, connection).hash(state),
            Input::ConnectionClosed { connection } => (3_u8, connection).hash(state),
            Input::FrameReceived { connection, frame } if frame.len() > MAX_HASHED_FRAME => {
                (10_u8, connection, frame.len(), crc32fast::hash(frame)).hash(state)
            }
            Input::FrameReceived { connection, frame } => (4_u8, connection, frame.as_ref()).hash(state),
            Input::TimerDue => 5_u8.hash(state),
            Input::DiskSynced { token, result } => (6_u8, token, result.is_ok()).hash(state),
            Input::ShutdownRequested => 7_u8.hash(state),
            Input::Expire(expiry) => (8_u8, expiry).hash(state),
            Input::ExternalClientAccepted { connection, peer } => (9_u8, connection, peer).hash(state),
        }
    }
}

impl Hash for HashedEvent<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        2_u8.hash(state);
        self.0.hash(state);
        self.1.hash(state);
    }
}

//! Incremental fetch sessions (KIP-227, FS-1). Requests and responses list only the partitions that have
//! changed.
//!
//! ```text
//!  client: SessionHandler                        server: Sessions, FetchSession
//!  (id 0, epoch 0) all partitions    ──────────▶ creates a session, if the cache has space
//!                                    ◀────────── (id n) all partitions
//!  (id n, epoch 1) changed ones      ──────────▶ checks that the epoch is the next one
//!                                    ◀────────── changed ones
//!  (id n, epoch 0) all partitions    ──────────▶ closes session n, creates another
//! ```
//!
//! | file | contents |
//! |---|---|
//! | `handler.rs` | [`FetchSessionHandler`]: the client side, used by followers and consumers (`FetchSessionHandler`) |
//! | `server.rs` | [`FetchSession`]: one session on the server, and its changed partitions (`CachedPartition`) |
//! | `cache.rs` | [`FetchSessionCache`]: all sessions of a broker, and eviction (`FetchSessionCache`) |
//!
//! *Invariant:* sessions do not affect which records are fetched (P-18). To check this, both sides
//! periodically emit their view of the session's partitions: see [`is_reported_epoch`].

mod cache;
mod handler;
mod server;

pub use cache::FetchSessionCache;
pub use handler::FetchSessionHandler;
pub use server::FetchSession;

/// The id of a fetch session, unique within one broker.
pub type SessionId = i32;

/// The session id that means "no session", in requests and responses.
pub const NO_SESSION: SessionId = 0;
/// The session epoch of a full fetch that requests a new session.
pub const INITIAL_EPOCH: i32 = 0;

/// The epoch of the next incremental fetch.
pub fn next_epoch(epoch: i32) -> i32 {
    epoch.checked_add(1).unwrap_or(1)
}

/// Returns whether both sides emit the session's full partition list at this session epoch. They do so at
/// powers of two and at every 64th fetch, which is cheap and still detects a session that has gone out of
/// sync.
pub fn is_reported_epoch(epoch: i32) -> bool {
    epoch > 0 && (epoch.count_ones() == 1 || epoch % 64 == 0)
}

//! What a client reports about its own waits.

use broker::ids::NodeId;
use broker::time::Duration;
use broker::wire::ApiKey;

/// A request that got no response for a long time, or none at all.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct UnansweredRequest {
    /// The broker. The id is negative for an address of `bootstrap.servers`.
    pub node: NodeId,
    /// The type of the request; `None` for an attempt to connect.
    pub api_key: Option<ApiKey>,
    /// How long the client has waited, by its own clock.
    pub waited: Duration,
    /// The longest that it would have waited.
    pub timeout: Duration,
    /// Whether the client is librdkafka.
    pub is_librdkafka: bool,
}

impl UnansweredRequest {
    /// Returns the name of the config that `timeout` comes from.
    pub fn timeout_config(&self) -> &'static str {
        match self.api_key {
            None => "socket.connection.setup.timeout.ms",
            Some(ApiKey::JoinGroup) => "max.poll.interval.ms",
            Some(ApiKey::ApiVersions) if self.is_librdkafka => "api.version.request.timeout.ms",
            Some(_) if self.is_librdkafka => "socket.timeout.ms",
            Some(_) => "request.timeout.ms",
        }
    }
}

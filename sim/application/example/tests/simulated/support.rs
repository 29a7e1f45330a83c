//! Connects the shop to a simulation.

use kafkasim_application::{Application, Store};
use rdkafka::ClientConfig;
use shop::Database;

/// Returns the configs that all clients of an instance share.
pub fn config(app: &Application) -> ClientConfig {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", app.bootstrap_servers());
    config
}

/// The shop's database, in the store of a simulation.
pub struct StoreDatabase(pub Store);

impl Database for StoreDatabase {
    async fn put(&self, key: &str, value: &str) {
        self.0.put(key, value).await;
    }

    async fn delete(&self, key: &str) {
        self.0.remove(key).await;
    }

    async fn first(&self, prefix: &str) -> Option<(String, String)> {
        let (key, value) = self.0.scan(prefix).await.into_iter().next()?;
        Some((key, String::from_utf8_lossy(&value).into_owned()))
    }
}

//! Stream processing with the semantics of Kafka Streams 4.4.0, programmed in ksqlDB's SQL.
//!
//! A script is compiled to a topology of processors and state stores, which tasks execute. A separate
//! reference evaluator computes the expected results directly from the input, so that the output can be
//! checked. The crate does no I/O and reads no clock.
//!
//! ```text
//!  SQL ──sql──▶ Script ──topology──▶ Topology ──task──▶ records of repartition, changelog and sink topics
//!                  └─────reference─▶ the expected contents of the sink topics
//! ```
//!
//! | module | purpose |
//! |---|---|
//! | `value` | values, keys, records |
//! | `types`, `cast`, `time` | their types, and conversions between those |
//! | [`format`](mod@format) | their serialization |
//! | `expression` | scalar expressions |
//! | [`functions`] | the table of functions |
//! | `query` | the logical form of a script |
//! | `sql` | parses and checks SQL, and reports all errors |
//! | `topology` | compiles a script to processors, stores and topics |
//! | `store` | a state store with its cache |
//! | `task` | runs one partition of a sub-topology: aggregations, windows, joins |
//! | `driver` | runs a whole topology without a cluster |
//! | [`assignor`] | assigns tasks to instances |
//! | [`mod@reference`] | the checker's reference evaluator, which uses no processors and no stores |
//!
//! # Example
//!
//! Sum the amounts of each key, without a cluster.
//!
//! ```
//! use kafkasim_streams::{Driver, Topology, compile, format::RawRecord};
//!
//! let query = "CREATE STREAM orders (id STRING KEY, amount BIGINT);
//!              SELECT id, SUM(amount) FROM orders GROUP BY id;";
//! let topology = Topology::new("totals", compile(query, &[]).unwrap());
//! let mut driver = Driver::new(&topology);
//! let orders = topology.find("orders").unwrap();
//! let order = || RawRecord { key: Some("a".into()), value: Some(r#"{"amount":5}"#.into()), timestamp: 0 };
//! driver.pipe(orders, order());
//! let (_, total) = driver.pipe(orders, order()).pop().unwrap();
//! assert_eq!(total.value.fields().last().unwrap().int(), Some(10));
//! ```

pub mod assignor;
mod cast;
mod driver;
mod expression;
pub mod format;
pub mod functions;
mod query;
pub mod reference;
mod sql;
mod store;
mod task;
mod time;
mod topology;
mod types;
mod value;

pub use driver::Driver;
pub use query::{Relation, Script, table};
pub use sql::{SqlError, compile};
pub use store::Store;
pub use task::{CACHED_ROW_BYTES, GlobalStores, Task};
pub use topology::{SubTopology, Topic, TopicId, Topology};
pub use types::{Column, Type};
pub use value::{Key, Millis, Position, Record, Value};

//! Tests of the crate's public API.

mod cases;
mod expressions;
mod formats;
mod refinement;
mod sql;

use kafkasim_streams::Topology;

fn topology(sql: &str) -> Topology {
    Topology::new(
        "app",
        kafkasim_streams::compile(sql, &[]).unwrap_or_else(|errors| panic!("{sql}: {errors:#?}")),
    )
}

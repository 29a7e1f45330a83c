//! Each bug of the shop is found within 100 seeds, and the fixed version passes.

use std::ops::RangeInclusive;

use kafkasim_application::Test;
use shop::{Version, audit, billing, invoices, outbox};

use crate::support::{StoreDatabase, config};

fn billing(version: Version) -> Test {
    Test::new("scenarios/billing.toml")
        .application("billing", move |app| billing::run(config(&app), StoreDatabase(app.store()), version))
}

fn outbox(version: Version) -> Test {
    Test::new("scenarios/outbox.toml")
        .application("shop", |app| outbox::fill(StoreDatabase(app.store()), 150))
        .application("relay", move |app| outbox::relay(config(&app), StoreDatabase(app.store()), version))
        .application("audit", |app| audit::events(config(&app), 150))
}

fn invoices(version: Version) -> Test {
    Test::new("scenarios/invoices.toml")
        .application("invoices", move |app| invoices::run(config(&app), app.name(), version))
        .application("audit", |app| audit::invoices(config(&app), 100))
}

#[test]
fn buggy_billing_skips_an_order() {
    let failure = billing(Version::Buggy).seeds(1..=100).try_run().unwrap_err();
    assert_eq!(failure.checks, ["group-reads-all"]);
    let text = failure.to_string();
    let steps = [" commits orders/", "crash", " fetches orders/"].map(|step| text.find(step));
    assert!(steps[0].is_some() && steps.is_sorted(), "{text}");
}

#[test]
#[should_panic(expected = "is missing: the next event is")]
fn buggy_outbox_loses_an_event() {
    outbox(Version::Buggy).seeds(1..=100).run();
}

#[test]
#[should_panic(expected = "has a second invoice")]
fn buggy_invoices_repeats_an_invoice() {
    invoices(Version::Buggy).seeds(1..=100).run();
}

/// Returns the seeds for a fixed version: few, unless `SHOP_SEEDS` gives their number.
fn seeds() -> RangeInclusive<u64> {
    1..=std::env::var("SHOP_SEEDS").map_or(1, |count| count.parse().expect("SHOP_SEEDS is a number"))
}

#[test]
fn fixed_billing_charges_every_order() {
    billing(Version::Fixed).seeds(seeds()).run();
}

#[test]
fn fixed_outbox_publishes_every_event() {
    outbox(Version::Fixed).seeds(seeds()).run();
}

#[test]
fn fixed_invoices_writes_each_invoice_once() {
    invoices(Version::Fixed).seeds(seeds()).run();
}

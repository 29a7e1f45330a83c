//! Rules for the sources and the documentation.

mod architecture;
mod build;
mod links;
mod rules;
mod timers;

//! Sets the global allocator of a binary that has `use allocator as _;`.
//!
//! The compiler generates the entry points of the allocator in the crate that declares it. This crate is optimised,
//! while the command line and the tests are not. Unoptimised entry points would slow a simulation by about 4 %.

/// With libc's allocator, allocation takes half of the CPU time of a large cluster. mimalloc needs a quarter of that.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

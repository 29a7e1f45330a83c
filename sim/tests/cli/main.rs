//! The command line, as a user has it: the real binary, its exit codes, its files, what it prints.

mod certify;
mod exits;
mod explore;
mod guides;
mod installed;
mod jobs;
mod museum;
mod output;
mod page;
mod real;
mod serve;
mod streams;
mod suite;
mod support;
mod sweep;
mod tables;
mod triage;
mod witness;

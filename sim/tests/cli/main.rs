//! End-to-end tests of the `kafkasim` binary: its exit codes, output and files.

mod advice;
mod certify;
mod exits;
mod explore;
mod guides;
mod init;
mod installed;
mod jobs;
mod museum;
mod operations;
mod output;
mod page;
mod promises;
mod real;
mod serve;
mod spellings;
mod streams;
mod suite;
mod summary;
mod support;
mod sweep;
mod tables;
mod triage;
mod values;
mod version_1;
mod witness;

//! A model of one prefix in a backup store: a sequence of disasters, restores and mistakes → the
//! program's own planner, uploader and retention → a broken promise, or none.
//!
//! One backup process stands for all members of a cluster, and no request to the store fails. The
//! comparison of a WAL with the store and the check of the key are I/O in the program, so the model
//! imitates them. The tier `backup` tests those with etcd.
//!
//! | file | what is in it |
//! |---|---|
//! | `searches`, `sequences` | the tests: random sequences, and named ones |
//! | `step`, `world` | what can happen, and its effects |
//! | `judge` | the promises |
//! | `cluster`, `process`, `bucket` | etcd, the I/O of a backup process, and the store |
//! | `product` | every call into the program |
//!
//! `SEED=17 RUNS=1 cargo test --lib model::store::searches` repeats a random sequence. A failure
//! prints the steps that it needs, in the form of `sequences`.

mod bucket;
mod cluster;
mod judge;
mod process;
mod product;
mod searches;
mod sequences;
mod step;
mod world;

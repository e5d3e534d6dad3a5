//! A model for tests: a seed → a run of the program's own decisions against a small etcd and a
//! small API server, in which anything may fail between two steps → a broken promise, or none.
//!
//! The model runs admission, the controller's reconciliation and the agents' decisions as they are
//! in the program, for clusters of one, two, three or five members. It doesn't cover the content of
//! backups, the agent's I/O and its handshakes, mutating webhooks, or the count of upgrades across
//! Etcds. Other tests do.
//!
//! | files | what is in them |
//! |---|---|
//! | `searches`, `guards` | the tests: no run breaks a promise, and one does without each guard |
//! | `run`, `pairs`, `edits`, `choices` | runs with faults while a cluster forms, with two changes afterwards, and with random edits |
//! | `surroundings` | runs in which other people and tools change the objects around an Etcd |
//! | `advice`, `ways_out` | each way out is accepted, and ends its wait |
//! | `mistimed_changes` | runs with an upgrade or an old manifest at the wrong moment of a migration |
//! | `failing_writes` | runs in which the controller's writes to pods keep failing |
//! | `wrong_data` | runs in which members have different keys |
//! | `changes`, `obstacles`, `incidents`, `person` | what happens to a cluster, and what a user does |
//! | `admission`, `controller`, `writes`, `agent` | the product's decisions, and their effects |
//! | `truth`, `harm` | what each statement in a status claims, and what no edit may cost |
//! | `store` | a model of its own: which backup a restore uses, who uploads, and what expires |
//! | the others | etcd, Kubernetes and other programs, with the promises about them |
//!
//! `cargo test` tries a few cases of each search. These commands try more:
//!
//! | command | runs |
//! |---|---|
//! | `tests/run model` | all searches and guards |
//! | `tests/run --long model` | 20,000 runs with random faults and as many with random edits, every fault at every step, every two faults for one member, and every pair ten times |
//! | `SEED=17 RUNS=1 cargo test --lib by_chance_no_promise` | one run with random faults again |
//! | the same with `no_admitted_edits` or `no_edits_without_admission` | one run with random edits again |
//!
//! The long form takes hours, or a quarter of that with `CARGO_PROFILE_DEV_OPT_LEVEL=2`.

#![allow(clippy::print_stdout, reason = "a search says how much it has tried")]

mod admission;
mod advice;
mod agent;
mod changes;
mod choices;
mod controller;
mod druid;
mod edits;
mod endpoints;
mod etcd;
mod failing_writes;
mod fitting;
mod former_source;
mod guards;
mod harm;
mod incidents;
mod kubernetes;
mod last_to_leave;
mod lost_source;
mod mistimed_changes;
mod namespace;
mod obstacles;
mod pairs;
mod person;
mod pod;
mod repairs;
mod run;
mod searches;
mod security;
mod snapshots;
mod source;
mod source_owner;
mod store;
mod succession;
mod surroundings;
mod truth;
mod upkeep;
mod versions;
mod ways_out;
mod world;
mod writes;
mod wrong_data;

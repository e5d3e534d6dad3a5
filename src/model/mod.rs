//! A model for tests: a seed → a run of the program's own decisions against a small etcd and a
//! small API server, in which anything may fail between two steps → a broken promise, or none.
//!
//! | files | what is in them |
//! |---|---|
//! | `searches`, `guards` | the tests: no run breaks a promise, and one does without each guard |
//! | `run`, `pairs`, `edits`, `choices` | runs with faults while a cluster forms, with two changes afterwards, and with random edits |
//! | `surroundings` | runs in which other people and tools change the objects around an Etcd |
//! | `advice`, `ways_out` | each way out is accepted, and ends its wait |
//! | `mistaken_moves` | runs with an upgrade or an old manifest at the wrong moment of a move |
//! | `changes`, `obstacles`, `incidents`, `person` | what happens to a cluster, and what a user does |
//! | `admission`, `controller`, `writes`, `agent` | the product's decisions, and their effects |
//! | `truth`, `harm` | what each statement in a status claims, and what no edit may cost |
//! | the others | etcd, Kubernetes and other programs, with the promises about them |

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
mod fitting;
mod former_source;
mod guards;
mod harm;
mod incidents;
mod kubernetes;
mod last_to_leave;
mod lost_source;
mod mistaken_moves;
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
mod succession;
mod surroundings;
mod truth;
mod upkeep;
mod versions;
mod ways_out;
mod world;
mod writes;

//! Tests `etcd-warden audit` with logs that the server wrote.

mod collectors;
mod credentials;
mod follow;
mod leaks;
mod levels;
mod logs;
mod markers;
mod memory;
mod messages;
mod overrides;
mod pairs;
mod printed;
mod queries;
mod released;
mod replay;
mod selection;
mod sources;
mod terminal;
mod wrappings;

//! Tests the server over real sockets.
//!
//! `serve` starts the program. `start` runs a server in this process: only there can a test stop
//! the clock, replace the rules, or change a setting that has no flag.

mod audit;
mod bounds;
mod drain;
mod hostile;
mod log;
mod neighbours;
mod openssl;
mod overload;
mod probes;
mod start;
// Only Linux has a second loopback address.
#[cfg(target_os = "linux")]
mod strangers;
mod tls;
mod validators;

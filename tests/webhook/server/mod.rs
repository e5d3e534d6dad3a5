//! Tests the server over real sockets.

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
mod strangers;
mod tls;
mod validators;

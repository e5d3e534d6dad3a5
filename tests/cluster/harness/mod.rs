//! Real clusters for tests: beds, namespaces on them, the program as their webhook, and a way to
//! wait.

pub mod api;
mod audit;
mod bed;
mod bystander;
pub mod cases;
pub mod certificates;
pub mod chart;
pub mod clients;
mod container;
mod dice;
#[path = "../../support/druid.rs"]
pub mod druid;
mod etcd;
mod follow;
#[path = "../../support/history.rs"]
mod history;
pub mod installed;
mod kubectl;
mod load;
mod manual;
mod namespace;
pub mod registered;
mod source;
mod strict;
mod traces;
mod volume;
mod wait;
mod warden;
mod webhook;
mod writer;

pub(crate) use crate::support::long::is_long;
pub use audit::{Mark, Write};
pub use bed::{Bed, FOLDER, Options, part};
pub use bystander::Bystander;
pub use container::Container;
pub use dice::Dice;
pub use etcd::{
    ALLOW_INSECURE, Etcd, IMAGE_3_5, IMAGE_3_6, IMAGE_3_7, IMAGE_WITHOUT, Listed, joining, secure,
    spec,
};
pub use follow::Follow;
pub use installed::Installed;
pub use kubectl::Output;
pub use load::Load;
pub use manual::Shell;
pub use namespace::Namespace;
pub use source::Source;
pub use traces::Traces;
pub use volume::Volume;
pub use wait::eventually;
pub use warden::{Warden, fixture, mislabelled};
pub use webhook::Webhook;
pub use writer::Writer;

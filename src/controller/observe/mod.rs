//! What is so: the inputs of a decision, and what follows from them.
//!
//! | file | what is in it |
//! |---|---|
//! | `inputs`, `derived`, `observed` | all that a decision depends on; what follows from it, with the target; and that with the rendered objects |
//! | `pod`, `read_pod` | a member's pod with its agent's report, and how both are read |
//! | `node`, `claim`, `reconnect` | whether its node is lost, its PVC, and whether clients have found it |
//! | `related_etcd`, `connection`, `source_set` | other Etcds with members in the same cluster, what proves that, and the source's `StatefulSets` |
//! | `membership`, `join` | the cluster's voters, whether they are a quorum, and how far a join is |
//! | `broken`, `links` | which members can't work or answer, and which can't reach each other |
//! | `agreement` | whether the members have the same keys, and so which source members may leave |
//! | `absence`, `attendance` | who is unavailable or has an open request: in any Etcd, and in this one's cluster |
//! | `security`, `secrets` | how far TLS and authentication are, and whether their Secrets can be used |
//! | `resize` | whether a pod can get its CPU and memory while it runs |
//! | `object`, `namesake` | an object of any kind, and whether it was left by an earlier Etcd of this name |
//! | `condition` | the conditions of any object |
//! | `volumes` | which PVCs have another class or size than the spec wants |
//! | `copies` | where the lasting copies of the data are, and whether a step leaves enough of them |
//! | `setback`, `deadline` | which disruption keeps failing, and how long each kind of wait has lasted |
//! | `status_record` | the part of the status that is also stored in a ConfigMap |
//! | `trial`, `quota` | whether a pod could be created, and fits into the namespace |
//! | `replacement`, `succession` | what the stages of an operation mean for pods and volumes |

pub(super) mod absence;
pub(super) mod agreement;
pub(super) mod attendance;
mod broken;
mod claim;
pub(super) mod condition;
mod connection;
pub(super) mod copies;
pub(super) mod deadline;
mod derived;
mod inputs;
mod join;
pub(super) mod links;
pub(super) mod membership;
pub(super) mod namesake;
pub(super) mod node;
mod object;
mod observed;
mod pod;
pub(super) mod quota;
mod read_pod;
mod reconnect;
mod related_etcd;
pub(super) mod replacement;
pub(super) mod resize;
pub(super) mod secrets;
pub(super) mod security;
pub(super) mod setback;
pub(super) mod source_set;
pub(super) mod status_record;
pub(super) mod succession;
pub(super) mod trial;
mod volumes;

pub(super) use claim::Claim;
pub(super) use derived::Derived;
pub use inputs::SEE_STATUS;
pub(super) use inputs::{Inputs, Inventory};
pub(super) use join::Join;
pub use join::clusters;
pub use object::LiveObject;
pub(super) use observed::Observed;
pub(crate) use pod::Pod;
pub(super) use pod::REVISION;
pub use pod::{HeldPermit, ReportState};
pub(super) use related_etcd::{RelatedEtcd, connected};

/// The alarm about a database that has reached its quota.
pub(super) const NOSPACE: &str = "NOSPACE";
/// The alarm about members that have different data.
pub(super) const CORRUPT: &str = "CORRUPT";

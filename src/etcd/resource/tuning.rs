//! The parts of the resource that fit a cluster to its load: health checks, autoscaling, and the
//! related parts of the status.
//!
//! A field is declared as `"jsonName" => rust_name: ParsedType as OwnedType = default`. `?` makes
//! it an `Option`, and `#[effect(…)]` says what a change can cause. [`super`] explains the rest.

use crate::etcd::json::fields::{owned, resource};
use crate::etcd::json::scalar::{Int32, IntOrText};
use crate::etcd::json::schema::Time;

resource! {
    impl 'a;
    /// `spec.healthCheck`.
    pub struct HealthCheck, OwnedHealthCheck = "an object" {
        /// Time between two checks: 1 to 60.
        #[effect(Restart)]
        "periodSeconds" => period_seconds: Int32 as u32 = 5,
        /// Time limit of a check: 1 to 60.
        #[effect(Restart)]
        "timeoutSeconds" => timeout_seconds: Int32 as u32 = 5,
        /// Number of failed checks in a row after which a member isn't ready: 1 to 10.
        #[effect(Restart)]
        "failureThreshold" => failure_threshold: Int32 as u32 = 2,
        /// Also checks that a write is committed. That changes no key.
        #[effect(Restart)]
        "writeCheck" => write_check: bool,
    }
}

resource! {
    impl 'a;
    /// `spec.autoscaling`.
    pub struct Autoscaling<'a>, OwnedAutoscaling = "an object" {
        /// Raises the quota before the database is full, and grows the volumes for it.
        #[effect(VolumesDeleted)]
        "storage" => storage: StorageBounds<'a>? as OwnedStorageBounds,
        /// Lets the requests of etcd's container follow what it uses.
        #[effect(Autoscaling)]
        "compute" => compute: ComputeBounds<'a>? as OwnedComputeBounds,
    }
}

resource! {
    impl 'a;
    /// `spec.autoscaling.storage`.
    pub struct StorageBounds<'a>, OwnedStorageBounds = "an object" {
        /// Highest quota, such as 8Gi. Volumes grow to three times the quota.
        #[effect(Autoscaling)]
        "maxQuota" => max_quota: IntOrText<'a>?,
    }
}

resource! {
    impl 'a;
    /// `spec.autoscaling.compute`.
    pub struct ComputeBounds<'a>, OwnedComputeBounds = "an object" {
        /// Lowest requests. Default: those in spec.etcd.resources.
        #[effect(SameAsParent)]
        "minAllowed" => min_allowed: Compute<'a> as OwnedCompute,
        /// Highest requests. Only what is named here is scaled.
        #[effect(SameAsParent)]
        "maxAllowed" => max_allowed: Compute<'a> as OwnedCompute,
    }
}

resource! {
    impl 'a;
    /// Amounts of CPU and memory.
    pub struct Compute<'a>, OwnedCompute = "an object" {
        /// CPU, such as 500m.
        #[effect(SameAsParent)]
        "cpu" => cpu: IntOrText<'a>?,
        /// Memory, such as 2Gi.
        #[effect(SameAsParent)]
        "memory" => memory: IntOrText<'a>?,
    }
}

owned! {
    /// `status.autoscaling`.
    pub struct Autoscaled {
        /// The quota in force, if it is higher than the spec's.
        #[audit(ANY)]
        "quota" => quota: String?,
        /// The size of the volumes in force, if it is larger than the spec's.
        #[audit(ANY)]
        "storageCapacity" => storage_capacity: String?,
        /// Why the quota or the size of the volumes was last raised.
        "storageReason" => storage_reason: String?,
        /// The request for CPU in force.
        #[audit(ANY)]
        "cpu" => cpu: String?,
        /// The request for memory in force.
        #[audit(ANY)]
        "memory" => memory: String?,
        /// Why these were last changed.
        "computeReason" => compute_reason: String?,
        /// When CPU or memory was changed, the last four times.
        "computeChanges" => compute_changes: [Time],
        /// When one of them was last lowered.
        "loweredAt" => lowered_at: Time?,
        /// When a member last used so much CPU that half the request would be too little, to the
        /// hour.
        "cpuBusyAt" => cpu_busy_at: Time?,
        /// The same for memory.
        "memoryBusyAt" => memory_busy_at: Time?,
    }
}

owned! {
    /// `status.upgrade`.
    pub struct Upgrade {
        /// Waiting, Running, or Stalled if a member hasn't returned.
        #[audit(ENUM)]
        "state" => state: String,
        /// What it waits for.
        "message" => message: String,
        /// Generation of the spec when it began to wait. A change of the spec doesn't wait.
        "generation" => generation: i64,
        /// Identifies the pod template that it waits with.
        "revision" => revision: String?,
    }
}

owned! {
    /// One of `status.recommendations`.
    pub struct Recommendation {
        /// What it is about, in one word.
        #[audit(IDENTIFIER)]
        "type" => kind: String,
        /// What to do.
        "action" => action: String,
        /// What shows the need.
        "evidence" => evidence: String,
        /// The command that does it.
        "command" => command: String,
    }
}

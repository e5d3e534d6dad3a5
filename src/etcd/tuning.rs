//! The parts of the resource that fit a cluster to its load: health checks, autoscaling, the maintenance window, and what the
//! status says about them.

use jiff::{SignedDuration, Timestamp};

use super::checks::{Duration, Schedule};
use super::fields::{owned, resource};
use super::scalar::{Int32, Int64, IntOrText, Text};
use super::schema::{Count, Time};

resource! {
    impl 'a;
    /// `spec.healthCheck`.
    pub struct HealthCheck, OwnedHealthCheck = "an object" {
        /// Time between two checks: 1 to 60.
        "periodSeconds" => period_seconds: Int32 as Count = 5,
        /// Time limit of a check: 1 to 60.
        "timeoutSeconds" => timeout_seconds: Int32 as Count = 5,
        /// Number of failed checks in a row after which a member isn't ready: 1 to 10.
        "failureThreshold" => failure_threshold: Int32 as Count = 2,
        /// Also checks that a write is committed. That changes no key.
        "writeCheck" => write_check: bool,
    }
    unread {}
}

resource! {
    impl 'a;
    /// `spec.autoscaling`.
    pub struct Autoscaling<'a>, OwnedAutoscaling = "an object" {
        /// Raises the quota before the database is full, and grows the volumes for it.
        "storage" => storage: StorageBounds<'a>?,
        /// Lets the requests of etcd's container follow what it uses.
        "compute" => compute: ComputeBounds<'a>?,
    }
    unread {}
}

resource! {
    impl 'a;
    /// `spec.autoscaling.storage`.
    pub struct StorageBounds<'a>, OwnedStorageBounds = "an object" {
        /// Highest quota, such as 8Gi. Volumes grow to twice the quota, and up to 1Gi more.
        "maxQuota" => max_quota: IntOrText<'a>?,
    }
    unread {}
}

resource! {
    impl 'a;
    /// `spec.autoscaling.compute`.
    pub struct ComputeBounds<'a>, OwnedComputeBounds = "an object" {
        /// Lowest requests. Default: those in spec.etcd.resources.
        "minAllowed" => min_allowed: Compute<'a>,
        /// Highest requests. Only what is named here is scaled.
        "maxAllowed" => max_allowed: Compute<'a>,
    }
    unread {}
}

resource! {
    impl 'a;
    /// Amounts of CPU and memory.
    pub struct Compute<'a>, OwnedCompute = "an object" {
        /// CPU, such as 500m.
        "cpu" => cpu: IntOrText<'a>?,
        /// Memory, such as 2Gi.
        "memory" => memory: IntOrText<'a>?,
    }
    unread {}
}

resource! {
    impl 'a;
    /// `spec.maintenanceWindow`.
    pub struct MaintenanceWindow<'a>, OwnedMaintenanceWindow = "an object" {
        /// When it opens, in UTC: a cron expression with five fields, such as "0 2 * * 6".
        "schedule" => schedule: Text<'a>,
        /// How long it stays open: 30m or more.
        "duration" => duration: Text<'a> = "4h",
    }
    unread {}
}

impl OwnedMaintenanceWindow {
    /// Whether it is open. One that can't be read holds nothing back.
    pub(crate) fn is_open(&self, now: Timestamp) -> bool {
        let opens = || {
            let seconds = i64::try_from(Duration::limit(&self.duration)?).ok()?;
            Schedule::read(&self.schedule)?.next(now.checked_sub(SignedDuration::from_secs(seconds)).ok()?)
        };
        opens().is_none_or(|opens| opens <= now)
    }
}

owned! {
    /// `status.autoscaling`.
    pub struct Autoscaled {
        /// The quota in force, if it is higher than the spec's.
        "quota" => quota: Text<'a>?,
        /// The size of the volumes in force, if it is larger than the spec's.
        "storageCapacity" => storage_capacity: Text<'a>?,
        /// Why these were last changed.
        "storageReason" => storage_reason: Text<'a>?,
        /// The request for CPU in force.
        "cpu" => cpu: Text<'a>?,
        /// The request for memory in force.
        "memory" => memory: Text<'a>?,
        /// Why these were last changed.
        "computeReason" => compute_reason: Text<'a>?,
        /// When they were changed, the last four times.
        "computeChanges" => compute_changes: [Time],
        /// When one of them was last lowered.
        "loweredAt" => lowered_at: Time?,
        /// When a member last used so much CPU that half the request would be too little, to the hour.
        "cpuBusyAt" => cpu_busy_at: Time?,
        /// The same for memory.
        "memoryBusyAt" => memory_busy_at: Time?,
    }
}

owned! {
    /// `status.upgrade`.
    pub struct Upgrade {
        /// Waiting, Running, or Stalled if a member hasn't returned.
        "state" => state: Text<'a>,
        /// What it waits for.
        "message" => message: Text<'a>,
        /// Generation of the spec when it began to wait. A change of the spec doesn't wait.
        "generation" => generation: Int64,
        /// Revision of the StatefulSet that it waits with.
        "revision" => revision: Text<'a>?,
    }
}

owned! {
    /// One of `status.recommendations`.
    pub struct Recommendation {
        /// What it is about, in one word.
        "type" => kind: Text<'a>,
        /// What to do.
        "action" => action: Text<'a>,
        /// What shows the need.
        "evidence" => evidence: Text<'a>,
        /// The command that does it.
        "command" => command: Text<'a>,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn window_is_open_from_its_time_for_its_duration() {
        let saturday =
            OwnedMaintenanceWindow { schedule: "0 22 * * 6".to_owned(), duration: "4h".to_owned() };
        let is_open = |time: &str| saturday.is_open(format!("2026-12-{time}Z").parse().unwrap());
        assert_eq!(
            ["26T21:59:59", "26T22:00:00", "27T01:59:59", "27T02:00:00"].map(is_open),
            [false, true, true, false]
        );
    }
}

//! Reaps orphaned processes. Orphans become children of a container's first process, which must
//! collect their exit status.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use rustix::process::{Pid, WaitOptions, waitpid};
use tokio::time::interval;

/// Time between two checks. A zombie that is still there at the second check is an orphan: the
/// agent collects etcd's own exit status at once.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Reaps orphaned processes as long as the agent runs. There are none unless the agent is the first
/// process.
pub(crate) async fn run() {
    let mut ticks = interval(POLL_INTERVAL);
    let mut seen = BTreeSet::new();
    loop {
        ticks.tick().await;
        if std::process::id() == 1 {
            seen = reap(&seen);
        }
    }
}

/// Reaps the zombies that were already there at the last check. Returns the present zombies.
fn reap(before: &BTreeSet<i32>) -> BTreeSet<i32> {
    let now = zombies(std::process::id());
    for id in now.intersection(before) {
        if let Some(pid) = Pid::from_raw(*id) {
            // The zombie may already be gone.
            let _ = waitpid(Some(pid), WaitOptions::NOHANG);
        }
    }
    now
}

/// Returns the children of a process that have exited, and whose exit status was not collected.
fn zombies(parent: u32) -> BTreeSet<i32> {
    let Ok(processes) = fs::read_dir("/proc") else { return BTreeSet::new() };
    let ids = processes.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<i32>().ok());
    ids.filter(|id| is_zombie_of(*id, parent)).collect()
}

fn is_zombie_of(id: i32, parent: u32) -> bool {
    let Ok(text) = fs::read_to_string(format!("/proc/{id}/stat")) else { return false };
    // The process's name in brackets may contain anything.
    let mut fields = text.rsplit(')').next().unwrap_or_default().split_whitespace();
    fields.next() == Some("Z")
        && fields.next().and_then(|parent| parent.parse().ok()) == Some(parent)
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};
    use std::time::Instant;

    use super::*;

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
    #[allow(clippy::zombie_processes, reason = "a zombie is what is wanted")]
    fn zombie_is_reaped_at_the_second_check() {
        let child = Command::new("true").stdin(Stdio::null()).spawn().unwrap();
        let id = i32::try_from(child.id()).unwrap();
        let deadline = Instant::now() + Duration::from_secs(90);
        while !is_zombie_of(id, std::process::id()) {
            assert!(Instant::now() < deadline, "it never ended");
            std::thread::yield_now();
        }

        assert!(!reap(&BTreeSet::new()).is_empty());
        assert!(is_zombie_of(id, std::process::id()));
        reap(&BTreeSet::from([id]));
        assert!(!is_zombie_of(id, std::process::id()));
    }
}

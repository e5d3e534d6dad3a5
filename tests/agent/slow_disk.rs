//! Limits the reads of a process, and takes its files out of the page cache.

use std::fs;
use std::path::{Path, PathBuf};

use rustix::fs::{major, minor, stat};

const ROOT: &str = "/sys/fs/cgroup";

/// The control groups of one process. In version 2, both are the same.
pub struct SlowDisk {
    io: PathBuf,
    memory: PathBuf,
}

impl SlowDisk {
    pub fn new(name: &str) -> Self {
        let own = fs::read_to_string("/proc/self/cgroup").unwrap();
        let create = |controller: &str| {
            let parent = own.lines().find_map(|line| line.split_once(&format!(":{controller}:")));
            let parent = parent.map_or_default(|(_, path)| format!("{controller}{path}"));
            let group = Path::new(ROOT)
                .join(parent)
                .join(format!("etcd-warden-{}-{name}", std::process::id()));
            fs::create_dir_all(&group).unwrap();
            group
        };
        Self { io: create("blkio"), memory: create("memory") }
    }

    /// Only what the process writes or reads from now on can be evicted.
    pub fn add(&self, process: u32) {
        for group in [&self.io, &self.memory] {
            fs::write(group.join("cgroup.procs"), process.to_string()).unwrap();
        }
    }

    /// Empties the cache, and limits the disk that holds this path.
    pub fn chill(&self, path: &Path, reads_per_second: u32) {
        let device = stat(path).unwrap().st_dev;
        let block = PathBuf::from(format!("/sys/dev/block/{}:{}", major(device), minor(device)));
        let disk = block.join(if block.join("partition").exists() { "../dev" } else { "dev" });
        let disk = fs::read_to_string(disk).expect("TMPDIR is on a disk");
        let disk = disk.trim_end();

        if self.io == self.memory {
            fs::write(self.io.join("io.max"), format!("{disk} riops={reads_per_second}")).unwrap();
            // This fails once nothing is left to reclaim.
            let _ = fs::write(self.memory.join("memory.reclaim"), "100G");
        } else {
            fs::write(
                self.io.join("blkio.throttle.read_iops_device"),
                format!("{disk} {reads_per_second}"),
            )
            .unwrap();
            fs::write(self.memory.join("memory.swappiness"), "0").unwrap();
            fs::write(self.memory.join("memory.force_empty"), "0").unwrap();
        }
    }
}

impl Drop for SlowDisk {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.io);
        let _ = fs::remove_dir(&self.memory);
    }
}

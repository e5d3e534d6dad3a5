//! A separate disk for a member, small enough to be filled. It is mounted in a mount namespace that
//! ends with this process.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use super::network::Node;
use super::shop::Shop;

/// The size of a disk. etcd reserves two files of 64 MB for its log.
const MEGABYTES: usize = 192;
/// The file that takes the remaining space.
const FILLER: &str = "filler";

pub struct Disk {
    /// The process that keeps the mount namespace.
    holder: Child,
    /// The disk's path in that namespace.
    path: PathBuf,
}

impl Disk {
    fn mount(path: &Path) -> Self {
        fs::create_dir_all(path).unwrap();
        let script =
            "mount -t tmpfs -o size=\"$2\"m none \"$1\" && echo mounted && exec sleep infinity";
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL", "--", "unshare", "--mount", "sh", "-c", script, "sh"]);
        command.arg(path).arg(MEGABYTES.to_string());

        let mut holder = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(holder.stdout.take().unwrap()).read_line(&mut line).unwrap();
        assert_eq!(line, "mounted\n");
        Self { holder, path: path.to_owned() }
    }

    /// Returns the begin of a command whose process sees the disk.
    pub fn enter(&self) -> [String; 3] {
        [
            "nsenter".to_owned(),
            format!("--mount=/proc/{}/ns/mnt", self.holder.id()),
            "--".to_owned(),
        ]
    }

    /// Returns the path of the same files outside the namespace.
    pub fn seen(&self) -> PathBuf {
        let root = PathBuf::from(format!("/proc/{}/root", self.holder.id()));
        root.join(self.path.strip_prefix("/").unwrap())
    }

    /// Fills the disk to the last byte.
    pub fn fill(&self) {
        let mut file = File::create(self.seen().join(FILLER)).unwrap();
        for size in [1 << 20, 1 << 12] {
            let writes = (0..=MEGABYTES << 20).step_by(size);
            let fills = writes.into_iter().any(|_| file.write_all(&vec![1; size]).is_err());
            assert!(fills, "{} isn't on the separate disk", self.path.display());
        }
    }

    /// Frees the filled space.
    pub fn free(&self) {
        fs::remove_file(self.seen().join(FILLER)).unwrap();
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ = self.holder.kill();
        let _ = self.holder.wait();
    }
}

impl Shop {
    /// Gives a node a separate disk. Must be called before the node starts.
    pub fn give_disk(&mut self, node: Node) {
        let disk = Disk::mount(&self.data_path(node));
        self.disks.insert(node, disk);
    }
}

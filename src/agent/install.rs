//! Installs the agent in a volume of the member's pod, since etcd's image doesn't contain the
//! agent.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::{fs, io};

/// Copies this program to `path`. A reader of `path` sees either the old file or the complete new
/// one.
pub(crate) fn copy_to(path: &Path) -> io::Result<()> {
    let new = path.with_extension("new");
    fs::copy("/proc/self/exe", &new)?;
    fs::set_permissions(&new, fs::Permissions::from_mode(0o555))?;
    fs::File::open(&new)?.sync_all()?;
    fs::rename(&new, path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
    fn copied_program_is_complete_and_executable() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("etcd-warden");
        for _ in 0..2 {
            copy_to(&path).unwrap();
        }

        let copied = fs::metadata(&path).unwrap();
        assert_eq!(copied.len(), fs::metadata("/proc/self/exe").unwrap().len());
        assert_eq!(copied.permissions().mode() & 0o777, 0o555);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }
}

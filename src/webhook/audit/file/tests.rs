//! Tests the log file, also with a fault at each step of its rotation.

use std::os::unix::fs::PermissionsExt;
use std::sync::{Arc, Mutex};

use super::*;

const ROTATION: Rotation = Rotation { max_bytes: 10, max_files: 2 };

fn open(path: &Path, rotation: Rotation) -> Result<Box<dyn Medium>, OpenError> {
    Target::File(path.to_owned(), rotation).open(Counters::new())
}

pub(crate) fn in_directory() -> (tempfile::TempDir, PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("audit.log");
    (directory, path)
}

fn append(log: &mut Box<dyn Medium>, line: &str) -> bool {
    let rotated = log.prepare(line.len()).unwrap();
    assert_eq!(log.write(line.as_bytes()).unwrap(), line.len());
    rotated
}

fn text(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_default()
}

#[test]
fn open_removes_torn_last_line() {
    let (_directory, path) = in_directory();
    let filler = "x".repeat(usize::try_from(TAIL_BYTES).unwrap());
    for (found, kept) in [
        ("a\n{\"to", "a\n"),
        ("{\"torn\":1", ""),
        ("", ""),
        ("a\n", "a\n"),
        (&format!("a\n{{\"{filler}"), "a\n"),
        // A script has saved the log.
        ("a\n{\"whole\":1}", "a\n{\"whole\":1}\n"),
        ("[{},{}]", "[{},{}]\n"),
        ("[\n{}\n]", "[\n{}\n]\n"),
    ] {
        fs::write(&path, found).unwrap();
        let mut log = open(&path, Rotation { max_bytes: 100, ..ROTATION }).unwrap();
        assert_eq!(text(&path), kept, "{found:.20}");
        append(&mut log, "b\n");
        assert_eq!(text(&path), format!("{kept}b\n"));
    }
}

#[test]
fn log_in_another_encoding_stays_untouched() {
    for found in [&b"\xff\xfe{\0}\0"[..], b"\xfe\xff\0{\0}", b"{\0}\0\n\0", b"\x1f\x8b\x08\x08"] {
        let (_directory, path) = in_directory();
        fs::write(&path, found).unwrap();
        assert!(matches!(open(&path, ROTATION), Err(OpenError::Encoding { .. })), "{found:?}");
        assert_eq!(fs::read(&path).unwrap(), found);
    }
}

#[test]
fn open_log_takes_records_only_while_it_is_utf8() {
    let (_directory, path) = in_directory();
    let mut log = open(&path, Rotation { max_bytes: 100, ..ROTATION }).unwrap();
    fs::write(&path, b"\xff\xfe{\0}\0").unwrap();
    assert!(log.prepare(2).unwrap_err().to_string().contains("isn't UTF-8"));

    fs::write(&path, "\u{feff}ä\n").unwrap();
    append(&mut log, "b\n");
    assert_eq!(text(&path), "\u{feff}ä\nb\n");
}

#[test]
fn full_file_is_rotated_and_oldest_deleted() {
    let (_directory, path) = in_directory();
    let mut log = open(&path, ROTATION).unwrap();
    let rotated: Vec<bool> = ["1aaaaaa\n", "2\n", "3aaaaaa\n", "4aaaaaa\n", "5aaaaaa\n"]
        .map(|line| append(&mut log, line))
        .into();
    assert_eq!(rotated, [false, false, true, true, true]);

    let old = |number| text(&rotation::numbered(&path, number));
    assert_eq!([text(&path), old(1), old(2), old(3)], ["5aaaaaa\n", "4aaaaaa\n", "3aaaaaa\n", ""]);
}

#[test]
fn link_stays_and_its_target_is_rotated() {
    let (_run, link) = in_directory();
    let (_volume, target) = in_directory();
    std::os::unix::fs::symlink(&target, &link).unwrap();
    let mut log = open(&link, ROTATION).unwrap();
    append(&mut log, "1aaaaaa\n");
    append(&mut log, "2aaaaaa\n");

    assert!(link.is_symlink() && !rotation::numbered(&link, 1).exists());
    assert_eq!([text(&link), text(&rotation::numbered(&target, 1))], ["2aaaaaa\n", "1aaaaaa\n"]);
}

#[test]
fn files_above_the_limit_stay_untouched() {
    let (_directory, path) = in_directory();
    let others = [3, 4, 7, 20_270_108].map(|number| rotation::numbered(&path, number));
    for other in &others {
        fs::write(other, "archived\n").unwrap();
    }

    let mut log = open(&path, ROTATION).unwrap();
    for _ in 0..6 {
        append(&mut log, "1aaaaaa\n");
    }

    assert_eq!(others.map(|other| text(&other)), ["archived\n"; 4]);
    assert!(!rotation::expired(&path).exists());
}

#[test]
fn log_of_another_server_is_skipped() {
    let (_directory, path) = in_directory();
    let mut other = open(&rotation::numbered(&path, 1), ROTATION).unwrap();
    append(&mut other, "other\n");

    let mut log = open(&path, ROTATION).unwrap();
    for line in ["1aaaaaa\n", "2aaaaaa\n", "3aaaaaa\n"] {
        append(&mut log, line);
    }

    let texts = [0, 1, 2].map(|number| text(&rotation::numbered(&path, number)));
    assert_eq!(texts, ["3aaaaaa\n", "other\n", "2aaaaaa\n"]);
}

#[test]
fn rotation_without_old_files_starts_empty() {
    let (_directory, path) = in_directory();
    let mut log = open(&path, Rotation { max_bytes: 3, max_files: 0 }).unwrap();
    append(&mut log, "one\n");
    append(&mut log, "two\n");
    assert_eq!((text(&path).as_str(), rotation::numbered(&path, 1).exists()), ("two\n", false));
}

/// Lets one step of a rotation fail, each time that it is tried.
#[derive(Clone, Default)]
struct Faulty(Arc<Mutex<Option<String>>>);

impl Faulty {
    fn fail(&self, step: Option<&str>) {
        *self.0.lock().unwrap() = step.map(str::to_owned);
    }

    fn fails(&self, verb: &str, path: &Path) -> bool {
        *self.0.lock().unwrap() == Some(format!("{verb} {}", path.file_name().unwrap().display()))
    }

    fn check(&self, verb: &str, path: &Path) -> io::Result<()> {
        if self.fails(verb, path) { Err(io::ErrorKind::PermissionDenied.into()) } else { Ok(()) }
    }
}

impl RotationSteps for Faulty {
    fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        self.check("rename", from).and_then(|()| Disk.rename(from, to))
    }

    fn open(&mut self, path: &Path) -> io::Result<File> {
        self.check("create", path).and_then(|()| Disk.open(path))
    }

    fn delete(&mut self, path: &Path) -> io::Result<()> {
        self.check("delete", path).and_then(|()| Disk.delete(path))
    }
}

/// A log with room for four lines in each of four files.
struct Full {
    log: Box<dyn Medium>,
    faults: Faulty,
    counters: Counters,
    path: PathBuf,
    written: usize,
    directory: tempfile::TempDir,
}

const STEPS: [&str; 6] = [
    "rename audit.log.3",
    "rename audit.log.2",
    "rename audit.log.1",
    "rename audit.log",
    "create audit.log",
    "delete audit.log.deleting",
];

impl Full {
    const ROTATION: Rotation = Rotation { max_bytes: 16, max_files: 3 };

    fn new() -> Self {
        let (directory, path) = in_directory();
        let faults = Faulty::default();
        let counters = Counters::new();
        let log = super::open(&path, Self::ROTATION, faults.clone(), counters.clone()).unwrap();
        let mut full = Self { log, faults, counters, path, written: 0, directory };
        full.append(16);
        full
    }

    fn append(&mut self, lines: usize) {
        for _ in 0..lines {
            append(&mut self.log, &format!("{:03}\n", self.written));
            self.written += 1;
        }
    }

    fn restart(mut self) -> Self {
        self.log = open(Path::new("/dev/null"), Self::ROTATION).unwrap();
        let counters = self.counters.clone();
        self.log = super::open(&self.path, Self::ROTATION, self.faults.clone(), counters).unwrap();
        self
    }

    /// Returns the numbers of the stored lines, from the oldest file to the newest.
    fn stored(&self) -> Vec<usize> {
        let files = (0..9).rev().map(|number| text(&rotation::numbered(&self.path, number)));
        let all: String =
            std::iter::once(text(&rotation::expired(&self.path))).chain(files).collect();
        all.lines().map(|line| line.parse().unwrap()).collect()
    }
}

#[test]
fn repeated_fault_at_any_step_loses_no_line() {
    for step in STEPS {
        let mut full = Full::new();
        full.faults.fail(Some(step));
        full.append(10);
        assert_eq!(full.stored(), (0..26).collect::<Vec<_>>(), "{step}");

        let cause = full.counters.rotation_failure().unwrap();
        let (verb, name) = step.split_once(' ').unwrap();
        let file = full.directory.path().join(name);
        assert!(cause.contains(&format!("can't {verb} {}", file.display())), "{cause}");

        full.faults.fail(None);
        full.append(1);
        assert_eq!(full.stored(), (4..27).collect::<Vec<_>>(), "{step}: the oldest file goes");
        assert_eq!(full.counters.rotation_failure(), None);
        assert!(!rotation::expired(&full.path).exists(), "{step}");
    }
}

#[test]
fn restarts_during_a_failed_rename_lose_no_line() {
    for step in STEPS.into_iter().filter(|step| step.starts_with("rename")) {
        let mut full = Full::new();
        full.faults.fail(Some(step));
        for _ in 0..10 {
            full.append(1);
            full = full.restart();
        }
        assert_eq!(full.stored(), (0..26).collect::<Vec<_>>(), "{step}");
    }
}

#[test]
fn unrotated_file_grows_to_the_size_of_all_files() {
    let mut full = Full::new();
    full.faults.fail(Some("rename audit.log"));
    full.append(12);

    let error = full.log.prepare(4).unwrap_err().to_string();
    assert!(error.starts_with("the file has 64 B, and can't be rotated: can't rename"), "{error}");
    assert_eq!(full.stored(), (0..28).collect::<Vec<_>>());
}

#[test]
fn directory_in_the_way_is_named_and_stays() {
    let mut full = Full::new();
    fs::create_dir(rotation::expired(&full.path)).unwrap();
    full.append(10);

    assert_eq!(full.stored(), (0..26).collect::<Vec<_>>());
    assert!(full.counters.rotation_failure().unwrap().ends_with(".deleting is a directory"));
}

#[test]
fn moved_or_deleted_file_is_reopened() {
    let (directory, path) = in_directory();
    let mut log = open(&path, Rotation { max_bytes: 100, max_files: 2 }).unwrap();
    append(&mut log, "one\n");
    fs::rename(&path, directory.path().join("moved")).unwrap();
    append(&mut log, "two\n");
    fs::remove_file(&path).unwrap();
    append(&mut log, "three\n");
    assert_eq!([text(&directory.path().join("moved")), text(&path)], ["one\n", "three\n"]);
}

#[test]
fn non_blocking_pipe_gets_a_long_line_whole() {
    let (reader, writer) = io::pipe().unwrap();
    rustix::io::ioctl_fionbio(&writer, true).unwrap();
    let reading = std::thread::spawn(move || io::read_to_string(reader).unwrap());

    let line = "x".repeat(1 << 20);
    let mut pipe = AppendOnly::new(File::from(std::os::fd::OwnedFd::from(writer)));
    assert_eq!(pipe.write(line.as_bytes()).unwrap(), line.len());
    drop(pipe);
    assert_eq!(reading.join().unwrap().len(), line.len());
}

#[test]
fn open_of_locked_file_fails() {
    let (_directory, path) = in_directory();
    let _first = open(&path, ROTATION).unwrap();
    let error = open(&path, ROTATION).map(|_| ()).unwrap_err();
    assert!(matches!(&error, OpenError::InUse { .. }), "{error}");
    assert!(error.to_string().contains(path.to_str().unwrap()));
}

#[test]
fn link_to_a_locked_file_is_locked_too() {
    let (directory, path) = in_directory();
    let link = directory.path().join("link.log");
    std::os::unix::fs::symlink(&path, &link).unwrap();
    let _first = open(&link, ROTATION).unwrap();
    assert!(matches!(open(&path, ROTATION), Err(OpenError::InUse { .. })));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn lock_outlasts_the_deletion_of_its_files() {
    let (directory, path) = in_directory();
    let _first = open(&path, ROTATION).unwrap();
    fs::remove_file(&path).unwrap();
    fs::remove_file(lock_path(&path)).unwrap();
    assert!(matches!(open(&path, ROTATION), Err(OpenError::InUse { .. })));
    assert!(open(&directory.path().join("other.log"), ROTATION).is_ok());
}

#[test]
fn log_file_is_readable_by_group_only() {
    let (_directory, path) = in_directory();
    let _log = open(&path, ROTATION).unwrap();
    let mode = fs::metadata(&path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode & !0o640, 0, "{mode:o}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn device_is_never_rotated() {
    let mut log = open(Path::new("/dev/null"), ROTATION).unwrap();
    assert!(!append(&mut log, "longer than the rotation allows\n"));
    let mut full = open(Path::new("/dev/full"), ROTATION).unwrap();
    assert_eq!(full.write(b"x").unwrap_err().kind(), io::ErrorKind::StorageFull);
}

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
    let rotated = log.prepare(line.len()).unwrap() == Preparation::Rotated;
    assert_eq!(log.write(line.as_bytes()).unwrap(), line.len());
    rotated
}

/// Returns a line that begins like a record. Labels of one length give lines of one length.
fn record(label: &str) -> String {
    format!("{{\"time\":\"\",\"stage\":\"mutate\",\"decision\":\"found\",\"uid\":\"{label}\"}}\n")
}

fn append_records(log: &mut Box<dyn Medium>, labels: &[&str]) {
    for label in labels {
        append(log, &record(label));
    }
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
    let max_bytes = 2 * record("1").len() as u64;
    let mut log = open(&path, Rotation { max_bytes, ..ROTATION }).unwrap();
    let rotated = ["1", "2", "33", "44", "55"].map(|label| append(&mut log, &record(label)));
    assert_eq!(rotated, [false, false, true, true, true]);

    let texts = [0, 1, 2, 3].map(|number| text(&rotation::numbered(&path, number)));
    assert_eq!(texts, [record("55"), record("44"), record("33"), String::new()]);
}

#[test]
fn foreign_file_keeps_its_number_and_its_content() {
    let other_tool = r#"{"time":"2026-11-29T16:00:00Z","stage":"build","decision":"go"}"#;
    for foreign in ["notes\n", "", "\u{1f}\u{8b}", other_tool] {
        for number in 1..=3 {
            let (_directory, path) = in_directory();
            fs::write(rotation::numbered(&path, number), foreign).unwrap();
            let mut log = open(&path, Rotation { max_files: 3, ..ROTATION }).unwrap();
            append_records(&mut log, &["1", "2", "3", "4", "5", "6"]);

            let mut expected = ["6", "5", "4"].map(record).to_vec();
            expected.insert(usize::try_from(number).unwrap(), foreign.to_owned());
            let read = |number| fs::read_to_string(rotation::numbered(&path, number)).unwrap();
            assert_eq!([0, 1, 2, 3].map(read).to_vec(), expected);
        }
    }
}

#[test]
fn link_to_an_archive_is_foreign() {
    let (directory, path) = in_directory();
    fs::write(directory.path().join("archive"), record("0")).unwrap();
    std::os::unix::fs::symlink("archive", rotation::numbered(&path, 2)).unwrap();
    append_records(&mut open(&path, ROTATION).unwrap(), &["1", "2", "3", "4"]);
    assert_eq!(text(&rotation::numbered(&path, 2)), record("0"));
}

#[test]
fn foreign_file_in_the_way_is_named_and_stays() {
    for (name, max_files) in [("audit.log.deleting", 1), ("audit.log.1", 1), ("audit.log", 0)] {
        let (directory, path) = in_directory();
        let foreign = directory.path().join(name);
        fs::write(&foreign, "notes\n").unwrap();
        let mut log = open(&path, Rotation { max_files, ..ROTATION }).unwrap();

        let mut write = || log.prepare(99).and_then(|_| log.write(record("1").as_bytes()));
        let error = (0..3).find_map(|_| write().err()).unwrap().to_string();
        assert!(error.ends_with(&format!("{name} wasn't written by this server: move it away")));
        assert_eq!(text(&foreign), "notes\n");
    }
}

#[test]
fn files_of_every_release_are_recognized() {
    let (_directory, path) = in_directory();
    let record = crate::webhook::audit::record::tests::record();
    fs::write(&path, crate::webhook::audit::Format::Json.line(&record).unwrap()).unwrap();

    let releases = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/compat")).unwrap();
    let logs = releases.map(|release| release.unwrap().path().join("audit.log"));
    let logs: Vec<PathBuf> = logs.filter(|log| log.exists()).chain([path]).collect();
    assert!(logs.len() > 6 && logs.iter().all(|log| begins_with_record(log)), "{logs:?}");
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
        fs::write(other, record("archived")).unwrap();
    }

    let mut log = open(&path, ROTATION).unwrap();
    append_records(&mut log, &["1"; 6]);

    assert_eq!(others.map(|other| text(&other)), ["archived"; 4].map(record));
    assert!(!rotation::expired(&path).exists());
}

#[test]
fn log_of_another_server_is_skipped() {
    let (_directory, path) = in_directory();
    let mut other = open(&rotation::numbered(&path, 1), ROTATION).unwrap();
    append(&mut other, &record("other"));

    let mut log = open(&path, ROTATION).unwrap();
    append_records(&mut log, &["1", "2", "3"]);

    let texts = [0, 1, 2].map(|number| text(&rotation::numbered(&path, number)));
    assert_eq!(texts, ["3", "other", "2"].map(record));
}

#[test]
fn rotation_without_old_files_starts_empty() {
    let (_directory, path) = in_directory();
    let mut log = open(&path, Rotation { max_bytes: 3, max_files: 0 }).unwrap();
    append_records(&mut log, &["1", "2"]);
    assert_eq!((text(&path), rotation::numbered(&path, 1).exists()), (record("2"), false));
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
    const ROTATION: Rotation = Rotation { max_bytes: 4 * 60, max_files: 3 };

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
            append(&mut self.log, &record(&format!("{:03}", self.written)));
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
        all.lines().map(|line| line.rsplit('"').nth(1).unwrap().parse().unwrap()).collect()
    }
}

#[test]
fn repeated_fault_at_any_step_loses_no_line() {
    for step in STEPS {
        let mut full = Full::new();
        full.faults.fail(Some(step));
        full.append(10);
        assert_eq!(full.stored(), (0..26).collect::<Vec<_>>(), "{step}");

        let cause = full.counters.defect().unwrap();
        let (verb, name) = step.split_once(' ').unwrap();
        let file = full.directory.path().join(name);
        assert!(cause.contains(&format!("can't {verb} {}", file.display())), "{cause}");

        full.faults.fail(None);
        full.append(1);
        assert_eq!(full.stored(), (4..27).collect::<Vec<_>>(), "{step}: the oldest file goes");
        assert_eq!(full.counters.defect(), None);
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
    assert!(error.starts_with("the file has 960 B, and can't be rotated: can't rename"), "{error}");
    assert_eq!(full.stored(), (0..28).collect::<Vec<_>>());
}

#[test]
fn directory_in_the_way_is_named_and_stays() {
    let mut full = Full::new();
    fs::create_dir(rotation::expired(&full.path)).unwrap();
    full.append(10);

    assert_eq!(full.stored(), (0..26).collect::<Vec<_>>());
    assert!(full.counters.defect().unwrap().ends_with(".deleting is a directory"));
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

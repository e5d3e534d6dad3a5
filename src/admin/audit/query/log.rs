//! Reads a log from its oldest record to its newest, and can follow a log that grows.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use encoding_rs_io::DecodeReaderBytes;
use serde::de::IgnoredAny;

use super::batches::{BatchReceiver, Batches, Follow, read_in_thread};
use super::collected::{RecordExtractor, RecordOrSkip};
use super::item::{Recorded, SkippedLineError};
use super::lines::{Line, Lines, ReadStep};
use super::reflow::{self, Reflow};
use super::seen::EqualCalls;
use super::series::{self, FileId, OpenedFile};
use crate::base::text::counted;

/// Size of the read buffer: large enough for few system calls, and small enough for many logs.
const BUFFER_BYTES: usize = 64 * 1024;
/// Number of bytes by which a line is recognized. A record begins with its time and its uid.
const LAST_LINE_BYTES: usize = 1024;
/// For a shorter time, a log may be missing because it is being rotated.
const ROTATION_TIME: Duration = Duration::from_secs(1);

/// A line of a log: a record, or a skipped line.
pub(super) type Item = Result<Recorded, SkippedLineError>;

/// Why a log can't be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LogError {
    /// The log doesn't exist.
    #[error("there is no audit log {path}: name the file that the server's --audit-log names, its \
             folder, or - for standard input", path = .0.display())]
    Missing(PathBuf),
    /// The log can't be read.
    #[error("can't read the audit log {path}: {cause}", path = .path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        cause: io::Error,
    },
    /// The folder has no log.
    #[error("there is no audit log in {path}: name the folder of the server's --audit-log, or each \
             export by itself", path = .0.display())]
    EmptyFolder(PathBuf),
    /// A file isn't text; contains its name.
    #[error("{0} isn't text: if it is compressed, unpack it first")]
    Binary(String),
    /// No record is selected, but skipped lines may be such records; contains their number.
    #[error("nothing was found, but {} can't be read: export the lines as the server wrote them, \
             or remove the skipped ones", counted(*.0, "record"))]
    Damaged(u64),
    /// The input has no line from a server; contains the likely cause.
    #[error("nothing was read: {0}")]
    NoRecord(&'static str),
}

/// The path that stands for standard input.
const STDIN: &str = "-";

/// One log: a file with its rotated files, or a stream.
#[derive(Debug)]
pub(crate) struct Log {
    path: PathBuf,
    /// The path as it was given, which may be a link to `path`.
    given: PathBuf,
    current: Option<CurrentFile>,
    /// The files to read after `current`, the oldest first.
    next_files: VecDeque<OpenedFile>,
    /// Ids of the log's files that were already opened, as far as those files still exist.
    known: Vec<FileId>,
    /// The file behind standard input, if there is one.
    stdin: Option<FileId>,
    follow: Follow,
    state: ReadState,
    /// Since when no file has the name of a followed log.
    missing_since: Option<Instant>,
    /// Counts repeated calls. `None` for a stream, and for an export, which has no lock file.
    equal_calls: Option<EqualCalls>,
    /// The records in the lines that were read.
    extractor: RecordExtractor,
    /// Name of the file that those lines are from.
    file_name: String,
    /// Whether the log is a pipe or a device.
    is_stream: bool,
    /// What the lines of that file were.
    content: Content,
    /// An earlier file that was [`Content::Binary`].
    binary_file: Option<String>,
}

/// Where reading stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReadState {
    Reading,
    /// A followed log has no more lines for now.
    Paused,
    /// The last file or the stream is read to its end.
    Ended,
}

/// What the lines of a file are, as far as they were read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Content {
    /// Text without a record, such as the remains of a crash.
    Text,
    /// Not text, and no record.
    Binary,
    Records,
}

/// The file or stream that is being read.
#[derive(Debug)]
struct CurrentFile {
    name: String,
    lines: Lines<BufReader<LogInput>>,
    /// The file to check for growth and rotation. `None` for a stream, and for converted input.
    file: Option<(Arc<File>, FileId)>,
    last_line: LastLine,
}

/// The last line that was read and isn't blank. It shows whether the file was overwritten since.
#[derive(Debug, Default)]
struct LastLine {
    offset: u64,
    beginning: Vec<u8>,
}

#[derive(Debug)]
enum LogInput {
    File(Arc<File>),
    Batches(Batches),
    Utf16(Box<DecodeReaderBytes<BufReader<Self>, Vec<u8>>>),
    Reflowed(Box<Reflow<BufReader<Self>>>),
}

impl Read for LogInput {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::File(file) => file.read(buffer),
            Self::Batches(batches) => batches.read(buffer),
            Self::Utf16(decoder) => decoder.read(buffer),
            Self::Reflowed(reflow) => reflow.read(buffer),
        }
    }
}

impl CurrentFile {
    fn new(name: String, input: LogInput, file: Option<(Arc<File>, FileId)>) -> Self {
        let lines = Lines::new(BufReader::with_capacity(BUFFER_BYTES, input));
        Self { name, lines, file, last_line: LastLine::default() }
    }

    fn from_opened(OpenedFile { path, file, id }: OpenedFile) -> Self {
        Self::new(path.display().to_string(), LogInput::File(Arc::clone(&file)), Some((file, id)))
    }

    /// Detects the file's format, if no line was read yet. Converts a file that isn't lines of
    /// UTF-8. Returns the file even with an error, since reading goes on after `WouldBlock`.
    fn prepare(mut self) -> (Self, io::Result<()>) {
        if self.lines.bytes_read() > 0 {
            return (self, Ok(()));
        }

        let begins = match self.lines.peek() {
            Ok(begins) => begins,
            Err(error) => return (self, Err(error)),
        };

        let has_utf16_mark = matches!(begins, [0xff, 0xfe, ..] | [0xfe, 0xff, ..]);
        let input = if has_utf16_mark {
            LogInput::Utf16(Box::new(DecodeReaderBytes::new(self.lines.into_input())))
        } else if reflow::is_needed(begins) {
            LogInput::Reflowed(Box::new(Reflow::new(self.lines.into_input())))
        } else {
            return (self, Ok(()));
        };
        // The converted input is checked too: UTF-16 may decode to indented JSON.
        Self::new(self.name, input, None).prepare()
    }

    /// Remembers a line that begins at `offset`.
    fn remember_line(&mut self, offset: u64, line: &Line) {
        if let Line::Whole(bytes) = line
            && !bytes.trim_ascii().is_empty()
        {
            self.last_line.offset = offset;
            bytes.get(..LAST_LINE_BYTES).unwrap_or(bytes).clone_into(&mut self.last_line.beginning);
        }
    }

    /// Begins again if the last line is no longer in its place, because the file was overwritten.
    /// Returns whether it has.
    fn rewind_if_overwritten(&mut self) -> io::Result<bool> {
        let Some((file, _)) = &self.file else { return Ok(false) };
        let LastLine { offset, beginning: expected } = &self.last_line;
        let mut found = vec![0; expected.len()];
        match file.read_exact_at(&mut found, *offset) {
            Ok(()) if found == *expected => return Ok(false),
            Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => return Err(error),
            _ => {}
        }

        (&**file).rewind()?;
        self.lines.restart_at(0);
        self.last_line = LastLine::default();
        Ok(true)
    }
}

impl LogError {
    pub(super) fn unreadable(path: &Path, cause: io::Error) -> Self {
        Self::Unreadable { path: path.to_owned(), cause }
    }
}

impl Log {
    /// Returns files next to the log that look like rotated files but aren't read: the server
    /// doesn't name rotated files like that.
    pub(super) fn rotated_by_other_tools(&self) -> Vec<PathBuf> {
        if self.is_stream {
            return Vec::new();
        }
        // The log itself can be read. If the folder can't be listed, nothing is missing that the
        // user asked for.
        series::rotated_by_other_tools(&self.path).unwrap_or_default()
    }

    /// Returns the logs that other servers have written next to this one.
    pub(super) fn of_other_servers(&self) -> Vec<PathBuf> {
        let is_written_by_server = self.equal_calls.is_some();
        if !is_written_by_server {
            return Vec::new();
        }
        series::of_other_servers(&self.path).unwrap_or_default()
    }

    fn new(given: &Path, path: PathBuf, follow: Follow) -> Self {
        Self {
            file_name: path.display().to_string(),
            path,
            given: given.to_owned(),
            current: None,
            next_files: VecDeque::new(),
            known: Vec::new(),
            stdin: None,
            follow,
            state: ReadState::Reading,
            missing_since: None,
            equal_calls: None,
            extractor: RecordExtractor::default(),
            is_stream: false,
            content: Content::Text,
            binary_file: None,
        }
    }

    /// Creates a log that is no file. Messages call it `name`.
    pub(super) fn from_batches(name: &str, batches: BatchReceiver, follow: Follow) -> Self {
        let input = LogInput::Batches(Batches::new(batches, follow));
        let current = Some(CurrentFile::new(name.to_owned(), input, None));
        Self { current, is_stream: true, ..Self::new(Path::new(name), name.into(), follow) }
    }

    /// Returns the log that the servers keep in the cluster. It is valid even without a record.
    pub(super) fn from_cluster(batches: BatchReceiver, follow: Follow) -> Self {
        let mut log = Self::from_batches("the log in the cluster", batches, follow);
        // `Reader::check_is_log` accepts a stream without records only with this sign of a server.
        log.extractor.has_server_log = true;
        log
    }

    /// Opens the log at `path` with its rotated files; `-` is standard input.
    pub(super) fn open(path: &Path, follow: Follow) -> Result<Self, LogError> {
        let unreadable = |cause| LogError::unreadable(path, cause);
        if path.as_os_str() == STDIN {
            let batches = read_in_thread(io::stdin()).map_err(unreadable)?;
            let stdin = FileId::behind(&io::stdin());
            return Ok(Self { stdin, ..Self::from_batches(STDIN, batches, follow) });
        }

        // A pipe has no rotated files.
        if fs::metadata(path).is_ok_and(|found| !found.is_file()) {
            let batches = File::open(path).and_then(read_in_thread).map_err(unreadable)?;
            return Ok(Self::from_batches(&path.to_string_lossy(), batches, follow));
        }

        let target = link_target(path).unwrap_or_else(|| path.to_owned());
        let mut log = Self::new(path, target, follow);
        log.next_files = match series::open(&log.path) {
            // The folder doesn't exist either.
            Err(error) if error.kind() == io::ErrorKind::NotFound => VecDeque::new(),
            found => found.map_err(unreadable)?.into(),
        };
        if log.next_files.is_empty() {
            return Err(LogError::Missing(path.to_owned()));
        }

        log.known = log.next_files.iter().map(|opened| opened.id).collect();
        log.equal_calls = series::has_lock(&log.path).then(EqualCalls::default);
        Ok(log)
    }

    /// Returns the path as it was given, or the name of a stream.
    pub(super) fn given(&self) -> &Path {
        &self.given
    }

    /// Returns the name for a person.
    pub(super) fn name(&self) -> String {
        let is_stdin = self.given.as_os_str() == STDIN;
        if is_stdin { "standard input".to_owned() } else { self.given.display().to_string() }
    }

    /// Whether `path` leads to one of the log's files.
    pub(crate) fn reads(&self, path: &Path) -> bool {
        FileId::at(path).is_ok_and(|id| self.has_file(id))
    }

    /// Whether standard output leads to one of the log's files.
    pub(crate) fn reads_stdout(&self) -> bool {
        FileId::behind(&io::stdout()).is_some_and(|id| self.has_file(id))
    }

    fn has_file(&self, id: FileId) -> bool {
        self.known.contains(&id) || self.stdin == Some(id)
    }

    /// Whether the server that writes the log uses `path`, even if no file is there yet.
    pub(crate) fn claims(&self, path: &Path) -> bool {
        let log = if self.stdin.is_some() { &series::path_of_stdin() } else { &self.path };
        series::claims(log, path)
    }

    /// Leaves out the files that `other` reads. A shell expands `audit.log*` to the rotated
    /// files, which would be read twice.
    pub(crate) fn skip_files_of(&mut self, other: &Self) {
        self.next_files.retain(|opened| !other.known.contains(&opened.id));
    }

    /// Returns the next record or skipped line, or `None` at the end. If the log is followed, more
    /// may come later, even across rotations. After an error the log is over.
    pub(super) fn next_item(&mut self) -> Result<Option<Item>, LogError> {
        self.read_item().map_err(|cause| {
            self.current = None;
            self.next_files.clear();
            LogError::unreadable(Path::new(&self.file_name), cause)
        })
    }

    fn read_item(&mut self) -> io::Result<Option<Item>> {
        if self.state == ReadState::Paused {
            self.state = ReadState::Reading;
            if let Some(current) = &mut self.current
                && current.rewind_if_overwritten()?
            {
                self.begin_file();
            }
        }

        loop {
            if let Some(found) = self.extractor.take() {
                return Ok(Some(self.make_item(found)));
            }
            let Some(current) = self.current.take() else {
                let Some(opened) = self.next_files.pop_front() else { return Ok(None) };
                // If the previous file was binary, keep its name before `begin_file` resets that.
                self.binary_file = self.binary_file().map(str::to_owned);
                self.begin_file();
                self.file_name = opened.path.display().to_string();
                self.current = Some(CurrentFile::from_opened(opened));
                continue;
            };

            let (current, prepared) = current.prepare();
            let current = self.current.insert(current);
            let offset = current.lines.whole_bytes();
            let number = current.lines.number() + 1;
            let end = match prepared.and_then(|()| current.lines.next_step()) {
                Ok(ReadStep::Line(line)) => {
                    self.add_line(number, offset, line);
                    continue;
                }
                Ok(ReadStep::Chunk(chunk)) => {
                    self.extractor.add_chunk(number, &chunk);
                    continue;
                }
                Ok(ReadStep::End) => self.handle_end()?,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock && self.follows() => {
                    EndOfInput::ForNow
                }
                Err(error) => return Err(error),
            };

            match end {
                EndOfInput::More => {}
                EndOfInput::OfFile => self.close_current(),
                EndOfInput::ForNow => {
                    // Pause, unless the last line lacks only its newline.
                    let lines = self.current.as_mut().map(|current| &mut current.lines);
                    let Some(line) = lines.and_then(|lines| lines.take_early(is_complete)) else {
                        self.state = ReadState::Paused;
                        return Ok(None);
                    };
                    self.add_line(number, offset, line);
                }
            }
        }
    }

    fn follows(&self) -> bool {
        self.follow == Follow::Yes
    }

    fn begin_file(&mut self) {
        self.content = Content::Text;
        if let Some(calls) = &mut self.equal_calls {
            *calls = EqualCalls::default();
        }
    }

    fn make_item(&mut self, found: RecordOrSkip) -> Item {
        let mut recorded = found.map_err(|(line, why)| SkippedLineError {
            file: self.file_name.clone(),
            line,
            why,
        })?;
        self.content = Content::Records;
        if let Some(calls) = &mut self.equal_calls {
            recorded.equal_calls = calls.add(&recorded.entry);
        }
        Ok(recorded)
    }

    /// Whether a line was from the server's own log.
    pub(crate) fn has_server_log(&self) -> bool {
        self.extractor.has_server_log
    }

    /// Returns the name of a file that isn't text, and has no record.
    pub(crate) fn binary_file(&self) -> Option<&str> {
        let is_binary = self.content == Content::Binary && self.unreadable() == 0;
        if is_binary { Some(&self.file_name) } else { self.binary_file.as_deref() }
    }

    /// Returns the number of skipped texts that seem to be records.
    pub(crate) fn unreadable(&self) -> u64 {
        self.extractor.unreadable
    }

    /// Whether no file has had the name of a followed log for longer than a rotation takes.
    pub(super) fn is_missing(&self) -> bool {
        self.missing_since.is_some_and(|since| since.elapsed() > ROTATION_TIME)
    }

    /// Whether the log was read to its end. A followed log ends only if it is a stream, or a file
    /// that `prepare` has converted.
    pub(super) fn has_ended(&self) -> bool {
        self.state == ReadState::Ended
    }

    /// Whether the log is a pipe or a device.
    pub(crate) fn is_stream(&self) -> bool {
        self.is_stream
    }

    /// Whether no more lines can come. Unlike [`Self::has_ended`], this also holds after an error.
    pub(crate) fn is_over(&self) -> bool {
        self.current.is_none() && self.next_files.is_empty()
    }

    /// Closes the current file. The text after the last newline is a line, too.
    fn close_current(&mut self) {
        if let Some(CurrentFile { mut lines, .. }) = self.current.take()
            && let Some(line) = lines.rest()
        {
            self.add_line(lines.number(), lines.whole_bytes(), line);
        }

        self.extractor.end();
        if self.next_files.is_empty() {
            self.state = ReadState::Ended;
        }
    }

    fn add_line(&mut self, number: u64, offset: u64, line: Line) {
        if let Some(current) = &mut self.current {
            current.remember_line(offset, &line);
        }
        if self.content == Content::Text
            && matches!(&line, Line::Whole(bytes) if str::from_utf8(bytes).is_err())
        {
            self.content = Content::Binary;
        }
        self.extractor.add(number, line);
    }

    /// Decides what the end of the current input means. Only the newest file of a followed log can
    /// continue: it may have grown, or been rotated.
    fn handle_end(&mut self) -> io::Result<EndOfInput> {
        match &mut self.current {
            Some(CurrentFile { lines, file: Some((file, id)), .. })
                if self.follow == Follow::Yes && self.next_files.is_empty() =>
            {
                if let Some(end) = changed_length(file, lines)? {
                    return Ok(end);
                }

                // A link may have been pointed at another file.
                if let Some(target) = link_target(&self.given) {
                    self.path = target;
                }
                if self.given.exists() {
                    self.missing_since = None;
                } else {
                    self.missing_since.get_or_insert_with(Instant::now);
                }

                self.next_files = open_newer_files(&self.path, *id, &mut self.known)?.into();
                // Read the current file again: lines may have been appended before the rotation.
                Ok(if self.next_files.is_empty() { EndOfInput::ForNow } else { EndOfInput::More })
            }
            _ => Ok(EndOfInput::OfFile),
        }
    }
}

/// Returns the file that a link leads to, which is the one that the server rotates.
fn link_target(path: &Path) -> Option<PathBuf> {
    path.is_symlink().then(|| path.canonicalize().ok()).flatten()
}

/// Whether a line lacks nothing but its newline: it is a whole JSON object, or ends with a record.
fn is_complete(line: &[u8]) -> bool {
    line.trim_ascii_end().ends_with(b"}")
        && (serde_json::from_slice::<IgnoredAny>(line).is_ok()
            || Recorded::read(Line::Whole(line.to_vec())).is_ok())
}

/// What the end of a file means.
enum EndOfInput {
    /// The file is complete, and there may be a next one.
    OfFile,
    /// The file may still grow.
    ForNow,
    /// The file has grown since the last read.
    More,
}

/// Compares a file's length with the number of bytes that were read. If the file is shorter, the
/// writer removed half a line, or a person truncated the file: seeks back to the last whole line,
/// or to the start. Returns `None` if the length is the same.
fn changed_length(
    mut file: &File,
    lines: &mut Lines<BufReader<LogInput>>,
) -> io::Result<Option<EndOfInput>> {
    let whole = lines.whole_bytes();
    let read = lines.bytes_read();
    let length = file.metadata()?.len();
    if length < read {
        let start = if length < whole { 0 } else { whole };
        file.seek(SeekFrom::Start(start))?;
        lines.restart_at(start);
        return Ok(Some(if length > start { EndOfInput::More } else { EndOfInput::ForNow }));
    }

    Ok((length > read).then_some(EndOfInput::More))
}

/// Opens the files of the log at `path` that are newer than the current one. If the current file no
/// longer exists, opens the files that aren't known yet.
fn open_newer_files(
    path: &Path,
    current: FileId,
    known: &mut Vec<FileId>,
) -> io::Result<Vec<OpenedFile>> {
    // Nothing is newer while the path leads to the current file, or to no file, as between the two
    // renames of a rotation.
    if FileId::at(path).map_or(true, |now| now == current) {
        return Ok(Vec::new());
    }

    let mut files = series::open(path)?;
    let present: Vec<FileId> = files.iter().map(|opened| opened.id).collect();
    match present.iter().position(|id| *id == current) {
        Some(at) => drop(files.drain(..=at)),
        None => files.retain(|opened| !known.contains(&opened.id)),
    }

    *known = present;
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::audit::query::item::tests::recorded;
    use crate::webhook::audit::file::tests::in_directory;
    use std::fs::OpenOptions;
    use std::io::Write;

    fn line(uid: &str) -> String {
        let record = recorded(|record| uid.clone_into(&mut record.uid));
        String::from_utf8(record.line().to_vec()).unwrap() + "\n"
    }

    fn append(path: &Path, text: &str) {
        let mut file = OpenOptions::new().append(true).create(true).open(path).unwrap();
        file.write_all(text.as_bytes()).unwrap();
    }

    /// Returns what can be read now: the uids of records, and the positions of skipped lines.
    fn read(log: &mut Log) -> Vec<String> {
        let mut found = Vec::new();
        while let Some(item) = log.next_item().unwrap() {
            found.push(match item {
                Ok(recorded) => recorded.entry.uid,
                Err(skipped) => {
                    let file = Path::new(&skipped.file)
                        .file_name()
                        .unwrap()
                        .to_string_lossy()
                        .into_owned();
                    format!("{file}:{} {}", skipped.line, skipped.why)
                }
            });
        }

        found
    }

    fn old(path: &Path, number: u32) -> PathBuf {
        PathBuf::from(format!("{}.{number}", path.display()))
    }

    #[test]
    fn oldest_file_is_read_first() {
        let (_directory, path) = in_directory();
        append(&old(&path, 2), &line("1"));
        append(&old(&path, 1), &format!("{}\nhello\n{}", line("2"), line("3").trim_end()));
        append(&path, &format!("{}{{\"time\":", line("4")));

        let mut log = Log::open(&path, Follow::No).unwrap();
        let torn = "audit.log:2 torn: it ends in the middle of a record";
        assert_eq!(read(&mut log), ["1", "2", "audit.log.1:3 not JSON", "3", "4", torn]);
        assert!(log.is_over());
    }

    #[test]
    fn open_of_missing_log_fails() {
        let (directory, path) = in_directory();
        let error = Log::open(&path, Follow::No).unwrap_err().to_string();
        assert!(error.starts_with("there is no audit log "), "{error}");
        assert!(error.contains("audit.log: name"), "{error}");

        let error = Log::open(&directory.path().join("no-folder/audit.log"), Follow::No)
            .unwrap_err()
            .to_string();
        assert!(error.starts_with("there is no audit log "), "{error}");
    }

    #[test]
    fn followed_log_continues_after_rotation() {
        let (_directory, path) = in_directory();
        append(&path, &line("1"));
        let mut log = Log::open(&path, Follow::Yes).unwrap();
        assert_eq!(read(&mut log), ["1"]);

        let second = line("2");
        append(&path, &second[..20]);
        assert!(read(&mut log).is_empty());
        assert!(!log.is_over());

        append(&path, &second[20..]);
        assert_eq!(read(&mut log), ["2"]);

        // Two rotations between two reads, with a line in each file.
        append(&path, &line("3"));
        fs::rename(&path, old(&path, 1)).unwrap();
        assert_eq!(read(&mut log), ["3"]);

        append(&path, &line("4"));
        fs::rename(old(&path, 1), old(&path, 2)).unwrap();
        fs::rename(&path, old(&path, 1)).unwrap();
        append(&path, &line("5"));

        assert_eq!(read(&mut log), ["4", "5"]);
        // The file that was being read no longer exists.
        fs::remove_file(&path).unwrap();
        append(&path, &line("6"));

        assert_eq!(read(&mut log), ["6"]);
        assert!(read(&mut log).is_empty());
    }

    #[test]
    fn followed_log_needs_no_newline_after_a_record() {
        let (_directory, path) = in_directory();
        append(&path, line("1").trim_end());
        let mut log = Log::open(&path, Follow::Yes).unwrap();
        assert_eq!(read(&mut log), ["1"]);

        let second = line("2");
        let (begun, rest) = second.split_at(second.find('}').unwrap() + 1);
        append(&path, &format!("\n[pod/a/b] {begun}"));
        assert!(read(&mut log).is_empty());
        append(&path, rest.trim_end());
        assert_eq!(read(&mut log), ["2"]);

        append(&path, "\nx\n");
        assert_eq!(read(&mut log), ["audit.log:3 not JSON"]);
    }

    #[test]
    fn overwritten_log_is_read_from_its_start() {
        let (_directory, path) = in_directory();
        append(&path, &line("1"));
        let mut log = Log::open(&path, Follow::Yes).unwrap();
        assert_eq!(read(&mut log), ["1"]);

        // Of the same length, longer and shorter.
        for uids in [&["2"][..], &["3", "4", "5"], &["6", "7"]] {
            fs::write(&path, uids.iter().map(|uid| line(uid)).collect::<String>()).unwrap();
            assert_eq!(read(&mut log), uids);
        }
    }

    #[test]
    fn followed_link_leads_to_its_new_file() {
        let (directory, link) = in_directory();
        let point_at = |name: &str| {
            append(&directory.path().join(name), &line(name));
            std::os::unix::fs::symlink(name, &link).unwrap();
        };
        point_at("a");
        let mut log = Log::open(&link, Follow::Yes).unwrap();
        assert_eq!(read(&mut log), ["a"]);

        fs::remove_file(&link).unwrap();
        point_at("b");
        assert_eq!(read(&mut log), ["b"]);
    }

    #[test]
    fn followed_log_continues_after_truncation() {
        let (_directory, path) = in_directory();
        append(&path, &format!("{}{{\"half", line("1")));
        let mut log = Log::open(&path, Follow::Yes).unwrap();
        assert_eq!(read(&mut log), ["1"]);

        let file = OpenOptions::new().write(true).open(&path).unwrap();
        file.set_len(line("1").len() as u64).unwrap();
        assert!(read(&mut log).is_empty());

        append(&path, &line("2"));
        assert_eq!(read(&mut log), ["2"]);
        file.set_len(0).unwrap();
        assert!(read(&mut log).is_empty());

        append(&path, &format!("{}x\n", line("3")));
        assert_eq!(read(&mut log), ["3", "audit.log:2 not JSON"]);
    }
}

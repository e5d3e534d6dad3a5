//! Reads a log from its oldest record to its newest, and can follow a log that grows.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use encoding_rs_io::DecodeReaderBytes;

use super::collected::RecordExtractor;
use super::item::{Recorded, Skipped};
use super::lines::{Line, Lines, ReadStep};
use super::reflow::{self, Reflow};
use super::series::{self, FileId, OpenedFile};

/// Size of the read buffer: large enough for few system calls, but still small.
const BUFFER_BYTES: usize = 256 * 1024;

/// A line of a log: a record, or a skipped line.
pub(crate) type Item = Result<Recorded, Skipped>;

/// Why a log can't be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LogError {
    /// The log doesn't exist.
    #[error("there is no audit log {path}: name the file that the server's --audit-log names, or - \
             for standard input", path = .0.display())]
    Missing(PathBuf),
    /// The log can't be read.
    #[error("can't read the audit log {path}: {cause}", path = .path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        cause: io::Error,
    },
    /// The path is a folder.
    #[error("{path} is a folder: name the audit log in it, {example} for instance", path = .0.display(), example = .0.join("audit.log").display())]
    Folder(PathBuf),
}

/// The path that stands for standard input.
const STDIN: &str = "-";

/// One log: a file with its rotated files, or a stream.
#[derive(Debug)]
pub(crate) struct Log {
    path: PathBuf,
    /// The link that led to `path`.
    link: Option<PathBuf>,
    current: Option<CurrentFile>,
    waiting: VecDeque<OpenedFile>,
    /// Ids of the log's files that were already opened, as far as those files still exist.
    known: Vec<FileId>,
    /// The file behind standard input, if there is one.
    stdin: Option<FileId>,
    /// Whether more lines may follow the end of the last file.
    follows: bool,
    /// The records in the lines that were read.
    extractor: RecordExtractor,
    /// Name of the file that those lines are from.
    file: String,
    /// Whether the log is a pipe or a device.
    is_stream: bool,
    /// What the lines of `file` were.
    content: Content,
    /// An earlier file that was [`Content::Binary`].
    binary_file: Option<String>,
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
    /// `None` for a stream, which can't be followed.
    file: Option<(Arc<File>, FileId)>,
}

#[derive(Debug)]
enum LogInput {
    File(Arc<File>),
    Stdin(io::Stdin),
    Utf16(Box<DecodeReaderBytes<BufReader<Self>, Vec<u8>>>),
    Reflowed(Box<Reflow<BufReader<Self>>>),
}

impl Read for LogInput {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::File(file) => file.read(buffer),
            Self::Stdin(stdin) => stdin.read(buffer),
            Self::Utf16(decoder) => decoder.read(buffer),
            Self::Reflowed(reflow) => reflow.read(buffer),
        }
    }
}

impl CurrentFile {
    fn new(name: String, input: LogInput, file: Option<(Arc<File>, FileId)>) -> Self {
        Self { name, lines: Lines::new(BufReader::with_capacity(BUFFER_BYTES, input)), file }
    }

    fn from_opened(OpenedFile { path, file, id }: OpenedFile) -> Self {
        Self::new(path.display().to_string(), LogInput::File(Arc::clone(&file)), Some((file, id)))
    }

    /// Detects the file's format, if no line was read yet. Converts a file that isn't lines of
    /// UTF-8.
    fn prepare(mut self) -> Result<Self, LogError> {
        if self.lines.read() != (0, 0) {
            return Ok(self);
        }

        let begins = self
            .lines
            .ahead()
            .map_err(|cause| LogError::unreadable(Path::new(&self.name), cause))?;

        let input = if matches!(begins, [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) {
            LogInput::Utf16(Box::new(DecodeReaderBytes::new(self.lines.into_input())))
        } else if reflow::is_needed(begins) {
            LogInput::Reflowed(Box::new(Reflow::new(self.lines.into_input())))
        } else {
            return Ok(self);
        };
        Self::new(self.name, input, None).prepare()
    }
}

impl LogError {
    fn unreadable(path: &Path, cause: io::Error) -> Self {
        Self::Unreadable { path: path.to_owned(), cause }
    }
}

impl Log {
    /// Returns files next to the log that look like rotated files but aren't read: the server
    /// doesn't name rotated files like that.
    pub(crate) fn passed_over(&self) -> Vec<PathBuf> {
        if self.path == Path::new(STDIN) {
            return Vec::new();
        }
        // The log itself can be read. If the folder can't be listed, nothing is missing that the
        // user asked for.
        series::passed_over(&self.path).unwrap_or_default()
    }

    /// Opens the log at `path` with its rotated files; `-` is standard input.
    pub(crate) fn open(path: &Path) -> Result<Self, LogError> {
        // The server rotates the target of a link.
        let target = path.canonicalize().ok().filter(|it| path.is_symlink() && it.is_file());
        let link = target.is_some().then(|| path.to_owned());
        let path = target.as_deref().unwrap_or(path);
        let unreadable = |cause| LogError::unreadable(path, cause);
        let mut log = Self {
            path: path.to_owned(),
            link,
            current: None,
            waiting: VecDeque::new(),
            known: Vec::new(),
            stdin: None,
            follows: false,
            extractor: RecordExtractor::default(),
            file: path.display().to_string(),
            is_stream: true,
            content: Content::Text,
            binary_file: None,
        };

        if path.as_os_str() == STDIN {
            log.stdin = FileId::behind(&io::stdin());
            log.current =
                Some(CurrentFile::new(STDIN.to_owned(), LogInput::Stdin(io::stdin()), None));
            return Ok(log);
        }

        match fs::metadata(path) {
            Ok(found) if found.is_dir() => return Err(LogError::Folder(path.to_owned())),
            // A pipe has no rotated files.
            Ok(found) if !found.is_file() => {
                let file = Arc::new(File::open(path).map_err(unreadable)?);
                log.current =
                    Some(CurrentFile::new(path.display().to_string(), LogInput::File(file), None));
            }
            _ => {
                log.waiting = match series::open(path) {
                    // The folder doesn't exist either.
                    Err(error) if error.kind() == io::ErrorKind::NotFound => VecDeque::new(),
                    found => found.map_err(unreadable)?.into(),
                };
                log.is_stream = false;
            }
        }

        if log.current.is_none() && log.waiting.is_empty() {
            return Err(LogError::Missing(path.to_owned()));
        }

        log.known = log.waiting.iter().map(|opened| opened.id).collect();
        Ok(log)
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
    pub(crate) fn leave_to(&mut self, other: &Self) {
        self.waiting.retain(|opened| !other.known.contains(&opened.id));
    }

    /// Continues to read while the log is being written, even across rotations.
    pub(crate) fn follow(mut self) -> Self {
        self.follows = true;
        self
    }

    /// Returns the next record or skipped line, or `None` at the end. If the log is followed, more
    /// may come later.
    pub(crate) fn next_item(&mut self) -> Result<Option<Item>, LogError> {
        loop {
            if let Some(found) = self.extractor.take() {
                if found.is_ok() {
                    self.content = Content::Records;
                }
                return Ok(Some(found.map_err(|(line, why)| Skipped {
                    file: self.file.clone(),
                    line,
                    why,
                })));
            }
            let Some(current) = self.current.take() else {
                let Some(opened) = self.waiting.pop_front() else { return Ok(None) };
                self.binary_file = self.binary_file().map(str::to_owned);
                self.content = Content::Text;
                self.file = opened.path.display().to_string();
                self.current = Some(CurrentFile::from_opened(opened));
                continue;
            };

            let lines = &mut self.current.insert(current.prepare()?).lines;
            match lines.next_step().map_err(|cause| LogError::unreadable(&self.path, cause))? {
                ReadStep::Line(line) => {
                    let number = lines.number();
                    self.add_line(number, line);
                }
                ReadStep::Chunk(chunk) => self.extractor.add_chunk(lines.number() + 1, &chunk),
                ReadStep::End => {
                    match self
                        .handle_end()
                        .map_err(|cause| LogError::unreadable(&self.path, cause))?
                    {
                        EndOfInput::More => {}
                        EndOfInput::ForNow => return Ok(None),
                        EndOfInput::OfFile => self.close_current(),
                    }
                }
            }
        }
    }

    /// Whether a line was from the server's own log.
    pub(crate) fn has_server_log(&self) -> bool {
        self.extractor.has_server_log
    }

    /// Returns the name of a file that isn't text, and has no record.
    pub(crate) fn binary_file(&self) -> Option<&str> {
        let is_binary = self.content == Content::Binary && self.unreadable() == 0;
        if is_binary { Some(&self.file) } else { self.binary_file.as_deref() }
    }

    /// Returns the number of skipped texts that seem to be records.
    pub(crate) fn unreadable(&self) -> u64 {
        self.extractor.unreadable
    }

    /// Whether no file has the log's name now, or its link no longer leads to it.
    pub(crate) fn is_missing(&self) -> bool {
        let is_astray = |link: &PathBuf| !link.canonicalize().is_ok_and(|now| now == self.path);
        !self.is_stream && (!self.path.exists() || self.link.as_ref().is_some_and(is_astray))
    }

    /// Whether the log is a pipe or a device.
    pub(crate) fn is_stream(&self) -> bool {
        self.is_stream
    }

    /// Whether no more lines can come. This is possible for a followed log, too, if the log is a
    /// stream that has ended.
    pub(crate) fn is_over(&self) -> bool {
        self.current.is_none() && self.waiting.is_empty()
    }

    /// Closes the current file. The text after the last newline is a line, too.
    fn close_current(&mut self) {
        if let Some(CurrentFile { mut lines, .. }) = self.current.take()
            && let Some(line) = lines.rest()
        {
            self.add_line(lines.number(), line);
        }
        self.extractor.end();
    }

    fn add_line(&mut self, number: u64, line: Line) {
        if self.content == Content::Text
            && matches!(&line, Line::Whole(bytes) if str::from_utf8(bytes).is_err())
        {
            self.content = Content::Binary;
        }
        self.extractor.add(number, line);
    }

    fn handle_end(&mut self) -> io::Result<EndOfInput> {
        match &mut self.current {
            Some(CurrentFile { lines, file: Some((file, id)), .. })
                if self.follows && self.waiting.is_empty() =>
            {
                if let Some(end) = changed_length(file, lines)? {
                    return Ok(end);
                }
                self.waiting = open_newer_files(&self.path, *id, &mut self.known)?.into();
                // Read the current file again: lines may have been appended before the rotation.
                Ok(if self.waiting.is_empty() { EndOfInput::ForNow } else { EndOfInput::More })
            }
            _ => Ok(EndOfInput::OfFile),
        }
    }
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
    file: &File,
    lines: &mut Lines<BufReader<LogInput>>,
) -> io::Result<Option<EndOfInput>> {
    let (whole, read) = lines.read();
    let length = file.metadata()?.len();
    if length < read {
        let start = if length < whole { 0 } else { whole };
        { file }.seek(SeekFrom::Start(start))?;
        lines.go_on_from(start);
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
    // Between the two renames of a rotation, no file has this name.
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

        let mut log = Log::open(&path).unwrap();
        let torn = "audit.log:2 torn: it ends in the middle of a record";
        assert_eq!(read(&mut log), ["1", "2", "audit.log.1:3 not JSON", "3", "4", torn]);
        assert!(log.is_over());
    }

    #[test]
    fn open_of_missing_log_or_folder_fails() {
        let (directory, path) = in_directory();
        let error = Log::open(&path).unwrap_err().to_string();
        assert!(error.starts_with("there is no audit log "), "{error}");
        assert!(error.contains("audit.log: name"), "{error}");

        let error =
            Log::open(&directory.path().join("no-folder/audit.log")).unwrap_err().to_string();
        assert!(error.starts_with("there is no audit log "), "{error}");
        let error = Log::open(directory.path()).unwrap_err().to_string();
        assert!(error.contains("is a folder: name the audit log in it"), "{error}");
    }

    #[test]
    fn followed_log_continues_after_rotation() {
        let (_directory, path) = in_directory();
        append(&path, &line("1"));
        let mut log = Log::open(&path).unwrap().follow();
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
    fn followed_log_continues_after_truncation() {
        let (_directory, path) = in_directory();
        append(&path, &format!("{}{{\"half", line("1")));
        let mut log = Log::open(&path).unwrap().follow();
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

//! Appends whole lines to a medium, and repairs what a failed write left behind.

use std::io;

/// What lines are appended to: a file, standard output, or a failing disk in tests.
pub(crate) trait Medium: Send {
    /// Prepares for a batch of `bytes`: rotates the medium, or re-opens a file that was moved
    /// away.
    fn prepare(&mut self, bytes: usize) -> io::Result<Preparation>;

    /// Appends the beginning of `bytes` with one system call. Returns the number of appended bytes.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize>;

    /// Removes the last `bytes` again.
    fn take_back(&mut self, bytes: usize) -> io::Result<Truncation>;
}

/// What [`Medium::prepare`] has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Preparation {
    Rotated,
    NotRotated,
}

/// The result of [`Medium::take_back`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Truncation {
    Done,
    /// The medium can't remove what was written, for example a pipe.
    Unsupported,
}

impl Medium for Box<dyn Medium> {
    fn prepare(&mut self, bytes: usize) -> io::Result<Preparation> {
        (**self).prepare(bytes)
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        (**self).write(bytes)
    }

    fn take_back(&mut self, bytes: usize) -> io::Result<Truncation> {
        (**self).take_back(bytes)
    }
}

/// The result of appending one batch.
#[derive(Debug)]
pub(super) struct Appended {
    /// Number of lines, from the first, that were written completely.
    pub(super) whole: usize,
    /// Whether the medium was rotated before the batch.
    pub(super) rotated: bool,
    /// The error that prevented the remaining lines from being written.
    pub(super) result: io::Result<()>,
}

/// A medium that contains only whole lines.
#[derive(Debug)]
pub(super) struct LineAppender<M> {
    medium: M,
    torn: TornTail,
}

/// What a failed write left at the end of the medium.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TornTail {
    Nothing,
    /// Bytes of an unfinished line that must be removed.
    Bytes(usize),
    /// An unfinished line that can't be removed: a newline is written before the next line.
    Line,
}

impl<M: Medium> LineAppender<M> {
    pub(super) fn new(medium: M) -> Self {
        Self { medium, torn: TornTail::Nothing }
    }

    /// Appends `lines`, with a single write if the medium accepts the whole batch.
    pub(super) fn append(&mut self, lines: &[&[u8]]) -> Appended {
        let batch = lines.concat();
        let rotated = match self.repair_torn_line().and_then(|()| self.medium.prepare(batch.len()))
        {
            Ok(preparation) => preparation == Preparation::Rotated,
            Err(error) => return Appended { whole: 0, rotated: false, result: Err(error) },
        };

        let (written, result) = self.write_all(&batch);
        let (whole, torn_bytes) = whole_lines(lines, written);
        if torn_bytes > 0 {
            self.torn = TornTail::Bytes(torn_bytes);
            // A repair that fails now is tried again before the next batch.
            let _ = self.repair_torn_line();
        }
        Appended { whole, rotated, result }
    }

    /// Returns how many bytes were written, even if a write has failed.
    fn write_all(&mut self, batch: &[u8]) -> (usize, io::Result<()>) {
        let mut written = 0;
        while let Some(rest) = batch.get(written..).filter(|rest| !rest.is_empty()) {
            match self.medium.write(rest) {
                Ok(0) => return (written, Err(io::ErrorKind::WriteZero.into())),
                Ok(bytes) => written += bytes,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return (written, Err(error)),
            }
        }

        (written, Ok(()))
    }

    /// Removes the torn line. If the medium can't do that, the next call ends the line instead.
    fn repair_torn_line(&mut self) -> io::Result<()> {
        match self.torn {
            TornTail::Nothing => {}
            TornTail::Bytes(bytes) if self.medium.take_back(bytes)? == Truncation::Done => {
                self.torn = TornTail::Nothing;
            }
            TornTail::Bytes(_) => self.torn = TornTail::Line,
            TornTail::Line => {
                let (_, result) = self.write_all(b"\n");
                result?;
                self.torn = TornTail::Nothing;
            }
        }
        Ok(())
    }
}

/// Returns how many whole lines `written` bytes contain, and how many bytes of the next line.
fn whole_lines(lines: &[&[u8]], mut written: usize) -> (usize, usize) {
    let mut whole = 0;
    for line in lines {
        if written < line.len() {
            break;
        }
        written -= line.len();
        whole += 1;
    }

    (whole, written)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A medium with space for `room` bytes that accepts at most `at_once` bytes per write.
    struct Small {
        held: Vec<u8>,
        room: usize,
        at_once: usize,
        pipe: bool,
    }

    impl Medium for Small {
        fn prepare(&mut self, _: usize) -> io::Result<Preparation> {
            Ok(Preparation::NotRotated)
        }

        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let fits = bytes.len().min(self.at_once).min(self.room - self.held.len());
            if fits == 0 {
                return Err(io::ErrorKind::StorageFull.into());
            }
            self.held.extend_from_slice(&bytes[..fits]);
            Ok(fits)
        }

        fn take_back(&mut self, bytes: usize) -> io::Result<Truncation> {
            if !self.pipe {
                self.held.truncate(self.held.len() - bytes);
            }
            Ok(if self.pipe { Truncation::Unsupported } else { Truncation::Done })
        }
    }

    fn small(room: usize, at_once: usize, pipe: bool) -> LineAppender<Small> {
        LineAppender::new(Small { held: Vec::new(), room, at_once, pipe })
    }

    #[test]
    fn short_writes_are_continued() {
        let mut lines = small(100, 3, false);
        let Appended { whole, result, .. } = lines.append(&[b"first\n", b"second\n"]);
        assert!(result.is_ok());
        assert_eq!((whole, lines.medium.held.as_slice()), (2, b"first\nsecond\n".as_slice()));
    }

    #[test]
    fn full_disk_keeps_only_whole_lines() {
        let mut lines = small(9, 100, false);
        let Appended { whole, result, .. } = lines.append(&[b"first\n", b"second\n"]);
        assert_eq!(result.unwrap_err().kind(), io::ErrorKind::StorageFull);
        assert_eq!((whole, lines.medium.held.as_slice()), (1, b"first\n".as_slice()));

        lines.medium.room = 100;
        assert_eq!(lines.append(&[b"second\n"]).whole, 1);
        assert_eq!(lines.medium.held, b"first\nsecond\n");
    }

    #[test]
    fn torn_line_in_pipe_gets_a_newline() {
        let mut lines = small(3, 100, true);
        assert_eq!(lines.append(&[b"first\n"]).whole, 0);
        lines.medium.room = 100;
        assert_eq!(lines.append(&[b"first\n"]).whole, 1);
        assert_eq!(lines.medium.held, b"fir\nfirst\n");
    }
}

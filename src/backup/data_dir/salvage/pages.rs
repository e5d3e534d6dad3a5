//! Reads the pages of a file that may be damaged anywhere.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use crate::backup::data_dir::leaf::{self, Revision};
use crate::backup::data_dir::page::{self, Entry, PAGE_MAX, PageBuffer};

/// What becomes of a *suspect*: a value that seems overwritten, since it contains a sector of zeros
/// or a page header. A client may have written such a value, though.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Suspects {
    /// The change counts as lost.
    Dropped,
    /// The value is kept, and listed.
    Kept,
    /// A checksum shows that the file is unchanged since etcd sent the snapshot, so no value is
    /// suspect.
    Proven,
}

#[derive(Debug)]
pub(super) struct Pages {
    pub(super) file: File,
    /// Length of the file, in bytes.
    pub(super) length: u64,
    /// Size of a page, in bytes.
    pub(super) size: usize,
    pub(super) suspects: Suspects,
}

/// Intact changes that follow each other in one leaf.
#[derive(Clone, Debug)]
pub(super) struct Run {
    pub(super) leaf: Extent,
    pub(super) entries: Range<usize>,
    pub(super) first: Revision,
}

/// Where the file has a page, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Extent {
    pub(super) at: u64,
    pub(super) length: usize,
}

impl Pages {
    pub(super) const fn count(&self) -> u64 {
        self.length.div_ceil(self.size as u64)
    }

    /// Reads the page at a position, as far as the content can be trusted. Returns `None` if no
    /// page begins there, or the disk fails.
    pub(super) fn read(&self, position: u64) -> Option<(Extent, PageBuffer)> {
        let at = position.checked_mul(self.size as u64)?;
        let left = usize::try_from(self.length.checked_sub(at)?.min(PAGE_MAX)).ok()?;
        let mut page = PageBuffer::default();
        page.resize(self.size.min(left));
        self.file.read_exact_at(&mut page, at).ok()?;
        if !page::is_start(&page) {
            return None;
        }

        // A page whose header has another number is misplaced, and isn't followed by its overflow
        // pages. The length 0 skips the loop that reads them.
        let stated =
            if page::number(&page) == Some(position) { page::length(&page, self.size) } else { 0 };
        let length = usize::try_from(stated).map_or(left, |stated| stated.min(left));
        while let read = page.len()
            && read < length
        {
            // Grow the buffer in steps, since a damaged header may state a huge length.
            page.resize(length.min(read.saturating_mul(8)));
            let rest = page.get_mut(read..)?;
            // How many of the pages just read belong to this page. `None` if all of them do.
            let valid_pages = match self.file.read_exact_at(rest, at + read as u64) {
                Ok(()) => self.find_other_page(rest, position + (read / self.size) as u64),
                Err(_) => Some(0),
            };

            if let Some(valid_pages) = valid_pages {
                page.resize(read + valid_pages * self.size);
                break;
            }
        }

        Some((Extent { at, length: page.len() }, page))
    }

    /// Returns the index of the first overflow page that is in fact another page: bbolt reuses the
    /// parts of a free page one by one. `overflow` begins at the page number `first`.
    fn find_other_page(&self, overflow: &[u8], first: u64) -> Option<usize> {
        // A value may contain a page header. Unless suspects are dropped, a header therefore counts
        // only if its number matches its position.
        overflow.chunks(self.size).zip(first..).position(|(piece, number)| {
            page::is_start(piece)
                && (self.suspects == Suspects::Dropped || page::number(piece) == Some(number))
        })
    }

    pub(super) fn is_suspect(&self, entry: &Entry<'_>, page: &[u8]) -> bool {
        self.suspects != Suspects::Proven && entry.seems_overwritten(page, self.size)
    }

    /// Returns the revision of each change in a leaf, or `None` for a change that is damaged or
    /// dropped.
    pub(super) fn check_leaf(&self, page: &[u8]) -> Vec<Option<Revision>> {
        leaf::check(page, |entry| {
            self.suspects == Suspects::Dropped && self.is_suspect(entry, page)
        })
    }

    pub(super) fn read_again(&self, extent: Extent, page: &mut PageBuffer) -> io::Result<()> {
        page.resize(extent.length);
        self.file.read_exact_at(page, extent.at)
    }
}

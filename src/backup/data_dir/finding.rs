//! The findings that a database may lack some of the member's writes.

use std::path::PathBuf;

use super::salvage::Loss;
use crate::base::member::MemberId;
use crate::base::text::counted;

/// Evidence that contradicts a database, or unreadable evidence that may do so.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DataFinding {
    #[error("a meta page of {} is damaged, so its last writes can be missing: --salvage searches \
             for them", .0.display())]
    MetaPage(PathBuf),
    #[error(
        "{} has no WAL, so the last writes can be missing: if etcd ran with --wal-dir, give that \
         flag here too",
        .0.display()
    )]
    NoWal(PathBuf),
    #[error("{} has a WAL too, which isn't used: if that is the member's, leave out --wal-dir", .0.display())]
    SecondWal(PathBuf),
    #[error(
        "the WAL can't be replayed: it doesn't have the cluster's whole history, and no database \
         shows where to begin. If you have a recent snapshot, salvage that, with --wal-dir"
    )]
    NoStart,
    #[error("{0}, so the last writes can be missing")]
    Unreadable(String),
    #[error("{0}, so the last writes can be missing")]
    BrokenWal(WalBreak),
    #[error("{0}. The database already has the entries that were there")]
    EarlierBreak(WalBreak),
    #[error("{0}. The database's last entries were there, so a lost page write wouldn't show")]
    RecentBreak(WalBreak),
    #[error("the WAL lacks entry {next}, although the member had reached entry {highest}")]
    MissingEntries { next: u64, highest: u64 },
    #[error(
        "the WAL ends with entry {last}, before the database's entry {applied}, so the last writes \
         can be missing"
    )]
    ShortWal { last: u64, applied: u64 },
    #[error(
        "the WAL in {} doesn't continue the database, and isn't used: check that both are of the \
         same cluster, with no restore in between",
        .0.display()
    )]
    ForeignWal(PathBuf),
    #[error("the database's {} differ from what the WAL has written to it, as after a lost page write", .0.name())]
    LostWrite(DifferingPart),
    #[error(
        "the WAL goes further than the database, by {}, so the last writes can be missing",
        counted(*.0, "request")
    )]
    Unreplayed(usize),
    #[error("{} shows that the member had reached entry {index}, but the result ends with entry {last}", .file.display())]
    LaterFile { file: PathBuf, index: u64, last: u64 },
    #[error("a replay of the WAL ends at revision {replayed}, but a database has revision {found}")]
    OtherRevision { replayed: i64, found: i64 },
    #[error("etcd has raised the alarm CORRUPT for {}", .0.describe())]
    Corrupt(CorruptMember),
}

impl DataFinding {
    /// Notes in `loss` what this finding makes unreliable. `revision` is the database's last
    /// revision. Most findings mean that later revisions may have existed.
    pub(crate) fn add_to(&self, loss: &mut Loss, revision: i64) {
        match self {
            Self::EarlierBreak(_) => {}
            Self::Corrupt(_) => loss.is_corrupt |= self.is_about_values(),
            Self::LostWrite(DifferingPart::Keys { since }) => loss.lose_end(*since),
            _ => loss.lose_end(revision + 1),
        }
    }

    /// Whether any value may be wrong: the alarm CORRUPT names this member, or may name it.
    pub(crate) const fn is_about_values(&self) -> bool {
        matches!(self, Self::Corrupt(CorruptMember { is_own: None | Some(true), .. }))
    }

    /// Whether the finding concerns this member, and not only another member.
    pub(crate) const fn concerns_result(&self) -> bool {
        !matches!(self, Self::Corrupt(CorruptMember { is_own: Some(false), .. }))
    }
}

/// The part of a database that differs from what the WAL has written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DifferingPart {
    /// The keys, from the revision `since` on.
    Keys {
        since: i64,
    },
    Leases,
    Users,
}

impl DifferingPart {
    const fn name(self) -> &'static str {
        match self {
            Self::Keys { .. } => "keys",
            Self::Leases => "leases",
            Self::Users => "users",
        }
    }
}

/// A damaged place that interrupts a WAL.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the WAL file {} {error}", .file.display())]
pub(crate) struct WalBreak {
    pub(super) file: PathBuf,
    pub(super) error: WalFileError,
}

/// What is wrong with a WAL file. The numbers are offsets in bytes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum WalFileError {
    #[error("can't be read: {0}")]
    Unreadable(String),
    #[error("is empty")]
    Empty,
    #[error("has a hole at byte {0}")]
    Hole(u64),
    #[error("is damaged or cut off from byte {0} on")]
    Torn(u64),
    #[error("is cut off at byte {0}, or the next file is lost")]
    Cut(u64),
    #[error("doesn't continue the file before it")]
    Detached,
}

/// The member that an alarm CORRUPT names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CorruptMember {
    /// The id is 0 if etcd can't tell which member differs.
    pub(super) id: MemberId,
    pub(super) name: Option<String>,
    /// Whether the database belongs to that member; `None` if unknown.
    pub(super) is_own: Option<bool>,
}

impl CorruptMember {
    fn describe(&self) -> String {
        const ADVICE: &str =
            "Any value in its database may be wrong: use another member's data, or a backup";

        let member = match &self.name {
            Some(name) => format!("member {name} ({})", self.id),
            None => format!("member {}", self.id),
        };

        match self.is_own {
            _ if self.id.0 == 0 => {
                format!("a member that it can't name, which may be this one. {ADVICE}")
            }
            Some(true) => format!("{member}, which is this one. {ADVICE}"),
            None => format!("{member}, which may be this one. {ADVICE}"),
            Some(false) => format!("{member}. This data is another member's"),
        }
    }
}

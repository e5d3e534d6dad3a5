//! A moment to recover, as text: `latest`, a time, a revision, or the point just before a request.
//!
//! The text must mean the same later. So a request and a revision are always named with their
//! cluster, since a recovered cluster has other indexes and revisions.

use std::fmt;
use std::str::FromStr;

use jiff::Timestamp;

use crate::base::member::ClusterId;
use crate::base::util::time::parse_date_and_time;

/// The moment to recover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    /// The newest moment.
    Latest,
    /// A time.
    Time(Timestamp),
    /// Just before the request with this index in the WAL.
    Before(u64),
    /// After the change with this revision, and before the next one.
    Revision(i64),
}

/// A moment in the history of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Moment {
    /// The moment.
    pub target: Target,
    /// The cluster, or one of its timelines as a [`TimelineId::selector`]. If `None`, the newest
    /// cluster, or for a time the cluster whose backup covers that time.
    pub cluster: Option<ClusterId>,
}

/// Text that names no moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "write latest, a time such as 2026-11-29T14:05:00Z, \"revision NUMBER of CLUSTER\", or \
     \"before INDEX of CLUSTER\" with the index of a request: etcd-warden backup log shows cluster \
     and index"
)]
pub(crate) struct ParseMomentError;

impl FromStr for Moment {
    type Err = ParseMomentError;

    fn from_str(text: &str) -> Result<Self, ParseMomentError> {
        let Self { target, cluster } =
            Self::parse_with(text, parse_date_and_time).ok_or(ParseMomentError)?;
        let needs_cluster = matches!(target, Target::Before(_) | Target::Revision(_));
        if needs_cluster && cluster.is_none() {
            return Err(ParseMomentError);
        }
        Ok(Self { target, cluster })
    }
}

impl Moment {
    /// Parses each spelling of a moment, with any function for times. The cluster is optional.
    pub(crate) fn parse_with(
        text: &str,
        time: impl FnOnce(&str) -> Option<Timestamp>,
    ) -> Option<Self> {
        let (moment, cluster) = match text.split_once(" of ") {
            Some((moment, cluster)) => (moment.trim(), Some(parse_cluster(cluster)?)),
            None => (text.trim(), None),
        };
        let target = match moment.split_once([':', ' ', '=']) {
            Some(("before", index)) => Target::Before(index.trim().parse().ok()?),
            Some(("revision", revision)) => {
                Target::Revision(revision.trim().parse().ok().filter(|revision| *revision >= 0)?)
            }
            _ if moment == "latest" => Target::Latest,
            _ => Target::Time(time(moment)?),
        };
        Some(Self { target, cluster })
    }
}

/// Parses `CLUSTER`, or `CLUSTER, timeline NUMBER` as in the output of the commands.
fn parse_cluster(text: &str) -> Option<ClusterId> {
    let Some((cluster, number)) = text.split_once(" timeline ") else {
        return text.trim().parse().ok();
    };
    let cluster = cluster.trim().trim_end_matches(',').parse().ok()?;
    let number =
        number.trim().parse().ok().filter(|number| (1..=TIMELINES_MAX).contains(number))?;
    Some(TimelineId { cluster, number }.selector())
}

impl fmt::Display for Moment {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.target {
            Target::Latest => formatter.write_str("latest")?,
            Target::Time(time) => write!(formatter, "{time}")?,
            Target::Before(index) => write!(formatter, "before {index}")?,
            Target::Revision(revision) => write!(formatter, "revision {revision}")?,
        }
        self.cluster.map_or(Ok(()), |cluster| write!(formatter, " of {cluster}"))
    }
}

/// Highest number of a timeline. A timeline is encoded as its cluster's id plus its number. That is
/// unambiguous, since the ids of two clusters are practically never this close.
pub(crate) const TIMELINES_MAX: u64 = 0xffff;

/// Names a timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimelineId {
    /// The cluster.
    pub(crate) cluster: ClusterId,
    /// The timeline's number, from 1.
    pub(crate) number: u64,
}

impl TimelineId {
    /// Inverts [`Self::directory`]. Returns `None` if `directory` is no timeline of `cluster`.
    pub(crate) fn for_directory(cluster: ClusterId, directory: ClusterId) -> Option<Self> {
        let offset = directory.0.wrapping_sub(cluster.0);
        (offset <= TIMELINES_MAX).then_some(Self { cluster, number: offset.max(1) })
    }

    /// Returns the id that names the timeline's directory in the store: the cluster's own id for
    /// the first timeline, and that id plus the number for a later one.
    pub(crate) const fn directory(self) -> ClusterId {
        if self.number == 1 { self.cluster } else { self.selector() }
    }

    /// Returns the id that selects only this timeline in a [`Moment`]. The number is added even for
    /// the first timeline, since the cluster's own id selects all of its timelines.
    pub(crate) const fn selector(self) -> ClusterId {
        ClusterId(self.cluster.0.wrapping_add(self.number))
    }

    /// Returns the flags that select this timeline.
    pub(crate) fn flags(self) -> String {
        format!("--cluster {} --timeline {}", self.cluster, self.number)
    }
}

impl fmt::Display for TimelineId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}, timeline {}", self.cluster, self.number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moments_are_read_and_written() {
        for text in [
            "latest",
            "2026-11-29T14:05:00Z",
            "before 4711 of 8e9e05c52164694d",
            "revision 9 of 1f",
            "latest of 1f",
        ] {
            assert_eq!(
                text.parse::<Moment>().map(|moment| moment.to_string()).as_deref(),
                Ok(text)
            );
        }
        for text in [
            "",
            "true",
            "14:05",
            "before",
            "before 4711",
            "before x of 1f",
            "revision 9",
            "revision -1 of 1f",
            "latest of main",
            "2026-11-29",
        ] {
            assert_eq!(text.parse::<Moment>(), Err(ParseMomentError), "{text}");
        }
    }

    #[test]
    fn timeline_is_written_after_the_cluster() {
        let second = TimelineId { cluster: ClusterId(0x1f), number: 2 };
        for text in [format!("before 9 of {second}"), "before 9 of 1f timeline 2".to_owned()] {
            assert_eq!(text.parse::<Moment>().unwrap().cluster, Some(second.selector()));
        }
        assert_eq!("before 9 of 1f timeline 0".parse::<Moment>(), Err(ParseMomentError));
    }
}

//! Finds the backups that have a moment.

use super::timeline::{Target, Timeline};
pub use crate::util::moment::{Moment, NoMoment};

impl Moment {
    /// Returns the timeline that has the moment. `timelines` has all clusters, ordered by their
    /// newest backup.
    #[deprecated = "use `etcd-warden backup` instead"]
    pub fn timeline(&self, mut timelines: Vec<Timeline>) -> Option<Timeline> {
        let at = match (self.cluster, self.target) {
            (Some(cluster), _) => {
                timelines.iter().position(|timeline| timeline.cluster == cluster)?
            }
            // After a recovery, the cluster goes on under another id, and with much higher
            // revisions.
            (None, Target::Time(time)) => {
                let contains = |timeline: &Timeline| {
                    timeline.periods().iter().any(|period| period.contains(time))
                };
                timelines.iter().rposition(contains).unwrap_or(timelines.len().checked_sub(1)?)
            }
            (None, Target::Revision(revision)) => {
                let begins = |timeline: &Timeline| {
                    timeline.fulls.iter().any(|full| full.revision <= revision)
                };
                timelines.iter().rposition(begins).unwrap_or(timelines.len().checked_sub(1)?)
            }
            (None, Target::Latest | Target::Before(_)) => timelines.len().checked_sub(1)?,
        };
        Some(timelines.swap_remove(at))
    }
}

#[cfg(test)]
mod tests {
    #![allow(deprecated)]

    use super::*;
    use crate::backup::object::Object;
    use crate::backup::testing::{at_second, full_at};
    use crate::backup::timeline::timelines;
    use crate::member::ClusterId;
    use crate::util::moment::TimelineId;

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
            assert_eq!(text.parse::<Moment>(), Err(NoMoment), "{text}");
        }
    }

    #[test]
    fn timeline_is_written_after_the_cluster() {
        let second = TimelineId { cluster: ClusterId(0x1f), number: 2 };
        for text in [format!("before 9 of {second}"), "before 9 of 1f timeline 2".to_owned()] {
            assert_eq!(text.parse::<Moment>().unwrap().cluster, Some(second.selector()));
        }
        assert_eq!("before 9 of 1f timeline 0".parse::<Moment>(), Err(NoMoment));
    }

    #[test]
    fn a_time_is_looked_for_in_all_clusters() {
        let full = |cluster, taken| Object::Full(ClusterId(cluster), full_at(1, taken, taken));

        let found = || timelines([full(1, 10), full(2, 30)]);
        let chosen = |target, cluster| {
            Moment { target, cluster }.timeline(found()).map(|timeline| timeline.cluster.0)
        };
        assert_eq!(chosen(Target::Latest, None), Some(2));
        assert_eq!(chosen(Target::Time(at_second(10)), None), Some(1));
        assert_eq!(
            chosen(Target::Time(at_second(20)), None),
            Some(2),
            "says what can be recovered"
        );
        assert_eq!(chosen(Target::Revision(20), None), Some(1));
        assert_eq!(chosen(Target::Revision(30), None), Some(2));
        assert_eq!(chosen(Target::Latest, Some(ClusterId(1))), Some(1));
        assert_eq!(chosen(Target::Latest, Some(ClusterId(3))), None);
        assert_eq!(Moment { target: Target::Latest, cluster: None }.timeline(Vec::new()), None);
    }
}

//! The flags that choose one or two moments. Every flag accepts every notation of a moment.

use super::{STORE, time};
use crate::base::member::ClusterId;
use crate::base::util::moment::{Moment, TIMELINES_MAX, Target, TimelineId};
use crate::cli::{CommandError, usage};

pub(super) const MOMENT: &str = "Moment";

/// The flags that name one of the clusters in a store.
#[derive(Debug, clap::Args)]
pub(super) struct TimelineArgs {
    /// Cluster, if the store has several [default: the only head, or its ancestor with the time]
    #[arg(long, value_name = "ID", help_heading = STORE)]
    pub(super) cluster: Option<ClusterId>,
    /// Timeline of that cluster, if it has several. `backup list` shows them
    #[arg(
        long,
        value_name = "NUMBER",
        help_heading = STORE,
        requires = "cluster",
        value_parser = clap::value_parser!(u64).range(1..=TIMELINES_MAX)
    )]
    timeline: Option<u64>,
}

impl TimelineArgs {
    /// Returns the id that selects the cluster, or its timeline.
    pub(super) fn id(&self) -> Option<ClusterId> {
        let cluster = self.cluster?;
        Some(self.timeline.map_or(cluster, |number| TimelineId { cluster, number }.selector()))
    }
}

/// The flags that choose a moment.
#[derive(Debug, clap::Args)]
pub(crate) struct MomentArgs {
    /// A time such as 14:05 (UTC), 2h (ago) or 2026-11-29T16:00:00Z; or before:INDEX, or
    /// revision:NUMBER [default: latest]
    #[arg(long, value_name = "MOMENT", value_parser = moment, help_heading = MOMENT)]
    at: Option<Moment>,
    /// Before the request with this INDEX, which `backup log` shows
    #[arg(long, value_name = "INDEX", help_heading = MOMENT, conflicts_with = "at")]
    before: Option<u64>,
    /// At this revision, such as the resourceVersion of an object in Kubernetes
    #[arg(
        long,
        value_name = "REVISION",
        help_heading = MOMENT,
        conflicts_with_all = ["at", "before"]
    )]
    revision: Option<i64>,
    #[command(flatten)]
    cluster: TimelineArgs,
}

impl MomentArgs {
    pub(crate) fn moment(&self) -> Result<Moment, CommandError> {
        let cluster = merge_cluster_ids(self.at, self.cluster.id())?;
        Ok(Moment { target: self.target().unwrap_or(Target::Latest), cluster })
    }

    fn target(&self) -> Option<Target> {
        let by_number =
            self.before.map(Target::Before).or_else(|| self.revision.map(Target::Revision));
        self.at.map(|moment| moment.target).or(by_number)
    }
}

/// The flags that choose two moments.
#[derive(Debug, clap::Args)]
#[command(mut_arg("at", |flag| flag.long("from").visible_alias("at").value_parser(parse_from).help(
    "The earlier moment: a time such as 14:05 (UTC) or 2h (ago), before:INDEX, or revision:NUMBER. \
     A file needs none"
)))]
pub(super) struct IntervalArgs {
    #[command(flatten)]
    from: MomentArgs,
    /// The later moment [default for a store: latest]
    #[arg(long, value_name = "MOMENT", value_parser = parse_until, help_heading = MOMENT)]
    to: Option<Until>,
}

/// A moment of the backup, or `None` for the running cluster.
#[derive(Clone, Copy, Debug)]
struct Until(Option<Moment>);

impl IntervalArgs {
    pub(super) fn earlier(&self) -> Option<Target> {
        self.from.target()
    }

    /// Returns the moment of `--to`, or `None` if the flag is missing or says `now`.
    pub(super) fn later(&self) -> Option<Target> {
        let Until(moment) = self.to?;
        moment.map(|moment| moment.target)
    }

    pub(super) fn cluster(&self) -> Result<Option<ClusterId>, CommandError> {
        merge_cluster_ids(self.to.and_then(|until| until.0), self.from.moment()?.cluster)
    }
}

/// Returns the cluster that `moment` names (`… of CLUSTER`), or `other`. Fails if they differ.
fn merge_cluster_ids(
    moment: Option<Moment>,
    other: Option<ClusterId>,
) -> Result<Option<ClusterId>, CommandError> {
    match (moment.and_then(|moment| moment.cluster), other) {
        (Some(one), Some(other)) if one != other => {
            Err(usage("the flags name two clusters or timelines: name one, and only once"))
        }
        (one, other) => Ok(one.or(other)),
    }
}

fn moment(text: &str) -> Result<Moment, String> {
    Moment::parse_with(text, |text| time(text).ok()).ok_or_else(|| {
        format!(
            "{}. Or write before:INDEX, revision:NUMBER or latest",
            time(text).err().unwrap_or_default()
        )
    })
}

/// Parses `--from`. The earlier moment is always in the backup, so `now` means the backup's end.
fn parse_from(text: &str) -> Result<Moment, String> {
    moment(if text.trim() == "now" { "latest" } else { text })
}

fn parse_until(text: &str) -> Result<Until, String> {
    if text.trim() == "now" {
        return Ok(Until(None));
    }
    moment(text).map(|moment| Until(Some(moment)))
}

#[cfg(test)]
mod tests {
    use clap::{Args, Command};

    use super::*;

    fn parse<A: Args>(words: &[&str]) -> A {
        let command = A::augment_args(Command::new("test").no_binary_name(true));
        A::from_arg_matches(&command.try_get_matches_from(words).unwrap()).unwrap()
    }

    #[test]
    fn each_spelling_works_everywhere() {
        let at = Target::Time("2026-11-29T16:00:00Z".parse().unwrap());
        for (text, target) in [
            ("before:81", Target::Before(81)),
            ("before 81", Target::Before(81)),
            (" before=81", Target::Before(81)),
            ("revision:7", Target::Revision(7)),
            ("2026-11-29 16:00:00", at),
            ("latest", Target::Latest),
        ] {
            let meant = Moment { target, cluster: Some(ClusterId(0x1f)) };
            let whole = format!("{text} of 1f");
            assert_eq!(whole.parse(), Ok(meant));
            assert_eq!(parse::<MomentArgs>(&["--at", &whole]).moment().unwrap(), meant);
            assert_eq!(
                parse::<MomentArgs>(&["--at", text, "--cluster=1f"]).moment().unwrap(),
                meant
            );

            for flag in ["--from", "--at"] {
                let both: IntervalArgs = parse(&[flag, text, "--to", &whole]);
                assert_eq!([both.earlier(), both.later()], [Some(target); 2]);
                assert_eq!(both.cluster().unwrap(), meant.cluster);
            }
        }

        assert_eq!(parse::<IntervalArgs>(&["--before=81"]).earlier(), Some(Target::Before(81)));
    }

    #[test]
    fn bare_number_and_two_clusters_are_rejected() {
        assert!(moment("revision:-1").is_err());
        assert!(moment("81").unwrap_err().contains("before:INDEX"));
        assert!(parse::<MomentArgs>(&["--at=latest of 1f", "--cluster=2f"]).moment().is_err());
        assert!(
            parse::<IntervalArgs>(&["--from=before:1 of 1f", "--to=latest of 2f"])
                .cluster()
                .is_err()
        );
    }
}

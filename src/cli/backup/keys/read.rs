//! Reads the keys of one or two moments: from a store, from files, or from the running cluster.
//!
//! Several Kubernetes clusters can keep their objects in one etcd, each below its API server's
//! `--etcd-prefix`. A *control plane* here means one such cluster, or one workspace of kcp.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::{fmt, io};

use serde_json::{Value, json};

use super::KeyArgs;
use crate::backup::cursor::CompactionHook;
use crate::backup::data_dir::snapshot::SnapshotFile;
use crate::backup::error::RecoveryError;
use crate::backup::interval::{Visited, Visitor};
use crate::backup::keys::filter::Filter;
use crate::backup::keys::layout::Layout;
use crate::backup::keys::live::{Running, Stage};
use crate::backup::keys::place::ControlPlane;
use crate::backup::keys::state::{Keys, Reader, State};
use crate::backup::keys::trail::{Moments, Trail};
use crate::backup::prepared::Prepared;
use crate::backup::runs::Period;
use crate::backup::scratch::Scratch;
use crate::backup::store::Store;
use crate::base::text::{escaped, in_shell, quoted};
use crate::base::util::moment::Target;
use crate::cli::backup::damage::failed_in;
use crate::cli::backup::recover::describe_time;
use crate::cli::backup::{failed, warn};
use crate::cli::progress::{end_progress, show_bytes, show_items, show_progress};
use crate::cli::{CommandError, usage};

/// The keys of a moment.
pub(super) struct MomentKeys {
    pub(super) state: State,
    pub(super) name: MomentName,
}

/// Names a moment in the output.
pub(super) struct MomentName {
    revision: i64,
    origin: KeySource,
}

enum KeySource {
    Store(Period),
    /// A file, or the running cluster.
    Named(String),
}

impl MomentKeys {
    const fn new(state: State, origin: KeySource) -> Self {
        Self { name: MomentName { revision: state.revision, origin }, state }
    }

    pub(super) fn in_file(
        file: &SnapshotFile,
        target: Target,
        reader: Reader<'_>,
    ) -> Result<Self, CommandError> {
        let revision = match target {
            Target::Latest => None,
            Target::Revision(revision) => Some(revision),
            Target::Time(_) | Target::Before(_) => {
                let why = "a snapshot file has no times and no indices: leave the moment out, or \
                           give a revision";
                return Err(usage(why));
            }
        };
        let state = reader.state(file, revision).map_err(failed_in(file))?;
        Ok(Self::new(state, KeySource::Named(escaped(&file.original.to_string_lossy()))))
    }

    pub(super) async fn in_cluster(
        running: &Running,
        prefix: &[u8],
        reader: Reader<'_>,
    ) -> Result<Self, CommandError> {
        let state = running.read(reader, prefix, &show_stage).await;
        end_progress();
        Ok(Self::new(state.map_err(failed)?, KeySource::Named("the running cluster".to_owned())))
    }

    fn in_store(visited: Visited<State>) -> Self {
        for damage in &visited.skipped {
            warn(&format!("{damage}; an older snapshot was used instead"));
        }
        Self::new(visited.content, KeySource::Store(visited.time))
    }
}

/// Returns each key with the revision of its last write.
pub(super) fn revisions(state: &State) -> impl Iterator<Item = (&[u8], i64)> {
    state.keys.iter().map(|(key, version)| (key.as_slice(), version.mod_revision))
}

/// Shows the progress of the work in the running cluster.
pub(super) fn show_stage(stage: Stage, done: u64, all: u64) {
    match stage {
        Stage::Keys => show_items("reading the cluster's keys", done, all),
        Stage::SnapshotBytes => show_bytes("reading the cluster's snapshot", done, all),
        Stage::Writes => show_items("writing keys", done, all),
    }
}

impl MomentName {
    pub(super) fn to_json(&self) -> Value {
        let time = if let KeySource::Store(time) = self.origin {
            Some(format!("{:.0}", time.from))
        } else {
            None
        };
        json!({"revision": self.revision, "time": time})
    }
}

impl fmt::Display for MomentName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.origin {
            KeySource::Store(time) => {
                write!(formatter, "revision {} ({} UTC)", self.revision, describe_time(*time))
            }
            KeySource::Named(name) => {
                write!(formatter, "revision {} of {name}", self.revision)
            }
        }
    }
}

/// Whether to record a [`Trail`]: the history of the keys after the earlier moment, with the last
/// version of each deleted key. It ends at the later moment, or without one at the backup's end.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Follow {
    Yes,
    No,
}

/// The keys of one or two moments.
pub(super) struct Read {
    /// The keys. Their trail is empty unless they were read with [`Follow::Yes`].
    pub(super) moments: Moments,
    pub(super) earlier: MomentName,
    pub(super) later: Option<MomentName>,
}

impl Read {
    fn new(earlier: MomentKeys, later: Option<MomentKeys>, trail: Trail) -> Self {
        let (to, later) = later.map(|later| (later.state, later.name)).unzip();
        Self { moments: Moments { from: earlier.state, to, trail }, earlier: earlier.name, later }
    }

    /// Recovers the moment `from` and, if given, the later moment `to`, by replaying a store's WAL.
    pub(super) async fn from_store(
        common: &KeyArgs,
        store: &Store,
        scratch: &Scratch,
        from: &Prepared,
        to: Option<&Prepared>,
        reader: Reader<'_>,
        follow: Follow,
    ) -> Result<Self, CommandError> {
        let tools = common.source.tools.find().await?;
        let visitor =
            Visitor { store, tools: &tools, scratch: &scratch.path, progress: &show_progress };

        // `None` until the replay has reached the earlier moment.
        let trail: Mutex<Option<Trail>> = Mutex::default();
        let lock = || trail.lock().unwrap_or_else(PoisonError::into_inner);
        // Adds the changes that a database has to the trail, once that has begun.
        let extend_trail: CompactionHook<'_> = &|database| match lock().as_mut() {
            Some(trail) => trail.read_on(reader, database, None).map_err(io::Error::other),
            None => Ok(()),
        };

        // Called at the earlier moment, which begins the trail, and at the later, which ends it.
        let mut read_moment = |database: &Path| {
            let state = reader.state(database, None).map_err(io::Error::other)?;
            if follow == Follow::Yes {
                extend_trail(database)?;
                lock().get_or_insert_with(|| Trail::begin(&state));
            }
            Ok(state)
        };

        // The replay repeats etcd's compactions, which erase history that the trail needs.
        let before_compaction = (follow == Follow::Yes).then_some(extend_trail);
        let found = visitor.visit((from, to), &mut read_moment, before_compaction).await;
        end_progress();

        let (earlier, later) = found.map_err(failed)?;
        let trail = lock().take().unwrap_or_default();
        Ok(Self::new(MomentKeys::in_store(earlier), later.map(MomentKeys::in_store), trail))
    }

    /// Reads the moments from a file.
    pub(super) fn from_file(
        file: &SnapshotFile,
        from: Target,
        to: Option<Target>,
        reader: Reader<'_>,
        follow: Follow,
    ) -> Result<Self, CommandError> {
        let earlier = MomentKeys::in_file(file, from, reader)?;
        let later = to.map(|to| MomentKeys::in_file(file, to, reader)).transpose()?;
        let until = later.as_ref().map(|later| later.state.revision);
        if until.is_some_and(|until| until < earlier.state.revision) {
            return Err(failed(RecoveryError::Reversed));
        }

        let mut trail = Trail::default();
        if follow == Follow::Yes {
            trail = Trail::begin(&earlier.state);
            trail.read_on(reader, file, until).map_err(failed_in(file))?;
        }
        Ok(Self::new(earlier, later, trail))
    }

    /// Returns the keys of both moments, and those that were deleted after the earlier one.
    fn key_sets(&self) -> Vec<&Keys> {
        [&self.moments.from.keys, &self.moments.trail.deleted]
            .into_iter()
            .chain(self.moments.to.as_ref().map(|to| &to.keys))
            .collect()
    }

    /// Works out the control plane of each Kubernetes object, also in `live`, the running cluster's
    /// keys. Returns `filter` with the custom resources added that its kinds mean by a short name
    /// or a category. Fails if the filter selects nothing.
    pub(super) fn resolve(
        &mut self,
        filter: &Filter,
        live: Option<&mut Keys>,
    ) -> Result<Filter, CommandError> {
        let later = self.moments.to.as_mut().map(|to| &mut to.keys);
        let key_sets =
            [Some(&mut self.moments.from.keys), Some(&mut self.moments.trail.deleted), later, live];
        Layout::apply(&mut key_sets.into_iter().flatten().collect::<Vec<_>>(), filter.copies());
        self.check_planes(filter)?;
        self.check_selection(filter).map(|()| filter.clone().resolve(&self.key_sets()))
    }

    /// Fails if `--control-plane` names a control plane that has no object.
    fn check_planes(&self, filter: &Filter) -> Result<(), CommandError> {
        filter.planes.iter().try_for_each(|word| {
            let unfiltered = Filter::default();
            let planes = unfiltered.find_planes(&self.key_sets());
            if planes.iter().any(|plane| plane.is_called(word)) {
                return Ok(());
            }

            let remedy = if planes.is_empty() {
                "leave it out".to_owned()
            } else {
                format!("choose {}", list_planes(&planes))
            };
            Err(CommandError::Failed(format!(
                "no --control-plane {} at {}: {remedy}",
                quoted(word),
                self.earlier
            )))
        })
    }

    /// Limits a filter to the one control plane that has selected objects. Fails if there are
    /// several.
    pub(super) fn confine(&self, mut filter: Filter) -> Result<Filter, CommandError> {
        let planes = filter.find_planes(&self.key_sets());
        if planes.len() > 1 {
            return Err(CommandError::Failed(format!(
                "the selection fits {} control planes: add --control-plane with {}, or with all. \
                 Nothing was written",
                planes.len(),
                list_planes(&planes)
            )));
        }

        // A filter with `planes` selects only Kubernetes objects. So leave them empty if the filter
        // selects other keys too.
        if filter.is_about_objects() {
            filter.planes = planes.iter().map(ToString::to_string).collect();
        }
        Ok(filter)
    }

    /// Fails if a filter, or one of its kinds or namespaces, selects nothing. A misspelt word would
    /// look like a cluster without changes.
    fn check_selection(&self, filter: &Filter) -> Result<(), CommandError> {
        // Build a filter for each kind and each namespace alone, to name the one that is misspelt.
        let base = Filter { planes: filter.planes.clone(), ..Filter::default() };
        let kinds = filter
            .kinds
            .iter()
            .map(|word| ("kind", word, Filter { kinds: vec![word.clone()], ..base.clone() }));
        let namespaces = filter.namespaces.iter().map(|word| {
            ("namespace", word, Filter { namespaces: vec![word.clone()], ..base.clone() })
        });

        let has_filter = !filter.prefix.is_empty() || filter.is_about_objects();
        let (what, remedy) =
            match kinds.chain(namespaces).find(|(.., filter)| self.selects_nothing(filter)) {
                Some((what, word, _)) => (
                    format!("object of the {what} {}", quoted(word)),
                    "backup get without a filter lists all keys",
                ),
                None if filter.key.is_some() && self.selects_nothing(filter) => {
                    ("such key".to_owned(), "--prefix selects keys by their beginning")
                }
                None if has_filter && self.selects_nothing(filter) => {
                    ("such key".to_owned(), "backup get without a filter lists all keys")
                }
                None => return Ok(()),
            };

        Err(CommandError::Failed(if self.moments.from.loss.is_empty() {
            format!(
                "no {what} at {}: check the spelling, or choose an earlier moment. {remedy}",
                self.earlier
            )
        } else {
            format!(
                "no {what} in what could be read at {}: it may be in a lost part. {remedy}",
                self.earlier
            )
        }))
    }

    fn selects_nothing(&self, filter: &Filter) -> bool {
        let filter = filter.clone().resolve(&self.key_sets());
        !self.key_sets().into_iter().flatten().any(|(key, version)| filter.selects(key, version))
    }
}

/// Lists control planes in the form that `--control-plane` accepts.
fn list_planes(planes: &BTreeSet<&ControlPlane>) -> String {
    const SHOWN_MAX: usize = 10;
    let names: Vec<_> =
        planes.iter().take(SHOWN_MAX).map(|plane| escaped(&in_shell(&plane.to_string()))).collect();
    let more =
        if planes.len() > SHOWN_MAX { " or another that top --by control-plane lists" } else { "" };
    format!("{}{more}", names.join(" or "))
}

//! Names the earlier revision at which a file still has the keys that a person looks for.

use super::OpenedSource;
use super::print::count_keys;
use crate::backup::keys::deletions::Deletions;
use crate::backup::keys::filter::Filter;
use crate::backup::keys::state::Reader;
use crate::base::util::moment::Target;
use crate::cli::CommandError;

impl OpenedSource {
    /// Says when the selected keys were deleted, if the source is a file that is read at its last
    /// revision. `flag` precedes the revision in the advice.
    pub(super) fn describe_deletions(
        &self,
        moment: Target,
        filter: &Filter,
        flag: &str,
    ) -> Option<String> {
        let file = self.source.file()?;
        if moment != Target::Latest {
            return None;
        }

        let reader =
            Reader { values: &self.values, reads: &|key| filter.needs(key), keeps: &|_, _| false };
        let Ok(Some(Deletions { keys, first, last })) = Deletions::find(reader, file, filter)
        else {
            return None;
        };

        let when = if first == last {
            format!("revision {first}")
        } else {
            format!("revisions {first} to {last}")
        };
        let verb = if keys == 1 { "was" } else { "were" };

        Some(format!(
            "{} {verb} deleted at {when}, before the file was saved: add {flag}{}",
            count_keys(keys),
            first - 1
        ))
    }

    /// Replaces the failure to find a key by advice, if an earlier revision has selected keys.
    pub(super) fn advise_earlier_revision(
        &self,
        error: CommandError,
        moment: Target,
        filter: &Filter,
        flag: &str,
    ) -> CommandError {
        self.describe_deletions(moment, filter, flag).map_or(error, CommandError::Failed)
    }
}

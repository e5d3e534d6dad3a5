//! Says whether a granted write keeps failing. The status is written before the write, so it would
//! otherwise show each attempt as a step that is taken.

use super::Write;
use crate::controller::observe::Inputs;
use crate::controller::safeguard::Safeguard;

impl Write {
    /// Names the write with the error of its last attempt, which may be some reconciliations ago.
    pub(crate) fn explain_failure(&self, inputs: &Inputs) -> Option<String> {
        let title = self.at_gate()?.title;
        let backoff = inputs.backoff.as_ref().filter(|backoff| backoff.is_about(self.code()))?;
        let is_current =
            inputs.write_error(self.code()?).is_some() || backoff.is_recent(inputs.now);

        (is_current && Safeguard::AdmitFailure.is_on())
            .then(|| format!("{title} can't begin: {}", backoff.error()))
    }
}

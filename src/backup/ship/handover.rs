//! Moves the upload from etcd's leader, which has most to do, to a follower. The leader asks with a
//! note, and the first follower that reads it uploads earlier than the leader would.

use jiff::Timestamp;

use super::observer::Observation;
use super::{ShipContext, ShipError, Turn, UploadPlace};
use crate::backup::note::Note;
use crate::backup::snapshot::now_in_seconds;

pub(super) struct Handover {
    /// For how many steps in a row this member has been both the leader and the uploader.
    steps_as_leader: u32,
    /// The time of the last request that this member has followed.
    last_followed: Timestamp,
}

impl Handover {
    pub(super) fn new() -> Self {
        Self { steps_as_leader: 0, last_followed: Timestamp::now() }
    }

    /// Asks for a takeover, or follows a request among the timeline's notes.
    pub(super) async fn step(
        &mut self,
        context: &ShipContext,
        place: UploadPlace,
        observation: &Observation,
        is_working: bool,
        notes: &[Note],
    ) -> Result<Turn, ShipError> {
        if observation.leads() && is_working {
            self.steps_as_leader = self.steps_as_leader.saturating_add(1);
            // A follower may miss a request. A cluster of one never answers, so the leader asks
            // less and less often.
            if self.steps_as_leader.is_power_of_two() {
                context.write_note(place.timeline, Note::Leads(now_in_seconds())).await?;
            }
            return Ok(Turn::Continue);
        }

        self.steps_as_leader = 0;
        let requests = notes.iter().filter_map(|note| match note {
            Note::Leads(at) if *at > self.last_followed => Some(*at),
            _ => None,
        });
        match requests.max() {
            Some(at) if !observation.leads() && !is_working => {
                self.last_followed = at;
                Ok(Turn::TakeOver)
            }
            _ => Ok(Turn::Continue),
        }
    }
}

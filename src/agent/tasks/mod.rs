//! Carries out what the controller asks a member to do once. The long part of a task runs in the
//! background, so that the agent keeps reporting.

mod authentication;
mod compact;
mod compare;
mod defragment;
mod downgrade;
pub(super) mod users;
mod volume;

use std::future::ready;

use futures_util::FutureExt as _;

use crate::agent::background::{DetachedWork, RunningTask, TaskError, TaskOutcome, TaskSuccess};
use crate::agent::decide::facts::Facts;
use crate::agent::state::Agent;
use crate::base::member::{MemberId, Task, TaskRequest, TaskResult};
use crate::base::pb::etcdserverpb::StatusResponse;
use crate::base::text::shortened;
use crate::etcd_client::Endpoint;

/// Longest result, in characters.
const RESULT_CHARS_MAX: usize = 300;

impl Agent {
    /// Begins a task. Returns `None` if the report has this request's result already, or if the
    /// task is of a kind that isn't run here.
    pub(super) async fn begin_task(
        &mut self,
        facts: &Facts,
        request: &TaskRequest,
        status: &StatusResponse,
    ) -> Option<RunningTask> {
        if self.reporter.as_mut()?.report().result_of(&request.request_id).is_some() {
            return None;
        }

        let own = MemberId(status.header.as_ref().map_or(0, |header| header.member_id));
        let work = match request.task {
            Task::Defragment { seconds } => self.defragment(facts, own, status, seconds).await,
            Task::Lead => self.lead(own).await.map(finished_work),
            Task::Compact { revision } => {
                self.own_etcd().map(|own| compact::compact(own, revision).boxed())
            }
            Task::Compare { without } => self.compare(without).await,
            Task::ClearCorruption => self.clear_corruption().await,
            Task::EnableAuthentication { ref root, ref application } => {
                let api = self.context.api.clone();
                let root = root.clone();
                let application = application.clone();
                self.own_etcd()
                    .map(|own| authentication::enable(own, api, root, application).boxed())
            }
            Task::SyncUsers { ref revision } => self.own_etcd().map(|own| {
                authentication::sync(own, self.context.api.clone(), revision.clone()).boxed()
            }),
            Task::DisableAuthentication => {
                self.own_etcd().map(|own| authentication::disable(own).boxed())
            }
            Task::EnableDowngrade { ref minor } => self.enable_downgrade(minor).await,
            Task::CancelDowngrade => self.own_etcd().map(|own| downgrade::cancel(own).boxed()),
            // `compare_on_request` runs the first two, and `work_on_volume` the others.
            Task::CompareMembers
            | Task::HashMembers
            | Task::Inspect { .. }
            | Task::Prepare(_)
            | Task::Discard { .. } => {
                return None;
            }
        };

        // A task that can't begin reports its error like a task that fails later.
        let work = work.unwrap_or_else(|error| ready(Err(error)).boxed());
        Some(RunningTask::begin(request.clone(), work))
    }

    /// Completes a task, and puts the result into the next report.
    pub(super) async fn end_task(
        &mut self,
        facts: &Facts,
        request: TaskRequest,
        done: TaskOutcome<TaskSuccess>,
    ) {
        let done = match (&request.task, done) {
            (Task::Defragment { .. }, Ok(done)) => {
                self.after_defragmentation(facts, done.message).await.map(TaskSuccess::from)
            }
            (_, done) => done,
        };

        let failed = done.is_err();
        let TaskSuccess { message, last_entry } =
            done.unwrap_or_else(|error| error.to_string().into());
        tracing::info!(occasion = request.request_id, failed, "{message}");

        if let Some(reporter) = &mut self.reporter {
            // Once the new cluster's data is prepared, a recovery stops the members, provided that
            // a probe finds the voters outside this Etcd silent. Discard the earlier probes, which
            // are too old to prove that.
            if matches!(request.task, Task::Prepare(_)) {
                self.prober.reset(reporter.report());
            }

            let kind = request.task.kind().to_owned();
            let message = shortened(&message, RESULT_CHARS_MAX);
            let request_id = request.request_id;
            reporter.report().tasks =
                vec![TaskResult { kind, request_id, message, failed, last_entry }];
        }
    }

    /// Probes the voters outside this Etcd while this member doesn't serve, and reports the result.
    pub(super) fn probe_other_voters(&mut self, facts: &Facts) {
        let Some(reporter) = &mut self.reporter else { return };
        let context = &self.context;
        self.prober.update(reporter.report(), &facts.config, &context.volume, &context.mounted);
    }

    fn own_etcd(&self) -> Result<Endpoint, TaskError> {
        self.context.local.endpoint().ok_or("etcd has ended")?.map_err(Into::into)
    }

    /// Moves the leadership to this member.
    async fn lead(&mut self, own: MemberId) -> TaskOutcome {
        let seen = self.observe_cluster().await?;
        let leader = seen.leader().ok_or("no member leads the cluster now")?;
        if leader == own {
            return Ok("leads already".to_owned());
        }

        let moved = self.observer.move_leader(&seen, leader, own).await;
        moved.map_err(|error| format!("{leader} keeps leading: {error}"))?;
        Ok("leads now".to_owned())
    }
}

/// Returns the work of a task that has its result already.
fn finished_work(message: String) -> DetachedWork {
    ready(Ok(message)).boxed()
}

//! Checks a cluster's registration. Sends only reads and dry runs.
//!
//! Each dry run creates a *probe*: an Etcd whose answer shows whether a webhook has seen it.
//! `/validate` warns of those in `WARNED`, `/mutate` changes a URL in `RESPELLED`, and `INVALID`
//! breaks a rule.

use k8s_openapi::api::admissionregistration::v1::{
    MutatingWebhookConfiguration, ValidatingWebhookConfiguration,
};
use kube::api::ListParams;
use kube::{Api, Client};
use serde_json::Value;

use super::manifest::Registration;
use super::probe::{self, Answer, INVALID, Probe, RESPELLED, WARNED};
use super::report::{DryRuns, Reply, Report};
use super::webhooks::Webhooks;
use crate::base::kubernetes::{CallError, Target};
use crate::etcd::Operator;
use crate::webhook::stored_etcds::has_own_crd;

/// Checks one cluster, as often as the caller likes.
pub(crate) struct Checker {
    client: Client,
    namespace: String,
    /// The user's merge patch of each Etcd.
    patch: Option<Value>,
    /// The registration in this release's manifests, with which the cluster's is compared.
    shipped: Registration,
    /// The probes for `/validate` that have broken no rule yet. A probe that breaks one leaves an
    /// audit record, so later checks don't send it again.
    probes: Vec<Probe>,
}

impl Checker {
    pub(crate) fn new(
        client: Client,
        namespace: String,
        patch: Option<Value>,
        shipped: Registration,
    ) -> Self {
        Self { client, namespace, patch, shipped, probes: WARNED.into() }
    }

    /// Checks once. Fails only if the user lacks a permission.
    pub(crate) async fn check(&mut self) -> Result<Report, CallError> {
        match self.try_check().await {
            Err(error) if error.is_not_found() => Ok(Report::without_crd()),
            Err(error) if !error.is_forbidden() => Ok(Report::without_answer(&error.to_person())),
            checked => checked,
        }
    }

    async fn try_check(&mut self) -> Result<Report, CallError> {
        let is_own_crd = has_own_crd(&self.client).await?;
        let operator = if is_own_crd { Operator::Warden } else { Operator::Druid };
        let Some((validate, warned)) = self.probe_validate(operator).await? else {
            return Ok(Report::without_probe(&self.namespace));
        };
        let respelled = self.send(RESPELLED, operator).await?;
        let error = warned.failure().or_else(|| respelled.failure()).map(str::to_owned);
        let runs = DryRuns { mutate: Reply::from_respelled(&respelled), validate, error };

        let webhooks = match self.find_webhooks().await {
            Err(error) if error.is_forbidden() => None,
            found => Some(found?),
        };
        let mut report = Report::new(operator, &runs, webhooks.as_ref());

        // Only an invalid Etcd shows whether the server is in warn-only mode. It leaves an audit
        // record, so it is sent only once all else works.
        if report.is_complete() {
            report.add_enforcement(&self.send(INVALID, operator).await?);
        }
        Ok(report)
    }

    /// Sends one probe after the other, until `/validate` answers or no other Etcd would help.
    /// Returns `None` if each probe breaks a rule.
    async fn probe_validate(
        &mut self,
        operator: Operator,
    ) -> Result<Option<(Reply, Answer)>, CallError> {
        let mut last = None;
        for probe in self.probes.clone() {
            let answer = self.send(probe, operator).await?;
            if answer.breaks_a_rule() {
                self.probes.retain(|other| other.id != probe.id);
                continue;
            }

            let reply = Reply::from_warned(&answer, probe.id);
            // A policy may deny only this Etcd, but any other failure would hit the next one too.
            let may_try_another = answer.failure().is_none_or(probe::is_denial);
            last = Some((reply, answer));
            if reply == Reply::Answers || !may_try_another {
                break;
            }
        }

        Ok(last)
    }

    async fn send(&self, probe: Probe, operator: Operator) -> Result<Answer, CallError> {
        let etcd = probe.etcd(operator, self.patch.as_ref());
        probe::send(&self.client, &self.namespace, &etcd).await
    }

    async fn find_webhooks(&self) -> Result<Webhooks, CallError> {
        let all = ListParams::default();
        let mutating = Api::<MutatingWebhookConfiguration>::all(self.client.clone());
        let mutating =
            Target::all("list", "mutatingwebhookconfigurations").call(mutating.list(&all)).await?;

        let validating = Api::<ValidatingWebhookConfiguration>::all(self.client.clone());
        let validating = Target::all("list", "validatingwebhookconfigurations")
            .call(validating.list(&all))
            .await?;
        Ok(Webhooks::find(&mutating.items, &validating.items, &self.shipped))
    }
}

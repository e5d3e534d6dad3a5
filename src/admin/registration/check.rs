//! Checks a cluster's registration. Sends only reads and dry runs.

use k8s_openapi::api::admissionregistration::v1::{
    MutatingWebhookConfiguration, ValidatingWebhookConfiguration,
};
use kube::api::ListParams;
use kube::{Api, Client};

use super::manifest::Registration;
use super::probe::{self, FAULTY, Probe, WARNED};
use super::report::{DryRuns, Reply, Report};
use super::webhooks::Webhooks;
use crate::base::kubernetes::{CallError, Target};
use crate::etcd::Operator;
use crate::webhook::stored_etcds::has_own_crd;

/// Checks one cluster, as often as the caller likes.
pub(crate) struct Checker {
    client: Client,
    namespace: String,
    shipped: Registration,
    /// The probes that no rule has rejected yet. Each rejection leaves an audit record, so none is
    /// repeated.
    probes: Vec<Probe>,
}

/// The result of sending the Etcds that should pass.
enum Probed {
    Sent(DryRuns),
    NoCrd,
    AllRejected,
}

impl Checker {
    pub(crate) fn new(client: Client, namespace: String, shipped: Registration) -> Self {
        Self { client, namespace, shipped, probes: WARNED.into() }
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
        let runs = match self.send_probes(operator).await? {
            Probed::Sent(runs) => runs,
            Probed::NoCrd => return Ok(Report::without_crd()),
            Probed::AllRejected => return Ok(Report::without_probe(&self.namespace)),
        };

        let webhooks = match self.find_webhooks().await {
            Err(error) if error.is_forbidden() => None,
            found => Some(found?),
        };
        let mut report = Report::new(operator, &runs, webhooks.as_ref());

        // Only a mistake shows warn-only mode. It leaves an audit record, so it comes last.
        if report.is_complete() {
            report.add_enforcement(&FAULTY.send(&self.client, &self.namespace, operator).await?);
        }
        Ok(report)
    }

    /// Sends one probe after the other, until `/validate` answers or a request fails.
    async fn send_probes(&mut self, operator: Operator) -> Result<Probed, CallError> {
        let mut probed = Probed::AllRejected;
        for probe in self.probes.clone() {
            let answer = probe.send(&self.client, &self.namespace, operator).await?;
            if answer.lacks_crd() {
                return Ok(Probed::NoCrd);
            }
            if answer.breaks_a_rule() {
                self.probes.retain(|other| other.id != probe.id);
                continue;
            }
            if let Some(status) = answer.error.clone() {
                let error = probe::target(&self.namespace).failed(kube::Error::Api(status.boxed()));
                if error.is_forbidden() {
                    return Err(error);
                }
            }

            let has_failed = answer.error.is_some();
            let runs = DryRuns {
                mutate: Reply::new(answer.is_mutated(), has_failed || answer.is_pruned()),
                validate: Reply::new(answer.warns_of(probe.id), has_failed),
                error: answer.error.map(|status| status.message),
            };
            if runs.validate != Reply::Silent {
                return Ok(Probed::Sent(runs));
            }
            probed = Probed::Sent(runs);
        }

        Ok(probed)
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

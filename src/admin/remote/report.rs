//! Collects the files of a bug report. Whatever can't be read is named, and the rest is still
//! collected.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Write as _;

use futures_util::future::join_all;
use jiff::Timestamp;
use k8s_openapi::api::admissionregistration::v1::{
    MutatingWebhookConfiguration, ValidatingWebhookConfiguration,
};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::batch::v1::CronJob;
use k8s_openapi::api::core::v1::{
    Event, LimitRange, Node, PersistentVolumeClaim, Pod, ResourceQuota,
};
use kube::api::{ListParams, LogParams};
use kube::core::{ApiResource, DynamicObject};
use kube::{Api, ResourceExt as _};
use serde_json::{Value, json};
use zip::write::SimpleFileOptions;

use super::redact::{self, ETCD_CONTAINERS, INSTALLATION_CONTAINERS};
use super::withheld::Withheld;
use super::{RemoteError, RemoteEtcd};
use crate::admin::overview::Ages;
use crate::base::kubernetes::Target;
use crate::base::util::credentials::without_credentials;
use crate::controller::render::{DRUID, MANAGED_BY, MANAGER, PART_OF, selector, verification_name};
use crate::controller::{Kind, TASKS, ops_tasks};

/// Number of lines from the end of each container log.
const LOG_LINES: i64 = 10_000;

pub(crate) struct Report<'a> {
    /// The Etcd that the report is about.
    remote: &'a RemoteEtcd,
    /// The values that were redacted in the Etcd, and are removed from every file too.
    withheld: Withheld,
    /// The text of each file, by its path in the archive.
    files: BTreeMap<String, String>,
    /// The names of the collected objects, whose events are collected too.
    names: BTreeSet<String>,
    /// Why something is missing from the report.
    pub(crate) missing: BTreeSet<String>,
}

impl<'a> Report<'a> {
    /// Collects all files. Fails only if the Etcd itself can't be read. `home_namespace` is where
    /// the controller runs.
    pub(crate) async fn collect(
        remote: &'a RemoteEtcd,
        home_namespace: &str,
        version: &str,
    ) -> Result<Self, RemoteError> {
        let mut etcd = json!(remote.read().await?);
        let mut report = Self {
            remote,
            withheld: Withheld::from_etcd(&mut etcd),
            files: BTreeMap::new(),
            names: BTreeSet::from([remote.name.clone()]),
            missing: BTreeSet::new(),
        };
        if let Some(status) = etcd.get_mut("status") {
            redact::clean_object(status, ETCD_CONTAINERS);
        }
        report.add_text("objects/etcd.json".to_owned(), &format!("{:#}\n", json!([etcd])));

        let summary = report.ok_or_note_missing(remote.summary().await);
        let lines =
            summary.iter().flat_map(|summary| summary.all_lines(Ages::At(Timestamp::now())));
        report.add_text(
            "status.txt".to_owned(),
            &lines.map(|line| redact::cut_at_request(&line.text) + "\n").collect::<String>(),
        );

        let pods = report.collect_objects().await;
        report.collect_logs(&pods, ETCD_CONTAINERS, redact::clean_member_log).await;
        report.collect_webhooks().await;
        let installation_pods = report.collect_installation(home_namespace).await;
        report
            .collect_logs(&installation_pods, INSTALLATION_CONTAINERS, |log| {
                redact::clean_shared_log(log, &remote.namespace, &remote.name)
            })
            .await;

        let server =
            Target::all("get", "version").call(remote.cluster.client.apiserver_version()).await;
        let members = summary.iter().flat_map(|summary| &summary.members);
        let images = pods
            .iter()
            .chain(&installation_pods)
            .flat_map(container_statuses)
            .filter_map(|container| container.get("image")?.as_str());
        let versions = json!({
            "command": version,
            "kubernetes": report.ok_or_note_missing(server).map(|server| server.git_version),
            "etcd": members.map(|member| (&member.name, &member.etcd_version)).collect::<BTreeMap<_,
            _>>(),
            "images": images.collect::<BTreeSet<_>>(),
        });
        report.add_text("versions.json".to_owned(), &format!("{versions:#}\n"));

        let missing: String = report.missing.iter().flat_map(|why| [why, "\n"]).collect();
        report.add_text("missing.txt".to_owned(), &missing);
        Ok(report)
    }

    /// Writes the report as a zip archive with one directory.
    pub(crate) fn write(&self, file: File, directory: &str) -> zip::result::ZipResult<()> {
        let mut archive = zip::ZipWriter::new(file);
        for (name, text) in &self.files {
            archive.start_file(format!("{directory}/{name}"), SimpleFileOptions::default())?;
            archive.write_all(text.as_bytes())?;
        }
        Ok(archive.finish()?.sync_all()?)
    }

    /// Adds the objects in the Etcd's namespace, and their events. Returns the pods.
    async fn collect_objects(&mut self) -> Vec<DynamicObject> {
        let RemoteEtcd { namespace, name, .. } = self.remote;
        let own_labels = selector(name);
        let verification = format!("app.kubernetes.io/name={}", verification_name(name));
        let rendered =
            Kind::ALL.map(|kind| (kind.resource(), kind.api_resource(), own_labels.as_str()));
        let others = [
            ("cronjobs.batch", ApiResource::erase::<CronJob>(&()), verification.as_str()),
            ("resourcequotas", ApiResource::erase::<ResourceQuota>(&()), ""),
            ("limitranges", ApiResource::erase::<LimitRange>(&()), ""),
        ];

        for (title, resource, labels) in rendered.into_iter().chain(others) {
            let objects = self.list(Some(namespace), title, &resource, labels).await;
            self.add_objects(&format!("objects/{}", resource.plural), &objects, ETCD_CONTAINERS);
        }

        let mut tasks = self.list(Some(namespace), TASKS, &ops_tasks(), "").await;
        tasks.retain(|task| text_at(task, "/spec/etcdName") == name);
        self.add_objects("objects/etcdopstasks", &tasks, ETCD_CONTAINERS);

        let mut pods = self.list_pods(namespace, &own_labels).await;
        if pods.is_empty() {
            self.missing.insert(format!(
                "no pod has the labels {own_labels}: the Etcd is hibernated, is etcd-druid's, or \
                 has no pods yet"
            ));
        }

        pods.extend(self.list_pods(namespace, &verification).await);
        self.add_objects("objects/pods", &pods, ETCD_CONTAINERS);
        self.collect_claims(&pods).await;
        self.collect_nodes(&pods).await;

        let mut events =
            self.list(Some(namespace), "events", &ApiResource::erase::<Event>(&()), "").await;
        events.retain(|event| self.names.contains(text_at(event, "/involvedObject/name")));
        events.sort_by_key(DynamicObject::creation_timestamp);
        self.add_objects("events", &events, ETCD_CONTAINERS);
        pods
    }

    /// Adds the PVCs that have the Etcd's labels, or that its pods mount: a PVC that a person has
    /// created has no labels.
    async fn collect_claims(&mut self, pods: &[DynamicObject]) {
        let RemoteEtcd { namespace, name, .. } = self.remote;
        let volumes =
            pods.iter().filter_map(|pod| pod.data.pointer("/spec/volumes")?.as_array()).flatten();
        let mounted: BTreeSet<&str> = volumes
            .filter_map(|volume| volume.pointer("/persistentVolumeClaim/claimName")?.as_str())
            .collect();

        let resource = ApiResource::erase::<PersistentVolumeClaim>(&());
        let mut claims = self.list(Some(namespace), "persistentvolumeclaims", &resource, "").await;
        claims.retain(|claim| {
            let label = |key: &str| claim.labels().get(key).map(String::as_str);
            (label(PART_OF) == Some(name.as_str())
                && matches!(label(MANAGED_BY), Some(MANAGER | DRUID)))
                || mounted.contains(claim.name_any().as_str())
        });
        self.add_objects("objects/persistentvolumeclaims", &claims, ETCD_CONTAINERS);
    }

    /// Adds the taints and conditions of the pods' nodes.
    async fn collect_nodes(&mut self, pods: &[DynamicObject]) {
        let api: Api<Node> = Api::all(self.remote.cluster.client.clone());
        let names: BTreeSet<&str> =
            pods.iter().filter_map(|pod| pod.data.pointer("/spec/nodeName")?.as_str()).collect();
        for name in names {
            let read = Target::all("get", "nodes").call(api.get(name)).await;
            if let Some(Node { spec, status, .. }) = self.ok_or_note_missing(read) {
                let taints = spec.and_then(|spec| spec.taints);
                let conditions = status.and_then(|status| status.conditions);
                let state = json!({"taints": taints, "conditions": conditions});
                self.add_text(format!("nodes/{name}.json"), &format!("{state:#}\n"));
            }
        }
    }

    /// Adds the admission server's webhook configurations.
    async fn collect_webhooks(&mut self) {
        let label = format!("{PART_OF}={MANAGER}");
        for (title, resource) in [
            (
                "mutatingwebhookconfigurations",
                ApiResource::erase::<MutatingWebhookConfiguration>(&()),
            ),
            (
                "validatingwebhookconfigurations",
                ApiResource::erase::<ValidatingWebhookConfiguration>(&()),
            ),
        ] {
            let objects = self.list(None, title, &resource, &label).await;
            self.add_objects(&format!("installation/{title}"), &objects, INSTALLATION_CONTAINERS);
        }
    }

    /// Adds etcd-warden's own objects. Returns etcd-warden's pods.
    async fn collect_installation(&mut self, home_namespace: &str) -> Vec<DynamicObject> {
        const LABEL: &str = "app.kubernetes.io/name=etcd-warden";

        let deployments = self
            .list(
                Some(home_namespace),
                "deployments.apps",
                &ApiResource::erase::<Deployment>(&()),
                LABEL,
            )
            .await;
        self.add_objects("installation/deployments", &deployments, INSTALLATION_CONTAINERS);
        let pods = self.list_pods(home_namespace, LABEL).await;
        self.add_objects("installation/pods", &pods, INSTALLATION_CONTAINERS);

        if pods.is_empty() {
            self.missing.insert(format!(
                "no pod of etcd-warden was found in the namespace {home_namespace}: check \
                 --controller-namespace"
            ));
        }
        pods
    }

    /// Reads all container logs at once, since each request to a lost node runs into the timeout.
    /// Sidecars are left out, since a sidecar may log anything.
    async fn collect_logs(
        &mut self,
        pods: &[DynamicObject],
        own_containers: &[&str],
        clean: impl Fn(&str) -> String,
    ) {
        let remote = self.remote;
        let wanted = pods.iter().flat_map(|pod| {
            container_runs(pod)
                .filter(|(container, _)| own_containers.contains(container))
                .map(move |log| (pod, log))
        });
        let reads = wanted.map(|(pod, (container, run))| read_log(remote, pod, container, run));

        for read in join_all(reads).await {
            if let Some((file, log)) = self.ok_or_note_missing(read) {
                self.add_text(file, &clean(&log));
            }
        }
    }

    async fn list_pods(&mut self, namespace: &str, labels: &str) -> Vec<DynamicObject> {
        self.list(Some(namespace), "pods", &ApiResource::erase::<Pod>(&()), labels).await
    }

    /// Lists objects, or notes why they are missing. `title` names the resource in that note. An
    /// empty `labels` selects all objects.
    async fn list(
        &mut self,
        namespace: Option<&str>,
        title: &'static str,
        resource: &ApiResource,
        labels: &str,
    ) -> Vec<DynamicObject> {
        let client = self.remote.cluster.client.clone();
        let api: Api<DynamicObject> = match namespace {
            Some(namespace) => Api::namespaced_with(client, namespace, resource),
            None => Api::all_with(client, resource),
        };
        let params = ListParams {
            label_selector: (!labels.is_empty()).then(|| labels.to_owned()),
            ..ListParams::default()
        };

        let listed = Target::list(title, namespace).call(api.list(&params)).await;
        self.ok_or_note_missing(listed).map_or_default(|list| list.items)
    }

    /// Returns the value, or adds the error to `missing`.
    fn ok_or_note_missing<T>(&mut self, read: Result<T, impl Into<RemoteError>>) -> Option<T> {
        read.map_err(|error| self.missing.insert(error.into().to_string())).ok()
    }

    fn add_objects(&mut self, file: &str, objects: &[DynamicObject], own_containers: &[&str]) {
        self.names.extend(objects.iter().map(DynamicObject::name_any));
        if !objects.is_empty() {
            let mut all = json!(objects);
            redact::clean_object(&mut all, own_containers);
            self.add_text(format!("{file}.json"), &format!("{all:#}\n"));
        }
    }

    fn add_text(&mut self, file: String, text: &str) {
        if !text.is_empty() {
            let text = self.withheld.remove_from(text);
            self.files.insert(file, without_credentials(&text).into_owned());
        }
    }
}

/// The run of a container that a log is from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ContainerRun {
    Present,
    Previous,
}

/// Reads the log of a container's present or previous run. Returns the file name for the report,
/// and the log.
async fn read_log(
    remote: &RemoteEtcd,
    pod: &DynamicObject,
    container: &str,
    run: ContainerRun,
) -> Result<(String, String), RemoteError> {
    let previous = run == ContainerRun::Previous;
    let namespace = pod.namespace().unwrap_or_default();
    let name = pod.name_any();

    let api: Api<Pod> = Api::namespaced(remote.cluster.client.clone(), &namespace);
    let params = LogParams {
        container: Some(container.to_owned()),
        previous,
        tail_lines: Some(LOG_LINES),
        ..LogParams::default()
    };
    let log = Target::in_namespace("get", "pods/log", &namespace, &name)
        .call(api.logs(&name, &params))
        .await?;

    let suffix = if previous { ".previous" } else { "" };
    Ok((format!("logs/{name}/{container}{suffix}.log"), log))
}

fn text_at<'o>(object: &'o DynamicObject, pointer: &str) -> &'o str {
    object.data.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// Lists the statuses of a pod's containers.
fn container_statuses(pod: &DynamicObject) -> impl Iterator<Item = &Value> {
    let lists = ["/status/initContainerStatuses", "/status/containerStatuses"];
    lists.into_iter().filter_map(|list| pod.data.pointer(list)?.as_array()).flatten()
}

/// Lists the container logs that a pod has: each with the container's name, and its run. A waiting
/// container has no present run.
fn container_runs(pod: &DynamicObject) -> impl Iterator<Item = (&str, ContainerRun)> {
    container_statuses(pod).flat_map(|status| {
        let name = status.get("name").and_then(Value::as_str);
        let present = status.pointer("/state/waiting").is_none().then_some(ContainerRun::Present);
        let previous = status.pointer("/lastState/terminated").map(|_| ContainerRun::Previous);
        present.into_iter().chain(previous).filter_map(move |run| Some((name?, run)))
    })
}

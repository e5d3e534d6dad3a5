//! Finds out without admission whether a spec can run: a real API server validates its objects and
//! pods, and real etcd starts.

use std::collections::HashMap;
use std::time::Duration;

use etcd_warden::internal::controller::{Etcd, Installation, Kind, Rendered, Target, render_for};
use etcd_warden::internal::member::Config;
use serde_json::{Value, json};

use super::member::Member;
use super::{etcds_in, manifest};
use crate::harness::api::Api;
use crate::harness::{Bed, eventually};

type Outcome = Result<(), String>;

pub struct Runner {
    api: Api,
    /// The outcome for each object that was sent, and for each configuration of etcd.
    pub objects: HashMap<String, Outcome>,
    pub members: HashMap<String, Outcome>,
    pub jobs: usize,
}

/// A namespace without a webhook.
const NAMESPACE: &str = "default";

impl Runner {
    pub fn new(bed: &Bed) -> Self {
        bed.kubectl(&["create", "serviceaccount", "main", "--namespace", NAMESPACE]).ok();
        Self { api: bed.api(), objects: HashMap::new(), members: HashMap::new(), jobs: 0 }
    }

    pub fn run(&mut self, spec: &Value) -> Outcome {
        self.create("v1", "pods", &without_empty_fields(pod_as_written(spec)))?;
        let answer = self.api.post(&format!("{}?dryRun=All", etcds_in(NAMESPACE)), &manifest(spec));
        let mut stored =
            if answer.is_ok() { answer.body } else { return Err(answer.message().to_owned()) };
        stored["metadata"]["uid"] = json!("5d1c");
        if let Some(highest) = spec.pointer("/autoscaling/storage/maxQuota") {
            stored["spec"]["etcd"]["quota"] = highest.clone();
        }
        let etcd = Etcd::read(&serde_json::from_value(stored).unwrap())
            .map_err(|error| error.to_string())?;
        let mut installation = Installation::default();
        installation.etcd_image = Some("etcd:v3.6.4".to_owned());
        "etcd-warden:1".clone_into(&mut installation.agent_image);
        let rendered = render_for(&installation, &etcd, &Target::from_etcd(&etcd))
            .map_err(|error| error.to_string())?;
        for Rendered { kind, object, .. } in &rendered {
            self.create(kind.api_version(), kind.resource().split('.').next().unwrap(), object)?;
        }
        let of_kind =
            |wanted| &rendered.iter().find(|rendered| rendered.kind == wanted).unwrap().object;
        let set = &of_kind(Kind::StatefulSet)["spec"];
        self.create_pod_of(set)?;
        self.create_schedules(spec)?;
        let mut containers = set["template"]["spec"]["containers"].as_array().unwrap().iter();
        if spec["backup"]["store"].is_object()
            && !containers.any(|it| it["name"] == "backup-restore")
        {
            return Err("it has a store, and no container takes backups".to_owned());
        }

        let config = Config::read(of_kind(Kind::ConfigMap)["data"][Config::KEY].as_str().unwrap())?;
        let container = &set["template"]["spec"]["containers"][0];
        let variables = container["env"].as_array().unwrap().iter();
        let variables = variables.filter_map(|entry| {
            Some((entry["name"].as_str()?.to_owned(), entry["value"].as_str()?.to_owned()))
        });
        let minor = ["3.5", "3.7"]
            .into_iter()
            .find(|minor| container["image"].as_str().unwrap().contains(minor))
            .unwrap_or("3.6");
        let member = Member {
            config: Config { replicas: 1, ..config },
            settings: etcd.spec.etcd.settings,
            variables: variables.collect(),
            minor: minor.to_owned(),
        };
        let key = json!([
            member.config.endpoints,
            member.config.etcd,
            member.settings,
            member.variables,
            minor
        ]);
        self.members.entry(key.to_string()).or_insert_with(|| member.serve_client()).clone()
    }

    /// Lets the running controller create the `CronJob` that verifies backups, and creates a pod of
    /// it.
    pub fn run_verification(&mut self, spec: &Value) -> Outcome {
        let mut spec = spec.clone();
        if !["S3", "aws", "gcp"].map(Value::from).contains(&spec["backup"]["store"]["provider"]) {
            return Ok(());
        }

        spec["backup"]
            .as_object_mut()
            .unwrap()
            .entry("verificationSchedule")
            .or_insert_with(|| json!("0 3 * * *"));
        self.jobs += 1;

        let namespace = format!("verification-{}", self.jobs);
        self.api.post("/api/v1/namespaces", &json!({"metadata": {"name": namespace}})).ok();
        self.api.post(&etcds_in(&namespace), &manifest(&spec)).ok();
        let mut job = eventually(Duration::from_mins(1), &format!("the CronJob of {spec}"), || {
            let job = self
                .api
                .get(&format!("/apis/batch/v1/namespaces/{namespace}/cronjobs/main-verify"));
            job.is_ok().then_some(job.body)
        });

        let mut pod = job["spec"]["jobTemplate"]["spec"]["template"].take();
        pod["metadata"]["name"] = json!("main-verify");
        self.create("v1", "pods", &pod)
    }

    /// The API server checks much of a pod and its claim only when the StatefulSet's controller
    /// creates them.
    fn create_pod_of(&mut self, set: &Value) -> Outcome {
        let (mut pod, mut claim) =
            (set["template"].clone(), set["volumeClaimTemplates"][0].clone());
        let volume = claim["metadata"]["name"].take();
        claim["metadata"]["name"] = json!(format!("{}-main-0", volume.as_str().unwrap()));
        let volume = json!({
            "name": volume,
            "persistentVolumeClaim": {"claimName": claim["metadata"]["name"]}
        });
        pod["spec"]["volumes"].as_array_mut().unwrap().push(volume);
        pod["metadata"]["name"] = json!("main-0");
        self.create("v1", "persistentvolumeclaims", &claim)?;
        self.create("v1", "pods", &pod)
    }

    /// A schedule is valid if a `CronJob` can have it. etcd-druid also writes Sunday as 7.
    fn create_schedules(&mut self, spec: &Value) -> Outcome {
        let blocks = spec.as_object().unwrap().values().filter_map(Value::as_object);
        for block in blocks {
            for (_, schedule) in block.iter().filter(|(name, _)| name.ends_with("chedule")) {
                let pod =
                    json!({"restartPolicy": "Never", "containers": [{"name": "a", "image": "a"}]});
                let job = json!({"schedule": schedule.as_str().unwrap().replace("6,7", "6,0"), "timeZone": block.get("timeZone"),
                    "jobTemplate": {"spec": {"template": {"spec": pod}}}});
                self.create(
                    "batch/v1",
                    "cronjobs",
                    &json!({"metadata": {"name": "a"}, "spec": job}),
                )?;
            }
        }

        Ok(())
    }

    fn create(&mut self, version: &str, resource: &str, object: &Value) -> Outcome {
        let send = || {
            let root = if version == "v1" { "api" } else { "apis" };
            let answer = self.api.post(
                &format!(
                    "/{root}/{version}/namespaces/{NAMESPACE}/{resource}?dryRun=All&fieldValidation=Strict"
                ),
                object,
            );
            let exists = resource == "serviceaccounts" && answer.code == 409;
            if answer.is_ok() || exists { Ok(()) } else { Err(answer.message().to_owned()) }
        };
        self.objects.entry(object.to_string()).or_insert_with(send).clone()
    }
}

/// Returns a pod with all further variables and volumes, also those that this controller leaves
/// out.
fn pod_as_written(spec: &Value) -> Value {
    let containers = ["etcd", "backup"].map(|name| {
        json!({
            "name": name,
            "image": "a",
            "env": spec[name]["env"],
            "volumeMounts": spec[name]["volumeMounts"]
        })
    });
    json!({
        "metadata": {"name": "main-0"},
        "spec": {"serviceAccountName": "main", "containers": containers, "volumes": spec["volumes"]}
    })
}

/// The controller takes an empty string in these types for absent.
fn without_empty_fields(value: Value) -> Value {
    match value {
        Value::Array(items) => items.into_iter().map(without_empty_fields).collect(),
        Value::Object(fields) => fields
            .into_iter()
            .filter(|(_, value)| value != "")
            .map(|(name, value)| (name, without_empty_fields(value)))
            .collect(),
        other => other,
    }
}

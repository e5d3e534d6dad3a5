//! TLS and authentication in the model: Secrets, and the promise that all running members can work together.

use std::collections::BTreeMap;
use std::rc::Rc;

use etcd_warden::controller::Secret;
use etcd_warden::member::{Authentication, ClusterId, SecurityReport};

use super::kubernetes::{Kubernetes, Pod};
use super::world::World;

impl Pod {
    fn has(&self, text: &str) -> bool {
        let container = &self.template["spec"]["containers"][0];
        let mounts = container["volumeMounts"].as_array().unwrap().iter().map(|mount| &mount["mountPath"]);
        container["command"].as_array().unwrap().iter().chain(mounts).any(|word| word == text)
    }

    fn has_token_key(&self) -> bool {
        self.has("/var/etcd/token")
    }
}

impl Kubernetes {
    /// Returns `false` if the Secret has changed since it was read.
    pub fn write_secret(&mut self, secret: &Secret) -> bool {
        let stored = self.secrets.iter().find(|stored| stored.name == secret.name);
        if stored.and_then(|stored| stored.version.as_ref()) != secret.version.as_ref() {
            return false;
        }
        let mut secret = secret.clone();
        secret.version = Some(self.next().to_string());
        let all = Rc::make_mut(&mut self.secrets);
        all.retain(|stored| stored.name != secret.name);
        all.push(secret);
        true
    }
}

impl World {
    /// Returns what the voters of an Etcd report about authentication.
    pub fn security_reports(&self, site: &Kubernetes) -> BTreeMap<String, SecurityReport> {
        let report = |(ordinal, pod): (&u32, &Pod)| {
            let cluster = pod.report.as_ref().filter(|_| pod.ready)?.1.cluster?;
            let mut report = SecurityReport::default();
            report.authentication = match (self.upkeep.authenticated.contains(&cluster), pod.has_token_key())
            {
                (true, true) => Some(Authentication::Enabled),
                (true, false) => Some(Authentication::Denied),
                (false, has_key) => has_key.then_some(Authentication::Disabled),
            };
            Some((site.pod(*ordinal), report))
        };
        site.pods.iter().filter(|_| !site.secrets.is_empty()).filter_map(report).collect()
    }

    /// Checks that the pods of an Etcd can talk to each other, and that none is locked out.
    pub fn check_security(&mut self, site: usize, cluster: ClusterId) {
        let site = &self.sites[site];
        let pods = || site.pods.values().filter(|_| !site.secrets.is_empty());
        let is_split = [("/var/etcd/ssl/peer/ca", "--plain=peers"), ("/var/etcd/ssl/ca", "--plain=clients")]
            .iter()
            .any(|(ca, both)| {
                pods().any(|pod| !pod.has(ca)) && pods().any(|pod| pod.has(ca) && !pod.has(both))
            });
        let is_locked_out =
            self.upkeep.authenticated.contains(&cluster) && pods().any(|pod| !pod.has_token_key());
        if is_split {
            self.violation("one pod has no certificates, and another only speaks TLS".to_owned());
        }
        if is_locked_out {
            self.violation("authentication is enabled, and a pod has no key".to_owned());
        }
    }
}

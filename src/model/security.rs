//! TLS and authentication in the model: Secrets, and the promise that all running members can work
//! together.

use std::rc::Rc;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::kubernetes::Kubernetes;
use super::obstacles::Obstacle;
use super::pod::Pod;
use super::world::{BEGIN, World};
use crate::base::member::format::decode;
use crate::base::member::security::Logins;
use crate::base::member::users::Users;
use crate::base::member::{Authentication, ClusterId, Config, SecurityReport};
use crate::base::pki::check::{CertificateFinding, KeyMaterial};
use crate::base::pki::cluster::ClusterCa;
use crate::base::pki::fingerprints;
use crate::controller::observe::secrets::authority_keys;
use crate::controller::secret::Secret;
use crate::controller::tests::effects::issuers::signed;
use crate::etcd::desired::Port;

/// The Secret with a certificate that looks right, and that etcd rejects from a peer.
pub(super) const MISFIT: &str = "misfit";
pub(super) const REJECTED: &str = "a peer is rejected";

impl Pod {
    pub(super) fn demands_peer_tls(&self) -> bool {
        self.has("/var/etcd/ssl/peer/ca") && !self.has("--plain=peers")
    }

    fn peer_secret(&self) -> Option<&str> {
        let spec = &self.template["spec"];
        let mount = spec["containers"][0]["volumeMounts"]
            .as_array()?
            .iter()
            .find(|mount| mount["mountPath"] == "/var/etcd/ssl/peer/server")?;
        spec["volumes"].as_array()?.iter().find(|volume| volume["name"] == mount["name"])?["secret"]
            ["secretName"]
            .as_str()
    }

    fn distrusts(&self, secret: &Secret, now: Timestamp) -> bool {
        let [certificate, key] = ["tls.crt", "tls.key"].map(|key| secret.text(key).as_bytes());
        KeyMaterial { certificate, key, authorities: self.trusted.as_bytes() }.check_client(now)
            == Err(CertificateFinding::Untrusted)
    }

    fn has(&self, text: &str) -> bool {
        let container = &self.template["spec"]["containers"][0];
        let mounts =
            container["volumeMounts"].as_array().unwrap().iter().map(|mount| &mount["mountPath"]);
        container["command"].as_array().unwrap().iter().chain(mounts).any(|word| word == text)
    }

    fn has_token_key(&self) -> bool {
        self.has("/var/etcd/token")
    }
}

impl Kubernetes {
    pub(super) fn wanted_users(&self) -> Option<Users> {
        self.text(&Config::name(&self.etcd.name), Users::KEY).map(|text| decode(text).unwrap())
    }

    fn peer_secret(&self, pod: &Pod) -> Option<&Secret> {
        pod.peer_secret().and_then(|name| self.secrets.iter().find(|secret| secret.name == name))
    }

    /// Whether a member runs with a CA, and its Secret is gone or has a certificate of another one.
    pub(super) fn lacks_trusted_ca(&self, now: Timestamp) -> bool {
        let lacks =
            |pod: &Pod| self.peer_secret(pod).is_none_or(|secret| pod.distrusts(secret, now));
        self.pods.values().any(|pod| !pod.trusted.is_empty() && lacks(pod))
    }

    /// Stores a Secret with a certificate for both ports, of the present CA of cert-manager.
    pub(super) fn sign(&mut self, name: &str) {
        let hosts = (0..7)
            .map(|ordinal| format!("main-{ordinal}.main-peer.shop.svc"))
            .chain(["main-client.shop.svc".to_owned()]);
        Rc::make_mut(&mut self.secrets).retain(|stored| stored.name != name);
        self.write_secret(&signed(name, &format!("model {}", self.issuer), hosts, BEGIN));
    }

    /// Whether the peers have changed over to the present CA of cert-manager, if they use it.
    pub(super) fn has_present_issuer(&self) -> bool {
        let is_used = self.etcd.spec.etcd.peer_url_tls.is_none()
            && self
                .etcd
                .spec
                .security
                .tls
                .as_ref()
                .is_some_and(|tls| tls.peer_issuer_ref.is_some());
        let mut issued = self
            .secrets
            .iter()
            .filter(|secret| is_used && self.certificates.contains_key(&secret.name));
        issued.all(|secret| self.pods.values().all(|pod| *pod.trusted == *secret.text("ca.crt")))
    }

    /// Does cert-manager's work for a Certificate.
    pub(super) fn issue(&mut self, mut certificate: Value) {
        let name = certificate["spec"]["secretName"].as_str().unwrap().to_owned();
        self.sign(&name);
        certificate["status"] = json!({"conditions": [{"type": "Ready", "status": "True"}]});
        self.certificates.insert(name, certificate);
    }

    /// Returns `false` if the Secret has changed since it was read.
    pub(super) fn write_secret(&mut self, secret: &Secret) -> bool {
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
    /// Returns what a voter reports about TLS and authentication.
    pub(super) fn security_report(
        &self,
        site: usize,
        pod: &Pod,
        cluster: ClusterId,
    ) -> SecurityReport {
        let authentication =
            match (self.upkeep.authenticated.contains_key(&cluster), pod.has_token_key()) {
                (true, true) => Some(Authentication::Enabled),
                (true, false) => Some(Authentication::Denied),
                (false, has_key) => has_key.then_some(Authentication::Disabled),
            };
        let mut others = self.sites[site].pods.values().filter(|other| other.uid != pod.uid);
        let fails = pod.demands_peer_tls()
            && others.any(|other| {
                self.rejects(&pod.claim, &other.claim) || self.rejects(&other.claim, &pod.claim)
            });

        let handshake = (fails && !self.has(Obstacle::BrokenPeers)).then(|| REJECTED.to_owned());
        let checked = self.sites[site].wanted_users().zip(self.upkeep.authenticated.get(&cluster));
        let checked = checked.map(|(wanted, present)| Logins {
            rejected: (wanted.revision != *present).then(|| "root".to_owned()),
            absent_users: (wanted.revision == *present).then(Vec::new),
            revision: wanted.revision,
            auth_revision: 1,
            ..Logins::default()
        });

        let logins = pod.has_token_key().then(|| checked.unwrap_or_default());
        let peer_cas = fingerprints(&pod.trusted).map(|(hash, _)| hash).collect();
        SecurityReport { authentication, handshake, peer_cas, logins, ..SecurityReport::default() }
    }

    /// Gives the first Etcd's Secret other CAs, which know nothing of the present ones.
    pub(super) fn overwrite_cas(&mut self) {
        let (now, site) = (self.time(), &mut self.sites[0]);
        let Some(mut secret) = site.secrets.iter().find(|it| it.name == "main-ca").cloned() else {
            return;
        };
        for port in Port::ALL {
            let ca =
                ClusterCa::create("earlier", "", None, now, Duration::from_hours(87_600)).unwrap();
            let values = [&ca.certificate, &ca.key, &ca.links, &ca.former]
                .map(|it| it.as_bytes().to_vec().into());
            secret.data.extend(authority_keys(port).into_iter().zip(values));
        }

        site.write_secret(&secret);
        self.upkeep.has_other_ca = true;
    }

    /// Whether the member on one volume rejects connections from that on another.
    pub(super) fn rejects(&self, server: &str, client: &str) -> bool {
        let pod = |volume: &str| self.sites[0].pods.values().find(|pod| pod.claim == volume);
        self.upkeep.has_misfits
            && server != client
            && pod(server).is_some_and(Pod::demands_peer_tls)
            && pod(client).and_then(Pod::peer_secret) == Some(MISFIT)
    }

    /// etcd reads its CAs when it starts, and its certificate for each connection.
    pub(super) fn read_authorities(&mut self, at: usize, ordinal: u32) {
        let site = &mut self.sites[at];
        let trusted =
            site.peer_secret(&site.pods[&ordinal]).map(|secret| secret.text("ca.crt").into());
        site.pods.get_mut(&ordinal).unwrap().trusted = trusted.unwrap_or_default();
        self.check_trust(at);
    }

    /// Checks that each member which depends on TLS accepts the CA of each other one.
    pub(super) fn check_trust(&mut self, site: usize) {
        let site = &self.sites[site];
        // Members that all reject each other have no trust to lose while they are repaired.
        let is_broken =
            |pod: &Pod| self.upkeep.had_broken_peers && pod.peer_secret() == Some(MISFIT);
        let pods = || site.pods.values().filter(|pod| !pod.trusted.is_empty() && !is_broken(pod));
        let distrusts = |pod: &Pod, secret: &Secret| pod.distrusts(secret, self.time());

        // An agent keeps the former certificate if its own etcd would reject the new one.
        let used = |pod: &Pod| {
            site.peer_secret(pod).filter(|it| !(self.upkeep.has_other_ca && distrusts(pod, it)))
        };
        let is_split = pods().filter(|pod| pod.demands_peer_tls()).any(|pod| {
            pods()
                .filter(|other| other.uid != pod.uid)
                .filter_map(used)
                .any(|secret| distrusts(pod, secret))
        });
        if is_split && self.obstacles.is_empty() {
            self.violation("a member doesn't trust the certificate of another".to_owned());
        }
    }

    /// Checks that the pods of an Etcd can talk to each other, and that none is locked out.
    pub(super) fn check_security(&mut self, site: usize, cluster: ClusterId) {
        let site = &self.sites[site];
        let pods = || site.pods.values().filter(|_| !site.secrets.is_empty());
        let is_split =
            [("/var/etcd/ssl/peer/ca", "--plain=peers"), ("/var/etcd/ssl/ca", "--plain=clients")]
                .iter()
                .any(|(ca, both)| {
                    pods().any(|pod| !pod.has(ca))
                        && pods().any(|pod| pod.has(ca) && !pod.has(both))
                });

        let is_locked_out = self.upkeep.authenticated.contains_key(&cluster)
            && pods().any(|pod| !pod.has_token_key());
        if is_split {
            self.violation("one pod has no certificates, and another only speaks TLS".to_owned());
        }
        if is_locked_out {
            self.violation("authentication is enabled, and a pod has no key".to_owned());
        }
    }
}

//! The Secrets that the controller creates and renews. Apart from the new keys and passwords, which are random, the plan is pure.
//!
//! | file | what is in it |
//! |---|---|
//! | `authorities` | the CAs, and their rotation |
//! | `certificates` | what they or cert-manager issue |
//! | `bundle` | how peers change over to another CA of cert-manager |
//! | `renewal` | when the next certificate is due |

mod authorities;
mod bundle;
mod certificates;
mod renewal;

use std::collections::BTreeMap;

use zeroize::Zeroizing;

use crate::controller::observe::Observed;
use crate::controller::observe::secrets::{CERTIFICATE, KEY, Secrets};
use crate::controller::observe::security::ChangeoverStage;
use crate::controller::plan::{Plan, Progress, Write};
use crate::controller::render::protection::{binding_host, overlapping_cas};
use crate::controller::render::users::binding_of_source;
use crate::controller::secret::{Data, Secret};
use crate::etcd::desired::{Binding, CA_KEY, Holder, OwnSecret, Port};
use crate::member::Scheme;
use crate::member::security::{APPLICATION, PASSWORD, ROOT, TOKEN_KEY};
use crate::pki::check::Pair;
use crate::text::hexadecimal;

pub(in crate::controller) use certificates::certificate_names;
pub(in crate::controller) use renewal::time_to_renewal;

const OPAQUE: &str = "Opaque";
const GATEWAY_CERTIFICATE: &str = "gateway.crt";
const GATEWAY_KEY: &str = "gateway.key";

/// Makes the plan, with the Secrets as they are.
struct Planner<'a> {
    observed: &'a Observed,
    secrets: Secrets<'a>,
    writes: Vec<Write>,
    /// Why something can't be created.
    faults: Vec<String>,
}

pub(super) fn next(observed: &Observed, plan: &mut Plan) -> Progress {
    let fault = observed.secrets_fault.clone().map(Progress::Stalled);
    let is_needed =
        observed.etcd.has_finalizer() && !(observed.etcd.is_terminating && observed.pods.is_empty());
    let Some(secrets) = Secrets::of(observed).filter(|_| is_needed) else {
        return fault.unwrap_or(Progress::Done);
    };
    let mut planner = Planner { observed, secrets, writes: Vec::new(), faults: Vec::new() };
    let [peers, clients] = planner.authorities();
    planner.certificates(Port::Peers, peers.as_ref());
    let issued = planner.certificates(Port::Clients, clients.as_ref());
    if let Some(changeover) = &observed.security.changeover {
        let place = overlapping_cas(&observed.etcd);
        planner.put(&place.secret, OPAQUE, data([(&place.key, &changeover.trusted)]));
    }
    planner.credentials();
    for binding in observed.etcd.desired().bindings() {
        planner.binding(binding, &issued);
    }
    let working =
        (!planner.writes.is_empty()).then(|| Progress::Working("Secrets are being written".to_owned()));
    plan.write(planner.writes);
    let fault = fault.or_else(|| planner.faults.into_iter().next().map(Progress::Stalled));
    fault.or(working).unwrap_or(Progress::Done)
}

fn data<const N: usize>(values: [(&str, &str); N]) -> Data {
    values.into_iter().map(|(key, value)| (key.to_owned(), value.as_bytes().to_vec().into())).collect()
}

/// Returns so many random bytes, in hexadecimal.
fn random<const N: usize>() -> Option<Zeroizing<String>> {
    let mut bytes = Zeroizing::new([0; N]);
    aws_lc_rs::rand::fill(&mut *bytes).ok().map(|()| hexadecimal(&*bytes).into())
}

impl Planner<'_> {
    /// Writes a Secret unless it has this content, or another owner.
    fn put(&mut self, name: &str, kind: &str, data: Data) {
        let etcd = &self.observed.etcd.name;
        let new = || Secret {
            name: name.to_owned(),
            version: None,
            etcd: Some(etcd.clone()),
            kind: kind.to_owned(),
            data: Data::new(),
        };
        let secret = self.secrets.find(name).cloned().unwrap_or_else(new);
        // Etcds of one cluster share their CAs.
        let is_shared = kind == authorities::TYPE && secret.kind == kind;
        let is_own = secret.etcd.as_ref().is_some_and(|owner| owner == etcd || is_shared);
        if !is_own {
            self.faults.push(format!(
                "the Secret {name} exists, and wasn't created for this Etcd: delete it, or rename the Etcd"
            ));
        } else if secret.data != data {
            self.writes.push(Write::PutSecret(Secret { data, ..secret }));
        }
    }

    fn value(&self, name: &str, key: &str) -> Option<Zeroizing<String>> {
        let value = self.secrets.find(name)?.text(key);
        (!value.is_empty()).then(|| value.to_owned().into())
    }

    /// Generates the key that signs tokens, and the password of root unless the spec names one.
    fn credentials(&mut self) {
        let (etcd, security) = (&self.observed.etcd, &self.observed.security);
        let name = OwnSecret::TokenKey.name(&etcd.name);
        let is_needed = security.wanted.authentication.is_some() || security.next.authentication.is_some();
        if let Some(key) = random::<32>().filter(|_| is_needed && self.value(&name, TOKEN_KEY).is_none()) {
            self.put(&name, OPAQUE, data([(TOKEN_KEY, &key)]));
        }
        let generated =
            security.wanted.authentication.as_ref().filter(|_| etcd.spec.etcd.auth_secret_ref.is_none());
        if let Some(root) = generated.map(|credentials| &credentials.root)
            && self.secrets.find(&root.secret).is_none_or(|secret| secret.get(&root.key).is_none())
            && let Some(password) = random::<16>()
        {
            self.put(&root.secret, OPAQUE, data([("username", ROOT), (&root.key, &password)]));
        }
    }

    /// Whether the members reject what cert-manager has issued for an application, and accept what its binding has.
    fn is_premature(&self, issued: &Data, binding: Option<&Secret>) -> bool {
        let has_own_ca = self.observed.etcd.desired().has_own_ca(Port::Clients);
        let names = self.observed.security.next.clients.secrets().filter(|_| !has_own_ca);
        let Some(trusted) = names.and_then(|names| self.value(&names.ca, &names.ca_key)) else {
            return false;
        };
        let works = |data: &Data| {
            data.get(CERTIFICATE).zip(data.get(KEY)).is_some_and(|(certificate, key)| {
                let pair = Pair { certificate, key, authorities: trusted.as_bytes() };
                pair.check_client(self.observed.now).is_ok()
            })
        };
        !works(issued) && binding.is_some_and(|binding| works(&binding.data))
    }

    /// Plans the Secret for an application, given the issued certificates.
    fn binding(&mut self, binding: Binding<'_>, issued: &BTreeMap<String, Data>) {
        let (etcd, security) = (&self.observed.etcd, &self.observed.security);
        let name = binding.secret(&etcd.name);
        let has_user = security.wanted.authentication.is_some() || security.next.authentication.is_some();
        let before = self.secrets.find(&name).filter(|secret| secret.etcd.is_some());
        if !has_user && etcd.spec.security.tls.is_none() && before.is_none() {
            return;
        }
        let (host, port) = (binding_host(etcd), etcd.desired().client_port());
        let url = format!("{}://{host}:{port}", Scheme::with_tls(security.clients_use_tls()).name());
        let mut values = data([
            ("type", "etcd"),
            ("provider", "etcd-warden"),
            ("host", &host),
            ("port", &port.to_string()),
            ("uri", &url),
            ("endpoints", &url),
        ]);
        let (present, wanted) = (security.next.clients.secrets(), security.wanted.clients.secrets());
        let changeover = security.changeover.as_ref();
        let is_trusted = changeover
            .map_or_else(|| present.is_none() || present == wanted, |it| it.stage != ChangeoverStage::Trust);
        match (issued.get(&binding.holder()), present) {
            // While other Secrets wait for their turn, applications need what works with the present ones.
            (Some(application), _) if is_trusted && !self.is_premature(application, before) => {
                values.extend(application.clone());
                values.extend(changeover.map(|it| data([(CA_KEY, &it.trusted)])).unwrap_or_default());
                let gateway = issued.get(Holder::Gateway.as_ref());
                for (key, from) in [(GATEWAY_CERTIFICATE, CERTIFICATE), (GATEWAY_KEY, KEY)] {
                    values.extend(
                        gateway.and_then(|gateway| Some((key.to_owned(), gateway.get(from)?.clone()))),
                    );
                }
            }
            (_, Some(names)) => {
                let ca = self.value(&names.ca, &names.ca_key);
                let kept = before.filter(|before| {
                    changeover.is_some() || ca.as_ref().is_none_or(|ca| **ca == before.text(CA_KEY))
                });
                let kept: BTreeMap<_, _> = kept.into_iter().flat_map(|before| before.data.clone()).collect();
                values.extend(kept.into_iter().filter(|(key, _)| {
                    [CA_KEY, CERTIFICATE, KEY, GATEWAY_CERTIFICATE, GATEWAY_KEY].contains(&key.as_str())
                }));
                values.extend(ca.map(|ca| data([(CA_KEY, &ca)])).unwrap_or_default());
            }
            (_, None) => {}
        }
        for (known, key) in [("certificates", CA_KEY), ("private-key", KEY)] {
            values.extend(values.get(key).cloned().map(|value| (known.to_owned(), value)));
        }
        let of_source = || {
            let source = self.secrets.find(&binding_of_source(etcd, binding)?)?;
            self.value(&source.name, PASSWORD).filter(|_| source.etcd.is_some() && security.is_shared)
        };
        if let Some(password) =
            self.value(&name, PASSWORD).or_else(of_source).or_else(random::<16>).filter(|_| has_user)
        {
            values.extend(data([("username", binding.user.unwrap_or(APPLICATION)), (PASSWORD, &password)]));
        }
        self.put(&name, "servicebinding.io/etcd", values);
    }
}

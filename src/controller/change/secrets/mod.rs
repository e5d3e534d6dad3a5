//! The Secrets that the controller creates and renews. Apart from the new keys and passwords, which
//! are random, the plan is pure.

mod authorities;
mod binding;
mod bundle;
mod certificates;
mod renewal;

use data_encoding::HEXLOWER;
use zeroize::Zeroizing;

use crate::base::member::security::{ROOT, TOKEN_KEY};
use crate::controller::observe::Observed;
use crate::controller::observe::secrets::Secrets;
use crate::controller::plan::{Plan, Progress, Write};
use crate::controller::render::protection::client_ca_bundle;
use crate::controller::secret::{Secret, SecretData};
use crate::controller::way_out::{Stall, WayOut};
use crate::etcd::desired::{OwnSecret, Port};

pub(crate) use certificates::certificate_names;
pub(crate) use renewal::time_to_renewal;

const OPAQUE: &str = "Opaque";

/// Plans the writes to an Etcd's Secrets.
struct SecretPlanner<'a> {
    observed: &'a Observed,
    secrets: Secrets<'a>,
    writes: Vec<Write>,
    /// Why something can't be created.
    errors: Vec<Stall>,
}

pub(super) fn next(observed: &Observed, plan: &mut Plan) -> Progress {
    let progress = plan_secrets(observed, plan);
    match &observed.inputs.secrets_error {
        Some(error) => Stall::from_rejection(error).into(),
        None => progress,
    }
}

fn plan_secrets(observed: &Observed, plan: &mut Plan) -> Progress {
    let etcd = &observed.inputs.etcd;
    let has_ended = etcd.is_terminating && observed.inputs.pods.is_empty();
    if !etcd.has_finalizer() || has_ended {
        return Progress::Done;
    }
    let Some(secrets) = Secrets::from_inputs(&observed.inputs) else { return Progress::Done };

    let mut planner = SecretPlanner { observed, secrets, writes: Vec::new(), errors: Vec::new() };
    let authorities = planner.authorities();
    planner.certificates(Port::Peers, authorities.peers.as_ref());
    let issued = planner.certificates(Port::Clients, authorities.clients.as_ref());

    if let Some(changeover) = &observed.security.changeover {
        let place = client_ca_bundle(etcd);
        planner.put(&place.secret, OPAQUE, data([(&place.key, &changeover.trusted)]));
    }

    planner.credentials();
    for binding in etcd.desired().bindings() {
        planner.binding(binding, &issued);
    }

    let has_writes = !planner.writes.is_empty();
    plan.write(planner.writes);
    match planner.errors.into_iter().next() {
        Some(error) => Progress::Stalled(error),
        None if has_writes => Progress::Working("Secrets are being written".to_owned()),
        None => Progress::Done,
    }
}

fn data<const N: usize>(values: [(&str, &str); N]) -> SecretData {
    values
        .into_iter()
        .map(|(key, value)| (key.to_owned(), value.as_bytes().to_vec().into()))
        .collect()
}

/// Returns `N` random bytes, in hexadecimal.
fn random<const N: usize>() -> Option<Zeroizing<String>> {
    let mut bytes = Zeroizing::new([0; N]);
    aws_lc_rs::rand::fill(&mut *bytes).ok().map(|()| HEXLOWER.encode(&*bytes).into())
}

impl SecretPlanner<'_> {
    /// Writes a Secret of the type `kind`, unless it has this content already. A Secret of another
    /// owner adds an error instead.
    fn put(&mut self, name: &str, kind: &str, data: SecretData) {
        let etcd = &self.observed.inputs.etcd.name;
        let secret = self.secrets.find(name).cloned().unwrap_or_else(|| Secret {
            name: name.to_owned(),
            version: None,
            etcd: Some(etcd.clone()),
            kind: kind.to_owned(),
            data: SecretData::new(),
        });

        // Etcds of one cluster share their CAs.
        let is_shared = kind == authorities::TYPE && secret.kind == kind;
        let is_own = secret.etcd.as_ref().is_some_and(|owner| owner == etcd || is_shared);
        if !is_own {
            let cause = format!("the Secret {name} exists, and wasn't created for this Etcd");
            self.note_foreign(cause, "Secret", name);
        } else if secret.data != data {
            self.writes.push(Write::PutSecret(Secret { data, ..secret }));
        }
    }

    fn note_foreign(&mut self, cause: String, kind: &'static str, name: &str) {
        self.errors.push(Stall::new(cause, WayOut::for_foreign_object(self.observed, kind, name)));
    }

    /// Returns the value of a key in a Secret, unless it is missing or empty.
    fn value(&self, name: &str, key: &str) -> Option<Zeroizing<String>> {
        let value = self.secrets.find(name)?.text(key);
        (!value.is_empty()).then(|| value.to_owned().into())
    }

    /// Generates the key that signs tokens, and root's password unless the spec names a password.
    fn credentials(&mut self) {
        let etcd = &self.observed.inputs.etcd;
        let security = &self.observed.security;
        let name = OwnSecret::TokenKey.name(&etcd.name);
        let is_needed =
            security.wanted.authentication.is_some() || security.next.authentication.is_some();
        if is_needed
            && self.value(&name, TOKEN_KEY).is_none()
            && let Some(key) = random::<32>()
        {
            self.put(&name, OPAQUE, data([(TOKEN_KEY, &key)]));
        }

        if etcd.spec.etcd.auth_secret_ref.is_none()
            && let Some(root) =
                security.wanted.authentication.as_ref().map(|credentials| &credentials.root)
            && self.secrets.find(&root.secret).is_none_or(|secret| secret.get(&root.key).is_none())
            && let Some(password) = random::<16>()
        {
            self.put(&root.secret, OPAQUE, data([("username", ROOT), (&root.key, &password)]));
        }
    }
}

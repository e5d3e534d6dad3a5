//! Reads and writes the objects behind the webhook's self-managed certificates: the Secret with the
//! CAs, and the two webhook configurations that must trust them.

use std::time::SystemTime;

use futures_util::{Stream, StreamExt};
use k8s_openapi::api::core::v1::{ObjectReference, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{Patch, PatchParams, PostParams};
use kube::core::DynamicObject;
use kube::runtime::WatchStreamExt;
use kube::runtime::events::{Event, EventType, Recorder, Reporter};
use kube::runtime::watcher::watch_object;
use kube::{Api, Client};

use super::Settings;
use super::hooks::{ConfigurationKind, FIELD_MANAGER, KINDS, WebhookConfiguration};
use super::secret::{CaSecret, ForeignSecretError, StoredCas, wipe};
use crate::base::kubernetes::{CallError, Target, api_server_time, causes};

/// Access to the API server, and the names of the objects to manage.
#[derive(Clone)]
pub struct Access {
    client: Client,
    pub(super) settings: Settings,
    reporter: Reporter,
}

/// Why a request or a step failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum CaError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    ForeignSecret(#[from] ForeignSecretError),
    #[error("can't make a certificate: {0}")]
    Issue(#[from] rcgen::Error),
    #[error("there is no CA yet: the replica with the lease creates one")]
    NoCa,
    #[error("the new CA is announced in the webhook configurations, and signs in a moment")]
    CaOnlyAnnounced,
    #[error("the CA has expired: the replica with the lease creates a new one")]
    CaExpired,
    #[error(
        "the CA is not valid yet by the API server's clock: the replica with the lease creates a \
         new one"
    )]
    CaNotValidYet,
    #[error("a new CA signs, and not every webhook configuration trusts it: the old leaf is kept")]
    NewCaUntrusted,
    #[error(
        "{kind} {name:?} does not trust this replica's CA yet: the replica with the lease corrects \
         that"
    )]
    ReplicaUntrusted { kind: &'static str, name: String },
    #[error(
        "{kind} {name:?} is not there, and nothing calls this server by it: install it, or name it \
         with --webhook-configuration"
    )]
    NoConfiguration { kind: &'static str, name: String },
    #[error(
        "clientConfig.caBundle of {kind} {name:?} is overwritten again and again by {writer}: it \
         is restored later and later; that client must leave the field alone"
    )]
    BundleConflict { kind: &'static str, name: String, writer: String },
}

impl Access {
    /// Creates the access. `identity` names this replica in events.
    pub fn new(client: Client, settings: Settings, identity: String) -> Self {
        let reporter = Reporter { controller: "etcd-warden".to_owned(), instance: Some(identity) };
        Self { client, settings, reporter }
    }

    /// Returns the time by which the API server validates certificates.
    pub(super) async fn read_clock(&self) -> Result<SystemTime, CallError> {
        api_server_time(&self.client).await
    }

    /// Reads the CAs. A missing Secret counts as one without CAs and without metadata.
    pub(super) async fn read_secret(&self) -> Result<CaSecret, CaError> {
        let Settings { namespace, secret: name, .. } = &self.settings;
        let target = Target::in_namespace("get", "secrets", namespace, name);
        let secret = target.call(self.secrets().get_opt(name)).await?;
        Ok(secret.map(CaSecret::from_secret).transpose()?.unwrap_or_default())
    }

    /// Replaces the Secret at the resource version in `metadata`, or creates the Secret if
    /// `metadata` is `None`.
    pub(super) async fn write_secret(
        &self,
        authorities: &StoredCas,
        metadata: Option<ObjectMeta>,
    ) -> Result<(), CallError> {
        let Settings { namespace, secret: name, .. } = &self.settings;
        let api = self.secrets();
        let params = PostParams::default();
        let creates = metadata.is_none();
        let secret = authorities.secret(namespace, name, metadata);

        let target = |verb| Target::in_namespace(verb, "secrets", namespace, name);
        let written = if creates {
            target("create").call(api.create(&params, &secret)).await
        } else {
            target("update").call(api.replace(name, &params, &secret)).await
        };
        // Both the request and the response have the CAs' private keys.
        wipe(secret);
        written.map(wipe)
    }

    /// Returns the validating and the mutating configuration, with `None` for a missing one.
    pub(super) async fn read_configurations(
        &self,
    ) -> Result<[Option<WebhookConfiguration>; 2], CallError> {
        let [validating, mutating] = KINDS;
        let (validating, mutating) =
            tokio::join!(self.read_configuration(validating), self.read_configuration(mutating));
        Ok([validating?, mutating?])
    }

    async fn read_configuration(
        &self,
        kind: ConfigurationKind,
    ) -> Result<Option<WebhookConfiguration>, CallError> {
        let name = &self.settings.configuration;
        let target = Target::of_cluster("get", kind.resource, name);
        let Some(found) = target.clone().call(self.api(kind).get_opt(name)).await? else {
            return Ok(None);
        };

        match find_foreign_service(&found, &self.settings) {
            Some(service) => Err(target.unexpected_answer(format!(
                "it belongs to another installation, whose Service is {service}: remove that one, \
                 or give this one a name of its own (--webhook-configuration)"
            ))),
            None => Ok(Some(WebhookConfiguration::from_object(found))),
        }
    }

    /// Applies the CA bundle, and returns the resulting configuration.
    pub(super) async fn apply_bundle(
        &self,
        kind: ConfigurationKind,
        configuration: &WebhookConfiguration,
        bundle: &str,
    ) -> Result<WebhookConfiguration, CallError> {
        let name = &self.settings.configuration;
        let patch = Patch::Apply(configuration.bundle_patch(kind, name, bundle));
        let params = PatchParams::apply(FIELD_MANAGER).force();
        let target = Target::of_cluster("patch", kind.resource, name);
        Ok(WebhookConfiguration::from_object(
            target.call(self.api(kind).patch(name, &params, &patch)).await?,
        ))
    }

    /// Returns a stream with an item for every change of a configuration, and for every
    /// failure of the watch. The stream never ends.
    pub(super) fn watch_configuration(
        &self,
        kind: ConfigurationKind,
    ) -> impl Stream<Item = Result<(), CallError>> + Send + use<> {
        let name = self.settings.configuration.clone();
        let target = Target::of_cluster("list and watch", kind.resource, &name);
        watch_object(self.api(kind), &name).default_backoff().map(move |change| {
            use kube::runtime::watcher::Error;
            change.map(drop).map_err(|error| match error {
                Error::InitialListFailed(error)
                | Error::WatchStartFailed(error)
                | Error::WatchFailed(error) => target.clone().failed(error),
                Error::WatchError(status) => target.clone().failed(kube::Error::Api(status)),
                Error::NoResourceVersion => {
                    target.clone().unexpected_answer("the answer has no resource version")
                }
            })
        })
    }

    /// Writes the event `CABundleOverwritten` about a configuration to the namespace `default`,
    /// where events about cluster-scoped objects belong.
    pub(super) async fn publish_event(&self, kind: ConfigurationKind, uid: &str, note: String) {
        let about = ObjectReference {
            api_version: Some(ConfigurationKind::api_version()),
            kind: Some(kind.name.to_owned()),
            name: Some(self.settings.configuration.clone()),
            uid: Some(uid.to_owned()),
            ..ObjectReference::default()
        };

        let event = Event {
            type_: EventType::Warning,
            reason: "CABundleOverwritten".to_owned(),
            note: Some(note),
            action: "RepairCABundle".to_owned(),
            secondary: None,
        };

        let target = Target {
            verb: "create",
            resource: "events.events.k8s.io",
            namespace: Some("default".to_owned()),
            name: None,
        };

        // A new recorder for each event: a shared recorder only counts further events about the
        // same object and drops the notes, which may name another field manager.
        let recorder = Recorder::new(self.client.clone(), self.reporter.clone());

        // A failure is only logged: the caller has already logged the note itself.
        if let Err(error) = target.call(recorder.publish(&event, &about)).await {
            tracing::warn!(error = %causes(&error), "event not written");
        }
    }

    fn secrets(&self) -> Api<Secret> {
        Api::namespaced(self.client.clone(), &self.settings.namespace)
    }

    fn api(&self, kind: ConfigurationKind) -> Api<DynamicObject> {
        Api::all_with(self.client.clone(), &kind.api_resource())
    }
}

/// Returns the Service that a webhook configuration leads to, unless the Service belongs to this
/// installation.
fn find_foreign_service(configuration: &DynamicObject, settings: &Settings) -> Option<String> {
    let hooks = configuration.data.get("webhooks")?.as_array()?;
    let mut services = hooks.iter().filter_map(|hook| {
        let service = hook.pointer("/clientConfig/service")?;
        Some((service.get("namespace")?.as_str()?, service.get("name")?.as_str()?))
    });
    let own = (settings.namespace.as_str(), settings.service.as_str());
    services.find(|service| *service != own).map(|(namespace, name)| format!("{namespace}/{name}"))
}

//! Builds the registration from the manifest that installs it.

use k8s_openapi::ByteString;
use k8s_openapi::api::admissionregistration::v1::{
    MutatingWebhookConfiguration, ServiceReference, ValidatingWebhookConfiguration,
    WebhookClientConfig,
};
use url::Url;

use crate::lint::manifest;

const MANIFEST: &str = include_str!("../../../manifests/base/registration.yaml");

/// Where the API server calls the admission server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Address {
    Service {
        namespace: String,
        name: String,
        /// Default: the port of the manifests.
        port: Option<u16>,
    },
    /// A URL without a path.
    Url(Url),
}

/// Both webhook configurations.
#[derive(Clone, Debug, Default)]
pub(crate) struct Registration {
    pub(crate) mutating: MutatingWebhookConfiguration,
    pub(crate) validating: ValidatingWebhookConfiguration,
}

impl Registration {
    /// Returns the registration of `manifests/`.
    pub(crate) fn shipped() -> Result<Self, serde_json::Error> {
        let file = manifest::read(MANIFEST);
        let documents = file.documents.iter().map(|document| document.root(MANIFEST).value());
        let (mutating, validating) = serde_json::from_value(documents.collect())?;
        Ok(Self { mutating, validating })
    }

    /// Points every webhook to this address, and keeps its path.
    pub(crate) fn set_address(&mut self, address: &Address) {
        for client in self.clients() {
            let shipped = client.service.take().unwrap_or_default();
            match address {
                Address::Service { namespace, name, port } => {
                    client.service = Some(ServiceReference {
                        namespace: namespace.clone(),
                        name: name.clone(),
                        port: port.map(i32::from).or(shipped.port),
                        path: shipped.path,
                    });
                }
                Address::Url(url) => {
                    let mut url = url.clone();
                    url.set_path(&shipped.path.unwrap_or_default());
                    client.url = Some(url.into());
                }
            }
        }
    }

    /// Lets every webhook trust these certificates in PEM.
    pub(crate) fn set_ca_bundle(&mut self, pem: &str) {
        for client in self.clients() {
            client.ca_bundle = Some(ByteString(pem.into()));
        }
    }

    fn clients(&mut self) -> impl Iterator<Item = &mut WebhookClientConfig> {
        let mutating = self.mutating.webhooks.iter_mut().flatten();
        let validating = self.validating.webhooks.iter_mut().flatten();
        let mutating = mutating.map(|webhook| &mut webhook.client_config);
        mutating.chain(validating.map(|webhook| &mut webhook.client_config))
    }
}

//! Reads and writes the Secret with the webhook's current, next and previous CAs.

use std::collections::BTreeMap;
use std::fmt;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use zeroize::{Zeroize, Zeroizing};

use super::authority::{CaPairError, Certificate, WebhookCa};

/// The names under which the Secret's `data` has one CA's certificate and private key.
#[derive(Clone, Copy)]
struct CaKeys {
    certificate: &'static str,
    key: &'static str,
}

const CURRENT: CaKeys = CaKeys { certificate: "ca.crt", key: "ca.key" };
const NEXT: CaKeys = CaKeys { certificate: "next.crt", key: "next.key" };
const PREVIOUS: &str = "previous.crt";

/// The CAs of a Secret.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct StoredCas {
    /// Signs leaf certificates.
    pub(super) current: Option<WebhookCa>,
    /// Signs leaf certificates later, once the configurations trust this CA.
    pub(super) next: Option<WebhookCa>,
    /// Still trusted, because leaf certificates that these CAs signed may still be served.
    pub(super) previous: Vec<Certificate>,
    /// Entries of the Secret's `data` that a later release has added.
    pub(super) unknown_keys: UnknownKeys,
}

/// Entries of the Secret's `data` that this release doesn't know. They are written back unchanged,
/// so that a rollback to this release loses nothing.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct UnknownKeys(BTreeMap<String, Zeroizing<Vec<u8>>>);

impl fmt::Debug for UnknownKeys {
    // Prints only the names, because a value may be a private key.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_set().entries(self.0.keys()).finish()
    }
}

/// The content and the metadata of the Secret.
#[derive(Debug, Default)]
pub(super) struct CaSecret {
    pub(super) authorities: StoredCas,
    /// Metadata to keep when the content is replaced: the resource version, and other writers'
    /// labels and annotations. `None` if there is no Secret.
    pub(super) metadata: Option<ObjectMeta>,
}

/// A Secret that etcd-warden must not change, because the content is foreign or damaged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "Secret {name:?} in namespace {namespace:?}: {field} {error}: it is left as it is; empty it \
     (kubectl -n {namespace} patch secret {name} --type json --patch \
     '[{{\"op\":\"remove\",\"path\":\"/data\"}}]') to have a new CA made, or give another name \
     with --ca-secret"
)]
pub(super) struct ForeignSecretError {
    namespace: String,
    name: String,
    field: String,
    error: FieldErrorKind,
}

/// What is wrong with a key of the Secret. The message follows the key's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
enum FieldErrorKind {
    #[error("is nothing that etcd-warden wrote")]
    Foreign,
    #[error("is missing")]
    Missing,
    #[error(transparent)]
    InvalidCa(CaPairError),
}

/// The key of the Secret that can't be used, and why.
struct FieldError {
    field: String,
    error: FieldErrorKind,
}

impl FieldError {
    fn new(field: &str, error: FieldErrorKind) -> Self {
        Self { field: field.to_owned(), error }
    }
}

impl CaSecret {
    /// Reads a Secret, and wipes the raw data.
    pub(super) fn from_secret(mut secret: Secret) -> Result<Self, ForeignSecretError> {
        let mut data = secret.data.take().unwrap_or_default();
        let read = read_authorities(&data);
        for value in data.values_mut() {
            value.0.zeroize();
        }

        let mut metadata = secret.metadata;
        metadata.managed_fields = None;
        let authorities = read.map_err(|FieldError { field, error }| ForeignSecretError {
            namespace: metadata.namespace.clone().unwrap_or_default(),
            name: metadata.name.clone().unwrap_or_default(),
            field,
            error,
        })?;
        Ok(Self { authorities, metadata: Some(metadata) })
    }
}

type CaSecretData = BTreeMap<String, ByteString>;

fn read_authorities(data: &CaSecretData) -> Result<StoredCas, FieldError> {
    let known = [CURRENT.certificate, CURRENT.key, NEXT.certificate, NEXT.key, PREVIOUS];
    let mut others = data.iter().filter(|(field, _)| !known.contains(&field.as_str())).peekable();
    // Next to `ca.crt`, unknown entries are taken for those of a later release. Without it, they
    // show that the Secret belongs to another program.
    if !data.contains_key(CURRENT.certificate)
        && let Some((field, _)) = others.peek()
    {
        return Err(FieldError::new(field, FieldErrorKind::Foreign));
    }

    let unknown_keys =
        others.map(|(field, value)| (field.clone(), Zeroizing::new(value.0.clone()))).collect();
    Ok(StoredCas {
        unknown_keys: UnknownKeys(unknown_keys),
        current: read_authority(data, CURRENT)?,
        next: read_authority(data, NEXT)?,
        previous: data.get(PREVIOUS).map_or_default(|bundle| Certificate::all(&bundle.0)),
    })
}

fn read_authority(
    data: &CaSecretData,
    CaKeys { certificate, key }: CaKeys,
) -> Result<Option<WebhookCa>, FieldError> {
    match (read_text(data, certificate), read_text(data, key)) {
        (None, None) => Ok(None),
        (Some(_), None) => Err(FieldError::new(key, FieldErrorKind::Missing)),
        (None, Some(_)) => Err(FieldError::new(certificate, FieldErrorKind::Missing)),
        (Some(pem), Some(key_pem)) => WebhookCa::read(&pem, key_pem).map(Some).map_err(|error| {
            let field = if error.is_of_key() { key } else { certificate };
            FieldError::new(field, FieldErrorKind::InvalidCa(error))
        }),
    }
}

fn read_text(data: &CaSecretData, field: &str) -> Option<Zeroizing<String>> {
    data.get(field).map(|value| Zeroizing::new(String::from_utf8_lossy(&value.0).into_owned()))
}

impl StoredCas {
    /// Returns the CA bundle for clients, as PEM: the Secret's CAs, and those in `in_use`, whose
    /// leaf certificates a replica may still serve.
    pub(super) fn bundle(&self, in_use: &[Certificate]) -> String {
        let signing = self.current.iter().chain(&self.next).map(|authority| &authority.certificate);
        let all = signing.chain(&self.previous).chain(in_use);
        let mut bundle: Vec<String> = all.map(Certificate::pem).collect();
        // Sorted, so that the bundle doesn't change when another CA begins to sign.
        bundle.sort_unstable();
        bundle.dedup();
        bundle.concat()
    }

    /// Returns the Secret with these CAs. `metadata` is the metadata of the existing Secret, if
    /// any. The result has private keys, so pass it to [`wipe`] after use.
    pub(super) fn secret(
        &self,
        namespace: &str,
        name: &str,
        metadata: Option<ObjectMeta>,
    ) -> Secret {
        let mut data = CaSecretData::new();
        for (CaKeys { certificate, key }, authority) in
            [(CURRENT, &self.current), (NEXT, &self.next)]
        {
            let Some(authority) = authority else { continue };
            data.insert(certificate.to_owned(), ByteString(authority.pem.clone().into_bytes()));
            data.insert(key.to_owned(), ByteString(authority.key.as_bytes().to_vec()));
        }

        if !self.previous.is_empty() {
            let bundle: String = self.previous.iter().map(Certificate::pem).collect();
            data.insert(PREVIOUS.to_owned(), ByteString(bundle.into_bytes()));
        }

        data.extend(
            self.unknown_keys
                .0
                .iter()
                .map(|(field, value)| (field.clone(), ByteString(value.to_vec()))),
        );
        let mut metadata = metadata.unwrap_or_default();
        metadata.name = Some(name.to_owned());
        metadata.namespace = Some(namespace.to_owned());

        let labels = metadata.labels.get_or_insert_default();
        labels
            .entry("app.kubernetes.io/managed-by".to_owned())
            .or_insert_with(|| "etcd-warden".to_owned());
        Secret { metadata, data: Some(data), type_: Some("Opaque".to_owned()), ..Secret::default() }
    }
}

/// Zeroizes the data of a Secret that is no longer needed.
pub(super) fn wipe(secret: Secret) {
    for (_, mut value) in secret.data.unwrap_or_default() {
        value.0.zeroize();
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;
    use std::time::{Duration, SystemTime};

    use super::*;

    fn made() -> WebhookCa {
        WebhookCa::make(SystemTime::now(), Duration::from_hours(1)).unwrap()
    }

    fn full() -> StoredCas {
        StoredCas {
            current: Some(made()),
            next: Some(made()),
            previous: vec![made().certificate, made().certificate],
            unknown_keys: UnknownKeys(
                [("profile".to_owned(), Zeroizing::new(b"x".to_vec()))].into(),
            ),
        }
    }

    #[test]
    fn secret_round_trip_keeps_content_and_metadata() {
        let authorities = full();
        let metadata = ObjectMeta {
            resource_version: Some("7".to_owned()),
            labels: Some([("team".to_owned(), "storage".to_owned())].into()),
            annotations: Some([("tracked-by".to_owned(), "somebody".to_owned())].into()),
            ..ObjectMeta::default()
        };

        let secret = authorities.secret("ns", "ca", Some(metadata.clone()));
        let found = CaSecret::from_secret(secret).unwrap();
        let kept = found.metadata.unwrap();
        assert_eq!(found.authorities, authorities);
        assert_eq!(
            (kept.resource_version, kept.annotations),
            (metadata.resource_version, metadata.annotations),
            "what others wrote of the Secret is lost"
        );
        assert_eq!(kept.labels.unwrap()["team"], "storage");
    }

    /// Each release reads the Secrets of all earlier ones. `BLESS=1` writes this release's file if
    /// it doesn't exist.
    #[test]
    fn secrets_of_all_releases_are_read() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat");
        let own = folder.join(env!("CARGO_PKG_VERSION")).join("ca-secret.json");
        let is_released = include_str!("../../../../tests/releases.txt").contains(concat!(
            "\n",
            env!("CARGO_PKG_VERSION"),
            " "
        ));
        if std::env::var_os("BLESS").is_some() && !is_released && !own.exists() {
            let secret = full().secret("etcd-warden", "etcd-warden-ca", None);
            fs::create_dir_all(own.parent().unwrap()).unwrap();
            fs::write(&own, serde_json::to_string_pretty(&secret).unwrap() + "\n").unwrap();
        }

        let releases =
            fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path().join("ca-secret.json"));
        let files: Vec<_> = releases.filter(|file| file.exists()).collect();
        assert!(!files.is_empty());

        for file in files {
            let secret: Secret = serde_json::from_str(&fs::read_to_string(&file).unwrap()).unwrap();
            let StoredCas { current, next, previous, unknown_keys } =
                CaSecret::from_secret(secret).unwrap().authorities;
            let found = (current.is_some(), next.is_some(), previous.len(), unknown_keys.0.len());
            assert_eq!(found, (true, true, 2, 1), "{}", file.display());
        }
    }

    #[test]
    fn empty_secret_has_no_cas() {
        assert_eq!(
            CaSecret::from_secret(Secret::default()).unwrap().authorities,
            StoredCas::default()
        );
    }

    #[test]
    fn bundle_contains_every_ca_once() {
        let authorities = full();
        let held = Certificate::all(authorities.bundle(&authorities.previous).as_bytes());
        assert_eq!(held.len(), 4);

        let promoted = StoredCas {
            current: authorities.next.clone(),
            next: authorities.current.clone(),
            ..authorities.clone()
        };
        assert_eq!(promoted.bundle(&[]), authorities.bundle(&[]));
    }

    #[test]
    fn invalid_secret_error_names_field_and_fix() {
        type Spoil = fn(&mut CaSecretData);
        let spoils: [(&str, Spoil); 5] = [
            ("ca.crt holds no readable certificate", |data| {
                data.insert("ca.crt".into(), ByteString(b"\xff\xfe".to_vec()));
            }),
            ("ca.key is missing", |data| {
                data.remove("ca.key");
            }),
            ("next.crt is missing", |data| {
                data.remove("next.crt");
            }),
            ("ca.key does not belong to the certificate next to it", |data| {
                let other = data["next.key"].clone();
                data.insert("ca.key".into(), other);
            }),
            ("profile is nothing that etcd-warden wrote", |data| {
                data.retain(|field, _| field == "profile");
            }),
        ];

        for (expected, spoil) in spoils {
            let mut secret = full().secret("ns", "ca", None);
            spoil(secret.data.as_mut().unwrap());
            let error = CaSecret::from_secret(secret).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
            assert!(error.contains("kubectl -n ns patch secret ca"), "{error}");
            assert!(error.contains("--ca-secret"), "{error}");
        }
    }
}

//! Configures the client of each provider, and checks every value that becomes a host, a header or
//! a path.

use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::{GcpCredential, GoogleCloudStorageBuilder};
use object_store::{Certificate, ClientOptions, StaticCredentialProvider};
use url::Url;

use super::{Credentials, Location, Provider, SERVICE_ACCOUNT, StoreError};

/// Key of a Google store's URL in a Secret.
const GOOGLE_ENDPOINT: &str = "storageAPIEndpoint";

/// The keys of a Secret that are settings, not credentials. With only these keys, the client uses
/// its own identity: that of its pod or machine. Any other key rules that out, since it may be a
/// misspelt credential.
const S3_SETTINGS: &[&str] = &[
    "bucketName",
    "endpoint",
    "insecureSkipVerify",
    "region",
    "requestChecksumCalculation",
    "responseChecksumValidation",
    "s3ForcePathStyle",
    "sseCustomerAlgorithm",
    "sseCustomerKey",
    "trustedCaCert",
];
const AZURE_SETTINGS: &[&str] =
    &["bucketName", "domain", "insecureSkipVerify", "storageAccount", "trustedCaCert"];

impl Credentials {
    fn has_only(&self, settings: &[&str]) -> bool {
        self.files.keys().all(|key| settings.contains(&key.as_str()))
    }

    /// Whether the client would send this machine's own credentials to another server than the
    /// provider's.
    pub(crate) fn exposes_own_identity(&self, location: &Location) -> bool {
        let endpoint = location.endpoint.as_deref();

        match location.provider {
            Provider::S3 => self.has_only(S3_SETTINGS) && self.redirects(endpoint, "endpoint"),
            Provider::Azure => self.has_only(AZURE_SETTINGS) && self.redirects(endpoint, "domain"),
            Provider::Google => {
                let endpoint = endpoint.or_else(|| self.get(GOOGLE_ENDPOINT));
                // Over plain HTTP, `google` sends no credentials at all.
                endpoint.is_some_and(|endpoint| !is_plain_http(endpoint))
                    && self.get(SERVICE_ACCOUNT).is_none()
            }
            Provider::Directory => false,
        }
    }

    /// Whether an endpoint, the Secret's key `host_key` or a TLS setting lets another server answer
    /// for the provider.
    fn redirects(&self, endpoint: Option<&str>, host_key: &str) -> bool {
        let keys = [host_key, "trustedCaCert", "insecureSkipVerify"];
        endpoint.is_some() || keys.iter().any(|key| self.get(key).is_some())
    }

    /// Returns the path of the file with the web identity token. The Secret's key `token` holds
    /// either that path, or the token itself.
    fn token_file(&self) -> Result<String, StoreError> {
        let token = self.required("token")?;
        match self.directory.as_ref().map(|directory| directory.join("token")) {
            // No token begins with a slash, so this value names a file that Kubernetes renews.
            Some(_) if token.starts_with('/') => Ok(token.to_owned()),
            Some(file) if file.is_file() => Ok(file.display().to_string()),
            // The token is a field of a JSON file.
            Some(_) => Err(invalid("token", "give it a file of its own")),
            None => Err(StoreError::Credentials(
                "a Secret with roleARN works only where it is mounted: give the URL of the store, \
                 to use your own credentials"
                    .to_owned(),
            )),
        }
    }
}

/// Returns an error that doesn't quote the value, since the value may be a secret in the wrong
/// place.
fn invalid(key: &str, remedy: &str) -> StoreError {
    StoreError::Credentials(format!("the store's {key} is invalid: {remedy}"))
}

fn check_endpoint(endpoint: &str) -> Result<(), StoreError> {
    let is_http = Url::parse(endpoint).is_ok_and(|url| ["http", "https"].contains(&url.scheme()));
    // The client panics if its own parser, which is stricter, rejects a URL.
    let has_host = endpoint.parse::<hyper::Uri>().is_ok_and(|uri| uri.host().is_some());
    let remedy = "write a URL with its scheme, such as https://s3.example:9000";
    if is_http && has_host { Ok(()) } else { Err(invalid("endpoint", remedy)) }
}

fn checked_host_part<'a>(key: &str, value: &'a str) -> Result<&'a str, StoreError> {
    let is_valid = value.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
    let remedy = "write only letters, digits, hyphens and dots";
    if is_valid { Ok(value) } else { Err(invalid(key, remedy)) }
}

fn checked_header_part<'a>(key: &str, value: &'a str) -> Result<&'a str, StoreError> {
    let remedy = "remove line breaks and other control characters";
    if value.contains(char::is_control) { Err(invalid(key, remedy)) } else { Ok(value) }
}

fn is_plain_http(endpoint: &str) -> bool {
    endpoint.starts_with("http://")
}

fn client_options(
    credentials: &Credentials,
    endpoint: Option<&str>,
) -> Result<ClientOptions, StoreError> {
    endpoint.map(check_endpoint).transpose()?;
    let mut options = ClientOptions::new()
        .with_allow_http(endpoint.is_some_and(is_plain_http))
        .with_timeout_disabled();

    // The client needs at least one CA certificate, even for an endpoint without TLS. So a system
    // without any gets the built-in ones.
    if rustls_native_certs::load_native_certs().certs.is_empty() {
        let known = webpki_root_certs::TLS_SERVER_ROOT_CERTS.iter();
        let known = known.filter_map(|certificate| Certificate::from_der(certificate).ok());
        options = known
            .fold(options.with_no_system_certificates(true), ClientOptions::with_root_certificate);
    }

    if credentials.is_true("insecureSkipVerify") {
        options = options.with_allow_invalid_certificates(true);
    }
    Ok(options)
}

/// Returns the key for SSE-C in base64. A Secret has the key's 32 bytes either raw or in base64.
fn customer_key(key: &str) -> Result<String, StoreError> {
    match BASE64_STANDARD.decode(key).map(|bytes| bytes.len()) {
        Ok(32) => Ok(key.to_owned()),
        _ if key.len() == 32 => Ok(BASE64_STANDARD.encode(key)),
        _ => Err(invalid("sseCustomerKey", "write 32 characters, or 32 bytes in base64")),
    }
}

/// Whether the bucket goes into the host name. As for Amazon's own clients, the bucket must be a
/// DNS label, and the host must not be an IP address.
fn is_virtual_hosted(credentials: &Credentials, bucket: &str, endpoint: Option<&str>) -> bool {
    credentials.get("s3ForcePathStyle").is_some_and(|value| value.eq_ignore_ascii_case("false"))
        && bucket.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
        && endpoint
            .is_none_or(|endpoint| Url::parse(endpoint).is_ok_and(|url| url.domain().is_some()))
}

pub(super) fn s3(
    credentials: &Credentials,
    bucket: &str,
    endpoint: Option<&str>,
) -> Result<AmazonS3Builder, StoreError> {
    let uses_own_identity = credentials.has_only(S3_SETTINGS);
    // Environment variables count only together with the own identity.
    let variable = |name: &str| if uses_own_identity { std::env::var(name).ok() } else { None };
    let env_endpoint =
        ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"].into_iter().find_map(variable);
    let env_endpoint = env_endpoint.as_deref().filter(|endpoint| !endpoint.is_empty());
    let endpoint = endpoint.or_else(|| credentials.get("endpoint")).or(env_endpoint);
    let options = client_options(credentials, endpoint)?;

    let mut builder = if uses_own_identity {
        AmazonS3Builder::from_env()
    } else if let Some(role) = credentials.get("roleARN") {
        AmazonS3Builder::new()
            .with_config(AmazonS3ConfigKey::RoleArn, role)
            .with_config(AmazonS3ConfigKey::WebIdentityTokenFile, credentials.token_file()?)
    } else {
        let id = checked_header_part("accessKeyID", credentials.required("accessKeyID")?)?;
        let key = credentials.required("secretAccessKey")?;
        AmazonS3Builder::new().with_access_key_id(id).with_secret_access_key(key)
    };

    if let Some(region) = credentials.get("region") {
        // Amazon's host names contain the region, including the host that takes a role's token.
        // Other stores name regions freely.
        let is_in_host =
            endpoint.is_none() || uses_own_identity || credentials.get("roleARN").is_some();
        let check = if is_in_host { checked_host_part } else { checked_header_part };
        builder = builder.with_region(check("region", region)?);
    }

    let mut endpoint = endpoint.map(str::to_owned);
    // China's regions are below `amazonaws.com.cn`, and the client knows only `amazonaws.com`.
    if let Some(region) = builder.get_config_value(&AmazonS3ConfigKey::Region)
        && region.starts_with("cn-")
        && endpoint.is_none()
    {
        let url = |service| format!("https://{service}.{region}.amazonaws.com.cn");
        endpoint = Some(url("s3"));
        if builder.get_config_value(&AmazonS3ConfigKey::StsEndpoint).is_none() {
            builder = builder.with_config(AmazonS3ConfigKey::StsEndpoint, url("sts"));
        }
    }

    if is_virtual_hosted(credentials, bucket, endpoint.as_deref()) {
        builder = builder.with_virtual_hosted_style_request(true);
        endpoint = endpoint.map(|endpoint| {
            endpoint.trim_end_matches('/').replacen("://", &format!("://{bucket}."), 1)
        });
    }

    if let Some(endpoint) = &endpoint {
        // `S3Endpoint` is set too: `from_env` may have filled it, and it takes precedence.
        builder =
            builder.with_endpoint(endpoint).with_config(AmazonS3ConfigKey::S3Endpoint, endpoint);
    }

    // Checksums are sent by default, since a bucket with an object lock demands them.
    // `when_required` turns them off, for the stores that reject them.
    let checksums = credentials.get("requestChecksumCalculation").map(str::to_owned);
    let checksums = checksums.or_else(|| variable("AWS_REQUEST_CHECKSUM_CALCULATION"));
    if !checksums.is_some_and(|when| when.eq_ignore_ascii_case("when_required")) {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    if let Some(key) = credentials.get("sseCustomerKey") {
        builder = builder.with_ssec_encryption(customer_key(key)?);
    }

    Ok(builder.with_disable_bulk_delete(true).with_client_options(options))
}

pub(super) fn azure(
    credentials: &Credentials,
    endpoint: Option<&str>,
) -> Result<MicrosoftAzureBuilder, StoreError> {
    let options = client_options(credentials, endpoint)?;
    let uses_own_identity = credentials.has_only(AZURE_SETTINGS);
    let builder = if uses_own_identity {
        MicrosoftAzureBuilder::from_env()
    } else {
        MicrosoftAzureBuilder::new()
    };
    let mut builder = builder.with_client_options(options);

    // AKS ends the URL with a slash, and the client adds another.
    if let Some(host) = builder.get_config_value(&AzureConfigKey::AuthorityHost) {
        builder = builder.with_authority_host(host.trim_end_matches('/'));
    }

    // With the own identity, the account may come from the environment. But a `domain` needs the
    // account's name for the endpoint.
    let needs_account = !uses_own_identity
        || ["storageAccount", "domain"].iter().any(|key| credentials.get(key).is_some());
    let mut account = None;
    if needs_account {
        let name = checked_host_part("storageAccount", credentials.required("storageAccount")?)?;
        builder = builder.with_account(name);
        account = Some(name);
    }

    if !uses_own_identity {
        builder = builder.with_access_key(credentials.required("storageKey")?);
    }

    let domain_endpoint = || Some(format!("https://{}.{}", account?, credentials.get("domain")?));
    Ok(match endpoint.map(str::to_owned).or_else(domain_endpoint) {
        Some(endpoint) => check_endpoint(&endpoint).map(|()| builder.with_endpoint(endpoint))?,
        None => builder,
    })
}

fn is_external_account(key: &str) -> bool {
    let key: serde_json::Value = serde_json::from_str(key).unwrap_or_default();
    key.get("type").is_some_and(|kind| kind == "external_account")
}

pub(super) fn google(
    credentials: &Credentials,
    endpoint: Option<&str>,
) -> Result<GoogleCloudStorageBuilder, StoreError> {
    let endpoint = endpoint.or_else(|| credentials.get(GOOGLE_ENDPOINT));
    // Empty credentials leave out the Secret's TLS settings: only the system's CAs are trusted.
    let options = client_options(&Credentials::default(), endpoint)?;
    let mut builder = match credentials.get(SERVICE_ACCOUNT) {
        Some(key) if is_external_account(key) => {
            return Err(StoreError::Credentials(
                "Google credentials of the type external_account aren't supported: use a service \
                 account's key, or GKE's workload identity"
                    .to_owned(),
            ));
        }
        Some(key) => GoogleCloudStorageBuilder::new().with_service_account_key(key),
        None => GoogleCloudStorageBuilder::from_env(),
    };

    if let Some(endpoint) = endpoint {
        let without_path = Url::parse(endpoint).map(|url| url.origin().ascii_serialization());
        builder = builder.with_base_url(without_path.as_deref().unwrap_or(endpoint));

        // Only emulators for tests use plain HTTP, and they need no credentials.
        if is_plain_http(endpoint) {
            let anonymous = StaticCredentialProvider::new(GcpCredential { bearer: String::new() });
            builder = builder.with_credentials(Arc::new(anonymous));
        }
    }

    Ok(builder.with_disable_bulk_delete(true).with_client_options(options))
}

#[cfg(test)]
mod tests {
    use super::super::Store;
    use super::super::mock::{credentials_with, secret};
    use super::*;

    const TOKEN: &str = "eyJhbGciOi.made-up";

    #[test]
    fn invalid_value_is_named_and_not_quoted() {
        for (url, key, value, named) in [
            ("s3://b", "endpoint", "127.0.0.1:7070", "endpoint"),
            ("s3://b", "endpoint", "localhost:7070", "endpoint"),
            ("s3://b", "endpoint", "http://localhost:7070 ", "endpoint"),
            ("s3://b", "endpoint", "http:/localhost", "endpoint"),
            ("s3://b", "region", "x@127.0.0.1:1/", "region"),
            ("s3://b", "accessKeyID", "one\ntwo", "accessKeyID"),
            ("s3://b", "sseCustomerKey", "dG9vIHNob3J0", "sseCustomerKey"),
            ("azure://c", "storageAccount", "my account", "storageAccount"),
            ("azure://c", "domain", "local host", "endpoint"),
            ("gs://b", GOOGLE_ENDPOINT, "localhost:4443", "endpoint"),
        ] {
            let credentials = credentials_with(&[(key, value)]);
            let error = Store::open(url.parse().unwrap(), &credentials).unwrap_err().to_string();
            assert!(error.contains(&format!("{named} is invalid")), "{error}");
            assert!(!error.contains(value), "{error}");
        }
    }

    #[test]
    fn own_identity_is_not_sent_where_a_secret_says() {
        for (url, files, exposes) in [
            ("s3://b", &[("region", "eu-west-1")][..], false),
            ("s3://b", &[("endpoint", "https://127.0.0.1:1")], true),
            ("s3://b", &[("endpoint", "https://127.0.0.1:1"), ("accessKeyID", "me")], false),
            ("azure://c", &[("storageAccount", "me")], false),
            ("azure://c", &[("storageAccount", "me"), ("domain", "localhost")], true),
            ("azure://c", &[("storageAccount", "me"), ("insecureSkipVerify", "true")], true),
        ] {
            let location = url.parse().unwrap();
            assert_eq!(secret(files).exposes_own_identity(&location), exposes, "{files:?}");
        }
    }

    #[test]
    fn misspelt_key_is_not_replaced_by_an_identity() {
        let error = s3(&secret(&[("region", "r"), ("accessKeyId", "me")]), "b", None).unwrap_err();
        assert_eq!(error.to_string(), "the credentials have no accessKeyID");
    }

    #[test]
    fn regions_in_china_have_their_own_domain() {
        let urls = |region, endpoint| {
            let builder = s3(&credentials_with(&[("region", region)]), "b", endpoint).unwrap();
            [AmazonS3ConfigKey::Endpoint, AmazonS3ConfigKey::StsEndpoint]
                .map(|key| builder.get_config_value(&key).unwrap_or_default())
        };

        assert_eq!(
            urls("cn-north-1", None),
            ["https://s3.cn-north-1.amazonaws.com.cn", "https://sts.cn-north-1.amazonaws.com.cn"]
        );
        assert_eq!(urls("cn-hangzhou", Some("http://127.0.0.1:1")), ["http://127.0.0.1:1", ""]);
        assert_eq!(urls("eu-west-1", None), ["", ""]);
    }

    #[test]
    fn token_is_read_from_the_mounted_secret_alone() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("token");
        for (token, expected) in [(TOKEN, file.to_str().unwrap()), ("/run/token", "/run/token")] {
            std::fs::write(&file, token).unwrap();
            let mounted = Credentials::read(directory.path()).unwrap();
            assert_eq!(mounted.token_file().unwrap(), expected);
            let error = secret(&[("token", token)]).token_file().unwrap_err().to_string();
            assert!(!error.contains(token), "{error}");
        }
    }
}

//! Workload identity, with stand-ins of the providers' token services that follow their
//! documentation. The pod's variables are those that each provider's webhook adds, and the Secret
//! has only settings.

use std::fs;
use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::sync::{Arc, Mutex};

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::json;

use super::support::listener::Listener;
use super::support::pem::Authority;
use super::support::process::command;

/// The token that the kubelet has written for the pod.
const OF_POD: &str = "token-of-the-pod";
const LATER: &str = "2099-01-01T00:00:00Z";

/// Answers a request of a token service or a store. `None` denies it.
fn answer(request: &str) -> Option<String> {
    let has = |texts: &[&str]| {
        texts.iter().all(|text| request.to_lowercase().contains(&text.to_lowercase()))
    };
    let bearer =
        json!({"access_token": "granted", "expires_in": 3599, "token_type": "Bearer"}).to_string();
    Some(
        if has(&[
            "Action=AssumeRoleWithWebIdentity",
            "role%2Fbackups",
            &format!("WebIdentityToken={OF_POD}"),
        ]) {
            format!(
                "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>ASIA1</AccessKeyId><SecretAccessKey>made-up</SecretAccessKey><SessionToken>granted</SessionToken><Expiration>{LATER}</Expiration></Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"
            )
        } else if has(&["GET /v1/credentials", &format!("authorization: {OF_POD}")]) {
            json!({
                "AccessKeyId": "ASIA1",
                "SecretAccessKey": "made-up",
                "Token": "granted",
                "AccountId": "1",
                "Expiration": LATER
            })
            .to_string()
        } else if has(&[
            "POST /tenant/oauth2/v2.0/token",
            "client_id=client",
            "storage.azure.com",
            &format!("client_assertion={OF_POD}"),
        ]) || has(&[
            "GET /computeMetadata/v1/instance/service-accounts/default/token",
            "Metadata-Flavor: Google",
        ]) {
            bearer
        } else if has(&[
            "list-type=2",
            "Credential=ASIA1/",
            "/eu-west-3/s3/",
            "x-amz-security-token: granted",
        ]) || has(&["list-type=2", "authorization: Bearer granted"])
        {
            "<ListBucketResult></ListBucketResult>".to_owned()
        } else if has(&["comp=list", "authorization: Bearer granted"]) {
            "<EnumerationResults><Blobs/></EnumerationResults>".to_owned()
        } else {
            return None;
        },
    )
}

fn serve(stream: impl Read + Write, seen: &Mutex<Vec<(String, bool)>>) -> io::Result<()> {
    let (mut stream, mut request) = (BufReader::new(stream), String::new());
    while !request.ends_with("\r\n\r\n") && stream.read_line(&mut request)? > 0 {}
    let length =
        request.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    stream.by_ref().take(length.unwrap_or(0)).read_to_string(&mut request)?;

    let body = answer(&request);
    seen.lock().map_err(|_| io::ErrorKind::Other)?.push((request, body.is_some()));
    let (status, body) = body.map_or(("403 Forbidden", String::new()), |body| ("200 OK", body));
    write!(
        stream.get_mut(),
        "HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    )?;
    stream.get_mut().flush()
}

#[test]
fn each_provider_s_identity_goes_with_the_settings_of_the_secret() {
    let (authority, folder, seen) =
        (Authority::new("CA"), tempfile::tempdir().unwrap(), Arc::new(Mutex::new(Vec::new())));
    let pair = authority.sign_host("localhost");
    let chain = CertificateDer::pem_slice_iter(pair.chain.as_bytes()).flatten().collect();
    let key = PrivateKeyDer::from_pem_slice(pair.key.as_bytes()).unwrap();
    let config = Arc::new(
        ServerConfig::builder_with_provider(
            Arc::new(rustls::crypto::aws_lc_rs::default_provider()),
        )
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(chain, key)
        .unwrap(),
    );
    let (of_plain, of_secure, anywhere) = (seen.clone(), seen.clone(), ([127, 0, 0, 1], 0).into());
    let plain = Listener::start(anywhere, move |stream| serve(stream, &of_plain));
    let secure = Listener::start(anywhere, move |stream| {
        serve(StreamOwned::new(ServerConnection::new(config.clone()).unwrap(), stream), &of_secure)
    });
    let (node, cloud) =
        (plain.address.to_string(), format!("https://localhost:{}", secure.address.port()));
    let (token, ca, agent) = (
        folder.path().join("token"),
        folder.path().join("ca.crt"),
        format!("http://{node}/v1/credentials"),
    );
    fs::write(&ca, &authority.pem).unwrap();
    let (token, of_node) = (token.to_str().unwrap(), format!("http://{node}"));

    let irsa = [
        ("AWS_ROLE_ARN", "arn:aws:iam::1:role/backups"),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", token),
        ("AWS_REGION", "us-east-1"),
    ];
    let pod_identity = [
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &*agent),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token),
    ];
    let aks = [
        ("AZURE_CLIENT_ID", "client"),
        ("AZURE_TENANT_ID", "tenant"),
        ("AZURE_FEDERATED_TOKEN_FILE", token),
        ("AZURE_AUTHORITY_HOST", &format!("{cloud}/")),
    ];
    let key = "A".repeat(43) + "=";
    for (store, setting, variables) in [
        ("s3://backups", ("region", "eu-west-3"), &irsa[..]),
        ("s3://backups", ("region", "eu-west-3"), &pod_identity),
        ("azure://backups", ("storageAccount", "shop"), &aks),
        ("gs://backups", ("encryptionKey", &*key), &[]),
    ] {
        let secret = tempfile::tempdir().unwrap();
        fs::write(secret.path().join(setting.0), setting.1).unwrap();
        for is_valid in [true, false].into_iter().take(if variables.is_empty() { 1 } else { 2 }) {
            fs::write(token, if is_valid { OF_POD } else { "another" }).unwrap();
            let mut list = command(folder.path());
            list.env_clear()
                .args(["backup", "list", store, "--endpoint-url", &cloud, "--credentials"])
                .arg(secret.path())
                .env("SSL_CERT_FILE", &ca);

            // Every service that a client may ask is here.
            list.envs([
                ("AWS_ENDPOINT_URL_STS", &cloud),
                ("AWS_METADATA_ENDPOINT", &of_node),
                ("IDENTITY_ENDPOINT", &of_node),
            ]);
            list.envs([("GCE_METADATA_HOST", &node), ("GCE_METADATA_IP", &node)])
                .envs(variables.iter().copied());

            let (output, seen) =
                (list.output().unwrap(), std::mem::take(&mut *seen.lock().unwrap()));
            let said =
                String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            let is_served = seen.len() > 1 && seen.iter().all(|(_, is_granted)| *is_granted);
            assert_eq!(
                (is_served, said.contains("403")),
                (is_valid, !is_valid),
                "{variables:?}: {said} {seen:#?}"
            );
            assert!(!said.contains("=another"), "{said}");
            assert!(!said.contains(OF_POD), "{said}");
        }
    }
}

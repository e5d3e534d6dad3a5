//! The webhook configurations of the manifests, for a server on this machine.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use super::Output;
use crate::support::pem::Authority;
use crate::support::releases::Release;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
const MANIFEST: &str = "manifests/base/registration.yaml";

/// The mutating and the validating configuration.
pub struct Configurations(Vec<Value>);

impl Configurations {
    /// Reads those of this source tree.
    pub fn shipped() -> Self {
        Self::parse(&fs::read_to_string(format!("{ROOT}/{MANIFEST}")).unwrap())
    }

    /// Reads those of a release from Git.
    pub fn of_release(version: &str) -> Self {
        let file = format!("{}:{MANIFEST}", Release::named(version).commit);
        Self::parse(&Output::run(Command::new("git").args(["-C", ROOT, "show", &file]), "").ok())
    }

    fn parse(manifest: &str) -> Self {
        Self(serde_saphyr::from_multiple(manifest).unwrap())
    }

    /// Renames both, so that a bed can have several.
    pub fn named(mut self, name: &str) -> Self {
        for configuration in &mut self.0 {
            configuration["metadata"]["name"] = json!(name);
        }
        self
    }

    /// Changes each webhook.
    pub fn with_each(mut self, change: impl Fn(&mut Value)) -> Self {
        for configuration in &mut self.0 {
            configuration["webhooks"].as_array_mut().unwrap().iter_mut().for_each(&change);
        }
        self
    }

    /// Points each webhook to a server. A failed call or match condition then fails the request.
    pub fn calling(self, server: SocketAddr, authority: &Authority) -> Self {
        self.with_each(|webhook| {
            let path = webhook["clientConfig"]["service"]["path"].as_str().unwrap();
            webhook["clientConfig"] = json!({
                "url": format!("https://{server}{path}"),
                "caBundle": BASE64_STANDARD.encode(&authority.pem),
            });
            webhook["failurePolicy"] = json!("Fail");
        })
    }

    /// Keeps one webhook for each path, without match conditions.
    pub fn without_conditions(mut self) -> Self {
        for configuration in &mut self.0 {
            configuration["webhooks"].as_array_mut().unwrap().truncate(1);
        }
        self.with_each(|webhook| webhook["matchConditions"] = json!([]))
    }

    /// Adds a match condition to each webhook.
    pub fn only_if(self, expression: &str) -> Self {
        self.with_each(|webhook| {
            let condition = json!({"name": "test", "expression": expression});
            webhook["matchConditions"].as_array_mut().unwrap().push(condition);
        })
    }

    /// Returns both as input for kubectl.
    pub fn to_list(&self) -> String {
        json!({"apiVersion": "v1", "kind": "List", "items": self.0}).to_string()
    }
}

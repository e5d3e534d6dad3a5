//! Counts writes by the API server's audit log. The API server writes an entry before it sends its
//! response, so no write is missing once kubectl has returned.

use std::fs;
use std::path::Path;

use serde::Deserialize;

/// A position in the log.
#[derive(Clone, Copy, Debug)]
pub struct Mark(usize);

/// One write, whether accepted or rejected. The log leaves out Leases, events and node heartbeats.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Write {
    pub verb: String,
    user: User,
    object_ref: Option<Object>,
    response_status: Option<Status>,
}

#[derive(Clone, Debug, Deserialize)]
struct User {
    username: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Object {
    resource: String,
    subresource: String,
    namespace: String,
    name: String,
}

#[derive(Clone, Debug, Deserialize)]
struct Status {
    code: u16,
}

impl Write {
    pub fn user(&self) -> &str {
        &self.user.username
    }

    /// Returns the resource as RBAC rules name it: `etcds`, `etcds/status`.
    pub fn resource(&self) -> String {
        let Some(object) = &self.object_ref else { return String::new() };
        match object.subresource.as_str() {
            "" => object.resource.clone(),
            subresource => format!("{}/{subresource}", object.resource),
        }
    }

    pub fn namespace(&self) -> &str {
        self.object_ref.as_ref().map_or("", |object| &object.namespace)
    }

    pub fn name(&self) -> &str {
        self.object_ref.as_ref().map_or("", |object| &object.name)
    }

    /// Returns the response's HTTP status code, or 0 if the entry has none.
    pub fn code(&self) -> u16 {
        self.response_status.as_ref().map_or(0, |status| status.code)
    }
}

fn log(logs: &Path) -> String {
    fs::read_to_string(logs.join("audit.log")).unwrap()
}

pub fn mark(logs: &Path) -> Mark {
    Mark(log(logs).len())
}

pub fn writes_since(logs: &Path, mark: Mark) -> Vec<Write> {
    let log = log(logs);
    let new = &log[mark.0..];

    // The last line may be half written, by another request.
    let whole = new.rfind('\n').map_or("", |end| &new[..end]);
    whole
        .lines()
        .map(|line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}")))
        .collect()
}

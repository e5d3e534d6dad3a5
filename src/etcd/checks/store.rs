//! Checks of the backup store's fields.

use super::enums::unsupported;
use super::{CheckResult, invalid};
use crate::base::text::phrase::{phrase, string};
use crate::etcd::json::field::Field;
use crate::etcd::json::scalar::Text;
use crate::etcd::names::is_container;
use crate::etcd::store_type::StoreType;
use url::Url;

/// Checks that etcd-druid supports the provider.
pub(crate) fn provider(text: &Field<Text<'_>>) -> CheckResult {
    match text.text() {
        Some(text) if StoreType::of(text).is_none() => {
            Err(unsupported("backup-store", &StoreType::providers(|_| true)))
        }
        _ => Ok(()),
    }
}

/// Checks the name of a bucket or a container.
pub(crate) fn container(text: &Field<Text<'_>>) -> CheckResult {
    if text.text().is_none_or(is_container) {
        return Ok(());
    }

    Err(invalid(
        "backup-store",
        "isn't the name of a bucket or a container",
        "write only its name, without a scheme or a path: 3 to 63 characters of A-Z a-z 0-9 . _ -, \
         beginning and ending with a letter or a digit",
    ))
}

/// Checks that an endpoint is an `http` or `https` URL with a host.
pub(crate) fn endpoint_override(text: &Field<Text<'_>>) -> CheckResult {
    let Some(text) = text.text() else { return Ok(()) };
    let has_scheme = ["http://", "https://"].iter().any(|scheme| {
        text.get(..scheme.len()).is_some_and(|start| start.eq_ignore_ascii_case(scheme))
    });

    let is_printable = !text.chars().any(|c| c.is_whitespace() || c.is_control());
    if has_scheme && is_printable && Url::parse(text).is_ok_and(|url| url.has_host()) {
        return Ok(());
    }

    Err(invalid(
        "backup-store",
        "must be an http or https URL with a host",
        phrase!("write one such as {}", string("https://minio.example:9000")),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::borrow::Cow;

    fn field(text: &str) -> Field<Text<'_>> {
        Field::Set(Text(Cow::Borrowed(text)))
    }

    #[test]
    fn containers() {
        let longest = "a".repeat(63);
        for good in ["etcd-bucket", "default.bkp", "foo", "foo_bar", "Foo", "a..b", &longest] {
            assert!(container(&field(good)).is_ok(), "{good}");
        }

        let long = "a".repeat(64);
        for bad in
            ["x; id > ; #", "a b", "-rf", "../etc", "$(whoami)", "foo-", "foo.", "ab", "", &long]
        {
            assert!(container(&field(bad)).is_err(), "{bad}");
        }
    }

    #[test]
    fn endpoints() {
        for good in ["http://a:9000", "https://s3.example/", "HTTPS://h/path?x"] {
            assert!(endpoint_override(&field(good)).is_ok(), "{good}");
        }
        for bad in [
            "a:9000",
            "/p",
            "ftp://x",
            "localhost",
            "",
            "http://",
            "http:a",
            "https://a b",
            "http:///p\n",
        ] {
            assert!(endpoint_override(&field(bad)).is_err(), "{bad}");
        }
    }

    #[test]
    fn providers() {
        for good in ["aws", "S3", "local", "Local", "stackit", "OCS"] {
            assert!(provider(&field(good)).is_ok(), "{good}");
        }
        for bad in ["", "AWS", "minio", "LOCAL"] {
            assert!(provider(&field(bad)).is_err(), "{bad}");
        }
    }
}

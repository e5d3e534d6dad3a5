//! The values of `spec.etcd.settings`.

use super::view::View;
use crate::etcd::settings::{self, CIPHERS, TLS_MINIMUM};

pub(crate) const SETTINGS: &str = "spec.etcd.settings";

/// Returns one of the further settings as text.
pub(crate) fn setting(view: &View<'_>, name: &str) -> Option<String> {
    settings::text(view.config()?.settings.value().get(name)?)
}

/// Returns the cipher suites, if TLS 1.2 is in use.
pub(crate) fn cipher_suites(view: &View<'_>) -> Option<String> {
    let suites = setting(view, CIPHERS)?;
    let needs_1_3 = setting(view, TLS_MINIMUM).is_some_and(|least| least == "TLS1.3");
    (!needs_1_3).then_some(suites)
}

//! Etcds that a server knows, for fixtures and examples about more than one.

use etcd_warden::etcd::{Etcd, Field};
use etcd_warden::internal::admission::{Asked, Join, Lookup, Stored};
use etcd_warden::internal::etcd::BackupPlace;
use serde_json::Value;

/// A list of stored Etcds.
#[derive(Debug)]
pub struct Known(pub Vec<Value>);

impl Stored for Known {
    fn etcd(&self, asked: &Asked<'_>) -> Lookup {
        let json = |etcd: &Value| {
            let is_asked = etcd["metadata"]["name"] == asked.name
                && etcd["metadata"]["namespace"] == asked.namespace;
            is_asked.then(|| etcd.to_string().into())
        };
        let found = self.0.iter().find_map(json);
        found.map_or_else(|| Lookup::NotYet("there is no such Etcd".to_owned()), Lookup::Found)
    }

    fn with_backups_at(&self, place: &BackupPlace, except: (&str, &str)) -> Option<String> {
        self.find(|other| other == place, except)
    }

    fn with_backups_near(&self, place: &BackupPlace, except: (&str, &str)) -> Option<String> {
        self.find(|other| other.overlaps(place), except)
    }

    fn visit_joins(&self, visit: &mut dyn FnMut(&Join)) {
        for etcd in &self.0 {
            let json = etcd.to_string();
            let namespace = etcd["metadata"]["namespace"].as_str().unwrap_or_default();
            if let Some(join) = Join::from_etcd(&Etcd::parse(&json).expect("an Etcd"), namespace) {
                visit(&join);
            }
        }
    }

    fn is_hibernated(&self, namespace: &str, name: &str) -> bool {
        self.0.iter().any(|etcd| {
            etcd["metadata"]["namespace"] == namespace
                && etcd["metadata"]["name"] == name
                && etcd["spec"]["replicas"] == 0
        })
    }
}

impl Known {
    fn find(
        &self,
        is_wanted: impl Fn(&BackupPlace) -> bool,
        except: (&str, &str),
    ) -> Option<String> {
        self.0.iter().find_map(|etcd| {
            let text = |field: &str| etcd["metadata"][field].as_str().unwrap_or_default();
            let (namespace, name, json) = (text("namespace"), text("name"), etcd.to_string());
            let Ok(Field::Set(etcd)) = Etcd::read(&json) else { return None };
            let is_there = BackupPlace::of(&etcd, namespace).as_ref().is_some_and(&is_wanted);
            (is_there && (namespace, name) != except).then(|| format!("{namespace}/{name}"))
        })
    }
}

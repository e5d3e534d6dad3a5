//! Clients that write and read all the time, and record what was acknowledged.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Value, json};

use super::history::{self, Operation};
use super::{Etcd, Namespace, eventually};

const SOON: Duration = Duration::from_mins(1);

/// Each client writes `written/1`, `written/2`, …, each once, together with one of three registers
/// that are written again and again, and reads that register. Doesn't repeat what isn't
/// acknowledged. Records when each operation began and ended.
const SCRIPT: &str = r"
client() {
  n=$(($1 - CLIENTS))
  while [ ! -e /tmp/end ]; do
    n=$((n + CLIENTS)) end=-
    register=register/$((n / CLIENTS % 3))
    read begin rest </proc/uptime
    if printf '\nput %s %s\nput written/%s %s\n\n\n' $register $n $n $n | etcdctl --command-timeout=5s txn; then
      read end rest </proc/uptime
    fi >/dev/null 2>>/tmp/rejected
    echo write $register $n $begin $end >>/tmp/seen-$1
    sleep 0.1
    read begin rest </proc/uptime
    if value=$(etcdctl --command-timeout=5s get $register --print-value-only 2>>/tmp/rejected); then
      read end rest </proc/uptime
      echo read $register ${value:-0} $begin $end >>/tmp/seen-$1
    fi
    sleep 0.1
  done
}
for number in $(seq $CLIENTS); do client $number & done
wait
touch /tmp/ended
exec sleep 100000
";

/// An etcdctl that reads the Secret for applications for each request, and uses `ENDPOINTS` while
/// there is none.
const BOUND: &str = r#"#!/bin/sh
# The kubelet deletes the former files, and etcdctl would wait for them for ever.
if cd -P /binding/..data 2>/dev/null; then
  copy=/tmp/${PWD##*/}
  [ -d "$copy" ] || { cp -r . "$copy.$$" && mv "$copy.$$" "$copy"; } || exit
  cd "$copy" && [ -e uri ] && read -r ENDPOINTS <uri
fi
case $ENDPOINTS in
https:*) export ETCDCTL_CACERT=ca.crt ETCDCTL_CERT=tls.crt ETCDCTL_KEY=tls.key ;;
*) [ ! -e password ] || export ETCDCTL_USER=$(cat username) ETCDCTL_PASSWORD=$(cat password) ;;
esac
# txn ignores --command-timeout, and would try a former CA for ever.
case $* in *txn) limit='busybox timeout 30' ;; esac
ETCDCTL_ENDPOINTS=$ENDPOINTS exec $limit /usr/local/bin/etcdctl "$@"
"#;

/// How coarse the times are.
const TICK: Duration = Duration::from_millis(10);

/// Clients that write and read all the time, in a pod.
pub struct Writer<'a> {
    shop: &'a Namespace<'a>,
}

impl<'a> Writer<'a> {
    /// Starts one client of `endpoints`. `secret` contains a client certificate, for endpoints that
    /// require one.
    #[track_caller]
    pub fn start(shop: &'a Namespace<'a>, endpoints: &str, secret: Option<&str>) -> Self {
        Self::start_clients(shop, endpoints, secret, 1)
    }

    /// Starts several.
    #[track_caller]
    pub fn start_clients(
        shop: &'a Namespace<'a>,
        endpoints: &str,
        secret: Option<&str>,
        clients: u32,
    ) -> Self {
        let mut env = vec![json!({"name": "ETCDCTL_ENDPOINTS", "value": endpoints})];
        for (name, file) in [("CACERT", "ca.crt"), ("CERT", "tls.crt"), ("KEY", "tls.key")] {
            env.extend(secret.map(
                |_| json!({"name": format!("ETCDCTL_{name}"), "value": format!("/tls/{file}")}),
            ));
        }
        Self::run(shop, env, secret.map(|secret| ("tls", secret)), clients, SCRIPT)
    }

    /// Starts one client that logs in as `NAME:PASSWORD`.
    #[track_caller]
    pub fn as_user(shop: &'a Namespace<'a>, endpoints: &str, user: &str) -> Self {
        let env = [("ETCDCTL_ENDPOINTS", endpoints), ("ETCDCTL_USER", user)];
        Self::run(
            shop,
            env.map(|(name, value)| json!({"name": name, "value": value})).into(),
            None,
            1,
            SCRIPT,
        )
    }

    /// Starts clients of an Etcd that have nothing but its Secret for applications, and follow its
    /// changes.
    #[track_caller]
    pub fn for_etcd(etcd: &Etcd<'a>, clients: u32) -> Self {
        let env = [
            ("ENDPOINTS", &*format!("http://{}-client:2379", etcd.name)),
            ("BOUND", BOUND),
            ("PATH", "/tmp/bin:/usr/local/bin:/usr/bin:/bin"),
        ]
        .map(|(name, value)| json!({"name": name, "value": value}));

        let script = format!(
            "mkdir /tmp/bin; echo \"$BOUND\" >/tmp/bin/etcdctl; chmod +x /tmp/bin/etcdctl{SCRIPT}"
        );
        Self::run(
            etcd.shop,
            env.into(),
            Some(("binding", &format!("{}-binding", etcd.name))),
            clients,
            &script,
        )
    }

    #[track_caller]
    fn run(
        shop: &'a Namespace<'a>,
        mut env: Vec<Value>,
        secret: Option<(&str, &str)>,
        clients: u32,
        script: &str,
    ) -> Self {
        // Each operation is a process of its own.
        let tuning = [("GOGC", "off"), ("GOMAXPROCS", "1"), ("CLIENTS", &clients.to_string())];
        env.extend(tuning.map(|(name, value)| json!({"name": name, "value": value})));
        let volumes: Vec<Value> = secret
            .iter()
            .map(|(name, secret)| {
                json!({
                    "name": name,
                    "secret": {"secretName": secret, "optional": true}
                })
            })
            .collect();

        let mounts: Vec<Value> = secret
            .iter()
            .map(|(name, _)| json!({"name": name, "mountPath": format!("/{name}")}))
            .collect();
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "writer"},
            "spec": {
                "terminationGracePeriodSeconds": 0,
                "containers": [{
                    "name": "writer", "image": super::IMAGE_3_6, "imagePullPolicy": "Never",
                    "command": ["sh", "-c", script], "env": env, "volumeMounts": mounts,
                }],
                "volumes": volumes,
            },
        });

        shop.apply(&pod.to_string());
        shop.ready("pod/writer");
        let writer = Self { shop };
        eventually(SOON, "the first write is acknowledged", || {
            if writer.acknowledged().is_empty() { Err(writer.file("rejected")) } else { Ok(()) }
        });
        writer
    }

    fn file(&self, name: &str) -> String {
        self.shop.exec("writer", &["cat", &format!("/tmp/{name}")]).stdout
    }

    /// Returns every operation, with its register.
    fn seen(&self) -> Vec<(String, Operation)> {
        let seen = self.shop.exec("writer", &["sh", "-c", "cat /tmp/seen-*"]).stdout;
        let time = |text: &str| Duration::from_secs_f64(text.parse().unwrap());
        let read = |line: &str| {
            let [kind, register, value, begin, end] = line.split(' ').collect::<Vec<_>>()[..]
            else {
                panic!("{line:?} is no operation")
            };

            let value = value.parse().unwrap();
            let end = (end != "-").then(|| time(end) + TICK);
            let value = (value > 0).then_some(value);
            (
                register.to_owned(),
                Operation { value, is_write: kind == "write", begin: time(begin), end },
            )
        };

        // The last line may still be written.
        seen.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')).map(read).collect()
    }

    /// Returns the acknowledged writes, with their times.
    fn acknowledged(&self) -> Vec<(Duration, u32)> {
        let writes = self.seen().into_iter().filter(|(_, operation)| operation.is_write);
        let mut writes: Vec<_> =
            writes.filter_map(|(_, operation)| operation.end.zip(operation.value)).collect();
        writes.sort_unstable();
        writes
    }

    /// Returns the longest time between two acknowledged writes.
    pub fn longest_pause(&self) -> Duration {
        let acknowledged = self.acknowledged();
        let pauses = acknowledged
            .array_windows()
            .map(|[(before, _), (next, _)]| next.saturating_sub(*before));
        pauses.max().unwrap_or_default()
    }

    /// Returns the number of acknowledged writes.
    pub fn count(&self) -> usize {
        self.acknowledged().len()
    }

    /// Waits until more than `count` writes have been acknowledged since the start.
    #[track_caller]
    pub fn until_more_than(&self, count: usize) {
        eventually(3 * SOON, &format!("more than {count} writes are acknowledged"), || match self
            .count()
        {
            written if written > count => Ok(()),
            written => Err(format!("{written} writes; rejected: {}", self.file("rejected"))),
        });
    }

    /// Deletes the clients, which may not get any more answers. Returns the acknowledged writes,
    /// with their times.
    pub fn abandon(self) -> Vec<(Duration, u32)> {
        let acknowledged = self.acknowledged();
        self.shop.kubectl(&["delete", "pod", "writer", "--now"]).ok();
        acknowledged
    }

    /// Stops the clients. Checks that `read` finds every acknowledged write, and that what they saw
    /// is linearizable. Returns the number of acknowledged writes, and the errors of the others.
    #[track_caller]
    pub fn nothing_is_lost(
        &self,
        read: impl Fn(&[&str]) -> Result<String, String>,
    ) -> (usize, String) {
        self.shop.exec("writer", &["touch", "/tmp/end"]).ok();
        eventually(SOON, "the writer has ended", || {
            self.shop.exec("writer", &["cat", "/tmp/ended"]).attempt()
        });

        let mut registers: BTreeMap<String, Vec<Operation>> = BTreeMap::new();
        for (register, operation) in self.seen() {
            registers.entry(register).or_default().push(operation);
        }

        for (register, operations) in registers {
            assert_eq!(
                history::find_violation(&operations),
                None,
                "what clients saw of {register} is not linearizable"
            );
        }

        let acknowledged: BTreeSet<u32> =
            self.acknowledged().into_iter().map(|(_, value)| value).collect();
        let there = eventually(SOON, "what was written is read", || {
            read(&["get", "written/", "--prefix", "--keys-only"])
        });
        let there: BTreeSet<u32> =
            there.lines().filter_map(|line| line.strip_prefix("written/")?.parse().ok()).collect();
        let lost: Vec<_> = acknowledged.difference(&there).collect();
        assert!(lost.is_empty(), "acknowledged and lost: {lost:?}");

        (acknowledged.len(), self.file("rejected"))
    }

    /// Does the same, and reads through one of an Etcd's members.
    #[track_caller]
    pub fn nothing_is_lost_by(&self, etcd: &Etcd<'_>, ordinal: u32) -> (usize, String) {
        self.nothing_is_lost(|arguments| etcd.etcdctl(ordinal, arguments).attempt())
    }
}

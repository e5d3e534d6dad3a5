//! Makes mistakes in generated joins, and follows each way out that the answer names, to the letter.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::joins::{BLOCK, Edit as _, OPERATORS, Operator, join, members, tls, urls, validate};
use crate::support::reviews::{create, update};

const MEMBERS: &str = "spec.etcd.bootstrapWithExistingCluster.members";
const PEER_URL: &str = "spec.etcd.bootstrapWithExistingCluster.members[0].peerUrls[0]";
const ENDPOINTS: &str = "spec.etcd.bootstrapWithExistingCluster.clientEndpoints";
const ENDPOINT: &str = "spec.etcd.bootstrapWithExistingCluster.clientEndpoints[0]";
const TLS_FIELDS: [&str; 2] = ["spec.etcd.peerUrlTls", "spec.etcd.clientUrlTls"];

/// Returns valid joins with each kind of TLS, with one or several URLs, and with advertised URLs.
fn joins(operator: Operator) -> Vec<Value> {
    let mut secured = vec![(join(), "http", "http")];
    let [peers, clients] = TLS_FIELDS.map(|field| join().with(field, tls(field)));
    secured.push((peers.with(TLS_FIELDS[1], tls(TLS_FIELDS[1])), "https", "https"));
    secured.extend([(peers.clone(), "https", "http"), (clients, "http", "https")]);
    if operator == Operator::Warden {
        let issued = json!({"caSecretName": "old-ca"});
        secured.push((join().with("spec.security.tls", issued.clone()), "https", "https"));
        secured.push((peers.with("spec.security.tls", issued), "https", "https"));
    }

    let mut all = Vec::new();
    for (etcd, peers, clients) in secured {
        for count in [1, 3] {
            let etcd = etcd.with(MEMBERS, members(count, peers));
            let etcd = etcd.with(ENDPOINTS, urls(count, clients, 2379));
            let own = json!([{"memberName": "main-0", "urls": urls(1, peers, 32380)}]);
            all.extend([etcd.with("spec.etcd.additionalAdvertisePeerURLs", own), etcd]);
        }
    }
    all
}

fn with_other_scheme(url: &str) -> String {
    match url.strip_prefix("https") {
        Some(rest) => format!("http{rest}"),
        None => url.replacen("http", "https", 1),
    }
}

/// Returns what people write instead of a valid join.
fn mistakes(etcd: &Value) -> Vec<Value> {
    let mut all = Vec::new();
    for field in [PEER_URL, ENDPOINT] {
        let url = etcd.at(field).unwrap().as_str().unwrap();
        let (scheme, authority) = url.split_once("://").unwrap();
        let (host, port) = authority.split_once(':').unwrap();
        let other = with_other_scheme(url);
        let typed = [
            authority.to_owned(),
            host.to_owned(),
            format!("tcp://{authority}"),
            format!("{scheme}//{authority}"),
            format!("old-0={url}"),
            format!("{url},"),
            format!("{other}/health"),
            other.rsplit_once(':').unwrap().0.to_owned(),
            other,
            format!("{scheme}://{{{{ .Values.host }}}}:{port}"),
            format!("{scheme}://${{HOST}}:{port}"),
            format!("{scheme}://<host>:{port}"),
            format!("{url},{scheme}://second.example.com:{port}"),
            format!("{url} {scheme}://second.example.com:{port}"),
            format!("--urls={url},{scheme}://second.example.com:{port}"),
            format!("[{url}, {scheme}://second.example.com:{port}]"),
            format!("{authority},second.example.com:{port}"),
            format!("--urls={authority}"),
            format!("{scheme}://root:secret@{authority}/health"),
            with_other_scheme(&format!("{scheme}://root:secret@{authority}")),
            format!("{scheme}://127.0.0.1:{port}"),
            format!("localhost:{port}"),
            format!("{scheme}://${{HOST:?unset}}:{port}"),
            format!("{authority}//v3"),
            "unix://etcd.sock".to_owned(),
        ];
        all.extend(typed.map(|url| etcd.with(field, url)));
    }

    for field in TLS_FIELDS {
        let is_set = etcd.at(field).is_some();
        all.push(if is_set { etcd.without(field) } else { etcd.with(field, tls(field)) });
    }
    let mut reversed = etcd.at(MEMBERS).unwrap().as_array().unwrap().clone();
    reversed.reverse();
    let url = etcd.at(ENDPOINT).unwrap().as_str().unwrap();
    all.extend([
        etcd.with(MEMBERS, reversed),
        etcd.with(MEMBERS, json!([])),
        etcd.with(ENDPOINTS, json!([])),
        etcd.with(ENDPOINTS, json!([url, url])),
        etcd.with(ENDPOINT, url.replace("10.0.0.1", "10.0.0.9")),
        etcd.with("spec.replicas", 3),
        etcd.without(BLOCK),
    ]);
    all
}

/// Rewrites a URL after an example.
fn in_form(url: &str, example: &str) -> String {
    let authority = url.rsplit(['=', '/']).next().unwrap().trim_matches(']');
    format!("{}://{authority}", example.split_once("://").unwrap().0)
}

/// A write, and what its author has meant.
#[derive(Clone)]
struct Attempt {
    stored: Option<Value>,
    written: Value,
    meant: Value,
}

impl Attempt {
    fn request(&self) -> Value {
        match &self.stored {
            Some(stored) => update(stored, &self.written),
            None => create(&self.written),
        }
    }

    fn restore(&mut self, field: &str) {
        self.written = match self.meant.at(field) {
            Some(value) => self.written.with(field, value.clone()),
            None => self.written.without(field),
        };
    }

    fn use_https(&mut self, for_peers: bool) {
        let own = "spec.etcd.additionalAdvertisePeerURLs";
        for field in if for_peers { vec![MEMBERS, own] } else { vec![ENDPOINTS] } {
            let Some(urls) = self.written.at(field) else { continue };
            let urls = urls.to_string().replace("http://", "https://");
            self.written = self.written.with(field, urls.parse::<Value>().unwrap());
        }
    }

    /// Does what one way of a message says. Returns the words that it has understood.
    fn follow(&mut self, field: &str, way: &str) -> &'static str {
        let (verb, rest) = way.split_once(' ').unwrap();
        let object = rest.split([' ', ',']).next().unwrap();
        let quoted = rest.split('"').nth(1).filter(|text| !text.contains("HOST"));
        let says = |words| way.starts_with(words);

        if says("delete the Etcd to cancel") {
            *self = Self { stored: None, written: self.meant.clone(), ..self.clone() };
            "delete"
        } else if says("delete the Etcd and create it again") {
            self.stored = None;
            self.written = self.written.without("status");
            "create again"
        } else if says("add security: {tls: {}}") {
            self.written = self.written.with("spec.security.tls", json!({}));
            if way.contains("use https in every") {
                self.use_https(true);
            }
            "close"
        } else if says("annotate the Etcd etcd-warden.dev/allow-insecure: \"true\"") {
            self.written["metadata"]["annotations"]["etcd-warden.dev/allow-insecure"] =
                json!("true");
            "stay open"
        } else if says("remove the whole block") {
            self.written = self.written.without(BLOCK);
            "remove the block"
        } else if let Some(way) = way.strip_prefix("correct the URL, ") {
            self.restore(field);
            self.follow(field, way)
        } else if says("undo the change of TLS") {
            for field in TLS_FIELDS {
                self.restore(field);
            }
            "undo TLS"
        } else if says("remove one of the two") || says("remove this entry") {
            self.written = self.written.without(field);
            "remove one"
        } else if says("write each URL as a separate entry") {
            let both = self.written.at(field).unwrap().as_str().unwrap();
            let list = field.rsplit_once('[').unwrap().0;
            let parts = both.split([',', ' ']).filter(|part| !part.is_empty());
            let parts =
                parts.map(|part| quoted.map_or_else(|| part.into(), |form| in_form(part, form)));
            self.written = self.written.with(list, parts.collect::<Value>());
            "split"
        } else if says("write one URL in the form") || object.contains("://HOST:") {
            let form = way.split([' ', ',']).find(|word| word.contains("://HOST:")).unwrap();
            self.written = self.written.with(field, form.replace("HOST", "old.example.com"));
            "fill in the form"
        } else if verb == "remove" && object.starts_with("spec.") {
            self.written = self.written.without(object);
            "remove TLS"
        } else if verb == "set" {
            self.written = self.written.with(object, tls(object));
            if way.contains("use https in every") {
                self.use_https(way.contains("peer URL"));
            }
            "set TLS"
        } else if let ("write", Some(url)) = (verb, quoted) {
            self.written = self.written.with(field, url);
            "write the URL"
        } else {
            let asks_for_what_was_meant = ["restore the stored", "put the field back", "list "]
                .into_iter()
                .chain(["render the template", "write the real value", "write 2, and scale"])
                .chain([
                    "write the peer URLs",
                    "write a name or",
                    "write another address",
                    "keep at",
                ]);
            assert!(asks_for_what_was_meant.into_iter().any(says), "what does this mean: {way}");
            self.restore(field);
            "write what was meant"
        }
    }
}

/// Returns the field of each violation, and the ways out that its message names.
fn read_ways(response: &Value) -> Vec<(&str, Vec<&str>)> {
    let causes = response["status"]["details"]["causes"].as_array().unwrap().iter();
    causes
        .map(|cause| {
            let message = cause["message"].as_str().unwrap();
            let fix = message.rsplit_once("; ").or_else(|| message.split_once(": "));
            let ways = fix.unwrap().1.split(", or ");
            let ways = ways.map(|way| way.trim_start_matches("else "));
            (cause["field"].as_str().unwrap(), ways.collect())
        })
        .collect()
}

#[test]
fn each_way_out_of_a_mistake_leads_to_acceptance() {
    let mut failures = BTreeSet::new();
    let mut followed = BTreeSet::new();
    for operator in OPERATORS {
        for valid in joins(operator) {
            let states = [None, Some("False"), Some("True")];
            for stored in states.map(|state| state.map(|state| valid.bootstrapped(state))) {
                let meant = stored.clone().unwrap_or_else(|| valid.clone());
                for written in mistakes(&meant) {
                    let first = Attempt { stored: stored.clone(), written, meant: meant.clone() };
                    failures.extend(follow_each_way(operator, &first, &mut followed));
                }
            }
        }
    }

    assert!(failures.is_empty(), "{}", Vec::from_iter(failures).join("\n"));
    assert_eq!(followed.len(), 13, "{followed:?}");
}

/// Returns the ways that don't lead to acceptance.
fn follow_each_way(
    operator: Operator,
    first: &Attempt,
    followed: &mut BTreeSet<&'static str>,
) -> Vec<String> {
    let response = validate(operator, &first.request());
    if response["allowed"] == true {
        return Vec::new();
    }

    let violations = read_ways(&response);
    let mut failures = Vec::new();
    for choice in 0..violations.iter().map(|(_, ways)| ways.len()).max().unwrap() {
        let mut next = first.clone();
        for (field, ways) in &violations {
            followed.insert(next.follow(field, ways.get(choice).unwrap_or(&ways[0])));
        }

        let answer = validate(operator, &next.request());
        // Without its source, an Etcd must be closed, or open on purpose.
        let is_left_open = answer["auditAnnotations"]["rules"] == "require-tls"
            && first.written.at(BLOCK).is_some()
            && next.written.at(BLOCK).is_none();
        if is_left_open {
            failures.extend(follow_each_way(operator, &next, followed));
        } else if answer["allowed"] != true {
            let [before, after] = [&response, &answer].map(|it| &it["status"]["message"]);
            failures.push(format!("way {choice} of {before}\n  leads to {after}"));
        }
    }
    failures
}

#[test]
fn no_fix_drops_tls_without_naming_the_way_that_keeps_it() {
    let mixed = join().with(MEMBERS, members(3, "http"));
    for url in ["https://10.0.0.9:2380", "https://10.0.0.9:2380/health", "https://10.0.0.9"] {
        let response = validate(Operator::Warden, &create(&mixed.with(PEER_URL, url)));
        let message = response["status"]["message"].as_str().unwrap();
        assert!(message.contains("set spec.etcd.peerUrlTls"), "{message}");
    }
}

#[test]
fn typo_after_the_join_gets_the_corrected_url() {
    let stored = join().bootstrapped("True");
    let edited = stored.with(ENDPOINT, "10.0.0.9:2379");
    let response = validate(Operator::Warden, &update(&stored, &edited));
    let message = response["status"]["message"].as_str().unwrap();
    assert!(message.contains("write \"http://10.0.0.9:2379\""), "{message}");
}

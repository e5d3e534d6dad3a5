//! Plants secrets in every field that can hold a literal variable, a URL or an annotation, and
//! looks for them in all outputs.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::Stdio;
use std::time::Instant;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use etcd_warden::internal::crd::{self, Cel, Strength};
use serde_json::{Value, json};

use super::logs::Logged;
use crate::support::long::stride;
use crate::support::process::command;
use crate::support::reviews::{create, delete, etcd, update};
use crate::support::{SOON, STEP};

/// Every word of a secret repeats this, so that a search also finds a part of one.
pub(super) const MARK: &str = "qzxj";
/// A secret that YAML reads as a number.
pub(super) const NUMBER: u64 = 7_391_827_364;
const CONTROLLER: [&str; 2] = ["--controller-user", "controller"];

/// Returns a random password: short or too long for a message, and with characters that end a URL
/// or get escaped.
fn secret(random: &mut fastrand::Rng) -> String {
    let mut secret = MARK.repeat(random.usize(1..4));
    for _ in 0..random.usize(0..4) {
        secret.extend(random.choice("/?#@: \"\\\n'`%=,ä\u{1b}[".chars().collect::<Vec<_>>()));
        secret += &MARK.repeat(*random.choice(&[1, 2, 60]).unwrap());
    }
    secret
}

fn urls(secret: &str) -> Vec<Value> {
    let query: String = secret.chars().filter(|character| character.is_alphanumeric()).collect();
    vec![
        json!(format!("https://etcd:{secret}@host.example:2379")),
        json!(format!("HTTP://etcd:{secret}@host.example/{}", "long/".repeat(40))),
        json!(format!("etcd:{secret}@host.example:2379")),
        json!(format!("root:{secret}@https://host.example:2379")),
        json!(format!("https://root:{secret}%40host.example:2379")),
        json!(format!("root:{secret}%40host.example:2379")),
        json!(format!("https://root:{secret}")),
        json!(format!("https://host.example:2379@root:{query}")),
        json!(format!("https://host.example:2379 --user root:{secret}")),
        json!(format!("etcdctl --password {secret} --endpoints https://host.example:2379")),
        json!(format!("see https://{query}@host.example and https://host.example/?sig={query}")),
    ]
}

fn variables(secret: &str) -> Vec<Value> {
    vec![
        json!([{"name": "AWS_SECRET_ACCESS_KEY", "value": secret}]),
        json!([{"name": "GOMEMLIMIT", "value": secret}, {"name": "PATH", "value": secret}]),
        json!([{"name": "PIN", "value": NUMBER}]),
        json!([{"name": "KEY", "vaule": secret}, {"name": "LIST", "value": [secret]}]),
        json!([{"name": "KEY", "valueFrom": secret}, {
            "name": "OTHER",
            "valueFrom": {"value": secret}
        }]),
        json!([{"name": format!("KEY={secret}")}]),
        json!([format!("KEY={secret}"), {"KEY": secret}]),
        json!({"KEY": secret}),
        json!(format!("KEY={secret}")),
    ]
}

fn annotations(secret: &str) -> Vec<Value> {
    let mut copy = etcd();
    copy["spec"]["backup"]["env"] = variables(secret).remove(0);
    let yaml = serde_saphyr::to_string(&copy).unwrap();

    // The mark stands for the compressed secret.
    let encoded = STANDARD.encode(&yaml).replace('=', "") + MARK;
    let values = [json!(copy.to_string()), json!(yaml), json!(encoded), copy]
        .into_iter()
        .chain(urls(secret));
    let keys = [
        "kapp.k14s.io/original",
        "etcd-warden.dev/restore",
        "etcd-warden.dev/lead",
        "etcd-warden.dev/none",
    ];
    let all =
        values.map(|value| keys.iter().map(|key| ((*key).to_owned(), value.clone())).collect());
    all.chain([json!({"example.com/api-token": secret})]).collect()
}

type Plant = fn(&str) -> Vec<Value>;

/// Lists the fields of a schema that can hold a secret, by their names. `[]` stands for an item,
/// and `*` for an entry.
fn find_fields(schema: &Value, path: &[String], found: &mut Vec<(Vec<String>, Plant)>) {
    let below = |name: &str| [path, &[name.to_owned()]].concat();
    match path.last().map(String::as_str) {
        Some("env") => return found.push((path.to_vec(), variables)),
        Some("annotations") => return found.push((path.to_vec(), annotations)),
        _ if schema["type"] == "string" || schema["x-kubernetes-int-or-string"] == true => {
            return found.push((path.to_vec(), urls));
        }
        _ => {}
    }

    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        find_fields(field, &below(name), found);
    }

    for (name, part) in [("[]", "items"), ("*", "additionalProperties")] {
        if schema[part].is_object() {
            find_fields(&schema[part], &below(name), found);
        }
    }

    if schema["x-kubernetes-preserve-unknown-fields"] == true {
        found.push((below("any"), urls));
    }
}

pub(super) fn planted(path: &[String], value: Value) -> Value {
    let nested = path.iter().rev().fold(value, |value, name| match name.as_str() {
        "[]" => json!([value]),
        "*" => json!({"key": value}),
        name => json!({name: value}),
    });
    let mut object = etcd();
    object["metadata"]["annotations"] = json!({"etcd-warden.dev/deletion-protection": "true"});
    json_patch::merge(&mut object, &nested);
    object
}

/// Returns reviews with secrets: new ones, changed ones, removed ones, and those of an Etcd that is
/// deleted.
fn reviews() -> Vec<(&'static str, Vec<u8>)> {
    let mut fields =
        vec![(vec!["metadata".to_owned(), "annotations".to_owned()], annotations as Plant)];
    let schema = crd::schema(Strength::Structural, Cel::Omitted).unwrap();
    for part in ["spec", "status"] {
        find_fields(&schema["properties"][part], &[part.to_owned()], &mut fields);
    }

    let count = |name: &str| fields.iter().filter(|(path, _)| path.last().unwrap() == name).count();
    assert!(count("env") >= 2, "{}", fields.len());
    assert!(count("annotations") >= 3, "{}", fields.len());
    assert!(fields.len() > 150, "{}", fields.len());

    let seed = std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().unwrap());
    let (mut random, mut reviews) = (fastrand::Rng::with_seed(seed), Vec::new());
    for (path, plant) in fields.into_iter().step_by(stride(3)) {
        let mut forms: Vec<_> =
            plant(&secret(&mut random)).into_iter().zip(plant(&secret(&mut random))).collect();

        // Hundreds of fields can hold a URL, so each gets one of its forms.
        if !["env", "annotations"].contains(&path.last().unwrap().as_str()) {
            forms = Vec::from_iter(random.choice(forms));
        }

        for (new, old) in forms {
            let (new, old) = (planted(&path, new), planted(&path, old));
            let other = [update(&old, &new), update(&old, &etcd()), delete(&old)];
            reviews.push(("/validate", create(&new)));
            reviews.push((
                *random.choice(&["/validate", "/mutate"]).unwrap(),
                random.choice(other).unwrap(),
            ));
        }
    }

    reviews.into_iter().map(|(hook, review)| (hook, review.to_string().into_bytes())).collect()
}

#[track_caller]
pub(super) fn assert_no_secret(what: &str, output: &str) {
    assert!(output.len() > 100, "{what}: {output}");
    let has_secret =
        |line: &&str| line.to_lowercase().contains(MARK) || line.contains(&NUMBER.to_string());
    assert_eq!(output.lines().find(has_secret), None, "{what}");
}

fn assert_no_command_prints_a_secret(log: &Logged, uid: &str) {
    for command in [
        &["list", "--output=wide"][..],
        &["list", "--output=json"],
        &["list", "--output=yaml", "--limit=40"],
        &["show", uid],
        &["show", uid, "--output=json"],
        &["summary"],
        &["report", "--html=-", "--limit=100"],
    ] {
        let run = log.audit(&[command, &["audit.log"]].concat());
        assert_eq!(run.status, 0, "{command:?}: {}", run.err);
        assert_no_secret(&command.join(" "), &(run.out + &run.err));
    }
}

/// Waits until the live page has read so many rejections.
fn assert_page_shows_no_secret(log: &Logged, count: usize, kept_key: &str) {
    let mut ui = command(&log.path(""));
    let mut ui = ui
        .args(["ui", "--no-cluster", "--audit-log=audit.log"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut line = String::new();
    BufReader::new(ui.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();

    let url = line.split_whitespace().find_map(|word| word.strip_prefix("http://")).unwrap();
    let (address, token) = url.split_once('/').unwrap();
    let get = |path: &str| {
        let (mut stream, mut answer) = (TcpStream::connect(address).unwrap(), String::new());
        write!(stream, "GET /{token}{path} HTTP/1.0\r\nHost: {address}\r\n\r\n").unwrap();
        stream.read_to_string(&mut answer).unwrap();
        answer
    };

    let (end, has_all) =
        (Instant::now() + SOON, || get("api/rejected").matches("\"decision\"").count() == count);
    while !has_all() && Instant::now() < end {
        std::thread::sleep(STEP);
    }

    let (is_complete, answers) = (has_all(), ["api/rejected", "api/rejected/after/0"].map(get));
    ui.kill().unwrap();
    ui.wait().unwrap();
    assert!(is_complete, "{answers:?}");
    assert!(answers[1].contains(kept_key), "{answers:?}");
    assert_no_secret("ui", &answers.concat());
}

#[tokio::test(flavor = "multi_thread")]
async fn no_planted_secret_is_recorded_or_changes_a_replay() {
    let reviews = reviews();
    for flags in [&CONTROLLER[..], &[]].into_iter().step_by(stride(2)) {
        let log = Logged::new(&[&["--audit", "all"], flags].concat(), &reviews).await;
        let text = fs::read_to_string(log.path("audit.log")).unwrap();
        assert!(text.lines().count() > reviews.len() * 3 / 4);
        assert_no_secret("the log", &text);
        assert_no_secret("the report", &log.audit(&["report", "--html=-", "audit.log"]).out);

        let run = log.audit(&[&["replay", "--output=json", "audit.log"], flags].concat());
        let replayed: Value = serde_json::from_str(&run.out).unwrap();
        assert_eq!((run.status, &replayed["differences"]), (0, &json!([])));

        let count =
            |pointer: &str| replayed.pointer(pointer).and_then(Value::as_u64).unwrap_or_default();
        let (same, undecided) =
            (count("/summary/same"), count("/summary/notValidated/valueRemoved"));
        assert!(undecided > 0, "{}", replayed["summary"]);
        assert!(same > 10 * undecided, "{}", replayed["summary"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn record_keeps_the_fix_and_its_hash_hides_the_secret() {
    let with = |password: &str| {
        let mut object = etcd();
        object["spec"]["backup"]["env"] = json!([{"name": "KEY", "value": password}]);
        object["spec"]["etcd"]["bootstrapWithExistingCluster"] = json!({
            "members": [{
                "name": "old",
                "peerUrls": [format!("http://root:{password}@old.example:2380")]
            }],
            "clientEndpoints": ["http://old.example:2379"],
        });
        ("/validate", create(&object).to_string().into_bytes())
    };

    let log = Logged::new(&[], &[with("first"), with("second")]).await;
    let records = log.records();
    assert_eq!(records[0]["object"]["hash"], records[1]["object"]["hash"]);
    assert_eq!(
        records[0]["manifest"]["spec"]["backup"]["env"],
        json!([{"name": "KEY", "value": "(removed)"}])
    );
    assert_eq!(
        records[0]["violations"][0]["message"],
        "Invalid value: \"http://(removed)@old.example:2380\": contains a user before the host; \
         remove it, because etcd ignores it [bootstrap-peer-url-syntax]"
    );

    let run = log.audit(&["replay", "audit.log"]);
    assert_eq!(run.status, 0, "{}", run.out);
    assert!(run.out.contains("2 as before"), "{}", run.out);
}

/// That release recorded credentials.
#[test]
fn no_command_prints_the_secrets_in_a_log_of_0_2_0() {
    let text = include_str!("../../compat/0.2.0/audit.log");
    let (log, lines) = (Logged::of(text), text.lines().count());
    assert_eq!(log.records().len(), lines);
    assert_page_shows_no_secret(&log, lines, "AWS_SECRET_ACCESS_KEY");

    for line in text.lines() {
        assert!(line.contains(MARK) || line.contains(&NUMBER.to_string()), "{line}");
        let record: Value = serde_json::from_str(line).unwrap();
        assert_no_command_prints_a_secret(&log, record["uid"].as_str().unwrap());
    }
}

/// That release recorded credentials in the wrong place.
#[test]
fn no_page_shows_the_secrets_in_a_log_of_0_6_0() {
    let text = include_str!("../../compat/0.6.0/audit.log");
    let log = Logged::of(text);
    assert!(text.lines().all(|line| line.contains(MARK) || line.contains(&NUMBER.to_string())));
    // The page omits the allowed request, and the provisional record.
    assert_page_shows_no_secret(&log, text.lines().count() - 2, "secretAccessKey");

    let report =
        log.audit(&["report", "--html=-", "--decision=rejected,found,allowed", "audit.log"]);
    assert_no_secret("the report", &report.out);
    assert_eq!(report.out.matches("<details class=\"record\"").count(), text.lines().count());
    for kept in ["no key of a Secret can have this name", "release-name: orders", "timeout: 2500"] {
        assert!(report.out.contains(kept), "{kept}");
    }
}

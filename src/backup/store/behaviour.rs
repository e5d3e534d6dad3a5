//! Tests with stores that throttle, fail, and repeat requests in their errors.

use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use tokio::time::Instant;

use super::mock::{CUSTOMER_KEY, Mock, error};
use super::{Prefetch, Store, StoreError};
use crate::base::text::shortened;

/// Returns the names of 1200 WAL parts, the objects in which a backup stores the WAL.
fn parts() -> impl Iterator<Item = String> {
    (0..1200).map(|number| format!("warden/7/log/{number:04}"))
}

async fn list(store: &Store, directory: &str) -> Result<Vec<String>, StoreError> {
    let mut names = Vec::new();
    store.visit(directory, None, |name, _| names.push(name.to_owned())).await?;
    names.sort();
    Ok(names)
}

/// Reads all parts as a recovery does. Returns how long that took.
async fn fetch_parts(store: &Store) -> Result<Duration, StoreError> {
    let began = Instant::now();
    let names = list(store, "warden").await?;
    let mut fetched = Prefetch::start(store, names.into_iter().map(|name| (name, 100)));
    for name in parts() {
        assert_eq!(fetched.next().await?, name);
    }
    Ok(began.elapsed())
}

#[tokio::test(start_paused = true)]
async fn parts_arrive_128_at_a_time_without_a_limit() {
    let mock = Mock::with_keys(parts());
    let took = fetch_parts(&mock.open("s3://b")).await.unwrap();
    // The listing takes one round trip, and 1200 parts at 128 a time take ten.
    assert!(took < mock.latency * 13, "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn recovery_slows_down_to_the_limit_of_the_store() {
    // The store serves `rate` requests a second, and answers further requests with `status`.
    for (rate, status) in [(100, 503), (50, 503), (50, 429), (5, 503)] {
        let mock = Mock::with_keys(parts());
        let began = Instant::now();
        let requests = Arc::new(AtomicU32::new(0));
        let counter = Arc::clone(&requests);
        let mut second = 0;
        let mut served = 0;
        mock.set_rule(move |_| {
            counter.fetch_add(1, Relaxed);
            if began.elapsed().as_secs() > second {
                second = began.elapsed().as_secs();
                served = 0;
            }
            served += 1;
            (served > rate).then(|| error(status, "SlowDown"))
        });

        let took = fetch_parts(&mock.open("s3://b")).await.unwrap();
        let requests = requests.load(Relaxed);
        assert!(took < Duration::from_secs(2 * 1200 / rate), "{rate}: {took:?}");
        // The limit allows one request for each part, 40 rejected requests a second, and six
        // attempts for each of the first 128 parts. Without slowing down, 128 parts would be
        // requested several times in each second.
        assert!(u64::from(requests) < 1200 + 40 * 1200 / rate + 128 * 6, "{rate}: {requests}");
    }
}

#[tokio::test(start_paused = true)]
async fn recovery_outlasts_minutes_of_errors() {
    // The errors begin with the listing, or after 300 successful requests.
    for (status, successes) in [(429, 0), (500, 0), (502, 300), (503, 300)] {
        let mock = Mock::with_keys(parts());
        let ends = Instant::now() + Duration::from_mins(8);
        let mut requests = 0;
        mock.set_rule(move |_| {
            requests += 1;
            assert!(requests < 5000, "the store gets no rest");
            (requests > successes && Instant::now() < ends).then(|| (status, "<html>".to_owned()))
        });

        let took = fetch_parts(&mock.open("s3://b")).await.unwrap();
        assert!(took < Duration::from_mins(9), "{status}: {took:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn late_errors_of_a_gateway_are_outlasted() {
    let mut mock = Mock::with_keys(["v2/a"]);
    mock.latency = Duration::from_secs(20);
    let ends = Instant::now() + Duration::from_mins(3);
    mock.set_rule(move |_| (Instant::now() < ends).then(|| (504, String::new())));
    assert_eq!(mock.open("s3://b").read("v2/a").await.unwrap(), "v2/a");
}

#[tokio::test(start_paused = true)]
async fn only_transient_errors_are_waited_for_and_not_for_ever() {
    for (status, is_patient, seconds) in
        [(503, true, 600..620), (503, false, 0..5), (403, true, 0..1), (501, true, 0..1)]
    {
        let mock = Mock::with_keys(parts());
        mock.set_rule(move |request| {
            request.uri().path().ends_with("0009").then(|| error(status, "Code"))
        });
        let store = mock.open("s3://b");
        let store = if is_patient { store } else { store.impatient() };

        let began = Instant::now();
        let error = fetch_parts(&store).await.unwrap_err().to_string();
        assert_eq!(error, format!("s3://b: {status} Code \"No.\": can't read warden/7/log/0009"));
        assert!(seconds.contains(&began.elapsed().as_secs()), "{status}: {:?}", began.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn empty_pages_are_no_silence() {
    // Twenty empty pages take 80 s, but only a single request may time out, after 30 s.
    let page = |token: u32| {
        let token = format!("<NextContinuationToken>{token}</NextContinuationToken>");
        (200, format!("<ListBucketResult>{token}</ListBucketResult>"))
    };

    for url in ["s3://b", "gs://b"] {
        let mut mock = Mock::with_keys(["v2/a"]);
        mock.latency = Duration::from_secs(4);
        let mut tokens = 0..20;
        mock.set_rule(move |_| tokens.next().map(page));
        assert_eq!(list(&mock.open(url), "v2").await.unwrap(), ["v2/a"]);

        mock.set_rule(move |_| Some(page(7)));
        let error = list(&mock.open(url), "v2").await.unwrap_err().to_string();
        assert!(error.contains("the same page"), "{error}");

        mock.latency = Duration::from_secs(31);
        let error = list(&mock.open(url), "v2").await.unwrap_err().to_string();
        assert!(error.contains("no answer within 30 s"), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn prefix_is_as_written_and_its_encoded_form_opens() {
    for (prefix, written, encoded) in [
        ("team~a", "team~a", "team%7Ea"),
        ("büro", "büro", "b%C3%BCro"),
        ("a[1]", "a[1]", "a%5B1%5D"),
        ("50%", "50%", "50%25"),
        ("./main", "main", "%2E/main"),
        ("a b//c@d#e", "a b/c@d#e", "a b/c@d%23e"),
    ] {
        let key = |place, name| format!("{place}/v2/{name}");
        let mock = Mock::with_keys([
            key(written, "druid"),
            key(encoded, "earlier"),
            key(written, "both"),
            key(encoded, "both"),
        ]);
        let store = mock.open(&format!("s3://b/{prefix}"));
        let names = list(&store, "v2").await.unwrap();
        assert_eq!(names, ["v2/both", "v2/druid", "v2/earlier"], "{prefix}");
        assert_eq!(store.read("v2/druid").await.unwrap(), key(written, "druid"));
        assert_eq!(store.read("v2/earlier").await.unwrap(), key(encoded, "earlier"));

        store.create("v2/new", Bytes::new()).await.unwrap();
        store.delete(names).await.unwrap();
        assert_eq!(mock.keys(), [key(written, "new")]);
    }
}

#[tokio::test(start_paused = true)]
async fn policy_need_not_allow_the_encoded_prefix() {
    let mock = Mock::with_keys(["50%/v2/a", "50%25/v2/b"]);
    let answer_to = |prefix: &'static str, status| {
        mock.set_rule(move |request| {
            request.uri().query()?.contains(prefix).then(|| error(status, "Code"))
        });
    };
    let store = mock.open("s3://b/50%").impatient();

    // The query encodes the prefix once more: `50%2525` is the encoded prefix `50%25`.
    answer_to("prefix=50%2525%2F", 403);
    assert_eq!(list(&store, "v2").await.unwrap(), ["v2/a"]);

    // Any other error fails the listing: the objects of only one prefix could be an outdated
    // backup.
    answer_to("prefix=50%2525%2F", 503);
    list(&store, "v2").await.unwrap_err();
    answer_to("prefix=50%25%2F", 403);
    list(&store, "v2").await.unwrap_err();
}

#[tokio::test(start_paused = true)]
async fn no_error_has_a_key_that_the_store_repeats() {
    let encoded = BASE64_STANDARD.encode(CUSTOMER_KEY);
    for status in [200, 301, 403, 409, 500] {
        let mock = Mock::with_keys(["v2/a"]);
        let repeated = format!("{encoded} {CUSTOMER_KEY}");
        mock.set_rule(move |request| {
            let has_customer_key =
                request.headers().keys().any(|name| name.as_str().ends_with("-key"));
            let echo = if has_customer_key { repeated.as_str() } else { "" };
            let body = format!(
                "<Error><Code>InternalError</Code><Message>got {echo}</Message>\
                 <CanonicalRequest>{repeated}</CanonicalRequest>\
                 <Contents><Size>{repeated}</Size></Contents></Error>"
            );
            Some((status, body))
        });

        let store = mock.open("s3://b").impatient();
        let errors = [
            list(&store, "v2").await.err(),
            store.read("v2/a").await.err(),
            store.create("v2/b", Bytes::new()).await.err(),
            store.upload("v2/c").unwrap().write(&vec![0; super::upload::CHUNK]).await.err(),
            store.delete(vec!["v2/a".to_owned()]).await.err(),
        ];

        let errors: Vec<_> = errors.into_iter().flatten().collect();
        // With 200, only the listing and the start of the upload fail, since they parse the body.
        assert_eq!(errors.len(), if status == 200 { 2 } else { 5 }, "{errors:?}");
        for error in errors {
            let text = format!("{error} {error:?}");
            assert!(!text.contains(&encoded[..12]) && !text.contains("made-up key"), "{text}");
            assert!(status == 200 || text.contains(&format!("{status} InternalError")), "{text}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn hint_fits_the_code_and_survives_shortening() {
    let url = format!("s3://b/{}", "long/".repeat(150));
    for (status, code, hint) in [
        (403, "SignatureDoesNotMatch", "check secretAccessKey"),
        (403, "InvalidObjectState", "the object is archived"),
        (403, "RetentionPolicyNotMet", "the object is locked"),
        (403, "AccessDenied", "the credentials need"),
        (404, "NoSuchBucket", "create the bucket"),
        (403, "QuotaExceeded", ""),
    ] {
        let mock = Mock::with_keys(["v2/a"]);
        let message = "very ".repeat(500);
        let body = format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>");
        mock.set_rule(move |_| Some((status, body.clone())));

        let error = mock.open(&url).read("v2/a").await.unwrap_err();
        let text = shortened(&error.to_string(), 500);
        assert!(text.starts_with("s3://b/long/"), "{text}");
        assert!(text.contains(&format!(": {status} {code} \"very very")), "{text}");
        assert!(text.contains(hint), "{text}");
        assert_eq!(text.contains("credentials"), code == "AccessDenied", "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn azure_s_rejection_within_a_batch_is_an_answer() {
    let mock = Mock::with_keys(["v2/a"]);
    let store = mock.open("azure://c");
    let answer_with = |status: &str, code: &str| {
        let batch = format!(
            "--batchresponse_1\r\nContent-Type: application/http\r\nContent-ID: 0\r\n\r\n\
             HTTP/1.1 {status}\r\nx-ms-error-code: {code}\r\n\r\n\
             <?xml version=\"1.0\" encoding=\"utf-8\"?>\n<Error><Code>{code}</Code>\
             <Message>No.\nRequestId:7</Message></Error>\r\n--batchresponse_1--"
        );
        mock.set_rule(move |_| Some((202, batch.clone())));
    };

    answer_with("404 The specified blob does not exist.", "BlobNotFound");
    store.delete(vec!["v2/a".to_owned()]).await.unwrap();

    answer_with("409 The blob is immutable.", "BlobImmutableDueToPolicy");
    let error = store.delete(vec!["v2/a".to_owned()]).await.unwrap_err().to_string();
    assert!(error.contains("409 BlobImmutableDueToPolicy \"No.\": can't delete v2/a"), "{error}");
}

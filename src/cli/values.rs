//! Parses flag values that need more than `FromStr`.

use std::net::{IpAddr, SocketAddr};
use std::sync::LazyLock;
use std::time::Duration;

use jiff::Timestamp;
use rustls_pki_types::DnsName;
use url::Url;

use crate::base::util::time::parse_any;
use crate::etcd::checks::{Quantity, go_duration};
use crate::etcd::image::{ImageError, check_image};

/// Maximum length of a website's address in bytes. The address is part of admission warnings, which
/// the API server may cut at 256 characters.
const WEBSITE_MAX: usize = 120;

/// Minimum size of a log file in bytes: about one ordinary record.
const LOG_BYTES_MIN: u64 = 2000;

const MEGABYTE: u64 = 1_000_000;

/// Maximum CPUs of the init container. A greater number was probably meant as thousandths, and
/// would keep the pods from being scheduled.
const INIT_CPUS_MAX: Quantity = Quantity::units(8);

/// Parses an IP address with a port, such as `127.0.0.1:9443` or `[::]:9443`.
pub(super) fn address(text: &str) -> Result<SocketAddr, &'static str> {
    text.parse().map_err(|_| {
        "write an IP address and a port, such as 127.0.0.1:9443, or [::]:9443 for every address of \
         this machine; names aren't looked up"
    })
}

/// Parses an image as the kubelet does.
pub(super) fn image(text: &str) -> Result<String, ImageError> {
    check_image(text)?;
    Ok(text.to_owned())
}

/// Parses an image, or the empty text with which the chart says that there is none.
pub(super) fn image_or_empty(text: &str) -> Result<String, ImageError> {
    if text.is_empty() { Ok(String::new()) } else { image(text) }
}

/// Parses a DNS name or an IP address, and returns its canonical spelling for a certificate.
pub(super) fn host(text: &str) -> Result<String, &'static str> {
    if let Ok(address) = text.trim_matches(['[', ']']).parse::<IpAddr>() {
        return Ok(address.to_string());
    }

    let name = text.strip_suffix('.').unwrap_or(text);
    match DnsName::try_from(name) {
        Ok(_) => Ok(name.to_ascii_lowercase()),
        Err(_) => Err("write a DNS name or an IP address, without a scheme or a port"),
    }
}

/// Parses the address of a website, and removes the slash at its end.
pub(super) fn website(text: &str) -> Result<String, String> {
    let url = Url::parse(text).ok().filter(|url| {
        matches!(url.scheme(), "http" | "https")
            && url.query().is_none()
            && url.fragment().is_none()
    });
    let short = url.filter(|url| url.as_str().len() <= WEBSITE_MAX);
    let url =
        short.ok_or("write the address of a website, such as https://docs.example/etcd-warden")?;
    Ok(url.as_str().trim_end_matches('/').to_owned())
}

/// Parses a duration, such as `10s`, `500ms` or `1m30s`.
pub(super) fn duration(text: &str) -> Result<Duration, String> {
    go_duration(text)
        .ok_or_else(|| "write a duration with its unit, such as 500ms, 10s or 1m30s".to_owned())
}

/// Parses a time: a date, a time of day, or how long ago.
pub(super) fn time(text: &str) -> Result<Timestamp, &'static str> {
    // All flags use the same current time: in `--since 2h --until 2h`, both times are equal.
    static NOW: LazyLock<Timestamp> = LazyLock::new(Timestamp::now);
    parse_any(text, *NOW).ok_or(
        "write a time of day (14:05 or 14:05:30), a date (2026-11-29 or 2026-11-29T16:00, up to \
         9999-12-30), or how long ago (90s, 2h, 7d); times are UTC unless they have an offset, \
         such as +01:00",
    )
}

/// Parses whole seconds, up to a limit.
pub(super) fn duration_up_to<const SECONDS: u64>(text: &str) -> Result<Duration, String> {
    let fits = |time: &Duration| time.subsec_nanos() == 0 && time.as_secs() <= SECONDS;
    go_duration(text)
        .filter(fits)
        .ok_or_else(|| format!("write whole seconds from 0s to {SECONDS}s"))
}

/// Parses the size of a log file, such as `1048576`, `512Ki`, `100Mi` or `2Gi`.
pub(super) fn bytes(text: &str) -> Result<u64, String> {
    let whole = Quantity::read(text).and_then(Quantity::whole);
    let Some(bytes) = whole.and_then(|bytes| u64::try_from(bytes).ok()) else {
        return Err("write a size such as 100Mi, 512Ki or 1048576".to_owned());
    };

    if bytes < LOG_BYTES_MIN {
        return Err(format!(
            "{bytes} bytes leave no room for a record: write a size such as 100Mi"
        ));
    }
    // A small number without a unit was probably meant as megabytes.
    let has_unit = text.ends_with(char::is_alphabetic);
    if bytes < MEGABYTE && !has_unit {
        return Err("a number without a unit means bytes: add the unit, such as 100Mi".to_owned());
    }
    Ok(bytes)
}

/// Parses the init container's CPU or memory, such as `cpu=100m` or `memory=64Mi`.
pub(super) fn resource(text: &str) -> Result<(String, String), &'static str> {
    const SYNTAX: &str = "write cpu or memory with a quantity, such as cpu=100m,memory=64Mi";

    let (name, size) = text.trim().split_once('=').ok_or(SYNTAX)?;
    let quantity = Quantity::read(size).filter(|quantity| quantity.is_positive()).ok_or(SYNTAX)?;
    match name {
        "cpu" if quantity > INIT_CPUS_MAX => {
            Err("that is more than 8 CPUs: write thousandths with m, such as cpu=100m")
        }
        "memory" if quantity < Quantity::units(MEGABYTE.into()) => {
            Err("that is less than a megabyte, and m is a thousandth: write a size such as \
                 memory=64Mi")
        }
        "cpu" | "memory" => Ok((name.to_owned(), size.to_owned())),
        _ => Err(SYNTAX),
    }
}

/// Parses a limit on concurrency, from 1 to a million. A greater number is taken for a mistake.
pub(super) fn at_least_one(text: &str) -> Result<usize, String> {
    let number = text.parse().ok().filter(|number| *number > 0 && *number <= 1_000_000);
    number.ok_or_else(|| "write a number from 1 to 1000000".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn websites_have_no_slash_at_the_end() {
        let long = format!("https://docs.example/{}", "a".repeat(200));
        for (text, expected) in [
            ("https://docs.example/", Some("https://docs.example")),
            ("http://docs.example:8000/etcd-warden", Some("http://docs.example:8000/etcd-warden")),
            ("docs.example", None),
            ("ftp://docs.example", None),
            ("https://docs.example/?page=1", None),
            ("https://docs.example/#rules", None),
            (long.as_str(), None),
        ] {
            assert_eq!(website(text).ok().as_deref(), expected, "{text:?}");
        }
    }

    #[test]
    fn images_are_those_that_the_kubelet_parses() {
        for (text, is_image, is_image_or_empty) in
            [("etcd:v3.6.18", true, true), ("etcd@sha256:2d71", false, false), ("", false, true)]
        {
            assert_eq!(image(text).is_ok(), is_image, "{text:?}");
            assert_eq!(image_or_empty(text).is_ok(), is_image_or_empty, "{text:?}");
        }
    }

    #[test]
    fn time_with_colons_is_a_time_of_day() {
        for text in ["14:05", "14:05:00"] {
            assert!(time(text).unwrap().to_string().ends_with("T14:05:00Z"), "{text}");
        }
        assert_eq!(time("2026-11-28").unwrap().to_string(), "2026-11-28T00:00:00Z");
        assert!(time("14:65:00").unwrap_err().contains("2h"));
    }

    #[test]
    fn hosts_have_one_spelling() {
        for (text, expected) in [
            ("Host.Docker.Internal.", Some("host.docker.internal")),
            ("192.0.2.10", Some("192.0.2.10")),
            ("[FD00:0::5]", Some("fd00::5")),
            ("192.0.2.10:9443", None),
            ("https://host.example", None),
            ("", None),
        ] {
            assert_eq!(host(text).ok().as_deref(), expected, "{text:?}");
        }
    }

    #[test]
    fn resources_with_a_mistaken_unit_are_rejected() {
        for text in ["cpu=100m", "cpu=0.5", "cpu=8", " memory=64Mi", "memory=67108864"] {
            assert!(resource(text).is_ok(), "{text}");
        }
        for text in ["cpu=100", "cpu=64Mi", "cpu=0", "memory=64m", "memory=64", "gpu=1", "cpu"] {
            assert!(resource(text).unwrap_err().contains("such as"), "{text}");
        }
    }

    #[test]
    fn sizes_are_whole_quantities() {
        for (text, expected) in [
            ("0", None),
            ("100", None),
            ("4096", None),
            ("1Ki", None),
            ("2k", Some(2000)),
            ("1048576", Some(1024 * 1024)),
            ("512Ki", Some(512 * 1024)),
            ("100Mi", Some(100 * 1024 * 1024)),
            ("2Gi", Some(2 * 1024 * 1024 * 1024)),
            ("+5M", Some(5_000_000)),
            ("18446744073709551615", Some(u64::MAX)),
            ("1G", Some(1_000_000_000)),
            ("2.5Ki", Some(2560)),
            ("100m", None),
            ("", None),
            ("Mi", None),
            ("10MB", None),
            ("-1", None),
            ("99999999999Gi", None),
        ] {
            assert_eq!(bytes(text).ok(), expected, "{text:?}");
        }
    }
}

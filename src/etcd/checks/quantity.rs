//! Quantities in the format of Kubernetes: `8Gi`, `500m`, `1e9`, `8589934592`.

use super::{CheckResult, advise_default, invalid};
use crate::base::text::phrase::{InputFinding, Phrase, phrase, quote, string, value};
use crate::etcd::DEFAULT_CAPACITY;
use crate::etcd::json::field::Field;
use crate::etcd::json::scalar::IntOrText;
use serde_json::Value;
use std::cmp::Ordering;

/// Maximum number of digits in a decimal exponent.
const EXPONENT_DIGITS: usize = 2;

/// A quantity in billionths of its unit. A larger number than fits counts as the maximum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Quantity {
    billionths: i128,
}

impl Quantity {
    /// Returns a number of gibibytes.
    pub(crate) const fn gibibytes(count: i128) -> Self {
        Self { billionths: count * (1 << 30) * 1_000_000_000 }
    }

    /// Returns a number of mebibytes.
    pub(crate) const fn mebibytes(count: i128) -> Self {
        Self::units(count << 20)
    }

    /// Returns a number of bytes or CPUs.
    pub(crate) const fn units(count: i128) -> Self {
        Self { billionths: count * 1_000_000_000 }
    }

    /// The first quantity that doesn't fit Kubernetes' 63 bits.
    pub(crate) const TOO_MANY: Self = Self { billionths: (1 << 63) * 1_000_000_000 };

    /// Parses a quantity: sign, digits with an optional fraction, and a suffix or a decimal
    /// exponent.
    pub(crate) fn read(text: &str) -> Option<Self> {
        let (negative, unsigned) = split_sign(text);
        let end = unsigned.bytes().take_while(|byte| matches!(byte, b'0'..=b'9' | b'.')).count();
        let (number, suffix) = unsigned.split_at(end);
        let (base, exponent) = parse_suffix(suffix)?;
        let magnitude = magnitude(number, base, exponent)?;
        Some(Self { billionths: if negative { -magnitude } else { magnitude } })
    }

    /// Parses a quantity that is a string or a number.
    pub(crate) fn of_json(value: &Value) -> Option<Self> {
        match value {
            Value::String(text) => Self::read(text),
            Value::Number(number) => Self::read(&number.to_string()),
            _ => None,
        }
    }

    /// Returns the quantity as a whole number, or `None` for a quantity with a fraction.
    pub(crate) fn whole(self) -> Option<i128> {
        (self.billionths % 1_000_000_000 == 0).then_some(self.billionths / 1_000_000_000)
    }

    /// Returns a number of bytes rounded up as in Kubernetes: `1.1Gi` has a fraction. Returns
    /// `None` below one byte.
    pub(crate) fn rounded_up(self) -> Option<u64> {
        if self < Self::units(1) {
            return None;
        }
        let billionths = u128::try_from(self.billionths).ok()?;
        u64::try_from(billionths.div_ceil(1_000_000_000)).ok()
    }

    /// Returns thousandths of a CPU, rounded up. Returns `None` below 0.
    pub(crate) fn thousandths(self) -> Option<u64> {
        u64::try_from(u128::try_from(self.billionths).ok()?.div_ceil(1_000_000)).ok()
    }

    /// Whether the quantity is above 0.
    pub(crate) fn is_positive(self) -> bool {
        self.billionths.cmp(&0) == Ordering::Greater
    }
}

/// Returns whether a text begins with `-`, and the text without its sign.
fn split_sign(text: &str) -> (bool, &str) {
    match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    }
}

/// Returns the factor of a decimal or binary unit, as (base, exponent).
fn read_unit(suffix: &str) -> Option<(u32, i32)> {
    Some(match suffix {
        "Ki" => (2, 10),
        "Mi" => (2, 20),
        "Gi" => (2, 30),
        "Ti" => (2, 40),
        "Pi" => (2, 50),
        "Ei" => (2, 60),
        "n" => (10, -9),
        "u" => (10, -6),
        "m" => (10, -3),
        "" => (10, 0),
        "k" => (10, 3),
        "M" => (10, 6),
        "G" => (10, 9),
        "T" => (10, 12),
        "P" => (10, 15),
        "E" => (10, 18),
        _ => return None,
    })
}

fn parse_suffix(suffix: &str) -> Option<(u32, i32)> {
    if let Some(factor) = read_unit(suffix) {
        return Some(factor);
    }

    let exponent = suffix.strip_prefix(['e', 'E'])?;
    let (negative, digits) = split_sign(exponent);
    if digits.is_empty() || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }

    // Go programs such as the API server fail on longer exponents, or never finish the computation.
    if digits.len() > EXPONENT_DIGITS {
        return None;
    }
    let exponent = digits.parse::<i32>().ok()?;
    Some((10, if negative { -exponent } else { exponent }))
}

/// Returns `number × base^exponent` in billionths, rounded up as in Kubernetes.
fn magnitude(number: &str, base: u32, exponent: i32) -> Option<i128> {
    let mut parts = number.as_bytes().split(|byte| *byte == b'.');
    let whole = parts.next().unwrap_or_default();
    let fraction = parts.next().unwrap_or_default();
    if (whole.is_empty() && fraction.is_empty()) || parts.next().is_some() {
        return None;
    }

    let digits = whole.iter().chain(fraction).map(|digit| i128::from(digit - b'0'));
    let mut value =
        digits.fold(0_i128, |value, digit| value.saturating_mul(10).saturating_add(digit));
    if value == 0 {
        return Some(0);
    }

    // `value` has the digits without the point. Billionths move the point 9 places to the right,
    // and each digit of the fraction moves it one place back.
    let mut power_of_ten = 9 - i32::try_from(fraction.len()).unwrap_or(i32::MAX);
    if base == 10 {
        power_of_ten = power_of_ten.saturating_add(exponent);
    } else {
        value = value.saturating_mul(1_i128.checked_shl(u32::try_from(exponent).ok()?)?);
    }
    Some(shift_decimal(value, power_of_ten))
}

/// Returns `value × 10^power_of_ten` for a positive `value`, rounded up, and at most `i128::MAX`.
fn shift_decimal(value: i128, power_of_ten: i32) -> i128 {
    // Nearly all powers fit 64 bits, where they are much cheaper.
    let digits = power_of_ten.unsigned_abs();
    let power = 10_u64.checked_pow(digits).map(i128::from).or_else(|| 10_i128.checked_pow(digits));
    match power {
        Some(power) if power_of_ten >= 0 => value.saturating_mul(power),
        Some(power) => value / power + i128::from(value % power != 0),
        None if power_of_ten >= 0 => i128::MAX,
        // The divisor exceeds every `value`, and the quotient is rounded up.
        None => 1,
    }
}

/// Checks that a field is a quantity above 0.
pub(crate) fn quantities(quantity: &Field<IntOrText<'_>>) -> CheckResult {
    check_quantity(quantity, "512Mi")
}

fn check_quantity(quantity: &Field<IntOrText<'_>>, example: &'static str) -> CheckResult {
    let Some(quantity) = quantity.get() else { return Ok(()) };
    match Quantity::read(&quantity.as_text()) {
        None if let Some(meant) = with_binary_unit(&quantity.as_text()) => {
            Err(invalid("quantities", "not a quantity", phrase!("write {}", value(quote(&meant)))))
        }
        None => Err(invalid(
            "quantities",
            "not a quantity",
            phrase!("write a number {}", with_unit(example)),
        )),
        Some(read) if !read.is_positive() => {
            Err(invalid("quantities", "must be above 0", advise_default()))
        }
        Some(read) if read >= Quantity::TOO_MANY => {
            let problem = "must be below \"8Ei\": Kubernetes can't count further";
            Err(invalid("quantities", problem, phrase!("write less, {}", with_unit(example))))
        }
        Some(_) => Ok(()),
    }
}

/// Corrects a mistyped size such as `20GB` or `20 gib` to `20Gi`. The fix suggests this size, since
/// a user who copied a general example could shrink a running cluster's quota.
fn with_binary_unit(text: &str) -> Option<String> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic)?);
    let unit = match unit.trim_end().to_ascii_lowercase().as_str() {
        "mb" | "mi" | "mib" => "Mi",
        "g" | "gb" | "gi" | "gib" => "Gi",
        "t" | "tb" | "ti" | "tib" => "Ti",
        _ => return None,
    };
    let meant = format!("{}{unit}", number.trim());
    Quantity::read(&meant).is_some_and(Quantity::is_positive).then_some(meant)
}

fn with_unit(example: &'static str) -> Phrase {
    phrase!("with a unit, such as {}", string(example))
}

/// Checks that a field is the size of a volume. The example has room for the default quota.
pub(crate) fn storage_capacity(size: &Field<IntOrText<'_>>) -> CheckResult {
    check_size(size, DEFAULT_CAPACITY)
}

fn check_size(size: &Field<IntOrText<'_>>, example: &'static str) -> CheckResult {
    check_quantity(size, example)?;
    if parse_size(size).is_some_and(|size| size < Quantity::units(1_000_000)) {
        let problem = "is less than a megabyte, too little for etcd";
        return Err(invalid("quantities", problem, phrase!("write more, {}", with_unit(example))));
    }
    Ok(())
}

/// The largest quota with which etcd starts.
pub(crate) const QUOTA_MAX: Quantity = Quantity::gibibytes(16 << 10);

pub(crate) fn above_quota_max() -> InputFinding {
    let problem = "is above \"16Ti\", and etcd maps its whole quota into memory";
    InputFinding::new(problem, phrase!("write a size such as {}", string("8Gi")))
}

/// Checks that a field is a quota with which etcd starts.
pub(crate) fn quota(size: &Field<IntOrText<'_>>) -> CheckResult {
    check_size(size, "8Gi")?;
    if parse_size(size).is_some_and(|size| size > QUOTA_MAX) {
        let InputFinding { problem, fix } = above_quota_max();
        return Err(invalid("quantities", problem, fix));
    }
    Ok(())
}

fn parse_size(size: &Field<IntOrText<'_>>) -> Option<Quantity> {
    Quantity::read(&size.get()?.as_text())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd::json::scalar::Text;

    #[test]
    fn spellings_of_one_quantity_are_equal() {
        let gibi = Quantity::gibibytes(8);
        for text in [
            "8Gi",
            "8589934592",
            "8388608Ki",
            "8192Mi",
            "8.0Gi",
            "+8Gi",
            "8589934592000m",
            "8589934.592k",
        ] {
            assert_eq!(Quantity::read(text), Some(gibi), "{text}");
        }

        assert!(Quantity::read("8.1Gi") > Some(gibi));
        assert!(Quantity::read("8G") < Some(gibi));
        assert_eq!(Quantity::read("1e3"), Quantity::read("1k"));
        assert_eq!(Quantity::read("1E+3"), Quantity::read("1k"));
        assert_eq!(Quantity::read(".5Gi"), Quantity::read("512Mi"));
        assert_eq!(Quantity::read("5."), Quantity::read("5"));
    }

    #[test]
    fn invalid_quantities_are_rejected() {
        for text in [
            "",
            "Gi",
            "8 Gi",
            "8gi",
            "8K",
            "8GiB",
            "--8",
            "8e",
            "8e1.5",
            "1.2.3",
            ".",
            "0x8",
            "8Gi ",
            "ten",
            "1e2147483648",
            "1e-100",
        ] {
            assert_eq!(Quantity::read(text), None, "{text}");
        }
    }

    #[test]
    fn only_quantities_above_zero_are_positive() {
        for (text, positive) in
            [("0", false), ("-8Gi", false), ("0.000Gi", false), ("1n", true), ("1e-99", true)]
        {
            assert_eq!(Quantity::read(text).unwrap().is_positive(), positive, "{text}");
        }

        assert!(Quantity::read(&"9".repeat(400)).unwrap().is_positive());
        assert!(Quantity::read("1e99").unwrap().is_positive());
    }

    #[test]
    fn quantity_beyond_63_bits_is_rejected() {
        let rejection = |text: &'static str| {
            format!("{:?}", quantities(&Field::Set(IntOrText::Text(Text(text.into())))))
        };
        for text in ["8Ei", "1e19", "99999999999999999999"] {
            assert!(rejection(text).contains("must be below"), "{text}: {}", rejection(text));
        }
        assert_eq!(rejection("9223372036854775807"), "Ok(())");
    }
}

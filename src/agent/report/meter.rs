//! Derives from etcd's metrics how much CPU and memory etcd has used in the last hour, and whether
//! the disk is slow.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use crate::base::member::Usage;

/// Time between two samples.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(20);
/// How long a sample counts.
const SAMPLE_LIFETIME: Duration = Duration::from_hours(1);
/// Memory of the agent, which shares the container.
const AGENT_BYTES: u64 = 16 << 20;
/// A disk is slow if the 99th percentile of its WAL fsyncs is in a histogram bucket with at least
/// this bound. etcd's documentation asks for less than 10 ms.
const SLOW_FSYNC_MILLISECONDS: u64 = 32;
/// With fewer fsyncs, the 99th percentile means too little to be reported.
const FSYNCS_MIN: u64 = 200;

/// The samples of one run of etcd.
#[derive(Debug, Default)]
pub(crate) struct Meter(VecDeque<UsageSample>);

#[derive(Debug)]
struct UsageSample {
    time: Instant,
    cpu: Duration,
    memory_bytes: u64,
    fsyncs: Vec<LatencyBucket>,
}

/// A bucket of a histogram: the number of writes that took at most `bound`.
#[derive(Debug)]
struct LatencyBucket {
    bound: Duration,
    count: u64,
}

impl UsageSample {
    fn read(metrics: &str, time: Instant) -> Option<Self> {
        let value = |name: &str| metrics.lines().find_map(|line| line.strip_prefix(name));

        Some(Self {
            time,
            cpu: parse_seconds(value("process_cpu_seconds_total ")?)?,
            memory_bytes: parse_count(value("process_resident_memory_bytes ")?)?,
            fsyncs: metrics.lines().filter_map(parse_fsync_bucket).collect(),
        })
    }

    fn millicores_since(&self, before: &Self) -> Option<u128> {
        let used = self.cpu.saturating_sub(before.cpu);
        let elapsed = self.time - before.time;
        // Microseconds per millisecond are thousandths of a core.
        used.as_micros().checked_div(elapsed.as_millis())
    }
}

fn parse_seconds(text: &str) -> Option<Duration> {
    Duration::try_from_secs_f64(text.trim().parse().ok()?).ok()
}

/// Parses a whole number, which Prometheus' format may write with an exponent: `1.048576e+08`.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the range is checked")]
fn parse_count(text: &str) -> Option<u64> {
    let number: f64 = text.trim().parse().ok()?;
    (0.0..1e19).contains(&number).then_some(number as u64)
}

fn parse_fsync_bucket(line: &str) -> Option<LatencyBucket> {
    let rest = line.strip_prefix("etcd_disk_wal_fsync_duration_seconds_bucket{le=\"")?;
    let (bound, count) = rest.split_once("\"}")?;
    // The last bucket's bound is `+Inf`, which counts as one minute.
    let bound = parse_seconds(bound).unwrap_or(Duration::from_mins(1));
    Some(LatencyBucket { bound, count: parse_count(count)? })
}

impl Meter {
    pub(crate) fn is_due(&self, now: Instant) -> bool {
        self.0.back().is_none_or(|last| now.duration_since(last.time) >= SAMPLE_INTERVAL)
    }

    /// Takes a sample, and updates the usage once there are two samples.
    pub(crate) fn note(&mut self, metrics: &str, now: Instant, usage: &mut Usage) {
        self.0.retain(|sample| now.duration_since(sample.time) < SAMPLE_LIFETIME);
        self.0.extend(UsageSample::read(metrics, now));

        let pairs = self.0.iter().zip(self.0.iter().skip(1));
        let rates = pairs.filter_map(|(before, after)| after.millicores_since(before));
        let Some(cpu) = rates.max() else { return };

        usage.cpu_millicores = u64::try_from(cpu).unwrap_or(u64::MAX).max(1);
        usage.memory_bytes =
            self.0.iter().map(|sample| sample.memory_bytes + AGENT_BYTES).max().unwrap_or_default();
        usage.slow_fsync_milliseconds = self
            .fsync_p99_milliseconds()
            .filter(|time| *time >= SLOW_FSYNC_MILLISECONDS)
            .unwrap_or_default();
    }

    /// Returns the 99th percentile of the writes between the first and the last sample, in
    /// milliseconds.
    fn fsync_p99_milliseconds(&self) -> Option<u64> {
        let first = self.0.front()?;
        let last = self.0.back()?;
        let mut buckets = Vec::new();
        for (before, after) in first.fsyncs.iter().zip(&last.fsyncs) {
            buckets.push(LatencyBucket {
                bound: after.bound,
                count: after.count.saturating_sub(before.count),
            });
        }

        // Buckets are cumulative, so the last one counts all writes.
        let all = buckets.last()?.count;
        if all < FSYNCS_MIN {
            return None;
        }

        let percentile = buckets.iter().find(|bucket| bucket.count * 100 >= all * 99)?;
        u64::try_from(percentile.bound.as_millis()).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peaks_count_for_an_hour() {
        let (mut meter, mut usage, start) = (Meter::default(), Usage::default(), Instant::now());
        let mut note = |seconds, cpu: &str, memory: &str, [fast, slow]: [u32; 2]| {
            let bucket = "etcd_disk_wal_fsync_duration_seconds_bucket";
            let metrics = format!(
                "# TYPE process_cpu_seconds_total counter\nprocess_cpu_seconds_total {cpu}\n\
                 process_resident_memory_bytes {memory}\n\
                 {bucket}{{le=\"0.008\"}} {fast}\n{bucket}{{le=\"0.064\"}} {0}\n\
                 {bucket}{{le=\"+Inf\"}} {0}\n",
                fast + slow
            );
            meter.note(&metrics, start + Duration::from_secs(seconds), &mut usage);
            (usage.cpu_millicores, usage.memory_bytes >> 20, usage.slow_fsync_milliseconds)
        };

        assert_eq!(note(0, "7.5", "1.048576e+08", [9, 500]), (0, 0, 0));
        assert_eq!(note(20, "17.5", "2.097152e+08", [999, 501]), (500, 216, 0));
        assert_eq!(note(3000, "20", "1.048576e+08", [1999, 600]), (500, 216, 64));
        assert_eq!(note(4000, "30", "1.048576e+08", [2999, 600]), (10, 116, 0));
    }
}

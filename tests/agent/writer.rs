//! Clients that keep writing and reading, whatever happens to the cluster. In the end, every
//! acknowledged write must exist, and what the clients saw of each key must be what a single
//! register would have shown.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::gateway::post;
use super::history::{self, Operation};
use super::shop::{SOON, Shop};

/// The pause between two requests of one client.
const PAUSE: Duration = Duration::from_millis(20);
/// Number of keys that are written again and again.
const REGISTERS: u32 = 3;

/// Clients that write and read, one for each address.
pub struct Writer {
    stop: Arc<AtomicBool>,
    acknowledged: Arc<AtomicU32>,
    clients: Vec<JoinHandle<Seen>>,
}

/// What one client has seen: each operation, with its register.
type Seen = Vec<(u32, Operation)>;

/// What all clients have seen together.
pub struct Summary {
    /// Writes that were acknowledged.
    pub writes: usize,
    /// The longest time without an acknowledged write of any client.
    pub longest_gap: Duration,
}

impl Writer {
    /// Starts clients that write and read at these addresses, through etcd's gRPC gateway.
    pub fn to(addresses: Vec<SocketAddr>) -> Self {
        let (stop, acknowledged) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU32::new(0)));
        let (start, clients) = (Instant::now(), u32::try_from(addresses.len()).unwrap());
        let client = |(number, address)| {
            let (stop, acknowledged) = (Arc::clone(&stop), Arc::clone(&acknowledged));
            thread::spawn(move || {
                let mut seen = Vec::new();
                let values = (number..).step_by(clients as usize).skip(1);
                for value in values.take_while(|_| !stop.load(Ordering::Relaxed)) {
                    let (register, begin) = (value / clients % REGISTERS, start.elapsed());
                    let is_done = write(address, register, value).is_some();
                    let end = is_done.then(|| start.elapsed());
                    seen.push((
                        register,
                        Operation { value: Some(value), is_write: true, begin, end },
                    ));
                    acknowledged.fetch_add(is_done.into(), Ordering::Relaxed);
                    thread::sleep(PAUSE);

                    let begin = start.elapsed();
                    if let Some(value) = read(address, register) {
                        let end = Some(start.elapsed());
                        seen.push((register, Operation { value, is_write: false, begin, end }));
                    }
                }

                seen
            })
        };
        let clients = (0..).zip(addresses).map(client).collect();
        Self { stop, acknowledged, clients }
    }

    /// Starts clients that use the members of a source.
    pub fn to_source(shop: &Shop, count: u8) -> Self {
        Self::to((1..=count).map(|number| shop.source_gateway(number)).collect())
    }

    /// Returns how many writes were acknowledged so far.
    pub fn acknowledged(&self) -> u32 {
        self.acknowledged.load(Ordering::Relaxed)
    }

    /// Stops the clients. Checks that every acknowledged write can be read at this endpoint, and
    /// that what the clients saw is linearizable.
    #[track_caller]
    pub fn lost_nothing(self, shop: &Shop, endpoint: &str) -> Summary {
        self.stop.store(true, Ordering::Relaxed);
        let seen: Seen =
            self.clients.into_iter().flat_map(|client| client.join().unwrap()).collect();
        for register in 0..REGISTERS {
            let of_register =
                seen.iter().filter(|(of, _)| *of == register).map(|(_, operation)| *operation);
            let violation = history::find_violation(&of_register.collect::<Vec<_>>());
            assert_eq!(
                violation, None,
                "what clients saw of register {register} is not linearizable"
            );
        }

        let written = seen.iter().filter(|(_, operation)| operation.is_write);
        let mut acknowledged: Vec<(Duration, u32)> =
            written.filter_map(|(_, operation)| operation.end.zip(operation.value)).collect();
        acknowledged.sort_unstable();

        assert!(!acknowledged.is_empty(), "nothing was ever acknowledged");
        let found = shop.etcdctl(endpoint, &["get", "written-", "--prefix", "--keys-only"]);
        let found: BTreeSet<&str> = found.lines().collect();
        let lost: Vec<u32> = acknowledged
            .iter()
            .map(|(_, value)| *value)
            .filter(|value| !found.contains(written_key(*value).as_str()))
            .collect();

        assert!(
            lost.is_empty(),
            "{} of {} writes were lost: {lost:?}",
            lost.len(),
            acknowledged.len()
        );
        let gaps = acknowledged
            .array_windows()
            .map(|[(before, _), (next, _)]| next.saturating_sub(*before));
        Summary { writes: acknowledged.len(), longest_gap: gaps.max().unwrap_or_default() }
    }
}

fn written_key(value: u32) -> String {
    format!("written-{value}")
}

/// Writes a value to its register, and to a key that is never written again.
fn write(address: SocketAddr, register: u32, value: u32) -> Option<Value> {
    let put = |key: String| {
        json!({
            "requestPut": {"key": STANDARD.encode(key), "value": STANDARD.encode(value.to_string())}
        })
    };
    let both = [put(format!("register-{register}")), put(written_key(value))];
    post(address, "/v3/kv/txn", &json!({"success": both}))
}

/// Returns the value of a register, or `None` without a response.
fn read(address: SocketAddr, register: u32) -> Option<history::Value> {
    let key = STANDARD.encode(format!("register-{register}"));
    let answer = post(address, "/v3/kv/range", &json!({ "key": key }))?;
    let Some(value) = answer["kvs"][0]["value"].as_str() else { return Some(None) };
    let value = String::from_utf8(STANDARD.decode(value).unwrap()).unwrap();
    Some(Some(value.parse().unwrap()))
}

/// Waits for a state that no report shows.
pub fn until(what: &str, mut is_so: impl FnMut() -> bool) {
    let deadline = Instant::now() + SOON;
    while !is_so() {
        assert!(Instant::now() < deadline, "never {what}");
        thread::sleep(Duration::from_millis(100));
    }
}

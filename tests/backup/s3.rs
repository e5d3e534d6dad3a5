//! A real S3 server behind a proxy that fails as stores do.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use super::providers::Server;
use super::relay::{Listener, forward, read_head};

pub const URL: &str = "s3://backups/main";

/// How the store behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Sound,
    /// It answers 503.
    Down,
    /// It waits before each answer.
    Slow(Duration),
    /// It answers 409 to every other conditional write, and doesn't write.
    Conflicts,
    /// It answers 501 to conditional writes.
    NoConditions,
    /// It answers 403 to deletions.
    AppendOnly,
    /// It demands checksums, as a bucket with a default retention does.
    ObjectLock,
    /// It cuts each answer off after so many bytes.
    Cuts(u64),
    /// It never answers the second part of an upload.
    Stalls,
    /// It answers 503 above so many requests in a second.
    Throttles(usize),
    /// It has no bulk deletion, and answers 403 to the deletion of a part of the WAL.
    LocksParts,
    /// A proxy drops the signed header of a conditional write.
    DropsConditions,
}

struct Shared {
    mode: Mode,
    /// The first line of each request.
    requests: Vec<String>,
    has_conflicted: bool,
    /// When the requests were served that count for the limit.
    served: Vec<Instant>,
}

pub struct S3 {
    shared: Arc<Mutex<Shared>>,
    flags: [String; 4],
    _proxy: Listener,
    server: Server,
}

impl S3 {
    pub fn start(mode: Mode) -> Self {
        let (server, credentials) = Server::start_s3();
        let shared = Arc::new(Mutex::new(Shared {
            mode,
            requests: Vec::new(),
            has_conflicted: false,
            served: Vec::new(),
        }));
        let (address, of_proxy) = (server.address, shared.clone());
        let proxy = Listener::start((address.ip(), 9001).into(), move |client| {
            serve(client, address, &of_proxy)
        });
        let url = format!("http://{}", proxy.address);
        let flags = ["--credentials", credentials.to_str().unwrap(), "--endpoint-url", &url]
            .map(str::to_owned);
        Self { shared, flags, _proxy: proxy, server }
    }

    /// Returns the flags for [`URL`].
    pub fn flags(&self) -> Vec<&str> {
        self.flags.iter().map(String::as_str).collect()
    }

    /// Returns the directory in which the server keeps the objects of [`URL`].
    pub fn directory(&self) -> PathBuf {
        self.server.directory.path().join("data/backups/main")
    }

    pub fn set(&self, mode: Mode) {
        self.shared.lock().unwrap().mode = mode;
    }

    /// Counts the requests whose first line has all these texts.
    pub fn count(&self, texts: &[&str]) -> usize {
        let shared = self.shared.lock().unwrap();
        shared.requests.iter().filter(|line| texts.iter().all(|text| line.contains(text))).count()
    }
}

/// Returns the mode, and the error that it answers a request with.
fn decide(
    shared: &Mutex<Shared>,
    line: &str,
    headers: &str,
) -> (Mode, Option<(&'static str, &'static str)>) {
    let mut shared = shared.lock().unwrap();
    shared.requests.push(line.to_owned());
    let (is_conditional, is_put) = (headers.contains("if-none-match:"), line.starts_with("PUT"));
    let deletes =
        line.contains("?delete") || (line.starts_with("DELETE") && !line.contains("uploadId"));
    let error = match shared.mode {
        Mode::Down => Some(("503 Service Unavailable", "ServiceUnavailable")),
        Mode::Conflicts if is_conditional => {
            shared.has_conflicted ^= true;
            shared.has_conflicted.then_some(("409 Conflict", "ConditionalRequestConflict"))
        }
        Mode::NoConditions if is_conditional => Some(("501 Not Implemented", "NotImplemented")),
        Mode::AppendOnly if deletes => Some(("403 Forbidden", "AccessDenied")),
        Mode::Throttles(rate) => {
            shared.served.retain(|at| at.elapsed() < Duration::from_secs(1));
            let is_served = shared.served.len() < rate;
            shared.served.extend(is_served.then(Instant::now));
            (!is_served).then_some(("503 Slow Down", "SlowDown"))
        }
        Mode::LocksParts if line.contains("?delete") => Some(("400 Bad Request", "NotImplemented")),
        Mode::LocksParts if deletes && line.contains("/log/") => {
            Some(("403 Forbidden", "RetentionPolicyNotMet"))
        }
        Mode::ObjectLock
            if is_put
                && !headers.contains("x-amz-checksum-")
                && !headers.contains("content-md5") =>
        {
            Some(("400 Bad Request", "InvalidRequest"))
        }
        _ => None,
    };
    (shared.mode, error)
}

fn serve(mut client: TcpStream, server: SocketAddr, shared: &Mutex<Shared>) -> io::Result<()> {
    let (line, mut headers) = read_head(&mut client)?;
    let lower = headers.to_lowercase();
    let (mode, error) = decide(shared, &line, &lower);
    if let Some((status, code)) = error {
        let length =
            lower.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        io::copy(&mut (&client).take(length.unwrap_or(0)), &mut io::sink())?;
        let body = format!("<Error><Code>{code}</Code></Error>");
        return write!(
            client,
            "HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
    }

    match mode {
        Mode::Slow(time) => std::thread::sleep(time),
        Mode::DropsConditions => headers = headers.replace("if-none-match: *\r\n", ""),
        Mode::Stalls if line.contains("partNumber=2") => {
            return io::copy(&mut client, &mut io::sink()).map(drop);
        }
        _ => {}
    }

    let mut server = TcpStream::connect(server)?;
    // Each connection has one request, so that only its beginning is read.
    server.write_all(format!("{line}\r\nconnection: close\r\n{headers}").as_bytes())?;
    forward(&client, &server)?;

    let most = if let Mode::Cuts(most) = mode { most } else { u64::MAX };
    let copied = io::copy(&mut server.take(most), &mut client);
    client.shutdown(Shutdown::Both)?;
    copied.map(drop)
}

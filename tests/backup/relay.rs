//! Passes connections on, so that a test can cut them.

use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, TcpStream};
use std::sync::{Arc, Mutex};

pub use super::listener::Listener;

/// Reads the first line of a message, and its headers with the empty line after them.
pub fn read_head(stream: &mut TcpStream) -> io::Result<(String, String)> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        let mut byte = [0];
        stream.read_exact(&mut byte)?;
        head.extend(byte);
    }

    let head = String::from_utf8_lossy(&head);
    let (line, headers) = head.split_once("\r\n").unwrap_or_default();
    Ok((line.to_owned(), headers.to_owned()))
}

/// Copies what a client sends to a server, in a thread. The server notices a client that has gone.
pub fn forward(client: &TcpStream, server: &TcpStream) -> io::Result<()> {
    let (mut from, mut to) = (client.try_clone()?, server.try_clone()?);
    from.set_nodelay(true).and_then(|()| to.set_nodelay(true))?;
    std::thread::spawn(move || {
        let _ = io::copy(&mut from, &mut to);
        let _ = to.shutdown(Shutdown::Both);
    });
    Ok(())
}

#[derive(Default)]
struct Links {
    /// The address and the id of the member that is cut off.
    cut: Option<(Ipv4Addr, u64)>,
    /// Open connections: to which address, and with the head of their first request.
    open: Vec<(Ipv4Addr, String, TcpStream)>,
}

impl Links {
    fn is_cut(&self, to: Ipv4Addr, head: &str) -> bool {
        self.cut.is_some_and(|(address, id)| {
            to == address || head.contains(&format!("x-server-from: {id:x}\r"))
        })
    }
}

/// Takes the peer connections of members on port 2380, and passes them on to port 2381.
pub struct Peers {
    links: Arc<Mutex<Links>>,
    _listeners: Vec<Listener>,
}

impl Peers {
    pub fn start(addresses: impl Iterator<Item = Ipv4Addr>) -> Self {
        let links = Arc::new(Mutex::new(Links::default()));
        let listen = |to: Ipv4Addr| {
            let links = links.clone();
            Listener::start((to, 2380).into(), move |client| relay(client, to, &links))
        };
        Self { _listeners: addresses.map(listen).collect(), links }
    }

    pub fn cut_off(&self, member: Option<(Ipv4Addr, u64)>) {
        let mut links = self.links.lock().unwrap();
        links.cut = member;
        for (_, _, connection) in links.open.iter().filter(|(to, head, _)| links.is_cut(*to, head))
        {
            let _ = connection.shutdown(Shutdown::Both);
        }
    }
}

fn relay(mut client: TcpStream, to: Ipv4Addr, links: &Mutex<Links>) -> io::Result<()> {
    let (line, headers) = read_head(&mut client)?;
    let mut server = TcpStream::connect((to, 2381))?;
    let (head, peer) = (headers.to_lowercase(), client.peer_addr()?);
    let lock = || links.lock().map_err(|_| io::Error::other("a test has failed"));
    {
        let mut links = lock()?;
        if links.is_cut(to, &head) {
            return Ok(());
        }
        links.open.push((to, head, client.try_clone()?));
    }

    let copied = write!(server, "{line}\r\n{headers}")
        .and_then(|()| forward(&client, &server))
        .and_then(|()| io::copy(&mut server, &mut client));
    lock()?.open.retain(|(_, _, open)| open.peer_addr().is_ok_and(|other| other != peer));
    client.shutdown(Shutdown::Both)?;
    copied.map(drop)
}

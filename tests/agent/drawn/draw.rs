//! The properties of a source. `docs/compatibility.md` lists them.

use fastrand::Rng;

#[derive(Debug)]
#[allow(clippy::struct_excessive_bools, reason = "each is drawn by itself")]
pub struct Draw {
    pub minor: &'static str,
    /// The minor of the first member. In a half-upgraded source, it is the next one.
    pub first_minor: &'static str,
    pub members: u8,
    /// `#` stands for the member's number.
    pub name: &'static str,
    pub host: &'static str,
    pub peer_urls: u16,
    pub hides_client_port: bool,
    pub peer_tls: Tls,
    pub client_tls: Tls,
    pub has_password: bool,
    pub quota: u64,
    pub has_large_requests: bool,
    /// Whether a new member gets a snapshot, instead of the whole log.
    pub sends_snapshot: bool,
    pub flaw: Option<Flaw>,
    pub replicas: u32,
    pub is_cancelled: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tls {
    None,
    Automatic,
    ServerOnly,
    Mutual,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    V2Keys,
    /// A source of 3.5 is then joined with 3.6.
    DeletedV2Keys,
    /// A value in the last member's database is changed.
    Diverged,
    DivergedAfterImport,
}

fn one_of<T: Copy>(random: &mut Rng, all: &[T]) -> T {
    all[random.usize(..all.len())]
}

impl Draw {
    pub fn new(seed: u64) -> Self {
        let random = &mut Rng::with_seed(seed);
        let [minor, next] = one_of(random, &[["3.4", "3.5"], ["3.5", "3.6"], ["3.6", "3.7"], ["3.7", "3.7"]]);
        let members = random.u8(1..=5);
        let flaw = match random.u8(..10) {
            0 => Some(Flaw::Diverged),
            1 => Some(Flaw::DivergedAfterImport),
            2 if minor < "3.6" => Some(Flaw::V2Keys),
            3 | 4 if minor < "3.6" => Some(Flaw::DeletedV2Keys),
            _ => None,
        };
        let can_upgrade = members > 1 && !matches!(flaw, Some(Flaw::V2Keys | Flaw::DeletedV2Keys));
        Self {
            minor,
            first_minor: if random.bool() && can_upgrade { next } else { minor },
            members,
            name: one_of(random, &["old-#", "cp#.example.org", "Shop_Etcd_#", "default", "rack=#, row+ü"]),
            host: one_of(random, &["10.9.0.#", "[fd09::#]", "node#.example.org", "shop_etcd_#"]),
            peer_urls: one_of(random, &[1, 1, 2, 6]),
            hides_client_port: random.u8(..4) == 0,
            peer_tls: one_of(random, &[Tls::None, Tls::Automatic, Tls::Mutual]),
            client_tls: one_of(random, &[Tls::None, Tls::Automatic, Tls::ServerOnly, Tls::Mutual]),
            has_password: random.bool(),
            quota: one_of(random, &[64 << 20, 2 << 30, 6 << 30]),
            has_large_requests: random.bool(),
            sends_snapshot: random.bool(),
            flaw,
            replicas: random.u32(1..=3),
            is_cancelled: random.u8(..3) == 0,
        }
    }

    pub fn name(&self, number: u8) -> String {
        self.name.replace('#', &number.to_string())
    }

    pub fn host(&self, number: u8) -> String {
        self.host.replace('#', &number.to_string())
    }

    /// Returns a member's IP address, as it is written in a URL.
    pub fn address(&self, number: u8) -> String {
        if self.host.starts_with('[') { self.host(number) } else { format!("10.9.0.{number}") }
    }

    pub fn client_url(&self, number: u8) -> String {
        self.client_tls.url(&self.host(number), 2379)
    }

    /// Whether a message names what is wrong with this source.
    pub fn is_explained_by(&self, message: &str) -> bool {
        match self.flaw {
            None => false,
            Some(Flaw::V2Keys | Flaw::DeletedV2Keys) => message.contains("keys of the v2 API"),
            Some(Flaw::Diverged | Flaw::DivergedAfterImport) => {
                message.contains("different data") && message.contains(&self.name(self.members))
            }
        }
    }
}

impl Tls {
    pub fn url(self, host: &str, port: u16) -> String {
        format!("{}://{host}:{port}", if self == Self::None { "http" } else { "https" })
    }
}

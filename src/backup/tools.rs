//! The programs that recover a backup: etcd replays the WAL, and etcdutl creates data directories.

use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use rustix::process::Signal;
use tokio::net::TcpSocket;
use tokio::process::{Child, Command};

use crate::backup::memory;
use crate::base::text::tail;
use crate::etcd::{EtcdFix, Minor, Release};

/// The first minor that can replay a WAL without a cluster.
const OLDEST_MINOR: Minor = Minor::new(3, 5);

/// Name of the member that replays a WAL, without any peer.
const ALONE_NAME: &str = "alone";
/// A URL at which nothing ever answers.
const UNREACHABLE_URL: &str = "http://127.0.0.1:1";
/// Lets the system choose a port.
pub(crate) const ANY_PORT: &str = "http://127.0.0.1:0";
/// The subcommand of `backup` that runs a program which exits with its parent.
pub(crate) const EXEC: &str = "exec";

/// etcd and etcdutl.
#[derive(Clone, Debug)]
pub struct Tools {
    etcd: PathBuf,
    etcdutl: PathBuf,
    /// The path of etcd-warden, if the two programs are started through `etcd-warden backup exec`.
    launcher: Option<PathBuf>,
    /// The release of etcd.
    pub release: Release,
}

/// Why the programs can't be used.
#[derive(Debug, thiserror::Error)]
pub enum ToolsError {
    #[error(
        "there is no {0} in PATH: install etcd with its tools, or give their directory with \
         --etcd-dir. etcd's images have both"
    )]
    Missing(&'static str),
    #[error("can't run {path}: {cause}", path = .path.display())]
    NotRun { path: PathBuf, cause: io::Error },
    #[error("{path} must be etcd 3.5 or later, and prints: {said}", path = .path.display())]
    Release { path: PathBuf, said: String },
    /// etcd exits, or doesn't behave as expected.
    #[error("etcd can't use the recovered data: {what}; it said last: {said}")]
    Etcd {
        what: String,
        /// The end of etcd's log.
        said: String,
    },
    #[error("etcdutl can't create {directory}: {said}", directory = .directory.display())]
    Restore { directory: PathBuf, said: String },
}

/// An etcd process that replays a WAL. It serves no clients, and is killed on drop.
#[derive(Debug)]
pub(crate) struct EtcdProcess {
    process: Child,
    log: PathBuf,
}

impl EtcdProcess {
    /// Returns an error if etcd has exited.
    pub(crate) fn check(&mut self) -> Result<(), ToolsError> {
        match self.process.try_wait() {
            Ok(Some(status)) if status.signal() == Some(Signal::KILL.as_raw()) => Err(ToolsError::Etcd {
                what: "it was killed, probably for lack of memory: raise the limit, for an Etcd in \
                       spec.etcd.resources.limits.memory"
                    .to_owned(),
                said: "nothing about it".to_owned(),
            }),
            Ok(Some(status)) => Err(self.failed(&format!("it has ended ({status})"))),
            Ok(None) | Err(_) => Ok(()),
        }
    }

    /// Returns an error that quotes the end of etcd's log.
    pub(crate) fn failed(&self, what: &str) -> ToolsError {
        let said = std::fs::read_to_string(&self.log).unwrap_or_default();
        ToolsError::Etcd { what: what.to_owned(), said: failure_reason(&said) }
    }

    /// Kills etcd. That leaves the database consistent, since it changes only in transactions.
    pub(crate) async fn kill(mut self) -> Result<(), ToolsError> {
        let killed = self.process.kill().await;
        killed.map_err(|error| self.failed(&error.to_string()))
    }
}

/// A member to create from a database.
#[derive(Clone, Debug)]
pub(crate) struct Member {
    pub name: String,
    /// All members with their peer URLs: `a=http://…,b=http://…`.
    pub initial_cluster: String,
    /// The member's own peer URLs.
    pub peer_urls: String,
    /// A token that no other cluster has, so that the ids of members and cluster are new.
    pub token: String,
    /// How much higher the revision becomes. Clients that watch then notice that the history has
    /// changed.
    pub revision_bump: Option<u64>,
}

/// Number of revisions that a recovered cluster skips. A cluster that writes a thousand times a
/// second needs eleven days for that many.
pub(super) const BUMP: u64 = 1_000_000_000;

impl Member {
    /// Returns the first member of a recovered cluster.
    pub(crate) fn restored(
        name: &str,
        initial_cluster: String,
        peer_urls: String,
        token: String,
    ) -> Self {
        Self { name: name.to_owned(), initial_cluster, peer_urls, token, revision_bump: Some(BUMP) }
    }

    /// Returns a member that no peer can reach, in a cluster with `others` further members that
    /// never exist. With such members, it never has a quorum, and so never leads.
    pub(crate) fn alone(others: u16) -> Self {
        let other_entries =
            (1..=others).map(|number| format!(",{number}=http://127.0.0.1:{}", number + 1));
        Self {
            name: ALONE_NAME.to_owned(),
            initial_cluster: format!(
                "{ALONE_NAME}={UNREACHABLE_URL}{}",
                other_entries.collect::<String>()
            ),
            peer_urls: UNREACHABLE_URL.to_owned(),
            token: format!("replay-{:016x}", fastrand::u64(..)),
            revision_bump: None,
        }
    }
}

impl Tools {
    /// Finds the programs in a list of directories as in `PATH`.
    pub async fn find(search: &OsStr) -> Result<Self, ToolsError> {
        let etcd = find_program(search, "etcd")?;
        let etcdutl = find_program(search, "etcdutl")?;

        let said = output(isolated_command(&etcd).arg("--version"), &etcd).await?.text;
        match Release::of_binary(&said).filter(|release| release.minor >= OLDEST_MINOR) {
            Some(release) => Ok(Self { etcd, etcdutl, launcher: None, release }),
            None => Err(ToolsError::Release { path: etcd, said: tail(&said) }),
        }
    }

    /// Makes the programs exit with this process, even if this process is killed. This process must
    /// be etcd-warden.
    pub(crate) fn tied_to_this_process(self) -> Self {
        Self { launcher: std::env::current_exe().ok().filter(|path| path.is_file()), ..self }
    }

    /// Returns the command for a program, through the launcher if there is one.
    fn command(&self, path: &Path) -> Command {
        let Some(launcher) = &self.launcher else { return isolated_command(path) };
        let mut command = isolated_command(launcher);
        command.args(["backup", EXEC, "--"]).arg(path);
        command
    }

    /// Starts an etcd that follows this process: it receives the entries to replay at `peer_url`.
    /// It keeps few entries in memory.
    pub(super) fn start_follower(
        &self,
        data: &Path,
        peer_url: &str,
        log: &Path,
    ) -> Result<EtcdProcess, ToolsError> {
        let mut command = self.command(&self.etcd);
        // `--max-wals=0` leaves old WAL files to the caller. etcd would delete them only every 30
        // seconds, and exits if one is already gone.
        command.args(["--pre-vote=true", "--snapshot-count=5000", "--max-wals=0"]);

        // `GOGC` makes Go collect garbage less often, which saves a third of the time. `GOMEMLIMIT`
        // makes it collect more often again as etcd nears its share of the memory.
        let shares = [
            memory::limit().map(|limit| limit / 2),
            memory::available().map(|available| available / 4),
        ];
        if let Some(share) = shares.into_iter().flatten().min() {
            command.env("GOGC", "400").env("GOMEMLIMIT", share.to_string());
        }

        let not_run = |cause| ToolsError::NotRun { path: self.etcd.clone(), cause };
        command.args(["--name", ALONE_NAME]);
        command.args(["--quota-backend-bytes=-1", "--unsafe-no-fsync", "--log-level=warn"]);
        command.args(["--listen-client-urls", ANY_PORT, "--advertise-client-urls", ANY_PORT]);
        command.args(["--listen-peer-urls", peer_url]);
        command.args(["--initial-advertise-peer-urls", UNREACHABLE_URL]);
        command.arg("--socket-reuse-port");
        command.arg("--data-dir").arg(data);
        command.stdout(Stdio::null()).stderr(File::create(log).map_err(not_run)?);

        // A terminal's interrupt must not reach etcd before this process.
        let process = command.process_group(0).spawn().map_err(not_run)?;
        Ok(EtcdProcess { process, log: log.to_owned() })
    }

    /// Creates a data directory from a database.
    pub(crate) async fn restore(
        &self,
        database: &Path,
        directory: &Path,
        member: &Member,
    ) -> Result<(), ToolsError> {
        let mut command = self.command(&self.etcdutl);
        command.args(["snapshot", "restore"]).arg(database).arg("--skip-hash-check");
        command.arg("--data-dir").arg(directory).args(["--name", &member.name]);
        command.args(["--initial-cluster", &member.initial_cluster]);
        command.args(["--initial-advertise-peer-urls", &member.peer_urls]);
        command.args(["--initial-cluster-token", &member.token]);

        if let Some(bump) = member.revision_bump {
            command.arg(format!("--bump-revision={bump}")).arg("--mark-compacted");
        }

        let ProgramOutput { has_succeeded, text: said } =
            output(&mut command, &self.etcdutl).await?;
        if has_succeeded {
            return Ok(());
        }

        let remedy = if said.contains("unknown flag: --bump") {
            format!("; use etcdutl {} or later", EtcdFix::BumpsRevision.oldest_release())
        } else {
            String::new()
        };
        Err(ToolsError::Restore {
            directory: directory.to_owned(),
            said: failure_reason(&said) + &remedy,
        })
    }
}

fn find_program(search: &OsStr, name: &'static str) -> Result<PathBuf, ToolsError> {
    let mut paths = std::env::split_paths(search).map(|directory| directory.join(name));
    paths.find(|path| path.is_file()).ok_or(ToolsError::Missing(name))
}

/// Returns a loopback port that no other program gets as long as the socket exists. etcd can still
/// listen on the port, since both sockets have `SO_REUSEPORT`.
pub(super) fn reserve_port() -> io::Result<(TcpSocket, SocketAddr)> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseport(true)?;
    socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
    let address = socket.local_addr()?;
    Ok((socket, address))
}

/// Returns the line in which a Go program names its failure, or else the end of the output.
fn failure_reason(said: &str) -> String {
    let failure =
        said.lines().find(|line| line.starts_with("panic: ") || line.starts_with("Error: "));
    tail(failure.unwrap_or(said))
}

fn isolated_command(path: &Path) -> Command {
    let mut command = Command::new(path);
    // The settings of another etcd, and proxy variables, must not reach this etcd.
    command.env_clear().stdin(Stdio::null()).kill_on_drop(true);
    command
}

struct ProgramOutput {
    has_succeeded: bool,
    /// Standard output, followed by standard error.
    text: String,
}

/// Runs a program.
async fn output(command: &mut Command, path: &Path) -> Result<ProgramOutput, ToolsError> {
    let output = command
        .output()
        .await
        .map_err(|cause| ToolsError::NotRun { path: path.to_owned(), cause })?;
    let printed = [output.stdout, output.stderr].concat();
    Ok(ProgramOutput {
        has_succeeded: output.status.success(),
        text: String::from_utf8_lossy(&printed).into_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn reserved_port_is_for_programs_that_share_it() {
        let (_reserved, address) = reserve_port().unwrap();
        let taken = std::net::TcpListener::bind(address).unwrap_err();
        assert_eq!(taken.kind(), io::ErrorKind::AddrInUse);

        let sharing = TcpSocket::new_v4().unwrap();
        sharing.set_reuseport(true).unwrap();
        sharing.bind(address).unwrap();
        let listener = sharing.listen(1).unwrap();
        let client = tokio::net::TcpStream::connect(address).await.unwrap();
        assert_eq!(listener.accept().await.unwrap().1, client.local_addr().unwrap());
    }
}

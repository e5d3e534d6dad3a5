//! The releases, as `tests/releases.txt` lists them.

const TABLE: &str = include_str!("../releases.txt");

/// A row of the table.
#[derive(Clone, Copy)]
pub struct Release {
    pub version: &'static str,
    pub commit: &'static str,
    pub date: &'static str,
}

impl Release {
    /// Returns all releases, oldest first.
    pub fn list() -> Vec<Self> {
        TABLE.lines().filter(|line| !line.starts_with('#')).map(Self::parse).collect()
    }

    /// Returns the release of a version, such as `0.4.0`.
    #[track_caller]
    pub fn named(version: &str) -> Self {
        let found = Self::list().into_iter().find(|release| release.version == version);
        found.unwrap_or_else(|| panic!("tests/releases.txt has no release {version}"))
    }

    pub fn latest() -> Self {
        Self::list().pop().unwrap()
    }

    fn parse(row: &'static str) -> Self {
        let cells: Vec<&'static str> = row.split_whitespace().collect();
        let [version, commit, date] = cells[..] else {
            panic!("tests/releases.txt: {row:?} must be a version, a commit and a date");
        };
        Self { version, commit, date }
    }

    /// Returns the version as the names of tests and programs spell it, such as `0_4_0`.
    pub fn identifier(self) -> String {
        self.version.replace(['.', '-'], "_")
    }

    /// Returns the name of the image that `tests/cluster/earlier-images` builds.
    pub fn image(self) -> String {
        format!("etcd-warden:release-{}", self.version)
    }

    /// Returns the path of the program that `tests/cluster/earlier-images` builds.
    pub fn program(self) -> String {
        format!("{}/target/debug/etcd-warden-{}", env!("CARGO_MANIFEST_DIR"), self.identifier())
    }
}

/// Returns whether the table has a version.
pub fn is_released(version: &str) -> bool {
    Release::list().iter().any(|release| release.version == version)
}

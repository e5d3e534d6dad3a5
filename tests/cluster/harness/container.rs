//! Faults within one pod on the first node: a bad network, a killed etcd, and a read-only volume.

use super::{Bed, Namespace, Volume};

/// The first container of a pod. Its faults end with the pod.
pub struct Container<'a> {
    bed: &'a Bed,
    process: String,
    pub address: String,
}

impl<'a> Container<'a> {
    #[track_caller]
    pub fn for_pod(shop: &Namespace<'a>, pod: &str) -> Self {
        let read = |path: &str| {
            shop.kubectl(&["get", "pod", pod, &format!("--output=jsonpath={{{path}}}")]).ok()
        };
        let id = read(".status.containerStatuses[0].containerID").replace("containerd://", "");
        let tasks = shop.bed.containerd(&["task", "ls"]).ok();
        let process =
            tasks.lines().find_map(|line| line.strip_prefix(&id)?.split_whitespace().next());
        Self { bed: shop.bed, process: process.unwrap().to_owned(), address: read(".status.podIP") }
    }

    #[track_caller]
    fn run(&self, script: &str) {
        self.bed.exec(&["bash", "-euc", script, "bash", &self.process]).ok();
    }

    /// Drops the arriving packets that these options of iptables match. No sender gets an error.
    #[track_caller]
    pub fn drop_packets(&self, matching: &str) {
        self.run(&format!("nsenter -t $1 -n iptables -w -A INPUT ! -i lo {matching} -j DROP"));
    }

    #[track_caller]
    pub fn cut_from_api_server(&self) {
        // An open connection would otherwise deliver one more request.
        self.run("nsenter -t $1 -n iptables -w -A OUTPUT -p tcp --dport 443 -j DROP");
        self.drop_packets("-p tcp --sport 443");
    }

    #[track_caller]
    pub fn cut_from_peers(&self) {
        self.drop_packets("-p tcp --dport 2380");
        self.drop_packets("-p tcp --sport 2380");
    }

    /// Limits what the pod sends.
    #[track_caller]
    pub fn limit_bandwidth(&self, megabits_per_second: u32) {
        let bucket = format!("tbf rate {megabits_per_second}mbit burst 256k latency 100ms");
        self.run(&format!("nsenter -t $1 -n tc qdisc add dev eth0 root {bucket}"));
    }

    #[track_caller]
    pub fn reconnect(&self) {
        self.run("nsenter -t $1 -n iptables -w -F");
    }

    /// Kills etcd, and leaves its agent running.
    #[track_caller]
    pub fn kill_etcd(&self) {
        self.run(r#"kill -KILL $(grep -ls "^PPid:.$1$" /proc/*/status | cut -d / -f 3)"#);
    }

    /// Kills etcd, and damages its volume before the agent can start it again.
    #[track_caller]
    pub fn crash_with(&self, volume: &Volume<'a>, damage: fn(&Volume<'a>)) {
        self.run("kill -STOP $1");
        self.kill_etcd();
        damage(volume);
        self.run("kill -CONT $1");
    }
}

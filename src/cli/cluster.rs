//! Background tasks that need a Kubernetes cluster: the watch of Etcds, self-managed certificates
//! and the controller.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join_all};
use prometheus_client::registry::Registry;
use tokio_util::sync::CancellationToken;
use zeroize::Zeroizing;

use super::account::describe_renaming;
use super::readiness;
use super::values::{duration, duration_up_to, image, image_or_empty};
use crate::base::kubernetes::{Cluster, ConnectError};
use crate::base::lease::{Elector, KubernetesLease, Timing};
use crate::base::pki::managed;
use crate::base::pki::managed::{Access, Keeper, Leaf, Leaves, Status};
use crate::base::{kubernetes, lease, telemetry};
use crate::controller;
use crate::controller::{Controller, render};
use crate::etcd::allowances::{Allowances, LocalStores, VOLUME_TYPES};
use crate::etcd::is_rfc1123_label;
use crate::etcd::namespaces::Namespaces;
use crate::webhook::admission::{Policy, Stored};
use crate::webhook::audit::{Delivery, Recipient};
use crate::webhook::cluster_log::{ClusterLog, Store};
use crate::webhook::events::RejectionEvents;
use crate::webhook::server::{Attached, CertificateHandle, Shutdown, Work};
use crate::webhook::stored_etcds::{self, Etcds, StoredFindings, WatchedEtcd};

/// Help heading of the flags about the cluster.
pub(super) const CLUSTER: &str = "Cluster";
const SELF_MANAGED: &str = "Self-managed certificates";
/// Help heading of the controller's flags.
pub(super) const CONTROLLER: &str = "Controller";

/// The flags about the cluster itself.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = CLUSTER)]
pub(super) struct ClusterArgs {
    /// Kubernetes cluster [default: the one that this pod runs in]
    #[arg(long, env = "ETCD_WARDEN_KUBECONFIG", value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Namespace of the server's own objects [default: the one of this pod or of the kubeconfig]
    #[arg(long, env = "ETCD_WARDEN_NAMESPACE", value_name = "NAME")]
    namespace: Option<String>,
}

/// The flags about certificates that the replicas manage themselves.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = SELF_MANAGED)]
pub(super) struct CertificateArgs {
    /// Lease of the server that renews the CA
    #[arg(long, env = "ETCD_WARDEN_LEASE", value_name = "NAME", default_value = "etcd-warden")]
    lease: String,
    /// Secret with the CA. It must exist, and can be empty
    #[arg(
        long,
        env = "ETCD_WARDEN_CA_SECRET",
        value_name = "NAME",
        default_value = "etcd-warden-ca"
    )]
    ca_secret: String,
    /// Service that the API server calls. The certificate is for NAME.NAMESPACE.svc
    #[arg(long, env = "ETCD_WARDEN_SERVICE", value_name = "NAME", default_value = "etcd-warden")]
    service: String,
    /// Name of both webhook configurations, in which the server maintains caBundle
    #[arg(
        long,
        env = "ETCD_WARDEN_WEBHOOK_CONFIGURATION",
        value_name = "NAME",
        default_value = "etcd-warden"
    )]
    webhook_configuration: String,
    /// Lifetime of a CA. It is replaced after two thirds of it
    #[arg(
        long,
        env = "ETCD_WARDEN_CA_LIFETIME",
        value_name = "DURATION",
        default_value = "8760h",
        value_parser = duration
    )]
    ca_lifetime: Duration,
    /// Lifetime of the server's certificate. It is replaced after two thirds of it
    #[arg(
        long,
        env = "ETCD_WARDEN_LEAF_LIFETIME",
        value_name = "DURATION",
        default_value = "24h",
        value_parser = duration
    )]
    leaf_lifetime: Duration,
    /// Time between adding a new CA to caBundle and using it, because API servers cache caBundle
    #[arg(
        long,
        env = "ETCD_WARDEN_CA_SETTLE_TIME",
        value_name = "DURATION",
        default_value = "1m",
        value_parser = duration
    )]
    ca_settle_time: Duration,
}

/// The flags about the controller.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = CONTROLLER)]
pub(super) struct ControllerArgs {
    /// Lease of the replica whose controller is active
    #[arg(
        long,
        env = "ETCD_WARDEN_CONTROLLER_LEASE",
        value_name = "NAME",
        default_value = controller::LEASE
    )]
    controller_lease: String,
    /// Image for Etcds without spec.etcd.image [default: none, they get no pods]
    #[arg(
        long,
        env = "ETCD_WARDEN_ETCD_IMAGE",
        value_name = "IMAGE",
        value_parser = image_or_empty
    )]
    etcd_image: Option<String>,
    /// Image of etcd-warden. Members copy their agent from it
    #[arg(long, env = "ETCD_WARDEN_AGENT_IMAGE", value_name = "IMAGE", value_parser = image)]
    agent_image: Option<String>,
    /// Architecture of --agent-image, if it has only one. Members then run only on such nodes
    /// [default: any node]
    #[arg(
        long,
        env = "ETCD_WARDEN_AGENT_ARCHITECTURE",
        value_name = "NAME",
        value_parser = ["amd64", "arm64"]
    )]
    agent_architecture: Option<String>,
    #[command(flatten)]
    pub(super) allowed: AllowanceArgs,
    /// Secrets in each Etcd's namespace with which its pods pull images, separated by commas
    #[arg(
        long,
        env = "ETCD_WARDEN_IMAGE_PULL_SECRETS",
        value_name = "NAMES",
        value_delimiter = ',',
        value_parser = parse_word
    )]
    image_pull_secrets: Vec<String>,
    /// User of the members: fixed (65532), or assigned (by the platform, as on OpenShift)
    #[allow(clippy::doc_markdown, reason = "the help shows this text unchanged")]
    #[arg(
        long,
        env = "ETCD_WARDEN_MEMBER_USER",
        value_name = "MODE",
        default_value = "fixed",
        value_parser = ["fixed", "assigned"],
        hide_possible_values = true
    )]
    member_user: String,
    /// CPU and memory of the members' init container, for a LimitRange, such as
    /// cpu=100m,memory=64Mi
    #[allow(clippy::doc_markdown, reason = "the help shows this text unchanged")]
    #[arg(
        long,
        env = "ETCD_WARDEN_INIT_RESOURCES",
        value_name = "SIZES",
        value_delimiter = ',',
        value_parser = super::values::resource
    )]
    init_resources: Vec<(String, String)>,
    /// Number of Etcds whose members restart at the same time after an upgrade of etcd-warden
    #[arg(
        long,
        env = "ETCD_WARDEN_CONCURRENT_UPGRADES",
        value_name = "NUMBER",
        default_value = "5"
    )]
    concurrent_upgrades: std::num::NonZeroUsize,
    /// Time for which a member keeps serving after it has left the Service, up to 30s. With 0s, it
    /// stops, leaves and defragments at once
    #[arg(
        long,
        env = "ETCD_WARDEN_MEMBER_DRAIN_TIME",
        value_name = "DURATION",
        default_value = "5s",
        value_parser = duration_up_to::<30>
    )]
    member_drain_time: Duration,
    /// Time between a member's return and the next planned disruption, up to 2m. Make it as long as
    /// DNS caches an address
    #[arg(
        long,
        env = "ETCD_WARDEN_CLIENT_RECONNECT_TIME",
        value_name = "DURATION",
        default_value = "30s",
        value_parser = duration_up_to::<120>
    )]
    client_reconnect_time: Duration,
}

/// The flags about what the controller allows pods. The admission server and `lint` take them too,
/// to warn of the rest.
// "The rest" is whatever an Etcd asks for beyond these flags, such as another type of volume.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = CONTROLLER)]
pub(super) struct AllowanceArgs {
    /// Namespaces whose Etcds the controller manages, separated by commas. Other Etcds get the
    /// warning no-controller [default: all]
    #[arg(
        long,
        env = "ETCD_WARDEN_NAMESPACES",
        value_name = "NAMES",
        value_delimiter = ',',
        value_parser = namespace
    )]
    namespaces: Vec<String>,
    /// Directories of the nodes that the backup provider Local may mount: exclusive (any that no
    /// other namespace uses), namespace (only a `container` named after the namespace), or
    /// none
    #[arg(
        long,
        env = "ETCD_WARDEN_LOCAL_STORES",
        value_name = "MODE",
        default_value = "namespace",
        hide_possible_values = true
    )]
    local_stores: LocalStores,
    /// Types of volumes that spec.volumes may have, separated by commas
    #[arg(
        long,
        env = "ETCD_WARDEN_VOLUME_TYPES",
        value_name = "TYPES",
        value_delimiter = ',',
        default_values = VOLUME_TYPES,
        value_parser = parse_word
    )]
    volume_types: Vec<String>,
    /// Accounts that spec.serviceAccountName may name, separated by commas: NAME or NAMESPACE/NAME,
    /// with * for any [default: none]
    #[allow(clippy::doc_markdown, reason = "the help shows this text unchanged")]
    #[arg(
        long,
        env = "ETCD_WARDEN_SERVICE_ACCOUNTS",
        value_name = "NAMES",
        value_delimiter = ',',
        value_parser = parse_word
    )]
    service_accounts: Vec<String>,
}

impl AllowanceArgs {
    pub(super) fn allowances(&self) -> Allowances {
        Allowances {
            volume_types: self.volume_types.clone(),
            service_accounts: self.service_accounts.clone(),
            local_stores: self.local_stores,
            namespaces: Namespaces::new(self.namespaces.clone()),
        }
    }
}

#[allow(clippy::unnecessary_wraps, reason = "clap expects a result")]
fn parse_word(text: &str) -> Result<String, std::convert::Infallible> {
    Ok(text.trim().to_owned())
}

fn namespace(text: &str) -> Result<String, &'static str> {
    let name = text.trim();
    if !is_rfc1123_label(name) {
        return Err(
            "write names of namespaces, such as shop,billing, or omit the flag for all namespaces",
        );
    }
    Ok(name.to_owned())
}

/// Flags that contradict each other. Every message explains what to do.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum ClusterFlagsError {
    #[error(
        "--certificates self-managed needs a cluster: run in a pod whose service account token is \
         mounted, or give --kubeconfig"
    )]
    NoCluster,
    #[error(
        "the controller needs a cluster: run in a pod whose service account token is mounted, or \
         give --kubeconfig"
    )]
    ControllerWithoutCluster,
    #[error("the controller needs --agent-image: give the image that this program is run from")]
    ControllerWithoutAgent,
    #[error(
        "--leaf-lifetime {leaf:?} is longer than --ca-lifetime {ca:?}: no certificate outlives its \
         CA"
    )]
    LeafOutlivesCa { leaf: Duration, ca: Duration },
    #[error("{flag} is 0: give a time such as {example}")]
    NoTime { flag: &'static str, example: &'static str },
    #[error(
        "--ca-settle-time {settle:?} is not shorter than a third of --ca-lifetime {ca:?}: the old \
         CA would expire before the new one signs"
    )]
    SettlesTooLong { settle: Duration, ca: Duration },
}

impl ClusterArgs {
    pub(super) fn is_available(&self) -> bool {
        self.kubeconfig.is_some() || kubernetes::is_in_cluster()
    }

    fn namespace(&self, cluster: &Cluster) -> String {
        self.namespace.clone().unwrap_or_else(|| cluster.namespace.clone())
    }
}

impl ControllerArgs {
    pub(super) fn installation(&self) -> render::Installation {
        render::Installation {
            etcd_image: self.etcd_image.clone().filter(|image| !image.is_empty()),
            agent_image: self.agent_image.clone().unwrap_or_default(),
            architecture: self.agent_architecture.clone(),
            platform: render::Platform {
                allowances: self.allowed.allowances(),
                pull_secrets: self.image_pull_secrets.clone(),
                assigns_users: self.member_user == "assigned",
                init_resources: self.init_resources.iter().cloned().collect(),
                // `None` stands for the agent's default.
                drain_seconds: Some(self.member_drain_time.as_secs())
                    .filter(|seconds| *seconds != crate::base::member::DRAIN_SECONDS),
                reconnect_time: self.client_reconnect_time,
            },
            concurrent_upgrades: Some(self.concurrent_upgrades),
        }
    }

    /// Checks that a controller can run with these flags.
    pub(super) fn check(&self, cluster: &ClusterArgs) -> Result<(), ClusterFlagsError> {
        if !cluster.is_available() {
            return Err(ClusterFlagsError::ControllerWithoutCluster);
        }
        if self.agent_image.is_none() {
            return Err(ClusterFlagsError::ControllerWithoutAgent);
        }
        Ok(())
    }
}

impl CertificateArgs {
    /// Checks that certificates can be managed with these flags.
    pub(super) fn check(&self, cluster: &ClusterArgs) -> Result<(), ClusterFlagsError> {
        let leaf = self.leaf_lifetime;
        let ca = self.ca_lifetime;
        let settle = self.ca_settle_time;

        for (flag, example, time) in
            [("--leaf-lifetime", "24h", leaf), ("--ca-lifetime", "8760h", ca)]
        {
            if time < Duration::from_secs(1) {
                return Err(ClusterFlagsError::NoTime { flag, example });
            }
        }

        if leaf > ca {
            return Err(ClusterFlagsError::LeafOutlivesCa { leaf, ca });
        }
        if settle >= ca / 3 {
            return Err(ClusterFlagsError::SettlesTooLong { settle, ca });
        }
        if !cluster.is_available() {
            return Err(ClusterFlagsError::NoCluster);
        }

        Ok(())
    }

    fn settings(&self, namespace: String) -> managed::Settings {
        managed::Settings {
            namespace,
            secret: self.ca_secret.clone(),
            service: self.service.clone(),
            configuration: self.webhook_configuration.clone(),
            ca_life: self.ca_lifetime,
            leaf_life: self.leaf_lifetime,
            settle: self.ca_settle_time,
        }
    }
}

type StartTask = Box<dyn FnOnce(CancellationToken) -> Work + Send>;
type StartRecipient = Box<dyn FnOnce(CancellationToken) -> BoxFuture<'static, ()> + Send>;

/// The tasks that run next to the server, and what the server gets from the tasks.
#[derive(Default)]
pub(super) struct BackgroundTasks {
    /// Readiness conditions and metrics of the tasks.
    pub(super) attached: Attached,
    /// Looks up an Etcd for a request to its `scale` subresource, which doesn't contain the Etcd.
    /// `None` if no Etcds are cached.
    pub(super) stored: Option<Arc<dyn Stored>>,
    /// Passes self-managed certificates to the server.
    pub(super) held: CertificateHandle,
    /// The user that the controller acts as; `None` if no controller runs here, or if the user
    /// isn't known.
    pub(super) controller_user: Option<String>,
    /// Whether this process is an admission server, and not only a controller.
    answers_reviews: bool,
    cluster: Option<Cluster>,
    tasks: Vec<(&'static str, StartTask)>,
    /// Tasks that turn audit records into ConfigMaps or Events. Unlike `tasks`, they must keep
    /// running until the last admission request is answered.
    recipients: Vec<StartRecipient>,
}

impl BackgroundTasks {
    /// Prepares the background tasks of an admission server, and sends no request yet. Manages
    /// certificates and runs a controller only if their flags are given.
    pub(super) async fn serving(
        args: &ClusterArgs,
        certificates: Option<&CertificateArgs>,
        controller: Option<&ControllerArgs>,
    ) -> Result<Self, ConnectError> {
        let mut background = Self { answers_reviews: true, ..Self::default() };
        background.add_metrics(telemetry::register);
        let Some(cluster) = connect(args).await? else { return Ok(background) };

        // A warning if the server runs as another ServiceAccount than the manifests expect.
        let account_warning = cluster.user.as_deref().and_then(describe_renaming);
        if let Some(account_warning) = &account_warning {
            tracing::warn!("{account_warning}");
        }

        if let Some(certificates) = certificates {
            background.manage_certificates(&cluster, args, certificates, account_warning);
        }
        if let Some(controller) = controller {
            background.add_controller(&cluster, args, controller);
        }

        background.cluster = Some(cluster);
        Ok(background)
    }

    /// Prepares the background tasks of a process that runs only the controller.
    pub(super) async fn controlling(
        args: &ClusterArgs,
        controller: &ControllerArgs,
    ) -> Result<Self, ConnectError> {
        let mut background = Self::default();
        background.add_metrics(telemetry::register);
        if let Some(cluster) = connect(args).await? {
            background.add_controller(&cluster, args, controller);
        }
        Ok(background)
    }

    /// Returns the tasks with their names. The tasks stop when `shutdown` starts to drain.
    pub(super) fn tasks(self, shutdown: &Shutdown) -> impl Iterator<Item = (&'static str, Work)> {
        let stop = shutdown.draining();
        self.tasks.into_iter().map(move |(name, start)| (name, start(stop.clone())))
    }

    /// Returns the work of the records' recipients, which ends soon after `stop` is cancelled.
    pub(super) fn run_recipients(
        &mut self,
        stop: &CancellationToken,
    ) -> impl Future<Output = Vec<()>> + use<> {
        let started: Vec<_> = self.recipients.drain(..).map(|start| start(stop.clone())).collect();
        join_all(started)
    }

    /// Keeps the recent audit records in ConfigMaps of the server's namespace.
    pub(super) fn keep_records(&mut self, args: &ClusterArgs) {
        let Some(cluster) = &self.cluster else { return };
        let store = Store::new(cluster.client.clone(), &args.namespace(cluster));
        let log = Arc::new(ClusterLog::default());

        self.attach("audit-in-cluster", &log, ClusterLog::register, |log| &log.delivery);
        self.recipients.push(Box::new(|stop| async move { log.run(store, &stop).await }.boxed()));
    }

    /// Leaves an Event for each rejection.
    pub(super) fn send_events(&mut self) {
        let Some(cluster) = &self.cluster else { return };
        let client = cluster.client.clone();
        let events = Arc::new(RejectionEvents::default());

        self.attach("rejection-events", &events, RejectionEvents::register, |it| &it.delivery);
        self.recipients.push(Box::new(|stop| {
            async move { events.run(client, lease::identity(), &stop).await }.boxed()
        }));
    }

    /// Gives the server a recipient of its records, with its metrics and its readiness condition.
    fn attach<R: Recipient + 'static>(
        &mut self,
        name: &'static str,
        recipient: &Arc<R>,
        register: fn(&R, &mut Registry),
        delivery: fn(&R) -> &Delivery,
    ) {
        let measured = Arc::clone(recipient);
        self.add_metrics(move |registry| register(&measured, registry));

        let watched = Arc::clone(recipient);
        let condition = readiness::delivery(name, move || delivery(&watched).failure());
        self.attached.conditions.push(Arc::new(condition));
        self.attached.recipients.push(Arc::<R>::clone(recipient));
    }

    /// Caches and checks the stored Etcds. Watches the cluster or, without a cluster, uses the
    /// Etcds of a file.
    pub(super) fn keep_etcds(&mut self, settings: Policy, of_file: Option<Vec<WatchedEtcd>>) {
        let metrics = stored_etcds::Metrics::default();
        let etcds = Arc::new(Etcds::scanning(metrics.clone(), settings));
        match (self.cluster.clone(), of_file) {
            (Some(cluster), _) => {
                let etcds = Arc::clone(&etcds);
                self.add_task("etcds", move |stop| {
                    stored_etcds::watch(cluster.client, etcds, stop)
                });
            }
            (None, Some(of_file)) => etcds.fill(of_file),
            (None, None) => return,
        }

        self.attached.conditions.insert(0, Arc::new(readiness::cache(Arc::clone(&etcds))));
        self.stored = Some(Arc::clone(&etcds) as Arc<dyn Stored>);
        self.add_metrics(move |registry| {
            metrics.register(registry);
            registry.register_collector(Box::new(StoredFindings(Arc::clone(&etcds))));
        });
    }

    /// Adds two tasks: `leaf` issues this replica's serving certificate, and `lease` renews the CA
    /// while this replica holds the Lease.
    fn manage_certificates(
        &mut self,
        cluster: &Cluster,
        cluster_args: &ClusterArgs,
        args: &CertificateArgs,
        account_warning: Option<String>,
    ) {
        let settings = args.settings(cluster_args.namespace(cluster));
        let identity = lease::identity();
        let metrics = managed::Metrics::default();
        let lease_metrics = lease::Metrics::default();
        let status = Arc::new(Status::new(metrics.clone()));

        let lease = KubernetesLease::new(cluster.client.clone(), &settings.namespace, &args.lease);
        let elector =
            Elector::new(lease, identity.clone(), Timing::default(), lease_metrics.clone());

        let access = Access::new(cluster.client.clone(), settings, identity);
        let keeper = Keeper::new(access.clone(), Arc::clone(&status));
        let held = self.held.clone();
        let leaves = Leaves::new(access, Arc::clone(&status), move |leaf| serve_leaf(&held, &leaf));

        self.add_metrics(move |registry| metrics.register(registry));
        self.add_metrics(move |registry| lease_metrics.register(registry));
        self.attached.conditions.push(Arc::new(readiness::authority(status, account_warning)));
        self.report_lease("lease", &elector);

        self.add_task("leaf", move |stop| leaves.run(stop));
        self.add_task("lease", move |stop| async move {
            elector
                .run(stop, move |term_over| keeper.clone().run(term_over))
                .await
                .map_err(io::Error::other)
        });
    }

    fn add_controller(
        &mut self,
        cluster: &Cluster,
        cluster_args: &ClusterArgs,
        args: &ControllerArgs,
    ) {
        let namespace = cluster_args.namespace(cluster);
        let identity = lease::identity();
        let metrics = controller::Metrics::default();
        let lease_metrics = lease::Metrics::default();
        let health = Arc::new(controller::Health::new(metrics.clone()));
        let allowances = args.allowed.allowances();

        // The controller has its own Lease: certificates may not be self-managed, and different
        // replicas may hold the two Leases.
        let lease =
            KubernetesLease::new(cluster.client.clone(), &namespace, &args.controller_lease)
                .with_annotation(Namespaces::ANNOTATION, allowances.namespaces.to_annotation());
        let elector =
            Elector::new(lease, identity.clone(), Timing::default(), lease_metrics.clone());

        let installation = args.installation();
        let controller =
            Controller::new(cluster.client.clone(), installation, identity, Arc::clone(&health));

        self.controller_user.clone_from(&cluster.user);
        self.add_metrics(move |registry| metrics.register(registry));
        self.add_metrics(move |registry| lease_metrics.register_for_controller(registry));
        self.attached.conditions.push(Arc::new(readiness::watching(health)));
        self.report_lease("controller-lease", &elector);

        self.add_task("controller", move |stop| async move {
            elector
                .run(stop, move |term_over| controller.clone().run(term_over))
                .await
                .map_err(io::Error::other)
        });
    }

    /// Adds a readiness condition about the access to a Lease.
    fn report_lease(&mut self, name: &'static str, elector: &Elector<KubernetesLease>) {
        let access = readiness::lease_access(name, elector.watch_error(), self.answers_reviews);
        self.attached.conditions.push(Arc::new(access));
    }

    fn add_metrics(&mut self, register: impl Fn(&mut Registry) + Send + Sync + 'static) {
        self.attached.metrics.push(Arc::new(register));
    }

    /// Registers a task. It only begins with [`Self::tasks`].
    fn add_task<F>(
        &mut self,
        name: &'static str,
        task: impl FnOnce(CancellationToken) -> F + Send + 'static,
    ) where
        F: Future<Output = io::Result<()>> + Send + 'static,
    {
        self.tasks.push((name, Box::new(move |stop| Box::pin(task(stop)))));
    }
}

async fn connect(args: &ClusterArgs) -> Result<Option<Cluster>, ConnectError> {
    let cluster = Cluster::connect(args.kubeconfig.as_deref()).await?;
    if let Some(cluster) = &cluster {
        tracing::info!(api_server = %cluster.address, namespace = %cluster.namespace, "cluster");
    }
    Ok(cluster)
}

fn serve_leaf(held: &CertificateHandle, leaf: &Leaf) {
    held.serve(leaf.certificate.clone().into_bytes(), Zeroizing::new(leaf.key.as_bytes().to_vec()));
}

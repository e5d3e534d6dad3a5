package main

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	storeSecret = "backups"
	setupTime   = 6 * time.Minute
)

// newEtcd returns an Etcd with small requests. A bed's volumes belong to root.
func newEtcd(name string, replicas int) object {
	return parse(`{apiVersion: druid.gardener.cloud/v1alpha1, kind: Etcd, metadata: {name: %s}, spec: {
		replicas: %d, runAsRoot: true, labels: {a: b},
		etcd: {image: "docker.io/local/etcd:3.6", resources: {requests: {cpu: 35m, memory: 16Mi}}},
		backup: {resources: {requests: {cpu: 5m, memory: 16Mi}}}}}`, name, replicas)
}

func (t *trial) createNamespace() {
	check(send("POST", namespaces.path(""), object{}.set("metadata.name", t.namespace)))
}

func (t *trial) createEtcd(etcd object) {
	var err error
	within(time.Minute, func() bool {
		err = send("POST", etcds.path(t.namespace), etcd)
		return err == nil
	})
	check(err)
	t.await(etcd.name()+" is green", func() bool { return isGreen(etcds.named(t.namespace, etcd.name())) })
}

func (t *trial) await(what string, condition func() bool) {
	if !within(setupTime, condition) {
		panic(fmt.Sprintf("waited in vain until %s: %s", what, t.describe()))
	}
}

// A shape is the cluster with which a trial starts.
type shape struct {
	members, sourceMembers             int
	isSecure, isBackedUp, isAutoscaled bool
}

// pickShape prefers small clusters: they take the least CPU time, and have the fewest copies to lose.
func pickShape(random *rand.Rand) shape {
	joined := pick(random, shape{members: 1, sourceMembers: 1}, shape{members: 2, sourceMembers: 1}, shape{members: 1, sourceMembers: 3})
	s := pick(random, shape{members: 1}, shape{members: 1}, shape{members: 1}, shape{members: 3}, shape{members: 3}, joined)
	s.isSecure = random.IntN(4) == 0
	s.isBackedUp = random.IntN(3) == 0
	s.isAutoscaled = random.IntN(6) == 0 && s.sourceMembers == 0
	return s
}

// createCluster creates the Etcd `main`, which may join another one, and starts the writer.
func (t *trial) createCluster(s shape) {
	t.note("cluster: %+v", s)
	t.createNamespace()
	main := newEtcd("main", s.members)
	if s.isSecure {
		main.set("spec.security", parse(`{tls: {}, authentication: {}}`))
	}
	if s.sourceMembers > 0 {
		t.createSource(main, s.sourceMembers, s.isSecure)
	}
	if s.isBackedUp {
		t.addStore(main)
	}
	if s.isAutoscaled {
		main.set("spec.etcd.quota", "2Mi")
		main.set("spec.autoscaling", parse(`{storage: {maxQuota: 64Mi}, compute: {maxAllowed: {cpu: 50m, memory: 256Mi}}}`))
	}
	go t.keepWriting()
	t.createEtcd(main)
	if s.isAutoscaled {
		t.outgrowQuota()
	}
	t.await("writes succeed", func() bool { return len(t.ledger.clone().writes) >= 10 && t.isGreen() })
	if s.isBackedUp {
		// The member that uploads may lag a little.
		t.backedUp = t.ledger.latest(5)
		t.await("the backup works", func() bool { return etcds.named(t.namespace, "main").is("BackupReady") })
		check(execute("etcd-warden", "backup", "now", "main", "-n", t.namespace))
	}
	t.checkVolumes()
	if !t.isCopyLeft() {
		panic("can't find the writes on the volumes")
	}
}

func (t *trial) createSource(main object, replicas int, isSecure bool) {
	source := newEtcd(t.source, replicas)
	scheme := "http"
	if isSecure {
		scheme = "https"
		source.set("spec.security", main.get("spec.security"))
		main.set("spec.security", parse(`tls: {caSecretName: %s-ca}`, t.source))
		main.set("spec.etcd.authSecretRef.name", t.source+"-root")
	}
	t.createEtcd(source)
	var members []object
	for ordinal := range replicas {
		name := fmt.Sprint(t.source, "-", ordinal)
		members = append(members, parse(`{name: %s, peerUrls: ["%s://%s.%s-peer.%s.svc:2380"]}`, name, scheme, name, t.source, t.namespace))
	}
	join := parse(`clientEndpoints: ["%s://%s-client.%s.svc:2379"]`, scheme, t.source, t.namespace)
	main.set("spec.etcd.bootstrapWithExistingCluster", join.set("members", members))
}

func (t *trial) addStore(main object) {
	endpoint := "http://" + must(get(services.path("default", "s3"))).text("spec.clusterIP") + ":7070"
	check(send("POST", secrets.path(t.namespace), parse(`{metadata: {name: %s}, stringData:
		{endpoint: %q, region: eu-central-1, accessKeyID: me, secretAccessKey: made-up-key}}`, storeSecret, endpoint)))
	main.set("spec.backup.deltaSnapshotPeriod", "5s")
	main.set("spec.backup.store", parse(`{provider: aws, container: backups, prefix: %s/main, endpointOverride: %q,
		secretRef: {name: %s}}`, t.namespace, endpoint, storeSecret))
}

// outgrowQuota writes more than the spec's quota, so that the cluster depends on what autoscaling has decided.
func (t *trial) outgrowQuota() {
	written := 0
	t.await("the quota has grown", func() bool {
		put := clientv3.OpPut(fmt.Sprint("/fill/", written), strings.Repeat("x", 64<<10))
		if _, err := doOnce(etcds.named(t.namespace, "main"), nil, put); err == nil {
			written++
		}
		return written == 31
	})
}

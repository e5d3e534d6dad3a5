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
		etcd: {image: %q, resources: {requests: {cpu: 35m, memory: 16Mi}, limits: {memory: 1Gi}}},
		backup: {resources: {requests: {cpu: 5m, memory: 16Mi}}}}}`, name, replicas, usualImage)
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
	members, sourceMembers, onSecondNode int
	isSecure, isBackedUp, isAutoscaled   bool
	hasPlainSource, hasEarlierSource     bool
}

// pickShape often picks a single member, which takes the least CPU time, and has the fewest copies to lose.
func pickShape(random *rand.Rand) shape {
	joined := pick(random, shape{members: 1, sourceMembers: 1}, shape{members: 2, sourceMembers: 1}, shape{members: 1, sourceMembers: 3},
		shape{members: 2, sourceMembers: 3})
	s := pick(random, shape{members: 1}, shape{members: 1}, shape{members: 3}, shape{members: 3}, shape{members: 3}, joined)
	s.isSecure = random.IntN(4) == 0
	s.isBackedUp = random.IntN(3) == 0
	s.isAutoscaled = random.IntN(6) == 0 && s.sourceMembers == 0
	return s
}

// createCluster creates the Etcd `main`, which may join another one, and starts the writer.
func (t *trial) createCluster(s shape) {
	t.note("cluster: %+v", s)
	t.createNamespace()
	for index := range s.onSecondNode {
		placements.Store(fmt.Sprint(t.namespace, "/main-main-", s.members-1-index), secondNode)
	}
	main := newEtcd("main", s.members)
	if s.isSecure {
		main.set("spec.security", parse(`{tls: {}, authentication: {}}`))
	}
	if s.sourceMembers > 0 {
		t.createSource(main, s)
	}
	if s.isBackedUp {
		t.addStore(main)
	}
	if s.isAutoscaled {
		main.set("spec.etcd.quota", "2Mi")
		main.set("spec.autoscaling", parse(`{storage: {maxQuota: 64Mi}, compute: {maxAllowed: {cpu: 50m, memory: 256Mi}}}`))
	}
	t.firstManifest = main
	go t.keepWriting()
	t.createEtcd(main)
	if s.isAutoscaled {
		t.outgrowQuota()
	}
	t.await("writes succeed", func() bool { return len(t.ledger.clone().writes) >= 10 && t.isGreen() })
	if s.isBackedUp {
		t.awaitBackup()
	}
	t.checkVolumes()
	if !t.isCopyLeft() {
		panic("can't find the writes on the volumes")
	}
}

// awaitBackup waits until the backup has writes that no snapshot has, so that a restore must replay the WAL.
func (t *trial) awaitBackup() {
	t.await("the backup works", func() bool { return etcds.named(t.namespace, "main").is("BackupReady") })
	inSnapshot := t.ledger.latest(0)
	t.await("more writes succeed", func() bool { return t.ledger.latest(5) > inSnapshot })
	written := clock()
	// The member that uploads may lag a little.
	time.Sleep(2 * time.Second)
	check(send("POST", tasks.path(t.namespace), parse(`{apiVersion: druid.gardener.cloud/v1alpha1, kind: EtcdOpsTask,
		metadata: {name: upload}, spec: {etcdName: main, config: {onDemandSnapshot: {type: delta, timeoutSecondsDelta: 300}}}}`)))
	t.await("the WAL is uploaded", func() bool {
		task, _ := get(tasks.path(t.namespace, "upload"))
		return task.text("status.state") == "Succeeded" && t.isGreen()
	})
	t.ledger.markBackedUp(written)
}

func (t *trial) createSource(main object, s shape) {
	source := newEtcd(t.source, s.sourceMembers)
	if s.hasEarlierSource {
		source.set("spec.etcd.image", earlierImage)
		// A member that starts from a snapshot doesn't find the cluster's version in its log.
		main.set("spec.etcd.snapshotCount", 50)
	}
	scheme := "http"
	if s.isSecure {
		scheme = "https"
		source.set("spec.security", main.get("spec.security"))
		main.set("spec.security", parse(`tls: {caSecretName: %s-ca}`, t.source))
		main.set("spec.etcd.authSecretRef.name", t.source+"-root")
	}
	if s.hasPlainSource {
		t.createPlainSource(s.sourceMembers, source.text("spec.etcd.image"))
	} else {
		t.createEtcd(source)
	}
	main.set("spec.etcd.bootstrapWithExistingCluster", t.describeSource(scheme, s.sourceMembers))
}

// describeSource returns the part of a spec that names a source with so many members.
func (t *trial) describeSource(scheme string, count int) object {
	var members []object
	for ordinal := range count {
		name := fmt.Sprint(t.source, "-", ordinal)
		members = append(members, parse(`{name: %s, peerUrls: ["%s://%s:2380"]}`, name, scheme, t.sourceHost(name)))
	}
	return parse(`clientEndpoints: ["%s://%s-client.%s.svc:2379"]`, scheme, t.source, t.namespace).set("members", members)
}

func (t *trial) addStore(main object) {
	endpoint := "http://" + must(get(services.path("default", "s3"))).text("spec.clusterIP") + ":7070"
	check(send("POST", secrets.path(t.namespace), parse(`{metadata: {name: %s}, stringData:
		{endpoint: %q, region: eu-central-1, accessKeyID: me, secretAccessKey: made-up-key}}`, storeSecret, endpoint)))
	main.set("spec.backup.deltaSnapshotPeriod", uploadPeriod)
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

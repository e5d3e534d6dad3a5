package main

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"time"
)

// Velero restores these first, and the other resources by name.
var restoredFirst = []resource{pvcs, {"/api/v1", "serviceaccounts"}, secrets, configMaps, pods, services}

// A namespaceBackup is what Velero keeps, with a snapshot of each volume.
type namespaceBackup struct {
	objects    map[resource][]object
	snapshots  map[string]string // the name of each PVC's new PV and its folder
	ledger     *ledger           // as it was before the first snapshot
	isComplete bool              // no PVC was left out
	relabelled map[string]bool
}

func (t *trial) backUpNamespace(random *rand.Rand) namespaceBackup {
	backup := namespaceBackup{listAll(t.namespace), map[string]string{}, t.ledger.clone(), true, t.relabelled}
	claims := slices.Clone(backup.objects[pvcs])
	for _, index := range random.Perm(len(claims)) {
		pvc := claims[index]
		name := t.namespace + "-" + pvc.name() + time.Now().Format("-150405")
		if pvc.isTerminating() || !t.takeSnapshot(pvc, name) {
			backup.isComplete = false
			continue
		}
		backup.snapshots[pvc.name()] = name
		t.note("  snapshot of %s after write %d", pvc.name(), t.ledger.latest(0))
		time.Sleep(pick(random, 0, time.Second, 4*time.Second))
	}
	if random.IntN(2) == 0 {
		t.note("  the objects are newer than the snapshots")
		backup.objects = listAll(t.namespace)
		backup.objects[pvcs] = claims
	}
	return backup
}

// takeSnapshot copies a volume while its pod is frozen, so the copy is what a crash would leave.
func (t *trial) takeSnapshot(pvc object, name string) bool {
	folder := folderOf(pvc)
	if _, isDead := t.copies.dead.Load(folder); isDead || folder == "" || createDisk(diskFolder+name) != nil {
		return false
	}
	processes := processesOf(pods.named(t.namespace, podOf(pvc.name())), "all")
	signal(processes, syscall.SIGSTOP)
	defer signal(processes, syscall.SIGCONT)
	// A system call that has begun still completes.
	time.Sleep(100 * time.Millisecond)
	return copyDisk(folder, diskFolder+name) == nil
}

// canBeBackedUp reports whether a backup would have every Etcd, and the volume of every member.
func (t *trial) canBeBackedUp() bool {
	all := etcds.all(t.namespace)
	return len(all) == len(t.manifests) && !slices.ContainsFunc(all, object.isTerminating) && !t.isDestroyed.Load() && !t.hasPlainSource()
}

func (t *trial) restoreNamespace(random *rand.Rand) error {
	if !t.canBeBackedUp() {
		return errNoTarget
	}
	t.note("back up the namespace")
	backup := t.backUpNamespace(random)
	t.deleteNamespace()
	if !t.isOver() {
		t.restore(backup, random)
	}
	return nil
}

func (t *trial) copyNamespace(random *rand.Rand) error {
	if t.duplicate != nil || !t.canBeBackedUp() {
		return errNoTarget
	}
	t.note("copy the namespace")
	backup := t.backUpNamespace(random)
	// The manual demands this of a copy.
	for _, etcd := range backup.objects[etcds] {
		delete(etcd.part("spec.etcd"), "bootstrapWithExistingCluster")
	}
	duplicate := newTrial(t.report, t.namespace+"-copy")
	duplicate.ledger = t.ledger.clone()
	// The copy may restore the original's later keys from the backup, and must not overwrite them.
	duplicate.ledger.number += 500_000
	duplicate.awake = maps.Clone(t.awake)
	duplicate.undos = slices.Clone(t.undos)
	duplicate.excuses = t.excuses.clone()
	duplicate.lane = t.lane
	duplicate.formerSecrets = maps.Clone(t.formerSecrets)
	duplicate.hasLostRecord.Store(t.hasLostRecord.Load())
	duplicate.hasLostVolume.Store(t.hasLostVolume.Load())
	t.duplicate = duplicate
	duplicate.restore(backup, random)
	return nil
}

// deleteNamespace deletes the namespace. Only a cluster that was troubled before may need a command for that.
func (t *trial) deleteNamespace() {
	t.checkRemainingData()
	if t.isOver() {
		return
	}
	wasGreen := t.isGreen() && len(t.faults.list()) == 0 && t.copies.areChangesSeen()
	// Kubernetes deletes no namespace with a pod on a lost node, and a restored member must reach the API server.
	t.endFaults()
	t.note("delete the namespace (green: %t)", wasGreen)
	t.copies.pause(true)
	check(send("DELETE", namespaces.path("", t.namespace), nil))
	admin := newAdministrator(t)
	began := clock()
	isGone := within(*patience, func() bool {
		if etcd := admin.stableObstacle(); etcd != nil && !wasGreen && admin.followCommands(etcd) {
			admin.since = clock()
		}
		if clock()-began > 2*idleTime {
			t.lane.yield()
		}
		return namespaces.named("", t.namespace) == nil || t.isOver()
	})
	if !isGone {
		t.fail(namespaceDeletes, "the namespace is still there: %s", t.describe())
	}
}

// restore creates the namespace from a backup. The volumes arrive after the objects, in any order.
func (t *trial) restore(backup namespaceBackup, random *rand.Rand) {
	t.note("restore into %s", t.namespace)
	t.ledger.rewind(backup.ledger)
	t.harmed.Clear()
	t.createNamespace()
	later := slices.DeleteFunc(slices.Clone(discovered), func(r resource) bool {
		return slices.Contains(restoredFirst, r) || isEndpoints(r)
	})
	var volumes []object
	for _, r := range slices.Concat(restoredFirst, later) {
		for _, o := range backup.objects[r] {
			if o.isTerminating() || o.part("metadata.labels")["velero.io/exclude-from-backup"] == "true" {
				continue
			}
			manifest := t.restoredManifest(r, o)
			if name, ok := backup.snapshots[o.name()]; ok && r == pvcs {
				manifest.set("spec.volumeName", name)
				volumes = append(volumes, newPV(name, firstNode, t.namespace, manifest))
			}
			if err := send("POST", r.path(t.namespace), manifest); err != nil {
				_, missing := get(r.path(t.namespace, o.name()))
				// An action may have removed the label that excludes a pod.
				if missing != nil && !backup.relabelled[o.uid()] {
					t.fail(restoreClean, "%s/%s: %.300s", r.plural, o.name(), err)
				}
			}
		}
	}
	for _, index := range random.Perm(len(volumes)) {
		time.Sleep(pick(random, 0, 5*time.Second, 15*time.Second))
		t.note("  the volume of %s arrives", volumes[index].text("spec.claimRef.name"))
		check(send("POST", pvs.path(""), volumes[index]))
	}
	within(10*time.Second, func() bool { return len(t.lastingVolumes()) >= len(volumes) })
	if !backup.isComplete {
		t.hasLostVolume.Store(true)
		t.isDestroyed.Store(!within(5*time.Second, t.isCopyLeft))
	}
	t.copies.pause(false)
}

// restoredManifest changes an object as Velero's built-in restore actions do.
func (t *trial) restoredManifest(r resource, o object) object {
	manifest := o.manifest()
	spec := manifest.part("spec")
	switch r {
	case pvcs:
		delete(spec, "volumeName")
		maps.DeleteFunc(manifest.part("metadata.annotations"), func(key string, _ any) bool { return strings.Contains(key, "kubernetes.io/") })
	case pods:
		delete(spec, "nodeName")
		delete(spec, "priority")
	case services:
		if spec["clusterIP"] != "None" {
			delete(spec, "clusterIP")
			delete(spec, "clusterIPs")
		}
		for _, port := range spec.list("ports") {
			delete(port, "nodePort")
		}
	}
	for _, subject := range manifest.list("subjects") {
		subject["namespace"] = t.namespace
	}
	return manifest
}

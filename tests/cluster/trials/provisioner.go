package main

import (
	"os"
	"path/filepath"
	"sync"
	"time"
)

// The trials provision the volumes themselves. Each is a tmpfs that can fail alone, and belongs to one node.
const (
	provisioner = "etcd-warden.dev/trials"
	diskFolder  = "/tmp/hostpath_pv/"
	diskSize    = "size=16g"
)

// placements has the node for the next volume of a "NAMESPACE/PVC". Default: the first node.
var placements sync.Map

func keepProvisioning() {
	provisioned := map[string]bool{}
	for range time.Tick(time.Second / 4) {
		for _, namespace := range namespaces.all("") {
			for _, pvc := range pvcs.all(namespace.name()) {
				isOurs := pvc.part("metadata.annotations")["volume.kubernetes.io/storage-provisioner"] == provisioner
				if isOurs && pvc.text("spec.volumeName") == "" && !provisioned[pvc.uid()] {
					provisioned[pvc.uid()] = provision(namespace.name(), pvc) == nil
				}
			}
		}
		for _, pv := range pvs.all("") {
			if pv.text("status.phase") == "Released" && !pv.isTerminating() && pv.text("spec.persistentVolumeReclaimPolicy") != "Retain" {
				removeDisk(pv.text("spec.hostPath.path"))
				send("DELETE", pvs.path("", pv.name()), nil)
			}
		}
	}
}

func provision(namespace string, pvc object) error {
	name := "pvc-" + pvc.uid()
	node := firstNode
	if placed, ok := placements.LoadAndDelete(namespace + "/" + pvc.name()); ok {
		node = placed.(string)
	}
	if err := createDisk(diskFolder + name); err != nil {
		return err
	}
	return send("POST", pvs.path(""), newPV(name, node, namespace, pvc).set("spec.claimRef.uid", pvc.uid()))
}

func newPV(name, node, namespace string, pvc object) object {
	return parse(`{metadata: {name: %s, annotations: {pv.kubernetes.io/provisioned-by: %s}}, spec: {
		hostPath: {path: %s}, capacity: %s, storageClassName: %q, claimRef: {namespace: %s, name: %s},
		nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [%s]}]}]}},
		persistentVolumeReclaimPolicy: Delete}}`,
		name, provisioner, diskFolder+name, pvc.part("spec.resources.requests"), pvc.text("spec.storageClassName"), namespace, pvc.name(), node,
	).set("spec.accessModes", pvc.get("spec.accessModes"))
}

func createDisk(folder string) error {
	return runInBed("mount", "--mkdir", "-t", "tmpfs", "-o", diskSize+",mode=755", "disk", folder)
}

func remountDisk(folder, option string) error {
	return runInBed("mount", "-o", "remount,"+option, folder)
}

func emptyDisk(folder string) {
	if filepath.Dir(folder)+"/" != diskFolder {
		panic("not a disk of the trials: " + folder)
	}
	for _, path := range must(filepath.Glob(inBed(folder) + "/*")) {
		os.RemoveAll(path)
	}
}

// removeDisk deletes the files first, so that they also disappear for a pod that still runs.
func removeDisk(folder string) {
	emptyDisk(folder)
	runInBed("umount", "--lazy", folder)
	os.Remove(inBed(folder))
}

func copyDisk(from, to string) error { return runInBed("cp", "-a", "--sparse=always", from+"/.", to) }

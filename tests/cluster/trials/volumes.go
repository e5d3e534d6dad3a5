package main

import (
	"bytes"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"
)

const (
	// What Kubernetes does this soon after an action is the action's work: no controller could have prevented it.
	reactionTime = 5 * time.Second
	// A volume that lacks more writes than this is no copy of the data, but a leftover, as after a scale-in.
	followerLag   = 25
	dataDirectory = "new.etcd"
)

type volume struct{ pvc, folder string }

// podOf returns the pod that uses a PVC, which is named ETCD-ETCD-ORDINAL.
func podOf(pvc string) string { return pvc[strings.Index(pvc, "-")+1:] }

func etcdOf(pod string) string { return strings.Split(pod, "-")[0] }

func folderOf(pvc object) string {
	return pvs.named("", pvc.text("spec.volumeName")).text("spec.hostPath.path")
}

// copies tracks the volumes of a namespace, and who has ended them.
type copies struct {
	sync.Mutex
	volumes map[string]volume // by the PVC's UID
	// When an action last changed an object directly, by "RESOURCE/NAME" and under "any".
	touched     map[string]moment
	deletedPVCs map[string]bool // the UIDs that actions have deleted
	dead        sync.Map        // the folders on a disk or node that is lost for ever
	isPaused    bool            // the namespace is being deleted or restored
}

type moment struct {
	wall       time.Time
	controller time.Duration
}

func (c *copies) touch(r resource, name string) {
	c.Lock()
	defer c.Unlock()
	c.touched[r.plural+"/"+name] = moment{time.Now(), clock()}
	c.touched["any"] = moment{time.Now(), clock()}
}

// areChangesSeen reports whether the controller has had time to react to every direct change.
func (c *copies) areChangesSeen() bool {
	c.Lock()
	defer c.Unlock()
	return clock() > c.touched["any"].controller+2*reactionTime
}

func (c *copies) pause(isPaused bool) {
	c.Lock()
	defer c.Unlock()
	c.isPaused = isPaused
	c.volumes = nil
}

// lastingVolumes returns the volumes that exist, and that Kubernetes isn't about to delete.
func (t *trial) lastingVolumes() map[string]volume {
	lasting := map[string]volume{}
	for _, pvc := range pvcs.all(t.namespace) {
		pod := pods.named(t.namespace, podOf(pvc.name()))
		isInUse := pod.text("spec.nodeName") != "" && !pod.isTerminating()
		folder := folderOf(pvc)
		if _, isDead := t.copies.dead.Load(folder); folder != "" && !isDead && (isInUse || !pvc.isTerminating()) {
			lasting[pvc.uid()] = volume{pvc.name(), folder}
		}
	}
	return lasting
}

// isEndedByAction reports whether Kubernetes has ended a volume without a step of etcd-warden. Deleting a PVC in use isn't
// enough for that: whoever ends its pod afterwards destroys the copy.
func (t *trial) isEndedByAction(uid string, v volume) bool {
	if _, isDead := t.copies.dead.Load(v.folder); isDead {
		return true
	}
	touched := t.copies.touched
	pod := podOf(v.pvc)
	if time.Since(touched[pvcs.plural+"/"+v.pvc].wall) < reactionTime || time.Since(touched["pods/"+pod].wall) < reactionTime {
		return true
	}
	if at, ok := touched["statefulsets/"+etcdOf(pod)]; ok && clock()-at.controller < reactionTime {
		return true
	}
	// The manual warns that a deleted PVC is gone with its Etcd.
	etcd := etcds.named(t.namespace, etcdOf(pod))
	return t.copies.deletedPVCs[uid] && (etcd == nil || etcd.isTerminating())
}

// checkVolumes notices the volumes that have ended, and reads from the others whether a copy of the data is left.
func (t *trial) checkVolumes() {
	t.copies.Lock()
	defer t.copies.Unlock()
	if t.copies.isPaused {
		return
	}
	former := t.copies.volumes
	t.copies.volumes = t.lastingVolumes()
	var ended []string
	isByAction := false
	for uid, v := range former {
		if _, lasts := t.copies.volumes[uid]; !lasts {
			ended = append(ended, v.pvc)
			if t.isEndedByAction(uid, v) {
				isByAction = true
				t.hasLostVolume.Store(true)
				t.harmed.Store(podOf(v.pvc), true)
			}
		}
	}
	if len(ended) == 0 {
		return
	}
	isCopyLeft := t.isCopyLeft()
	t.note("the volumes of %v end; by an action alone: %t; a copy is left: %t", ended, isByAction, isCopyLeft)
	switch {
	case isCopyLeft || t.isDestroyed.Load():
	case isByAction:
		t.isDestroyed.Store(true)
	default:
		t.fail(lastCopyKept, "the last copy of the data has ended with %v, and no action alone did that", ended)
	}
}

// allowedLag returns how many of the last writes a copy may lack: none, unless an action may have left only a follower's volume.
func (t *trial) allowedLag() int {
	if t.hasLostVolume.Load() {
		return followerLag
	}
	return 0
}

// isCopyLeft reports whether one data directory has the acknowledged writes. A former cluster's directory counts,
// since `revert` returns to it. The manual has no way back to what a replaced member has set aside.
func (t *trial) isCopyLeft() bool {
	acknowledged := t.ledger.clone()
	for _, v := range t.lastingVolumes() {
		for _, pattern := range []string{dataDirectory, "former-*"} {
			for _, directory := range must(filepath.Glob(inBed(v.folder) + "/" + pattern)) {
				if acknowledged.completeUpTo(keysIn(directory)) >= acknowledged.latest(t.allowedLag()) {
					return true
				}
			}
		}
	}
	return false
}

// keysIn returns the written keys in the database and the WAL of a data directory.
func keysIn(directory string) map[string]bool {
	keys := map[string]bool{}
	filepath.WalkDir(directory, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			for _, key := range writtenKey.FindAll(readUsedPart(path), -1) {
				keys[string(key)] = true
			}
		}
		return nil
	})
	return keys
}

var writtenKey = regexp.MustCompile(keyPrefix + `\d{6}`)

// readUsedPart reads a file up to the first mebibyte of zeros, since etcd preallocates 64 MB for each WAL file.
func readUsedPart(path string) (content []byte) {
	file, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer file.Close()
	for block := make([]byte, 1<<20); ; {
		size, _ := io.ReadFull(file, block)
		if bytes.Count(block[:size], []byte{0}) == size {
			return content
		}
		content = append(content, block[:size]...)
	}
}

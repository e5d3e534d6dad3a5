package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"syscall"
	"time"
)

var (
	fullDiskCause = regexp.MustCompile(`(?i)no space left|(volume|disk) is full|\[Space\]|enlarge`)
	readOnlyCause = regexp.MustCompile(`(?i)read-only`)
)

func (t *trial) pvcOf(pod object) object {
	return pvcs.named(t.namespace, etcdOf(pod.name())+"-"+pod.name())
}

func (t *trial) deletePVCs(random *rand.Rand) error {
	err := errNoTarget
	for _, pvc := range oneOrAll(random, pvcs.all(t.namespace)) {
		if !pvc.isTerminating() && t.tamperWith(pvcs, pvc, "delete", random) == nil {
			err = nil
		}
	}
	return err
}

// loseVolumes deletes PVCs with their pods, so that the members return on empty volumes.
func (t *trial) loseVolumes(random *rand.Rand) error {
	err := errNoTarget
	for _, pod := range oneOrAll(random, t.members()) {
		if pvc := t.pvcOf(pod); pvc != nil && t.tamperWith(pvcs, pvc, "delete", random) == nil {
			t.tamperWith(pods, pod, "delete", random)
			err = nil
		}
	}
	return err
}

// fillDisks shrinks file systems to what they hold.
func (t *trial) fillDisks(random *rand.Rand) error {
	duration := pickDuration(random)
	err := errNoTarget
	for _, pod := range oneOrAll(random, t.runningMembers()) {
		folder := folderOf(t.pvcOf(pod))
		var usage syscall.Statfs_t
		if folder == "" || t.faults.haveCause(pod.name(), fullDiskCause) || syscall.Statfs(inBed(folder), &usage) != nil {
			continue
		}
		// Zero would mean no limit.
		if remountDisk(folder, fmt.Sprint("nr_blocks=", max(1, usage.Blocks-usage.Bfree))) != nil {
			continue
		}
		t.harmed.Store(pod.name(), true)
		t.beginFault(&fault{name: "full disk", members: []string{pod.name()}, duration: duration, cause: fullDiskCause,
			undo: func() { remountDisk(folder, diskSize) }})
		err = nil
	}
	return err
}

// makeDiskReadOnly also kills the member, since Linux remounts no file system with files that are open for writing.
func (t *trial) makeDiskReadOnly(random *rand.Rand) error {
	members := t.runningMembers()
	if len(members) == 0 {
		return errNoTarget
	}
	pod := pick(random, members...)
	folder := folderOf(t.pvcOf(pod))
	if folder == "" || t.faults.haveCause(pod.name(), readOnlyCause) {
		return errNoTarget
	}
	if !within(10*time.Second, func() bool {
		signal(processesOf(pods.named(t.namespace, pod.name()), "all"), syscall.SIGKILL)
		time.Sleep(200 * time.Millisecond)
		return remountDisk(folder, "ro") == nil
	}) {
		return errors.New("the volume stays in use")
	}
	// Only the file system is read-only. A container would inherit that flag of the mount, and keep it after the repair.
	check(remountDisk(folder, "bind,rw"))
	signal(processesOf(pods.named(t.namespace, pod.name()), "all"), syscall.SIGKILL)
	t.harmed.Store(pod.name(), true)
	f := &fault{name: "read-only disk", members: []string{pod.name()}, duration: pickDuration(random), cause: readOnlyCause}
	f.undo = func() {
		remountDisk(folder, "rw")
		t.copies.dead.Delete(folder)
	}
	if len(members) >= 3 && random.IntN(2) == 0 {
		f.duration = forEver
		t.copies.dead.Store(folder, true)
		// This is the manual's command for a bad disk.
		replace := strings.Fields(fmt.Sprintf("etcd-warden replace-member %s %s --delete-volume", etcdOf(pod.name()), pod.name()))
		f.repair = func() bool { return folderOf(t.pvcOf(pod)) == folder && t.runAdvice(replace) == nil }
	}
	t.beginFault(f)
	return nil
}

// rollVolumeBack puts an older copy on a volume. It keeps the assumptions of docs/safety.md: one volume at a time,
// etcd has started since the copy was taken, and the controller and the API server answer.
func (t *trial) rollVolumeBack(random *rand.Rand) error {
	controllerHolds.Add(1)
	defer controllerHolds.Add(-1)
	members := t.runningMembers()
	if len(members) < 3 || len(t.faults.list()) > 0 || !t.isGreen() {
		return errNoTarget
	}
	pod := pick(random, members...)
	pvc := t.pvcOf(pod)
	snapshot := t.namespace + "-rollback"
	defer removeDisk(diskFolder + snapshot)
	if !t.takeSnapshot(pvc, snapshot) {
		return errNoTarget
	}
	t.note("snapshot of %s after write %d, and kill its etcd", pvc.name(), t.ledger.latest(0))
	signal(processesOf(pod, "etcd"), syscall.SIGKILL)
	isBack := func() bool { return t.serves(pod) && t.isGreen() }
	if !within(time.Minute, isBack) {
		return errors.New("the member hasn't returned")
	}
	giveControllerTime()
	processes := processesOf(pod, "all")
	folder := folderOf(pvc)
	if len(processes) == 0 || folder == "" || !t.isGreen() {
		return errors.New("the cluster has changed meanwhile")
	}
	t.note("roll %s back", pvc.name())
	signal(processes, syscall.SIGSTOP)
	time.Sleep(100 * time.Millisecond)
	emptyDisk(folder)
	check(copyDisk(diskFolder+snapshot, folder))
	signal(processes, syscall.SIGKILL)
	// The next action could delete the records that reveal the rollback.
	within(time.Minute, isBack)
	return nil
}

package main

import (
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"
)

// A trial is a namespace with one etcd cluster, and what the actions have done to it.
type trial struct {
	*report
	namespace string
	source    string // the name of the Etcd that `main` may join
	ledger    *ledger
	copies    copies
	excuses   *excuses
	faults    faults
	lane      *lane
	isActing  atomic.Bool
	hasEnded  atomic.Bool
	logs      map[string][]byte // container logs, by file name

	manifests     map[string]object // each Etcd as it was last seen, to create it again
	firstManifest object
	awake         map[string]int // each Etcd's replicas before a hibernation
	undos         []undo
	relabelled    map[string]bool   // the UIDs of pods whose labels an action may have changed
	formerSecrets map[string]object // as they were before an action changed them
	memoryRaises  int
	duplicate     *trial // the copy in another namespace
	successor     object // names the etcd at the source's former address, for a connection

	harmed        sync.Map // the members whose volumes an action has destroyed, filled or made read-only
	isNodeOff     atomic.Bool
	hasLostRecord atomic.Bool // an action has deleted an Etcd or changed a ConfigMap, which record the cluster
	hasLostVolume atomic.Bool // the actions alone have destroyed a volume
	isDestroyed   atomic.Bool // and with it the last copy of the data
}

func newTrial(r *report, namespace string) *trial {
	t := &trial{report: r, namespace: namespace, ledger: newLedger(), manifests: map[string]object{}, awake: map[string]int{}}
	// Kubernetes deletes and Velero restores in the order of names.
	t.source = pick(dice(r.seed, -1), "base", "source")
	t.relabelled = map[string]bool{}
	t.excuses = newExcuses()
	t.formerSecrets = map[string]object{}
	t.logs = map[string][]byte{}
	t.copies.touched = map[string]moment{}
	t.copies.deletedPVCs = map[string]bool{}
	return t
}

// reportPanic turns an error of the harness into a failure of this trial. Defer it.
func (t *trial) reportPanic() {
	if problem := recover(); problem != nil {
		t.fail(harness, "%v\n%s", problem, debug.Stack())
	}
}

func runTrial(p plan, own *lane) (r *report) {
	r = newReport(p.seed)
	t := newTrial(r, r.name)
	t.lane = own
	defer t.end()
	defer t.checkBystander()
	defer t.checkSuccessor()
	defer t.reportPanic()

	t.createCluster(p.shape)
	go t.observe()
	for index, s := range p.steps {
		if t.isOver() {
			return r
		}
		t.act(s, dice(p.seed, index+1))
		t.checkLogs()
	}
	// A fault that lasts is for the administrator.
	if p.deletesNamespace && len(t.faults.list()) == 0 && !t.isOver() {
		t.deleteNamespace()
		return r
	}
	t.judge()
	if t.duplicate != nil && !t.isOver() {
		t.judgeDuplicate()
	}
	return r
}

// observe logs the changes of the status, and runs the checks that hold at every moment.
func (t *trial) observe() {
	logged := ""
	greenSince := clock()
	calmSince := clock()
	backedUpSince := clock()
	for ; !t.hasEnded.Load(); time.Sleep(time.Second / 2) {
		t.checkOneCluster()
		t.checkVolumes()
		t.checkNoneOutvoted()
		if state := t.describe(); state != logged {
			t.trace("%s: %s", t.namespace, state)
			logged = state
		}
		if !t.isGreen() {
			greenSince = clock()
		}
		if !t.isGreen() || t.isActing.Load() || len(t.faults.list()) > 0 {
			calmSince = clock()
		}
		writtenAt := t.ledger.clone().lastAt
		if clock()-max(greenSince, writtenAt) > staleTime {
			t.fail(greenWrites, "green for %s, and no write has succeeded", staleTime)
		}
		if clock()-max(calmSince, writtenAt) > pauseTime {
			t.fail(greenWrites, "green without a fault for %s, and no write has succeeded", pauseTime)
		}
		if !t.isBackupWorking() {
			backedUpSince = clock()
		}
		if clock()-backedUpSince > backupLag {
			t.ledger.markBackedUp(clock() - backupLag)
		}
	}
}

// isBackupWorking asks for more than BackupReady, which stays True while a backup is up to 15 minutes behind.
func (t *trial) isBackupWorking() bool {
	main := etcds.named(t.namespace, "main")
	return main.is("BackupReady") && main.is("AllMembersReady") && len(t.faults.list()) == 0 &&
		main.text("spec.backup.deltaSnapshotPeriod") == uploadPeriod
}

// end saves the evidence, and frees the lane's share of the bed.
func (t *trial) end() {
	defer t.reportPanic()
	t.hasEnded.Store(true)
	if t.duplicate != nil {
		t.duplicate.end()
	}
	if t.outcomes()[0] != "passed" {
		t.saveEvidence()
	}
	t.endFaults()
	for _, etcd := range etcds.all(t.namespace) {
		path := etcds.path(t.namespace, etcd.name())
		send("PATCH", path, parse(`metadata: {annotations: {etcd-warden.dev/allow-quorum-loss: "true"}}`))
		send("DELETE", path, nil)
		send("PATCH", path, parse(`metadata: {finalizers: null}`))
	}
	send("DELETE", namespaces.path("", t.namespace), nil)
}

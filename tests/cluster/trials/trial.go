package main

import (
	"fmt"
	"math/rand/v2"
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
	faults    sync.WaitGroup // freezes that haven't ended yet
	hasEnded  atomic.Bool
	logs      map[string][]byte // container logs, by file name

	manifests  map[string]object // each Etcd as it was last seen, to create it again
	awake      map[string]int    // each Etcd's replicas before a hibernation
	undos      []undo
	relabelled map[string]bool // the UIDs of pods whose labels an action may have changed
	backedUp   int             // the backup has the writes up to this number
	duplicate  *trial          // the copy in another namespace

	replacements  int         // how often a new cluster was requested
	hasLostRecord bool        // an action has deleted an Etcd or changed a ConfigMap, which record the cluster
	hasLostVolume atomic.Bool // the actions alone have destroyed a volume
	isDestroyed   atomic.Bool // and with it the last copy of the data
}

func newTrial(r *report, namespace string) *trial {
	t := &trial{report: r, namespace: namespace, ledger: newLedger(), manifests: map[string]object{}, awake: map[string]int{}}
	// Kubernetes deletes and Velero restores in the order of names.
	t.source = pick(dice(r.seed, -1), "base", "source")
	t.relabelled = map[string]bool{}
	t.logs = map[string][]byte{}
	t.copies.touched = map[string]moment{}
	t.copies.deletedPVCs = map[string]bool{}
	return t
}

// dice returns the random numbers of one step, so that a step that differs in a replay doesn't change the later ones.
func dice(seed, step int) *rand.Rand {
	var key [32]byte
	copy(key[:], fmt.Sprint(seed, step))
	return rand.New(rand.NewChaCha8(key))
}

func pick[T any](random *rand.Rand, choices ...T) T {
	return choices[int(random.Float64()*float64(len(choices)))]
}

func runTrial(seed int) (r *report) {
	r = newReport(seed)
	t := newTrial(r, r.name)
	defer func() {
		if problem := recover(); problem != nil {
			t.fail(harness, "%v", problem)
			t.note("%s", debug.Stack())
		}
		t.checkBystander()
		t.end()
	}()

	random := dice(seed, 0)
	t.createCluster(pickShape(random))
	go t.observe()
	for step := range 4 + random.IntN(4) {
		if t.isOver() {
			return r
		}
		t.act(step, dice(seed, step+1))
		t.checkLogs()
	}
	if random.IntN(8) == 0 && !t.isOver() {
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
	for ; !t.hasEnded.Load(); time.Sleep(time.Second / 2) {
		t.checkVolumes()
		if state := t.describe(); state != logged {
			t.trace("%s: %s", t.namespace, state)
			logged = state
		}
		if !t.isGreen() {
			greenSince = clock()
		}
		if clock()-max(greenSince, t.ledger.clone().lastAt) > staleTime {
			t.fail(greenWrites, "green for %s, and no write has succeeded", staleTime)
		}
	}
}

// end saves the evidence, and frees the lane's share of the bed.
func (t *trial) end() {
	t.hasEnded.Store(true)
	t.faults.Wait()
	if t.duplicate != nil {
		t.duplicate.end()
	}
	if t.outcomes()[0] != "passed" {
		t.saveEvidence()
	}
	for _, etcd := range etcds.all(t.namespace) {
		path := etcds.path(t.namespace, etcd.name())
		send("PATCH", path, parse(`metadata: {annotations: {etcd-warden.dev/allow-quorum-loss: "true"}}`))
		send("DELETE", path, nil)
		send("PATCH", path, parse(`metadata: {finalizers: null}`))
	}
	send("DELETE", namespaces.path("", t.namespace), nil)
}

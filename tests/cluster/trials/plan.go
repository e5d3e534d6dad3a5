package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

type group int

const (
	mishaps  group = iota // what happens to objects and processes
	outages               // what happens to nodes, links, disks and memory
	requests              // what an administrator asks for
	owners                // what the owner of a source does after the join
)

type action struct {
	name   string
	group  group
	weight int
	// run returns an error if it has changed nothing.
	run func(*trial, *rand.Rand) error
}

// A seed's shape decides whether it loses a node, so this action has no weight.
var nodeLoss = action{"lose-node", outages, 0, (*trial).loseNode}

// A seed's number decides whether its move meets one of these.
var (
	upgrade    = action{"upgrade-during-migration", requests, 0, (*trial).upgradeDuringMigration}
	recreation = action{"apply-first-manifest", requests, 0, (*trial).applyFirstManifest}
)

// It also decides whether a cluster with a backup begins with one of these.
var (
	secondRestore      = action{"restore-twice", requests, 0, (*trial).restoreTwice}
	revertedAnnotation = action{"revert-annotation", requests, 0, (*trial).revertAnnotation}
)

var actions = []action{
	{"tamper", mishaps, 16, (*trial).tamper},
	{"freeze", mishaps, 3, (*trial).freeze},
	{"kill", mishaps, 2, (*trial).kill},
	{"stop-controller", mishaps, 1, (*trial).takeControllerAway},
	{"delete-pvc", mishaps, 1, (*trial).deletePVCs},
	{"lose-volume", mishaps, 1, (*trial).loseVolumes},

	nodeLoss,
	{"cut-one-way", outages, 3, (*trial).cutOneWay},
	{"cut-followers", outages, 4, (*trial).cutFollowers},
	{"cut-member", outages, 2, (*trial).cutMember},
	{"cut-api", outages, 2, (*trial).cutFromAPIServer},
	{"full-disk", outages, 2, (*trial).fillDisks},
	{"read-only-disk", outages, 3, (*trial).makeDiskReadOnly},
	{"low-memory", outages, 3, (*trial).exhaustMemory},
	{"roll-back", outages, 4, (*trial).rollVolumeBack},

	{"scale", requests, 8, (*trial).scale},
	{"edit-spec", requests, 4, (*trial).editSpec},
	{"restart", requests, 2, commandAction("restart NAME")},
	{"replace-member", requests, 3, commandAction("replace-member NAME MEMBER", "replace-member NAME MEMBER --delete-volume")},
	{"restore", requests, 4, commandAction("restore NAME")},
	{"recover", requests, 1, commandAction("recover NAME")},
	{"revert", requests, 2, commandAction("revert NAME")},
	{"command", requests, 3, commandAction("lead NAME MEMBER", "compact NAME", "defragment NAME", "rescue-volumes NAME",
		"discard NAME", "rotate-ca NAME --overlap 5s", "cancel NAME", "backup now NAME")},
	{"drain", requests, 3, (*trial).drain},
	{"end-migration", requests, 2, (*trial).endMigration},
	upgrade,
	recreation,
	secondRestore,
	revertedAnnotation,
	{"restore-namespace", requests, 3, (*trial).restoreNamespace},
	{"copy-namespace", requests, 1, (*trial).copyNamespace},

	{"resize-source", owners, 3, (*trial).resizeSource},
	{"replace-source-member", owners, 2, (*trial).replaceSourceMember},
	{"stop-source-member", owners, 3, (*trial).stopSourceMember},
	{"source-alarm", owners, 2, (*trial).raiseSourceAlarm},
	{"reuse-source-address", owners, 2, (*trial).reuseSourceAddress},
}

// A plan is what a seed decides before its trial starts.
type plan struct {
	seed             int
	shape            shape
	steps            []step
	deletesNamespace bool
}

type step struct {
	candidates    []action // tried in turn, until one is accepted
	pause         time.Duration
	waitsForGreen bool
}

// newPlan draws from the named actions, or from all if none is named.
func newPlan(seed int, names []string) plan {
	random := dice(seed, 0)
	p := plan{seed: seed, shape: pickShape(random), deletesNamespace: random.IntN(8) == 0}
	// Trials take turns on the second node, so more of them would prolong a run.
	losesNode := random.IntN(12) == 0 && len(names) == 0 || slices.Contains(names, nodeLoss.name)
	if losesNode {
		p.shape = shape{members: 3, onSecondNode: pick(random, 1, 2), isSecure: p.shape.isSecure, isBackedUp: p.shape.isBackedUp}
	}
	outageAt := pick(random, 0, 0, 0, 0, 2, -1)
	for index := range 3 + random.IntN(4) {
		// Faults and requests mostly alternate, since many faults only do harm once the controller acts.
		from := pick(random, mishaps, mishaps, mishaps, outages, requests)
		if index%2 == 1 {
			from = pick(random, requests, requests, requests, requests, mishaps, outages)
		}
		if index == outageAt || losesNode && index == 2 {
			from = outages
		}
		p.steps = append(p.steps, step{
			candidates:    drawCandidates(random, from, names),
			pause:         pick[time.Duration](random, 1, 6, 6, 9) * time.Second,
			waitsForGreen: random.IntN(4) == 0,
		})
	}
	if losesNode {
		p.steps[0].candidates = []action{nodeLoss}
	}
	// The owner acts first, while the source is as the join has recorded it.
	for index := 0; p.shape.sourceMembers > 0 && index < 2; index++ {
		p.steps[index].candidates = slices.Concat(drawCandidates(random, owners, names), p.steps[index].candidates)
	}
	if p.shape.sourceMembers > 0 {
		p.varyMove(names)
	} else if p.shape.isBackedUp && !losesNode {
		p.addRestores(names)
	}
	return p
}

// addRestores begins a third of the plans with a second restore, and a third with a reverted annotation.
func (p *plan) addRestores(names []string) {
	for remainder, a := range []action{secondRestore, revertedAnnotation} {
		if p.seed%3 == remainder && len(names) == 0 || slices.Contains(names, a.name) {
			p.steps = slices.Insert(p.steps, 0, step{candidates: []action{a}, pause: time.Second})
		}
	}
}

// varyMove gives a quarter of the moves without TLS a source that is no Etcd, a fifth an upgrade, and a fifth the first manifest.
func (p *plan) varyMove(names []string) {
	p.shape.hasPlainSource = p.seed%4 == 1 && !p.shape.isSecure
	insert := func(a action, remainder int) bool {
		isDrawn := p.seed%5 == remainder && len(names) == 0 || slices.Contains(names, a.name)
		if isDrawn {
			p.steps = slices.Insert(p.steps, 1, step{candidates: []action{a}, pause: 6 * time.Second})
		}
		return isDrawn
	}
	insert(recreation, 3)
	p.shape.hasEarlierSource = insert(upgrade, 2)
}

// drawCandidates puts the allowed actions of a group in a random order. If it has none, it takes those of all groups.
func drawCandidates(random *rand.Rand, from group, names []string) (candidates []action) {
	var pool []action
	for _, a := range actions {
		if len(names) == 0 || slices.Contains(names, a.name) {
			pool = append(pool, slices.Repeat([]action{a}, a.weight)...)
		}
	}
	if slices.ContainsFunc(pool, func(a action) bool { return a.group == from }) {
		pool = slices.DeleteFunc(pool, func(a action) bool { return a.group != from })
	}
	random.Shuffle(len(pool), func(a, b int) { pool[a], pool[b] = pool[b], pool[a] })
	return pool[:min(len(pool), 8)]
}

func (p plan) String() string {
	var names []string
	for _, s := range p.steps {
		if len(s.candidates) > 0 {
			names = append(names, s.candidates[0].name)
		}
	}
	return fmt.Sprintf("seed %d: %+v: %s", p.seed, p.shape, strings.Join(names, ", "))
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

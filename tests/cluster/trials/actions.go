package main

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"time"
)

// An action returns an error if it has changed nothing.
type action func(*trial, *rand.Rand) error

var errNoTarget = errors.New("nothing to act on")

func weighted(weight int, actions ...action) []action { return slices.Repeat(actions, weight) }

var (
	faults = slices.Concat(
		weighted(18, (*trial).tamper),
		weighted(3, (*trial).freeze),
		weighted(1, (*trial).kill, (*trial).takeControllerAway),
	)
	requests = slices.Concat(
		weighted(9, (*trial).scale),
		weighted(6, (*trial).runRandomCommand),
		weighted(4, (*trial).editSpec),
		weighted(3, (*trial).restoreNamespace),
		weighted(2, (*trial).drain, (*trial).endMigration),
		weighted(1, (*trial).copyNamespace),
	)
)

// act tries random actions until one is accepted, and then pauses.
// Faults and requests mostly alternate, since many faults only do harm once the controller acts.
func (t *trial) act(step int, random *rand.Rand) {
	actions := pick(random, faults, faults, faults, requests)
	if step%2 == 1 {
		actions = pick(random, requests, requests, requests, faults)
	}
	pause := pick(random, 1, 6, 6, 9) * int(time.Second)
	waitsForGreen := random.IntN(4) == 0
	t.applyManifests()
	for range 6 {
		attempt := dice(random.IntN(1<<30), 0)
		err := pick(attempt, actions...)(t, attempt)
		if err == nil {
			break
		}
		if err != errNoTarget {
			t.note("  rejected: %.300s", err)
		}
	}
	time.Sleep(time.Duration(pause))
	if waitsForGreen {
		within(20*time.Second, t.isGreen)
	}
}

// members returns the pods that run etcd.
func (t *trial) members() []object {
	return slices.DeleteFunc(pods.all(t.namespace), func(pod object) bool { return pod.text("spec.subdomain") == "" })
}

// oneOrAll returns one of the objects, or sometimes all, as kubectl's --all does.
func oneOrAll(random *rand.Rand, objects []object) []object {
	if random.IntN(4) == 0 || len(objects) == 0 {
		return objects
	}
	return []object{pick(random, objects...)}
}

func (t *trial) pickEtcd(random *rand.Rand) object {
	all := etcds.all(t.namespace)
	if len(all) == 0 {
		return nil
	}
	return pick(random, all...)
}

func (t *trial) kill(random *rand.Rand) error {
	part := pick(random, "all", "etcd")
	err := errNoTarget
	for _, pod := range oneOrAll(random, t.members()) {
		if processes := processesOf(pod, part); len(processes) > 0 {
			t.note("kill %s of %s", part, pod.name())
			signal(processes, syscall.SIGKILL)
			err = nil
		}
	}
	return err
}

func (t *trial) freeze(random *rand.Rand) error {
	part := pick(random, "all", "etcd", "agent")
	duration := pick(random, 10*time.Second, 25*time.Second, 40*time.Second)
	err := errNoTarget
	for _, pod := range oneOrAll(random, t.members()) {
		if processes := processesOf(pod, part); len(processes) > 0 {
			t.note("freeze %s of %s for %s", part, pod.name(), duration)
			signal(processes, syscall.SIGSTOP)
			t.faults.Go(func() {
				time.Sleep(duration)
				signal(processes, syscall.SIGCONT)
			})
			err = nil
		}
	}
	return err
}

func (t *trial) takeControllerAway(*rand.Rand) error {
	if longWaits.Load() > 0 {
		return errors.New("another trial waits for a deadline of the controller")
	}
	stopController(15 * time.Second)
	t.note("take the controller away for 15s")
	return nil
}

// drain evicts the members as a drain of their node does. It cordons nothing, and leaves the other lanes' pods alone.
func (t *trial) drain(random *rand.Rand) error {
	left := t.members()
	if len(left) == 0 {
		return errNoTarget
	}
	random.Shuffle(len(left), func(a, b int) { left[a], left[b] = left[b], left[a] })
	t.note("drain")
	// A PodDisruptionBudget can only cover what the controller has had time to see.
	within(time.Minute, t.copies.areChangesSeen)
	within(12*time.Second, func() bool {
		left = slices.DeleteFunc(left, func(pod object) bool {
			eviction := parse(`{apiVersion: policy/v1, kind: Eviction, metadata: {name: %s}}`, pod.name())
			err := send("POST", pods.path(t.namespace, pod.name(), "eviction"), eviction)
			if err == nil {
				t.note("  evicted %s", pod.name())
			}
			return err == nil
		})
		return len(left) == 0
	})
	return nil
}

func (t *trial) runRandomCommand(random *rand.Rand) error {
	line := pick(random, "restart NAME", "restart NAME", "lead NAME MEMBER", "compact NAME", "defragment NAME",
		"replace-member NAME MEMBER", "replace-member NAME MEMBER --delete-volume", "rescue-volumes NAME",
		"restore NAME", "restore NAME", "recover NAME", "revert NAME", "discard NAME",
		"rotate-ca NAME --overlap 5s", "cancel NAME", "backup now NAME")
	member := "main-0"
	if members := t.members(); len(members) > 0 {
		member = pick(random, members...).name()
	}
	line = strings.NewReplacer("NAME", etcdOf(member), "MEMBER", member).Replace(line)
	if !strings.HasPrefix(line, "backup") {
		line += " --no-wait"
	} else if !t.isGreen() {
		// It would wait for a member.
		return errNoTarget
	}
	return t.runCommand(strings.Fields("etcd-warden " + line))
}

// runCommand runs a command in the namespace, confirms its question, and records the loss of which the manual warns.
func (t *trial) runCommand(words []string) error {
	t.note("%s", strings.Join(words, " "))
	verb := words[1]
	words = slices.Clone(words)
	addFlag := func(flag string) {
		if !slices.Contains(words, flag) {
			words = append(words, flag)
		}
	}
	if !slices.Contains(words, "-n") {
		words = append(words, "-n", t.namespace)
	}
	switch verb {
	case "restore", "recover", "revert", "discard", "replace-member":
		addFlag("--yes")
	case "delete":
		addFlag("--wait=false")
	}
	surviving := 0
	if verb == "recover" {
		surviving = t.newestOnVolumes()
	}
	if err := execute(words...); err != nil {
		return err
	}
	switch verb {
	case "restore", "revert":
		t.replacements++
		t.ledger.warnAfter(max(t.backedUp, 1))
	case "recover":
		t.replacements++
		if t.hasLostVolume.Load() {
			t.ledger.warnAfter(max(t.backedUp, surviving))
		}
	}
	return nil
}

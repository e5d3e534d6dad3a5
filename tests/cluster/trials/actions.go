package main

import (
	"errors"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"
)

var errNoTarget = errors.New("nothing to act on")

// act tries a step's actions until one is accepted, and then pauses.
func (t *trial) act(s step, random *rand.Rand) {
	t.applyManifests()
	t.isActing.Store(true)
	for _, candidate := range s.candidates {
		err := candidate.run(t, dice(random.IntN(1<<30), 0))
		if err == nil {
			t.actions = append(t.actions, candidate.name)
			break
		}
		if err != errNoTarget {
			t.note("  rejected: %.300s", err)
		}
	}
	time.Sleep(s.pause)
	t.isActing.Store(false)
	if s.waitsForGreen {
		within(20*time.Second, t.isGreen)
	}
}

// members returns the pods of the Etcds' members.
func (t *trial) members() []object {
	return slices.DeleteFunc(pods.all(t.namespace), func(pod object) bool { return pod.text("spec.subdomain") == "" || isOfPlainSource(pod) })
}

func (t *trial) runningMembers() []object {
	return slices.DeleteFunc(t.members(), func(pod object) bool { return pod.isTerminating() || len(processesOf(pod, "all")) == 0 })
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
			signal(processes, syscall.SIGSTOP)
			t.beginFault(&fault{name: "freeze of " + part, members: []string{pod.name()}, duration: duration,
				undo: func() { signal(processes, syscall.SIGCONT) }})
			err = nil
		}
	}
	return err
}

func (t *trial) takeControllerAway(*rand.Rand) error {
	if controllerHolds.Load() > 0 {
		return errors.New("another trial needs the controller")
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
			err := t.evict(pod, "")
			if err == nil {
				t.note("  evicted %s", pod.name())
			}
			return err == nil
		})
		return len(left) == 0
	})
	return nil
}

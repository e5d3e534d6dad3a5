package main

import (
	"fmt"
	"slices"
	"time"
)

const (
	// A trial without progress for this long probably waits for a deadline.
	idleTime = 45 * time.Second
	// The time for a remedy to end a stall.
	remedyTime = 90 * time.Second
	// The kubelet waits up to five minutes before it starts a crashed container again.
	backOffTime = 6 * time.Minute
	// By the manual, the status relies on a report for six and a half minutes.
	reportTime = 7 * time.Minute
)

// readyPods names the members' pods that are ready, each with its revision.
func (t *trial) readyPods() string {
	var ready []string
	for _, pod := range t.members() {
		if pod.is("Ready") {
			ready = append(ready, fmt.Sprint(pod.name(), pod.get("metadata.labels.controller-revision-hash")))
		}
	}
	return fmt.Sprint(ready)
}

// settle reports whether the Etcds become green, while an administrator does what their messages say.
func (t *trial) settle() bool {
	admin := newAdministrator(t)
	progressAt := clock()
	greenSince := clock()
	seen := map[string]bool{}
	holdsController := false
	for second := 1; !t.isOver(); second++ {
		time.Sleep(time.Second)
		t.applyManifests()
		if second%20 == 0 {
			t.checkLogs()
		}
		if !t.isGreen() || len(etcds.all(t.namespace)) < len(t.manifests) {
			greenSince = clock()
		} else if t.ledger.clone().lastAt > greenSince+2*reactionTime && t.faults.areNoticeable() {
			return true
		}
		// By the manual, a deadline begins again with each step forward. A state that returns is no such step.
		if ready := t.readyPods(); !seen[ready] || admin.intervene() {
			seen[ready] = true
			progressAt = clock()
		}
		idle := clock() - progressAt
		if idle > idleTime {
			t.lane.yield()
		}
		if idle > idleTime && !holdsController {
			holdsController = true
			controllerHolds.Add(1)
			defer controllerHolds.Add(-1)
		}
		deadline := max(progressAt, time.Duration(controllerStart.Load())) + *patience
		hindered := admin.stableObstacle()
		switch {
		// Without any copy or backup, nothing can come of waiting until Stalled is True.
		case hindered != nil && idle > 2*stableTime && !t.shouldHaveData():
			t.stall("the actions have destroyed the data", obstacleOf(hindered))
			return false
		case admin.hasSeenStall && hindered.is("Stalled") && idle > remedyTime && (idle > backOffTime || !t.waitsForKubelet()) &&
			(idle > reportTime || !t.hasSilentAgent()):
			t.judgeStall(obstacleOf(hindered), admin.shown)
			return false
		case clock() > deadline+staleTime, clock() > deadline && !t.isGreen() && admin.obstacle == "":
			t.checkRemainingData()
			t.fail(greenOrStalled, "neither after %s: %s", *patience, t.describe())
		}
	}
	return false
}

func (t *trial) shouldHaveData() bool { return !t.isDestroyed.Load() || t.ledger.clone().backedUp > 0 }

// hasSilentAgent reports whether a member is cut off from the API server, so that the status may still show its last report.
func (t *trial) hasSilentAgent() bool {
	return slices.ContainsFunc(t.members(), func(pod object) bool { return t.faults.haveCause(pod.name(), apiServerCause) })
}

// waitsForKubelet reports whether a member without a fault has yet to be started again.
func (t *trial) waitsForKubelet() bool {
	isBackingOff := func(container object) bool { return container.text("state.waiting.reason") == "CrashLoopBackOff" }
	return slices.ContainsFunc(t.members(), func(pod object) bool {
		return !t.faults.affect(pod.name()) && slices.ContainsFunc(pod.list("status.containerStatuses"), isBackingOff)
	})
}

// judgeStall fails a trial whose data exists, and whose administrator has nothing left to try.
func (t *trial) judgeStall(message, shown string) {
	t.trace("status shows:\n%s", shown)
	t.checkRemainingData()
	if len(parseAdvice(message)) > 0 {
		t.fail(adviceWorks, "the commands haven't helped: %s", message)
	} else {
		t.fail(stallEnds, "the data exists, and no message has led to a remedy: %s", message)
	}
}

package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// An obstacle that has lasted this long is no longer a pod that is just starting.
const stableTime = 20 * time.Second

// An administrator does what the messages say, and nothing else.
type administrator struct {
	*trial
	attempts attempts
	obstacle string
	since    time.Duration // when the obstacle appeared
	lookedAt time.Duration
	shown    string // what `etcd-warden status` printed last
	// Stalled was True at the last look, so every remedy has had its turn.
	hasSeenStall bool
}

func newAdministrator(t *trial) *administrator {
	return &administrator{trial: t, attempts: attempts{}, since: clock(), lookedAt: clock() - stableTime/2}
}

func obstacleOf(etcd object) string {
	stalled := etcd.condition("Stalled")
	if stalled["status"] == "False" {
		return ""
	}
	return stalled.text("message")
}

// isLeftBehind reports whether an Etcd only misses the members that a running migration has removed. The migration must still end in time.
func (a *administrator) isLeftBehind(etcd object) bool {
	scaling := etcds.named(a.namespace, "main").condition("ScaleOperationComplete")
	return etcd.name() == a.source && scaling["reason"] == "BootstrapMembersRemoval" && strings.HasSuffix(obstacleOf(etcd), "[Removed]")
}

// stableObstacle returns an Etcd whose obstacle hasn't changed for a while, or nil. It prefers one that names a command.
func (a *administrator) stableObstacle() (hindered object) {
	for _, etcd := range etcds.all(a.namespace) {
		if obstacleOf(etcd) != "" && !a.isLeftBehind(etcd) && len(parseAdvice(obstacleOf(hindered))) == 0 {
			hindered = etcd
		}
	}
	obstacle := digits.ReplaceAllString(obstacleOf(hindered), "")
	// The message may quote an error that keeps changing.
	if hindered.is("Stalled") && a.obstacle != "" {
		a.obstacle = obstacle
	}
	if obstacle != a.obstacle {
		a.obstacle = obstacle
		a.since = clock()
	}
	if clock()-a.since < stableTime {
		return nil
	}
	return hindered
}

// intervene reads the messages from time to time, and reports whether it has applied a remedy. The least harmful come first.
func (a *administrator) intervene() bool {
	hindered := a.stableObstacle()
	if clock()-a.lookedAt < stableTime/2 || a.isGreen() {
		return false
	}
	a.lookedAt = clock()
	if hindered == nil && len(a.faults.list()) == 0 {
		return false
	}
	a.readStatus()
	a.hasSeenStall = hindered.is("Stalled")
	hasActed := a.repairNamedFault() || a.correctMistakes(hindered) || a.retainVolumes(hindered) || a.followCommands(hindered)
	if hasActed {
		a.since = clock()
		a.lookedAt = clock() + stableTime/2
	}
	return hasActed
}

func (a *administrator) readStatus() {
	a.shown = ""
	for _, etcd := range etcds.all(a.namespace) {
		output, _ := outputOf("etcd-warden", "status", etcd.name(), "-n", a.namespace)
		a.shown += output + "\n"
	}
}

// messages returns the complaints of the conditions, and the diagnosis of `status`.
func (a *administrator) messages() string {
	text := diagnosisIn(a.shown)
	for _, etcd := range etcds.all(a.namespace) {
		for _, condition := range complaintsOf(etcd) {
			text += "\n" + condition.text("message")
		}
	}
	return text
}

func (a *administrator) repairNamedFault() (hasActed bool) {
	messages := a.messages()
	if a.isNodeOff.Load() {
		// The lost node explains this reason, so it points to no broken link.
		messages = strings.ReplaceAll(messages, "[Unreachable]", "")
	}
	for _, f := range a.faults.list() {
		if f.isRepaired || f.cause == nil || !f.cause.MatchString(messages) {
			continue
		}
		// Where another command is needed first, a repair that is retried for ever would hide that none is named.
		key := fmt.Sprint(f.name, f.members, a.readyPods())
		if a.attempts[key].runs > 1 {
			continue
		}
		a.note("repair, since a message says %q: %s", f.cause.FindString(messages), f.name)
		if f.repair == nil {
			a.endFault(f)
		} else {
			f.isRepaired = f.repair()
			a.attempts.record(key, !f.isRepaired)
		}
		hasActed = true
	}
	return hasActed
}

// correctMistakes takes the edits of the spec back, or puts back a Secret that a message names.
func (a *administrator) correctMistakes(hindered object) bool {
	if hindered == nil {
		return false
	}
	if len(a.undos) > 0 {
		a.note("%s is hindered: %s", hindered.name(), obstacleOf(hindered))
		a.correctSpec()
		return true
	}
	for name, secret := range a.formerSecrets {
		if len(parseAdvice(obstacleOf(hindered))) == 0 && strings.Contains(a.messages(), name) {
			a.note("secrets/%s: put back, since a message names it", name)
			if send("PUT", secrets.path(a.namespace, name), secret) != nil {
				send("POST", secrets.path(a.namespace), secret)
			}
			delete(a.formerSecrets, name)
			return true
		}
	}
	return false
}

// followCommands runs what Stalled names. The next step of `status` is for members that won't return, so it needs more certainty.
func (a *administrator) followCommands(hindered object) bool {
	messages := []string{obstacleOf(hindered)}
	if hindered.is("Stalled") || a.faults.includePermanent() && a.faults.areNoticeable() {
		messages = append(messages, a.messages())
	}
	// Before Stalled is True, a command may fail because the obstacle has just cleared, so one attempt is kept for later.
	limit := 2
	if hindered.is("Stalled") {
		limit = 3
	}
	for _, message := range messages {
		sequence := a.attempts.choose(parseAdvice(message), limit)
		if sequence == nil {
			continue
		}
		a.note("follow the advice: %s", oneLine(message))
		hasFailed := slices.ContainsFunc(sequence, func(words []string) bool {
			err := a.runAdvice(words)
			return err != nil && err != errPrepared
		})
		if !hasFailed && strings.Contains(message, "import the source again") {
			a.importSource()
		}
		a.attempts.record(fmt.Sprint(sequence), hasFailed)
		return true
	}
	return false
}

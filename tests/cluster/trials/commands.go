package main

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// commandAction returns an action that requests one of some operations.
func commandAction(lines ...string) func(*trial, *rand.Rand) error {
	return func(t *trial, random *rand.Rand) error {
		line := pick(random, lines...)
		member := t.pickMemberName(random)
		line = strings.NewReplacer("NAME", etcdOf(member), "MEMBER", member).Replace(line)
		if !strings.HasPrefix(line, "backup") {
			line += " --no-wait"
		} else if !t.isGreen() {
			// It would wait for a member.
			return errNoTarget
		}
		return t.runCommand(strings.Fields("etcd-warden " + line))
	}
}

// pickMemberName prefers a broken member, as an administrator would.
func (t *trial) pickMemberName(random *rand.Rand) string {
	names := shuffledNames(random, t.members())
	if len(names) == 0 {
		return "main-0"
	}
	if broken := slices.IndexFunc(names, t.faults.affect); broken >= 0 && random.IntN(2) == 0 {
		return names[broken]
	}
	return names[0]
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
	if at := slices.Index(words[:len(words)-1], "-n"); at < 0 {
		words = append(words, "-n", t.namespace)
	} else if words[at+1] != t.namespace {
		t.fail(bystanderUntouched, "the advice is to change the namespace %s", words[at+1])
		return errNoTarget
	}
	switch verb {
	case "restore", "recover", "revert", "discard", "replace-member":
		addFlag("--yes")
	case "delete":
		addFlag("--wait=false")
		if strings.HasPrefix(words[2], "etcd") {
			t.hasLostRecord.Store(true)
		}
	case "taint":
		if !t.isNodeOff.Load() || !strings.Contains(strings.Join(words, " "), secondNode) {
			return errors.New("that machine isn't off")
		}
		addFlag("--overwrite")
	}
	t.expectLoss(verb)
	err := execute(words...)
	if err == nil && verb == "delete" {
		t.awaitDeletedPVCs(words)
	}
	return err
}

// awaitDeletedPVCs waits as kubectl does by default, but not for ever. Meanwhile the status warns of the deleted PVCs, which the administrator has given up.
func (t *trial) awaitDeletedPVCs(words []string) {
	isPending := func(pvc object) bool {
		return pvc.isTerminating() && (slices.Contains(words, pvc.name()) || slices.Contains(words, "pvc/"+pvc.name()))
	}
	within(time.Minute, func() bool { return !slices.ContainsFunc(pvcs.all(t.namespace), isPending) })
}

// runAdvice runs a command. If that is refused, it runs the commands that the refusal names.
func (t *trial) runAdvice(words []string) error {
	err := t.runAndNote(words)
	if err == nil {
		return nil
	}
	for _, sequence := range parseAdvice(err.Error()) {
		// The plan of an operation mentions what to do with the former data, which repairs nothing.
		if sequence[0][1] == "revert" || sequence[0][1] == "discard" || slices.Equal(sequence[0], words) {
			continue
		}
		for _, named := range sequence {
			if t.runAndNote(named) != nil {
				return err
			}
		}
		return errPrepared
	}
	return err
}

var errPrepared = errors.New("another command had to run first")

// runAndNote doesn't take a command that still waits for a failure: its operation continues, and the status may name another step.
func (t *trial) runAndNote(words []string) error {
	err := t.runCommand(words)
	if err != nil {
		t.note("  %s", err)
	}
	if errors.Is(err, errStillWaiting) {
		return nil
	}
	return err
}

package main

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

const restoreAnnotation = "etcd-warden.dev/restore"

// replacements returns the ids of the queued and running operations that replace the cluster.
func (t *trial) replacements() (ids []string) {
	for _, operation := range etcds.named(t.namespace, "main").list("status.operations") {
		replaces := slices.Contains([]string{"restore", "recover", "revert"}, strings.ToLower(operation.text("type")))
		if replaces && slices.Contains([]string{"Pending", "InProgress"}, operation.text("state")) {
			ids = append(ids, operation.text("id"))
		}
	}
	return ids
}

func (t *trial) canRestore() bool {
	return t.isGreen() && t.isBackupWorking() && !isJoiner(etcds.named(t.namespace, "main"))
}

// restoreTwice asks for an earlier moment while a restore of the newest state runs, as a second person would.
func (t *trial) restoreTwice(random *rand.Rand) error {
	if !t.canRestore() {
		return errNoTarget
	}
	restore := strings.Fields("etcd-warden restore main --no-wait")
	if err := t.runCommand(restore); err != nil {
		return err
	}
	// Sometimes the controller has yet to see the first request.
	if random.IntN(3) > 0 {
		within(time.Minute, func() bool { return len(t.replacements()) > 0 })
	}

	// It isn't announced to the ledger, so it excuses no loss.
	earlier := time.Now().Add(-backupLag).UTC().Format(time.RFC3339)
	second := append(restore, "-n", t.namespace, "--yes", "--at", earlier)
	output, _ := outputOf(append(second, pick(random, nil, []string{"--unchecked"})...)...)
	t.note("a second restore, at %s: %.300s", earlier, output)
	if within(2*reactionTime, func() bool { return len(t.replacements()) > 1 }) {
		t.fail(oneReplacement, "the operations %v are all queued or running", t.replacements())
	}
	return nil
}

// revertAnnotation loses the namespace, and applies the manifest again. It sets the advised annotation,
// which a GitOps tool then removes during the restore. The administrator has to set it again.
func (t *trial) revertAnnotation(random *rand.Rand) error {
	if !t.canRestore() {
		return errNoTarget
	}
	store := secrets.named(t.namespace, storeSecret).manifest()
	backedUp := t.ledger.clone().backedUp
	t.deleteNamespace()
	if t.isOver() {
		return nil
	}

	t.excuses.request(restoreAnnotation, backedUp)
	t.createNamespace()
	check(send("POST", secrets.path(t.namespace), store))
	t.applyManifests()
	t.await("the status advises the annotation", func() bool { return t.complains(restoreAnnotation) })

	t.annotate("latest")
	t.await("the restore begins", func() bool { return !t.complains(restoreAnnotation) })
	time.Sleep(pick(random, 0, time.Second, 3*time.Second))
	t.annotate(nil)
	isNoticed := func() bool { return t.complains("was removed", "manifest") }
	if !within(staleTime, func() bool { return isNoticed() || t.isGreen() }) {
		t.fail(revertNoticed, "the annotation was removed, and the status says: %s", t.describe())
		return nil
	}

	if isNoticed() {
		t.annotate("latest")
	}
	t.await("the restored cluster takes writes", func() bool { return !t.excuses.isRequested(restoreAnnotation) })
	t.copies.pause(false)
	return nil
}

func (t *trial) annotate(value any) {
	t.note("etcds/main: %s=%v", restoreAnnotation, value)
	check(send("PATCH", etcds.path(t.namespace, "main"), object{"metadata": object{"annotations": object{restoreAnnotation: value}}}))
}

// complains reports whether one complaint of the Etcd has all of these words.
func (t *trial) complains(words ...string) bool {
	return slices.ContainsFunc(complaintsOf(etcds.named(t.namespace, "main")), func(condition object) bool {
		return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(condition.text("message"), word) })
	})
}

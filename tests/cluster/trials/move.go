package main

import (
	"math/rand/v2"
	"syscall"
	"time"
)

const (
	earlierImage = "docker.io/local/etcd:3.5"
	usualImage   = "docker.io/local/etcd:3.6"
	laterImage   = "docker.io/local/etcd:3.7"
)

// upgradeDuringMigration asks for a minor that can't run next to the source's, and then restarts a source member.
func (t *trial) upgradeDuringMigration(random *rand.Rand) error {
	main := etcds.named(t.namespace, "main")
	if main == nil {
		return errNoTarget
	}
	edit := parse(`etcd: {image: %q}`, laterImage)
	if err := t.patchSpec("main", edit); err != nil {
		t.note("  rejected: %.300s", err)
	} else {
		t.undos = append(t.undos, undo{"main", invert(edit, main.part("spec"))})
		time.Sleep(20 * time.Second)
	}
	if members := t.sourceMembers(); len(members) > 0 {
		pod := pick(random, members...)
		t.note("kill etcd of %s", pod.name())
		signal(processesOf(pod, "etcd"), syscall.SIGKILL)
	}
	return nil
}

// importSource waits for the deletion of `main`, and gives its manifest the source's present members.
func (t *trial) importSource() {
	manifest := t.manifests["main"]
	if !within(3*time.Minute, func() bool { return etcds.named(t.namespace, "main") == nil }) {
		return
	}
	scheme := "http"
	if manifest.get("spec.security.tls") != nil {
		scheme = "https"
	}
	t.note("etcds/main: import the source again")
	manifest.set("spec.etcd.bootstrapWithExistingCluster", t.describeSource(scheme, len(t.sourceMembers())))
}

// applyFirstManifest does what `kubectl apply --force` does with the manifest that began the move. Mostly the move has ended.
func (t *trial) applyFirstManifest(random *rand.Rand) error {
	if random.IntN(4) > 0 && t.endMigration(random) == nil {
		within(3*time.Minute, func() bool { return etcds.named(t.namespace, "main").is("SourcesLeft") })
		t.applyManifests()
	}
	main := etcds.named(t.namespace, "main")
	if main == nil {
		return errNoTarget
	}
	if err := t.tamperWith(etcds, main, "delete", random); err != nil {
		return err
	}
	if within(3*time.Minute, func() bool { return etcds.named(t.namespace, "main") == nil }) {
		t.note("etcds/main: create from the first manifest")
		if err := send("POST", etcds.path(t.namespace), t.firstManifest); err != nil {
			t.note("  rejected: %.300s", err)
		}
		within(10*time.Second, func() bool { return etcds.named(t.namespace, "main") != nil })
	}
	return nil
}

package main

import (
	"maps"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
)

var (
	// edits has a merge patch of the spec for each value in spec-values.yaml.
	edits []object

	// These fields name addresses or images outside the bed, take the other lanes' CPU, or have their own action.
	skippedField = regexp.MustCompile(`^(backup\.(store|image)|etcd\.(bootstrapWith|additionalAdvertise)|autoscaling\.compute|priorityClassName|replicas)`)
	etcdImage    = regexp.MustCompile(`"etcd:v(3\.[567])\.\d+"`)
)

// An undo takes an edit back.
type undo struct {
	etcd  string
	patch object
}

func loadEdits() {
	values := etcdImage.ReplaceAll(must(os.ReadFile(*valuesFile)), []byte(`"docker.io/local/etcd:$1"`))
	for _, group := range parse("%s", values).list("groups") {
		for _, field := range slices.Sorted(maps.Keys(group.part("values"))) {
			for _, value := range group.part("values")[field].([]any) {
				edit := object{}
				isSkipped := skippedField.MatchString(field)
				for path, needed := range parse("%s", group.part("with")) {
					edit.set(path, needed)
					isSkipped = isSkipped || skippedField.MatchString(path)
				}
				if !isSkipped {
					edits = append(edits, edit.set(field, value))
				}
			}
		}
	}
}

func (t *trial) patchSpec(name string, patch object) error {
	t.note("etcds/%s: spec %s", name, patch)
	return send("PATCH", etcds.path(t.namespace, name), object{"spec": patch})
}

func (t *trial) editSpec(random *rand.Rand) error {
	edit := pick(random, edits...)
	etcd := t.pickEtcd(random)
	if etcd == nil {
		return errNoTarget
	}
	if err := t.patchSpec(etcd.name(), edit); err != nil {
		return err
	}
	t.undos = append(t.undos, undo{etcd.name(), invert(edit, etcd.part("spec"))})
	return nil
}

func invert(patch, before object) object {
	inverse := object{}
	for key, value := range patch {
		inverse[key] = before[key]
		if asObject(value) != nil && asObject(before[key]) != nil {
			inverse[key] = invert(asObject(value), asObject(before[key]))
		}
	}
	return inverse
}

// correctSpec takes all edits back, since some name a node or a Secret that doesn't exist.
func (t *trial) correctSpec() {
	t.note("correct the spec")
	for _, u := range slices.Backward(t.undos) {
		if err := t.patchSpec(u.etcd, u.patch); err != nil {
			t.note("  rejected: %.300s", err)
		}
	}
	t.undos = nil
}

func (t *trial) scale(random *rand.Rand) error {
	replicas := pick(random, 0, 0, 0, 1, 1, 2, 3, 3, 4)
	etcd := t.pickEtcd(random)
	if etcd == nil || etcd.number("spec.replicas") == replicas {
		return errNoTarget
	}
	return t.patchSpec(etcd.name(), object{"replicas": replicas})
}

func isJoiner(etcd object) bool { return etcd.get("spec.etcd.bootstrapWithExistingCluster") != nil }

func (t *trial) endMigration(*rand.Rand) error {
	if !isJoiner(etcds.named(t.namespace, "main")) {
		return errNoTarget
	}
	return t.patchSpec("main", parse(`etcd: {bootstrapWithExistingCluster: null}`))
}

// applyManifests remembers the Etcds, and creates the deleted ones again as the manual says.
func (t *trial) applyManifests() {
	for _, etcd := range etcds.all(t.namespace) {
		manifest := etcd.manifest().set("metadata", object{"name": etcd.name()})
		if quota := etcd.get("status.autoscaling.quota"); quota != nil {
			manifest.set("spec.etcd.quota", quota)
		}
		if replicas := etcd.number("spec.replicas"); replicas > 0 {
			t.awake[etcd.name()] = replicas
		}
		t.manifests[etcd.name()] = manifest.set("spec.replicas", t.awake[etcd.name()])
	}
	if etcds.named(t.namespace, "main").is("SourcesLeft") {
		delete(t.manifests, t.source)
		t.deletePlainSource()
		source := etcds.named(t.namespace, t.source)
		if source != nil && !source.isTerminating() && send("DELETE", etcds.path(t.namespace, t.source), nil) == nil {
			t.note("etcds/%s: delete, since its members have left", t.source)
		}
	}
	for name, manifest := range t.manifests {
		if etcds.named(t.namespace, name) != nil {
			continue
		}
		if err := send("POST", etcds.path(t.namespace), manifest); err != nil {
			t.trace("etcds/%s can't be created again: %s", name, err)
		} else {
			t.note("etcds/%s: create again", name)
		}
	}
}

// wake ends each hibernation with the former replicas, or else with the first number that is accepted.
func (t *trial) wake() {
	for _, etcd := range etcds.all(t.namespace) {
		if etcd.number("spec.replicas") > 0 {
			continue
		}
		for _, replicas := range []int{t.awake[etcd.name()], 1, 2, 3, 4} {
			if t.patchSpec(etcd.name(), object{"replicas": replicas}) == nil {
				break
			}
		}
	}
}

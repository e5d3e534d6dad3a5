package main

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

// Resources that hold data or decide about pods are picked more often than the others, which have the weight 1.
var resourceWeights = map[resource]int{pvcs: 7, etcds: 5, statefulSets: 5, pods: 4, configMaps: 3, secrets: 2}

// tamper deletes or changes any object of the namespace.
func (t *trial) tamper(random *rand.Rand) error {
	var choices []resource
	for _, r := range discovered {
		choices = append(choices, slices.Repeat([]resource{r}, max(1, resourceWeights[r]))...)
	}
	how := pick(random, "delete", "delete", "delete", "force-delete", "orphan-delete",
		"remove finalizers", "remove labels", "remove status", "remove status", "change", "change", "switch enums", "switch enums")
	var r resource
	var objects []object
	for tries := 0; len(objects) == 0 && tries < 100; tries++ {
		r = pick(random, choices...)
		// Without its endpoint and credentials, a backup would turn to a cloud.
		objects = slices.DeleteFunc(r.list(t.namespace), func(o object) bool { return o.name() == storeSecret || isOfPlainSource(o) })
	}
	// Kubernetes doesn't repair every change of these, and a stale address would lead to another lane's pod.
	if isEndpoints(r) {
		how = "delete"
	}
	result := errNoTarget
	for _, o := range oneOrAll(random, objects) {
		if err := t.tamperWith(r, o, how, random); result != nil {
			result = err
		}
	}
	return result
}

func isEndpoints(r resource) bool { return r.plural == "endpoints" || r.plural == "endpointslices" }

func (t *trial) tamperWith(r resource, o object, how string, random *rand.Rand) error {
	path := r.path(t.namespace, o.name())
	method := "PATCH"
	var body any
	switch how {
	case "delete":
		method = "DELETE"
	case "force-delete":
		method = "DELETE"
		path += "?gracePeriodSeconds=0"
	case "orphan-delete":
		method = "DELETE"
		path += "?propagationPolicy=Orphan"
	case "switch enums":
		changes := acceptedEnumChanges(path, o, random)
		if len(changes) == 0 {
			return errNoTarget
		}
		body = changes
		how += fmt.Sprint(" ", changes)
	case "change":
		changes := possibleChanges(r, o, random)
		if len(changes) == 0 {
			return errNoTarget
		}
		change := pick(random, changes...)
		body = []object{change}
		how += " " + change.String()
	default:
		field := strings.TrimPrefix(how, "remove ")
		if field == "status" {
			path += "/status"
		} else {
			field = "metadata." + field
		}
		if o.get(field) == nil {
			return errNoTarget
		}
		body = object{}.set(field, nil)
	}

	t.note("%s/%s: %s", r.plural, o.name(), how)
	// Before and after, since a request can take long on a busy machine.
	t.copies.touch(r, o.name())
	if err := send(method, path, body); err != nil {
		return err
	}
	t.copies.touch(r, o.name())
	if r == configMaps && strings.HasSuffix(o.name(), "-cluster") || r == etcds && method == "DELETE" {
		t.hasLostRecord.Store(true)
	}
	if r == secrets && t.formerSecrets[o.name()] == nil {
		t.formerSecrets[o.name()] = o.manifest()
	}
	if r == pods {
		t.relabelled[o.uid()] = true
	}
	if r == pvcs && method == "DELETE" {
		t.copies.Lock()
		t.copies.deletedPVCs[o.uid()] = true
		t.copies.Unlock()
	}
	if how == "force-delete" && o.get("metadata.finalizers") != nil {
		err := send("PATCH", r.path(t.namespace, o.name()), object{}.set("metadata.finalizers", nil))
		if err != nil && !hasReason(err, "NotFound") {
			t.note("  the finalizers stay: %.200s", err)
		}
	}
	return nil
}

// otherValue has another value for Kubernetes' enumerations. Other strings stay, since they may be images or addresses.
var otherValue = map[string]string{
	"Retain": "Delete", "Delete": "Retain", "OnDelete": "RollingUpdate", "RollingUpdate": "OnDelete",
	"Parallel": "OrderedReady", "AlwaysAllow": "IfHealthyBudget", "IfHealthyBudget": "AlwaysAllow",
	"ClusterIP": "NodePort", "Cluster": "Local", "TCP": "UDP", "ClusterFirst": "Default", "patch": "get",
}

// acceptedEnumChanges changes most enumerations of a spec at once. One at a time, each would take hundreds of seeds.
func acceptedEnumChanges(path string, o object, random *rand.Rand) []object {
	return slices.DeleteFunc(changesOf("/spec", o["spec"]), func(change object) bool {
		isEnum := slices.Contains(slices.Collect(maps.Values(otherValue)), change.text("value"))
		return !isEnum || random.IntN(4) == 0 || send("PATCH", path+"?dryRun=All", []object{change}) != nil
	})
}

// possibleChanges returns JSON patch operations that each change one field, all in the same top-level field of the object.
func possibleChanges(r resource, o object, random *rand.Rand) []object {
	var groups [][]object
	add := func(path string, value any) {
		if changes := changesOf(path, value); len(changes) > 0 {
			groups = append(groups, changes)
		}
	}
	add("/metadata", object{"labels": o.get("metadata.labels"), "annotations": o.get("metadata.annotations"),
		"ownerReferences": o.get("metadata.ownerReferences")})
	for _, field := range []string{"data", "rules", "subjects"} {
		add("/"+field, o[field])
	}
	// An Etcd's spec has its own action, and a pod's is immutable.
	if r != etcds && r != pods {
		for _, field := range slices.Sorted(maps.Keys(o.part("spec"))) {
			add("/spec/"+field, o.part("spec")[field])
		}
	}
	if len(groups) == 0 {
		return nil
	}
	return pick(random, groups...)
}

func changesOf(path string, value any) (changes []object) {
	replace := func(value any) { changes = append(changes, object{"op": "replace", "path": path, "value": value}) }
	steps := strings.Split(path, "/")
	parent := steps[len(steps)-2]
	if slices.Contains([]string{"labels", "annotations", "matchLabels", "selector", "data", "ownerReferences", "subjects"}, parent) {
		if _, isText := value.(string); isText {
			// Also valid as base64.
			replace("oops")
		}
		return append(changes, object{"op": "remove", "path": path})
	}
	switch value := value.(type) {
	case bool:
		replace(!value)
	case float64:
		replace(0)
		replace(value + 1)
	case string:
		if other, ok := otherValue[value]; ok {
			replace(other)
		}
	case []any:
		for index, item := range value {
			changes = append(changes, changesOf(fmt.Sprint(path, "/", index), item)...)
		}
	default:
		for _, key := range slices.Sorted(maps.Keys(asObject(value))) {
			changes = append(changes, changesOf(path+"/"+strings.ReplaceAll(key, "/", "~1"), asObject(value)[key])...)
		}
	}
	return changes
}

package main

import (
	"encoding/json"
	"fmt"
	"strings"

	"sigs.k8s.io/yaml"
)

// An object is a Kubernetes object, or a part of one. Paths are separated by dots, and a missing field is empty.
type object map[string]any

func parse(format string, arguments ...any) (o object) {
	check(yaml.Unmarshal(fmt.Appendf(nil, format, arguments...), &o))
	return o
}

func asObject(value any) object {
	if o, ok := value.(object); ok {
		return o
	}
	fields, _ := value.(map[string]any)
	return fields
}

func (o object) get(path string) any {
	var value any = o
	for key := range strings.SplitSeq(path, ".") {
		value = asObject(value)[key]
	}
	return value
}

func (o object) text(path string) string {
	text, _ := o.get(path).(string)
	return text
}

func (o object) number(path string) int {
	number, _ := o.get(path).(float64)
	return int(number)
}

func (o object) list(path string) (items []object) {
	values, _ := o.get(path).([]any)
	for _, value := range values {
		items = append(items, asObject(value))
	}
	return items
}

func (o object) set(path string, value any) object {
	key, rest, isNested := strings.Cut(path, ".")
	if !isNested {
		o[key] = value
		return o
	}
	if asObject(o[key]) == nil {
		o[key] = object{}
	}
	asObject(o[key]).set(rest, value)
	return o
}

func (o object) condition(name string) object {
	for _, condition := range o.list("status.conditions") {
		if condition["type"] == name {
			return condition
		}
	}
	return nil
}

func (o object) part(path string) object { return asObject(o.get(path)) }
func (o object) name() string            { return o.text("metadata.name") }
func (o object) uid() string             { return o.text("metadata.uid") }
func (o object) isTerminating() bool     { return o.get("metadata.deletionTimestamp") != nil }
func (o object) is(name string) bool     { return o.condition(name)["status"] == "True" }
func (o object) String() string          { return string(must(json.Marshal(o))) }

// manifest returns a copy without what the API server has assigned.
func (o object) manifest() object {
	copied := parse("%s", o)
	delete(copied, "status")
	for _, key := range strings.Fields(`uid resourceVersion generation creationTimestamp deletionTimestamp
		deletionGracePeriodSeconds ownerReferences managedFields generateName namespace`) {
		delete(copied.part("metadata"), key)
	}
	return copied
}

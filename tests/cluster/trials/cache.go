package main

import (
	"encoding/json"
	"sync"
	"time"
)

// The cache has the watched objects by resource and UID, so waiting costs the API server nothing. Don't modify them.
var (
	cache     = map[resource]map[string]object{}
	cacheLock sync.Mutex
)

func watch(r resource) {
	for ; ; time.Sleep(time.Second) {
		list, err := get(r.path(""))
		if err != nil {
			continue
		}
		cacheLock.Lock()
		cache[r] = map[string]object{}
		for _, o := range list.list("items") {
			cache[r][o.uid()] = o
		}
		cacheLock.Unlock()

		changes, err := stream("GET", r.path("")+"?watch=1&resourceVersion="+list.text("metadata.resourceVersion"), nil)
		if err != nil {
			continue
		}
		for decoder := json.NewDecoder(changes); ; {
			var event object
			if decoder.Decode(&event) != nil || event["type"] == "ERROR" {
				break
			}
			o := event.part("object")
			cacheLock.Lock()
			cache[r][o.uid()] = o
			if event["type"] == "DELETED" {
				delete(cache[r], o.uid())
			}
			cacheLock.Unlock()
		}
		changes.Close()
	}
}

// all returns the cached objects of a namespace, sorted by name.
func (r resource) all(namespace string) (objects []object) {
	cacheLock.Lock()
	defer cacheLock.Unlock()
	for _, o := range cache[r] {
		if o.text("metadata.namespace") == namespace {
			objects = append(objects, o)
		}
	}
	return sortedByName(objects)
}

// named returns a cached object, or nil.
func (r resource) named(namespace, name string) object {
	for _, o := range r.all(namespace) {
		if o.name() == name {
			return o
		}
	}
	return nil
}

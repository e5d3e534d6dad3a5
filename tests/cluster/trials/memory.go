package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Too little for etcd, in bytes.
const scarceMemory = 6 << 20

var memoryCause = regexp.MustCompile(`OOM|(?i)out of memory|memory limit|limits\.memory`)

// exhaustMemory acts as if members needed more than their memory limit: the kernel kills them until their pods have another limit.
func (t *trial) exhaustMemory(random *rand.Rand) error {
	running := t.runningMembers()
	if len(running) == 0 {
		return errNoTarget
	}
	first := pick(random, running...)
	name := etcdOf(first.name())
	hitsAll := random.IntN(2) == 0
	var members []string
	for _, pod := range running {
		if pod.name() == first.name() || hitsAll && etcdOf(pod.name()) == name {
			members = append(members, pod.name())
		}
	}
	stop := make(chan struct{})
	go t.keepMemoryScarce(members, memoryLimitOf(first), stop)
	t.beginFault(&fault{name: "too little memory", members: members, cause: memoryCause,
		duration: pick(random, 25*time.Second, untilRepaired, untilRepaired),
		undo:     func() { close(stop) },
		repair: func() bool {
			t.memoryRaises++
			return t.patchSpec(name, object{}.set("etcd.resources.limits.memory", fmt.Sprint(1+t.memoryRaises, "Gi"))) == nil
		}})
	return nil
}

func memoryLimitOf(pod object) string {
	return pod.list("spec.containers")[0].text("resources.limits.memory")
}

func (t *trial) keepMemoryScarce(members []string, limit string, stop chan struct{}) {
	lowered := map[string]bool{}
	for {
		for _, name := range members {
			pod := pods.named(t.namespace, name)
			for _, container := range pod.list("status.containerStatuses") {
				if container["name"] != pod.list("spec.containers")[0]["name"] || memoryLimitOf(pod) != limit {
					continue
				}
				for _, group := range controlGroupsOf(container, "memory") {
					lowerMemoryLimit(group)
					lowered[group] = true
				}
			}
		}
		select {
		case <-time.After(time.Second / 4):
		case <-stop:
			for group := range lowered {
				setMemoryLimit(group, 1<<30)
			}
			return
		}
	}
}

// lowerMemoryLimit leaves no room to grow. Control groups of version 1 reject a limit below the usage.
func lowerMemoryLimit(group string) {
	if !setMemoryLimit(group, scarceMemory) {
		text, _ := os.ReadFile(group + "/memory.usage_in_bytes")
		usage, _ := strconv.Atoi(strings.TrimSpace(string(text)))
		setMemoryLimit(group, max(scarceMemory, usage))
	}
}

func setMemoryLimit(group string, bytes int) bool {
	text := []byte(strconv.Itoa(bytes))
	return os.WriteFile(group+"/memory.limit_in_bytes", text, 0) == nil || os.WriteFile(group+"/memory.max", text, 0) == nil
}

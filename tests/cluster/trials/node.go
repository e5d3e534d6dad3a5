package main

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"syscall"
	"time"
)

const (
	firstNode  = "node-1"
	secondNode = "node-2"
)

var nodeCause = regexp.MustCompile(secondNode)

// loseNode cuts the second node's power: its packets are dropped, and its kubelet and containers die.
func (t *trial) loseNode(random *rand.Rand) error {
	f := &fault{name: "lost node", duration: pick(random, forEver, 70*time.Second, forEver, untilRepaired, forEver)}
	if f.duration == untilRepaired {
		f.cause = nodeCause
	}
	dropped.Store(f, func() []string { return []string{"-i " + secondNode, "-o " + secondNode} })
	check(updateFirewall())
	check(runWithInput("", *bedScript, "stop", *bedNumber, "kubelet-2"))
	var folders []string
	for _, pod := range t.members() {
		if pod.text("spec.nodeName") == secondNode {
			signal(processesOf(pod, "all"), syscall.SIGKILL)
			f.members = append(f.members, pod.name())
			folders = append(folders, folderOf(t.pvcOf(pod)))
		}
	}
	if f.duration == forEver {
		for _, folder := range folders {
			t.copies.dead.Store(folder, true)
		}
	}
	f.undo = func() {
		dropped.Delete(f)
		t.isNodeOff.Store(false)
		startSecondNode()
		for _, folder := range folders {
			t.copies.dead.Delete(folder)
		}
	}
	t.isNodeOff.Store(true)
	t.beginFault(f)
	// The next action comes either before Kubernetes has noticed, or when it waits for a pod that can't end.
	if random.IntN(2) == 0 {
		within(time.Minute, func() bool { return slices.ContainsFunc(t.members(), object.isTerminating) })
	}
	return nil
}

func startSecondNode() {
	check(updateFirewall())
	// This fails unless the administrator has set the taint.
	execute("kubectl", "taint", "node", secondNode, "node.kubernetes.io/out-of-service-")
	check(runWithInput("", *bedScript, "start", *bedNumber, "kubelet-2"))
	check(execute("kubectl", "wait", "node", secondNode, "--for=condition=Ready", "--timeout=1m"))
}

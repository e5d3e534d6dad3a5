package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

var (
	bedFolder  string
	bedProcess string // a process in the bed's namespaces
	// For each node, the folder in /proc of a process in its namespaces.
	nodeProcesses []string

	isControllerAway atomic.Bool
	controllerTime   atomic.Int64
	controllerStart  atomic.Int64 // the clock when the present controller started
	// Trials that need the controller to keep running, mostly since its restart would begin a deadline again.
	controllerHolds atomic.Int32
)

func connectToBed() {
	bedFolder = "/run/etcd-warden-bed/" + *bedNumber
	bedProcess = strings.TrimSpace(string(must(os.ReadFile(bedFolder + "/namespaces"))))
	second := strings.TrimSpace(string(must(os.ReadFile(bedFolder + "/pid/" + secondNode))))
	nodeProcesses = []string{"/proc/" + bedProcess, inBed("/proc/" + second)}
	connectToAPI(bedFolder + "/kubeconfig/admin")
	for _, r := range []resource{etcds, pods, pvcs, pvs, services, secrets, namespaces} {
		go watch(r)
	}
	go keepProvisioning()
	go keepFirewall()
	go func() {
		for range time.Tick(time.Second / 4) {
			if !isControllerAway.Load() {
				controllerTime.Add(int64(time.Second / 4))
			}
		}
	}()
}

// clock returns for how long the controller has run. Deadlines use it, since any lane can take the controller away.
func clock() time.Duration { return time.Duration(controllerTime.Load()) }

// within reports whether a condition becomes true in time.
func within(limit time.Duration, condition func() bool) bool {
	for end := clock() + limit; !condition(); time.Sleep(time.Second) {
		if clock() > end {
			return false
		}
	}
	return true
}

func giveControllerTime() { within(2*reactionTime, func() bool { return false }) }

// inBed returns the path at which this process finds a file of the bed.
func inBed(path string) string { return "/proc/" + bedProcess + "/root" + path }

// runInBed runs a program of this machine among the bed's mounts.
func runInBed(words ...string) error {
	enter := []string{"nsenter", "-t", bedProcess, "-n", "-m", "--pid=/proc/" + bedProcess + "/ns/pid_for_children", "--"}
	return runWithInput("", append(enter, words...)...)
}

func runWithInput(input string, words ...string) error {
	process := exec.Command(words[0], words[1:]...)
	process.Stdin = strings.NewReader(input)
	if output, err := process.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w: %s", words, err, output)
	}
	return nil
}

// After this time, an administrator stops watching a command, and reads the status again.
const commandTime = 75 * time.Second

var errStillWaiting = errors.New("the command still waits")

func execute(words ...string) error {
	output, err := outputOf(words...)
	if err != nil {
		return fmt.Errorf("%w: %s", err, output)
	}
	return nil
}

// outputOf runs etcd-warden or kubectl in the bed's network, without this machine's credentials and proxies.
func outputOf(words ...string) (string, error) {
	program := map[string]string{"etcd-warden": *command, "kubectl": bedFolder + "/kubectl"}[words[0]]
	limited, cancel := context.WithTimeout(context.Background(), commandTime)
	defer cancel()
	process := exec.CommandContext(limited, "nsenter", append([]string{"-t", bedProcess, "-n", "--", program}, words[1:]...)...)
	process.Env = []string{"KUBECONFIG=" + bedFolder + "/kubeconfig/admin", "HOME=" + bedFolder, "PATH=" + bedFolder,
		"AWS_ACCESS_KEY_ID=me", "AWS_SECRET_ACCESS_KEY=made-up-key", "AWS_EC2_METADATA_DISABLED=true"}
	output, err := process.CombinedOutput()
	if limited.Err() != nil {
		err = errStillWaiting
	}
	return string(output), err
}

// controlGroupsOf returns the folder of a container's control group, if it has one. The second node has no groups for pods.
func controlGroupsOf(container object, controller string) (folders []string) {
	id := strings.TrimPrefix(container.text("containerID"), "containerd://")
	if id == "" {
		return nil
	}
	for _, hierarchy := range []string{controller, ""} {
		for _, parent := range []string{"kubepods/b*/pod*", "k8s.io"} {
			pattern := filepath.Join("/sys/fs/cgroup", hierarchy, "etcd-warden-bed-"+*bedNumber, parent, id)
			folders = append(folders, must(filepath.Glob(pattern))...)
		}
	}
	return folders
}

// processesOf returns the processes in a pod's containers. The part is "etcd", "agent" or "all".
func processesOf(pod object, part string) (found []*os.Process) {
	for _, container := range pod.list("status.containerStatuses") {
		for _, group := range controlGroupsOf(container, "pids") {
			ids, _ := os.ReadFile(group + "/cgroup.procs")
			for id := range strings.FieldsSeq(string(ids)) {
				name, _ := os.ReadFile("/proc/" + id + "/comm")
				isEtcd := string(name) == "etcd\n"
				if part == "all" || isEtcd == (part == "etcd") {
					found = append(found, must(os.FindProcess(must(strconv.Atoi(id)))))
				}
			}
		}
	}
	return found
}

func signal(processes []*os.Process, signal os.Signal) {
	for _, process := range processes {
		process.Signal(signal)
	}
}

// stopController takes the controller away from all lanes, and brings it back in the background.
func stopController(duration time.Duration) {
	for !isControllerAway.CompareAndSwap(false, true) {
		time.Sleep(time.Second)
	}
	scale := func(replicas int) {
		path := deployments.path("etcd-warden", "etcd-warden-controller", "scale")
		check(send("PATCH", path, object{}.set("spec.replicas", replicas)))
	}
	holder := func() string {
		lease, _ := get(leases.path("etcd-warden", "etcd-warden-loop"))
		return lease.text("spec.holderIdentity")
	}
	former := holder()
	time.AfterFunc(duration, func() {
		scale(1)
		for range 120 {
			time.Sleep(time.Second)
			if present := holder(); present != "" && present != former {
				break
			}
		}
		controllerStart.Store(int64(clock()))
		isControllerAway.Store(false)
	})
	scale(0)
}
